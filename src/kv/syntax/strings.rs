//! String and key commands, SCAN and KEYS.
//!
//! A form that [`Command`] and [`Query`] cannot express becomes a call, with its options in a fixed
//! order. Where an older form means the same in a cluster that has only strings and database 0, it
//! is used below cluster version 6.

use super::arguments::{Arguments, is};
use super::error::{SyntaxError, excerpt};
use super::options::{cursor, pairs, refuse_digest};
use crate::kv::command::{Arity, Bytes, DeadlineFormat, parse_integer};
use crate::kv::request::{Action, Command, Query};
use crate::limits::SCAN_COUNT_MAX;

/// The default COUNT of SCAN.
const SCAN_COUNT: usize = 10;

pub(super) fn write(command: Command) -> Result<Action, SyntaxError> {
    Ok(Action::Command(command))
}

pub(super) fn read(query: Query) -> Result<Action, SyntaxError> {
    Ok(Action::Query(query))
}

/// GET key. The protocol handles STALE, which has no meaning in the log.
pub(super) fn get(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let key = arguments.key()?;
    match arguments.next() {
        None => read(Query::Get { key }),
        // An extra word here most likely means that the client forgot quotes.
        Some(_) => Err(SyntaxError::Arity { command: "GET", arity: Arity::exactly(1), got: 2 }),
    }
}

/// Parses a read whose only argument is a key.
pub(super) fn read_key(
    mut arguments: Arguments,
    query: fn(Bytes) -> Query,
) -> Result<Action, SyntaxError> {
    read(query(arguments.key()?))
}

/// Parses a write whose only argument is a key.
pub(super) fn write_key(
    mut arguments: Arguments,
    command: fn(Bytes) -> Command,
) -> Result<Action, SyntaxError> {
    write(command(arguments.key()?))
}

/// TTL, PTTL, EXPIRETIME, PEXPIRETIME: key
pub(super) fn time_to_live(
    mut arguments: Arguments,
    format: DeadlineFormat,
) -> Result<Action, SyntaxError> {
    read(Query::TimeToLive { key: arguments.key()?, format })
}

/// GETRANGE key start end
pub(super) fn get_range(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let key = arguments.key()?;
    read(Query::GetRange { key, start: arguments.number()?, end: arguments.number()? })
}

/// MGET key…
pub(super) fn get_many(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    read(Query::GetMany { keys: arguments.keys()? })
}

/// EXISTS, TOUCH: key…
pub(super) fn exists(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    read(Query::Exists { keys: arguments.keys()? })
}

/// DEL, UNLINK: key…
pub(super) fn delete(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    write(Command::Delete { keys: arguments.keys()? })
}

/// DELEX key [IFEQ old|IFNE old]
pub(super) fn delete_if(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, got) = (arguments.key()?, arguments.count() + 1);
    let Some(option) = arguments.next() else { return write(Command::Delete { keys: vec![key] }) };
    if got != 3 {
        return Err(SyntaxError::Arity { command: "DELEX", arity: Arity::exactly(3), got });
    }
    refuse_digest(&option)?;
    if !is(&option, "IFEQ") && !is(&option, "IFNE") {
        return Err(SyntaxError::Other("Invalid condition. Use IFEQ or IFNE".to_owned()));
    }
    let old = arguments.value()?;
    match is(&option, "IFEQ") && !arguments.has_calls() {
        true => write(Command::DeleteIfEqual { key, old }),
        false => arguments.form(vec![key, option, old]),
    }
}

/// APPEND key value
pub(super) fn append(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, value) = (arguments.key()?, arguments.value()?);
    let value_bytes_max = arguments.created_value_bytes_max();
    write(Command::Append { key, value, value_bytes_max })
}

/// SETRANGE key offset value
pub(super) fn set_range(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let key = arguments.key()?;
    let offset = u64::try_from(arguments.number()?);
    let offset =
        offset.map_err(|_negative| SyntaxError::Other("offset is out of range".to_owned()))?;
    let value = arguments.value()?;
    let value_bytes_max = arguments.created_value_bytes_max();
    write(Command::SetRange { key, offset, value, value_bytes_max })
}

/// RENAME, RENAMENX: key newkey
pub(super) fn rename(mut arguments: Arguments, if_absent: bool) -> Result<Action, SyntaxError> {
    let (key, new_key) = (arguments.key()?, arguments.key()?);
    write(Command::Rename { key, new_key, if_absent })
}

/// COPY key newkey [DB database] [REPLACE]
pub(super) fn copy(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, new_key) = (arguments.key()?, arguments.key()?);
    let (mut database, mut replace) = (None, false);
    while let Some(option) = arguments.next() {
        if is(&option, "REPLACE") {
            replace = true;
        } else if is(&option, "DB") {
            database = Some(arguments.number_of("DB")?);
        } else {
            return Err(arguments.unexpected("REPLACE or DB database", &option));
        }
    }
    match database {
        Some(number) if arguments.has_calls() => {
            let mut words = vec![key, new_key, "DB".into(), number.to_string().into()];
            words.extend(replace.then(|| "REPLACE".into()));
            return arguments.form(words);
        }
        None | Some(0) => {}
        Some(_) => return Err(SyntaxError::DatabaseIndex),
    }
    if key == new_key {
        let text = "source and destination objects are the same";
        return Err(SyntaxError::Other(text.to_owned()));
    }
    write(Command::Copy { key, new_key, replace })
}

