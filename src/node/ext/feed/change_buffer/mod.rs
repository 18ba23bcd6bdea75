//! The most recent changes to the store, for clients that watch it with FEED.
//!
//! The applier appends changes, and each subscriber reads at its own pace. Nothing is queued per
//! subscriber: a slow one only falls behind, and gets an error once a change that it wants has been
//! dropped. Subscribers are grouped by database and prefix, so that a write costs nothing for those
//! that it does not concern. A flush or a swap of too many keys to list is a *gap*, which ends
//! every feed of its database that reaches it.
//!
//! A change is kept about as long as its entry stays in the in-memory log, whose memory the value
//! shares, and a little longer if a subscriber has yet to read it. Its pool also limits the buffer.
//!
//! Everything that a subscriber is told comes from `read_if`, under one lock. That is why a report
//! of its progress can never overtake a change.

mod queue;
mod versions;

use std::collections::{BTreeSet, HashMap};

use thiserror::Error;

use self::queue::{EventQueue, Queued};
use self::versions::StringVersions;
use crate::config::limits::DATABASES;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::store::{Effect, Event};
use crate::locks::Mutex;
use crate::node::prefix_map::{PrefixMap, for_each_match};
use crate::node::services::memory::shares::PoolLimit;
use crate::server::Unhealthy;
use crate::server::gateway::ClientId;

/// Changes scanned in one read. Bounds how long a subscriber can block the applier.
const SCANNED_MAX: usize = 1000;

/// Bytes returned by one read, unless a single change is larger.
const READ_BYTES_MAX: usize = 256 * 1024;

/// Compacted changes dropped at once, or two per new change if that is more. Bounds the pause for
/// the applier and the ticker.
const DROPPED_MAX: usize = 4096;

/// For how long compacted changes are kept for subscribers that lag behind. That must end, because
/// a change keeps its whole entry alive, which is not counted.
const UNREAD_TICKS_MAX: u64 = 500;

/// A tick that cannot get the lock within this time is skipped.
const TICK_WAIT_MAX: std::time::Duration = std::time::Duration::from_millis(2);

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

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// Matching changes in log order. May be empty even if the subscriber has not caught up.
    pub changes: Vec<Event>,
    /// There is nothing more to read until `append`, `reset` or `tick` returns this subscriber.
    pub is_caught_up: bool,
    /// There are changes, but the subscriber has no memory for them. They remain to be read.
    pub is_postponed: bool,
    /// With this page, the subscriber has read all of its changes before this log index.
    pub resume_from: u64,
    /// The subscriber has asked to be told `resume_from` periodically, and is due to be told.
    pub is_progress_due: bool,
    /// Why this is the last page.
    pub end: Option<Unhealthy>,
}

/// Recent changes in log order, and their subscribers.
pub struct ChangeBuffer {
    state: Mutex<State>,
    limit: PoolLimit,
}

#[derive(Default)]
struct State {
    changes: EventQueue,
    versions: StringVersions,
    /// The position of the oldest change. Positions count all changes, including dropped ones.
    start: u64,
    /// The size of `changes`, without `versions`.
    bytes: usize,
    /// All changes from this log index to `applied_index` are in `changes`.
    complete_from: u64,
    applied_index: u64,
    subscribers: HashMap<ClientId, Subscriber>,
    groups: [PrefixMap<Group>; DATABASES],
    /// The server's trouble, as of the last tick.
    unhealthy: Option<Unhealthy>,
    now_ticks: u64,
    /// The position from which compacted changes are kept, because they may be unread.
    first_unread: Option<u64>,
    /// For how many ticks that has been necessary.
    unread_ticks: u64,
    /// The last change was dropped for lack of memory.
    has_overflowed: bool,
    /// Each [`Progress::due_at`] that has not passed.
    progress_timers: BTreeSet<(u64, ClientId)>,
}

struct Subscriber {
    database: Database,
    prefix: Vec<u8>,
    /// The first log index to report. It may not have been applied here yet.
    from: u64,
    /// Where to read next; `None` while the subscriber is in [`Group::caught_up`].
    position: Option<u64>,
    progress: Option<Progress>,
}

/// When a subscriber gets its periodic progress report.
struct Progress {
    interval_ticks: u64,
    due_at: u64,
}

#[derive(Default)]
struct Group {
    subscribers: usize,
    caught_up: BTreeSet<ClientId>,
    /// No change from this position on matches the prefix.
    matches_end: u64,
    /// The position and log index of the last matching change that was dropped.
    last_dropped: Option<(u64, u64)>,
}

