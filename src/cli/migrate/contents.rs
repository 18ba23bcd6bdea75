//! What a key holds, and when two keys are equal.
//!
//! The comparison covers the type, the value and the deadlines of the key and its fields. For a
//! stream it also covers the counters, groups, consumers and pending entries, but no idle times,
//! which keep changing.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use crate::kv::rdb::{Group, Stream, StreamId, Value};

use super::fields::{self, is_due};

pub type Key = Vec<u8>;

/// How far deadlines may differ if one is computed from a time to live.
pub const TOLERANCE_MS: u64 = 1000;

/// What a server has said about a key.
pub enum Found {
    Absent,
    Key(Contents),
    /// With the reason.
    Unreadable(String),
}

#[derive(Clone, Debug)]
pub struct Contents {
    pub value: Value,
    /// In Unix milliseconds.
    pub expires_at_ms: Option<i64>,
    /// It was read from a Redis before 7.0, which reports a time to live instead of a deadline, and
    /// whose streams have no counters.
    pub is_before_7: bool,
    /// KeyDB's `EXPIREMEMBER` has given a deadline to a member. Those deadlines are not read.
    pub has_member_deadlines: bool,
    /// The deadline is computed from the time that the key's lease has left.
    pub ends_with_lease: bool,
}

impl Contents {
    /// Brings the value into a canonical form.
    pub fn new(mut value: Value, expires_at_ms: Option<i64>) -> Contents {
        value.sort();
        value.limit_field_deadlines();
        // A scan may return an element twice.
        match &mut value {
            Value::String(_) | Value::List(_) => {}
            Value::Set(members) => members.dedup(),
            Value::SortedSet(members) => members.dedup_by(|a, b| a.0 == b.0),
            Value::Hash(fields) => fields.dedup_by(|a, b| a.0 == b.0),
            Value::ExpiringHash(fields) => fields.dedup_by(|a, b| a.name == b.name),
            Value::Stream(stream) => count_pending_deletions(stream),
        }
        Contents {
            value,
            expires_at_ms,
            is_before_7: false,
            has_member_deadlines: false,
            ends_with_lease: false,
        }
    }

    /// What the target cannot hold, although the rest of the key is copied.
    pub fn shortcoming(&self) -> Option<&'static str> {
        self.has_member_deadlines.then_some("the deadlines of members; the members are copied")
    }

    /// The number of elements. A string counts as one.
    pub fn len(&self) -> usize {
        match &self.value {
            Value::String(_) => 1,
            Value::List(items) | Value::Set(items) => items.len(),
            Value::SortedSet(members) => members.len(),
            Value::Hash(fields) => fields.len(),
            Value::ExpiringHash(fields) => fields.len(),
            Value::Stream(stream) => stream.entries.len(),
        }
    }

    pub fn has_expired(&self, now_ms: u64) -> bool {
        let is_hash = matches!(self.value, Value::Hash(_) | Value::ExpiringHash(_));
        is_due(self.expires_at_ms, now_ms)
            || is_hash && fields::of(&self.value).all(|(_, _, at_ms)| is_due(at_ms, now_ms))
    }

    /// Names the first thing in which `copy` differs, if there is any.
    pub fn difference(&self, copy: &Contents) -> Option<&'static str> {
        let is_exact = !self.is_before_7 && !copy.is_before_7;
        let tolerance_ms = if is_exact && !self.ends_with_lease { 0 } else { TOLERANCE_MS };
        let has_same_deadline = match (self.expires_at_ms, copy.expires_at_ms) {
            (Some(one), Some(other)) => one.abs_diff(other) <= tolerance_ms,
            (one, other) => one == other,
        };
        let in_value = match (&self.value, &copy.value) {
            (one, other) if one.type_name() != other.type_name() => Some("type"),
            (Value::Stream(one), Value::Stream(other)) => stream_difference(one, other, is_exact),
            (one @ Value::ExpiringHash(_), other) | (one, other @ Value::ExpiringHash(_)) => {
                fields::difference(one, other)
            }
            (one, other) => (one != other).then_some("value"),
        };
        let in_deadlines = !has_same_deadline || copy.has_member_deadlines;
        in_value.or(in_deadlines.then_some("deadline"))
    }
}

