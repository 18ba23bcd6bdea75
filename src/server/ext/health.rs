//! Whether this server keeps up with its cluster.
//!
//! Two times are measured at each tick: how long the server has been out of contact, and how far it
//! lags. Brief trouble is normal: no server has a leader during an election, and every follower
//! lags a little. So each reaction waits for one of the [`Timeouts`].
//!
//! Health is about one server. All servers execute a slow entry at the same time, and a client
//! gains nothing by moving. So once a server has caught up, its state machine is compared with
//! those of the other voters, and not with the commit index. Their [state
//! hashes](crate::server::divergence) show how far they are.

use std::cmp::Reverse;

use thiserror::Error;

use crate::config::limits::TICK_MS;
use crate::raft::Role;
use crate::raft::types::Index;
use crate::server::divergence::StateHash;
use crate::server::{Exclusion, Server};

/// Probes come about once a second, however short the elections are.
const READY_TICKS_MIN: u64 = 1000 / TICK_MS;

/// How long a server may be out of contact, or behind, before each reaction.
pub(crate) struct Timeouts {
    /// It is no longer ready, and Sentinel clients stop waiting for the election. This allows for
    /// missing the leader, a split vote and the next election, or a load balancer would drop all
    /// servers at once. 1.3 s by default.
    pub(crate) ready_ticks: u64,
    /// It sends its Redis clients away. This is before the deadline of the requests that met the
    /// failure, or their clients would send another and wait for a second deadline. 4 s by default.
    clients_ticks: u64,
    /// It ends feeds, subscriptions and blocking commands. Their clients cannot tell a quiet
    /// cluster from a failed server, and wait as long as a request would. 5 s by default.
    listeners_ticks: u64,
}

/// Why clients should move to another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unhealthy {
    /// It is shutting down.
    #[error("this server is stopping")]
    Stopping,
    /// It has heard neither from a leader nor, as the leader, from a majority for the timeout.
    #[error("this server is cut off from the majority")]
    CutOff,
    /// For the timeout, it has lacked a committed entry, or one that another voter has applied.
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
    /// Ticks since the server started, or woke from a pause.
    awake_ticks: u64,
    /// Ticks since it heard from a leader or, as the leader, from a majority.
    silent_ticks: u64,
    /// The next sample is taken once this one is reached.
    target: Option<Target>,
    /// The age of the target, or the time that the previous one took if that is longer. Otherwise
    /// a server that is always far behind would look healthy again at each new sample.
    lag_ticks: u64,
    /// The server has applied what was committed when it got in touch.
    has_replayed: bool,
}

/// What a server must have received and applied, as of `age_ticks` ago.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    received: Index,
    applied: Index,
    age_ticks: u64,
    /// It covers all that was committed when the server got in touch.
    ends_replay: bool,
}

/// What health depends on, at one tick.
#[derive(Clone, Copy, Debug)]
struct Observation {
    contact_ticks: Option<u32>,
    /// The highest index known to be committed, whether or not this server has the entry.
    committed: Index,
    /// Until an entry of the current term is committed, `committed` may be far too low (§8).
    has_committed_in_term: bool,
    /// The last committed entry that this server has received.
    received: Index,
    applied: Index,
    applied_elsewhere: Index,
}

impl Health {
    fn tick(&mut self, seen: Observation, ready_ticks: u64) {
        self.awake_ticks += 1;
        let contact_ticks = seen.contact_ticks.map_or(u64::MAX, u64::from);
        self.silent_ticks = contact_ticks.min(self.silent_ticks + 1);
        let is_in_touch = self.is_in_touch(ready_ticks);

        let target = self.target.get_or_insert(Target {
            received: seen.committed,
            applied: seen.committed,
            age_ticks: 0,
            ends_replay: seen.has_committed_in_term,
        });
        target.ends_replay &= is_in_touch;
        self.has_replayed &= is_in_touch;
        if self.has_replayed {
            // At every tick, because the voter that was ahead may have gone.
            target.applied = target.applied.min(seen.applied_elsewhere);
        }
        if seen.received >= target.received && seen.applied >= target.applied {
            self.has_replayed |= target.ends_replay;
            self.lag_ticks = target.age_ticks;
            self.target = None;
        } else {
            self.lag_ticks = self.lag_ticks.max(target.age_ticks);
            target.age_ticks += 1;
        }
    }

    fn is_in_touch(&self, ready_ticks: u64) -> bool {
        self.silent_ticks < self.awake_ticks && self.silent_ticks <= ready_ticks
    }

    fn keeps_pace(&self, ready_ticks: u64) -> bool {
        self.has_replayed && self.lag_ticks <= ready_ticks
    }
}

