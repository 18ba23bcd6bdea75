//! Queries over many keys: SCAN and KEYS.
//!
//! Each charges the keys that it visits to the query's work budget. `store/scan_order.rs` explains
//! SCAN's cursors.

use super::glob;
use crate::kv::bytes::Slice;
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, QueryContext};
use crate::kv::reply::Reply;
use crate::kv::store::Store;
use crate::limits::{RANGE_PAIRS_MAX, SCAN_COUNT_MAX, SCAN_KEYS_MAX, TRANSACTION_WORK_MAX};

/// The cost of visiting a key: 1, plus more if matching the pattern may be slow.
fn work(key: &[u8], pattern: Option<&Bytes>) -> usize {
    1 + pattern.map_or(0, |pattern| key.len() * pattern.len() / 1024)
}

impl Store {
    /// KEYS. Visits only the keys that start with the pattern's literal prefix.
    pub(super) fn keys(&self, pattern: &Bytes, context: &mut QueryContext) -> Reply {
        matching(self.keys_with_prefix(&glob::literal_prefix(pattern)), pattern, context)
    }

    /// The flag is false for expired keys.
    pub(in crate::kv) fn keys_with_prefix(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (Slice<'_>, bool)> {
        let keys = self.in_key_order(prefix).take_while(move |(key, _)| key.starts_with(prefix));
        keys.map(|(key, found)| (key, found.is_some()))
    }

    /// The keys from a cursor on, with their positions. The flag is false for expired keys.
    pub(super) fn keys_from(&self, cursor: u64) -> impl Iterator<Item = (u64, Slice<'_>, bool)> {
        self.in_scan_order(cursor).map(|(position, key, found)| (position, key, found.is_some()))
    }
}

/// One page of SCAN. It is shorter than `count` if the work budget is.
pub(super) fn page<'a>(
    mut candidates: impl Iterator<Item = (u64, Slice<'a>, bool)>,
    pattern: Option<&Bytes>,
    count: usize,
    context: &mut QueryContext,
) -> Reply {
    let too_many = || Reply::too_many_keys(TRANSACTION_WORK_MAX);
    let QueryContext { work_left, reply_bytes_max, version, .. } = *context;
    if work_left == 0 {
        return too_many();
    }
    let is_old = version < ClusterVersion::V6;
    let work_max = count.clamp(1, if is_old { SCAN_KEYS_MAX } else { SCAN_COUNT_MAX });
    let (mut work_done, mut bytes) = (0, 0);
    let mut charge = |cost: PageCharge| {
        match cost {
            PageCharge::Work(work) if work > work_left && !is_old => return Err(too_many()),
            PageCharge::Work(work) => work_done += work,
            PageCharge::Reply(key_bytes) => bytes += key_bytes,
        }
        match bytes > reply_bytes_max {
            true => Err(Reply::reply_too_big(reply_bytes_max)),
            false => Ok(()),
        }
    };
    match collect_page(&mut candidates, pattern, work_max.min(work_left), &mut charge) {
        Ok(page) => {
            context.work_left = work_left.saturating_sub(work_done);
            page
        }
        Err(error) => error,
    }
}

/// What a page is about to spend on one key.
pub(in crate::kv) enum PageCharge {
    /// The work of visiting it.
    Work(usize),
    /// Its length, because it is returned.
    Reply(usize),
}

/// Returns the next cursor, and the candidates with a true flag that match, once `work_max` has
/// been done. Keys with equal positions are never split across pages, because a cursor could not
/// say where to continue.
pub(in crate::kv) fn collect_page(
    candidates: &mut dyn Iterator<Item = (u64, Slice<'_>, bool)>,
    pattern: Option<&Bytes>,
    work_max: usize,
    charge: &mut dyn FnMut(PageCharge) -> Result<(), Reply>,
) -> Result<Reply, Reply> {
    let glob = pattern.map(|pattern| glob::Pattern::new(pattern));
    let (mut work_done, mut last, mut next_cursor) = (0, None, 0);
    let mut keys = Vec::new();
    for (position, key, is_wanted) in candidates {
        if work_done >= work_max && last != Some(position) {
            next_cursor = position;
            break;
        }
        last = Some(position);
        let work = work(&key, pattern);
        charge(PageCharge::Work(work))?;
        work_done += work;
        if is_wanted && glob.as_ref().is_none_or(|glob| glob.matches(&key)) {
            charge(PageCharge::Reply(key.len()))?;
            keys.push(Reply::Value(key.to_bytes()));
        }
    }
    let next_cursor = Reply::Value(Bytes::from(next_cursor.to_string()));
    Ok(Reply::List(vec![next_cursor, Reply::List(keys)]))
}

/// The reply to KEYS: the candidates that exist and match.
pub(super) fn matching<'a>(
    candidates: impl Iterator<Item = (Slice<'a>, bool)>,
    pattern: &Bytes,
    context: &mut QueryContext,
) -> Reply {
    let is_old = context.version < ClusterVersion::V6;
    let glob = glob::Pattern::new(pattern);
    let (mut keys, mut bytes) = (Vec::new(), 0);
    for (key, exists) in candidates {
        let Some(left) = context.work_left.checked_sub(work(&key, Some(pattern))) else {
            return Reply::too_many_keys(TRANSACTION_WORK_MAX);
        };
        context.work_left = left;
        if exists && glob.matches(&key) {
            if is_old && keys.len() == RANGE_PAIRS_MAX {
                return Reply::too_many_keys(RANGE_PAIRS_MAX);
            }
            bytes += key.len();
            if bytes > context.reply_bytes_max {
                return Reply::reply_too_big(context.reply_bytes_max);
            }
            keys.push(Reply::Value(key.to_bytes()));
        }
    }
    Reply::List(keys)
}
