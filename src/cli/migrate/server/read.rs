//! Reads keys from Redis or from the cluster.

use crate::cli::client::resp::Received;
use crate::kv::rdb::{Allowance, Value, decode_bitmap};

use super::field_deadlines;
use super::link::{Interruption, Link, Pipeline, page, pairs, parse, strings};
use super::stream::{self, Unread};
use crate::cli::migrate::contents::{Contents, Found, Key};
use crate::cli::migrate::source::{BATCH_KEYS, BATCH_VALUE_BYTES};

/// A collection up to this length is read with one command, and a longer one in parts of it.
const PART_ELEMENTS: i64 = 1000;

pub const MALFORMED: &str = "the reply is malformed";

/// The commands for one data type.
struct Type {
    name: &'static str,
    length: &'static [u8],
    /// The command that reads everything, and its arguments after the key.
    read: &'static [&'static [u8]],
    /// The command that reads parts, if the order does not matter.
    scan: Option<&'static [u8]>,
    /// Converts the strings that these commands return.
    value: fn(Vec<Vec<u8>>) -> Option<Value>,
}

#[rustfmt::skip]
const TYPES: [Type; 5] = [
    Type { name: "string", length: b"EXISTS", read: &[b"GET"], scan: None,
        value: |mut strings| strings.pop().map(Value::String) },
    Type { name: "list", length: b"LLEN", read: &[b"LRANGE", b"0", b"-1"], scan: None,
        value: |strings| Some(Value::List(strings)) },
    Type { name: "set", length: b"SCARD", read: &[b"SMEMBERS"], scan: Some(b"SSCAN"),
        value: |strings| Some(Value::Set(strings)) },
    Type { name: "hash", length: b"HLEN", read: &[b"HGETALL"], scan: Some(b"HSCAN"),
        value: |strings| Some(Value::Hash(pairs(strings))) },
    Type { name: "zset", length: b"ZCARD", read: &[b"ZRANGE", b"0", b"-1", b"WITHSCORES"],
        scan: Some(b"ZSCAN"), value: sorted_set },
];

fn sorted_set(strings: Vec<Vec<u8>>) -> Option<Value> {
    let members = pairs(strings).into_iter().map(|(member, score)| Some((member, parse(&score)?)));
    members.collect::<Option<_>>().map(Value::SortedSet)
}

/// A key whose type and deadline are known. It may have changed since.
struct Described<'a> {
    key: &'a [u8],
    expires_at_ms: Option<i64>,
    /// Where the result goes.
    found: &'a mut Found,
}

impl Described<'_> {
    fn fill(self, link: &Link, kind: &Type, reply: Received) {
        if let Some(error) = reply.error() {
            return *self.found = Found::Unreadable(error.to_owned());
        }
        let strings = reply.into_strings();
        if !strings.is_empty() {
            match (kind.value)(strings) {
                Some(value) => self.set(link, value),
                None => *self.found = Found::Unreadable(MALFORMED.to_owned()),
            }
        }
    }

    fn fill_stream(self, link: &mut Link) -> Result<(), Interruption> {
        match stream::read(link, self.key) {
            Ok(stream) => self.set(link, Value::Stream(stream)),
            Err(Unread::Refused(error)) if error == "ERR no such key" => {}
            Err(Unread::Refused(error)) => *self.found = Found::Unreadable(error),
            Err(Unread::Interrupted(interruption)) => return Err(interruption),
        }
        Ok(())
    }

    /// The bitmaps of Redis 8.12 are no strings, and GET refuses them.
    fn fill_bitmap(self, link: &mut Link) -> Result<(), Interruption> {
        match link.call(&[b"DUMP", self.key])? {
            Received::Bulk(payload) => match decode_bitmap(&payload, Allowance::new(usize::MAX)) {
                Ok(string) => {
                    // A short payload can stand for a long string.
                    if let (Value::String(bytes), Some(left)) =
                        (&string, &mut link.reply_bytes_left)
                    {
                        *left = left.checked_sub(bytes.len()).ok_or(Interruption::TooLarge)?;
                    }
                    self.set(link, string);
                }
                Err(error) => *self.found = Found::Unreadable(error.to_string()),
            },
            Received::Error(error) => *self.found = Found::Unreadable(error),
            _ => {}
        }
        Ok(())
    }

    fn set(self, link: &Link, value: Value) {
        let contents = Contents::new(value, self.expires_at_ms);
        *self.found = Found::Key(Contents { is_before_7: link.features.is_before_7, ..contents });
    }
}

/// A stream without its entries. `None` if the key is none, or cannot be read.
pub fn stream_outline(link: &mut Link, key: &[u8]) -> Result<Option<Contents>, Interruption> {
    match stream::read_outline(link, key) {
        Ok(stream) => {
            let contents = Contents::new(Value::Stream(stream), None);
            Ok(Some(Contents { is_before_7: link.features.is_before_7, ..contents }))
        }
        Err(Unread::Refused(_)) => Ok(None),
        Err(Unread::Interrupted(interruption)) => Err(interruption),
    }
}

