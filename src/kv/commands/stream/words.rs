//! Ids, names and subcommands in arguments, and ids and entries in replies.

use std::ops::RangeInclusive;

use crate::config::limits::{STREAM_ENTRY_BYTES_MAX, STREAM_NAME_BYTES_MAX};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::{Group, Stream, StreamEntry, StreamId};
use crate::kv::commands::support::{Arguments, Budget, Executed, Failure, Reader};
use crate::kv::reply::{Reply, in_pairs};

/// The longest id that Redis parses.
const ID_BYTES_MAX: usize = 127;

/// How much of an argument an error quotes.
const QUOTED_BYTES_MAX: usize = 256;

/// The work of finding an entry, which decodes a part of its block.
pub(super) const SEEK_WORK: usize = 8;

/// `ms-sequence`, or `ms` with the given sequence number.
fn parse_id(word: &[u8], default_sequence: u64) -> Result<StreamId, Failure> {
    let parse = || {
        let text = str::from_utf8(word).ok().filter(|text| text.len() <= ID_BYTES_MAX)?;
        let number = |text: &str| text.trim_ascii_start().parse().ok();
        Some(match text.split_once('-') {
            Some((ms, sequence)) => StreamId { ms: number(ms)?, sequence: number(sequence)? },
            None => StreamId { ms: number(text)?, sequence: default_sequence },
        })
    };
    parse().ok_or_else(|| Failure::new("Invalid stream ID specified as stream command argument"))
}

/// `ms-sequence` or `ms`.
pub(in crate::kv::commands) fn id(word: &[u8]) -> Result<StreamId, Failure> {
    parse_id(word, 0)
}

pub(super) fn ids(words: &[Bytes]) -> Result<Vec<StreamId>, Failure> {
    words.iter().map(|word| id(word)).collect()
}

/// Like `parse_id`, but `-` and `+` stand for the lowest and the highest id.
pub(super) fn id_or_end(word: &[u8], default_sequence: u64) -> Result<StreamId, Failure> {
    match word {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        _ => parse_id(word, default_sequence),
    }
}

/// The first id of an interval. After `(`, the given one is excluded.
pub(super) fn interval_start(word: &[u8]) -> Result<StreamId, Failure> {
    let Some(excluded) = word.strip_prefix(b"(") else { return id_or_end(word, 0) };
    id(excluded)?.next().ok_or_else(|| Failure::new("invalid start ID for the interval"))
}

pub(super) fn interval(first: &[u8], last: &[u8]) -> Result<RangeInclusive<StreamId>, Failure> {
    let start = interval_start(first)?;
    let Some(excluded) = last.strip_prefix(b"(") else {
        return Ok(start..=id_or_end(last, u64::MAX)?);
    };
    let end = parse_id(excluded, u64::MAX)?.previous();
    Ok(start..=end.ok_or_else(|| Failure::new("invalid end ID for the interval"))?)
}

/// A count, for which a negative number is 0.
pub(super) fn at_least_zero(number: i64) -> usize {
    usize::try_from(number.max(0)).unwrap_or(usize::MAX)
}

/// Checks the name of a group or a consumer that may be created.
pub(in crate::kv::commands) fn check_name(name: &[u8]) -> Result<(), Failure> {
    check_size("the name of a group or a consumer", name.len(), STREAM_NAME_BYTES_MAX)
}

/// Checks the size of an entry with these fields and values.
pub(in crate::kv::commands) fn check_entry(words: &[Bytes]) -> Result<(), Failure> {
    let bytes = words.iter().fold(0, |sum, it| (it.len() + 4).saturating_add(sum));
    check_size("the entry", bytes, STREAM_ENTRY_BYTES_MAX)
}

fn check_size(what: &str, bytes: usize, bytes_max: usize) -> Result<(), Failure> {
    (bytes <= bytes_max).then_some(()).ok_or_else(|| {
        Failure::with_code(&format!(
            "TOOBIG {what} has {bytes} bytes, and the limit is {bytes_max}; nothing was executed"
        ))
    })
}

/// An argument as a part of an error, which is one line.
pub(super) fn quoted(word: &[u8]) -> String {
    let text = String::from_utf8_lossy(&word[..word.len().min(QUOTED_BYTES_MAX)]);
    format!("'{}'", text.replace(|letter: char| letter.is_ascii_control(), " "))
}

