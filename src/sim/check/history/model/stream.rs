//! The model's streams and consumer groups.
//!
//! A group delivers each entry once, to one consumer. The entry is then pending for that consumer
//! until it is acknowledged or claimed by another, even if it is deleted from the stream.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::calls::{Typed, Written, number, size, values};
use super::choice::{error_like, item};
use super::{ReferenceModel, Value, count, flag, integer};
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Reply, in_pairs};

/// Milliseconds, and a sequence number.
type Id = (i128, u64);

/// XAUTOCLAIM examines this many pending entries for each that it may return.
const EXAMINED_PER_CLAIM: usize = 10;

/// The workload's entries have one field, `job`.
type Entries = BTreeMap<Id, Bytes>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Stream {
    entries: Entries,
    last_id: Id,
    groups: BTreeMap<Bytes, Group>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Group {
    last_delivered: Id,
    pending: BTreeMap<Id, Pending>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Pending {
    consumer: Bytes,
    delivered_ms: i128,
    deliveries: usize,
}

/// A consumer's request to its group.
struct Visit<'a> {
    entries: &'a Entries,
    consumer: &'a Bytes,
    count: usize,
    now_ms: i128,
}

impl ReferenceModel {
    /// A command that may write to a stream. Only one that does creates the key.
    pub(super) fn stream_call(
        &mut self,
        name: &str,
        words: &[Bytes],
        seen: &Reply,
    ) -> Typed<Reply> {
        let key = match (name, words) {
            ("XGROUP", [_, key, ..]) | ("XREADGROUP", [.., key, _]) | (_, [key, ..]) => key,
            _ => unreachable!("every command names a key"),
        };
        let Value::Stream(mut stream) = self.current().collection(name, key)? else {
            unreachable!("the type was checked")
        };
        if name == "XGROUP" && *words[0] == *b"DESTROY" && self.get(key).is_none() {
            return Ok(error_like("ERR The XGROUP subcommand requires the key to exist", seen));
        }
        let written = Arc::make_mut(&mut stream).write(name, words, self.current().unix_ms());
        let (outcome, is_written) = written.map_err(|code| error_like(code, seen))?;
        if is_written {
            self.replace(key, Value::Stream(stream));
        }
        Ok(outcome)
    }
}

pub(super) fn read(it: &Stream, name: &str, words: &[Bytes], now_ms: i128, seen: &Reply) -> Reply {
    match (name, it.groups.get(&words[0])) {
        ("XRANGE", _) => Reply::List(it.entries.keys().map(|id| entry(&it.entries, *id)).collect()),
        ("XPENDING", None) => error_like("NOGROUP", seen),
        ("XPENDING", Some(group)) if words.len() == 1 => group.summary(),
        ("XPENDING", Some(group)) => group.list(now_ms, seen),
        _ => unreachable!("the workload never sends {name} {words:?}"),
    }
}

impl Stream {
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// The number of entries that are new to a group, if that exists.
    pub(super) fn undelivered(&self, group: &str) -> Option<usize> {
        let last_delivered = self.groups.get(&Bytes::from(group))?.last_delivered;
        Some(self.entries.keys().filter(|id| **id > last_delivered).count())
    }

    /// The error is a code.
    fn write(
        &mut self,
        name: &str,
        words: &[Bytes],
        now_ms: i128,
    ) -> Result<Written, &'static str> {
        let counted = |changed| (count(changed), changed > 0);
        Ok(match (name, words) {
            ("XADD", [_, options @ .., _star, _job, value]) => {
                self.last_id = (now_ms, 0).max((self.last_id.0, self.last_id.1 + 1));
                self.entries.insert(self.last_id, value.clone());
                self.trim(options.last().map_or(usize::MAX, size));
                (text(self.last_id), true)
            }
            ("XTRIM", [_, _maxlen, kept]) => counted(self.trim(size(kept))),
            ("XDEL", [_, id]) => counted(self.entries.remove(&parse_id(id)).iter().count()),
            ("XGROUP", [_create, _, name, ..])
                if words.len() > 3 && self.groups.contains_key(name) =>
            {
                return Err("BUSYGROUP");
            }
            ("XGROUP", [_create, _, name, start, _mkstream]) => {
                let last_delivered = if **start == *b"$" { self.last_id } else { (0, 0) };
                self.groups.insert(name.clone(), Group { last_delivered, ..Group::default() });
                (Reply::Ok, true)
            }
            ("XGROUP", [_destroy, _, name]) => {
                let existed = self.groups.remove(name).is_some();
                (flag(existed), existed)
            }
            ("XACK", [_, name, ids @ ..]) => {
                counted(self.groups.get_mut(name).map_or(0, |group| {
                    ids.iter().filter_map(|id| group.pending.remove(&parse_id(id))).count()
                }))
            }
            ("XREADGROUP", [_, name, consumer, _, count, .., key, start]) => {
                let visit = Visit { entries: &self.entries, consumer, count: size(count), now_ms };
                self.groups.get_mut(name).ok_or("NOGROUP")?.read(&visit, key, **start == *b">")
            }
            ("XAUTOCLAIM", [_, name, consumer, idle_ms, _start, _, count]) => {
                let visit = Visit { entries: &self.entries, consumer, count: size(count), now_ms };
                self.groups.get_mut(name).ok_or("NOGROUP")?.claim(&visit, number(idle_ms).into())
            }
            _ => unreachable!("the workload never sends {name} {words:?}"),
        })
    }

    /// Returns the number of entries removed.
    fn trim(&mut self, kept: usize) -> usize {
        (kept..self.entries.len()).filter_map(|_| self.entries.pop_first()).count()
    }
}

