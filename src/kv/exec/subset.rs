//! SCAN and KEYS on a subset of the keys, such as those that a user may read.
//!
//! Keys outside the subset are skipped before anything is counted, so no limit and no cursor
//! depends on them. Any number may have to be skipped, so this runs only on a deferred view.

use super::{glob, scan};
use crate::kv::command::{Deferral, DeferredQuery, KeySubset, Outcome, Query, SlowQuery};

impl DeferredQuery {
    /// Runs a SCAN or KEYS in place of the KEYS that was deferred, on its view.
    pub(crate) fn list(&self, listing: &Query, subset: &KeySubset<'_>) -> Outcome {
        match &self.0 {
            Deferral::Slow(slow) => slow.list(listing, subset),
            Deferral::TooOld(too_old) => match &too_old.outcome {
                Outcome::Frozen(slow) => slow.list(listing, subset),
                _ => unreachable!("KEYS is always deferred"),
            },
        }
    }
}

impl SlowQuery {
    fn list(&self, listing: &Query, subset: &KeySubset<'_>) -> Outcome {
        let (store, contains) = (&self.store, subset.contains);
        let mut context = self.context.clone();
        let outcome = match listing {
            Query::Scan { cursor, pattern, count } => {
                let keys = store.scan_from(*cursor).filter(|(_, key, _)| contains(key));
                scan::page(keys, pattern.as_ref(), *count, &mut context)
            }
            Query::Keys { pattern } => {
                // Other ranges are not visited, or the time taken would show what is in them.
                let wanted = glob::literal_prefix(pattern);
                let prefixes = subset.prefixes.iter().filter_map(|it| intersection(it, &wanted));
                let keys = prefixes.flat_map(|prefix| store.keys_with_prefix(prefix));
                scan::matching(keys.filter(|(key, _)| contains(key)), pattern, &mut context)
            }
            _ => unreachable!("only SCAN and KEYS list keys"),
        };
        context.bounded(outcome)
    }
}

/// The prefix of the keys that have both prefixes, if there can be any.
fn intersection<'a>(one: &'a [u8], other: &'a [u8]) -> Option<&'a [u8]> {
    let (short, long) = if one.len() < other.len() { (one, other) } else { (other, one) };
    long.starts_with(short).then_some(long)
}
