//! The state machine: applies committed entries in order and runs queries.

use byteview::ByteView;

use super::cluster::{ClusterState, ClusterVersion, Control};
use super::command::{Change, Database, Event, Notifications, RequestId};
use super::dedup::{OnceTable, Sessions};
use super::digest::{Digest, Kind, Sum};
use super::request::encoding::{self, EntryBody, Header};
use super::scripting::ScriptLog;
use super::store::{Channels, Databases, EntryContext, ScriptTable, Store};
use super::user_entries::{self, apply_user_change};
use super::users::{Users, UsersError};
use crate::kv::reply::Reply;
use crate::limits::{EXPIRED_PER_CLOCK_ENTRY_MAX, EXPIRED_PER_ENTRY_MAX, RESTORE_INDEX_GAP};

/// The replicated state: equal on all servers after the same entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StateMachine {
    pub(super) databases: Databases,
    pub(super) sessions: Sessions,
    pub(super) once: OnceTable,
    pub(super) cluster: ClusterState,
    pub(super) users: Users,
    /// The index of the last entry applied; 0 before the first.
    pub(super) applied_index: u64,
    pub(super) script_log: ScriptLog,
}

/// The result of applying the command in one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Applied {
    /// The request that the entry carries. A [`Control`] entry has none, and all fields are zero.
    pub(crate) request: RequestId,
    /// The command's reply, or `None` if the entry was ignored because the request is a duplicate
    /// or was abandoned by its gateway. `None` is *not* a reply: whether the request executed was
    /// decided by another entry.
    pub(crate) reply: Option<Reply>,
}

