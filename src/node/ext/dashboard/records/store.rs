//! The keys and values that a viewer has selected, as a report shows them.
//!
//! The viewer's own thread copies them between two batches of the applier, so the applier has no
//! code for it. The copy is bounded, and starts with a seek in the key order, so the size of the
//! store does not matter. The user's patterns are matched, and text is made, outside the lock.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::config::limits::REPORT_INTERVAL_MS_MIN;
use crate::kv::StateMachine;
use crate::kv::preview::PreviewedKey;
use crate::kv::shown::Shown;
use crate::locks::Mutex;
use crate::protocol::acl::Rights;

const REPORT_KEYS_MAX: usize = 32;

/// The bytes that it shows of each key and each value.
const REPORT_KEY_BYTES_MAX: usize = 64;

/// The bytes of a viewer's filter.
const REPORT_PREFIX_BYTES_MAX: usize = 128;

/// The different selections that a server keeps, and requests from a peer. They fit in an inquiry.
pub const REPORT_SELECTIONS_MAX: usize = 16;

/// A selection is forgotten when no viewer has asked for it for this long.
const REPORT_SELECTION_MS_MAX: u64 = 2000;

/// How long a report waits for the applier to finish a batch.
const REPORT_STORE_LOCK_MS_MAX: u64 = 10;

/// The keys that a viewer wants and may see. Viewers with equal selections share their views.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The start of the keys, in hexadecimal.
    pub prefix: String,
    /// The id and the revision of the user, so that no view outlasts a change of its rights.
    pub user: (u64, u64),
}

/// `StoreView` in `web/shared/types.js`.
#[derive(Clone, Serialize, Deserialize)]
pub struct StoreView {
    /// The last entry that the keys reflect.
    applied_index: u64,
    /// All keys of database 0. INFO shows this number to every viewer.
    key_count: usize,
    /// That of the selection.
    prefix: String,
    /// No selected key lies beyond the limit of `keys`.
    is_complete: bool,
    /// The viewer may not read all keys.
    is_filtered: bool,
    keys: Vec<KeyView>,
}

#[derive(Clone, Serialize, Deserialize)]
struct KeyView {
    key: String,
    /// What TYPE returns.
    kind: String,
    /// Empty for a collection.
    value: String,
    /// Set unless `value` shows all of the value. Servers apply the same entries, so copies with
    /// the same version are equal (State Machine Safety). A hash would reveal a short collection to
    /// a user who may run only GET.
    version: Option<u64>,
}

/// A value for each of the selections that viewers have asked for most recently.
#[derive(Default)]
pub struct Recent<T>(VecDeque<(Selection, Instant, T)>);

/// The latest views, and when a newer one was last attempted.
#[derive(Default)]
pub struct LatestStores(Mutex<Recent<(Option<StoreView>, Option<Instant>)>>);

impl Selection {
    pub fn new(prefix: &str, rights: &Rights) -> Selection {
        Selection { prefix: prefix.to_owned(), user: (rights.id(), rights.revision()) }
    }
}

/// `None` if `hex` is invalid or too long.
pub fn decode_prefix(hex: &str) -> Option<Vec<u8>> {
    let byte = |at: usize| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok();
    (hex.len() <= 2 * REPORT_PREFIX_BYTES_MAX)
        .then(|| (0..hex.len()).step_by(2).map(byte).collect())?
}

impl<T: Default> Recent<T> {
    /// Notes that a viewer asks for `selection`.
    pub fn touch(&mut self, selection: &Selection) -> &mut T {
        let known =
            self.0.iter().position(|it| it.0 == *selection).and_then(|at| self.0.remove(at));
        self.0.truncate(REPORT_SELECTIONS_MAX - 1);
        let value = known.map(|(.., value)| value).unwrap_or_default();
        self.0.push_front((selection.clone(), Instant::now(), value));
        &mut self.0[0].2
    }

    pub fn selections(&self) -> Vec<Selection> {
        let age_max = Duration::from_millis(REPORT_SELECTION_MS_MAX);
        self.0.iter().filter(|it| it.1.elapsed() < age_max).map(|it| it.0.clone()).collect()
    }
}

impl LatestStores {
    /// Calls `capture` unless the last call is recent. If it fails, the earlier view remains.
    pub fn get(
        &self,
        selection: &Selection,
        capture: impl FnOnce() -> Option<StoreView>,
    ) -> Option<StoreView> {
        let mut recent = self.0.lock();
        let (view, attempted_at) = recent.touch(selection);
        let interval = Duration::from_millis(REPORT_INTERVAL_MS_MIN / 2);
        if attempted_at.is_none_or(|at| at.elapsed() >= interval) {
            *view = capture().or(view.take());
            *attempted_at = Some(Instant::now());
        }
        view.clone()
    }
}