impl ChangeBuffer {
    /// An empty buffer for a store that has applied the log up to `applied_index`.
    pub fn new(applied_index: u64, limit: impl Into<PoolLimit>) -> ChangeBuffer {
        let state = State { complete_from: applied_index + 1, applied_index, ..State::default() };
        ChangeBuffer { state: Mutex::new(state), limit: limit.into() }
    }

    /// Appends the changes of the entries up to `applied_index`, and drops old ones whose entries
    /// have been compacted. Returns the subscribers that had caught up and have something to read.
    pub fn append(
        &self,
        changes: Vec<Event>,
        applied_index: u64,
        compacted_index: u64,
    ) -> Vec<ClientId> {
        let dropped_max = DROPPED_MAX.max(2 * changes.len());
        let mut woken = Vec::new();
        let mut state = self.state.lock();
        for mut change in changes {
            if let Effect::Patched(value) = &mut change.effect
                && let Some(value) = value.take()
            {
                let position = state.end();
                state.versions.push(position, value);
            }
            state.wake_matching(Queued::from(&change), &mut woken);
            state.bytes += weight(change.bytes());
            state.changes.push(change);
        }
        state.applied_index = applied_index;
        state.drop_old(compacted_index, dropped_max, &self.limit);
        woken
    }

    /// Drops old changes like `append`, which an idle server never calls. Never waits.
    pub fn drop_compacted(&self, compacted_index: u64) {
        if let Some(mut state) = self.state.try_lock() {
            state.find_unread(compacted_index);
            state.drop_old(compacted_index, DROPPED_MAX, &self.limit);
        }
    }

    pub fn bytes(&self) -> usize {
        let state = self.state.lock();
        state.bytes + state.versions.bytes
    }

    /// The index up to which the changes have been appended.
    pub fn applied_index(&self) -> u64 {
        self.state.lock().applied_index
    }

    /// The changes up to `applied_index` are unknown, as after a snapshot has replaced the store.
    /// Returns all subscribers. The next read fails for those that wanted any of these changes.
    pub fn reset(&self, applied_index: u64) -> Vec<ClientId> {
        let mut state = self.state.lock();
        // The unknown changes count as one dropped change that matches every prefix.
        let end = state.end();
        state.start = end + 1;
        (state.changes, state.versions) = Default::default();
        state.bytes = 0;
        state.complete_from = applied_index + 1;
        state.applied_index = applied_index;
        for group in state.groups.iter_mut().flat_map(|groups| groups.values_mut()) {
            group.caught_up.clear();
            group.last_dropped = Some((end, applied_index));
        }
        state.subscribers.values_mut().for_each(|subscriber| subscriber.position = Some(end));
        state.subscribers.keys().copied().collect()
    }

    /// Advances time by one tick, and takes the server's health. Returns the subscribers that have
    /// a progress report to read, or their last page.
    pub fn tick(&self, health: Result<(), Unhealthy>) -> Vec<ClientId> {
        // Appending the changes of a large entry takes long, and heartbeats must not wait for it.
        let Some(mut state) = self.state.try_lock_for(TICK_WAIT_MAX) else { return Vec::new() };
        state.now_ticks += 1;
        let mut woken = Vec::new();
        while state.progress_timers.first().is_some_and(|(at, _)| *at <= state.now_ticks) {
            woken.extend(state.progress_timers.pop_first().map(|(_, client)| client));
        }
        let was_healthy = std::mem::replace(&mut state.unhealthy, health.err()).is_none();
        if was_healthy && health.is_err() {
            return state.subscribers.keys().copied().collect();
        }
        woken
    }

    /// The server's health as of the last tick. A subscription ends at once unless it is good.
    pub fn health(&self) -> Result<(), Unhealthy> {
        self.state.lock().unhealthy.map_or(Ok(()), Err)
    }

    /// Subscribes to the changes of the database's keys that start with `prefix`, from log index
    /// `from` on, and optionally to a progress report every `progress_ticks`.
    pub fn subscribe(
        &self,
        client: ClientId,
        (database, prefix): (Database, &[u8]),
        from: u64,
        progress_ticks: Option<u64>,
    ) -> Result<(), Gone> {
        let mut state = self.state.lock();
        if from < state.complete_from {
            return Err(Gone { complete_from: state.complete_from });
        }
        let skipped = state.changes.count_before(from) as u64;
        let position = Some(state.start + skipped);
        let matches_end = state.end();
        let group = state.groups[position_of(database)].entry(prefix.to_vec());
        group.or_insert_with(|| Group { matches_end, ..Group::default() }).subscribers += 1;
        let progress = progress_ticks.map(|interval_ticks| Progress {
            interval_ticks,
            due_at: state.now_ticks + interval_ticks,
        });
        state.progress_timers.extend(progress.iter().map(|progress| (progress.due_at, client)));
        let subscriber = Subscriber { database, prefix: prefix.to_vec(), from, position, progress };
        state.subscribers.insert(client, subscriber);
        Ok(())
    }

