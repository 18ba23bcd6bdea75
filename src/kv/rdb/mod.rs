//! Redis' serialization format, RDB: the files of `SAVE` and the payloads of `DUMP`.
//!
//! A value is a type byte followed by lengths and strings. Redis stores a small collection as one
//! string that holds its packed form, and may compress any string. A payload is one value, the
//! version of the format and a CRC-64. A file is a header, keys and opcodes, and a CRC-64.
//!
//! The decoders read the files of Redis 6 to 8.12 and Valkey up to 9.2 into a plain [`Value`], and
//! the payloads up to Redis 8.8 and Valkey 9.1. The
//! encoders write the oldest format that holds a value, so that older servers can load it too. Only
//! a hash whose fields expire has no format that both Redis and Valkey load. A payload then has
//! Redis' format, and a file that of its [`Dialect`].
//!
//! The `rdb` crate does not fit: it cannot write, reads neither Valkey 9 nor the newest files of
//! Redis 8, and has no limit on the memory of a value.
//!
//! **Input is untrusted.** No input causes a panic, all allocation is charged to an [`Allowance`]
//! first, and a decoded value has passed [`Value::validate`]. Every server decodes the payload of
//! `RESTORE`, and a script can store the result of `DUMP`. **What a payload may hold, what it is
//! charged and how a value is encoded are therefore part of the log format.**
//!
//! | file | content |
//! |---|---|
//! | `dump`, `file` | the two containers |
//! | `decode`, `encode` | one value |
//! | `value` | the decoded form, and its invariants |
//! | `format` | the numbers of types, opcodes and versions |

mod decode;
mod dump;
mod encode;
mod file;
mod format;
mod value;

pub use decode::Allowance;
pub use dump::{
    decode_bitmap, decode_dump, decode_libraries, encode_dump, encode_libraries, expanded_bytes_max,
};
pub use file::{Item, Reader, Writer, is_rdb};
pub use format::{Dialect, FIELD_DEADLINE_MS_MAX};
pub use value::{Consumer, Field, Group, Pending, Record, Stream, StreamEntry, StreamId, Value};

/// Why a file or a payload was not decoded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(std::io::Error),
    #[error("it does not start like an RDB file")]
    NotRdb,
    #[error("it has RDB version {0}, which this release cannot read")]
    Version(u32),
    #[error("its checksum is wrong, so it is damaged")]
    Checksum,
    #[error("it ends too early")]
    Truncated,
    #[error("it is damaged: {0}")]
    Malformed(&'static str),
    #[error("it has a value of type {0}, which this release does not know")]
    UnknownType(u8),
    #[error("it has a hash in the format of Redis before 2.6, which this release cannot read")]
    Zipmap,
    #[error("a value would take more than {memory_bytes_max} bytes of memory")]
    TooLarge { memory_bytes_max: usize },
    /// The value is well-formed, and all of it has been consumed.
    #[error("it holds {0}, which this server cannot store")]
    Unsupported(String),
}

fn ensure(holds: bool, problem: &'static str) -> Result<(), Error> {
    if holds { Ok(()) } else { Err(Error::Malformed(problem)) }
}