impl StoreView {
    /// The first keys that start with `prefix` and that the user may read.
    pub fn capture(machine: &Mutex<StateMachine>, prefix: &str, rights: &Rights) -> Option<Self> {
        let wanted = decode_prefix(prefix)?;
        let is_filtered = !rights.may_read_all_keys();
        // Seeking the filter among forbidden keys would reveal whether any of them starts with it.
        let mut prefixes = vec![&*wanted];
        if !rights.may_read_prefix(&wanted) {
            prefixes = rights.readable_prefixes();
            prefixes.retain(|it| it.starts_with(&wanted) || wanted.starts_with(it));
        }
        let machine = machine.try_lock_for(Duration::from_millis(REPORT_STORE_LOCK_MS_MAX))?;
        let (mut keys, is_complete) =
            machine.preview(&prefixes, REPORT_KEYS_MAX, REPORT_KEY_BYTES_MAX + 1);
        let applied_index = machine.applied_index();
        let key_count = machine.store().len();
        drop(machine);
        keys.retain(|it| it.key.starts_with(&wanted) && rights.may_read_key(&it.key));
        let prefix = prefix.to_owned();
        let keys = keys.iter().map(KeyView::of).collect();
        Some(StoreView { applied_index, key_count, prefix, is_complete, is_filtered, keys })
    }

    /// Whether a peer's view respects the limits. An escaped byte takes four characters, and the
    /// rest is for the quotes, the length and the checksum.
    pub fn is_bounded(&self) -> bool {
        let texts = self.keys.iter().flat_map(|it| [&it.key, &it.kind, &it.value]);
        self.keys.len() <= REPORT_KEYS_MAX
            && texts.chain([&self.prefix]).all(|text| text.len() <= 5 * REPORT_KEY_BYTES_MAX)
    }
}

impl KeyView {
    fn of(PreviewedKey { key, kind, version, string }: &PreviewedKey) -> KeyView {
        let mut name = Shown::new(key, REPORT_KEY_BYTES_MAX).to_string();
        if key.len() > REPORT_KEY_BYTES_MAX {
            name += &format!(" #{:08x}", crc32fast::hash(key)); // long keys often start alike
        }
        let is_whole = string.as_ref().is_some_and(|(_, length)| *length <= REPORT_KEY_BYTES_MAX);
        let value = string.as_ref().map_or(String::new(), |(start, length)| {
            Shown::of_start(start, *length, REPORT_KEY_BYTES_MAX).to_string()
        });
        KeyView {
            key: name,
            kind: (*kind).to_owned(),
            value,
            version: (!is_whole).then_some(*version),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(applied_index: u64, keys: usize) -> StoreView {
        let key = vec![0xff; 1 << 16].into();
        let string = Some((vec![0xff; 65].into(), usize::MAX));
        let keys =
            vec![KeyView::of(&PreviewedKey { key, kind: "string", version: 1, string }); keys];
        let prefix = "ff".repeat(REPORT_PREFIX_BYTES_MAX);
        StoreView {
            applied_index,
            key_count: 0,
            prefix,
            is_complete: true,
            is_filtered: false,
            keys,
        }
    }

    fn selection(number: u64) -> Selection {
        Selection { prefix: String::new(), user: (number, 0) }
    }

    #[test]
    fn the_largest_view_is_accepted_from_a_peer_and_a_larger_one_is_not() {
        let mut largest = view(1, REPORT_KEYS_MAX);
        assert!(largest.is_bounded() && !view(1, REPORT_KEYS_MAX + 1).is_bounded());
        largest.keys[0].value += &"x".repeat(REPORT_KEY_BYTES_MAX);
        assert!(!largest.is_bounded());
    }

    #[test]
    fn viewers_share_a_capture_and_a_busy_applier_leaves_the_earlier_one() {
        let latest = LatestStores::default();
        let index = |user, view| latest.get(&selection(user), || view).map(|it| it.applied_index);
        let set_attempt = |at| latest.0.lock().touch(&selection(1)).1 = at;
        assert_eq!(index(1, Some(view(1, 0))), Some(1));
        set_attempt(Some(Instant::now() + Duration::from_secs(3600)));
        assert_eq!([index(1, Some(view(2, 0))), index(2, None)], [Some(1), None]);
        set_attempt(None);
        assert_eq!(index(1, None), Some(1));
        set_attempt(None);
        assert_eq!(index(1, Some(view(3, 0))), Some(3));
    }

    #[test]
    fn the_selection_that_was_asked_for_longest_ago_makes_way() {
        let mut recent = Recent::<()>::default();
        let limit = REPORT_SELECTIONS_MAX as u64;
        (0..limit).chain([0, limit]).for_each(|user| *recent.touch(&selection(user)));
        let users = Vec::from_iter(recent.0.iter().map(|it| it.0.user.0));
        assert_eq!(users, Vec::from_iter([limit, 0].into_iter().chain((2..limit).rev())));
    }
}