    /// Ends the client's subscription, if it has one.
    pub fn unsubscribe(&self, client: ClientId) {
        let mut state = self.state.lock();
        let Some(Subscriber { database, prefix, progress, .. }) = state.subscribers.remove(&client)
        else {
            return;
        };
        if let Some(progress) = progress {
            state.progress_timers.remove(&(progress.due_at, client));
        }
        let groups = &mut state.groups[position_of(database)];
        let group = groups.get_mut(&prefix).expect("a subscriber has its group");
        group.caught_up.remove(&client);
        group.subscribers -= 1;
        if group.subscribers == 0 {
            groups.remove(&prefix);
        }
    }

    /// [`read_if`](Self::read_if) with unlimited memory.
    #[cfg(test)]
    pub fn read(&self, client: ClientId) -> Result<Page, Gone> {
        self.read_if(client, |_| true)
    }

    /// Reads the subscriber's next changes, if it `has_memory` for their size in bytes. Its
    /// progress and its end are reported either way. Never waits.
    pub fn read_if(
        &self,
        client: ClientId,
        has_memory: impl FnOnce(usize) -> bool,
    ) -> Result<Page, Gone> {
        let page = self.state.lock().read(client, has_memory);
        if page.is_err() && self.state.lock().has_overflowed {
            self.limit.report_full();
        }
        let mut page = page?;
        // Copy, or a slow client would keep whole log entries alive after their compaction.
        for change in &mut page.changes {
            change.key = Bytes::from(&change.key[..]);
            if let Effect::String(value) = &mut change.effect {
                *value = Bytes::from(&value[..]);
            }
            change.join_string();
        }
        Ok(page)
    }
}

impl State {
    fn end(&self) -> u64 {
        self.start + self.changes.len() as u64
    }

    /// Points the caught-up subscribers of a change at it. It is about to be appended.
    fn wake_matching(&mut self, change: Queued<'_>, woken: &mut Vec<ClientId>) {
        let position = self.end();
        for_each_concerned(&mut self.groups, change, |group| {
            group.matches_end = position + 1;
            for client in std::mem::take(&mut group.caught_up) {
                let subscriber = self.subscribers.get_mut(&client).expect("it is subscribed");
                subscriber.position = Some(position);
                woken.push(client);
            }
        });
    }

    /// Whether the oldest change must go. One that is too large for the buffer stays for the
    /// subscribers until the later ones fill it, or a small server could feed no long value.
    fn is_over(&self, bytes_max: usize, oldest_bytes: usize) -> bool {
        let is_spared = oldest_bytes > bytes_max / 2 && !self.subscribers.is_empty();
        self.bytes + self.versions.bytes - if is_spared { oldest_bytes } else { 0 } > bytes_max
    }

    /// Looks at every subscriber, so it runs only once per tick.
    fn find_unread(&mut self, compacted_index: u64) {
        let has_compacted = self.changes.front().is_some_and(|it| it.index <= compacted_index);
        if !has_compacted && self.first_unread.is_some() {
            return;
        }
        // A subscriber whose position has been dropped may have stopped reading for good.
        let positions = self.subscribers.values().map(|it| it.position.unwrap_or(self.end()));
        let first = positions.filter(|position| *position >= self.start).min();
        let compacted = || self.changes.count_before(compacted_index + 1) as u64;
        let is_lagging = first.is_some_and(|first| first - self.start < compacted());
        self.unread_ticks = if is_lagging { self.unread_ticks + 1 } else { 0 };
        self.first_unread = first.filter(|_| self.unread_ticks <= UNREAD_TICKS_MAX);
    }

    fn drop_old(&mut self, compacted_index: u64, dropped_max: usize, limit: &PoolLimit) {
        let bytes_max = limit.bytes_max(self.bytes + self.versions.bytes);
        let first_unread = self.first_unread.filter(|_| !limit.is_memory_short());
        let read = first_unread.map_or(u64::MAX, |first| first.saturating_sub(self.start));
        let dropped_max = dropped_max.min(read as usize);
        if self.versions.bytes > 0 {
            // Long strings are dropped before other changes, but may keep half of the space.
            self.versions.trim(self.start, bytes_max.saturating_sub(self.bytes).max(bytes_max / 2));
        }
        let mut dropped = 0;
        while let Some(oldest) = self.changes.front()
            && (oldest.index <= compacted_index && dropped < dropped_max
                || self.is_over(bytes_max, weight(oldest.bytes())))
        {
            if dropped % PREFETCHED_CHANGES == 0 {
                Bytes::prefetch_ref_counts(
                    self.changes.next_shared_values().take(PREFETCHED_CHANGES),
                );
            }
            let last_dropped = Some((self.start, oldest.index));
            for_each_concerned(&mut self.groups, oldest, |it| it.last_dropped = last_dropped);
            self.bytes -= weight(oldest.bytes());
            self.complete_from = oldest.index + 1;
            self.changes.drop_front();
            self.start += 1;
            if self.versions.bytes > 0 {
                self.versions.trim(self.start, bytes_max);
            }
            dropped += 1;
        }
        if dropped > 0 {
            self.has_overflowed = dropped > dropped_max || self.complete_from > compacted_index + 1;
        }
    }

