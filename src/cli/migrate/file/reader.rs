//! Reads the keys of an RDB file or of JSON lines, with one key in memory at a time.

use std::io::{BufRead, BufReader, Read};

use crate::kv::rdb::{self, Item};
use crate::storage::disk::DiskReader;

use super::{Format, json};
use crate::cli::backup::spool::{Cursor, Spool};
use crate::cli::exit::{DAMAGED, Failure};

pub const BUFFER_BYTES: usize = 64 * 1024;

/// The memory for one value of an RDB file, and the length of one JSON line.
const KEY_BYTES_MAX: u32 = u32::MAX;

/// `redis-cli --rdb -` leaves the marker that ends a transfer: this many hexadecimal digits.
const TRANSFER_MARKER_BYTES: usize = 40;

/// Some editors start a UTF-8 file with it.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

impl Format {
    /// Judges by the first bytes. An empty file is JSON lines.
    pub(super) fn of(file: &Spool) -> Option<Format> {
        let mut start = Vec::new();
        // An error shows when the file is read.
        let _ = file.cursor().take(BUFFER_BYTES as u64).read_to_end(&mut start);
        let text = start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&start).trim_ascii_start();
        match text.first() {
            None | Some(b'{') => Some(Format::Json),
            Some(_) => rdb::is_rdb(&start).then_some(Format::Rdb),
        }
    }
}

pub struct Reader<'a> {
    file: &'a Spool,
    decoder: Decoder<'a>,
}

enum Decoder<'a> {
    Rdb(Box<rdb::Reader<BufReader<Cursor<'a>>>>),
    Json { input: BufReader<Cursor<'a>>, line_number: u64 },
}

impl<'a> Reader<'a> {
    pub fn new(file: &'a Spool, format: Format) -> Result<Reader<'a>, Failure> {
        let input = BufReader::with_capacity(BUFFER_BYTES, file.cursor());
        let decoder = match format {
            Format::Json => Decoder::Json { input, line_number: 0 },
            Format::Rdb => {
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
            Decoder::Rdb(reader) => loop {
                match reader.next_item() {
                    Ok(Some(Item::Aux { .. })) => {}
                    Ok(item) => return Ok(item),
                    Err(error) => {
                        let key = reader.current_key().map(|it| it.escape_ascii());
                        let key = key.map_or(String::new(), |key| format!(", key \"{key}\""));
                        let place = format!(" (at byte {}{key})", reader.offset());
                        return Err(rdb_failure(file, &place, error));
                    }
                }
            },
            Decoder::Json { input, line_number } => next_line(file, input, line_number),
        }
    }

    /// After the last item: whether the file goes on, as an append-only file does.
    pub fn has_more(&self) -> Result<bool, Failure> {
        let Decoder::Rdb(reader) = &self.decoder else { return Ok(false) };
        let (file, end) = (self.file, reader.offset());
        let failed = |error| file.failed("reading", error);
        let more_bytes = file.length_bytes().map_err(failed)?.saturating_sub(end);
        if more_bytes != TRANSFER_MARKER_BYTES as u64 {
            return Ok(more_bytes > 0);
        }
        let mut marker = [0; TRANSFER_MARKER_BYTES];
        file.read_at(end, &mut marker).map_err(failed)?;
        Ok(!marker.iter().all(u8::is_ascii_hexdigit))
    }
}

fn next_line(
    file: &Spool,
    input: &mut impl BufRead,
    number: &mut u64,
) -> Result<Option<Item>, Failure> {
    loop {
        let mut line = Vec::new();
        let read = input.take(KEY_BYTES_MAX.into()).read_until(b'\n', &mut line);
        if read.map_err(|error| file.failed("reading", error))? == 0 {
            return Ok(None);
        }
        *number += 1;
        let item = match line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&line).trim_ascii_end() {
            _ if line.len() == KEY_BYTES_MAX as usize => Err("it has 4 GiB or more".to_owned()),
            b"" => continue,
            text => json::parse(text),
        };
        return item.map(Some).map_err(|why| unusable(file, &format!("line {number}: {why}")));
    }
}

fn rdb_failure(file: &Spool, place: &str, error: rdb::Error) -> Failure {
    match error {
        rdb::Error::Io(error) => file.failed("reading", error),
        error => unusable(file, &format!("{error}{place}")),
    }
}

/// The failure for a file whose contents are wrong. `why` may quote them.
pub fn unusable(file: &Spool, why: &str) -> Failure {
    let why = why.replace(char::is_control, "?");
    Failure::new(DAMAGED, format!("{} cannot be used: {why}", file.name().display()))
}