impl Group {
    /// Delivers new entries, or else the consumer's pending ones again.
    fn read(&mut self, visit: &Visit, key: &Bytes, wants_new: bool) -> Written {
        let new = visit.entries.keys().filter(|id| wants_new && **id > self.last_delivered);
        let own =
            self.pending.iter().filter(|(_, it)| !wants_new && it.consumer == *visit.consumer);
        let ids: Vec<Id> = new.chain(own.map(|(id, _)| id)).take(visit.count).copied().collect();
        if wants_new && ids.is_empty() {
            return (Reply::NullList, false);
        }
        let entries = Reply::List(ids.iter().map(|id| self.deliver(visit, *id)).collect());
        (Reply::Keyed(in_pairs([Reply::Value(key.clone()), entries])), !ids.is_empty())
    }

    /// Takes over the entries that have been idle long enough, and drops the deleted ones.
    fn claim(&mut self, visit: &Visit, idle_ms_min: i128) -> Written {
        let mut claimed = Vec::new();
        let mut deleted = Vec::new();
        let mut next = (0, 0);
        for (examined, (id, pending)) in self.pending.clone().into_iter().enumerate() {
            let is_complete = claimed.len() + deleted.len() == visit.count;
            if is_complete || examined == visit.count * EXAMINED_PER_CLAIM {
                next = id;
                break;
            } else if !visit.entries.contains_key(&id) {
                self.pending.remove(&id);
                deleted.push(text(id));
            } else if pending.idle_ms(visit.now_ms) >= idle_ms_min {
                claimed.push(self.deliver(visit, id));
            }
        }
        let is_written = claimed.len() + deleted.len() > 0;
        (Reply::List(vec![text(next), Reply::List(claimed), Reply::List(deleted)]), is_written)
    }

    /// An entry that has been deleted is listed, but that is no delivery.
    fn deliver(&mut self, visit: &Visit, id: Id) -> Reply {
        if visit.entries.contains_key(&id) {
            let deliveries = self.pending.get(&id).map_or(0, |it| it.deliveries) + 1;
            let consumer = visit.consumer.clone();
            self.pending.insert(id, Pending { consumer, delivered_ms: visit.now_ms, deliveries });
            self.last_delivered = self.last_delivered.max(id);
        }
        entry(visit.entries, id)
    }

    fn summary(&self) -> Reply {
        let mut counts: BTreeMap<&Bytes, usize> = BTreeMap::new();
        self.pending.values().for_each(|it| *counts.entry(&it.consumer).or_default() += 1);
        let pair =
            |(name, count): (&Bytes, usize)| values([name.clone(), count.to_string().into()]);
        let consumers = match counts.is_empty() {
            true => Reply::NullList,
            false => Reply::List(counts.into_iter().map(pair).collect()),
        };
        let ends = [self.pending.keys().next(), self.pending.keys().next_back()];
        let [lowest, highest] = ends.map(|id| id.copied().map_or(Reply::Nothing, text));
        Reply::List(vec![count(self.pending.len()), lowest, highest, consumers])
    }

    /// A server that reads may estimate a later time than that of the last entry.
    fn list(&self, now_ms: i128, seen: &Reply) -> Reply {
        let line = |(position, (id, pending)): (usize, (&Id, &Pending))| {
            let idle_ms = match item(item(seen, position), 2) {
                Reply::Integer(seen_ms) => pending.idle_ms(now_ms).max((*seen_ms).into()),
                _ => pending.idle_ms(now_ms),
            };
            let consumer = Reply::Value(pending.consumer.clone());
            Reply::List(vec![text(*id), consumer, integer(idle_ms), count(pending.deliveries)])
        };
        Reply::List(self.pending.iter().enumerate().map(line).collect())
    }
}

impl Pending {
    /// The time of day can step back.
    fn idle_ms(&self, now_ms: i128) -> i128 {
        (now_ms - self.delivered_ms).max(0)
    }
}

fn entry(entries: &Entries, id: Id) -> Reply {
    let fields = entries.get(&id).map(|value| values(["job".into(), value.clone()]));
    Reply::List(vec![text(id), fields.unwrap_or(Reply::NullList)])
}

fn text((ms, sequence): Id) -> Reply {
    Reply::Value(format!("{ms}-{sequence}").into())
}

fn parse_id(word: &Bytes) -> Id {
    let parse = |(ms, sequence): (&str, &str)| Some((ms.parse().ok()?, sequence.parse().ok()?));
    let id = str::from_utf8(word).ok().and_then(|word| parse(word.split_once('-')?));
    id.expect("the workload sends whole ids")
}
