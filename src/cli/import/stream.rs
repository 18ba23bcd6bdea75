//! Reads a stream as the commands that build it: its entries, counters, groups, consumers and
//! pending entries. Equal streams give equal commands.
//!
//! XCLAIM makes an entry pending only if it exists. One that is pending but was deleted is
//! therefore added as a placeholder, and removed at the end.

use std::collections::{BTreeMap, BTreeSet};

use super::link::{Interruption, Link};
use crate::connector::resp::Received;

/// The entries or pending entries that are read with one command.
const PAGE_ITEMS: usize = 1000;

/// Milliseconds and a sequence number.
type Id = (u64, u64);

/// A command without its key.
#[derive(Debug)]
pub struct Command {
    name: &'static [&'static [u8]],
    arguments: Vec<Vec<u8>>,
    /// For XCLAIM. It differs at every reading, so it is not compared.
    idle_ms: Option<Vec<u8>>,
}

impl PartialEq for Command {
    fn eq(&self, other: &Command) -> bool {
        self.name == other.name && self.arguments == other.arguments
    }
}

impl Command {
    fn new(name: &'static [&'static [u8]], arguments: &[&[u8]]) -> Command {
        Command { name, arguments: arguments.iter().map(|it| it.to_vec()).collect(), idle_ms: None }
    }

    pub fn words<'a>(&'a self, key: &'a [u8]) -> Vec<&'a [u8]> {
        let mut words = [self.name, &[key]].concat();
        words.extend(self.arguments.iter().map(Vec::as_slice));
        words.extend(self.idle_ms.iter().flat_map(|idle_ms| [&b"IDLE"[..], idle_ms]));
        words
    }
}

/// Why a stream was not read.
pub enum Unread {
    /// The server's error. The key may have been deleted or changed meanwhile.
    Refused(String),
    Interrupted(Interruption),
}

/// A stream may change while it is read. In this order, what is read later covers what was read
/// before, so the commands are valid all the same.
pub fn read(link: &mut Link, key: &[u8]) -> Result<Vec<Command>, Unread> {
    let mut pending = BTreeSet::new();
    let groups = read_groups(link, key, &mut pending)?;
    let mut entries = read_pages(link, &[b"XRANGE", key], &[b"COUNT"])?;
    let info = Fields::of(call(link, &[b"XINFO", b"STREAM", key])?);

    let (len, first) = (entries.len().to_string(), entries.keys().next().copied());
    pending.retain(|id| !entries.contains_key(id));
    // Placeholders before the first entry are trimmed, which does not count as a deletion.
    let deleted: Vec<Id> = first.iter().flat_map(|first| pending.range(first..)).copied().collect();
    // Only an entry creates the key.
    pending.extend(first.is_none().then_some((0, 1)));
    entries.extend(pending.into_iter().map(|id| (id, vec![id_text(id), Vec::new(), Vec::new()])));

    let add = |arguments| Command { name: &[b"XADD"], arguments, idle_ms: None };
    let mut commands: Vec<_> = entries.into_values().map(add).chain(groups).collect();
    commands.extend(deleted.iter().map(|id| Command::new(&[b"XDEL"], &[&id_text(*id)])));
    commands.push(Command::new(&[b"XTRIM"], &[b"MAXLEN", len.as_bytes()]));
    // Before Redis 7.0 a stream has neither counter.
    let added = info.get("entries-added").unwrap_or(len.as_bytes());
    let max_deleted = info.get("max-deleted-entry-id").and_then(parse_id);
    let max_deleted = id_text(max_deleted.max(deleted.last().copied()).unwrap_or_default());
    let last_id = info.get("last-generated-id").unwrap_or_default();
    let counters = [last_id, b"ENTRIESADDED", added, b"MAXDELETEDID", &max_deleted];
    commands.push(Command::new(&[b"XSETID"], &counters));
    Ok(commands)
}

