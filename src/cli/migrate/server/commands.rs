//! The commands that build a value under a key that does not exist.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Display;

use crate::kv::rdb::{Field, Group, Stream, StreamId, Value};

use super::link::Features;
use crate::cli::migrate::contents::{deleted_but_pending, unix_ms};

/// About the largest command or transaction, unless one element is larger.
pub const PART_BYTES: usize = 256 * 1024;

/// What each argument adds to its length.
const ARGUMENT_BYTES: usize = 32;

type Argument<'a> = Cow<'a, [u8]>;

/// A command without its key.
pub struct Command<'a> {
    name: &'static [&'static [u8]],
    arguments: Vec<Argument<'a>>,
}

impl<'a> Command<'a> {
    fn new(
        name: &'static [&'static [u8]],
        arguments: impl IntoIterator<Item = Argument<'a>>,
    ) -> Command<'a> {
        Command { name, arguments: arguments.into_iter().collect() }
    }

    pub fn words<'b>(&'b self, key: &'b [u8]) -> Vec<&'b [u8]> {
        let arguments = self.arguments.iter().map(|argument| &argument[..]);
        self.name.iter().copied().chain([key]).chain(arguments).collect()
    }

    pub fn bytes(&self) -> usize {
        ARGUMENT_BYTES * self.name.len() + bytes(&self.arguments)
    }
}

fn bytes(arguments: &[Argument<'_>]) -> usize {
    arguments.iter().map(|argument| ARGUMENT_BYTES + argument.len()).sum()
}

fn text(value: impl Display) -> Argument<'static> {
    Cow::Owned(value.to_string().into_bytes())
}

pub fn of_value(value: &Value, features: Features) -> Vec<Command<'_>> {
    match value {
        Value::String(string) => vec![Command::new(&[b"SET"], [string.into()])],
        Value::List(items) => adding(&[b"RPUSH"], items.iter().map(|it| [it.into()])),
        Value::Set(members) => adding(&[b"SADD"], members.iter().map(|it| [it.into()])),
        Value::Hash(fields) => {
            adding(&[b"HSET"], fields.iter().map(|(field, value)| [field.into(), value.into()]))
        }
        Value::SortedSet(members) => {
            let scored = members.iter().map(|(it, score)| [text(format!("{score:e}")), it.into()]);
            adding(&[b"ZADD"], scored)
        }
        Value::ExpiringHash(fields) => of_expiring_hash(fields),
        Value::Stream(stream) => of_stream(stream, features),
    }
}

/// As few commands as `PART_BYTES` allows. An element is `WIDTH` arguments.
fn adding<'a, const WIDTH: usize>(
    name: &'static [&'static [u8]],
    elements: impl Iterator<Item = [Argument<'a>; WIDTH]>,
) -> Vec<Command<'a>> {
    let mut commands = Vec::<Command<'a>>::new();
    let mut last_bytes = 0;
    for element in elements {
        last_bytes += bytes(&element);
        match commands.last_mut() {
            Some(last) if last_bytes <= PART_BYTES => last.arguments.extend(element),
            _ => {
                last_bytes = bytes(&element);
                commands.push(Command::new(name, element));
            }
        }
    }
    commands
}

/// Redis 7.4 has no HSETEX. Fields with the same deadline share their HPEXPIREAT.
fn of_expiring_hash(fields: &[Field]) -> Vec<Command<'_>> {
    let pairs = fields.iter().map(|it| [(&it.name).into(), (&it.value).into()]);
    let mut commands = adding(&[b"HSET"], pairs);
    let expiring = fields.iter().filter_map(|it| Some((it.expires_at_ms?, &it.name)));
    let mut expiring = Vec::from_iter(expiring);
    expiring.sort_unstable();
    for together in expiring.chunk_by(|one, other| one.0 == other.0) {
        for mut command in adding(&[b"HPEXPIREAT"], together.iter().map(|it| [it.1.into()])) {
            let head = [text(together[0].0), text("FIELDS"), text(command.arguments.len())];
            command.arguments.splice(..0, head);
            commands.push(command);
        }
    }
    commands
}

/// XCLAIM makes an entry pending only if it exists. An entry that is pending but was deleted is
/// therefore added as a placeholder, and removed afterwards.
fn of_stream(stream: &Stream, features: Features) -> Vec<Command<'_>> {
    let first = stream.entries.first().map(|it| it.id);
    let missing = deleted_but_pending(stream);
    // Only an entry creates the key.
    let creator = first.is_none().then_some(StreamId { ms: 0, sequence: 1 });
    let placeholders = missing.iter().copied().chain(creator);
    let mut entries: BTreeMap<StreamId, Vec<Argument<'_>>> =
        placeholders.map(|id| (id, vec![text(""), text("")])).collect();
    for entry in &stream.entries {
        let fields = entry.fields.iter().flat_map(|(field, value)| [field.into(), value.into()]);
        entries.insert(entry.id, fields.collect());
    }
    let add = |(id, fields)| Command::new(&[b"XADD"], [text(id)].into_iter().chain(fields));
    let mut commands: Vec<_> = entries.into_iter().map(add).collect();
    commands.extend(stream.groups.iter().flat_map(of_group));
    // Placeholders before the first entry are trimmed, which does not count as a deletion.
    let deleted = first.iter().flat_map(|first| missing.range(first..));
    commands.extend(deleted.map(|id| Command::new(&[b"XDEL"], [text(id)])));
    commands.push(Command::new(&[b"XTRIM"], [text("MAXLEN"), text(stream.entries.len())]));
    let mut set_id = Command::new(&[b"XSETID"], [text(stream.last_id)]);
    if features.is_before_7 {
        commands.push(set_id);
        return commands;
    }
    set_id.arguments.extend([text("ENTRIESADDED"), text(stream.entries_added)]);
    set_id.arguments.extend([text("MAXDELETEDID"), text(stream.max_deleted_id)]);
    commands.push(set_id);
    // This comes last, because Redis 8 lowers the number to that of the entries added.
    for group in &stream.groups {
        let Some(read) = group.entries_read else { continue };
        let arguments =
            [(&group.name).into(), text(group.last_id), text("ENTRIESREAD"), text(read)];
        commands.push(Command::new(&[b"XGROUP", b"SETID"], arguments));
    }
    commands
}

fn of_group(group: &Group) -> Vec<Command<'_>> {
    let name = || Argument::from(&group.name);
    let now_ms = unix_ms();
    let mut commands = vec![Command::new(&[b"XGROUP", b"CREATE"], [name(), text(group.last_id)])];
    for consumer in &group.consumers {
        let arguments = [name(), (&consumer.name).into()];
        commands.push(Command::new(&[b"XGROUP", b"CREATECONSUMER"], arguments));
    }
    for it in &group.pending {
        let claim = [name(), (&it.consumer).into(), text(0), text(it.id)];
        let idle = [text("IDLE"), text(now_ms.saturating_sub(it.delivered_ms))];
        let count = [text("RETRYCOUNT"), text(it.deliveries), text("FORCE"), text("JUSTID")];
        commands.push(Command::new(&[b"XCLAIM"], claim.into_iter().chain(idle).chain(count)));
    }
    commands
}