/// Reads one or more of the first keys. Their size is known only afterwards, so an attempt that
/// takes too much memory is dropped, and repeated with fewer keys.
pub fn keys(link: &mut Link, keys: &[Key]) -> Result<Vec<Found>, Interruption> {
    loop {
        let count = link.batch_keys.min(keys.len());
        let allowed_bytes = if count > 1 { BATCH_VALUE_BYTES } else { usize::MAX };
        link.reply_bytes_left = Some(allowed_bytes);
        let result = all_keys(link, &keys[..count]);
        let used_bytes = allowed_bytes - link.reply_bytes_left.take().unwrap_or(0);
        if matches!(result, Err(Interruption::TooLarge)) {
            link.batch_keys = count.div_ceil(4);
            continue;
        }
        if used_bytes < BATCH_VALUE_BYTES / 3 {
            link.batch_keys = link.batch_keys.max(2 * count).min(BATCH_KEYS);
        }
        return result;
    }
}

/// Reads the keys in three round trips, and more for hashes, streams and large collections.
fn all_keys(link: &mut Link, keys: &[Key]) -> Result<Vec<Found>, Interruption> {
    let mut all: Vec<Found> = keys.iter().map(|_| Found::Absent).collect();
    let mut lengths = Vec::new();
    let mut present = Vec::new();
    let descriptions = keys.iter().zip(&mut all).zip(describe(link, keys)?);
    for (position, ((key, found), described)) in descriptions.enumerate() {
        match described {
            Ok(None) => {}
            Ok(Some((name, expires_at_ms))) => match TYPES.iter().find(|it| it.name == name) {
                None if name == "bitmap" => {
                    Described { key, expires_at_ms, found }.fill_bitmap(link)?
                }
                None if name != "stream" => {
                    let name = name.escape_default();
                    *found = Found::Unreadable(format!("type {name} is not supported"));
                }
                kind => {
                    let command = kind.map_or(&b"XLEN"[..], |it| it.length);
                    lengths.push(Length { position, command, elements: 0 });
                    present.push((kind, Described { key, expires_at_ms, found }));
                }
            },
            Err(error) => *found = Found::Unreadable(error),
        }
    }
    let lengths = measure(link, keys, &lengths)?;
    let mut reads = Pipeline::default();
    let mut small = Vec::new();
    for ((kind, described), length) in present.into_iter().zip(&lengths) {
        match kind {
            None => described.fill_stream(link)?,
            Some(kind) if length.elements > PART_ELEMENTS => {
                let reply = in_parts(link, described.key, kind)?;
                described.fill(link, kind, reply);
            }
            Some(kind) => {
                reads.push(&[&[kind.read[0], described.key], &kind.read[1..]].concat());
                small.push((kind, described));
            }
        }
    }
    for ((kind, described), mut reply) in small.into_iter().zip(link.exchange(&reads)?) {
        if reply.error().is_some_and(|error| error.starts_with("TOOBIG")) && kind.name != "string" {
            reply = in_parts(link, described.key, kind)?;
        }
        described.fill(link, kind, reply);
    }
    check_lengths(link, keys, lengths, &mut all)?;
    if link.features.has_field_deadlines {
        field_deadlines::add(link, keys, &mut all)?;
    }
    if link.features.has_set_deadlines {
        field_deadlines::refuse_expiring_sets(link, keys, &mut all)?;
    }
    if link.features.has_member_deadlines {
        find_member_deadlines(link, keys, &mut all)?;
    }
    Ok(all)
}

/// How many elements the server claims for the key at `position`, and the command that says so.
struct Length {
    position: usize,
    command: &'static [u8],
    elements: i64,
}

/// Requests these lengths again. An error counts as no elements.
fn measure(link: &mut Link, keys: &[Key], lengths: &[Length]) -> Result<Vec<Length>, Interruption> {
    let mut pipeline = Pipeline::default();
    lengths.iter().for_each(|it| pipeline.push(&[it.command, &keys[it.position]]));
    let measured = lengths.iter().zip(link.exchange(&pipeline)?).map(|(length, reply)| {
        let elements = if let Received::Integer(elements) = reply { elements } else { 0 };
        Length { elements, ..*length }
    });
    Ok(measured.collect())
}

/// Marks the keys of which the server has returned fewer elements than it claims. A key that was
/// changed while it was read usually has another length afterwards, and the next pass corrects it.
fn check_lengths(
    link: &mut Link,
    keys: &[Key],
    mut lengths: Vec<Length>,
    all: &mut [Found],
) -> Result<(), Interruption> {
    lengths.retain(|length| match &all[length.position] {
        Found::Absent => length.elements > 0,
        Found::Key(contents) => length.elements > contents.len() as i64,
        Found::Unreadable(_) => false,
    });
    for (before, after) in lengths.iter().zip(measure(link, keys, &lengths)?) {
        let key = &keys[before.position];
        let found = &all[before.position];
        if before.elements == after.elements && !has_expired_fields(link, key, before, found)? {
            let why = "the server returns less of it than it holds, or it keeps changing";
            all[before.position] = Found::Unreadable(why.to_owned());
        }
    }
    Ok(())
}

