//! The leader appends the ticks that advance the time of the clients' leases.
//! `kv/store/leases/clock.rs` explains what they prove.

use crate::kv::cluster::Control;
use crate::raft::types::{Index, Term};
use crate::server::Server;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct LeaseTime {
    /// The log time at which the applied state wants its next tick, if it has any lease.
    pub(in crate::server) next_tick_ms: Option<u64>,
    /// The last term in which this server has led.
    term: Term,
    /// The log time at which it was elected in that term.
    elected_at_ms: u64,
    /// Its last tick in that term.
    last_tick: Option<Index>,
    is_paused: bool,
}

impl Server {
    pub(super) fn observe_election_for_lease_time(&mut self) {
        let term = self.raft.current_term();
        if self.raft.is_leader() && self.lease_time.term != term {
            let elected_at_ms = self.clock.now().0;
            self.lease_time = LeaseTime { term, elected_at_ms, last_tick: None, ..self.lease_time };
        }
    }

    /// The entries up to `index` have decided a request for a lock, whose client may wait at any
    /// server. Without this, a follower would learn that only at the leader's next tick.
    pub(in crate::server) fn announce_lock_results(&mut self, index: Index) {
        for peer in self.raft.peers().collect::<Vec<_>>() {
            self.raft.await_commit(peer, index);
        }
    }

    /// A paused leader appends no tick, so the time counts as an outage.
    pub(crate) fn pause_lease_time(&mut self, is_paused: bool) {
        self.lease_time.is_paused = is_paused;
    }

    /// `None` unless this server leads and there is a lease. The first tick of a term is due at
    /// once, because lease time stands still until then.
    pub(super) fn ms_until_lease_tick(&self) -> Option<u64> {
        let due_ms = self
            .lease_time
            .next_tick_ms
            .filter(|_| self.raft.is_leader() && !self.lease_time.is_paused)?;
        Some(self.lease_time.last_tick.map_or(0, |_| due_ms.saturating_sub(self.clock.now().0)))
    }

    /// A tick waits until the previous one has been applied. Otherwise a leader that cannot commit
    /// would fill its log with ticks, and the whole outage would count once they do commit.
    pub(super) fn propose_lease_tick_if_due(&mut self) {
        let LeaseTime { elected_at_ms, last_tick, .. } = self.lease_time;
        if self.ms_until_lease_tick() == Some(0)
            && last_tick.is_none_or(|index| index <= self.executed_index())
            && self.majority_can_write()
            && let Ok(entry) = self.propose_control(&Control::LeaseTick { elected_at_ms })
        {
            self.lease_time.last_tick = Some(entry.index);
            self.relay();
        }
    }
}
