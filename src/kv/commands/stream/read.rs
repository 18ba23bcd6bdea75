//! XREAD and XREADGROUP.
//!
//! Here they validate `BLOCK` but never wait. The server of the client does that, outside the log,
//! and runs the command again when a stream has something for it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::words::{self, SEEK_WORK, at_least_zero, charged_id, entries_reply, entry_reply};
use super::{groups, lag};
use crate::kv::access::AclCategory;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::collections::{Delivery, Group, Stream, StreamId};
use crate::kv::commands::Demand;
use crate::kv::commands::support::{
    Arguments, Budget, Executed, Failure, Reader, Step, Writer, all_if_zero, is,
};
use crate::kv::reply::{Reply, in_pairs};
use crate::kv::request::Call;

/// The id with which XREAD returns the last entry, from cluster version 7 on.
const LAST_ENTRY: &[u8] = b"+";

/// The options of an XREAD or XREADGROUP, and where its keys and ids are among the arguments.
#[derive(Clone, Debug, Default)]
pub(crate) struct StreamRead {
    /// How long to wait. 0 means no timeout.
    pub(crate) block_ms: Option<u64>,
    /// The most entries to return of each stream. 0 is all.
    pub(crate) count: usize,
    pub(crate) is_group: bool,
    pub(crate) keys: Range<usize>,
    pub(crate) ids: Range<usize>,
    /// The position of the group's name, which the consumer's follows.
    group_at: Option<usize>,
    is_noack: bool,
}

impl StreamRead {
    /// `None` for any other command, and if the options are invalid.
    pub(crate) fn of(call: &Call) -> Option<StreamRead> {
        if !call.may_block() || !call.spec().is_in(AclCategory::Stream) {
            return None;
        }
        // Of the two, only the read of a group writes.
        StreamRead::parse(call.arguments(), call.writes(), ClusterVersion::LATEST).ok()
    }

    /// The version affects only the text of an error.
    fn parse(
        words: &[Bytes],
        is_group: bool,
        version: ClusterVersion,
    ) -> Result<StreamRead, Failure> {
        let only_in_group = |option: &str| {
            let error = "option is only supported by XREADGROUP. You called XREAD instead.";
            is_group.then_some(()).ok_or_else(|| Failure::new(&format!("The {option} {error}")))
        };
        let mut read = StreamRead { is_group, ..StreamRead::default() };
        let mut at = 0;
        loop {
            at += match &words[at..] {
                [option, _, ..] if is(option, "STREAMS") => {
                    return read.with_streams(words, at + 1, version);
                }
                [option, ms, ..] if is(option, "BLOCK") => {
                    read.block_ms = Some(timeout_ms(ms)?);
                    2
                }
                [option, count, ..] if is(option, "COUNT") => {
                    let count = parse_integer(count).ok_or_else(Failure::not_integer)?;
                    read.count = at_least_zero(count);
                    2
                }
                [option, _, _, ..] if is(option, "GROUP") => {
                    only_in_group("GROUP")?;
                    read.group_at = Some(at + 1);
                    3
                }
                [option, ..] if is(option, "NOACK") => {
                    only_in_group("NOACK")?;
                    read.is_noack = true;
                    1
                }
                _ => return Err(Failure::syntax()),
            };
        }
    }

    /// Takes the words from `start` on as keys, followed by as many ids.
    fn with_streams(
        self,
        words: &[Bytes],
        start: usize,
        version: ClusterVersion,
    ) -> Result<StreamRead, Failure> {
        if (words.len() - start) % 2 == 1 {
            let (command, ids) = match self.is_group {
                _ if version < since::READ_LAST_ENTRY => ("XREAD", "an ID or '$'"),
                true => ("'xreadgroup'", "an ID or '>'"),
                false => ("'xread'", "an ID, '+', or '$'"),
            };
            return Err(Failure::new(&format!(
                "Unbalanced {command} list of streams: for each stream key {ids} must be specified."
            )));
        }
        if self.is_group && self.group_at.is_none() {
            return Err(Failure::new("Missing GROUP option for XREADGROUP"));
        }
        let middle = start.midpoint(words.len());
        Ok(StreamRead { keys: start..middle, ids: middle..words.len(), ..self })
    }

