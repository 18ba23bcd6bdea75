//! Commands on keys of any type, and on databases.

use super::support::{
    Arguments, Class, Executed, Failure, Reader, Spec, Writer, commands, flag, integer, is, scan,
};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::command::{Condition, Database, Deadline, Expiry, SetReply, parse_integer};
use crate::kv::exec::{Detached, PageCharge, collect_page};
use crate::kv::reply::Reply;
use crate::kv::request::Command;
use crate::kv::store::Value;
use crate::limits::{RANDOM_KEY_TRIES_MAX, SCAN_COUNT_MAX};

pub(super) const COMMANDS: &[Spec] = commands! {
    since V6;
    "RANDOMKEY" "", exactly(0), Read(random_key),
        [Keyspace Read Slow] [],
        "returns a random key, or _ if there is none";
    "MOVE" "key database", exactly(2), Shrink(move_key),
        [Keyspace Write Fast] [At(0): ReadAndWrite],
        "moves the key to another database: 1 if moved, 0 if no key or it exists there";
    "SWAPDB" "database database", exactly(2), Shrink(swap_databases),
        [Keyspace Write Fast Dangerous] [],
        "exchanges the keys of two databases";
};

/// The protocol has checked their options, and passes them on in the order of these usages.
pub(super) const FORMS: &[Spec] = commands! {
    since V6;
    "SET" "key value IFNE old [GET] [PX milliseconds|PXAT milliseconds|KEEPTTL]", between(4, 7),
        Grow(set_if_different),
        [Write String Slow] [At(0): ReadAndWrite],
        "sets the key unless its value equals old";
    "DELEX" "key IFEQ|IFNE old", exactly(3), Shrink(delete_if),
        [Write String Fast] [At(0): ReadAndWrite],
        "deletes the key if its value equals old, or differs from it";
    "COPY" "key newkey DB database [REPLACE]", between(4, 5), Grow(copy),
        [Keyspace Write Slow] [At(0): Read, At(1): Write],
        "copies the key to a database";
    "SCAN" "cursor TYPE type COUNT n [MATCH glob]", between(5, 7), Read(scan_type),
        [Keyspace Read Slow] [],
        "returns some keys of one type and the next cursor";
    "FLUSHDB" "", exactly(0), Shrink(|writer, _| flush(writer, Some(writer.database))),
        [Keyspace Write Slow Dangerous] [],
        "deletes every key of the database";
    "FLUSHALL" "", exactly(0), Shrink(|writer, _| flush(writer, None)),
        [Keyspace Write Slow Dangerous] [],
        "deletes every key of all databases";
    "OBJECT" "ENCODING|VERSION|REFCOUNT|IDLETIME|FREQ key", exactly(2), Read(object),
        [Keyspace Read Slow] [At(1): ReadOrWrite],
        "describes the key's value";
    "MEMORY" "USAGE key", exactly(2), Read(memory_usage),
        [Read Slow] [At(1): Read],
        "returns the bytes of memory that the key takes";
};

/// The longest string that Redis reports as `embstr`.
const EMBEDDED_BYTES_MAX: usize = 44;

fn random_key(reader: Reader<'_>, _: Arguments<'_>) -> Executed {
    let Reader { store, subset, budget, random, .. } = reader;
    if store.is_empty() {
        return Ok(Reply::Nothing);
    }
    for _ in 0..RANDOM_KEY_TRIES_MAX {
        let Some((key, found)) = store.skip_keys(random.below(store.len_with_expired())).next()
        else {
            break;
        };
        if found.is_some() && reader.may_list(&key) {
            return budget.value(key);
        }
    }
    // Nearly all keys have expired or are hidden. Reservoir sampling picks one of the others.
    let everything: &[&[u8]] = &[b""];
    let prefixes = subset.map_or(everything, |subset| subset.prefixes);
    let (mut chosen, mut candidates) = (None, 0);
    for (key, exists) in prefixes.iter().flat_map(|prefix| store.keys_with_prefix(prefix)) {
        budget.visit(1)?;
        if exists && reader.may_list(&key) {
            candidates += 1;
            chosen = if random.below(candidates) == 0 { Some(key) } else { chosen };
        }
    }
    budget.optional(chosen)
}

