//! XGROUP: creates and removes consumer groups and their consumers.

use super::words::{self, SEEK_WORK};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::collections::{Consumer, Cursor, Group, Stream, StreamId};
use crate::kv::commands::support::{
    Arguments, Class, Executed, Failure, Step, Writer, flag, integer,
};
use crate::kv::reply::Reply;

const HELP: &[&str] = &[
    "CREATE key group id|$ [MKSTREAM] [ENTRIESREAD n]",
    "    Creates a group that reads the entries after the id. MKSTREAM adds the key.",
    "SETID key group id|$ [ENTRIESREAD n]",
    "    Makes the group read the entries after the id next.",
    "DESTROY key group",
    "    Removes the group with its consumers and pending entries.",
    "CREATECONSUMER key group consumer",
    "    Creates a consumer: 1 if it is new, otherwise 0.",
    "DELCONSUMER key group consumer",
    "    Removes a consumer with its pending entries, and returns their number.",
];

pub(super) fn manage(writer: &mut Writer<'_, '_>, all: Arguments<'_>) -> Executed {
    let mut arguments = all;
    let subcommand = words::subcommand(&mut arguments)?;
    if subcommand == "HELP" {
        return Ok(words::help(HELP));
    }
    let target = [arguments.word()?, arguments.word()?];
    match subcommand {
        "CREATE" => create(writer, target, Start::parse(arguments, all, true)?),
        "SETID" => set_id(writer, target, Start::parse(arguments, all, false)?),
        "DESTROY" => destroy(writer, target),
        "CREATECONSUMER" => create_consumer(writer, target, arguments.word()?),
        _ => delete_consumer(writer, target, arguments.word()?),
    }
}

/// The id and the options of CREATE and SETID.
struct Start<'a> {
    id: &'a [u8],
    entries_read: Option<u64>,
    makes_stream: bool,
}

impl<'a> Start<'a> {
    fn parse(mut rest: Arguments<'a>, all: Arguments<'_>, is_new: bool) -> Result<Self, Failure> {
        let mut start = Start { id: rest.word()?, entries_read: None, makes_stream: false };
        let is_too_long = rest.rest().len() > 2 + usize::from(is_new);
        while !rest.rest().is_empty() {
            if is_new && rest.keyword("MKSTREAM") {
                start.makes_stream = true;
            } else if rest.rest().len() >= 2 && rest.keyword("ENTRIESREAD") {
                let number = rest.integer()?;
                if number < -1 {
                    return Err(Failure::new("value for ENTRIESREAD must be positive or -1"));
                }
                start.entries_read = u64::try_from(number).ok();
            } else {
                return Err(words::invalid_options(all));
            }
        }
        if is_too_long { Err(words::invalid_options(all)) } else { Ok(start) }
    }
}

fn existing<'a>(writer: &'a Writer<'_, '_>, key: &[u8]) -> Result<&'a Stream, Failure> {
    writer.get::<Stream>(key)?.ok_or_else(|| {
        Failure::new(
            "The XGROUP subcommand requires the key to exist. Note that for CREATE you may want \
             to use the MKSTREAM option to create an empty stream automatically.",
        )
    })
}

fn create(writer: &mut Writer<'_, '_>, [key, name]: [&Bytes; 2], start: Start<'_>) -> Executed {
    let stream =
        if start.makes_stream { writer.get::<Stream>(key)? } else { Some(existing(writer, key)?) };
    let last_id = match start.id {
        b"$" => stream.map_or(StreamId::MIN, |stream| stream.counters().last_id),
        word => words::id(word)?,
    };
    if stream.is_some_and(|stream| stream.group(name).is_some()) {
        return Err(Failure::with_code("BUSYGROUP Consumer Group name already exists"));
    }
    words::check_name(name)?;
    writer.budget.charge(Step::CreateStream, 1 + usize::from(stream.is_none()))?;
    let cursor = Cursor { last_id, entries_read: start.entries_read };
    writer.write_as("xgroup-create", key, |stream: &mut Stream| {
        stream.set_group(name, Some(Group::new(cursor)))
    })?;
    Ok(Reply::Ok)
}

