//! MULTI and WATCH: the commands and watched keys that a connection accumulates until EXEC.
//!
//! Nothing is executed before EXEC, which turns the transaction into a single log entry. That entry
//! includes what WATCH observed, so every server makes the same decision when it applies the entry:
//! if a watched key has been written since, none of the commands is executed.

use std::collections::BTreeMap;

use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Query, Statement, Watch};
use crate::protocol::commands::Invocation;
use crate::protocol::commands::SessionCommand::Select;
use crate::protocol::commands::permission::CommandId;
use crate::protocol::types::{InvalidRequest, Limits, TransactionError};

/// Memory overhead of a queued command or a watched key.
const OVERHEAD_BYTES: usize = 64;

/// The size of one place in the queue.
const SLOT_BYTES: usize = size_of::<Statement>() + size_of::<CommandId>();

/// A hint for TOOBIG errors: some clients wrap every pipeline in a transaction by default.
const PIPELINE_HINT: &str =
    "; send them without MULTI, in redis-py with pipeline(transaction=False)";

/// A key, and the database that it is in.
type Key = (Database, Bytes);

/// A queued command that the connection's own server executes after the entry has been applied.
#[derive(Clone, Debug)]
pub struct LocalStep {
    /// The position of its reply in that of EXEC.
    pub position: usize,
    pub invocation: Invocation,
}

/// A connection's transaction and its watched keys.
#[derive(Clone, Debug, Default)]
pub struct Transaction {
    /// The commands since MULTI, or `None` outside a transaction.
    queue: Option<Queue>,
    /// What the first WATCH of each key observed.
    watched: BTreeMap<Key, Seen>,
    watched_bytes: usize,
    /// The keys of a WATCH whose read is still in flight.
    pending_keys: Vec<Key>,
    /// The keys that a WATCH could not read. EXEC aborts unless a retry has read them.
    unread_keys: Vec<Key>,
    /// A WATCH has failed in a way that no retry mends, so the transaction must not execute.
    watch_failed: bool,
    /// The memory of `pending_keys`, `unread_keys` and `restored`.
    other_keys_bytes: usize,
    /// The watches of a refused EXEC, until the client starts over with WATCH.
    restored: Vec<(Database, Watch)>,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    statements: Vec<Statement>,
    /// The command behind each statement, whose rights EXEC checks again.
    commands: Vec<CommandId>,
    local_steps: Vec<LocalStep>,
    /// That of the last SELECT in the queue.
    database: Option<Database>,
    bytes: usize,
    /// A command failed to queue. EXEC will abort, so nothing is kept.
    poisoned: bool,
    /// That was a refusal, after which a client may send the transaction again.
    is_refused: bool,
}

#[derive(Clone, Copy, Debug)]
struct Seen {
    at: u64,
    existed: bool,
}

impl Transaction {
    /// Whether the connection is between MULTI and EXEC.
    pub fn is_open(&self) -> bool {
        self.queue.is_some()
    }

    pub fn is_watching(&self) -> bool {
        self.watched_bytes + self.other_keys_bytes > 0
    }

    /// MULTI
    pub fn begin(&mut self) -> Result<(), TransactionError> {
        if self.is_open() {
            return Err(TransactionError::Nested);
        }
        self.queue = Some(Queue::default());
        Ok(())
    }

    /// Records a failed command. If a transaction is open, its EXEC will abort.
    pub fn poison(&mut self) {
        if let Some(queue) = &mut self.queue {
            *queue = Queue { poisoned: true, is_refused: queue.is_refused, ..Queue::default() };
        }
    }

    /// Like `poison`, for an error that invites a retry. The watches then guard the next EXEC too.
    pub fn refuse(&mut self) {
        self.queue.iter_mut().for_each(|queue| queue.is_refused = true);
        self.poison();
    }

