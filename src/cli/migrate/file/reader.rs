//! Reads the keys of an RDB file or of JSON lines, with one key in memory at a time.

use std::io::{self, BufReader, Read, Seek, SeekFrom};

use crate::kv::rdb::{self, Item};

use super::Format;
use super::objects::Objects;
use crate::cli::backup::spool::{Cursor, Spool};
use crate::cli::exit::Failure;

pub const BUFFER_BYTES: usize = 64 * 1024;

/// The memory for one value of an RDB file, and the length of one JSON object.
pub const KEY_BYTES_MAX: u32 = u32::MAX;

/// `redis-cli --rdb -` leaves the marker that ends a transfer: this many hexadecimal digits.
const TRANSFER_MARKER_BYTES: usize = 40;

pub struct Reader<'a> {
    file: &'a Spool,
    decoder: Decoder<'a>,
}

enum Decoder<'a> {
    Rdb(Box<rdb::Reader<BufReader<Cursor<'a>>>>),
    Json(Objects<'a>),
}

impl<'a> Reader<'a> {
    pub fn new(file: &'a Spool, format: Format) -> Result<Reader<'a>, Failure> {
        let input = BufReader::with_capacity(BUFFER_BYTES, file.cursor());
        let decoder = match format {
            Format::Json => Decoder::Json(Objects::new(file, input)),
            Format::Rdb | Format::Valkey => {
                let reader = rdb::Reader::new(input, KEY_BYTES_MAX as usize);
                Decoder::Rdb(Box::new(reader.map_err(|it| rdb_failure(file, "", it))?))
            }
        };
        Ok(Reader { file, decoder })
    }

    /// Returns `None` at the end. Only then has a checksum been verified.
    pub fn next_item(&mut self) -> Result<Option<Item>, Failure> {
        let file = self.file;
        match &mut self.decoder {
            Decoder::Rdb(reader) => reader.next_item().map_err(|error| {
                let key = reader.current_key().map(|it| it.escape_ascii());
                let key = key.map_or(String::new(), |key| format!(", key \"{key}\""));
                rdb_failure(file, &format!(" (at byte {}{key})", reader.offset()), error)
            }),
            Decoder::Json(objects) => objects.next_item(),
        }
    }

    /// After the last item: whether the file goes on, as an append-only file does.
    pub fn has_more(&self) -> Result<bool, Failure> {
        let Decoder::Rdb(reader) = &self.decoder else { return Ok(false) };
        has_data_after(self.file, reader.offset()).map_err(|it| self.file.failed("reading", it))
    }
}

/// A transfer marker is no data. Nor is padding with zeros, or a line ending that a tool has added.
fn has_data_after(file: &Spool, offset_bytes: u64) -> io::Result<bool> {
    let mut input = BufReader::with_capacity(BUFFER_BYTES, file.cursor());
    input.seek(SeekFrom::Start(offset_bytes))?;
    let is_padding = |byte: &u8| *byte == 0 || byte.is_ascii_whitespace();
    let data = input.bytes().filter(|byte| !byte.as_ref().is_ok_and(is_padding));
    let data: Vec<u8> = data.take(TRANSFER_MARKER_BYTES + 1).collect::<io::Result<_>>()?;
    let is_marker = data.len() == TRANSFER_MARKER_BYTES && data.iter().all(u8::is_ascii_hexdigit);
    Ok(!data.is_empty() && !is_marker)
}

fn rdb_failure(file: &Spool, place: &str, error: rdb::Error) -> Failure {
    match error {
        rdb::Error::Io(error) => file.failed("reading", error),
        rdb::Error::Version(_) | rdb::Error::UnknownType(_) | rdb::Error::Zipmap => {
            file.unusable(&format!(
                "{error}{place}; start a server that can read it, and import from \
                 redis://HOST:PORT"
            ))
        }
        error => file.unusable(&format!("{error}{place}")),
    }
}
