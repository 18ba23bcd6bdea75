//! Reads keys from Redis or from the cluster, in a form that can be compared.

use super::link::{Interruption, Link, Pipeline};
use super::stream::{self, Command, Unread};
use crate::connector::resp::Received;

/// A collection up to this length is read with one command, and a longer one in parts of it.
const PART_ELEMENTS: i64 = 1000;

/// The commands for one data type.
#[derive(Debug, PartialEq)]
pub struct Type {
    pub name: &'static str,
    pub write: &'static [u8],
    /// The number of strings that make up an element.
    pub width: usize,
    length: &'static [u8],
    /// The command that reads everything, and its arguments after the key.
    read: &'static [&'static [u8]],
    /// The command that reads parts, if the order does not matter.
    scan: Option<&'static [u8]>,
}

#[rustfmt::skip]
pub const STRING: Type = Type { name: "string", write: b"SET", width: 1, length: b"EXISTS",
    read: &[b"GET"], scan: None };

/// It is read and written as [commands](stream) instead.
#[rustfmt::skip]
pub const STREAM: Type = Type { name: "stream", write: b"", width: 1, length: b"XLEN",
    read: &[], scan: None };

#[rustfmt::skip]
const TYPES: [Type; 6] = [
    STRING,
    STREAM,
    Type { name: "list", write: b"RPUSH", width: 1, length: b"LLEN",
        read: &[b"LRANGE", b"0", b"-1"], scan: None },
    Type { name: "set", write: b"SADD", width: 1, length: b"SCARD",
        read: &[b"SMEMBERS"], scan: Some(b"SSCAN") },
    Type { name: "hash", write: b"HSET", width: 2, length: b"HLEN",
        read: &[b"HGETALL"], scan: Some(b"HSCAN") },
    Type { name: "zset", write: b"ZADD", width: 2, length: b"ZCARD",
        read: &[b"ZRANGE", b"0", b"-1", b"WITHSCORES"], scan: Some(b"ZSCAN") },
];

/// What a key holds.
#[derive(Debug)]
pub struct Contents {
    pub kind: &'static Type,
    /// The arguments of `kind.write` after the key.
    pub strings: Vec<Vec<u8>>,
    /// What builds a stream, which has no `strings`.
    pub commands: Vec<Command>,
    /// In Unix milliseconds.
    pub deadline_ms: Option<i64>,
}

#[derive(Debug)]
pub enum Found {
    Absent,
    Key(Contents),
    /// With the reason.
    Unreadable(String),
}

impl Contents {
    /// The elements in a canonical order, each once: a scan may repeat some.
    fn elements(&self) -> Vec<&[Vec<u8>]> {
        let mut elements: Vec<_> = self.strings.chunks(self.kind.width).collect();
        if self.kind.scan.is_some() {
            elements.sort_unstable();
            elements.dedup();
        }
        elements
    }

    /// Redis stores one as a string: a magic number, an encoding, and three zeros.
    pub fn is_hyperloglog(&self) -> bool {
        *self.kind == STRING
            && matches!(self.strings[0][..], [b'H', b'Y', b'L', b'L', 0 | 1, 0, 0, 0, ..])
    }

    pub fn equals(&self, other: &Contents, tolerance_ms: u64) -> bool {
        let has_deadline = match (self.deadline_ms, other.deadline_ms) {
            (Some(one), Some(other)) => one.abs_diff(other) <= tolerance_ms,
            (one, other) => one == other,
        };
        self.kind == other.kind
            && has_deadline
            && self.elements() == other.elements()
            && self.commands == other.commands
    }
}