    /// Queues a statement. Requires an open transaction.
    pub fn queue(
        &mut self,
        command: CommandId,
        statement: Statement,
        limits: &Limits,
    ) -> Result<(), InvalidRequest> {
        let queue = self.queue.as_mut().expect("the caller checked is_open");
        if queue.poisoned {
            return Ok(());
        }
        let bytes = queue.bytes + statement.bytes();
        let count = queue.statements.len() + 1;
        let error = too_many("queued commands", count, limits)
            .or_else(|| too_big("bytes of queued commands", bytes, limits));
        if let Some(InvalidRequest::TooBig(text)) = error {
            self.poison();
            return Err(InvalidRequest::TooBig(text + PIPELINE_HINT));
        }
        queue.bytes = bytes;
        queue.statements.push(statement);
        queue.commands.push(command);
        Ok(())
    }

    /// Queues a [`LocalStep`] that holds about `bytes`. In the entry, a query without effect takes
    /// its place.
    pub fn queue_local(
        &mut self,
        command: CommandId,
        (invocation, bytes): (Invocation, usize),
        limits: &Limits,
    ) -> Result<(), InvalidRequest> {
        if let Some(queue) = self.queue.as_mut().filter(|queue| !queue.poisoned) {
            if let Invocation::Session(Select(database)) = &invocation {
                queue.database = Some(*database);
            }
            queue.bytes += size_of::<LocalStep>() + bytes;
            queue.local_steps.push(LocalStep { position: queue.statements.len(), invocation });
        }
        let action = Action::Query(Query::Acknowledge);
        self.queue(command, Statement { database: Database::FIRST, action }, limits)
    }

    /// The database that a queued SELECT has chosen for the commands after it.
    pub fn database(&self) -> Option<Database> {
        self.queue.as_ref()?.database
    }

    /// The queued statements, each with its command.
    pub fn queued(&self) -> impl Iterator<Item = (CommandId, &Statement)> {
        self.queue.iter().flat_map(|queue| queue.commands.iter().copied().zip(&queue.statements))
    }

    /// How many commands are queued; `None` outside a transaction.
    pub fn queued_commands(&self) -> Option<usize> {
        self.queue.as_ref().map(|queue| queue.statements.len())
    }

    /// How many keys guard the next EXEC.
    pub fn watched_count(&self) -> usize {
        self.watched.len() + self.restored.len()
    }

    /// The keys that guard the next EXEC.
    pub fn watched_keys(&self) -> impl Iterator<Item = (Database, &Bytes)> {
        let restored = self.restored.iter().map(|(database, watch)| (*database, &watch.key));
        self.watched.keys().map(|(database, key)| (*database, key)).chain(restored)
    }

    /// EXEC: returns the proposal and the local steps, or `None` if nothing was queued or watched.
    /// Ends the transaction and clears the watched keys, unless there was no MULTI.
    pub fn take(&mut self) -> Result<Option<(Proposal, Vec<LocalStep>)>, InvalidRequest> {
        let queue = self.queue.take().ok_or(TransactionError::ExecOutside)?;
        let transaction = std::mem::take(self);
        if queue.is_refused {
            self.restore_watches(watches(transaction.watched, transaction.restored));
            return Err(InvalidRequest::Discarded);
        }
        if queue.poisoned {
            return Err(InvalidRequest::Discarded);
        }
        let has_read_all =
            transaction.pending_keys.is_empty() && transaction.unread_keys.is_empty();
        if transaction.watch_failed || !has_read_all {
            return Err(InvalidRequest::WatchFailed);
        }
        if queue.statements.is_empty() && transaction.watched.is_empty() {
            return Ok(None);
        }
        let watches = watches(transaction.watched, transaction.restored);
        let statements = queue.statements;
        Ok(Some((Proposal::Transaction { watches, statements }, queue.local_steps)))
    }

    /// DISCARD
    pub fn discard(&mut self) -> Result<(), TransactionError> {
        if !self.is_open() {
            return Err(TransactionError::DiscardOutside);
        }
        *self = Transaction::default();
        Ok(())
    }

    /// UNWATCH
    pub fn unwatch(&mut self) {
        *self = Transaction { queue: self.queue.take(), ..Transaction::default() };
    }

