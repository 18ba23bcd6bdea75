//! XDELEX and XACKDEL: deleting entries with regard to the groups that have yet to process them.

use super::words::{self, SEEK_WORK};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::collections::{Stream, StreamId};
use crate::kv::commands::support::{Arguments, Class, Executed, Failure, Writer};
use crate::kv::reply::Reply;

/// What becomes of an entry that a group still needs.
#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// It is deleted, and stays pending.
    KeepReferences,
    /// It is deleted, and is no longer pending in any group.
    DeleteReferences,
    /// It stays.
    Acknowledged,
}

const MODES: [(&str, Mode); 3] = [
    ("KEEPREF", Mode::KeepReferences),
    ("DELREF", Mode::DeleteReferences),
    ("ACKED", Mode::Acknowledged),
];

// The reply for each id.
const NOT_FOUND: i64 = -1;
const DELETED: i64 = 1;
const STILL_NEEDED: i64 = 2;

/// XDELEX
pub(super) fn delete(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    execute(writer, key, None, arguments)
}

/// XACKDEL
pub(super) fn acknowledge_and_delete(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
) -> Executed {
    let key = arguments.word()?;
    let group = arguments.word()?;
    execute(writer, key, Some(group), arguments)
}

fn parse_options<'a>(mut arguments: Arguments<'a>) -> Result<(Mode, &'a [Bytes]), Failure> {
    let mut mode = None;
    let mut ids = None;
    while !arguments.is_empty() {
        if mode.is_none()
            && let Some((_, named)) = MODES.iter().find(|(name, _)| arguments.keyword(name))
        {
            mode = Some(*named);
        } else if arguments.len() > 1 && arguments.keyword("IDS") {
            let count = parse_integer(arguments.word()?).and_then(|it| usize::try_from(it).ok());
            let count = count.filter(|count| *count > 0);
            let count =
                count.ok_or_else(|| Failure::new("Number of IDs must be a positive integer"))?;
            ids = Some(arguments.words(count).map_err(|_| {
                Failure::new("The `numids` parameter must match the number of arguments")
            })?);
        } else {
            return Err(Failure::syntax());
        }
    }
    let ids = ids.ok_or_else(|| Failure::new("IDS option is required"))?;
    Ok((mode.unwrap_or(Mode::KeepReferences), ids))
}

/// With a `group`, only the entries that are pending there are acknowledged and deleted.
fn execute(
    writer: &mut Writer<'_, '_>,
    key: &Bytes,
    group: Option<&Bytes>,
    arguments: Arguments<'_>,
) -> Executed {
    let stream = writer.get::<Stream>(key)?;
    let (mode, ids) = parse_options(arguments)?;
    writer.budget.reply(ids.len(), 0)?;
    let stream = stream.filter(|stream| group.is_none_or(|name| stream.group(name).is_some()));
    let Some(stream) = stream else {
        return Ok(Reply::List(vec![Reply::Integer(NOT_FOUND); ids.len()]));
    };
    let ids = words::ids(ids)?;
    if mode != Mode::KeepReferences {
        writer.budget.visit(ids.len().saturating_mul(stream.groups_len() + SEEK_WORK))?;
    }

    let mut results = Vec::new();
    let mut has_deleted = false;
    writer.update(key, |stream: &mut Stream| {
        let mut has_acknowledged = false;
        for &id in &ids {
            if let Some(group) = group {
                if !acknowledge(stream, group, id) {
                    results.push(NOT_FOUND);
                    continue;
                }
                has_acknowledged = true;
            }
            if mode == Mode::Acknowledged && is_needed(stream, id) {
                results.push(STILL_NEEDED);
                continue;
            }
            if mode == Mode::DeleteReferences {
                has_acknowledged |= acknowledge_everywhere(stream, id);
            }
            let existed = stream.remove(id);
            has_deleted |= existed;
            results.push(if existed || group.is_some() { DELETED } else { NOT_FOUND });
        }
        has_acknowledged || has_deleted
    })?;
    if has_deleted {
        writer.notify(Class::Stream, "xdel", key);
    }
    Ok(Reply::List(results.into_iter().map(Reply::Integer).collect()))
}

/// Returns whether the entry was pending in the group.
fn acknowledge(stream: &mut Stream, name: &[u8], id: StreamId) -> bool {
    let is_pending = stream.group(name).is_some_and(|group| group.pending(id).is_some());
    if is_pending {
        stream.modify_group(name, &mut |group| _ = group.acknowledge(id));
    }
    is_pending
}

/// Returns whether the entry was pending in any group.
fn acknowledge_everywhere(stream: &mut Stream, id: StreamId) -> bool {
    let groups = stream.groups().filter(|(_, group)| group.pending(id).is_some());
    let names: Vec<Bytes> = groups.map(|(name, _)| name.clone()).collect();
    for name in &names {
        acknowledge(stream, name, id);
    }
    !names.is_empty()
}

/// Whether some group has not read this far, or has the entry pending.
fn is_needed(stream: &Stream, id: StreamId) -> bool {
    stream.groups().any(|(_, group)| group.cursor.last_id < id || group.pending(id).is_some())
}