    /// Each key with its id.
    fn streams<'a>(&self, words: &'a [Bytes]) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
        words[self.keys.clone()].iter().zip(&words[self.ids.clone()])
    }

    /// What a client waits for at each key. `None` if the command never waits: an id is invalid, or
    /// asks for a consumer's pending entries.
    pub(in crate::kv::commands) fn demands(&self, words: &[Bytes]) -> Option<Vec<Demand>> {
        let demand = |id: &Bytes| match self.group_at {
            None if **id == *LAST_ENTRY => Some(Demand::After(StreamId::MIN)),
            None => id_of_read(id).ok().map(Demand::After),
            Some(at) => matches!(id_of_group_read(id, ClusterVersion::LATEST), Ok(None))
                .then(|| Demand::Group(words[at].clone())),
        };
        words[self.ids.clone()].iter().map(demand).collect()
    }

    pub(in crate::kv::commands) fn count_max(&self) -> usize {
        all_if_zero(self.count)
    }
}

fn timeout_ms(word: &[u8]) -> Result<u64, Failure> {
    let ms = parse_integer(word);
    let ms = ms.ok_or_else(|| Failure::new("timeout is not an integer or out of range"))?;
    u64::try_from(ms).map_err(|_| Failure::new("timeout is negative"))
}

/// The positions of the keys. The command's own parser finds them, so the keys that are checked are
/// the keys that it reads.
pub(super) fn keys(words: &[Bytes], is_group: bool) -> Range<usize> {
    StreamRead::parse(words, is_group, ClusterVersion::LATEST).map_or(0..0, |read| read.keys)
}

/// XREAD
pub(super) fn read(reader: Reader<'_>, arguments: Arguments<'_>) -> Executed {
    let read = StreamRead::parse(arguments.rest(), false, reader.version)?;
    let mut unread = Vec::new();
    for (key, word) in read.streams(arguments.rest()) {
        let stream = reader.get::<Stream>(key)?;
        let id = match **word == *LAST_ENTRY && reader.version >= since::READ_LAST_ENTRY {
            true => stream.and_then(|it| it.top_id().previous()).unwrap_or(StreamId::MIN),
            false => id_of_read(word)?,
        };
        unread.extend(stream.filter(|stream| stream.top_id() > id).map(|it| (key, it, id)));
    }
    let mut items = Vec::new();
    for (key, stream, id) in unread {
        let entries =
            entries_reply(reader.budget, &mut stream.range(id.following()), read.count_max())?;
        items.extend([key_reply(reader.budget, key)?, entries]);
    }
    Ok(reply(items))
}

/// The id after which XREAD returns entries.
fn id_of_read(word: &[u8]) -> Result<StreamId, Failure> {
    match word {
        // Nothing is after the last id, whatever it is.
        b"$" => Ok(StreamId::MAX),
        b">" => Err(Failure::new(
            "The > ID can be specified only when calling XREADGROUP using the GROUP <group> \
             <consumer> option.",
        )),
        _ => words::id(word),
    }
}

/// The id after which XREADGROUP returns pending entries, or `None` for new entries.
fn id_of_group_read(word: &[u8], version: ClusterVersion) -> Result<Option<StreamId>, Failure> {
    let meaningless = |id: char| {
        Failure::new(&format!(
            "The {id} ID is meaningless in the context of XREADGROUP: you want to read the history \
             of this consumer by specifying a proper ID, or use the > ID to get new messages. The \
             {id} ID would just return an empty result set."
        ))
    };
    match word {
        b"$" => Err(meaningless('$')),
        LAST_ENTRY if version >= since::READ_LAST_ENTRY => Err(meaningless('+')),
        b">" => Ok(None),
        _ => words::id(word).map(|id| Some(id).filter(|id| *id != StreamId::MAX)),
    }
}

fn key_reply(budget: &Budget, key: &Bytes) -> Executed {
    budget.reply(3, key.len()).map(|()| Reply::Value(Bytes::from(&key[..])))
}

fn reply(items: Vec<Reply>) -> Reply {
    if items.is_empty() { Reply::NullList } else { Reply::Keyed(in_pairs(items)) }
}

