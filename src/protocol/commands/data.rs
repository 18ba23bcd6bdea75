//! String and key commands, SCAN and KEYS.

use crate::kv::command::{Bytes, Command, DeadlineFormat, Query, Write, parse_integer};
use crate::limits::SCAN_KEYS_MAX;
use crate::protocol::types::{Arity, ClientRequest, InvalidRequest};

use super::Invocation;
use super::arguments::{Arguments, is};
use super::options::{cursor, pairs};

/// The default COUNT of SCAN.
const SCAN_COUNT: usize = 10;

pub fn write(command: Command) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Request(ClientRequest::Write(Write::Command(command))))
}

pub fn read(query: Query) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Request(ClientRequest::Read(query)))
}

/// GET key [STALE]
pub fn get(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let key = arguments.key()?;
    match arguments.next() {
        None => read(Query::Get { key }),
        Some(word) if is(&word, "STALE") => {
            Ok(Invocation::Request(ClientRequest::StaleRead(Query::Get { key })))
        }
        // An extra word here most likely means that the client forgot quotes.
        Some(_) => Err(InvalidRequest::Arity { command: "GET", arity: Arity::exactly(1), got: 2 }),
    }
}

/// Parses a read whose only argument is a key.
pub fn read_key(
    mut arguments: Arguments<'_>,
    query: fn(Bytes) -> Query,
) -> Result<Invocation, InvalidRequest> {
    read(query(arguments.key()?))
}

/// Parses a write whose only argument is a key.
pub fn write_key(
    mut arguments: Arguments<'_>,
    command: fn(Bytes) -> Command,
) -> Result<Invocation, InvalidRequest> {
    write(command(arguments.key()?))
}

/// TTL, PTTL, EXPIRETIME, PEXPIRETIME: key
pub fn time_to_live(
    mut arguments: Arguments<'_>,
    format: DeadlineFormat,
) -> Result<Invocation, InvalidRequest> {
    read(Query::TimeToLive { key: arguments.key()?, format })
}

/// GETRANGE key start end
pub fn get_range(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let key = arguments.key()?;
    read(Query::GetRange { key, start: arguments.number()?, end: arguments.number()? })
}

/// MGET key…
pub fn get_many(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    read(Query::GetMany { keys: arguments.keys()? })
}

/// EXISTS, TOUCH: key…
pub fn exists(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    read(Query::Exists { keys: arguments.keys()? })
}

/// DEL, UNLINK: key…
pub fn delete(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    write(Command::Delete { keys: arguments.keys()? })
}

/// DELEX key IFEQ old
pub fn delete_if_equal(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let key = arguments.key()?;
    let option = arguments.word();
    if !is(&option, "IFEQ") {
        return Err(arguments.unexpected("IFEQ old", &option));
    }
    write(Command::DeleteIfEqual { key, old: arguments.value()? })
}

/// APPEND key value
pub fn append(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, value) = (arguments.key()?, arguments.value()?);
    let value_bytes_max = arguments.limits.value_bytes as u64;
    write(Command::Append { key, value, value_bytes_max })
}

/// SETRANGE key offset value
pub fn set_range(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let key = arguments.key()?;
    let offset = u64::try_from(arguments.number()?);
    let offset =
        offset.map_err(|_negative| InvalidRequest::Other("offset is out of range".to_owned()))?;
    let value = arguments.value()?;
    let value_bytes_max = arguments.limits.value_bytes as u64;
    write(Command::SetRange { key, offset, value, value_bytes_max })
}

/// RENAME, RENAMENX: key newkey
pub fn rename(mut arguments: Arguments<'_>, if_absent: bool) -> Result<Invocation, InvalidRequest> {
    let (key, new_key) = (arguments.key()?, arguments.key()?);
    write(Command::Rename { key, new_key, if_absent })
}

/// COPY key newkey [DB 0] [REPLACE]
pub fn copy(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, new_key) = (arguments.key()?, arguments.key()?);
    let mut replace = false;
    while let Some(option) = arguments.next() {
        if is(&option, "REPLACE") {
            replace = true;
        } else if !is(&option, "DB") {
            return Err(arguments.unexpected("REPLACE or DB 0", &option));
        } else if arguments.number_of("DB")? != 0 {
            return Err(InvalidRequest::DatabaseIndex);
        }
    }
    if key == new_key {
        let text = "source and destination objects are the same";
        return Err(InvalidRequest::Other(text.to_owned()));
    }
    write(Command::Copy { key, new_key, replace })
}

/// CAS key old new
pub fn compare_and_set(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, old, new) = (arguments.key()?, arguments.value()?, arguments.value()?);
    write(Command::CompareAndSet { key, old, new })
}

/// INCR, DECR: key
pub fn increment_by_one(
    mut arguments: Arguments<'_>,
    delta: i64,
) -> Result<Invocation, InvalidRequest> {
    write(Command::Increment { key: arguments.key()?, delta })
}

/// INCRBY key number
pub fn increment(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, delta) = (arguments.key()?, arguments.number()?);
    write(Command::Increment { key, delta })
}

/// DECRBY key number
pub fn decrement(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, number) = (arguments.key()?, arguments.number()?);
    let delta = number.checked_neg().ok_or(InvalidRequest::Overflow)?;
    write(Command::Increment { key, delta })
}

/// MSET, MSETNX: key value…
pub fn set_many(
    mut arguments: Arguments<'_>,
    if_absent: bool,
) -> Result<Invocation, InvalidRequest> {
    let count = arguments.count();
    if !count.is_multiple_of(2) {
        return Err(InvalidRequest::Pairs { command: arguments.command, got: count });
    }
    write(Command::SetMany { pairs: pairs(&mut arguments)?, if_absent })
}

/// FLUSHALL, FLUSHDB: [ASYNC|SYNC]
pub fn flush(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    match arguments.next() {
        Some(word) if !is(&word, "ASYNC") && !is(&word, "SYNC") => {
            Err(arguments.unexpected("ASYNC or SYNC", &word))
        }
        _ => write(Command::Flush),
    }
}

/// SCAN cursor [MATCH glob] [COUNT n] [TYPE string]
pub fn scan(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let cursor = cursor(&arguments.word())?;
    let (mut pattern, mut count, mut strings) = (None, SCAN_COUNT, true);
    while let Some(option) = arguments.next() {
        let argument = arguments.next();
        let expected = "MATCH glob, COUNT n or TYPE string";
        let argument = argument.ok_or_else(|| arguments.unexpected(expected, &option))?;
        if is(&option, "MATCH") {
            if argument.len() > arguments.limits.key_bytes {
                return Err(InvalidRequest::TooBig(
                    "bytes of the pattern: longer than any key".to_owned(),
                ));
            }
            pattern = Some(argument);
        } else if is(&option, "COUNT") {
            let number = parse_integer(&argument).ok_or(InvalidRequest::NotInteger)?;
            let positive = usize::try_from(number).ok().filter(|number| *number > 0);
            let invalid =
                || InvalidRequest::Syntax("SCAN: COUNT takes a positive number".to_owned());
            count = positive.ok_or_else(invalid)?.min(SCAN_KEYS_MAX);
        } else if is(&option, "TYPE") {
            strings = is(&argument, "STRING");
        } else {
            return Err(arguments.unexpected(expected, &option));
        }
    }
    // All values are strings, so for any other type SCAN starts past the last key and finds none.
    read(Query::Scan { cursor: if strings { cursor } else { u64::MAX }, pattern, count })
}

/// KEYS glob
pub fn keys(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    read(Query::Keys { pattern: arguments.pattern()? })
}
