//! Reads keys from Redis or from the cluster.

use crate::cli::client::resp::Received;
use crate::kv::rdb::Value;

use super::link::{Interruption, Link, Pipeline, items, pairs, parse};
use super::stream::{self, Unread};
use crate::cli::migrate::contents::{Contents, Found, Key};
use crate::cli::migrate::source::{BATCH_KEYS, BATCH_VALUE_BYTES};

/// A collection up to this length is read with one command, and a longer one in parts of it.
const PART_ELEMENTS: i64 = 1000;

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
                None => *self.found = Found::Unreadable("the reply is malformed".to_owned()),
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

    fn set(self, link: &Link, value: Value) {
        let contents = Contents::new(value, self.expires_at_ms);
        *self.found = Found::Key(Contents { is_before_7: link.features.is_before_7, ..contents });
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

/// Reads the keys in three round trips, and more for streams and large collections.
fn all_keys(link: &mut Link, keys: &[Key]) -> Result<Vec<Found>, Interruption> {
    let mut all: Vec<Found> = keys.iter().map(|_| Found::Absent).collect();
    let (mut lengths, mut present) = (Pipeline::default(), Vec::new());
    for ((key, found), described) in keys.iter().zip(&mut all).zip(describe(link, keys)?) {
        match described {
            Ok(None) => {}
            Ok(Some((name, expires_at_ms))) => match TYPES.iter().find(|it| it.name == name) {
                Some(kind) => {
                    lengths.push(&[kind.length, key]);
                    present.push((kind, Described { key, expires_at_ms, found }));
                }
                None if name == "stream" => {
                    Described { key, expires_at_ms, found }.fill_stream(link)?
                }
                None => {
                    let name = name.escape_default();
                    *found = Found::Unreadable(format!("type {name} is not supported"));
                }
            },
            Err(error) => *found = Found::Unreadable(error),
        }
    }
    let (mut reads, mut small) = (Pipeline::default(), Vec::new());
    for ((kind, described), length) in present.into_iter().zip(link.exchange(&lengths)?) {
        if matches!(length, Received::Integer(length) if length > PART_ELEMENTS) {
            let reply = in_parts(link, described.key, kind)?;
            described.fill(link, kind, reply);
        } else {
            reads.push(&[&[kind.read[0], described.key], &kind.read[1..]].concat());
            small.push((kind, described));
        }
    }
    for ((kind, described), mut reply) in small.into_iter().zip(link.exchange(&reads)?) {
        if reply.error().is_some_and(|error| error.starts_with("TOOBIG")) && kind.name != "string" {
            reply = in_parts(link, described.key, kind)?;
        }
        described.fill(link, kind, reply);
    }
    if link.features.has_field_deadlines {
        find_field_deadlines(link, keys, &mut all)?;
    }
    Ok(all)
}

/// The reply to TIME, in Unix milliseconds.
pub fn time_ms(reply: Received) -> Option<i64> {
    let time = reply.into_strings();
    let part = |at: usize| time.get(at).and_then(|it| parse::<i64>(it));
    Some(part(0)?.saturating_mul(1000).saturating_add(part(1)? / 1000))
}

/// A key's type and deadline if it exists, or the server's error.
type Description = Result<Option<(String, Option<i64>)>, String>;

fn describe(link: &mut Link, keys: &[Key]) -> Result<Vec<Description>, Interruption> {
    let (mut origin_ms, mut command) = (0, &b"PEXPIRETIME"[..]);
    if link.features.is_before_7 {
        origin_ms = time_ms(link.require(&[b"TIME"])?).unwrap_or(0);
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
    let (mut all, mut cursor, mut count) = (Vec::new(), b"0".to_vec(), PART_ELEMENTS);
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
                let mut part = reply.into_strings().into_iter();
                let is_last = match kind.scan {
                    Some(_) => {
                        cursor = part.next().unwrap_or_else(|| b"0".to_vec());
                        cursor == b"0"
                    }
                    None => (part.len() as i64) < count,
                };
                all.extend(part.map(Received::Bulk));
                if is_last {
                    return Ok(Received::Array(all));
                }
            }
        }
    }
}

/// Marks the hashes that have a field with a deadline. Redis buffers replies without limit, so the
/// pipeline may be long.
fn find_field_deadlines(
    link: &mut Link,
    keys: &[Key],
    all: &mut [Found],
) -> Result<(), Interruption> {
    let (mut pipeline, mut positions) = (Pipeline::default(), Vec::new());
    for (position, (key, found)) in keys.iter().zip(&*all).enumerate() {
        let Found::Key(Contents { value: Value::Hash(fields), .. }) = found else { continue };
        for part in fields.chunks(PART_ELEMENTS as usize) {
            let count = part.len().to_string();
            let mut words = vec![&b"HPEXPIRETIME"[..], key, b"FIELDS", count.as_bytes()];
            words.extend(part.iter().map(|(field, _)| &field[..]));
            pipeline.push(&words);
            positions.push(position);
        }
    }
    for (position, reply) in positions.into_iter().zip(link.exchange(&pipeline)?) {
        if let Some(error) = reply.error() {
            all[position] = Found::Unreadable(error.to_owned());
        } else if let Found::Key(contents) = &mut all[position] {
            let is_deadline = |it: &Received| matches!(it, Received::Integer(0..));
            contents.has_field_deadlines |= items(reply).iter().any(is_deadline);
        }
    }
    Ok(())
}
