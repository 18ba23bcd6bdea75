//! The commands of hashes: maps from fields to values.

use super::support::float::Extended;
use super::support::random::Sample;
use super::support::{
    Arguments, CommandRow, Executed, Failure, Reader, Writer, commands, flag, integer, length, scan,
};
use crate::kv::bytes::{Bytes, Slice, parse_integer};
use crate::kv::collections::Hash;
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
        [Read Hash Fast] [At(0): Read] Element,
        "returns the field's value, or _ if there is none";
    "HMGET" "key field [field ...]", at_least(2), Read(get_many),
        [Read Hash Fast] [At(0): Read] Element + RepeatsValues,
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
        [Read Hash Fast] [At(0): ReadOrWrite] Arguments,
        "returns 1 if the field exists, otherwise 0";
    "HLEN" "key", exactly(1), Read(length::<Hash>),
        [Read Hash Fast] [At(0): ReadOrWrite] Arguments,
        "returns the number of fields";
    "HSTRLEN" "key field", exactly(2), Read(value_length),
        [Read Hash Fast] [At(0): ReadOrWrite] Arguments,
        "returns the length of the field's value in bytes, or 0 if there is none";
    "HINCRBY" "key field increment", exactly(3), Grow(increment),
        [Write Hash Fast] [At(0): ReadAndWrite] Arguments,
        "adds to the field's integer value and returns the result";
    "HINCRBYFLOAT" "key field increment", exactly(3), Grow(increment_by_float),
        [Write Hash Fast] [At(0): ReadAndWrite] + AddsLittle + ComputesFloat,
        "adds to the field's floating-point value and returns the result";
    "HRANDFIELD" "key [count] [WITHVALUES]", at_least(1), Read(random_fields),
        [Read Hash Slow] [At(0): Read],
        "returns random fields; a negative count allows repetitions";
    "HSCAN" "key cursor [MATCH glob] [COUNT n] [NOVALUES]", at_least(2), Read(scan),
        [Read Hash Slow] [At(0): Read] + MatchesGlob,
        "returns the next cursor and some fields with their values";
};

fn set(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let (pairs, []) = arguments.rest().as_chunks::<2>() else {
        return Err(Failure::arity(arguments.command()));
    };
    let set =
        |hash: &mut Hash| pairs.iter().filter(|[field, value]| hash.insert(field, value)).count();
    writer.write_as("hset", key, set).map(integer)
}

fn set_if_absent(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, field, value) = (arguments.word()?, arguments.word()?, arguments.word()?);
    let add = |hash: &mut Hash| (hash.get(field).is_none() && hash.insert(field, value)).into();
    writer.update_as("hset", key, add).map(integer)
}

fn get(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    reader.budget.optional(value_of(reader, arguments.word()?, arguments.word()?)?)
}

fn get_many(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let hash = reader.get::<Hash>(arguments.word()?)?;
    let get = |field: &Bytes| reader.budget.optional(hash.and_then(|hash| hash.get(field)));
    arguments.rest().iter().map(get).collect::<Result<_, _>>().map(Reply::List)
}

fn get_all(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let pairs = reader.get::<Hash>(arguments.word()?)?.into_iter().flat_map(Hash::iter);
    Ok(Reply::Map(reader.budget.pairs(pairs)?))
}

/// HKEYS and HVALS
fn list(
    reader: Reader<'_>,
    mut arguments: Arguments<'_>,
    part: for<'a> fn((Slice<'a>, Slice<'a>)) -> Slice<'a>,
) -> Executed {
    let pairs = reader.get::<Hash>(arguments.word()?)?.into_iter().flat_map(Hash::iter);
    reader.budget.values(pairs.map(part)).map(Reply::List)
}

fn delete(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, fields) = (arguments.word()?, arguments.rest());
    let delete = |hash: &mut Hash| fields.iter().filter(|field| hash.remove(field)).count();
    writer.update_as("hdel", key, delete).map(integer)
}

fn exists(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    Ok(flag(value_of(reader, arguments.word()?, arguments.word()?)?.is_some()))
}

fn value_length(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let value = value_of(reader, arguments.word()?, arguments.word()?)?;
    Ok(integer(value.map_or(0, |value| value.len())))
}

fn increment(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, field, delta) = (arguments.word()?, arguments.word()?, arguments.integer()?);
    let current = value_of(writer.reader(), key, field)?.map_or(Some(0), |it| parse_integer(&it));
    let current = current.ok_or_else(|| Failure::new("hash value is not an integer"))?;
    let sum = current.checked_add(delta).ok_or(Failure::Error(Reply::overflow()))?;
    let text = sum.to_string();
    writer.write_as(arguments.command(), key, |hash: &mut Hash| {
        hash.insert(field, text.as_bytes())
    })?;
    Ok(Reply::Integer(sum))
}

fn increment_by_float(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, field) = (arguments.word()?, arguments.word()?);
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
    writer.write_as(arguments.command(), key, |hash: &mut Hash| hash.insert(field, &sum))?;
    Ok(Reply::Value(sum))
}

fn random_fields(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, budget) = (arguments.word()?, reader.budget);
    if arguments.rest().is_empty() {
        let hash = reader.get::<Hash>(key)?;
        return budget.optional(hash.map(|hash| hash.nth(reader.random.below(hash.len())).0));
    }
    let sample = Sample::parse(arguments, Some("WITHVALUES"))?;
    let Some(hash) = reader.get::<Hash>(key)? else { return Ok(Reply::List(Vec::new())) };
    let positions = sample.positions(hash.len(), reader.random, budget)?;
    let pairs = positions.into_iter().map(|position| hash.nth(position));
    Ok(match sample.with_values {
        true => Reply::Pairs(budget.pairs(pairs)?),
        false => Reply::List(budget.values(pairs.map(|(field, _)| field))?),
    })
}

fn scan(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let (key, cursor) = (arguments.word()?, scan::cursor(&mut arguments)?);
    let Some(hash) = reader.get::<Hash>(key)? else { return Ok(scan::empty_page()) };
    scan::page(arguments, reader, hash.scan(cursor), |it| Some(reader.budget.value(it)))
}

fn value_of<'a>(
    reader: Reader<'a>,
    key: &[u8],
    field: &[u8],
) -> Result<Option<Slice<'a>>, Failure> {
    Ok(reader.get::<Hash>(key)?.and_then(|hash| hash.get(field)))
}