impl StateMachine {
    /// Applies the write in the log entry at `index`. Appends the resulting events to `events`,
    /// including those of expired keys that the entry removes.
    ///
    /// # Panics
    ///
    /// If `index` is not the next index, or if `command` would not pass [`encoding::check`].
    /// Continuing would make this server diverge from the others.
    pub(crate) fn apply_command(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        command: &ByteView,
        events: &mut Vec<Event>,
    ) -> Applied {
        let (header, proposal) = match expect_decoded(index, encoding::decode(command)) {
            EntryBody::Proposal(header, proposal) => (header, proposal),
            EntryBody::Control(control) => {
                self.apply_leader_entry(index, timestamp_ms, Some(&control), events);
                let request = RequestId { server: 0, incarnation: 0, serial: 0 };
                return Applied { request, reply: None };
            }
            EntryBody::UserChange(Header { request, low_water_mark, revision }, change) => {
                let entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_ENTRY_MAX, events);
                let is_new = self.sessions.admit(request, low_water_mark);
                let at = (index, timestamp_ms);
                let apply =
                    || apply_user_change(&mut self.users, entry.version, at, revision, change);
                return Applied { request, reply: is_new.then(apply) };
            }
        };
        let Header { request, low_water_mark, revision } = header;
        let mut entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_ENTRY_MAX, events);
        let is_new = self.sessions.admit(request, low_water_mark);
        let reply = is_new.then(|| {
            if !self.users.allows_write(revision, timestamp_ms) {
                return UsersError::Revoked.into();
            }
            self.execute(&mut entry, revision, proposal)
        });
        Applied { request, reply }
    }

    /// Applies an entry without a command, such as a new leader's no-op or a clock entry.
    pub fn apply_noop(&mut self, index: u64, timestamp_ms: u64, changes: &mut Vec<Change>) {
        as_changes(changes, |events| self.apply_leader_entry(index, timestamp_ms, None, events));
    }

    /// Applies an entry that the leader has appended on its own behalf.
    pub fn apply_control(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        control: &Control,
        changes: &mut Vec<Change>,
    ) {
        let control = Some(control);
        as_changes(changes, |events| self.apply_leader_entry(index, timestamp_ms, control, events));
    }

    /// [`apply_control`](Self::apply_control) or [`apply_noop`](Self::apply_noop), with events.
    pub fn apply_leader_entry(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        control: Option<&Control>,
        events: &mut Vec<Event>,
    ) {
        let mut entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_CLOCK_ENTRY_MAX, events);
        let Some(control) = control else { return };
        if let Control::SetTimeOffset(offset_ms) = *control {
            self.databases.set_time_offset(&mut entry, offset_ms);
        }
        self.cluster.apply(index, control, self.sessions.iter().map(|(server, _)| server));
    }

    /// Prefetches the memory that the next GETs, of these keys, will read. Affects only speed.
    pub fn prefetch_gets<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        self.databases.first_mut().prefetch_gets(&collect_keys(keys));
    }

    /// Prefetches the memory that the SETs among the next commands will touch. Affects only speed.
    pub fn prefetch_sets<'a>(&mut self, commands: impl Iterator<Item = &'a [u8]>) {
        self.databases
            .first_mut()
            .prefetch_sets(&collect_keys(commands.filter_map(encoding::key_of_set)));
    }

    /// Log time: the highest timestamp applied.
    pub fn clock_ms(&self) -> u64 {
        self.store().clock_ms()
    }

    /// The earliest deadline of any key in memory, in log time. It is in the past while expired
    /// keys await removal.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.databases.next_deadline_ms()
    }

    /// The index of the last entry applied; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// The keys and values of database 0.
    pub fn store(&self) -> &Store {
        self.databases.first()
    }

    /// The keys and values of one database.
    pub fn database(&self, database: Database) -> &Store {
        self.databases.get(database)
    }

    /// Database 0 and those that have been written to, in ascending order.
    pub fn databases(&self) -> impl Iterator<Item = (Database, &Store)> {
        self.databases.iter()
    }

    /// The number of keys that exist, in all databases.
    pub fn key_count(&self) -> usize {
        self.databases().map(|(_, store)| store.len()).sum()
    }

    /// How many keys have expired since the state was created, or loaded from a snapshot.
    pub(crate) fn expirations(&self) -> u64 {
        self.databases().map(|(_, store)| store.expirations()).sum()
    }

    /// The stored scripts.
    pub(crate) fn scripts(&self) -> &ScriptTable {
        &self.databases.scripts
    }

    /// Takes the messages of `redis.log`, escaped, each with its level from 0 to 3.
    pub(crate) fn take_script_log(&mut self) -> Vec<(u8, String)> {
        self.script_log.take()
    }

    /// Which keyspace notifications are published.
    pub(crate) fn notifications(&self) -> Notifications {
        self.databases.notifications
    }

    /// The requests seen from each server.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// The cluster version, and the other facts about the cluster.
    pub fn cluster(&self) -> &ClusterState {
        &self.cluster
    }

    /// The subscriptions on all servers.
    pub(crate) fn channels(&self) -> &Channels {
        &self.databases.channels
    }

    /// The users and their rights.
    pub fn users(&self) -> &Users {
        &self.users
    }

    /// The users that this state will have after the given commands, each with its log index and
    /// timestamp. Those that are already applied are skipped. No write is executed.
    pub fn users_after<'a>(
        &self,
        commands: impl IntoIterator<Item = (u64, u64, &'a [u8])>,
    ) -> Users {
        let start = (self.users.clone(), self.sessions.clone(), self.cluster.version());
        let commands = commands.into_iter().filter(|(index, ..)| *index > self.applied_index);
        user_entries::replay(start, commands)
    }

    /// A hash of the state, for comparing servers at the same `applied_index`. It is maintained
    /// incrementally and cheap to read. It does not resist deliberate collisions.
    pub fn state_hash(&self) -> u64 {
        let data = self.channels().add_to_hash(self.databases.hash());
        let digest = Digest::of(Kind::State).number(self.applied_index).number(data);
        let digest = digest.number(self.once.hash()).number(self.sessions.hash());
        let digest = self.scripts().state_hash().map_or(digest, |hash| digest.number(hash));
        match self.cluster.version() {
            ClusterVersion::V1 => digest.value(),
            _ => {
                let digest = digest.number(self.cluster.hash()).number(self.users.hash());
                digest.number(self.cluster.roster().hash()).value()
            }
        }
    }

    /// Recomputes [`state_hash`](Self::state_hash) from every byte of the state, for tests and to
    /// detect memory corruption. Takes time proportional to the size of the state.
    pub fn recomputed_hash(&self) -> u64 {
        let pairs: Vec<Sum> = self.databases().map(|(_, store)| store.recomputed_sum()).collect();
        self.hash_with(&pairs)
    }

    /// Recomputes the hash, given the sum of the hashes of the pairs in each database.
    pub(super) fn hash_with(&self, pairs: &[Sum]) -> u64 {
        let mut copy = self.clone();
        copy.databases.recompute_sums(pairs);
        copy.once.recompute_sums();
        copy.sessions.recompute_sums();
        copy.users.recompute_sums();
        copy.state_hash()
    }

    /// Simulates a bit flip: the state no longer matches its hash.
    #[cfg(test)]
    pub fn damage(&mut self) {
        self.databases.first_mut().damage();
    }

    /// Turns a backup's state into the initial state of a new cluster. The ONCE table is kept, so
    /// clients can still retry safely, and so are the users. No server id is retired, the roster
    /// and the subscriptions are emptied, and two more things change.
    ///
    /// The sessions are cleared, because new servers count incarnations from 1 again. If the old
    /// server 1 had reached incarnation 5, every write of the new server 1 would look stale and be
    /// ignored, and its client would get UNKNOWN. No request of an old server can still arrive,
    /// because the two clusters never communicate.
    ///
    /// The applied index skips those that the old cluster may have used after the backup. Otherwise
    /// a client that saw version 1234 of a key in the old cluster could overwrite a different
    /// version 1234 with `SET … IFVER 1234`, and its `FEED … FROM 1234` would miss changes.
    pub fn reset_for_new_cluster_at(&mut self, index: u64) {
        assert!(index > self.applied_index, "a restored cluster reuses no index");
        self.sessions = Sessions::default();
        self.cluster.forget_servers();
        self.databases.channels = Channels::default();
        self.applied_index = index;
    }

    /// Like [`reset_for_new_cluster_at`](Self::reset_for_new_cluster_at), with a fixed gap. Two
    /// restores of one backup then use the same indexes, which
    /// [`restore_index`](super::restore_index) avoids.
    pub fn reset_for_new_cluster(&mut self) {
        self.reset_for_new_cluster_at(self.applied_index + RESTORE_INDEX_GAP);
    }

    /// Starts an entry: advances log time and removes expired keys, old tombstones and idle
    /// clients.
    pub(super) fn advance_to<'a>(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        expired_max: usize,
        events: &'a mut Vec<Event>,
    ) -> EntryContext<'a> {
        assert_eq!(index, self.applied_index + 1, "entries are applied in order, each once");
        self.applied_index = index;
        let mut entry = EntryContext::new(index, self.cluster.version(), events);
        self.databases.advance(&mut entry, timestamp_ms, expired_max);
        self.once.evict_idle(self.store().clock_ms(), entry.version);
        entry
    }
}

pub(super) fn as_changes<T>(
    changes: &mut Vec<Change>,
    apply: impl FnOnce(&mut Vec<Event>) -> T,
) -> T {
    let mut events = Vec::new();
    let applied = apply(&mut events);
    changes.extend(events.into_iter().filter_map(Event::into_change));
    applied
}

fn expect_decoded<T>(index: u64, decoded: Result<T, encoding::DecodeError>) -> T {
    decoded.unwrap_or_else(|error| {
        panic!("State Machine Safety: the committed entry {index} cannot be executed: {error}")
    })
}

/// Collects into a vector sized by the iterator's upper bound, to avoid regrowing on the hot path.
fn collect_keys<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Vec<&'a [u8]> {
    let mut all = Vec::with_capacity(keys.size_hint().1.unwrap_or(0));
    all.extend(keys);
    all
}
