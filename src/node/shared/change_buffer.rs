//! The most recent changes to the store, for clients that watch it with FEED.
//!
//! The applier appends changes, and each subscriber reads at its own pace. Nothing is queued per
//! subscriber: a slow one only falls behind, and gets an error once its next change has been
//! dropped. A subscriber that has caught up is indexed by its prefix, so that a write costs
//! nothing for the subscribers that it does not concern.
//!
//! A change is kept about as long as its entry stays in the in-memory log, whose memory the value
//! shares. There is also a limit in bytes.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use parking_lot::Mutex;
use thiserror::Error;

use crate::gateway::ClientId;
use crate::kv::command::{Bytes, Change};

/// Changes scanned in one read. Bounds how long a subscriber can block the applier.
const SCANNED_MAX: usize = 1000;

/// Bytes returned by one read, unless a single change is larger.
const READ_BYTES_MAX: usize = 256 * 1024;

/// Compacted changes dropped in one append, or two per new change if that is more. Bounds the pause
/// for the applier.
const DROPPED_MAX: usize = 4096;

/// Changes whose memory is prefetched together before they are dropped.
const PREFETCHED_CHANGES: usize = 32;

/// The memory of a change beyond its key and value.
const OVERHEAD_BYTES: usize = 96;

/// The requested changes have been dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "changes before index {complete_from} are no longer kept here; read the keys, then FEED again"
)]
pub struct Gone {
    /// All changes from this log index on are still kept.
    pub complete_from: u64,
}

/// The result of one read.
#[derive(Debug, PartialEq, Eq)]
pub struct Page {
    /// Matching changes in log order. May be empty even if the subscriber has not caught up.
    pub changes: Vec<Change>,
    /// There is nothing more to read until `append` or `reset` returns this subscriber.
    pub is_caught_up: bool,
}

/// Recent changes in log order, and their subscribers.
pub struct ChangeBuffer {
    state: Mutex<State>,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    changes: VecDeque<Change>,
    /// The position of `changes[0]`. Positions count all changes, including dropped ones.
    start: u64,
    bytes: usize,
    /// All changes from this log index on are in `changes`.
    complete_from: u64,
    subscribers: HashMap<ClientId, Subscriber>,
    /// The subscribers that have caught up, by prefix length and then by prefix.
    caught_up: BTreeMap<usize, HashMap<Vec<u8>, BTreeSet<ClientId>>>,
}

struct Subscriber {
    prefix: Vec<u8>,
    /// The first log index to report. It may not have been applied here yet.
    from: u64,
    /// Where to read next; `None` while the subscriber is in `caught_up`.
    position: Option<u64>,
}

impl ChangeBuffer {
    /// An empty buffer for a store that has applied the log up to `applied_index`.
    pub fn new(applied_index: u64, bytes_max: usize) -> ChangeBuffer {
        let state = State { complete_from: applied_index + 1, ..State::default() };
        ChangeBuffer { state: Mutex::new(state), bytes_max }
    }

    /// Appends changes, and drops old ones whose entries have been compacted. Returns the
    /// subscribers that had caught up and now have something to read.
    pub fn append(&self, changes: Vec<Change>, compacted_index: u64) -> Vec<ClientId> {
        let dropped_max = DROPPED_MAX.max(2 * changes.len());
        let mut woken = Vec::new();
        let mut state = self.state.lock();
        for change in changes {
            state.wake_matching(&change.key, &mut woken);
            state.bytes += weight(&change);
            state.changes.push_back(change);
        }
        state.drop_old(compacted_index, dropped_max, self.bytes_max);
        woken
    }

    /// A snapshot has replaced the store, so the changes up to `applied_index` are unknown. Returns
    /// all subscribers; their next read fails.
    pub fn reset(&self, applied_index: u64) -> Vec<ClientId> {
        let mut state = self.state.lock();
        let end = state.end();
        state.start = end + 1; // even a subscriber at the end has missed changes
        state.changes.clear();
        state.bytes = 0;
        state.complete_from = applied_index + 1;
        state.caught_up.clear();
        state.subscribers.values_mut().for_each(|subscriber| subscriber.position = Some(end));
        state.subscribers.keys().copied().collect()
    }