fn scan_type(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let cursor = scan::cursor(&mut arguments)?;
    expect(&mut arguments, "TYPE")?;
    let wanted = arguments.word()?;
    expect(&mut arguments, "COUNT")?;
    let count = arguments.count(1, "syntax error")?.min(SCAN_COUNT_MAX);
    let pattern = arguments.keyword("MATCH").then(|| arguments.word()).transpose()?;
    arguments.finish()?;
    let listed = reader.store.in_scan_order(cursor).filter(|(_, key, _)| reader.may_list(key));
    let mut candidates = listed.map(|(position, key, found)| {
        (position, key, found.is_some_and(|found| is(wanted, found.value.type_name())))
    });
    let mut charge = |cost| match cost {
        PageCharge::Work(work) => Ok(reader.budget.visit(work)?),
        PageCharge::Reply(bytes) => Ok(reader.budget.reply(1, bytes)?),
    };
    collect_page(&mut candidates, pattern, count, &mut charge).map_err(Failure)
}

fn object(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let (subcommand, key) = (arguments.word()?, arguments.word()?);
    let Some(found) = reader.store.find(key) else { return Ok(Reply::Nothing) };
    if is(subcommand, "ENCODING") {
        Ok(Reply::Value(Bytes::from(encoding(found.value))))
    } else if is(subcommand, "VERSION") {
        Ok(Reply::Integer(found.version.cast_signed()))
    } else if is(subcommand, "REFCOUNT") {
        Ok(integer(1))
    } else if is(subcommand, "IDLETIME") {
        Err(Failure::new("idle time not tracked: a read changes nothing, and no key is evicted"))
    } else if is(subcommand, "FREQ") {
        Err(Failure::new("An LFU maxmemory policy is not selected, access frequency not tracked."))
    } else {
        Err(Failure::syntax())
    }
}

/// Redis' name for the nearest representation. That of a string depends only on its bytes.
fn encoding(value: Value<'_>) -> &'static str {
    match value {
        Value::String(string) if string.len() > EMBEDDED_BYTES_MAX => "raw",
        Value::String(string) if parse_integer(&string).is_some() => "int",
        Value::String(_) => "embstr",
        Value::Collection(collection) => collection.encoding(),
    }
}

/// The result may differ between servers, so it must never reach the state.
fn memory_usage(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    expect(&mut arguments, "USAGE")?;
    let bytes = reader.store.memory_bytes_of(arguments.word()?);
    Ok(bytes.map_or(Reply::Nothing, |bytes| Reply::Integer(bytes.cast_signed())))
}

fn set_if_different(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, value) = (arguments.word()?.clone(), arguments.word()?.clone());
    expect(&mut arguments, "IFNE")?;
    let old = arguments.word()?;
    let answer = if arguments.keyword("GET") { SetReply::Old } else { SetReply::Done };
    let expiry = expiry(arguments)?;
    let current = writer.reader().string(&key)?;
    let returned = writer.budget.optional(current.filter(|_| answer == SetReply::Old))?;
    if current.map(Slice::get) == Some(old) {
        return Ok(returned);
    }
    let (store, entry) = writer.select(writer.database);
    let condition = Condition::Always;
    Ok(store.execute(entry, Command::Set { key, value, condition, expiry, answer }))
}

fn expiry(mut arguments: Arguments<'_>) -> Result<Expiry, Failure> {
    let expiry = if arguments.keyword("PX") {
        Expiry::Set(Deadline::In(arguments.integer()?))
    } else if arguments.keyword("PXAT") {
        Expiry::Set(Deadline::At(arguments.integer()?))
    } else if arguments.keyword("KEEPTTL") {
        Expiry::Keep
    } else {
        Expiry::Never
    };
    arguments.finish().map(|()| expiry)
}