/// HLEN counts the fields that have expired until Redis removes them. That explains a short hash if
/// a scan finds no further fields either.
fn has_expired_fields(
    link: &mut Link,
    key: &[u8],
    length: &Length,
    found: &Found,
) -> Result<bool, Interruption> {
    let kind = TYPES.iter().find(|it| it.length == length.command && it.name == "hash");
    let Some(kind) = kind.filter(|_| link.features.has_field_deadlines) else { return Ok(false) };
    let reply = in_parts(link, key, kind)?;
    let read = if let Found::Key(contents) = found { contents.len() } else { 0 };
    Ok(reply.error().is_none()
        && Contents::new(Value::Hash(pairs(reply.into_strings())), None).len() <= read)
}

/// The reply to TIME, in Unix milliseconds.
pub fn time_ms(reply: Received) -> Option<i64> {
    let time = strings(reply);
    let part = |at: usize| time.get(at).and_then(|it| parse::<i64>(it));
    Some(part(0)?.saturating_mul(1000).saturating_add(part(1)? / 1000))
}

/// A key's type and deadline if it exists, or the server's error.
type Description = Result<Option<(String, Option<i64>)>, String>;

fn describe(link: &mut Link, keys: &[Key]) -> Result<Vec<Description>, Interruption> {
    let mut origin_ms = 0;
    let mut command = &b"PEXPIRETIME"[..];
    if link.features.is_before_7 {
        let time = link.require(&[b"TIME"])?;
        origin_ms = time_ms(time).ok_or_else(|| link.refusal("TIME", MALFORMED))?;
        command = b"PTTL";
    }
    let mut pipeline = Pipeline::default();
    for key in keys {
        pipeline.push(&[b"TYPE", key]);
        pipeline.push(&[command, key]);
    }
    let describe = |replies: &[Received; 2]| match replies {
        [Received::Text(name), _] if name == "none" => Ok(None),
        [_, Received::Integer(-2)] => Ok(None),
        [Received::Text(name), Received::Integer(ms)] => {
            Ok(Some((name.clone(), (*ms >= 0).then(|| ms.saturating_add(origin_ms)))))
        }
        _ => Err(replies.iter().find_map(Received::error).unwrap_or("?").to_owned()),
    };
    Ok(link.exchange(&pipeline)?.as_chunks().0.iter().map(describe).collect())
}

/// Reads a large collection without blocking the server. Parts shrink if the elements are long.
fn in_parts(link: &mut Link, key: &[u8], kind: &Type) -> Result<Received, Interruption> {
    let mut all = Vec::new();
    let mut cursor = b"0".to_vec();
    let mut count = PART_ELEMENTS;
    loop {
        let stop = all.len() as i64 + count - 1;
        let [count_text, start, stop] = [count, all.len() as i64, stop].map(|it| it.to_string());
        let reply = match kind.scan {
            Some(scan) => link.call(&[scan, key, &cursor, b"COUNT", count_text.as_bytes()])?,
            None => link.call(&[b"LRANGE", key, start.as_bytes(), stop.as_bytes()])?,
        };
        match reply.error() {
            Some(error) if error.starts_with("TOOBIG") && count > 1 => count /= 2,
            Some(_) => return Ok(reply),
            None => {
                let (part, is_last) = if kind.scan.is_some() {
                    let Some((next, part)) = page(reply) else {
                        return Ok(Received::Error(MALFORMED.to_owned()));
                    };
                    cursor = next;
                    (part, cursor == b"0")
                } else {
                    let part = reply.into_strings();
                    let is_last = (part.len() as i64) < count;
                    (part, is_last)
                };
                all.extend(part.into_iter().map(Received::Bulk));
                if is_last {
                    return Ok(Received::Array(all));
                }
            }
        }
    }
}

/// Marks the keys that have a member with a deadline. KeyDB buffers replies without limit, so
/// the pipeline may be long.
fn find_member_deadlines(
    link: &mut Link,
    keys: &[Key],
    all: &mut [Found],
) -> Result<(), Interruption> {
    let mut pipeline = Pipeline::default();
    let mut positions = Vec::new();
    for (position, (key, found)) in keys.iter().zip(&*all).enumerate() {
        let Found::Key(Contents { value, .. }) = found else { continue };
        let mut push = |words: &[&[u8]]| {
            pipeline.push(words);
            positions.push(position);
        };
        match value {
            Value::Hash(fields) => fields.iter().for_each(|it| push(&[b"PTTL", key, &it.0])),
            Value::SortedSet(all) => all.iter().for_each(|it| push(&[b"PTTL", key, &it.0])),
            Value::Set(members) => members.iter().for_each(|it| push(&[b"PTTL", key, it])),
            _ => {}
        }
    }
    for (position, reply) in positions.into_iter().zip(link.exchange(&pipeline)?) {
        if let Some(error) = reply.error() {
            all[position] = Found::Unreadable(error.to_owned());
        } else if let Found::Key(contents) = &mut all[position] {
            contents.has_member_deadlines |= matches!(reply, Received::Integer(0..));
        }
    }
    Ok(())
}
