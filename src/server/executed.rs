//! What the applier reports back to the server, which never accesses the store itself.

use super::divergence::StateHash;
use crate::config::limits::DATABASES;
use crate::kv::StateMachine;
use crate::kv::cluster::ClusterState;
use crate::kv::dedup::Sessions;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::{MEMORY_KEY_BYTES, RequestId};
use crate::kv::store::leases::LockResult;
use crate::raft::types::{Index, Timestamp};
use crate::server::gateway::{ClientId, Slot};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Executed {
    /// The results for the gateway, in order.
    pub(crate) finished: Vec<Finished>,
    /// The log index of the snapshot that replaced the state, if one did. The changes up to that
    /// index are unknown.
    pub(crate) restored_at: Option<u64>,
    /// The applied index and the statistics of the store, unless the tasks were only reads.
    pub(crate) applied: Option<(Index, StoreStats)>,
    /// The state of the cluster, if the tasks may have changed it.
    pub(crate) cluster: Option<ClusterState>,
    /// The latest state hash to compare with peers, if these tasks produced one.
    pub(crate) hash: Option<StateHash>,
    /// The last of these entries that may have changed the users.
    pub(crate) users_changed_at: Option<Index>,
    /// When lease time must next advance, in log time. It is reported together with `applied`.
    pub(crate) next_lease_tick_ms: Option<u64>,
    /// For the clients that wait in LOCK.
    pub(crate) lock_results: Vec<LockResult>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Finished {
    /// The state was replaced by a snapshot's, which includes entries that were never applied here.
    Restored {
        /// The requests that the snapshot covers.
        sessions: Sessions,
    },
    Applied {
        request: RequestId,
        /// `None` if the command was ignored as a duplicate.
        reply: Option<Reply>,
        /// Zero if the applier has no clock.
        elapsed_us: u64,
    },
    Answered {
        client: ClientId,
        slot: Slot,
        result: ReadResult,
    },
}

/// An upper bound on the per-key overhead in a snapshot.
const SNAPSHOT_KEY_BYTES: u64 = 40;

/// Statistics of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreStats {
    /// When the next key or field expires.
    pub next_deadline: Option<Timestamp>,
    /// More keys or fields have expired than the entries so far could remove.
    pub awaits_removal: bool,
    /// The number of live keys.
    pub keys: u64,
    /// The number of keys in memory, including expired ones that have not been removed yet.
    pub held: u64,
    /// The total size of the keys and values.
    pub bytes: u64,
    /// The memory of the keys and values in each database.
    pub database_bytes: [u64; DATABASES],
}

impl StoreStats {
    /// The statistics of all databases of this state machine.
    pub fn of(machine: &StateMachine) -> StoreStats {
        let next_deadline = machine.next_deadline_ms().map(Timestamp);
        let awaits_removal = next_deadline.is_some_and(|it| it.0 <= machine.clock_ms());
        let mut stats = StoreStats { next_deadline, awaits_removal, ..StoreStats::default() };
        for (database, store) in machine.databases() {
            stats.database_bytes[database.position()] = store.memory_bytes();
            stats.keys += store.len() as u64;
            stats.held += store.len_with_expired() as u64;
            stats.bytes += store.bytes();
        }
        stats
    }

    /// The approximate size of a snapshot of the store.
    pub fn snapshot_bytes(&self) -> u64 {
        self.bytes + self.held * SNAPSHOT_KEY_BYTES
    }

    /// A rough estimate of the memory of the store. [`StateMachine::memory_bytes`] is closer, above
    /// all for collections.
    pub fn memory_bytes(&self) -> u64 {
        self.bytes + self.held * MEMORY_KEY_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::bytes::Bytes;
    use crate::kv::request::{Command, Condition, Deadline, Expiry, RequestId, SetReply, encoding};

    /// Otherwise clients could refill a store whose keys have just expired, and double its memory.
    #[test]
    fn expired_keys_take_memory_until_they_are_removed() {
        let mut machine = StateMachine::default();
        let set = |sequence: u64| {
            let set = Command::Set {
                key: Bytes::from(sequence.to_string()),
                value: Bytes::default(),
                condition: Condition::Always,
                expiry: Expiry::Set(Deadline::In(10)),
                answer: SetReply::Done,
            };
            let mut command = encoding::encode(&set.into(), 0);
            let request = RequestId { server: 1, incarnation: 1, sequence };
            encoding::tag(&mut command, request, 1);
            command
        };
        for index in 1..=1000 {
            machine.apply_encoded(index, 1, &set(index), &mut Vec::new());
        }
        assert!(!StoreStats::of(&machine).awaits_removal);
        let full = StoreStats::of(&machine).memory_bytes();
        machine.apply_encoded(1001, 100, &set(1001), &mut Vec::new());
        let stats = StoreStats::of(&machine);
        assert_eq!(stats.keys, 1);
        assert!(stats.awaits_removal);
        assert!(stats.held > 500 && stats.memory_bytes() > full / 2, "{stats:?}");
    }
}
