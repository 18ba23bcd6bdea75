//! The state machine: applies committed entries in order.
//!
//! `StateMachine::apply_body` is the main job. Reads outside the log are in `reads.rs`.

use super::cluster::{ClusterState, ClusterVersion, Control, since};
use super::database::{Database, DatabaseSet};
use super::dedup::{OnceTable, Sessions};
use super::execution::{Exceeded, Execution};
use super::read_keys::ScriptReads;
use super::reply::Reply;
use super::request::encoding::{EntryBody, Header, version_1};
use super::request::{Action, Command, Proposal, RequestId, Statement};
use super::scripting::ScriptLog;
use super::store::leases::Author;
use super::store::{
    Channels, Databases, DefragmentCursor, EntryContext, Event, Garbage, HeldPops, Notifications,
    ScriptTable, Store,
};
use super::user_entries::{self, apply_user_change};
use super::users::{Users, UsersError};
use crate::config::limits::{EXPIRED_PER_CLOCK_ENTRY_MAX, EXPIRED_PER_ENTRY_MAX};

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
    /// Replaces the work beyond which a read is deferred. It is not replicated: the simulator
    /// lowers it, because its stores are small.
    pub(crate) query_work_max: Option<usize>,
}

/// The result of applying a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub(crate) request: RequestId,
    /// The command's reply, or `None` if the entry was ignored because the request is a duplicate
    /// or was abandoned by its gateway. `None` is *not* a reply: whether the request executed was
    /// decided by another entry.
    pub reply: Option<Reply>,
}

