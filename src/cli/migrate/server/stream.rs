//! Reads a stream: its entries, counters, groups, consumers and pending entries.

use std::collections::BTreeMap;

use crate::cli::client::resp::Received;
use crate::kv::rdb::{Consumer, Group, Pending, Stream, StreamEntry, StreamId};

use super::link::{Interruption, Link, items, pairs, parse, strings};
use crate::cli::migrate::contents::unix_ms;

/// The entries or pending entries that are read with one command.
const PAGE_ITEMS: usize = 1000;

/// Why a stream was not read.
pub enum Unread {
    /// The server's error. The key may have been deleted or changed meanwhile.
    Refused(String),
    Interrupted(Interruption),
}

/// A stream may change while it is read. In this order, what is read later covers what was read
/// before, so the result can be written all the same.
pub fn read(link: &mut Link, key: &[u8]) -> Result<Stream, Unread> {
    let groups = read_groups(link, key)?;
    let entries = read_pages(link, &[b"XRANGE", key], &[b"COUNT"])?.into_iter();
    let entries: Vec<_> = entries.map(|(id, it)| StreamEntry { id, fields: pairs(it) }).collect();
    add_counters(link, key, entries, groups)
}

/// Like [`read`], but leaves out the entries.
pub fn read_outline(link: &mut Link, key: &[u8]) -> Result<Stream, Unread> {
    let groups = read_groups(link, key)?;
    add_counters(link, key, Vec::new(), groups)
}

fn read_groups(link: &mut Link, key: &[u8]) -> Result<Vec<Group>, Unread> {
    let groups = items(call(link, &[b"XINFO", b"GROUPS", key])?).into_iter().map(Fields::of);
    groups.map(|group| read_group(link, key, &group)).collect()
}

fn add_counters(
    link: &mut Link,
    key: &[u8],
    entries: Vec<StreamEntry>,
    groups: Vec<Group>,
) -> Result<Stream, Unread> {
    let info = Fields::of(call(link, &[b"XINFO", b"STREAM", key])?);
    Ok(Stream {
        last_id: info.parse("last-generated-id").unwrap_or_default(),
        // Before Redis 7.0 a stream has neither counter.
        entries_added: info.parse("entries-added").unwrap_or(entries.len() as u64),
        max_deleted_id: info.parse("max-deleted-entry-id").unwrap_or_default(),
        entries,
        groups,
    })
}

/// Idle times become times on this host's clock, so the clocks of the servers do not matter.
fn read_group(link: &mut Link, key: &[u8], group: &Fields) -> Result<Group, Unread> {
    let name = group.name();
    let now_ms = unix_ms();
    let consumers = items(call(link, &[b"XINFO", b"CONSUMERS", key, &name])?);
    let consumers = consumers.into_iter().map(Fields::of).map(|fields| Consumer {
        name: fields.name(),
        seen_ms: now_ms.saturating_sub(fields.parse("idle").unwrap_or(0)),
        active_ms: fields.parse("inactive").map(|ms| now_ms.saturating_sub(ms)),
    });
    let pending = read_pages(link, &[b"XPENDING", key, &name], &[])?.into_iter();
    let pending = pending.filter_map(|(id, strings)| {
        let [consumer, idle_ms, deliveries] = <[_; 3]>::try_from(strings).ok()?;
        let delivered_ms = now_ms.saturating_sub(parse(&idle_ms).unwrap_or(0));
        Some(Pending { id, consumer, delivered_ms, deliveries: parse(&deliveries).unwrap_or(0) })
    });
    Ok(Group {
        last_id: group.parse("last-delivered-id").unwrap_or_default(),
        entries_read: group.parse("entries-read"),
        consumers: consumers.collect(),
        pending: pending.collect(),
        name,
    })
}

/// Reads all that `command first + option count` lists: for each item, its id and its other
/// strings. Pages shrink if the items are long.
fn read_pages(
    link: &mut Link,
    command: &[&[u8]],
    option: &[&[u8]],
) -> Result<BTreeMap<StreamId, Vec<Vec<u8>>>, Unread> {
    let mut all = BTreeMap::new();
    let mut first = StreamId::default();
    let mut count = PAGE_ITEMS;
    loop {
        let [first_text, count_text] = [first.to_string(), count.to_string()].map(Vec::from);
        let words = [command, &[&first_text, b"+"], option, &[&count_text]].concat();
        let page = match call(link, &words) {
            Err(Unread::Refused(error)) if error.starts_with("TOOBIG") && count > 1 => {
                count /= 2;
                continue;
            }
            reply => items(reply?),
        };
        let len_before = all.len();
        for mut strings in page.into_iter().map(|item| strings(item).into_iter()) {
            let id = strings.next().and_then(|id| parse::<StreamId>(&id));
            all.extend(id.map(|id| (id, strings.collect())));
        }
        match all.keys().next_back().copied().and_then(successor) {
            Some(next) if all.len() - len_before == count => first = next,
            _ => return Ok(all),
        }
    }
}

fn successor(StreamId { ms, sequence }: StreamId) -> Option<StreamId> {
    match sequence.checked_add(1) {
        Some(sequence) => Some(StreamId { ms, sequence }),
        None => Some(StreamId { ms: ms.checked_add(1)?, sequence: 0 }),
    }
}

fn call(link: &mut Link, words: &[&[u8]]) -> Result<Received, Unread> {
    let reply = link.call(words).map_err(Unread::Interrupted)?;
    reply.error().map(str::to_owned).map_or(Ok(reply), |error| Err(Unread::Refused(error)))
}

/// The fields of a reply of XINFO that are not null. Only strings and integers are of use.
struct Fields(BTreeMap<Vec<u8>, Vec<u8>>);

impl Fields {
    fn of(reply: Received) -> Fields {
        let mut items = items(reply).into_iter();
        let mut fields = BTreeMap::new();
        while let (Some(name), Some(value)) = (items.next(), items.next()) {
            fields.extend(strings(name).pop().zip(strings(value).pop()));
        }
        Fields(fields)
    }

    fn name(&self) -> Vec<u8> {
        self.0.get(&b"name"[..]).cloned().unwrap_or_default()
    }

    fn parse<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        parse(self.0.get(name.as_bytes())?)
    }
}
