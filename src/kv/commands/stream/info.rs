//! XINFO: describes a stream, its groups, or the consumers of a group.

use super::lag::lag;
use super::words::{self, charged_list, entries_reply, entry_reply};
use super::words::{id_reply, map_reply};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::collections::{Consumer, Group, Stream, StreamEntry, StreamId};
use crate::kv::commands::support::{Arguments, Budget, Executed, Failure, Reader, integer, is};
use crate::kv::reply::Reply;

const HELP: &[&str] = &[
    "STREAM key [FULL [COUNT n]]",
    "    Describes the stream; FULL lists its groups, and 10 or n entries (0: all).",
    "GROUPS key",
    "    Describes each consumer group.",
    "CONSUMERS key group",
    "    Describes each consumer of a group.",
];

/// The default COUNT of FULL.
const FULL_COUNT: usize = 10;

/// What is shown for a consumer that has never been active.
const NEVER: Reply = Reply::Integer(-1);

type Pairs = Vec<(&'static str, Reply)>;

pub(super) fn describe(reader: Reader<'_>, all: Arguments<'_>) -> Executed {
    let mut arguments = all;
    let budget = reader.budget;
    let version = reader.version;
    let subcommand = words::subcommand(&mut arguments)?;
    let Some(key) = arguments.optional() else { return Ok(words::help(HELP)) };
    let stream = reader.get::<Stream>(key)?.ok_or(Failure::Error(Reply::no_such_key()))?;
    match (subcommand, arguments.rest()) {
        ("GROUPS", _) => {
            list(&mut stream.groups().map(|(name, it)| group(reader, stream, name, it)))
        }
        ("CONSUMERS", [name]) => {
            let consumers = words::group_of(stream, [key, name])?.consumers();
            list(&mut consumers.map(|it| consumer(reader, it)))
        }
        (_, []) => summary(budget, stream),
        (_, [full]) if is(full, "FULL") => {
            Full { budget, version, count: FULL_COUNT }.stream(stream)
        }
        (_, [full, option, count]) if is(full, "FULL") && is(option, "COUNT") => {
            let count = match parse_integer(count).ok_or_else(Failure::not_integer)? {
                0 => usize::MAX,
                count => usize::try_from(count).unwrap_or(FULL_COUNT),
            };
            Full { budget, version, count }.stream(stream)
        }
        _ => Err(words::invalid_options(all)),
    }
}

fn list(items: &mut dyn Iterator<Item = Executed>) -> Executed {
    items.collect::<Result<_, _>>().map(Reply::List)
}

fn name_pair(name: &Bytes) -> (&'static str, Reply) {
    ("name", Reply::Value(name.clone()))
}

/// The fields that both forms of XINFO STREAM start with. Redis' figures for its radix tree are
/// given as the number of blocks.
fn stream_pairs(stream: &Stream) -> Pairs {
    let counters = stream.counters();
    vec![
        ("length", integer(stream.len())),
        ("radix-tree-keys", integer(stream.blocks_len())),
        ("radix-tree-nodes", integer(stream.blocks_len() + 1)),
        ("last-generated-id", id_reply(counters.last_id)),
        ("max-deleted-entry-id", id_reply(counters.max_deleted_id)),
        ("entries-added", integer(counters.entries_added)),
        ("recorded-first-entry-id", id_reply(stream.first_id())),
    ]
}

fn cursor_pairs(
    stream: &Stream,
    group: &Group,
    version: ClusterVersion,
) -> [(&'static str, Reply); 3] {
    [
        ("last-delivered-id", id_reply(group.cursor.last_id)),
        ("entries-read", group.cursor.entries_read.map_or(Reply::Nothing, integer)),
        ("lag", lag(stream, group.cursor, version).map_or(Reply::Nothing, Reply::Integer)),
    ]
}

fn summary(budget: &Budget, stream: &Stream) -> Executed {
    let entry = |found: Option<StreamEntry<'_>>| {
        found.map_or(Ok(Reply::Nothing), |entry| entry_reply(budget, entry))
    };
    let mut pairs = stream_pairs(stream);
    pairs.push(("groups", integer(stream.groups_len())));
    pairs.push(("first-entry", entry(stream.get(stream.first_id()))?));
    pairs.push(("last-entry", entry(stream.get(stream.top_id()))?));
    map_reply(budget, pairs)
}

fn group(reader: Reader<'_>, stream: &Stream, name: &Bytes, group: &Group) -> Executed {
    let mut pairs = vec![
        name_pair(name),
        ("consumers", integer(group.consumers_len())),
        ("pending", integer(group.pending_len())),
    ];
    pairs.extend(cursor_pairs(stream, group, reader.version));
    map_reply(reader.budget, pairs)
}

fn consumer(reader: Reader<'_>, consumer: &Consumer) -> Executed {
    let since = |ms| integer(reader.unix_ms().saturating_sub(ms));
    let pending = ("pending", integer(consumer.pending_len()));
    let mut pairs = vec![name_pair(&consumer.name), pending, ("idle", since(consumer.seen_ms))];
    if reader.version >= since::CONSUMER_ACTIVITY {
        pairs.push(("inactive", consumer.active_ms.map_or(NEVER, since)));
    }
    map_reply(reader.budget, pairs)
}

/// XINFO STREAM FULL, with up to `count` items in each list of entries.
struct Full<'a> {
    budget: &'a Budget,
    version: ClusterVersion,
    count: usize,
}

impl Full<'_> {
    fn stream(&self, stream: &Stream) -> Executed {
        let mut pairs = stream_pairs(stream);
        let entries = entries_reply(self.budget, &mut stream.range(StreamId::ALL), self.count)?;
        let groups = list(&mut stream.groups().map(|(name, it)| self.group(stream, name, it)))?;
        pairs.extend([("entries", entries), ("groups", groups)]);
        map_reply(self.budget, pairs)
    }

    fn group(&self, stream: &Stream, name: &Bytes, group: &Group) -> Executed {
        let mut pairs = vec![name_pair(name)];
        pairs.extend(cursor_pairs(stream, group, self.version));
        pairs.extend([
            ("pel-count", integer(group.pending_len())),
            ("pending", self.pending(group, None)?),
            ("consumers", list(&mut group.consumers().map(|it| self.consumer(group, it)))?),
        ]);
        map_reply(self.budget, pairs)
    }

    fn consumer(&self, group: &Group, consumer: &Consumer) -> Executed {
        let mut pairs = vec![name_pair(&consumer.name), ("seen-time", integer(consumer.seen_ms))];
        if self.version >= since::CONSUMER_ACTIVITY {
            pairs.push(("active-time", consumer.active_ms.map_or(NEVER, integer)));
        }
        pairs.extend([
            ("pel-count", integer(consumer.pending_len())),
            ("pending", self.pending(group, Some(consumer))?),
        ]);
        map_reply(self.budget, pairs)
    }

    /// The pending entries of one consumer, or those of all with their consumers' names.
    fn pending(&self, group: &Group, consumer: Option<&Consumer>) -> Executed {
        list(&mut group.pending_in(StreamId::ALL, consumer).take(self.count).map(
            |(id, pending)| {
                let mut item = vec![id_reply(id)];
                item.extend(
                    consumer.is_none().then(|| Reply::Value(Bytes::clone(&pending.consumer))),
                );
                item.extend([pending.delivery.at_ms, pending.delivery.count].map(integer));
                charged_list(self.budget, item)
            },
        ))
    }
}
