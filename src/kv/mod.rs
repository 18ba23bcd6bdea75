//! PURE. The replicated state machine: the store, and the commands and queries of clients.
//!
//! Every server feeds the committed entries, in order, into a [`StateMachine`] of its own. The
//! machine decodes the write (`encoding`), checks whether it saw the request before (`session`)
//! and, if not, executes it. Its state is one plain value: a snapshot clones it in no time, and
//! tests compare it between servers.
//!
//! | file | content |
//! |---|---|
//! | `command`, `query`, `outcome` | commands, queries, and their outcomes |
//! | `encoding`, `render` | how they look in the log, and to people |
//! | `store`, `key` | the keys and values, kept in three orders |
//! | `store/table`, `store/rows` | the map from keys to values: by hash, and in order |
//! | `execute`, `answer` | what each command does, what each query answers |
//! | `run` | many SETs or GETs of one client, done as one |
//! | `expiry` | how long keys live, in log time |
//! | `scan`, `glob` | walking through all keys |
//! | `transaction`, `tombstones` | MULTI and WATCH, and the memory of deleted keys |
//! | `once`, `session` | retries by a client, and by a server |
//! | `snapshot`, `store/loading` | a whole state as bytes, and back |
//! | `digest` | one number for a whole state, updated with each change |

mod answer;
mod bytes;
pub mod command;
mod digest;
pub mod encoding;
mod execute;
mod expiry;
pub mod glob;
mod key;
mod once;
pub mod outcome;
pub mod query;
mod render;
pub mod run;
mod scan;
pub mod session;
pub mod snapshot;
pub mod store;
mod tombstones;
mod transaction;

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

pub use answer::FrozenQuery;
pub use encoding::{DecodeError, check};

use byteview::ByteView;

use answer::Asking;
use command::{Bytes, Command, RequestId, Write};
use digest::{Digest, Kind, Sum};
use once::OnceTable;
use outcome::{Change, Outcome};
use query::Query;
use session::Sessions;
use store::{Entry, Store};

use crate::limits::{
    EXPIRED_PER_CLOCK_ENTRY_MAX, EXPIRED_PER_ENTRY_MAX, QUERY_WORK_MAX, RESTORE_INDEX_GAP,
};

/// The replicated state: equal on all servers after the same entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct StateMachine {
    /// The keys and values, and the log time.
    store: Store,
    /// The requests seen from servers.
    sessions: Sessions,
    /// The commands seen from clients that use ONCE.
    once: OnceTable,
    /// The index of the last entry applied; 0 before the first.
    applied_index: u64,
}

/// The result of applying the command in one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The request that the entry carries.
    pub request: RequestId,
    /// The command's outcome. `None`: the request was seen before, or its gateway no longer waits
    /// for it, and the entry was ignored. That is *not* an answer: another entry decided whether
    /// and how the request was executed.
    pub outcome: Option<Outcome>,
}

impl StateMachine {
    /// Applies the write in the log entry at `index`, which must be the next one. `stamp_ms` is the
    /// entry's stamp, and `command` passed [`check`] before it was proposed. Adds the write's
    /// changes to `changes`, and the expired keys that are removed. Panics at any other index, and
    /// at bytes that cannot be decoded: if this server went on, its state would differ from the
    /// others'.
    pub fn apply(
        &mut self,
        index: u64,
        stamp_ms: u64,
        command: &ByteView,
        changes: &mut Vec<Change>,
    ) -> Applied {
        let mut entry = self.advance_to(index, stamp_ms, EXPIRED_PER_ENTRY_MAX, changes);
        let (request, floor, write) = encoding::decode_shared(command).unwrap_or_else(|error| {
            panic!("State Machine Safety: the committed entry {index} cannot be executed: {error}")
        });
        let is_new = self.sessions.admit(request, floor);
        let outcome = is_new.then(|| self.execute(&mut entry, write));
        Applied { request, outcome }
    }

    /// Applies an entry at `index` that carries no command: a new leader's first one, or one that
    /// only carries time.
    pub fn apply_nothing(&mut self, index: u64, stamp_ms: u64, changes: &mut Vec<Change>) {
        self.advance_to(index, stamp_ms, EXPIRED_PER_CLOCK_ENTRY_MAX, changes);
    }

    /// Answers a query from the state as of `applied_index`. Whether that is recent enough for the
    /// client is the caller's concern (diss. §6.4). `now_ms` is the caller's estimate of the log
    /// time: it only affects the time left that TTL shows. Answers are at most `reply_bytes_max`
    /// long, in bytes of keys and values.
    pub fn query(&mut self, query: &Query, now_ms: u64, reply_bytes_max: usize) -> Outcome {
        let (applied_index, work_left) = (self.applied_index, QUERY_WORK_MAX);
        self.store.query(query, Asking { applied_index, now_ms, work_left, reply_bytes_max })
    }