/// CAS key old new
pub(super) fn compare_and_set(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, old, new) = (arguments.key()?, arguments.value()?, arguments.value()?);
    write(Command::CompareAndSet { key, old, new })
}

/// INCR, DECR: key
pub(super) fn increment_by_one(
    mut arguments: Arguments,
    delta: i64,
) -> Result<Action, SyntaxError> {
    write(Command::Increment { key: arguments.key()?, delta })
}

/// INCRBY key number
pub(super) fn increment(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, delta) = (arguments.key()?, arguments.number()?);
    write(Command::Increment { key, delta })
}

/// DECRBY key number
pub(super) fn decrement(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, number) = (arguments.key()?, arguments.number()?);
    let delta = number.checked_neg().ok_or(SyntaxError::Overflow)?;
    write(Command::Increment { key, delta })
}

/// MSET, MSETNX: key value…
pub(super) fn set_many(mut arguments: Arguments, if_absent: bool) -> Result<Action, SyntaxError> {
    let count = arguments.count();
    if !count.is_multiple_of(2) {
        return Err(SyntaxError::Pairs { command: arguments.command, got: count });
    }
    write(Command::SetMany { pairs: pairs(&mut arguments)?, if_absent })
}

/// FLUSHALL, FLUSHDB: [ASYNC|SYNC]
pub(super) fn flush(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    match arguments.next() {
        Some(word) if !is(&word, "ASYNC") && !is(&word, "SYNC") => {
            Err(arguments.unexpected("ASYNC or SYNC", &word))
        }
        _ if arguments.has_calls() => arguments.form(Vec::new()),
        _ => write(Command::Flush),
    }
}

/// SCAN cursor [MATCH glob] [COUNT n] [TYPE type]
pub(super) fn scan(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let cursor = cursor(&arguments.word())?;
    let (mut pattern, mut count, mut type_name) = (None, SCAN_COUNT, None);
    while let Some(option) = arguments.next() {
        let argument = arguments.next();
        let expected = "MATCH glob, COUNT n or TYPE type";
        let argument = argument.ok_or_else(|| arguments.unexpected(expected, &option))?;
        if is(&option, "MATCH") {
            if argument.len() > arguments.sizes.key_bytes {
                return Err(SyntaxError::TooBig(
                    "bytes of the pattern: longer than any key (limits.key_bytes)".to_owned(),
                ));
            }
            pattern = Some(argument);
        } else if is(&option, "COUNT") {
            let number = parse_integer(&argument).ok_or(SyntaxError::NotInteger)?;
            let positive = usize::try_from(number).ok().filter(|number| *number > 0);
            let invalid = || SyntaxError::Syntax("SCAN: COUNT takes a positive number".to_owned());
            count = positive.ok_or_else(invalid)?.min(SCAN_COUNT_MAX);
        } else if is(&option, "TYPE") {
            type_name = Some(argument);
        } else {
            return Err(arguments.unexpected(expected, &option));
        }
    }
    match type_name {
        Some(name) if arguments.has_calls() => {
            let (cursor, count) = (cursor.to_string().into(), count.to_string().into());
            let mut words = vec![cursor, "TYPE".into(), name, "COUNT".into(), count];
            words.extend(pattern.into_iter().flat_map(|pattern| ["MATCH".into(), pattern]));
            arguments.form(words)
        }
        // All values are strings, so SCAN starts past the last key and finds none.
        Some(name) if !is(&name, "STRING") => {
            read(Query::Scan { cursor: u64::MAX, pattern, count })
        }
        _ => read(Query::Scan { cursor, pattern, count }),
    }
}

/// KEYS glob
pub(super) fn keys(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    read(Query::Keys { pattern: arguments.pattern()? })
}

/// OBJECT ENCODING|VERSION|REFCOUNT|IDLETIME|FREQ key. The protocol answers OBJECT HELP.
pub(super) fn object(arguments: Arguments) -> Result<Action, SyntaxError> {
    const NAMES: [&str; 5] =
        ["OBJECT ENCODING", "OBJECT VERSION", "OBJECT REFCOUNT", "OBJECT IDLETIME", "OBJECT FREQ"];
    let (word, got) = (&arguments.words()[0], arguments.count() - 1);
    match NAMES.into_iter().find(|name| is(word, &name["OBJECT ".len()..])) {
        Some(_) if got == 1 => arguments.call(),
        Some(command) => Err(SyntaxError::Arity { command, arity: Arity::exactly(1), got }),
        None => Err(SyntaxError::Other(format!("unknown subcommand '{}'", excerpt(word)))),
    }
}