/// Reads the keys in three round trips, and more for streams and large collections.
pub fn keys(link: &mut Link, keys: &[Vec<u8>]) -> Result<Vec<Found>, Interruption> {
    let mut found = types_and_deadlines(link, keys)?;
    let present = keys.iter().zip(&mut found);
    let present: Vec<_> =
        present.filter_map(|(key, it)| Some((&key[..], it.contents()?.kind, it))).collect();
    let mut lengths = Pipeline::default();
    present.iter().for_each(|(key, kind, _)| lengths.push(&[kind.length, key]));
    let (mut reads, mut small) = (Pipeline::default(), Vec::new());
    for ((key, kind, found), length) in present.into_iter().zip(link.exchange(&lengths)?) {
        if *kind == STREAM {
            found.fill_stream(stream::read(link, key))?;
        } else if matches!(length, Received::Integer(length) if length > PART_ELEMENTS) {
            found.fill(in_parts(link, key, kind)?);
        } else {
            reads.push(&[&[kind.read[0], key], &kind.read[1..]].concat());
            small.push((key, kind, found));
        }
    }
    for ((key, kind, found), reply) in small.into_iter().zip(link.exchange(&reads)?) {
        let is_too_big = reply.error().is_some_and(|error| error.starts_with("TOOBIG"));
        found.fill(if is_too_big && *kind != STRING { in_parts(link, key, kind)? } else { reply });
    }
    Ok(found)
}

fn types_and_deadlines(link: &mut Link, keys: &[Vec<u8>]) -> Result<Vec<Found>, Interruption> {
    let (mut origin_ms, mut command) = (0, &b"PEXPIRETIME"[..]);
    if link.lacks_expire_time {
        let time = link.require(&[b"TIME"])?.into_strings();
        let part = |at: usize| time.get(at).and_then(|it| parse::<i64>(it)).unwrap_or(0);
        origin_ms = part(0).saturating_mul(1000).saturating_add(part(1) / 1000);
        command = b"PTTL";
    }
    let mut pipeline = Pipeline::default();
    for key in keys {
        pipeline.push(&[b"TYPE", key]);
        pipeline.push(&[command, key]);
    }
    let describe = |replies: &[Received; 2]| match replies {
        [Received::Text(name), _] if name == "none" => Found::Absent,
        [_, Received::Integer(-2)] => Found::Absent,
        [Received::Text(name), Received::Integer(ms)] => {
            let deadline_ms = (*ms >= 0).then(|| ms.saturating_add(origin_ms));
            match TYPES.iter().find(|kind| kind.name == name) {
                Some(kind) => {
                    Found::Key(Contents { kind, strings: vec![], commands: vec![], deadline_ms })
                }
                None => {
                    Found::Unreadable(format!("type {} is not supported", name.escape_default()))
                }
            }
        }
        _ => Found::Unreadable(replies.iter().find_map(Received::error).unwrap_or("?").to_owned()),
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

impl Found {
    pub fn contents(&self) -> Option<&Contents> {
        if let Found::Key(contents) = self { Some(contents) } else { None }
    }

    /// Adds the value to a key whose type is known. The key may have changed since.
    fn fill(&mut self, reply: Received) {
        let Found::Key(contents) = self else { return };
        if let Some(error) = reply.error() {
            return *self = Found::Unreadable(error.to_owned());
        }
        contents.strings = reply.into_strings();
        if contents.kind.name == "zset" {
            // ZADD takes the score first. Versions of Redis print the same score differently.
            for [first, second] in contents.strings.as_chunks_mut().0 {
                let score = parse::<f64>(second).map(|score| format!("{:e}", score + 0.0));
                std::mem::swap(first, second);
                *first = score.map_or_else(|| first.clone(), String::into_bytes);
            }
        }
        if contents.strings.is_empty() {
            *self = Found::Absent;
        }
    }

    /// Like `fill`.
    fn fill_stream(&mut self, read: Result<Vec<Command>, Unread>) -> Result<(), Interruption> {
        let Found::Key(contents) = self else { return Ok(()) };
        match read {
            Ok(commands) => contents.commands = commands,
            Err(Unread::Refused(error)) if error == "ERR no such key" => *self = Found::Absent,
            Err(Unread::Refused(error)) => *self = Found::Unreadable(error),
            Err(Unread::Interrupted(interruption)) => return Err(interruption),
        }
        Ok(())
    }
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    std::str::from_utf8(text).ok()?.parse().ok()
}
