//! The commands of hashes: maps from fields to values.

pub(super) mod deadlines;

use super::support::float::Extended;
use super::support::random::Sample;
use super::support::{
    Arguments, CommandRow, Executed, Failure, Reader, Step, Writer, commands, flag, integer, scan,
};
use crate::kv::bytes::{Bytes, Slice, parse_integer};
use crate::kv::collections::Fields;
use crate::kv::reply::Reply;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Hash;
    "HSET" "key field value [field value ...]", at_least(3), Grow(set),
        [Write Hash Fast] [At(0): Write] Arguments,
        "sets the fields and returns how many are new";
    "HMSET" "key field value [field value ...]", at_least(3),
        Grow(|writer, arguments| set(writer, arguments).map(|_| Reply::Ok)),
        [Write Hash Fast] [At(0): Write] Arguments,
        "like HSET, but returns OK";
    "HSETNX" "key field value", exactly(3), Grow(set_if_absent),
        [Write Hash Fast] [At(0): Write] Arguments,
        "sets the field if it does not exist: 1 if set, otherwise 0";
    "HGET" "key field", exactly(2), Read(get),
        [Read Hash Fast] [At(0): Read] Element + ReadsNamedFields,
        "returns the field's value, or _ if there is none";
    "HMGET" "key field [field ...]", at_least(2), Read(get_many),
        [Read Hash Fast] [At(0): Read] Element + RepeatsValues + ReadsNamedFields,
        "returns the values of the fields, with _ for each missing field";
    "HGETALL" "key", exactly(1), Read(get_all),
        [Read Hash Slow] [At(0): Read] Linear,
        "returns every field, each followed by its value";
    "HKEYS" "key", exactly(1), Read(|reader, arguments| list(reader, arguments, |it| it.0)),
        [Read Hash Slow] [At(0): Read] Linear,
        "returns every field";
    "HVALS" "key", exactly(1), Read(|reader, arguments| list(reader, arguments, |it| it.1)),
        [Read Hash Slow] [At(0): Read] Linear,
        "returns the value of every field";
    "HDEL" "key field [field ...]", at_least(2), Shrink(delete),
        [Write Hash Fast] [At(0): Write] Arguments,
        "deletes the fields and returns how many existed";
    "HEXISTS" "key field", exactly(2), Read(exists),
        [Read Hash Fast] [At(0): ReadOrWrite] Arguments + ReadsNamedFields,
        "returns 1 if the field exists, otherwise 0";
    "HLEN" "key", exactly(1), Read(length),
        [Read Hash Fast] [At(0): ReadOrWrite] Arguments,
        "returns the number of fields";
    "HSTRLEN" "key field", exactly(2), Read(value_length),
        [Read Hash Fast] [At(0): ReadOrWrite] Arguments + ReadsNamedFields,
        "returns the length of the field's value in bytes, or 0 if there is none";
    "HINCRBY" "key field increment", exactly(3), Grow(increment),
        [Write Hash Fast] [At(0): ReadAndWrite] Arguments,
        "adds to the field's integer value and returns the result";
    "HINCRBYFLOAT" "key field increment", exactly(3), Grow(increment_by_float),
        [Write Hash Fast] [At(0): ReadAndWrite] + AddsLittle + ComputesFloat,
        "adds to the field's floating-point value and returns the result";
    "HRANDFIELD" "key [count] [WITHVALUES]", at_least(1), Read(random_fields),
        [Read Hash Slow] [At(0): Read] + ChoosesFields,
        "returns random fields; a negative count allows repetitions";
    "HSCAN" "key cursor [MATCH glob] [COUNT n] [NOVALUES]", at_least(2), Read(scan),
        [Read Hash Slow] [At(0): Read] + MatchesGlob + ChoosesFields,
        "returns the next cursor and some fields with their values";
};

fn set(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let (pairs, []) = arguments.rest().as_chunks::<2>() else {
        return Err(Failure::arity(arguments.command()));
    };
    let mut added = 0;
    writer.update_hash(key, |hash| {
        added = pairs.iter().filter(|[field, value]| hash.insert(field, value)).count();
        &["hset"]
    })?;
    Ok(integer(added))
}

fn set_if_absent(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let field = arguments.word()?;
    let value = arguments.word()?;
    let mut is_added = false;
    writer.update_hash(key, |hash| {
        is_added = hash.view().get(field).is_none() && hash.insert(field, value);
        event_if(is_added, &["hset"])
    })?;
    Ok(flag(is_added))
}

fn event_if(is_changed: bool, events: &'static [&'static str]) -> &'static [&'static str] {
    if is_changed { events } else { &[] }
}

fn length(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    Ok(integer(reader.hash(arguments.word()?)?.map_or(0, Fields::len)))
}