    fn read(
        &mut self,
        client: ClientId,
        has_memory: impl FnOnce(usize) -> bool,
    ) -> Result<Page, Gone> {
        let mut page = self.read_changes(client, has_memory)?;
        page.end = self.unhealthy.filter(|_| page.is_caught_up || page.is_postponed);
        let progress = self.subscribers.get_mut(&client).and_then(|it| it.progress.as_mut());
        if let Some(progress) = progress
            && (progress.due_at <= self.now_ticks || page.end.is_some())
        {
            // Restarted here and not in `tick`, so that reports do not pile up for a slow reader.
            self.progress_timers.remove(&(progress.due_at, client));
            progress.due_at = self.now_ticks + progress.interval_ticks;
            self.progress_timers.insert((progress.due_at, client));
            page.is_progress_due = true;
        }
        Ok(page)
    }

    fn read_changes(
        &mut self,
        client: ClientId,
        has_memory: impl FnOnce(usize) -> bool,
    ) -> Result<Page, Gone> {
        let mut page = Page { is_caught_up: true, ..Page::default() };
        let Some(subscriber) = self.subscribers.get_mut(&client) else { return Ok(page) };
        let Subscriber { database, ref prefix, from, .. } = *subscriber;
        page.resume_from = from.max(self.applied_index + 1);
        let Some(position) = subscriber.position else { return Ok(page) };
        let group =
            self.groups[position_of(database)].get_mut(prefix).expect("a subscriber has its group");
        if group.last_dropped.is_some_and(|(at, index)| at >= position && index >= from) {
            return Err(Gone { complete_from: self.complete_from });
        }

        let first = position.max(self.start);
        let skipped = usize::try_from(first - self.start).expect("a position is at most the end");
        let unread = (first..group.matches_end).zip(self.changes.iter_from(skipped));
        let mut bytes = 0;
        let mut next_position = None;
        for (scanned, (position, change)) in unread.enumerate() {
            let is_covered = change.index >= from && change.database == database;
            let is_wanted = is_covered && change.key.starts_with(prefix);
            let version = (is_wanted && change.is_patched()).then(|| self.versions.get(position));
            let is_gap = is_covered && change.is_gap() || matches!(version, Some(None));
            if is_gap && bytes == 0 {
                return Err(Gone { complete_from: change.index + 1 });
            }
            let version_bytes = version.flatten().map_or(0, |value| value.len());
            let more_bytes = if is_wanted { weight(change.bytes() + version_bytes) } else { 0 };
            if is_gap || scanned == SCANNED_MAX || bytes > 0 && bytes + more_bytes > READ_BYTES_MAX
            {
                page.is_caught_up = false;
                page.resume_from = from.max(change.index);
                next_position = Some(position);
                break;
            }
            if is_wanted {
                let mut event = change.to_event();
                if let Some(value) = version {
                    event.effect = Effect::Patched(value.cloned());
                }
                page.changes.push(event);
                bytes += more_bytes;
            }
        }
        if let Some(Event { index, .. }) = page.changes.first()
            && !has_memory(bytes)
        {
            return Ok(Page { is_postponed: true, resume_from: *index, ..Page::default() });
        }
        subscriber.position = next_position;
        if page.is_caught_up {
            group.caught_up.insert(client);
        }
        Ok(page)
    }
}

fn position_of(database: Database) -> usize {
    database.number().into()
}

fn for_each_concerned(
    groups: &mut [PrefixMap<Group>],
    change: Queued<'_>,
    visit: impl FnMut(&mut Group),
) {
    let groups = &mut groups[position_of(change.database)];
    match change.is_gap() {
        _ if groups.is_empty() => {}
        true => groups.values_mut().for_each(visit),
        false => for_each_match(groups, change.key, visit),
    }
}

/// What a change with a key and value of this size counts against the limits.
pub(super) fn weight(bytes: usize) -> usize {
    OVERHEAD_BYTES + bytes
}

#[cfg(test)]
mod database_tests;
#[cfg(test)]
mod progress_tests;
#[cfg(test)]
mod tests;
