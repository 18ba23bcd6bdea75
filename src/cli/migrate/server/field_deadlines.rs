//! Reads the deadlines of hash fields, after the fields themselves.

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

/// One HPEXPIRETIME, for some fields of the key at `position`.
struct Query<'a> {
    position: usize,
    fields: &'a [(Vec<u8>, Vec<u8>)],
}

fn field_bytes((name, _): &(Vec<u8>, Vec<u8>)) -> usize {
    FIELD_BYTES + name.len()
}

/// Adds the deadlines to each hash. A field that has expired since it was read is left out.
pub fn add(link: &mut Link, keys: &[Key], all: &mut [Found]) -> Result<(), Interruption> {
    let all_times = request(link, keys, all)?;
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

/// For each key, the number that the server gives for each field, or its error.
fn request(
    link: &mut Link,
    keys: &[Key],
    all: &[Found],
) -> Result<Vec<Result<Vec<i64>, String>>, Interruption> {
    let (mut queries, mut all_times) = (Vec::new(), vec![Ok(Vec::new()); all.len()]);
    for (position, found) in all.iter().enumerate() {
        if let Found::Key(Contents { value: Value::Hash(fields), .. }) = found {
            queries.extend(parts(fields, field_bytes).map(|fields| Query { position, fields }));
        }
    }
    for part in parts(&queries, |it| it.fields.iter().map(field_bytes).sum()) {
        let mut pipeline = Pipeline::default();
        for Query { position, fields } in part {
            let count = fields.len().to_string();
            let head: [&[u8]; 4] = [b"HPEXPIRETIME", &keys[*position], b"FIELDS", count.as_bytes()];
            let names = fields.iter().map(|(name, _)| &name[..]);
            pipeline.push(&Vec::from_iter(head.into_iter().chain(names)));
        }
        for (query, reply) in part.iter().zip(link.exchange(&pipeline)?) {
            match (&mut all_times[query.position], times_in(reply, query.fields.len())) {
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
