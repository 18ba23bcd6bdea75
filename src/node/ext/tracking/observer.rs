//! Follows the applier's tasks: records the reads of tracking clients, and invalidates the keys
//! that each entry changes.

use std::collections::{BTreeMap, VecDeque};

use super::Invalidator;
use super::connection::RequestTracking;
use crate::config::limits::{ENTRY_TRACKING_BYTES_MAX, TRACKED_KEY_OVERHEAD_BYTES};
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::store::{Effect, Event};
use crate::node::services::auth::users;
use crate::protocol::types::Invalidation;
use crate::raft::types::Index;
use crate::server::apply::{Observer, Task};
use crate::server::executed::Executed;
use crate::server::gateway::{ClientId, Slot};

/// The applier records at most this many keys for one request. A request that reads more
/// invalidates its client's whole cache instead.
const REQUEST_KEYS_MAX: usize = 10_000;

pub struct TrackingObserver<'a, 'node, O> {
    inner: O,
    invalidator: &'a mut Invalidator<'node>,
    /// The requests behind the entries that this server's clients have proposed.
    origins: BTreeMap<Index, (ClientId, Slot)>,
    /// The client of the current task, if it has turned tracking on.
    requester: Option<(ClientId, RequestTracking)>,
    /// The state machine's count of flushes before the current task, if that applies an entry.
    flushes_before: Option<u64>,
    is_restoring: bool,
    /// The number of keys that the current task has read.
    keys_read: usize,
}

impl<'a, 'node, O> TrackingObserver<'a, 'node, O> {
    pub(crate) fn new(
        inner: O,
        invalidator: &'a mut Invalidator<'node>,
        tasks: &VecDeque<Task>,
    ) -> Self {
        let origins = invalidator.node.server.read(|server| {
            let origins = tasks.iter().filter_map(|task| {
                let Task::Apply(committed) = task else { return None };
                let origin = server.gateway().origin_of_entry(&committed.entry)?;
                Some((committed.entry.id.index, origin))
            });
            origins.collect()
        });
        let requester = None;
        let flushes_before = None;
        let is_restoring = false;
        Self { inner, invalidator, origins, requester, flushes_before, is_restoring, keys_read: 0 }
    }

    fn begin_request(&self, task: &Task) -> Option<(ClientId, RequestTracking)> {
        let (id, slot) = match task {
            Task::Query(read) => (read.client, read.slot),
            Task::Apply(committed) => *self.origins.get(&committed.entry.id.index)?,
            Task::Restore(_) | Task::Freeze(_) => return None,
        };
        if !self.invalidator.node.tracking.update(|table| table.contains(id)) {
            return None;
        }
        let tracking = self.invalidator.node.clients.get(id)?.with_connection(|connection| {
            let may_wait_forever = connection.may_wait_forever(slot);
            connection.with_tracker(|it, view| it.begin_execution(slot, may_wait_forever, view))
        });
        Some((id, tracking?))
    }

    fn remember(&mut self, client: ClientId, key: &[u8]) {
        self.keys_read += 1;
        if self.keys_read > REQUEST_KEYS_MAX {
            return;
        }
        self.record_read(client, key);
    }

    fn record_read(&mut self, client: ClientId, key: &[u8]) {
        let evicted = self.invalidator.node.tracking.update(|table| table.remember(client, key));
        for (key, reader) in evicted {
            self.invalidator.invalidate(reader, Invalidation::Keys(vec![key]));
        }
    }

    /// Invalidates the keys that an entry has changed. The first `expired` events are expirations
    /// and not the client's own writes, so NOLOOP does not hide them.
    fn invalidate_changes(&mut self, events: &[Event], expired: usize) {
        let writer = self.requester.filter(|(_, it)| it.skips_own_writes).map(|(id, _)| id);
        let mut broadcasts = BTreeMap::<(ClientId, Database), Vec<Bytes>>::new();
        let mut bytes = 0;
        for (position, event) in events.iter().filter(|it| !it.is_message()).enumerate() {
            if event.effect == Effect::Gap || bytes > ENTRY_TRACKING_BYTES_MAX {
                return self.invalidator.invalidate_all();
            }
            // A copy, so that an unread invalidation does not keep the whole entry alive.
            let key = Bytes::from(&*event.key);
            let spared = writer.filter(|_| position >= expired);
            let readers = self.invalidator.node.tracking.update(|table| {
                table.for_each_listener(&key, |listener| {
                    if Some(listener) != spared {
                        bytes += TRACKED_KEY_OVERHEAD_BYTES + key.len();
                        broadcasts.entry((listener, event.database)).or_default().push(key.clone());
                    }
                });
                table.take_readers(&key, spared)
            });
            for reader in readers {
                let keys = Invalidation::Keys(vec![key.clone()]);
                if !self.invalidator.invalidate_in(reader, Some(event.database), keys) {
                    // It has read a key of this name in another database, and still caches that.
                    self.record_read(reader, &key);
                }
            }
        }
        for ((listener, database), keys) in broadcasts {
            self.invalidator.invalidate_in(listener, Some(database), Invalidation::Keys(keys));
        }
    }
}

impl<O: Observer> Observer for TrackingObserver<'_, '_, O> {
    fn before(&mut self, machine: &mut StateMachine, task: &Task) {
        self.inner.before(machine, task);
        self.flushes_before = matches!(task, Task::Apply(_)).then(|| machine.flushes());
        self.is_restoring = matches!(task, Task::Restore(_));
        self.requester = self.begin_request(task);
        if let Some((client, RequestTracking { remembers_reads: true, .. })) = self.requester {
            for statement in task.statements() {
                statement.action.for_each_read_key(|key| self.remember(client, key));
            }
            machine.record_script_reads();
        }
    }

    fn after(&mut self, machine: &mut StateMachine, executed: &Executed, events: &[Event]) {
        self.inner.after(machine, executed, events);
        // Record a script's reads before the entry's writes are invalidated below. If the script
        // has changed a key that it read, its client is then told that the value is outdated.
        if let Some(((client, _), reads)) = self.requester.zip(machine.take_script_reads()) {
            match reads.into_keys() {
                Some(keys) => keys.iter().for_each(|key| self.remember(client, key)),
                None => self.invalidator.invalidate(client, Invalidation::All),
            }
        }
        if std::mem::take(&mut self.keys_read) > REQUEST_KEYS_MAX
            && let Some((client, _)) = self.requester
        {
            self.invalidator.invalidate(client, Invalidation::All);
        }
        if self.is_restoring {
            users::publish(self.invalidator.node, machine);
            return self.invalidator.invalidate_all();
        }
        let Some(flushes_before) = self.flushes_before else { return };
        // Publish changed rights now, so that the invalidations of the next entry do not reveal key
        // names to a user who has just lost access to them.
        if executed.users_changed_at == Some(Index(machine.applied_index())) {
            users::publish(self.invalidator.node, machine);
        }
        if machine.flushes() == flushes_before {
            // A handover writes the lock's key for another client, so NOLOOP must not hide it.
            if machine.uses_leases() && machine.lock_results().next().is_some() {
                self.requester = None;
            }
            self.invalidate_changes(events, machine.expired_by_last_entry());
        } else {
            self.invalidator.invalidate_all();
        }
    }

    fn now_us(&self) -> u64 {
        self.inner.now_us()
    }
}
