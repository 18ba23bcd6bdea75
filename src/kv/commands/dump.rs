//! DUMP and RESTORE: a value as one string in Redis' format, with which tools copy keys between
//! servers.
//!
//! The log holds the payload of RESTORE as the client has sent it, and every server decodes it. A
//! few kilobytes can expand to gigabytes, so decoding stops where the entry's budget would run out.
//! The decoded value is then checked and charged for, and only then is anything built or changed.

mod build;

use super::expiry::Lifetime;
use super::support::{
    Arguments, BLOCK_BYTES, Budget, Class, CommandRow, Executed, Failure, Reader, Step, Writer,
    commands,
};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::since;
use crate::kv::collections::{Collection, Stream, StreamId};
use crate::kv::rdb::{self, Allowance};
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::Deadline;
use crate::kv::store::Value;
use build::Built;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V7 in Data;
    "DUMP" "key", exactly(1), Read(dump),
        [Keyspace Read Slow] [At(0): Read],
        "returns the value in Redis' format, for RESTORE, or _ if there is no such key";
    "RESTORE" "key ttl payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]",
        at_least(3), Grow(restore),
        [Keyspace Write Slow Dangerous] [At(0): Write] + SetsDeadline + DecodesPayload,
        "creates the key from the result of DUMP, here or in Redis",
        help: &[
            "ttl is in milliseconds, and 0 means no expiry. With ABSTTL it is a Unix time.",
            "REPLACE overwrites an existing key. IDLETIME and FREQ have no effect.",
        ];
};

// The following constants are part of the log format.

/// Decoding counts one visit for this many bytes, and this many visits for each item. The latter
/// include the sort that finds duplicates.
const DECODED_BYTES_PER_VISIT: usize = 64;
const DECODED_ITEM_VISITS: usize = 8;

/// An item of a payload has up to this many bytes besides its own.
const ENCODED_ITEM_BYTES: usize = 8;

/// The copies of a value that DUMP needs besides its reply: a buffer that doubles, and its result.
const ENCODED_COPIES: usize = 3;

/// How many items DUMP counts for an entry of a stream, a group, a consumer or a pending entry.
const STREAM_RECORD_ITEMS: usize = 8;

fn dump(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let Some(value) = reader.value(arguments.word()?) else { return Ok(Reply::Nothing) };
    let budget = reader.budget;
    match value {
        Value::String(string) => charge_for_encoding(budget, 1, string.len()),
        Value::Collection(Collection::Stream(stream)) => charge_for_stream(budget, stream),
        Value::Collection(it @ (Collection::Hash(_) | Collection::SortedSet(_))) => {
            charge_for_encoding(budget, 2 * it.len(), it.bytes())
        }
        Value::Collection(it @ Collection::ExpiringHash(_)) => {
            budget.charge(Step::LookUp, it.len())?;
            charge_for_encoding(budget, 3 * it.len(), it.bytes())
        }
        Value::Collection(it) => charge_for_encoding(budget, it.len(), it.bytes()),
    }?;
    Ok(Reply::Value(rdb::encode_dump(&value.to_rdb(reader.store.clock())).into()))
}

/// The items are copied one by one before they are encoded, so they count like those of a reply.
fn charge_for_encoding(budget: &Budget, items: usize, bytes: usize) -> Result<(), Failure> {
    budget.visit(items)?;
    budget.process(bytes)?;
    budget.reply(items, bytes)?;
    let encoded_bytes = bytes + items * ENCODED_ITEM_BYTES;
    budget.charge(Step::CopyBlock, 2 * encoded_bytes / BLOCK_BYTES)?;
    budget.hold(ENCODED_COPIES * encoded_bytes)
}

/// Visits every entry. The stream's size would be too low, because its entries share the names of
/// their fields in memory but not in the payload.
fn charge_for_stream(budget: &Budget, stream: &Stream) -> Result<(), Failure> {
    let charge = |items, bytes| charge_for_encoding(budget, STREAM_RECORD_ITEMS + items, bytes);
    charge(0, 0)?;
    for entry in stream.range(StreamId::ALL) {
        let sizes = entry.fields().map(|(name, value)| name.len() + value.len());
        let (items, bytes) = sizes.fold((0, 0), |(items, bytes), size| (items + 2, bytes + size));
        charge(items, bytes)?;
    }
    for (name, group) in stream.groups() {
        charge(STREAM_RECORD_ITEMS, name.len())?;
        group.consumers().try_for_each(|it| charge(0, it.name.len()))?;
        let mut pending = group.pending_in(StreamId::ALL, None);
        pending.try_for_each(|(_, it)| charge(0, it.consumer.len()))?;
    }
    Ok(())
}

