//! What a server's driver needs to know to enforce the [users](crate::kv::users)' rights.
//!
//! The driver checks each request against the users in its own state machine, which may be out of
//! date. Revisions make that safe for linearizable requests. The methods here shorten the time for
//! which it is out of date: after a restart, and after a change that another server has accepted.

use crate::kv::StateMachine;
use crate::kv::users::Users;
use crate::raft::types::{EntryId, Index, Payload};
use crate::server::Server;

/// The users at the end of the log that a server has recovered.
///
/// A restarted server's state machine starts in a past state, and applies the log only when it
/// learns the commit index. Until then it has users that were deleted long ago, or no password at
/// all. These users stand in for them, although the last entries may never commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredUsers {
    /// The users.
    pub users: Users,
    /// The last entry of the recovered log.
    pub last: EntryId,
    /// They differ from the snapshot's, so they may hold a grant that never commits.
    pub is_provisional: bool,
}

impl RecoveredUsers {
    /// Whether a state machine that has applied `applied_index` has users at least as new.
    ///
    /// An entry of a later term also ends the wait. The recovered entries after it have been
    /// overwritten, and the log may not grow back to its old length for a long time. So does a
    /// linearizable read, so that none is answered under these users.
    pub fn is_superseded(&self, server: &Server, applied_index: Index) -> bool {
        applied_index >= self.last.index
            || server.gateway.has_reached_read_index(applied_index)
            || server.raft.log().term_at(applied_index).is_some_and(|term| term > self.last.term)
    }
}

impl Server {
    /// Call right after [`Server::new`], with the state that recovery has built. Takes time
    /// proportional to the number of entries, and executes no write.
    pub fn recovered_users(&self, machine: &StateMachine) -> RecoveredUsers {
        let log = self.raft.log();
        let indexes = log.base().index.next().0..=log.last_index().0;
        let entries = indexes.filter_map(|index| log.entry_at(Index(index)));
        let commands = entries.filter_map(|entry| match &entry.payload {
            Payload::Command(command) => {
                Some((entry.id.index.0, entry.timestamp.0, &command.0[..]))
            }
            Payload::Noop | Payload::Membership(_) => None,
        });
        let users = machine.users_after(commands);
        RecoveredUsers {
            is_provisional: users.differ_for_clients(machine.users()),
            users,
            last: log.last(),
        }
    }

    /// The index of the last entry after which this server has hashed its state. Every server does
    /// so after a change to the users, so this is at least the index of the last change applied.
    pub fn last_hashed_index(&self) -> Index {
        self.divergence.last_index_of(self.raft.id())
    }

    /// Whether every voter that this server can reach has sent a state hash at or after `index`,
    /// and has therefore applied it. A lost hash is not resent, so wait for this with a timeout.
    pub fn reachable_peers_have_applied(&self, index: Index) -> bool {
        let peers = self.raft.membership().peers_of(self.raft.id());
        peers
            .filter(|&peer| self.raft.is_connected(peer) && !self.raft.is_silent(peer))
            .all(|peer| self.divergence.last_index_of(peer) >= index)
    }
}
