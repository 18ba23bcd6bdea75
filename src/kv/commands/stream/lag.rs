//! How many entries a group has read, and how many it has yet to read: its *lag*.
//!
//! A stream does not number its entries. As in Redis, both figures follow from its counters in
//! constant time, and are unknown where a deleted entry makes the counters ambiguous.

use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::collections::{Cursor, Stream, StreamId};

/// The cursor of a group after it has read the next entry, which has this id.
pub(super) fn advance(
    stream: &Stream,
    cursor: Cursor,
    last_id: StreamId,
    version: ClusterVersion,
) -> Cursor {
    // Version 6 overlooks the entries that were removed between the cursor and this one.
    let is_countable = match version >= since::EXACT_LAG {
        true => cursor.last_id >= stream.first_id() && !has_gap_from(stream, cursor.last_id),
        false => !has_gap_from(stream, last_id),
    };
    let entries_read = match cursor.entries_read {
        Some(read) if is_countable => Some(read.saturating_add(1)),
        _ => added_up_to(stream, last_id),
    };
    Cursor { last_id, entries_read }
}

/// The lag is negative if ENTRIESREAD or ENTRIESADDED was given a wrong number.
pub(super) fn lag(stream: &Stream, cursor: Cursor, version: ClusterVersion) -> Option<i64> {
    // A trim may have overtaken the group, which can then read only what is left.
    let is_all_unread = stream.len() == 0
        || cursor.last_id < stream.first_id() && !has_gap_from(stream, cursor.last_id);
    if is_all_unread && version >= since::EXACT_LAG {
        return i64::try_from(stream.len()).ok();
    }
    let added = stream.counters().entries_added;
    let counted =
        cursor.entries_read.filter(|_| added > 0 && !has_gap_from(stream, cursor.last_id));
    let read = counted.or_else(|| added_up_to(stream, cursor.last_id))?;
    Some(added.wrapping_sub(read).cast_signed())
}

/// About how many entries a group has yet to read. A small number is exact, and 0 always is.
pub(in crate::kv::commands) fn undelivered(stream: &Stream, cursor: Cursor) -> usize {
    const COUNTED_MAX: usize = 64;
    if stream.top_id() <= cursor.last_id {
        return 0;
    }
    let counted = stream.range(cursor.last_id.following()).take(COUNTED_MAX).count();
    if counted < COUNTED_MAX {
        return counted;
    }
    let lag = lag(stream, cursor, ClusterVersion::LATEST).and_then(|lag| usize::try_from(lag).ok());
    lag.unwrap_or(stream.len()).min(stream.len()).max(counted)
}

/// Whether an entry was deleted that is neither below this id nor below the first entry.
fn has_gap_from(stream: &Stream, id: StreamId) -> bool {
    let deleted = stream.counters().max_deleted_id;
    stream.len() > 0 && deleted >= id && deleted >= stream.first_id()
}

/// The number of entries that were ever added with this id or a lower one, if the counters
/// determine it.
fn added_up_to(stream: &Stream, id: StreamId) -> Option<u64> {
    let counters = stream.counters();
    let len = stream.len() as u64;
    if counters.entries_added == 0 || id == counters.last_id || id < counters.last_id && len == 0 {
        return Some(counters.entries_added);
    }
    let first = stream.first_id();
    let is_known = id < counters.last_id && id <= first && !has_gap_from(stream, first);
    is_known.then(|| counters.entries_added - len + u64::from(id == first))
}