fn set_id(writer: &mut Writer<'_, '_>, target: [&Bytes; 2], start: Start<'_>) -> Executed {
    let stream = existing(writer, target[0])?;
    words::group_of(stream, target)?;
    let last_id = match start.id {
        b"$" => stream.counters().last_id,
        word => words::id_or_end(word, 0)?,
    };
    let cursor = Cursor { last_id, entries_read: start.entries_read };
    modify(writer, target, &mut |group| group.cursor = cursor)?;
    writer.notify(Class::Stream, "xgroup-setid", target[0]);
    Ok(Reply::Ok)
}

fn destroy(writer: &mut Writer<'_, '_>, [key, name]: [&Bytes; 2]) -> Executed {
    let Some(group) = existing(writer, key)?.group(name) else { return Ok(flag(false)) };
    // The group may have many pending entries, so another thread frees it. That thread takes only
    // collections, so the group is put into an empty stream.
    let mut garbage = Stream::default();
    garbage.set_group(name, Some(group.clone()));
    writer.write_as("xgroup-destroy", key, |stream: &mut Stream| stream.set_group(name, None))?;
    writer.select(writer.database).0.garbage().add_collection(garbage.into());
    Ok(flag(true))
}

fn create_consumer(writer: &mut Writer<'_, '_>, target: [&Bytes; 2], name: &[u8]) -> Executed {
    if words::group_of(existing(writer, target[0])?, target)?.consumer(name).is_some() {
        return Ok(flag(false));
    }
    words::check_name(name)?;
    let now_ms = writer.reader().unix_ms();
    let version = writer.entry.version;
    modify(writer, target, &mut |group| see(group, name, now_ms, version))?;
    writer.notify(Class::Stream, "xgroup-createconsumer", target[0]);
    Ok(flag(true))
}

fn delete_consumer(writer: &mut Writer<'_, '_>, target: [&Bytes; 2], name: &[u8]) -> Executed {
    let group = words::group_of(existing(writer, target[0])?, target)?;
    let Some(pending) = group.consumer(name).map(Consumer::pending_len) else {
        return Ok(integer(0));
    };
    let visits = SEEK_WORK / 4 + writer.budget.visits_of(Step::RemovePending);
    writer.budget.visit_to_remove(pending.saturating_mul(visits))?;
    modify(writer, target, &mut |group| group.remove_consumer(name))?;
    writer.notify(Class::Stream, "xgroup-delconsumer", target[0]);
    Ok(integer(pending))
}

/// Notes that a consumer was seen, and creates it if it is new. Cluster version 6 has only one time
/// for a consumer, so there it counts as active too.
pub(super) fn see(group: &mut Group, name: &[u8], now_ms: u64, version: ClusterVersion) {
    let active_ms = match version >= since::CONSUMER_ACTIVITY {
        true => group.consumer(name).and_then(|consumer| consumer.active_ms),
        false => Some(now_ms),
    };
    group.set_consumer(name, now_ms, active_ms);
}

/// Replaces a group with a `changed` copy, which may have gained a consumer. `is_written` says
/// whether that counts as a write of its key.
pub(super) fn replace(
    writer: &mut Writer<'_, '_>,
    [key, name]: [&Bytes; 2],
    changed: &Group,
    is_written: bool,
) -> Result<(), Failure> {
    let has_fewer = |stored: &Group| stored.consumers_len() < changed.consumers_len();
    if writer.entry.is_notifying() && existing(writer, key)?.group(name).is_some_and(has_fewer) {
        writer.notify(Class::Stream, "xgroup-createconsumer", key);
    }
    writer.update(key, |stream: &mut Stream| {
        stream.set_group(name, Some(changed.clone()));
        is_written
    })
}

/// Modifies a group that exists, which counts as a write of its key.
pub(super) fn modify(
    writer: &mut Writer<'_, '_>,
    [key, name]: [&Bytes; 2],
    modify: &mut dyn FnMut(&mut Group),
) -> Result<(), Failure> {
    writer.update(key, |stream: &mut Stream| {
        stream.modify_group(name, modify);
        true
    })
}
