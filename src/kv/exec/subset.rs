//! SCAN and KEYS on a subset of the keys, such as those that a user may read.
//!
//! Keys outside the subset are skipped before anything is counted, so no limit and no cursor
//! depends on them. Any number may have to be skipped, so this runs only on a deferred view.

use super::{glob, scan};
use crate::kv::command::{KeySubset, QueryContext};
use crate::kv::reply::Reply;
use crate::kv::request::Query;
use crate::kv::store::Store;

impl Store {
    pub(in crate::kv) fn list(
        &self,
        listing: &Query,
        subset: &KeySubset<'_>,
        context: &mut QueryContext,
    ) -> Reply {
        let contains = subset.contains;
        match listing {
            Query::Scan { cursor, pattern, count } => {
                let keys = self.keys_from(*cursor).filter(|(_, key, _)| contains(key));
                scan::page(keys, pattern.as_ref(), *count, context)
            }
            Query::Keys { pattern } => {
                // Other ranges are not visited, or the time taken would show what is in them.
                let wanted = glob::literal_prefix(pattern);
                let prefixes = subset.prefixes.iter().filter_map(|it| intersection(it, &wanted));
                let keys = prefixes.flat_map(|prefix| self.keys_with_prefix(prefix));
                scan::matching(keys.filter(|(key, _)| contains(key)), pattern, context)
            }
            _ => unreachable!("only SCAN and KEYS list keys"),
        }
    }
}

/// The prefix of the keys that have both prefixes, if there can be any.
fn intersection<'a>(one: &'a [u8], other: &'a [u8]) -> Option<&'a [u8]> {
    let (short, long) = if one.len() < other.len() { (one, other) } else { (other, one) };
    long.starts_with(short).then_some(long)
}