fn stream_difference(one: &Stream, other: &Stream, has_counters: bool) -> Option<&'static str> {
    let counters = |it: &Stream| has_counters.then_some((it.entries_added, it.max_deleted_id));
    let is_same_group = |one: &Group, other: &Group| {
        (&one.name, one.last_id) == (&other.name, other.last_id)
            && (one.entries_read == other.entries_read || !has_counters)
            && all_equal(&one.consumers, &other.consumers, |a, b| a.name == b.name)
            && all_equal(&one.pending, &other.pending, |a, b| {
                (a.id, &a.consumer, a.deliveries) == (b.id, &b.consumer, b.deliveries)
            })
    };
    if one.entries != other.entries {
        Some("entries")
    } else if (one.last_id, counters(one)) != (other.last_id, counters(other)) {
        Some("stream counters")
    } else {
        (!all_equal(&one.groups, &other.groups, is_same_group)).then_some("consumer groups")
    }
}

fn all_equal<T>(one: &[T], other: &[T], is_equal: impl Fn(&T, &T) -> bool) -> bool {
    one.len() == other.len() && one.iter().zip(other).all(|(a, b)| is_equal(a, b))
}

/// Redis 6 does not record the greatest deleted id, but a pending entry can prove a deletion.
fn count_pending_deletions(stream: &mut Stream) {
    let first = stream.entries.first().map(|entry| entry.id);
    let last = deleted_but_pending(stream).pop_last().filter(|id| first.is_some_and(|it| *id > it));
    stream.max_deleted_id = stream.max_deleted_id.max(last.unwrap_or_default());
}

/// The ids that are pending in some group, although the stream no longer has their entries.
pub fn deleted_but_pending(stream: &Stream) -> BTreeSet<StreamId> {
    let pending = stream.groups.iter().flat_map(|group| &group.pending).map(|it| it.id);
    pending.filter(|id| stream.entries.binary_search_by_key(id, |it| it.id).is_err()).collect()
}

/// This host's clock.
pub fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |it| it.as_millis() as u64)
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::kv::rdb::{Consumer, Pending, StreamEntry};

    /// It has one of everything.
    pub fn stream() -> Stream {
        let id = StreamId { ms: 5, sequence: 1 };
        let name = b"\xffana".to_vec();
        let group = Group {
            name: b"workers".to_vec(),
            last_id: id,
            entries_read: Some(1),
            consumers: vec![Consumer { name: name.clone(), seen_ms: 7, active_ms: Some(7) }],
            pending: vec![Pending { id, consumer: name, delivered_ms: 6, deliveries: 2 }],
        };
        let entries = vec![StreamEntry { id, fields: vec![(b"a".to_vec(), b"\xfe".to_vec())] }];
        let last_id = StreamId { ms: 9, sequence: 0 };
        let groups = vec![group];
        Stream { entries, last_id, entries_added: 2, max_deleted_id: last_id, groups }
    }

    #[test]
    fn streams_differ_in_every_part_but_idle_times() {
        let difference = |change: fn(&mut Stream)| {
            let mut copy = stream();
            change(&mut copy);
            let [one, copy] = [stream(), copy].map(|it| Contents::new(Value::Stream(it), None));
            one.difference(&copy)
        };
        assert_eq!(difference(|it| it.entries[0].fields[0].1.clear()), Some("entries"));
        let counters: [fn(&mut Stream); 3] =
            [|it| it.last_id.ms += 1, |it| it.entries_added += 1, |it| it.max_deleted_id.ms -= 1];
        assert_eq!(counters.map(difference), [Some("stream counters"); 3]);
        let groups: [fn(&mut Stream); 6] = [
            |it| it.groups.clear(),
            |it| it.groups[0].last_id.ms += 1,
            |it| it.groups[0].entries_read = None,
            |it| it.groups[0].consumers[0].name.clear(),
            |it| it.groups[0].pending.clear(),
            |it| it.groups[0].pending[0].deliveries += 1,
        ];
        assert_eq!(groups.map(difference), [Some("consumer groups"); 6]);
        assert_eq!(difference(|it| it.groups[0].pending[0].delivered_ms += 1), None);
    }

    #[test]
    fn deadlines_must_be_exact_unless_one_is_computed() {
        let expiring = |at_ms| Contents::new(Value::String(Vec::new()), at_ms);
        let computed = |at_ms| Contents { is_before_7: true, ..expiring(at_ms) };
        assert_eq!(expiring(Some(5)).difference(&expiring(Some(6))), Some("deadline"));
        assert_eq!(computed(Some(5)).difference(&expiring(Some(1005))), None);
        assert_eq!(computed(Some(5)).difference(&expiring(Some(1006))), Some("deadline"));
        assert_eq!(computed(Some(5)).difference(&expiring(None)), Some("deadline"));
    }
}
