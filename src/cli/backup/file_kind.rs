//! Recognizes a file by its first bytes, so that a command can say what it was given instead of
//! calling it damaged.

use std::io::Read;

use super::spool::Spool;
use crate::kv::rdb;

/// Some editors start a UTF-8 file with it.
pub const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How much of a file is examined. JSON may start with any amount of white space.
const START_BYTES: u64 = 64 * 1024;

/// Where the first header of a tar archive has its signature.
const TAR_SIGNATURE_OFFSET: usize = 257;

pub enum FileKind {
    Backup,
    Rdb,
    /// JSON objects, or nothing but white space.
    Json,
    /// Commands in RESP, as in an append-only file of Redis.
    Commands,
    /// It must be unpacked or converted first, and the text says how.
    Wrapped(String),
    Unknown,
}

impl FileKind {
    pub fn of(file: &Spool) -> FileKind {
        let mut start = Vec::new();
        // An error shows when the file is read.
        let _ = file.cursor().take(START_BYTES).read_to_end(&mut start);
        match &start[..] {
            [b'R', b'S', b'H', b'1', ..] => FileKind::Backup,
            start if rdb::is_rdb(start) => FileKind::Rdb,
            [b'*', b'0'..=b'9', ..] | [b'#', b'T', b'S', b':', ..] => FileKind::Commands,
            start => match wrapping(start) {
                Some(advice) => FileKind::Wrapped(advice),
                None if is_json(start) => FileKind::Json,
                None => FileKind::Unknown,
            },
        }
    }
}

fn is_json(start: &[u8]) -> bool {
    let text = start.strip_prefix(BYTE_ORDER_MARK).unwrap_or(start).trim_ascii_start();
    let in_array = text.strip_prefix(b"[").unwrap_or(text).trim_ascii_start();
    matches!(in_array.first(), None | Some(b'{' | b']'))
}

fn wrapping(start: &[u8]) -> Option<String> {
    let compressed = |tool| format!("it is compressed: unpack it with `{tool} -dc FILE > NEW`");
    let encoded =
        |name| format!("it is {name} text: convert it with `iconv -f {name} -t UTF-8 FILE > NEW`");
    let archive = |kind| format!("it is a {kind} archive: extract the file from it");
    Some(match start {
        [0x1f, 0x8b, ..] => compressed("gzip"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => compressed("zstd"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => compressed("xz"),
        [b'B', b'Z', b'h', ..] => compressed("bzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => compressed("lz4"),
        [b'V', b'C', b'S', ..] => "Valkey has compressed it: have Valkey save a plain file, with \
            `CONFIG SET rdbcompression yes` and `SAVE`, or import from redis://HOST:PORT"
            .to_owned(),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => encoded("UTF-32"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => encoded("UTF-16"),
        [b'{' | b'[', 0, ..] => encoded("UTF-16LE"),
        [0, b'{' | b'[', ..] => encoded("UTF-16BE"),
        [b'P', b'K', 3, 4, ..] => archive("zip"),
        [b'7', b'z', 0xbc, 0xaf, ..] => archive("7z"),
        // JSON may have these letters at this offset too.
        _ if !is_json(start) && start.get(TAR_SIGNATURE_OFFSET..)?.starts_with(b"ustar") => {
            archive("tar")
        }
        _ => return None,
    })
}