/// The stream at a key, and one of its groups. `context` ends the error if either is missing.
pub(super) fn find_group<'a>(
    reader: Reader<'a>,
    [key, name]: [&Bytes; 2],
    context: &str,
) -> Result<(&'a Stream, &'a Group), Failure> {
    let found = reader.get::<Stream>(key)?.and_then(|stream| Some((stream, stream.group(name)?)));
    found.ok_or_else(|| {
        let key = quoted(key);
        let name = quoted(name);
        Failure::with_code(&format!("NOGROUP No such key {key} or consumer group {name}{context}"))
    })
}

/// A group of a stream that is known to exist.
pub(super) fn group_of<'a>(
    stream: &'a Stream,
    [key, name]: [&Bytes; 2],
) -> Result<&'a Group, Failure> {
    stream.group(name).ok_or_else(|| {
        let key = quoted(key);
        let name = quoted(name);
        Failure::with_code(&format!("NOGROUP No such consumer group {name} for key name {key}"))
    })
}

/// Consumes the name of a subcommand, and checks its number of arguments. Returns the name as the
/// row has it.
pub(super) fn subcommand(arguments: &mut Arguments<'_>) -> Result<&'static str, Failure> {
    let command = arguments.command();
    let word = arguments.word()?;
    let found = arguments.spec.subcommand(word).ok_or_else(|| {
        Failure::new(&format!("unknown subcommand {}. Try {command} HELP.", quoted(word)))
    })?;
    match found.arity.allows(arguments.rest().len()) {
        true => Ok(found.name),
        false => Err(Failure::arity(&format!("{command}|{}", found.name))),
    }
}

/// The error for the options of a subcommand, whose name is the first of these arguments.
pub(super) fn invalid_options(arguments: Arguments<'_>) -> Failure {
    let name = arguments.rest().first().map(|name| quoted(name)).unwrap_or_default();
    Failure::new(&format!(
        "unknown subcommand or wrong number of arguments for {name}. Try {} HELP.",
        arguments.command()
    ))
}

pub(super) fn help(lines: &[&'static str]) -> Reply {
    let lines = lines.iter().chain(&["HELP", "    Prints this help."]);
    Reply::List(lines.copied().map(Reply::Text).collect())
}

pub(super) fn id_reply(id: StreamId) -> Reply {
    Reply::Value(id.to_string().into())
}

/// Charges for a list and its items. The items must not have been charged for yet.
pub(super) fn charged_list(budget: &Budget, items: Vec<Reply>) -> Executed {
    budget.visit(1)?;
    budget.reply(items.len(), items.iter().map(Reply::bytes).sum())?;
    Ok(Reply::List(items))
}

/// A map with constant names. Values that are lists must have been charged for.
pub(super) fn map_reply(budget: &Budget, pairs: Vec<(&'static str, Reply)>) -> Executed {
    let bytes = |it: &Reply| if let Reply::Value(value) = it { value.len() } else { 0 };
    budget.visit(pairs.len())?;
    budget.reply(2 * pairs.len(), pairs.iter().map(|(name, it)| name.len() + bytes(it)).sum())?;
    let items = pairs.into_iter().flat_map(|(name, value)| [Reply::Value(name.into()), value]);
    Ok(Reply::Map(in_pairs(items)))
}

pub(super) fn charged_id(budget: &Budget, id: StreamId) -> Executed {
    let reply = id_reply(id);
    budget.reply(1, reply.bytes()).map(|()| reply)
}

/// The id of an entry and a list of its fields and values, charged for.
pub(super) fn entry_reply(budget: &Budget, entry: StreamEntry<'_>) -> Executed {
    let mut fields = Vec::new();
    for (name, value) in entry.fields() {
        budget.process(name.len() + value.len())?;
        fields.extend([budget.value(Slice::Packed(name))?, budget.value(Slice::Packed(value))?]);
    }
    budget.reply(2, 0)?;
    Ok(Reply::List(vec![charged_id(budget, entry.id)?, Reply::List(fields)]))
}

/// Like `entry_reply`, for the first `count` entries.
pub(super) fn entries_reply(
    budget: &Budget,
    entries: &mut dyn Iterator<Item = StreamEntry<'_>>,
    count: usize,
) -> Executed {
    budget.visit(SEEK_WORK)?;
    let replies = entries.take(count).map(|entry| entry_reply(budget, entry));
    replies.collect::<Result<_, _>>().map(Reply::List)
}
