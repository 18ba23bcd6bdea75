//! Lists the keys with a prefix as events, a page at a time, for FEED with INITIAL.

use super::change::effect_of;
use super::{Event, Store};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;

/// Bounds the time for one page, even if all its keys have expired.
const PAGE_KEYS_MAX: usize = 256;

/// Only a page with a single key is larger.
const PAGE_BYTES_MAX: usize = 256 * 1024;

impl Store {
    /// The next keys with `prefix` in key order, starting at `first`, each with its version as its
    /// index. Also returns the first key of the next page, if there is one.
    pub(crate) fn list_as_events(
        &self,
        (database, prefix): (Database, &[u8]),
        first: &[u8],
    ) -> (Vec<Event>, Option<Bytes>) {
        let mut events = Vec::new();
        let mut bytes = 0;
        let keys = self.in_key_order(first).take_while(|(key, _)| key.starts_with(prefix));
        for (visited, (key, found)) in keys.enumerate() {
            let event = found.map(|found| {
                let key = key.to_bytes();
                let effect = effect_of(found.value);
                Event { index: found.version, database, key, effect }
            });
            bytes += event.as_ref().map_or(0, Event::bytes);
            if visited == PAGE_KEYS_MAX || bytes > PAGE_BYTES_MAX && !events.is_empty() {
                return (events, Some(key.to_bytes()));
            }
            events.extend(event);
        }
        (events, None)
    }
}