impl Server {
    /// Whether a client that follows the applied entries can rely on this server.
    pub fn health(&self) -> Result<(), Unhealthy> {
        if self.health.is_stopping {
            return Err(Unhealthy::Stopping);
        }
        self.trouble_beyond(self.health_timeouts().listeners_ticks).map_or(Ok(()), Err)
    }

    /// Why clients that send requests should move. A leader keeps them even if it is slow to apply
    /// its entries, because Sentinel would send them back.
    pub(crate) fn reason_to_send_clients_away(&self) -> Option<Unhealthy> {
        let trouble = self.trouble_beyond(self.health_timeouts().clients_ticks);
        trouble.filter(|it| *it != Unhealthy::Behind || !self.raft.is_leader())
    }

    /// The time since it heard from a leader or, as the leader, from a majority.
    pub(crate) fn silent_ticks(&self) -> u64 {
        self.health.silent_ticks
    }

    fn trouble_beyond(&self, timeout_ticks: u64) -> Option<Unhealthy> {
        match self.exclusion() {
            Some(exclusion) => Some(Unhealthy::Excluded(exclusion)),
            None if self.health.silent_ticks > timeout_ticks => Some(Unhealthy::CutOff),
            None => (self.health.lag_ticks > timeout_ticks).then_some(Unhealthy::Behind),
        }
    }

    /// No client is disconnected within three elections: one to miss the leader, one that splits
    /// the vote, and the next.
    pub(crate) fn health_timeouts(&self) -> Timeouts {
        let shortest = u64::from(self.raft.options().election_min_ticks);
        let longest = u64::from(self.raft.options().election_max_ticks);
        let deadline = self.gateway.options().deadline_ticks;
        Timeouts {
            ready_ticks: READY_TICKS_MIN.max(shortest + 2 * longest),
            clients_ticks: deadline.saturating_sub(2 * longest).max(3 * longest),
            listeners_ticks: deadline.max(3 * longest),
        }
    }

    /// Whether the leader has been missing for so long that clients may be giving up. A transfer
    /// of leadership is much shorter, and makes no request fail.
    pub(crate) fn lacks_leader_for_long(&self) -> bool {
        self.gateway.leaderless_ticks() > self.gateway.options().deadline_ticks / 4
    }

    /// Whether to wait for a new leader: an election may still be running, and this server is
    /// neither stopping nor removed.
    pub(crate) fn expects_leader(&self) -> bool {
        let is_leaving = self.health.is_stopping || self.exclusion().is_some();
        !is_leaving && self.health.silent_ticks <= self.health_timeouts().ready_ticks
    }

    /// Whether the server has heard from a leader recently, and since its start or its last pause.
    pub(crate) fn is_in_touch(&self) -> bool {
        self.health.is_in_touch(self.health_timeouts().ready_ticks)
    }

    /// Whether the server has caught up at least once since it got in touch with a leader.
    pub(crate) fn has_replayed(&self) -> bool {
        self.health.has_replayed
    }

    /// Whether no other server is far ahead of this one, however slow the entries are.
    pub(crate) fn keeps_pace(&self) -> bool {
        self.health.keeps_pace(self.health_timeouts().ready_ticks)
    }

    /// The process was paused. Missed ticks are not made up, so the last contact only seems recent.
    pub(crate) fn observe_pause(&mut self) {
        self.health.awake_ticks = 0;
        self.health.has_replayed = false;
    }

    /// Ticks since the current leader was heard or, on the leader, a majority.
    pub(crate) fn contact_ticks(&self) -> Option<u32> {
        match self.raft.role() {
            Role::Leader(_) => {
                let heard = |voter| Reverse(self.raft.heard_ago_ticks(voter).unwrap_or(0));
                Some(self.raft.membership().majority_value(heard).0)
            }
            Role::Follower(follower) => follower.heard_ago_ticks,
            Role::PreCandidate(_) | Role::Candidate(_) => None,
        }
    }

    /// Call it after the core's tick.
    pub(super) fn measure_health(&mut self) {
        let raft = &self.raft;
        let received = self.raft.commit_index();
        // InstallSnapshot carries no commit index, but all that it covers is committed.
        let incoming = raft.snapshots().incoming().map(|(snapshot, ..)| snapshot.last.index);
        let seen = Observation {
            contact_ticks: self.contact_ticks(),
            committed: raft.leader_commit().max(incoming.unwrap_or_default()),
            has_committed_in_term: raft.log().term_at(received) == Some(raft.current_term()),
            received,
            applied: self.executed_index(),
            applied_elsewhere: self.executed_by_other_voters(),
        };
        let ready_ticks = self.health_timeouts().ready_ticks;
        self.health.tick(seen, ready_ticks);
    }