    /// Subscribes to the changes of keys that start with `prefix`, from log index `from` on.
    pub fn subscribe(&self, client: ClientId, prefix: &[u8], from: u64) -> Result<(), Gone> {
        let mut state = self.state.lock();
        if from < state.complete_from {
            return Err(Gone { complete_from: state.complete_from });
        }
        let skipped = state.changes.partition_point(|change| change.index < from) as u64;
        let position = Some(state.start + skipped);
        state.subscribers.insert(client, Subscriber { prefix: prefix.to_vec(), from, position });
        Ok(())
    }

    /// Ends the client's subscription, if it has one.
    pub fn unsubscribe(&self, client: ClientId) {
        let mut state = self.state.lock();
        let Some(Subscriber { prefix, .. }) = state.subscribers.remove(&client) else { return };
        if let Some(prefixes) = state.caught_up.get_mut(&prefix.len())
            && let Some(clients) = prefixes.get_mut(&prefix)
        {
            clients.remove(&client);
            if clients.is_empty() {
                prefixes.remove(&prefix);
            }
        }
    }

    /// Reads the subscriber's next changes. Never waits.
    pub fn read(&self, client: ClientId) -> Result<Page, Gone> {
        let mut page = self.state.lock().read(client)?;
        // Copy, or a slow client would keep whole log entries alive after their compaction.
        for Change { key, value, .. } in &mut page.changes {
            *key = Bytes::from(&key[..]);
            *value = value.as_deref().map(Bytes::from);
        }
        Ok(page)
    }
}

impl State {
    fn end(&self) -> u64 {
        self.start + self.changes.len() as u64
    }

    /// Points the caught-up subscribers of `key` at the change that is about to be appended.
    fn wake_matching(&mut self, key: &[u8], woken: &mut Vec<ClientId>) {
        let position = Some(self.end());
        for (&length, prefixes) in self.caught_up.range_mut(..=key.len()) {
            for client in prefixes.remove(&key[..length]).into_iter().flatten() {
                self.subscribers.get_mut(&client).expect("it is subscribed").position = position;
                woken.push(client);
            }
        }
    }

    fn drop_old(&mut self, compacted_index: u64, dropped_max: usize, bytes_max: usize) {
        let mut dropped = 0;
        while let Some(oldest) = self.changes.front()
            && (oldest.index <= compacted_index && dropped < dropped_max || self.bytes > bytes_max)
        {
            if dropped % PREFETCHED_CHANGES == 0 {
                let next = self.changes.iter().take(PREFETCHED_CHANGES);
                Bytes::prefetch_ref_counts(next.filter_map(|change| change.value.as_ref()));
            }
            self.bytes -= weight(oldest);
            self.complete_from = oldest.index + 1;
            self.changes.pop_front();
            self.start += 1;
            dropped += 1;
        }
    }

    fn read(&mut self, client: ClientId) -> Result<Page, Gone> {
        let end = self.end();
        let subscriber = self.subscribers.get_mut(&client);
        let Some((mut position, subscriber)) = subscriber.and_then(|it| Some((it.position?, it)))
        else {
            return Ok(Page { changes: Vec::new(), is_caught_up: true });
        };
        let Subscriber { prefix, from, .. } = subscriber;
        let gone = Gone { complete_from: self.complete_from };
        let skipped = position.checked_sub(self.start).ok_or(gone)?;
        let skipped = usize::try_from(skipped).expect("a position is at most the end");
        let (mut changes, mut bytes) = (Vec::new(), 0);
        for change in self.changes.range(skipped..).take(SCANNED_MAX) {
            if change.index >= *from && change.key.starts_with(prefix) {
                bytes += weight(change);
                if bytes > READ_BYTES_MAX && !changes.is_empty() {
                    break;
                }
                changes.push(change.clone());
            }
            position += 1;
        }
        let is_caught_up = position == end;
        if is_caught_up {
            self.caught_up.retain(|_, prefixes| !prefixes.is_empty());
            let prefixes = self.caught_up.entry(prefix.len()).or_default();
            prefixes.entry(prefix.clone()).or_default().insert(client);
        }
        subscriber.position = (!is_caught_up).then_some(position);
        Ok(Page { changes, is_caught_up })
    }
}

fn weight(change: &Change) -> usize {
    OVERHEAD_BYTES + change.key.len() + change.value.as_ref().map_or(0, |value| value.len())
}

#[cfg(test)]
mod tests;
