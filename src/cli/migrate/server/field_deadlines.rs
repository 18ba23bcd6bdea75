//! Reads the deadlines of the fields of hashes and the members of sets, after those themselves.

use std::mem;

use crate::cli::client::resp::Received;
use crate::kv::rdb::{Field, Value};

use super::leases::is_refusal;
use super::link::{Interruption, Link, Pipeline};
use super::read::MALFORMED;
use super::write::parts;
use crate::cli::migrate::contents::{Contents, Found, Key};

/// What each field adds to the size of a part. It keeps the replies to one part short enough for
/// the socket's buffers.
const FIELD_BYTES: usize = 128;

const NO_FIELD: i64 = -2;

const EXPIRING_MEMBERS: &str = "a set whose members expire is not supported";

/// One command, for some fields or members of the key at `position`.
struct Query<'a> {
    position: usize,
    names: Vec<&'a [u8]>,
}

fn name_bytes(name: &&[u8]) -> usize {
    FIELD_BYTES + name.len()
}

/// Marks the sets that have a member with a deadline. A copy would keep that member for ever.
pub fn refuse_expiring_sets(
    link: &mut Link,
    keys: &[Key],
    all: &mut [Found],
) -> Result<(), Interruption> {
    let all_times = request(link, [b"SPEXPIRETIME", b"MEMBERS"], keys, all, |value| match value {
        Value::Set(members) => members.iter().map(Vec::as_slice).collect(),
        _ => Vec::new(),
    })?;
    for (found, times) in all.iter_mut().zip(all_times) {
        match times {
            Err(error) => *found = Found::Unreadable(error),
            Ok(times) if times.iter().any(|ms| *ms >= 0) => {
                *found = Found::Unreadable(EXPIRING_MEMBERS.to_owned());
            }
            Ok(_) => {}
        }
    }
    Ok(())
}

/// Adds the deadlines to each hash. A field that has expired since it was read is left out.
pub fn add(link: &mut Link, keys: &[Key], all: &mut [Found]) -> Result<(), Interruption> {
    let all_times = request(link, [b"HPEXPIRETIME", b"FIELDS"], keys, all, |value| match value {
        Value::Hash(fields) => fields.iter().map(|(name, _)| name.as_slice()).collect(),
        _ => Vec::new(),
    })?;
    for (found, times) in all.iter_mut().zip(all_times) {
        match (times, &mut *found) {
            (Err(error), _) => *found = Found::Unreadable(error),
            (Ok(times), Found::Key(contents)) if !times.is_empty() => {
                set_deadlines(contents, times);
                if contents.len() == 0 {
                    *found = Found::Absent;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn set_deadlines(contents: &mut Contents, times: Vec<i64>) {
    let Value::Hash(pairs) = &mut contents.value else { return };
    let existing = mem::take(pairs).into_iter().zip(times).filter(|(_, ms)| *ms != NO_FIELD);
    let field = |((name, value), ms)| Field { name, value, expires_at_ms: (ms >= 0).then_some(ms) };
    contents.value = Value::of_fields(existing.map(field));
    contents.value.limit_field_deadlines();
}

/// For each key, the number that the server gives for each of its `names`, or its error.
fn request(
    link: &mut Link,
    [command, keyword]: [&[u8]; 2],
    keys: &[Key],
    all: &[Found],
    names: fn(&Value) -> Vec<&[u8]>,
) -> Result<Vec<Result<Vec<i64>, String>>, Interruption> {
    let mut queries = Vec::new();
    let mut all_times = vec![Ok(Vec::new()); all.len()];
    for (position, found) in all.iter().enumerate() {
        if let Found::Key(Contents { value, .. }) = found {
            let names = names(value);
            let query = |names: &[_]| Query { position, names: names.to_vec() };
            queries.extend(parts(&names, name_bytes).map(query));
        }
    }
    for part in parts(&queries, |query| query.names.iter().map(name_bytes).sum()) {
        let mut pipeline = Pipeline::default();
        for Query { position, names } in part {
            let count = names.len().to_string();
            let head = [command, &keys[*position], keyword, count.as_bytes()];
            pipeline.push(&[&head[..], names].concat());
        }
        for (query, reply) in part.iter().zip(link.exchange(&pipeline)?) {
            match (&mut all_times[query.position], times_in(reply, query.names.len())) {
                (Ok(times), Ok(more)) => times.extend(more),
                (times, Err(error)) => *times = Err(error),
                (Err(_), Ok(_)) => {}
            }
        }
    }
    Ok(all_times)
}

fn times_in(reply: Received, count: usize) -> Result<Vec<i64>, String> {
    let time = |it| if let Received::Integer(ms @ NO_FIELD..) = it { Some(ms) } else { None };
    let times = match reply {
        // No field expires in a cluster whose version is too low for the command.
        Received::Error(_) if !is_refusal(&reply) => Some(vec![-1; count]),
        Received::Error(error) => return Err(error),
        Received::Array(items) if items.len() == count => items.into_iter().map(time).collect(),
        _ => None,
    };
    times.ok_or_else(|| MALFORMED.to_owned())
}