    /// WATCH: records that these keys are being read.
    pub fn watch(&mut self, keys: Vec<Key>, limits: &Limits) -> Result<(), InvalidRequest> {
        if self.is_open() {
            return Err(TransactionError::WatchInside.into());
        }
        // Only new keys count: a client may watch the same key repeatedly without sending EXEC.
        let new = || keys.iter().filter(|key| !self.watched.contains_key(*key));
        let count = self.watched.len() + new().count();
        let bytes = self.watched_bytes + new().map(watched_key_bytes).sum::<usize>();
        let error = too_many("watched keys", count, limits)
            .or_else(|| too_big("bytes of watched keys", bytes, limits));
        if let Some(error) = error {
            self.watch_failed();
            return Err(error);
        }
        // An earlier WATCH that was never completed counts as failed.
        self.watch_failed |= !self.pending_keys.is_empty();
        self.pending_keys = keys;
        self.restored = Vec::new();
        self.measure_other_keys();
        Ok(())
    }

    /// Makes the watches of a refused EXEC guard the next one.
    pub fn restore_watches(&mut self, watches: Vec<(Database, Watch)>) {
        self.restored = watches;
        self.measure_other_keys();
    }

    /// Records a refused WATCH. A pipelining client may already have sent MULTI and EXEC, relying
    /// on the guard, so that EXEC must abort.
    pub fn watch_failed(&mut self) {
        self.watch_failed |= !self.is_open();
    }

    /// Records the result of the last WATCH: the index at which it read and which keys existed, or
    /// `None` if the read failed.
    pub fn complete_watch(&mut self, seen: Option<(u64, Vec<bool>)>) {
        let pending_keys = std::mem::take(&mut self.pending_keys);
        match seen {
            Some((at, existed)) if existed.len() == pending_keys.len() => {
                for (key, existed) in pending_keys.into_iter().zip(existed) {
                    // For a key watched twice, any change since the first WATCH counts.
                    let bytes = watched_key_bytes(&key);
                    self.watched.entry(key).or_insert_with(|| {
                        self.watched_bytes += bytes;
                        Seen { at, existed }
                    });
                }
                self.unread_keys.retain(|key| !self.watched.contains_key(key));
            }
            _ if self.unread_keys.is_empty() => self.unread_keys = pending_keys,
            _ => self.watch_failed |= !pending_keys.is_empty() && pending_keys != self.unread_keys,
        }
        self.measure_other_keys();
    }

    fn measure_other_keys(&mut self) {
        let restored = self.restored.iter().map(|(_, watch)| watch.key.len() + OVERHEAD_BYTES);
        let unread = self.pending_keys.iter().chain(&self.unread_keys).map(watched_key_bytes);
        self.other_keys_bytes = unread.chain(restored).sum();
    }

    /// The most that will be held at EXEC, in bytes.
    pub fn peak_bytes(&self, limits: &Limits) -> usize {
        let watched = if self.is_open() { self.watched_bytes } else { limits.transaction_bytes };
        watched + limits.transaction_bytes + limits.transaction_commands * SLOT_BYTES
    }

    /// The memory held, in bytes.
    pub fn held_bytes(&self) -> usize {
        let queued = self
            .queue
            .as_ref()
            .map_or(0, |queue| queue.bytes + queue.statements.capacity() * SLOT_BYTES);
        queued + self.other_keys_bytes + self.watched_bytes
    }
}

fn watches(
    watched: BTreeMap<Key, Seen>,
    restored: Vec<(Database, Watch)>,
) -> Vec<(Database, Watch)> {
    let watches = watched.into_iter().map(|((database, key), Seen { at, existed })| {
        (database, Watch { key, seen_at: at, existed })
    });
    watches.chain(restored).collect()
}

fn watched_key_bytes((_, key): &Key) -> usize {
    key.len() + OVERHEAD_BYTES
}

fn too_many(what: &str, count: usize, limits: &Limits) -> Option<InvalidRequest> {
    over_limit(what, count, limits.transaction_commands, "transaction_commands")
}

fn too_big(what: &str, bytes: usize, limits: &Limits) -> Option<InvalidRequest> {
    over_limit(what, bytes, limits.transaction_bytes, "transaction_bytes")
}

fn over_limit(what: &str, size: usize, max: usize, setting: &str) -> Option<InvalidRequest> {
    let text = || format!("{what}: {size}, the limit is {max} (limits.{setting})");
    (size > max).then(|| InvalidRequest::TooBig(text()))
}