fn delete_if(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, condition, old) = (arguments.word()?, arguments.word()?, arguments.word()?);
    let not_string = |_| Failure::new("Key should be of string type if conditions are specified");
    let Some(current) = writer.reader().string(key).map_err(not_string)? else {
        return Ok(flag(false));
    };
    let is_equal = current.get() == &old[..];
    let holds = if is(condition, "IFEQ") { is_equal } else { is(condition, "IFNE") && !is_equal };
    Ok(flag(holds && writer.delete(key)))
}

fn move_key(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let target = database(&mut arguments)?;
    if target == writer.database {
        return Err(same_object());
    }
    let is_free = writer.databases.get(target).find(key).is_none();
    let Some(found) = writer.reader().store.find(key).filter(|_| is_free) else {
        return Ok(flag(false));
    };
    if let Value::String(string) = found.value {
        writer.budget.process(string.len())?;
    }
    let moved = Detached::from(found);
    let (store, entry) = writer.select(writer.database);
    store.remove(entry, key);
    let (store, entry) = writer.select(target);
    store.put_moved(entry, key.clone(), moved);
    writer.notify(Class::Generic, "move_from", key);
    writer.select(target).1.notify(Class::Generic, "move_to", key);
    Ok(flag(true))
}

fn copy(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, new_key) = (arguments.word()?, arguments.word()?);
    expect(&mut arguments, "DB")?;
    let target = database(&mut arguments)?;
    let replace = arguments.keyword("REPLACE");
    arguments.finish()?;
    if target == writer.database && key == new_key {
        return Err(same_object());
    }
    let is_free = replace || writer.databases.get(target).find(new_key).is_none();
    let Some(found) = writer.reader().store.find(key).filter(|_| is_free) else {
        return Ok(flag(false));
    };
    writer.budget.copy(found.value)?;
    let copied = Detached::from(found);
    let (store, entry) = writer.select(target);
    store.put_copied(entry, new_key.clone(), copied);
    Ok(flag(true))
}

/// Clears one database, or all.
fn flush(writer: &mut Writer<'_, '_>, only: Option<Database>) -> Executed {
    let used = writer.databases.iter().map(|(database, _)| database);
    let flushed: Vec<_> = used.filter(|it| only.is_none_or(|only| only == *it)).collect();
    for database in flushed {
        let (store, entry) = writer.select(database);
        store.clear(entry);
    }
    Ok(Reply::Ok)
}

fn swap_databases(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let mut number = |which: &str| {
        let number = arguments.integer().ok().filter(|number| i32::try_from(*number).is_ok());
        number.ok_or_else(|| Failure::new(&format!("invalid {which} DB index")))
    };
    let (first, second) = (number("first")?, number("second")?);
    let (first, second) = (numbered(first)?, numbered(second)?);
    if first != second {
        writer.databases.swap(writer.entry, [first, second]);
    }
    Ok(Reply::Ok)
}

/// Reads the number of a database.
fn database(arguments: &mut Arguments<'_>) -> Result<Database, Failure> {
    let number = arguments.integer()?;
    if i32::try_from(number).is_err() {
        let (min, max) = (i32::MIN, i32::MAX);
        return Err(Failure::new(&format!(
            "value is out of range, value must between {min} and {max}"
        )));
    }
    numbered(number)
}

fn numbered(number: i64) -> Result<Database, Failure> {
    Database::new(number).ok_or_else(|| Failure::new("DB index is out of range"))
}

fn expect(arguments: &mut Arguments<'_>, keyword: &str) -> Result<(), Failure> {
    arguments.keyword(keyword).then_some(()).ok_or_else(Failure::syntax)
}

fn same_object() -> Failure {
    Failure::new("source and destination objects are the same")
}