/// The hash at a key, for a command that steps through it and so may pass expired fields.
fn to_iterate<'a>(reader: Reader<'a>, key: &[u8]) -> Result<Option<Fields<'a>>, Failure> {
    let hash = reader.hash(key)?;
    if let Some(hash) = hash.filter(|it| it.expired > 0) {
        reader.budget.charge(Step::Sample, hash.len() + hash.expired)?;
    }
    Ok(hash)
}

fn get(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    reader.budget.optional(value_of(reader, arguments.word()?, arguments.word()?)?)
}

fn get_many(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let hash = reader.hash(arguments.word()?)?;
    let get = |field: &Bytes| reader.budget.optional(hash.and_then(|hash| hash.get(field)));
    arguments.rest().iter().map(get).collect::<Result<_, _>>().map(Reply::List)
}

fn get_all(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let pairs = to_iterate(reader, arguments.word()?)?.into_iter().flat_map(Fields::iter);
    Ok(Reply::Map(reader.budget.pairs(pairs)?))
}

/// HKEYS and HVALS
fn list(
    reader: Reader<'_>,
    mut arguments: Arguments<'_>,
    part: for<'a> fn((Slice<'a>, Slice<'a>)) -> Slice<'a>,
) -> Executed {
    let pairs = to_iterate(reader, arguments.word()?)?.into_iter().flat_map(Fields::iter);
    reader.budget.values(pairs.map(part)).map(Reply::List)
}

fn delete(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let fields = arguments.rest();
    let mut removed = 0;
    writer.update_hash(key, |hash| {
        removed = fields.iter().filter(|field| hash.remove(field)).count();
        event_if(removed > 0, &["hdel"])
    })?;
    Ok(integer(removed))
}

fn exists(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    Ok(flag(value_of(reader, arguments.word()?, arguments.word()?)?.is_some()))
}

fn value_length(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let value = value_of(reader, arguments.word()?, arguments.word()?)?;
    Ok(integer(value.map_or(0, |value| value.len())))
}

fn increment(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let field = arguments.word()?;
    let delta = arguments.integer()?;
    let current = value_of(writer.reader(), key, field)?.map_or(Some(0), |it| parse_integer(&it));
    let current = current.ok_or_else(|| Failure::new("hash value is not an integer"))?;
    let sum = current.checked_add(delta).ok_or(Failure::Error(Reply::overflow()))?;
    let text = sum.to_string();
    writer.update_hash(key, |hash| {
        hash.replace(field, text.as_bytes());
        &["hincrby"]
    })?;
    Ok(Reply::Integer(sum))
}

fn increment_by_float(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let field = arguments.word()?;
    let delta = Extended::parse_within(arguments.word()?, writer.budget)?;
    let delta = delta.ok_or_else(|| Failure::new("value is not a valid float"))?;
    if !delta.is_finite() {
        return Err(Failure::new("value is NaN or Infinity"));
    }
    let parse = |value: Slice<'_>| {
        Extended::parse_within(&value, writer.budget)?
            .ok_or_else(|| Failure::new("hash value is not a float"))
    };
    let current = value_of(writer.reader(), key, field)?.map(parse).transpose()?;
    let sum = delta.add_to(current, writer.budget)?;
    writer.update_hash(key, |hash| {
        hash.replace(field, &sum);
        &["hincrbyfloat"]
    })?;
    Ok(Reply::Value(sum))
}

fn random_fields<'a>(reader: Reader<'a>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let budget = reader.budget;
    if arguments.rest().is_empty() {
        let choose = |hash: Fields<'a>| hash.by_position()(reader.random.below(hash.len())).0;
        return budget.optional(to_iterate(reader, key)?.map(choose));
    }
    let sample = Sample::parse(arguments, Some("WITHVALUES"))?;
    let Some(hash) = to_iterate(reader, key)? else { return Ok(Reply::List(Vec::new())) };
    let positions = sample.positions(hash.len(), reader.random, budget)?;
    let pairs = positions.into_iter().map(hash.by_position());
    Ok(match sample.with_values {
        true => Reply::Pairs(budget.pairs(pairs)?),
        false => Reply::List(budget.values(pairs.map(|(field, _)| field))?),
    })
}

fn scan(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let cursor = scan::cursor(&mut arguments)?;
    let Some(hash) = reader.hash(key)? else { return Ok(scan::empty_page()) };
    // A page pays for the fields that it passes, and not for all that have expired.
    let mut charged = Ok(());
    let stored = hash.scan_stored(cursor).take_while(|_| {
        if hash.expired > 0 {
            charged = reader.budget.charge(Step::LookUp, 1);
        }
        charged.is_ok()
    });
    let fields = stored.filter(|(_, field, _)| !hash.has_expired(field));
    let page = scan::page(arguments, reader, fields, |it| Some(reader.budget.value(it)));
    charged.and(page)
}

fn value_of<'a>(
    reader: Reader<'a>,
    key: &[u8],
    field: &[u8],
) -> Result<Option<Slice<'a>>, Failure> {
    Ok(reader.hash(key)?.and_then(|hash| hash.get(field)))
}