/// XREADGROUP
///
/// It works on copies of the groups, because a later key may exceed the budget or repeat this one.
pub(super) fn read_group(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>) -> Executed {
    let reader = writer.reader();
    let words = arguments.rest();
    let read = StreamRead::parse(words, true, reader.version)?;
    let group_at = read.group_at.ok_or_else(Failure::syntax)?;
    let name = &words[group_at];
    let consumer = &words[group_at + 1];
    let mut requests = Vec::new();
    for (key, word) in read.streams(words) {
        let found = words::find_group(reader, [key, name], " in XREADGROUP with GROUP option")?;
        requests.push((key, found, id_of_group_read(word, reader.version)?));
    }
    words::check_name(consumer)?;
    let Reader { budget, version, .. } = reader;
    let visit = Visit { read: &read, consumer, now_ms: reader.unix_ms(), budget, version };
    let mut items = Vec::new();
    let mut copies = BTreeMap::<&Bytes, (Group, bool)>::new();
    for (key, (stream, group), history) in requests {
        let cursor = copies.get(key).map_or(group, |(copy, _)| copy).cursor;
        let is_listed = history.is_some() || stream.top_id() > cursor.last_id;
        // From cluster version 7 on, the consumer is created or seen even if nothing is new.
        if !is_listed && version < since::CONSUMER_ACTIVITY {
            continue;
        }
        let (group, has_delivered) = copies.entry(key).or_insert_with(|| (group.clone(), false));
        let entries = visit.deliver(stream, group, history)?;
        *has_delivered |= !entries.is_empty();
        if is_listed {
            items.extend([key_reply(budget, key)?, Reply::List(entries)]);
        }
    }
    for (key, (group, has_delivered)) in copies {
        groups::replace(writer, [key, name], &group, has_delivered)?;
    }
    Ok(reply(items))
}

/// What an XREADGROUP does to each of its streams.
struct Visit<'a> {
    read: &'a StreamRead,
    consumer: &'a [u8],
    now_ms: u64,
    budget: &'a Budget,
    version: ClusterVersion,
}

impl Visit<'_> {
    fn deliver(
        &self,
        stream: &Stream,
        group: &mut Group,
        history: Option<StreamId>,
    ) -> Result<Vec<Reply>, Failure> {
        self.budget.visit(SEEK_WORK)?;
        self.budget.create(self.consumer.len())?;
        self.budget.charge(Step::VisitGroup, 1)?;
        groups::see(group, self.consumer, self.now_ms, self.version);
        match history {
            None => self.deliver_new(stream, group),
            Some(id) => self.deliver_pending(stream, group, id),
        }
    }

    /// Stops early if the store is full. The first entry is delivered even then, because an empty
    /// reply would mean that there is none. If it does not fit, the whole write is undone.
    fn deliver_new(&self, stream: &Stream, group: &mut Group) -> Result<Vec<Reply>, Failure> {
        let mut entries = Vec::new();
        let is_idle = group.consumer(self.consumer).is_some_and(|it| it.pending_len() == 0);
        for entry in stream.range(group.cursor.last_id.following()).take(self.read.count_max()) {
            let fits = self.read.is_noack || self.budget.deliver(is_idle && entries.is_empty());
            if !fits && !entries.is_empty() {
                break;
            }
            entries.push(entry_reply(self.budget, entry)?);
            group.cursor = lag::advance(stream, group.cursor, entry.id, self.version);
            if !self.read.is_noack {
                self.budget.visit(SEEK_WORK)?;
                self.budget.create(size_of::<(StreamId, Delivery)>())?;
                self.budget.charge(Step::AddPending, 1)?;
                group.assign(entry.id, self.consumer, Delivery { at_ms: self.now_ms, count: 1 });
            }
        }
        if !self.read.is_noack && !entries.is_empty() {
            group.set_consumer(self.consumer, self.now_ms, Some(self.now_ms));
        }
        Ok(entries)
    }

    /// Delivers the consumer's pending entries after an id again. A deleted one has no fields.
    fn deliver_pending(
        &self,
        stream: &Stream,
        group: &mut Group,
        after_id: StreamId,
    ) -> Result<Vec<Reply>, Failure> {
        let before = group.clone();
        let mut entries = Vec::new();
        let pending = before.pending_in(after_id.following(), before.consumer(self.consumer));
        for (id, pending) in pending.take(self.read.count_max()) {
            self.budget.visit(2 * SEEK_WORK)?;
            self.budget.charge(Step::UpdatePending, 1)?;
            let Some(entry) = stream.get(id) else {
                entries.push(Reply::List(vec![charged_id(self.budget, id)?, Reply::NullList]));
                continue;
            };
            entries.push(entry_reply(self.budget, entry)?);
            let count = pending.delivery.count.saturating_add(1);
            group.assign(id, self.consumer, Delivery { at_ms: self.now_ms, count });
        }
        Ok(entries)
    }
}

/// XLASTIDS: 0-0 for a key that holds no stream.
pub(super) fn last_ids(reader: Reader<'_>, arguments: Arguments<'_>) -> Executed {
    let stream = |key: &Bytes| reader.get::<Stream>(key).ok().flatten();
    let last_id = |key| stream(key).map_or(StreamId::MIN, |stream| stream.counters().last_id);
    Ok(Reply::List(arguments.rest().iter().map(last_id).map(words::id_reply).collect()))
}
