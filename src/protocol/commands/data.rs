//! String and key commands, SCAN and KEYS.
//!
//! A form that [`Command`] and [`Query`] cannot express becomes a call, with its options in a fixed
//! order. Where an older form means the same in a cluster that has only strings and database 0, it
//! is used below cluster version 5.

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Command, DeadlineFormat, Query, Write, parse_integer};
use crate::limits::SCAN_COUNT_MAX;
use crate::protocol::types::{Arity, ClientRequest, InvalidRequest};

use super::arguments::{Arguments, is};
use super::options::{cursor, pairs, refuse_digest};
use super::{Invocation, calls, help};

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

/// DELEX key [IFEQ old|IFNE old]
pub fn delete_if(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, got) = (arguments.key()?, arguments.count() + 1);
    let Some(option) = arguments.next() else { return write(Command::Delete { keys: vec![key] }) };
    if got != 3 {
        return Err(InvalidRequest::Arity { command: "DELEX", arity: Arity::exactly(3), got });
    }
    refuse_digest(&option)?;
    if !is(&option, "IFEQ") && !is(&option, "IFNE") {
        return Err(InvalidRequest::Other("Invalid condition. Use IFEQ or IFNE".to_owned()));
    }
    let old = arguments.value()?;
    match is(&option, "IFEQ") && !has_calls(&arguments) {
        true => write(Command::DeleteIfEqual { key, old }),
        false => calls::form(&arguments, vec![key, option, old]),
    }
}

/// APPEND key value
pub fn append(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (key, value) = (arguments.key()?, arguments.value()?);
    let value_bytes_max = arguments.created_value_bytes_max();
    write(Command::Append { key, value, value_bytes_max })
}

/// SETRANGE key offset value
pub fn set_range(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let key = arguments.key()?;
    let offset = u64::try_from(arguments.number()?);
    let offset =
        offset.map_err(|_negative| InvalidRequest::Other("offset is out of range".to_owned()))?;
    let value = arguments.value()?;
    let value_bytes_max = arguments.created_value_bytes_max();
    write(Command::SetRange { key, offset, value, value_bytes_max })
}

/// RENAME, RENAMENX: key newkey
pub fn rename(mut arguments: Arguments<'_>, if_absent: bool) -> Result<Invocation, InvalidRequest> {
    let (key, new_key) = (arguments.key()?, arguments.key()?);
    write(Command::Rename { key, new_key, if_absent })
}

/// COPY key newkey [DB database] [REPLACE]
pub fn copy(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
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
        Some(number) if has_calls(&arguments) => {
            let mut words = vec![key, new_key, "DB".into(), number.to_string().into()];
            words.extend(replace.then(|| "REPLACE".into()));
            return calls::form(&arguments, words);
        }
        None | Some(0) => {}
        Some(_) => return Err(InvalidRequest::DatabaseIndex),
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
        _ if has_calls(&arguments) => calls::form(&arguments, Vec::new()),
        _ => write(Command::Flush),
    }
}

/// SCAN cursor [MATCH glob] [COUNT n] [TYPE type]
pub fn scan(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let cursor = cursor(&arguments.word())?;
    let (mut pattern, mut count, mut type_name) = (None, SCAN_COUNT, None);
    while let Some(option) = arguments.next() {
        let argument = arguments.next();
        let expected = "MATCH glob, COUNT n or TYPE type";
        let argument = argument.ok_or_else(|| arguments.unexpected(expected, &option))?;
        if is(&option, "MATCH") {
            if argument.len() > arguments.limits.key_bytes {
                return Err(InvalidRequest::TooBig(
                    "bytes of the pattern: longer than any key (limits.key_bytes)".to_owned(),
                ));
            }
            pattern = Some(argument);
        } else if is(&option, "COUNT") {
            let number = parse_integer(&argument).ok_or(InvalidRequest::NotInteger)?;
            let positive = usize::try_from(number).ok().filter(|number| *number > 0);
            let invalid =
                || InvalidRequest::Syntax("SCAN: COUNT takes a positive number".to_owned());
            count = positive.ok_or_else(invalid)?.min(SCAN_COUNT_MAX);
        } else if is(&option, "TYPE") {
            type_name = Some(argument);
        } else {
            return Err(arguments.unexpected(expected, &option));
        }
    }
    match type_name {
        Some(name) if has_calls(&arguments) => {
            let (cursor, count) = (cursor.to_string().into(), count.to_string().into());
            let mut words = vec![cursor, "TYPE".into(), name, "COUNT".into(), count];
            words.extend(pattern.into_iter().flat_map(|pattern| ["MATCH".into(), pattern]));
            calls::form(&arguments, words)
        }
        // All values are strings, so SCAN starts past the last key and finds none.
        Some(name) if !is(&name, "STRING") => {
            read(Query::Scan { cursor: u64::MAX, pattern, count })
        }
        _ => read(Query::Scan { cursor, pattern, count }),
    }
}

/// KEYS glob
pub fn keys(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    read(Query::Keys { pattern: arguments.pattern()? })
}

/// OBJECT ENCODING|VERSION|REFCOUNT|IDLETIME|FREQ key | HELP
pub fn object(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    const NAMES: [&str; 5] =
        ["OBJECT ENCODING", "OBJECT VERSION", "OBJECT REFCOUNT", "OBJECT IDLETIME", "OBJECT FREQ"];
    let (word, got) = (&arguments.words()[0], arguments.count() - 1);
    match (NAMES.into_iter().find(|name| is(word, &name["OBJECT ".len()..])), got) {
        (Some(_), 1) => calls::call(arguments),
        (None, 0) => Ok(Invocation::Reply(help::subcommands("OBJECT"))),
        (name, _) => {
            let (command, count) = name.map_or(("OBJECT HELP", 0), |name| (name, 1));
            Err(InvalidRequest::Arity { command, arity: Arity::exactly(count), got })
        }
    }
}

/// Whether every server can execute calls.
pub fn has_calls(arguments: &Arguments<'_>) -> bool {
    arguments.cluster_version >= ClusterVersion::V5
}