impl StateMachine {
    /// Applies the command in the log entry at `index`. Appends the resulting events to `events`,
    /// including those of expired keys that the entry removes. A control entry has no result.
    ///
    /// # Panics
    ///
    /// If `index` is not the next index. Continuing would make this server diverge from the others.
    pub fn apply_body(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        body: EntryBody,
        events: &mut Vec<Event>,
    ) -> Option<Applied> {
        let applied = match body {
            EntryBody::Proposal(header, proposal) => {
                self.apply_write((index, timestamp_ms), header, events, |machine, entry| {
                    machine.execute(entry, header.revision, proposal)
                })
            }
            EntryBody::Annotated(header, annotated) => {
                self.apply_write((index, timestamp_ms), header, events, |machine, entry| {
                    machine.execute_annotated(entry, header, *annotated)
                })
            }
            EntryBody::UserChange(Header { request, low_water_mark, revision }, change) => {
                let entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_ENTRY_MAX, events);
                let before = (self.databases.leases.waiters() > 0).then(|| self.users.clone());
                let reply = self.sessions.admit(request, low_water_mark).then(|| {
                    let at = (index, timestamp_ms);
                    apply_user_change(&mut self.users, entry.version, at, revision, change)
                });
                if let Some(before) = before {
                    self.recheck_lock_waiters(&before);
                }
                Applied { request, reply }
            }
            EntryBody::Control(control) => {
                self.apply_leader_entry(index, timestamp_ms, Some(&control), events);
                return None;
            }
        };
        self.finish_entry(events);
        Some(applied)
    }

    /// Calls `execute` unless the write is a duplicate, or its user's rights have been revoked.
    #[inline]
    fn apply_write(
        &mut self,
        (index, timestamp_ms): (u64, u64),
        Header { request, low_water_mark, revision }: Header,
        events: &mut Vec<Event>,
        execute: impl FnOnce(&mut StateMachine, &mut EntryContext<'_>) -> Reply,
    ) -> Applied {
        let mut entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_ENTRY_MAX, events);
        let reply = self.sessions.admit(request, low_water_mark).then(|| {
            if !self.users.allows_write(revision, timestamp_ms) {
                return UsersError::Revoked.into();
            }
            execute(self, &mut entry)
        });
        Applied { request, reply }
    }

    #[inline]
    fn finish_entry(&mut self, events: &mut Vec<Event>) {
        if self.databases.leases.waiters() > 0 {
            let index = self.visible_index();
            let version = self.cluster.version();
            self.databases.hand_over_locks(index, version, events);
        }
    }

    pub(super) fn author(&self, revision: u64) -> Author {
        let user = self.users.author_of(revision);
        let writes_all = user.key_patterns().iter().any(|it| it.write && *it.pattern == *b"*");
        let forbidden_databases = DatabaseSet::ALL.without(user.databases());
        let may_write_all_keys = writes_all && forbidden_databases.is_empty();
        Author { user_id: user.id(), may_write_all_keys, forbidden_databases }
    }

    /// `revision` is that of the user who has sent the proposal.
    pub(super) fn execute(
        &mut self,
        entry: &mut EntryContext<'_>,
        revision: u64,
        proposal: Proposal,
    ) -> Reply {
        if entry.version < since::PROPOSALS && !version_1::can_express(&proposal) {
            return Reply::error("ERR this command needs cluster version 6");
        }
        match proposal {
            Proposal::Single(statement) if !matches!(statement.action, Action::Script(_)) => {
                if matches!(statement.action, Action::Call(_)) {
                    entry.author = self.author(revision);
                }
                let executed = self.execute_statement(entry, statement);
                executed.unwrap_or_else(|exceeded| exceeded.refusal("command", entry))
            }
            proposal => self.execute_compound(entry, revision, proposal),
        }
    }

    /// Executes a statement that has an entry to itself, and is not a script.
    pub(super) fn execute_statement(
        &mut self,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Reply, Exceeded> {
        match statement.action {
            Action::Command(Command::Flush) => {
                Ok(self.databases.execute_flush(entry, statement.database))
            }
            Action::Command(command) if !needs_budget(&command, entry.version) => {
                Ok(self.databases.select(entry, statement.database).execute(entry, command))
            }
            _ => {
                entry.merge_events();
                Execution::new(entry, &self.databases).run(&mut self.databases, entry, statement)
            }
        }
    }

    /// Applies an entry that the leader has appended on its own behalf: a control entry or a no-op.
    pub fn apply_leader_entry(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        control: Option<&Control>,
        events: &mut Vec<Event>,
    ) {
        let mut entry = self.advance_to(index, timestamp_ms, EXPIRED_PER_CLOCK_ENTRY_MAX, events);
        match control {
            Some(&Control::SetTimeOffset(offset_ms)) => {
                self.databases.set_time_offset(&mut entry, offset_ms);
            }
            Some(&Control::LeaseTick { elected_at_ms }) => {
                self.databases.tick_leases(&mut entry, elected_at_ms);
            }
            _ => {}
        }
        let EntryContext { index, version, .. } = entry;
        self.finish_entry(events);
        let Some(control) = control else { return };
        self.cluster.apply(index, control, self.sessions.iter().map(|(server, _)| server));
        if matches!(control, Control::RecordBudgets(_) | Control::RecordLimits(_)) {
            self.adopt_limits();
            self.once.trim(version);
            self.databases.stores_mut().for_each(Store::trim_tombstones);
        }
    }

    /// Passes the members' smallest limits to the tables, so that no entry has to look them up.
    /// Must run whenever the members' records have changed. It removes nothing.
    pub(super) fn adopt_limits(&mut self) {
        let limits = self.cluster.member_budgets().smallest_limits();
        self.once.set_limit(limits.map(|it| it.once_bytes));
        self.databases.set_tombstone_limit(limits.map(|it| it.tombstone_bytes));
    }

    /// Prefetches the memory that the next GETs, of these keys, will read. Affects only speed.
    pub fn prefetch_gets<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        self.databases.first_mut().prefetch_gets(&collect_keys(keys));
    }

    /// Prefetches the memory that the next writes, to these keys, will touch.
    pub(crate) fn prefetch_set_keys<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        self.databases.first_mut().prefetch_sets(&collect_keys(keys));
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

    /// The applied index as clients see it. The store knows entries only by this index.
    pub(crate) fn visible_index(&self) -> u64 {
        self.applied_index + self.cluster.index_offset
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

    /// The sum of `Store::memory_bytes` over all databases, and the shared tables.
    pub fn memory_bytes(&self) -> u64 {
        self.databases.memory_bytes()
    }

    /// The memory of all that ONCE remembers.
    pub(crate) fn once_memory_bytes(&self) -> u64 {
        self.once.memory_bytes() as u64
    }

    /// See [`Databases::defragment`]. The state does not change.
    pub(crate) fn defragment(&mut self, cursor: &mut DefragmentCursor, bytes: usize) -> bool {
        self.databases.defragment(cursor, bytes)
    }

    /// The memory of the tombstones of all databases.
    pub(crate) fn tombstone_memory_bytes(&self) -> u64 {
        self.databases().map(|(_, store)| store.tombstones().memory_bytes()).sum()
    }

    /// Whether [`take_garbage`](Self::take_garbage) would return anything.
    pub(crate) fn has_garbage(&self) -> bool {
        self.databases.has_garbage()
    }

    /// How many keys have expired since the state was created, or loaded from a snapshot.
    pub(crate) fn expirations(&self) -> u64 {
        self.databases().map(|(_, store)| store.expirations()).sum()
    }

    /// How many of the last entry's changes, from the first on, are removals of expired keys.
    pub(crate) fn expired_by_last_entry(&self) -> usize {
        self.databases.expired_by_last_entry()
    }

    /// How many times a database has been flushed since the state was created or loaded.
    pub(crate) fn flushes(&self) -> u64 {
        self.databases.flushes()
    }

    /// Records the keys that scripts read, until [`take_script_reads`](Self::take_script_reads).
    pub(crate) fn record_script_reads(&mut self) {
        self.script_log.reads = Some(ScriptReads::default());
    }

    pub(crate) fn take_script_reads(&mut self) -> Option<ScriptReads> {
        self.script_log.reads.take()
    }

    /// The stored scripts.
    pub(crate) fn scripts(&self) -> &ScriptTable {
        &self.databases.scripts
    }

    /// The numbers of functions and of their libraries.
    pub(crate) fn function_counts(&self) -> [u64; 2] {
        let table = &self.databases.functions;
        [table.function_count() as u64, table.iter().len() as u64]
    }

    /// The code of each function library.
    pub(crate) fn libraries(&self) -> Vec<Vec<u8>> {
        self.databases.functions.iter().map(|library| library.text.to_vec()).collect()
    }

    /// Takes what scripts have left for the server's log.
    pub(crate) fn take_script_log(&mut self) -> ScriptLog {
        std::mem::take(&mut self.script_log)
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

    /// A copy of the held pops of each database that has any.
    pub(crate) fn held_pops(&self) -> Vec<HeldPops> {
        let tables = self.databases().map(|(_, store)| &store.held_pops);
        tables.filter(|table| !table.is_empty()).cloned().collect()
    }

    /// Whether any database has this key.
    pub(crate) fn has_key(&self, key: &[u8]) -> bool {
        self.databases().any(|(_, store)| store.find(key).is_some())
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

    /// A rough measure of the memory. It is equal on all servers, so a write may depend on it.
    pub(crate) fn nominal_bytes(&self) -> u64 {
        self.databases.nominal_bytes(self.cluster.version())
    }

    /// One database's part of the nominal size minus its memory, to convert a limit.
    pub(crate) fn nominal_excess_bytes_in(&self, database: Database) -> i64 {
        let memory_bytes = self.databases.get(database).memory_bytes();
        self.databases.nominal_bytes_in(database).wrapping_sub(memory_bytes).cast_signed()
    }

    /// Takes the large values that the last entry has removed. The next entry would free them.
    pub fn take_garbage(&mut self) -> Garbage {
        let mut garbage = Garbage::default();
        self.databases.stores_mut().for_each(|store| garbage.append(store.garbage()));
        garbage
    }

    /// Releases the parts of a view that writing it to a snapshot does not read, so that the live
    /// state need not copy them. The view is then of no other use.
    pub(crate) fn keep_only_for_snapshot(&mut self) {
        self.databases.stores_mut().for_each(Store::keep_only_for_snapshot);
    }

    /// Frees the state, except for the parts that would take long.
    pub fn into_garbage(mut self) -> Garbage {
        self.databases.stores_mut().for_each(Store::discard);
        self.take_garbage()
    }

    /// Turns a backup's state into the initial state of a new cluster. The ONCE table is kept, so
    /// clients can still retry safely, and so are the users. No server id is retired, the roster
    /// and the subscriptions are emptied, held pops return to their keys, and two more things
    /// change.
    ///
    /// The sessions are cleared, because new servers count incarnations from 1 again. If the old
    /// server 1 had reached incarnation 5, every write of the new server 1 would look stale and be
    /// ignored, and its client would get UNKNOWN. No request of an old server can still arrive,
    /// because the two clusters never communicate.
    ///
    /// The applied index skips those that the old cluster may have used after the backup. Otherwise
    /// a client that saw version 1234 of a key in the old cluster could overwrite a different
    /// version 1234 with `SET … IFVER 1234`, and its `FEED … FROM 1234` would miss changes.
    pub fn reset_for_new_cluster(&mut self, index: u64) {
        assert!(index > self.applied_index, "a restored cluster reuses no index");
        let version = self.cluster.version();
        let events = &mut Vec::new();
        let mut entry = EntryContext::new(self.visible_index(), version, events);
        self.databases.return_all_pops(&mut entry);
        self.databases.leases.reset_for_new_cluster(entry.index);
        self.sessions = Sessions::default();
        self.cluster.forget_servers();
        self.adopt_limits();
        self.databases.channels = Channels::default();
        self.applied_index = index;
    }

    /// Takes the jump of a restore out of the index offset, as far as possible. `before` is the
    /// visible index of the backup. Otherwise each restore of a restore would get further ahead of
    /// the clock, by which the first leader chooses the next offset.
    pub(crate) fn keep_visible_index(&mut self, before: u64) {
        self.cluster.index_offset = (before + 1).saturating_sub(self.applied_index);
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
        let mut entry = EntryContext::new(self.visible_index(), self.cluster.version(), events);
        entry.budget = self.cluster.entry_budget();
        self.databases.advance(&mut entry, timestamp_ms, expired_max);
        if !self.once.clients.is_empty() {
            self.once.evict_idle(self.store().clock_ms(), entry.version);
        }
        entry
    }
}

/// Collects into a vector sized by the iterator's upper bound, to avoid regrowing on the hot path.
fn collect_keys<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Vec<&'a [u8]> {
    let mut all = Vec::with_capacity(keys.size_hint().1.unwrap_or(0));
    all.extend(keys);
    all
}

/// Whether a command that has an entry to itself may allocate much more than its arguments.
fn needs_budget(command: &Command, version: ClusterVersion) -> bool {
    match command {
        Command::Append { .. } | Command::SetRange { .. } => version >= since::ENTRY_BUDGETS,
        _ => matches!(command, Command::Copy { .. }),
    }
}