    /// Prepares for GETs of these keys, which come next: fetches the memory that they will read,
    /// for all keys at once. This only makes the queries faster.
    pub fn fetch_to_get<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        self.store.fetch_to_get(&gathered(keys));
    }

    /// The same for the SETs among the commands that will be applied next.
    pub fn fetch_to_set<'a>(&mut self, commands: impl Iterator<Item = &'a [u8]>) {
        self.store.fetch_to_set(&gathered(commands.filter_map(encoding::key_of_set)));
    }

    /// The log time of this state: the highest stamp applied, in milliseconds.
    pub fn clock_ms(&self) -> u64 {
        self.store.clock_ms()
    }

    /// The earliest deadline of the keys in memory; in the past if expired keys are to be removed.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        self.store.next_deadline_ms()
    }

    /// The index of the last entry applied; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// The keys and values.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// The requests seen.
    pub fn sessions(&self) -> &Sessions {
        &self.sessions
    }

    /// A hash of the state, for comparing servers at the same `applied_index`: equal for equal
    /// states, and different for different ones unless somebody constructs a collision. Each change
    /// updates its parts, so reading it costs next to nothing.
    pub fn state_hash(&self) -> u64 {
        let digest = Digest::of(Kind::State).number(self.applied_index).number(self.store.hash());
        digest.number(self.once.hash()).number(self.sessions.hash()).value()
    }

    /// What [`state_hash`](Self::state_hash) must be, computed afresh from every byte of the state:
    /// for tests, and to check the memory. It takes about as long as reading the whole state.
    pub fn recomputed_hash(&self) -> u64 {
        self.hash_with(self.store.computed_sum())
    }

    /// The same, given the sum of the hashes of all keys with their values.
    fn hash_with(&self, pairs: Sum) -> u64 {
        let mut copy = self.clone();
        copy.store.sum_up(pairs);
        copy.once.sum_up();
        copy.sessions.sum_up();
        copy.state_hash()
    }

    /// Simulates a flipped bit: the stored state is no longer what was written.
    #[cfg(test)]
    pub fn damage(&mut self) {
        self.store.damage();
    }

    /// Makes this the state that another cluster begins with. The promises to *clients* stay: ONCE
    /// goes on where it was. Two things change:
    ///
    /// It forgets which requests of servers were seen, as new servers count their incarnations from
    /// 1 again. The failing schedule: server 1 of the old cluster came to incarnation 5; server 1
    /// of the new one sends its first SET as request 1 of incarnation 1. By the old table that is a
    /// leftover of an incarnation long over: every write of every new server would be ignored, and
    /// its client told UNKNOWN. (No request of the old servers can still arrive, since the two
    /// clusters never talk.)
    ///
    /// It leaves out the indexes that the old cluster may have used since. The failing schedule:
    /// after the backup, entry 1234 set a key, and a client has seen that version. Entry 1234 of
    /// the new cluster sets the key to something else. The client's `SET … IFVER 1234` would
    /// overwrite what it has never seen, and its `FEED … FROM 1234` would leave out all changes
    /// before that.
    pub fn begin_cluster(&mut self) {
        self.sessions = Sessions::default();
        self.applied_index += RESTORE_INDEX_GAP;
    }

    /// Begins an entry: advances the log time; removes expired keys, old tombstones, idle clients.
    fn advance_to<'a>(
        &mut self,
        index: u64,
        stamp_ms: u64,
        expired_max: usize,
        changes: &'a mut Vec<Change>,
    ) -> Entry<'a> {
        assert_eq!(index, self.applied_index + 1, "entries are applied in order, each once");
        self.applied_index = index;
        let mut entry = Entry { index, changes, untold: None };
        self.store.advance(&mut entry, stamp_ms, expired_max);
        self.once.forget_idle(self.store.clock_ms());
        entry
    }

    fn execute(&mut self, entry: &mut Entry<'_>, write: Write) -> Outcome {
        match write {
            Write::Command(command) => self.store.execute(entry, command),
            Write::Transaction { watches, operations } => {
                self.store.transact(entry, &watches, operations)
            }
            Write::Once { client, sequence, command } => {
                self.execute_once(entry, client, sequence, command)
            }
        }
    }

    fn execute_once(
        &mut self,
        entry: &mut Entry<'_>,
        client: Bytes,
        sequence: u64,
        command: Command,
    ) -> Outcome {
        let clock_ms = self.store.clock_ms();
        if let Some(answer) = self.once.look_up(entry.index, clock_ms, &client, sequence) {
            return answer;
        }
        let outcome = self.store.execute(entry, command);
        self.once.remember(entry.index, clock_ms, client, &outcome);
        outcome
    }
}

/// Collects the keys in a list that has room for all of them from the start: growing the list took
/// a hundredth of a server's time.
fn gathered<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Vec<&'a [u8]> {
    let mut all = Vec::with_capacity(keys.size_hint().1.unwrap_or(0));
    all.extend(keys);
    all
}
