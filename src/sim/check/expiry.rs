//! Keys must expire even when no client writes.
//!
//! The timestamps in the log decide when a key expires. Without writes there would be no new
//! timestamps, and an expired key would stay in memory and unnoticed by WATCH. So when a key is
//! due, the leader appends an entry that carries only a timestamp. In a healthy cluster, every
//! server must drop the key within a bounded time of its deadline: the minimum interval between
//! such entries, plus the time to commit and apply two entries (one may already be in flight).

use super::ClusterView;
use crate::config::limits::CLOCK_ENTRY_MS_MIN;
use crate::raft::types::Term;
use crate::sim::base::{CheckResult, HostId, Micros, TICK, ensure, id_of};

/// The check covers the keys that are due within this time of its start.
const WINDOW: Micros = 300_000;

/// Watches the keys that are about to expire in an idle cluster.
#[derive(Debug)]
pub(crate) struct ExpiryChecker {
    leader_term: Term,
    /// The leader's log time when the check started.
    start_ms: u64,
}

impl ExpiryChecker {
    /// Starts a check, unless there is no leader or no key is about to expire.
    pub(crate) fn start(view: &ClusterView) -> Option<ExpiryChecker> {
        let (leader_term, start_ms) = leader_time(view)?;
        let checker = ExpiryChecker { leader_term, start_ms };
        checker.due_key(view).is_some().then_some(checker)
    }

    /// How long the cluster must run before [`ExpiryChecker::finish`].
    pub(crate) fn duration(view: &ClusterView) -> Micros {
        WINDOW + CLOCK_ENTRY_MS_MIN * 1_000 + 3 * TICK + 2 * view.plan.entry_latency_max()
    }

    /// Checks that every watched key is gone.
    pub(crate) fn finish(self, view: &ClusterView) -> CheckResult {
        // A slow network can cause a leader change even without faults.
        let same_leader = leader_time(view).filter(|(term, _)| *term == self.leader_term);
        let Some((_, now_ms)) = same_leader else { return Ok(()) };
        let Some((host, deadline_ms)) = self.due_key(view) else { return Ok(()) };
        ensure(false, "Keys expire in an idle cluster", || {
            format!(
                "{} still has a key that was due at {deadline_ms} ms; the leader's log time is \
                 {now_ms} ms, and no client has written since {} ms",
                id_of(host),
                self.start_ms
            )
        })
    }

    /// A server that has a key due within the window, and that key's deadline.
    fn due_key(&self, view: &ClusterView) -> Option<(HostId, u64)> {
        view.running()
            .filter_map(|(host, server)| Some((host, server.state.next_deadline_ms()?)))
            .find(|(_, deadline_ms)| *deadline_ms <= self.start_ms + WINDOW / 1_000)
    }
}

/// The leader's term and its current log time.
fn leader_time(view: &ClusterView) -> Option<(Term, u64)> {
    let (_, leader) = view.running().find(|(_, server)| server.raft().is_leader())?;
    Some((leader.raft().current_term(), leader.server.log_time().0))
}