/// Also collects the ids that are pending in any group.
fn read_groups(
    link: &mut Link,
    key: &[u8],
    pending: &mut BTreeSet<Id>,
) -> Result<Vec<Command>, Unread> {
    let mut commands = Vec::new();
    for group in items(call(link, &[b"XINFO", b"GROUPS", key])?).into_iter().map(Fields::of) {
        let name = group.get("name").unwrap_or_default();
        let last_id = group.get("last-delivered-id").unwrap_or_default();
        let read = group.get("entries-read").unwrap_or(b"-1");
        commands
            .push(Command::new(&[b"XGROUP", b"CREATE"], &[name, last_id, b"ENTRIESREAD", read]));
        for consumer in items(call(link, &[b"XINFO", b"CONSUMERS", key, name])?) {
            let consumer = Fields::of(consumer);
            let names = [name, consumer.get("name").unwrap_or_default()];
            commands.push(Command::new(&[b"XGROUP", b"CREATECONSUMER"], &names));
        }
        for (id, strings) in read_pages(link, &[b"XPENDING", key, name], &[])? {
            let [text, consumer, idle_ms, deliveries] = &strings[..] else { continue };
            let claim =
                [name, consumer, b"0", text, b"RETRYCOUNT", deliveries, b"FORCE", b"JUSTID"];
            let idle_ms = Some(idle_ms.clone());
            commands.push(Command { idle_ms, ..Command::new(&[b"XCLAIM"], &claim) });
            pending.insert(id);
        }
    }
    Ok(commands)
}

/// Reads all that `command first + option count` lists: the strings of each item, by its id. Pages
/// shrink if the items are long.
fn read_pages(
    link: &mut Link,
    command: &[&[u8]],
    option: &[&[u8]],
) -> Result<BTreeMap<Id, Vec<Vec<u8>>>, Unread> {
    let (mut all, mut first, mut count) = (BTreeMap::new(), (0, 0), PAGE_ITEMS);
    loop {
        let (first_text, count_text) = (id_text(first), count.to_string());
        let words = [command, &[&first_text, b"+"], option, &[count_text.as_bytes()]].concat();
        let page = match call(link, &words) {
            Err(Unread::Refused(error)) if error.starts_with("TOOBIG") && count > 1 => {
                count /= 2;
                continue;
            }
            reply => items(reply?),
        };
        let len_before = all.len();
        for strings in page.into_iter().map(strings) {
            all.extend(strings.first().and_then(|id| parse_id(id)).map(|id| (id, strings)));
        }
        let next = all.keys().next_back().and_then(|&(ms, sequence): &Id| {
            sequence.checked_add(1).map(|next| (ms, next)).or(ms.checked_add(1).map(|ms| (ms, 0)))
        });
        match next {
            Some(next) if all.len() - len_before == count => first = next,
            _ => return Ok(all),
        }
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
        let (mut items, mut fields) = (items(reply).into_iter(), BTreeMap::new());
        while let (Some(name), Some(value)) = (items.next(), items.next()) {
            fields.extend(strings(name).pop().zip(strings(value).pop()));
        }
        Fields(fields)
    }

    fn get(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name.as_bytes()).map(Vec::as_slice)
    }
}

fn items(reply: Received) -> Vec<Received> {
    if let Received::Array(items) = reply { items } else { Vec::new() }
}

/// Like [`Received::into_strings`], with integers as text.
fn strings(reply: Received) -> Vec<Vec<u8>> {
    match reply {
        Received::Integer(number) => vec![number.to_string().into_bytes()],
        Received::Array(items) => items.into_iter().flat_map(strings).collect(),
        reply => reply.into_strings(),
    }
}

fn parse_id(text: &[u8]) -> Option<Id> {
    let (ms, sequence) = str::from_utf8(text).ok()?.split_once('-')?;
    Some((ms.parse().ok()?, sequence.parse().ok()?))
}

fn id_text((ms, sequence): Id) -> Vec<u8> {
    format!("{ms}-{sequence}").into_bytes()
}
