//! Commands on strings.

mod subsequence;

use super::support::float::Extended;
use super::support::{
    Arguments, Class, Executed, Failure, Reader, Spec, Writer, commands, integer, is,
};
use crate::kv::bytes::Slice;
use crate::kv::reply::{Reply, in_pairs};
use subsequence::Match;

pub(super) const COMMANDS: &[Spec] = commands! {
    since V6;
    "INCRBYFLOAT" "key increment", exactly(2), Grow(increment_by_float),
        [Write String Fast] [At(0): ReadAndWrite],
        "adds to the key's floating-point value and returns the result";
    "LCS" "key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]", at_least(2),
        Read(longest_common_subsequence),
        [Read String Slow] [At(0): Read, At(1): Read],
        "returns the longest common subsequence of two values, or its length or place";
};

fn increment_by_float(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let parse = |text: &[u8]| {
        Extended::parse(text).ok_or_else(|| Failure::new("value is not a valid float"))
    };
    let key = arguments.word()?;
    let current = writer.reader().string(key)?.map(|text| parse(&text)).transpose()?;
    let sum = parse(arguments.word()?)?.add_to(current, writer.budget)?;
    if sum.len() > writer.value_bytes_max {
        let (bytes, bytes_max) = (sum.len(), writer.value_bytes_max);
        return Err(Failure(Reply::value_too_big(bytes, bytes_max)));
    }
    writer.update_string(key, sum.clone());
    writer.notify(Class::String, "incrbyfloat", key);
    Ok(Reply::Value(sum))
}

fn longest_common_subsequence(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let string = |key: &[u8]| match reader.string(key) {
        Ok(string) => Ok(string.map(Slice::get).unwrap_or_default()),
        Err(_) => Err(Failure::new("The specified keys must contain string values")),
    };
    let (a, b) = (string(arguments.word()?)?, string(arguments.word()?)?);
    let (mut only_length, mut positions, mut with_lengths, mut length_min) =
        (false, false, false, 0);
    while let Some(option) = arguments.optional() {
        match option {
            it if is(it, "LEN") => only_length = true,
            it if is(it, "IDX") => positions = true,
            it if is(it, "WITHMATCHLEN") => with_lengths = true,
            it if is(it, "MINMATCHLEN") => {
                length_min = arguments.integer()?.try_into().unwrap_or(0)
            }
            _ => return Err(Failure::syntax()),
        }
    }
    if only_length && positions {
        return Err(Failure::new("If you want both the length and indexes, please just use IDX."));
    }
    let matches = subsequence::longest(a, b, reader.budget)?;
    let length = matches.iter().map(|it| it.length).sum();
    if only_length {
        return Ok(integer(length));
    } else if !positions {
        reader.budget.reply(1, length)?;
        let bytes = matches.iter().rev().flat_map(|it| &a[it.in_a..][..it.length]);
        return Ok(Reply::Value(bytes.copied().collect::<Vec<_>>().into()));
    }
    reader.budget.reply(8 * matches.len(), 0)?;
    let describe = |it: &Match| {
        let bounds = |start| Reply::List(vec![integer(start), integer(start + it.length - 1)]);
        let length = with_lengths.then(|| integer(it.length));
        Reply::List([bounds(it.in_a), bounds(it.in_b)].into_iter().chain(length).collect())
    };
    let listed = matches.iter().filter(|it| it.length >= length_min).map(describe).collect();
    let name = |name: &str| Reply::Value(name.into());
    Ok(Reply::Map(in_pairs([name("matches"), Reply::List(listed), name("len"), integer(length)])))
}

pub(super) const FORMS: &[Spec] = commands! { since V6; };