#[derive(Default)]
struct Options {
    replaces: bool,
    is_absolute: bool,
}

impl Options {
    /// IDLETIME and FREQ are hints for eviction, so they are only checked. As in Redis, each
    /// excludes the other.
    fn parse(mut arguments: Arguments<'_>) -> Result<Options, Failure> {
        let mut options = Options::default();
        let mut has_idle_time = false;
        let mut has_frequency = false;
        while !arguments.is_empty() {
            let has_operand = arguments.len() >= 2;
            if arguments.keyword("REPLACE") {
                options.replaces = true;
            } else if arguments.keyword("ABSTTL") {
                options.is_absolute = true;
            } else if has_operand && !has_frequency && arguments.keyword("IDLETIME") {
                has_idle_time = true;
                if arguments.integer()? < 0 {
                    return Err(Failure::new("Invalid IDLETIME value, must be >= 0"));
                }
            } else if has_operand && !has_idle_time && arguments.keyword("FREQ") {
                has_frequency = true;
                if u8::try_from(arguments.integer()?).is_err() {
                    return Err(Failure::new("Invalid FREQ value, must be >= 0 and <= 255"));
                }
            } else {
                return Err(Failure::syntax());
            }
        }
        Ok(options)
    }
}

fn restore(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let ttl = arguments.word()?;
    let payload = arguments.word()?;
    let Options { replaces, is_absolute } = Options::parse(arguments)?;
    if !replaces && writer.reader().value(key).is_some() {
        return Err(Failure::with_code("BUSYKEY Target key name already exists."));
    }
    let lifetime = lifetime(writer.reader(), ttl, is_absolute)?;
    let value = decode(writer.reader(), payload)?;
    let deadline = match lifetime {
        Lifetime::Persistent => None,
        Lifetime::Until(deadline) => Some(deadline),
        Lifetime::Expired => {
            writer.delete(key);
            return Ok(Reply::Ok);
        }
    };
    let built = build::build(value, writer.reader(), writer.value_bytes_max)?;
    if matches!(&built, Built::Collection(it) if it.is_void()) {
        writer.delete(key); // all its fields have expired
        return Ok(Reply::Ok);
    }
    let (store, entry) = writer.select(writer.database);
    store.notify_replaced(entry, key);
    match built {
        Built::String(string) => store.put(entry, key.clone(), string, deadline),
        Built::Collection(it) => store.put_collection(entry, key, it, deadline),
    }
    writer.notify(Class::Generic, "restore", key);
    Ok(Reply::Ok)
}

fn lifetime(reader: Reader<'_>, ttl: &[u8], is_absolute: bool) -> Result<Lifetime, Failure> {
    let ttl_ms = parse_integer(ttl).ok_or_else(Failure::not_integer)?;
    let deadline = match ttl_ms {
        ..0 => return Err(Failure::new("Invalid TTL value, must be >= 0")),
        0 => return Ok(Lifetime::Persistent),
        _ if is_absolute => Deadline::At(ttl_ms),
        _ => Deadline::In(ttl_ms),
    };
    let out_of_range = InvalidRequest::ExpireTime { command: Some("RESTORE") };
    Ok(reader.store.lifetime(deadline).ok_or(out_of_range)?)
}

/// Decodes a payload within what is left of the budget, and charges for that even if it fails.
fn decode(
    Reader { budget, version, .. }: Reader<'_>,
    payload: &Bytes,
) -> Result<rdb::Value, Failure> {
    budget.charge(Step::CopyBlock, payload.len() / BLOCK_BYTES)?;
    let work = budget.work_left();
    let bytes_max = budget.memory_left().min(work.saturating_mul(DECODED_BYTES_PER_VISIT));
    let mut allowance = Allowance::new(bytes_max).with_items_max(work / DECODED_ITEM_VISITS);
    allowance.refuses_field_deadlines = version < since::FIELD_DEADLINES;
    let decoded = rdb::decode_dump(payload, &mut allowance);
    // If the allowance was exceeded, one of these fails, with the name of the right limit.
    let bytes = allowance.requested_bytes();
    let items = allowance.requested_items();
    budget.hold(bytes)?;
    budget.visit(bytes.div_ceil(DECODED_BYTES_PER_VISIT) + items * DECODED_ITEM_VISITS)?;
    decoded.map_err(|error| match error {
        rdb::Error::Version(_) | rdb::Error::Checksum => {
            Failure::new("DUMP payload version or checksum are wrong")
        }
        rdb::Error::Unsupported(what) => {
            Failure::new(&format!("the payload holds {what}, which this server cannot store"))
        }
        _ => Failure::new("Bad data format"),
    })
}
