//! Queries over many keys: SCAN and KEYS.
//!
//! Each charges the keys that it visits to the query's work budget. `store/scan_order.rs` explains
//! SCAN's cursors.

use super::glob;
use crate::kv::command::{Bytes, Outcome, QueryContext};
use crate::kv::store::Store;
use crate::limits::{RANGE_PAIRS_MAX, SCAN_KEYS_MAX, TRANSACTION_WORK_MAX};

/// The cost of visiting a key: 1, plus more if matching the pattern may be slow.
fn work(key: &[u8], pattern: Option<&Bytes>) -> usize {
    1 + pattern.map_or(0, |pattern| key.len() * pattern.len() / 1024)
}

impl Store {
    /// KEYS. Visits only the keys that start with the pattern's literal prefix.
    pub(super) fn keys(&self, pattern: &Bytes, context: &mut QueryContext) -> Outcome {
        matching(self.keys_with_prefix(&glob::literal_prefix(pattern)), pattern, context)
    }

    /// The flag is false for expired keys.
    pub(super) fn keys_with_prefix(&self, prefix: &[u8]) -> impl Iterator<Item = (&Bytes, bool)> {
        let keys = self.iter_from(prefix).take_while(move |(key, _)| key.starts_with(prefix));
        keys.map(|(key, found)| (key, found.is_some()))
    }
}

/// One page of SCAN. Keys with equal positions are never split across pages, because a cursor could
/// not say where to continue.
pub(super) fn page<'a>(
    candidates: impl Iterator<Item = (u64, &'a Bytes, bool)>,
    pattern: Option<&Bytes>,
    count: usize,
    context: &mut QueryContext,
) -> Outcome {
    if context.work_left == 0 {
        return Outcome::TooMany { keys_max: TRANSACTION_WORK_MAX };
    }
    let work_max = count.clamp(1, SCAN_KEYS_MAX).min(context.work_left);
    let glob = pattern.map(|pattern| glob::Pattern::new(pattern));
    let (mut work_done, mut bytes, mut last) = (0, 0, None);
    let mut next_cursor = 0;
    let mut keys = Vec::new();
    for (position, key, exists) in candidates {
        if work_done >= work_max && last != Some(position) {
            next_cursor = position;
            break;
        }
        last = Some(position);
        work_done += work(key, pattern);
        if exists && glob.as_ref().is_none_or(|glob| glob.matches(key)) {
            bytes += key.len();
            keys.push(Outcome::Value(key.clone()));
        }
        if bytes > context.reply_bytes_max {
            return Outcome::ReplyTooBig { bytes_max: context.reply_bytes_max };
        }
    }
    context.work_left = context.work_left.saturating_sub(work_done);
    let next_cursor = Outcome::Value(Bytes::from(next_cursor.to_string()));
    Outcome::List(vec![next_cursor, Outcome::List(keys)])
}

/// The reply to KEYS: the candidates that exist and match.
pub(super) fn matching<'a>(
    candidates: impl Iterator<Item = (&'a Bytes, bool)>,
    pattern: &Bytes,
    context: &mut QueryContext,
) -> Outcome {
    let glob = glob::Pattern::new(pattern);
    let (mut keys, mut bytes) = (Vec::new(), 0);
    for (key, exists) in candidates {
        let Some(left) = context.work_left.checked_sub(work(key, Some(pattern))) else {
            return Outcome::TooMany { keys_max: TRANSACTION_WORK_MAX };
        };
        context.work_left = left;
        if exists && glob.matches(key) {
            if keys.len() == RANGE_PAIRS_MAX {
                return Outcome::TooMany { keys_max: RANGE_PAIRS_MAX };
            }
            bytes += key.len();
            if bytes > context.reply_bytes_max {
                return Outcome::ReplyTooBig { bytes_max: context.reply_bytes_max };
            }
            keys.push(Outcome::Value(key.clone()));
        }
    }
    Outcome::List(keys)
}
