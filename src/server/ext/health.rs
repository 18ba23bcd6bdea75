//! Whether this server keeps up with its cluster.
//!
//! A client that sends requests finds out by itself, because they time out. A client that only
//! listens, as with FEED, cannot tell a quiet cluster from a server that is cut off from it. The
//! server must tell it.
//!
//! Brief trouble is normal: no server has a leader during an election, and every follower lags a
//! little. So a server is unhealthy only once the trouble has lasted for a timeout.

use thiserror::Error;

use crate::raft::types::Index;
use crate::raft::{Raft, Role};
use crate::server::divergence::StateHash;
use crate::server::{Exclusion, Server};

/// The timeout is at least this many election timeouts: one to miss the leader, one for an election
/// that splits the vote, and one for the next.
const ELECTION_TIMEOUTS_MIN: u64 = 3;

/// Why clients should move to another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Unhealthy {
    /// It is shutting down.
    #[error("this server is stopping")]
    Stopping,
    /// It has neither led nor heard from a leader for the timeout.
    #[error("this server is cut off from the majority")]
    CutOff,
    /// It has not applied an entry that it has known to be committed for the timeout.
    #[error("this server has fallen behind the leader")]
    Behind,
    /// It is not part of the cluster.
    #[error("{}", .0.explanation())]
    Excluded(Exclusion),
}

impl Unhealthy {
    /// The value of `health` in STATUS.
    pub fn name(self) -> &'static str {
        match self {
            Unhealthy::Stopping => "stopping",
            Unhealthy::CutOff => "cut-off",
            Unhealthy::Behind => "behind",
            Unhealthy::Excluded(Exclusion::Removed) => "removed",
            Unhealthy::Excluded(Exclusion::ClusterExists) => "cluster-exists",
        }
    }
}

/// For how long a server has been out of contact or behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Health {
    pub(in crate::server) is_stopping: bool,
    /// Ticks since the server last led, or heard from a leader.
    silent_ticks: u64,
    /// A sample of the leader's commit index. The next is taken once this one has been applied.
    target: Index,
    target_age_ticks: u64,
    /// How long the previous sample took to be applied. Without it, a server that is always far
    /// behind would look healthy again at each new sample.
    last_lag_ticks: u64,
    /// See [`Server::set_keeps_pace`].
    keeps_pace: bool,
}

impl Health {
    /// Call after the core's tick.
    pub(in crate::server) fn tick(&mut self, raft: &Raft) {
        let silent_ticks = self.silent_ticks + 1;
        self.silent_ticks = match raft.role() {
            Role::Leader(_) => 0, // without a majority it would have stepped down
            Role::Follower(follower) => {
                follower.heard_ago_ticks.map_or(silent_ticks, |ago| silent_ticks.min(ago.into()))
            }
            Role::PreCandidate(_) | Role::Candidate(_) => silent_ticks,
        };
        self.target_age_ticks += 1;
        if raft.last_applied() >= self.target {
            self.last_lag_ticks = std::mem::take(&mut self.target_age_ticks);
            // InstallSnapshot carries no commit index, but all that it covers is committed.
            let incoming = raft.snapshots().incoming().map(|(snapshot, ..)| snapshot.last.index);
            self.target = raft.leader_commit().max(incoming.unwrap_or_default());
        }
    }
}

impl Server {
    /// Whether a client that follows the applied entries can rely on this server.
    pub fn health(&self) -> Result<(), Unhealthy> {
        let (health, timeout_ticks) = (&self.health, self.health_timeout_ticks());
        if health.is_stopping {
            return Err(Unhealthy::Stopping);
        }
        if let Some(exclusion) = self.exclusion() {
            return Err(Unhealthy::Excluded(exclusion));
        }
        if health.silent_ticks > timeout_ticks {
            return Err(Unhealthy::CutOff);
        }
        if health.target_age_ticks.max(health.last_lag_ticks) > timeout_ticks && !health.keeps_pace
        {
            return Err(Unhealthy::Behind);
        }
        Ok(())
    }

    /// Reports whether no other server is far ahead of this one. If so, it is not behind, however
    /// slow the entries are: its clients would get nothing newer elsewhere.
    pub(crate) fn set_keeps_pace(&mut self, keeps_pace: bool) {
        self.health.keeps_pace = keeps_pace;
    }

    pub(crate) fn keeps_pace(&self) -> bool {
        self.health.keeps_pace
    }

    /// The last entry that the state machine has finished. The core's `last_applied` also covers
    /// those that the applier is working on.
    pub(crate) fn executed_index(&self) -> Index {
        self.places.applied_index
    }

    /// The highest index that another voter has finished, as far as its state hashes show. Only
    /// servers that are connected count, since clients cannot move to the others.
    pub(crate) fn executed_by_other_voters(&self) -> Index {
        let voters = self.raft.membership().peers_of(self.raft.id());
        let connected = voters.filter(|voter| self.raft.is_connected(*voter));
        connected.map(|voter| self.divergence.last_index_of(voter)).max().unwrap_or_default()
    }

    /// Sends the peers a hash outside the usual periods, to show them how far this server is.
    pub(crate) fn announce_state(&mut self, state: StateHash) {
        self.divergence.announce(self.raft.id(), state, self.raft.membership());
        self.announce_to_read_replicas();
    }

    /// A client that only listens is notified after about as long as a request takes to time out.
    fn health_timeout_ticks(&self) -> u64 {
        let election_ticks = u64::from(self.raft.options().election_max_ticks);
        self.gateway.options().deadline_ticks.max(ELECTION_TIMEOUTS_MIN * election_ticks)
    }
}
