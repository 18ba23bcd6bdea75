//! A server's first keys and values, as a report shows them.
//!
//! The viewer's own thread copies them between two batches of the applier, so the applier has no
//! code for it. The copy is bounded, all viewers share it, and it becomes text outside the lock.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::config::limits::REPORT_INTERVAL_MS_MIN;
use crate::kv::StateMachine;
use crate::kv::preview::{Excerpt, PreviewedValue};
use crate::protocol::acl::Rights;

const REPORT_KEYS_MAX: usize = 32;

/// The bytes that it shows of each key and each value.
const REPORT_KEY_BYTES_MAX: usize = 64;

/// How long a report waits for the applier to finish a batch.
const REPORT_STORE_LOCK_MS_MAX: u64 = 10;

/// `StoreView` in `web/shared/types.js`.
#[derive(Clone, Serialize, Deserialize)]
pub struct StoreView {
    /// The last entry that the keys reflect.
    applied_index: u64,
    /// All keys of database 0. INFO shows this number to every viewer.
    key_count: usize,
    /// No key lies beyond the limit of `keys`.
    is_complete: bool,
    /// The viewer may not read all keys.
    is_filtered: bool,
    keys: Vec<KeyView>,
}

#[derive(Clone, Serialize, Deserialize)]
struct KeyView {
    key: String,
    /// `key` is neither cut nor escaped, so it can be matched against a user's patterns.
    is_exact: bool,
    /// What TYPE returns.
    kind: String,
    /// Empty for a collection.
    value: String,
}

/// What is copied under the state machine's lock.
pub struct StoreCapture {
    applied_index: u64,
    key_count: usize,
    pairs: Vec<(Excerpt, PreviewedValue)>,
}

/// The latest view, and when a newer one was last attempted.
#[derive(Default)]
pub struct LatestStore(Mutex<(Option<StoreView>, Option<Instant>)>);

impl StoreCapture {
    pub fn of(machine: &Mutex<StateMachine>) -> Option<StoreCapture> {
        let machine = machine.try_lock_for(Duration::from_millis(REPORT_STORE_LOCK_MS_MAX))?;
        let pairs = machine.preview(REPORT_KEYS_MAX, REPORT_KEY_BYTES_MAX);
        let (applied_index, key_count) = (machine.applied_index(), machine.store().len());
        Some(StoreCapture { applied_index, key_count, pairs })
    }
}

impl LatestStore {
    /// Calls `capture` unless the last call is recent. If it fails, the earlier view remains.
    pub fn get(&self, capture: impl FnOnce() -> Option<StoreCapture>) -> Option<StoreView> {
        let (view, attempted_at) = &mut *self.0.lock();
        let interval = Duration::from_millis(REPORT_INTERVAL_MS_MIN / 2);
        if attempted_at.is_none_or(|at| at.elapsed() >= interval) {
            *view = capture().map(StoreView::of).or(view.take());
            *attempted_at = Some(Instant::now());
        }
        view.clone()
    }
}

impl StoreView {
    fn of(StoreCapture { applied_index, key_count, pairs }: StoreCapture) -> StoreView {
        let view = |(key, value): &(Excerpt, PreviewedValue)| {
            let (kind, value) = match value {
                PreviewedValue::String(string) => ("string", text(string)),
                PreviewedValue::Collection(kind) => (*kind, String::new()),
            };
            let is_exact = !key.is_cut && str::from_utf8(&key.start).is_ok();
            KeyView { key: text(key), is_exact, kind: kind.to_owned(), value }
        };
        let (keys, is_complete) = (pairs.iter().map(view).collect(), pairs.len() >= key_count);
        StoreView { applied_index, key_count, is_complete, is_filtered: false, keys }
    }

    /// What a user could also learn with SCAN and GET.
    pub fn for_user(mut self, rights: &Rights) -> Option<StoreView> {
        if !rights.may_read_all_keys() {
            self.keys.retain(|it| it.is_exact && rights.may_read_key(it.key.as_bytes()));
            self.is_filtered = true;
        }
        rights.may_browse_keys().then_some(self)
    }

    /// Whether a peer's view respects the limits. An escaped byte takes four characters.
    pub fn is_bounded(&self) -> bool {
        let mut texts = self.keys.iter().flat_map(|it| [&it.key, &it.kind, &it.value]);
        self.keys.len() <= REPORT_KEYS_MAX
            && texts.all(|text| text.len() <= 4 * REPORT_KEY_BYTES_MAX + '…'.len_utf8())
    }
}

/// Bytes that are not UTF-8 are written as `\xff`.
fn text(Excerpt { start, is_cut }: &Excerpt) -> String {
    let chunks = start.utf8_chunks();
    let text: String =
        chunks.map(|it| format!("{}{}", it.valid(), it.invalid().escape_ascii())).collect();
    if *is_cut { text + "…" } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capture(applied_index: u64, keys: usize, bytes: usize) -> StoreCapture {
        let excerpt = || Excerpt { start: vec![0xff; bytes], is_cut: true };
        let pairs = (0..keys).map(|_| (excerpt(), PreviewedValue::String(excerpt()))).collect();
        StoreCapture { applied_index, key_count: keys, pairs }
    }

    #[test]
    fn the_largest_view_is_accepted_from_a_peer_and_a_larger_one_is_not() {
        let is_bounded = |keys, bytes| StoreView::of(capture(1, keys, bytes)).is_bounded();
        assert!(is_bounded(REPORT_KEYS_MAX, REPORT_KEY_BYTES_MAX));
        assert!(!is_bounded(REPORT_KEYS_MAX + 1, 1) && !is_bounded(1, REPORT_KEY_BYTES_MAX + 1));
    }

    #[test]
    fn viewers_share_a_capture_and_a_busy_applier_leaves_the_earlier_one() {
        let latest = LatestStore::default();
        let index = |capture| latest.get(|| capture).map(|view| view.applied_index);
        assert_eq!(index(Some(capture(1, 0, 0))), Some(1));
        latest.0.lock().1 = Some(Instant::now() + Duration::from_secs(3600));
        assert_eq!(index(Some(capture(2, 0, 0))), Some(1));
        latest.0.lock().1 = None;
        assert_eq!(index(None), Some(1));
        latest.0.lock().1 = None;
        assert_eq!(index(Some(capture(3, 0, 0))), Some(3));
    }
}