    /// The last entry that the state machine has finished. The core's `last_applied` also covers
    /// those that the applier is working on.
    pub(crate) fn executed_index(&self) -> Index {
        self.places.applied_index
    }

    /// The highest index that another voter has finished, as far as its state hashes show. Only
    /// servers that are connected count, since clients cannot move to the others.
    fn executed_by_other_voters(&self) -> Index {
        let voters = self.raft.membership().peers_of(self.raft.id());
        let connected = voters.filter(|voter| self.raft.is_connected(*voter));
        connected.map(|voter| self.divergence.last_index_of(voter)).max().unwrap_or_default()
    }

    /// Sends the peers a hash outside the usual periods, to show them how far this server is.
    pub(crate) fn announce_state(&mut self, state: StateHash) {
        self.divergence.announce(self.raft.id(), state, self.raft.membership());
        self.announce_to_read_replicas();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT_TICKS: u64 = 130;

    const CAUGHT_UP: Observation = Observation {
        contact_ticks: Some(0),
        committed: Index(9),
        has_committed_in_term: true,
        received: Index(9),
        applied: Index(9),
        applied_elsewhere: Index(9),
    };

    /// An entry is committed, and no server has finished it.
    const SLOW: Observation =
        Observation { committed: Index(10), received: Index(10), ..CAUGHT_UP };

    fn after(health: &mut Health, ticks: u64, seen: Observation) -> Result<(), Unhealthy> {
        (0..ticks).for_each(|_| health.tick(seen, TIMEOUT_TICKS));
        match (health.is_in_touch(TIMEOUT_TICKS), health.keeps_pace(TIMEOUT_TICKS)) {
            (false, _) => Err(Unhealthy::CutOff),
            (true, false) => Err(Unhealthy::Behind),
            (true, true) => Ok(()),
        }
    }

    #[test]
    fn a_restarted_server_is_ready_only_once_it_has_applied_what_is_committed() {
        let health = &mut Health::default();
        let alone = Observation { contact_ticks: None, ..CAUGHT_UP };
        assert_eq!(after(health, 1, alone), Err(Unhealthy::CutOff));
        let new_leader = Observation { has_committed_in_term: false, ..CAUGHT_UP };
        assert_eq!(after(health, 2, new_leader), Err(Unhealthy::Behind));
        let replaying = Observation { applied: Index(8), applied_elsewhere: Index(0), ..CAUGHT_UP };
        assert_eq!(after(health, 2, replaying), Err(Unhealthy::Behind));
        assert_eq!(after(health, 1, CAUGHT_UP), Ok(()));
    }

    #[test]
    fn a_server_stays_ready_through_an_election_or_a_lag_but_not_for_longer() {
        let electing =
            Observation { contact_ticks: None, has_committed_in_term: false, ..CAUGHT_UP };
        let lagging = Observation { committed: Index(10), ..CAUGHT_UP };
        let stuck = Observation { applied_elsewhere: Index(10), ..SLOW };
        for (trouble, reason) in [
            (electing, Unhealthy::CutOff),
            (lagging, Unhealthy::Behind),
            (stuck, Unhealthy::Behind),
        ] {
            let health = &mut Health::default();
            assert_eq!(after(health, 1, CAUGHT_UP), Ok(()));
            assert_eq!(after(health, TIMEOUT_TICKS, trouble), Ok(()));
            assert_eq!(after(health, 2, trouble), Err(reason));
            assert_eq!(after(health, 2, Observation { applied: Index(10), ..stuck }), Ok(()));
        }
    }

    #[test]
    fn a_slow_entry_counts_only_from_when_another_server_has_finished_it() {
        let health = &mut Health::default();
        assert_eq!(after(health, 1, CAUGHT_UP), Ok(()));
        assert_eq!(after(health, 100 * TIMEOUT_TICKS, SLOW), Ok(()));
        let overtaken = Observation { applied_elsewhere: Index(10), ..SLOW };
        assert_eq!(after(health, TIMEOUT_TICKS, overtaken), Ok(()));
        assert_eq!(after(health, 2, overtaken), Err(Unhealthy::Behind));
        assert_eq!(after(health, 2, SLOW), Ok(()), "the faster server has gone");
    }

    #[test]
    fn a_contact_from_before_a_pause_does_not_count() {
        let health = &mut Health::default();
        assert_eq!(after(health, 5, CAUGHT_UP), Ok(()));
        health.awake_ticks = 0;
        let outdated = Observation { contact_ticks: Some(1), ..CAUGHT_UP };
        assert_eq!(after(health, 1, outdated), Err(Unhealthy::CutOff));
        assert_eq!(after(health, 1, CAUGHT_UP), Ok(()));
    }
}
