//! Whether this server is live, and whether it is ready for clients.
//!
//! A server is *ready* if it is a voter or a read replica, is in touch with a leader, has caught
//! up, and is not stopping. The [`Server`] measures all of that.
//!
//! The ticker publishes the result, so a probe never waits for the server mutex. A server whose
//! ticker cannot get that mutex for many seconds is not *live*.

mod stale_reads;

use std::mem;
use std::time::{Duration, Instant};

use thiserror::Error;

use crate::config::limits::TICK_MS;
use crate::locks::{Condvar, Mutex, MutexGuard};
use crate::node::clock;
use crate::node::context::{Node, Setup};
use crate::node::services::problems::Problem;
use crate::raft::types::Index;
use crate::server::divergence::StateHash;
use crate::server::{Exclusion, Server, Unhealthy};

/// A server is not live once it has been unable to tick for this long.
const LIVENESS_TIMEOUT_MS: u64 = 10_000;

/// After the whole process was paused, a probe may run before the ticker does. It waits this long
/// for a tick before it concludes that there is none.
const TICK_WAIT: Duration = Duration::from_millis(500);

/// The state machine counts as idle after this many ticks without an entry.
const IDLE_TICKS: u32 = 25;

pub fn start(setup: &Setup) -> Readiness {
    let (recovered_index, timeout_ticks) = (setup.server)
        .read(|server| (server.raft().log().last_index(), server.health_timeouts().ready_ticks));
    let timeout = Duration::from_millis(timeout_ticks * TICK_MS);
    Readiness { recovered_index, has_joined: setup.has_joined, ..Readiness::new(timeout) }
}

/// Call it even for the ticks that slow motion leaves out, or the server would seem stalled.
pub fn tick(node: &Node, has_ticked: bool) {
    let readiness = &node.readiness;
    let now = clock::now();
    let was_paused = now > readiness.state.lock().ticked_at + readiness.timeout;
    if was_paused {
        node.server.take(Server::observe_pause);
    }
    let (verdict, has_replayed, applied) =
        node.server.read(|it| (verdict(it), it.has_replayed(), it.executed_index()));
    readiness.publish(verdict, has_replayed, now);
    if has_ticked {
        stale_reads::tick(node);
        announce_state_if_idle(node, applied);
    }
}

fn verdict(server: &Server) -> Result<(), Unready> {
    match server.exclusion() {
        Some(exclusion) => Err(Unready::Excluded(exclusion)),
        None if !server.has_joined() => Err(Unready::NotJoined),
        None if !server.is_in_touch() => Err(Unready::NoLeader),
        None if !server.keeps_pace() => Err(Unready::Behind),
        None => Ok(()),
    }
}

/// Shows the peers where the state machine has stopped. The regular hashes cover only the first
/// entry of each period, so a peer that is stuck at a later one would not know that it is behind.
fn announce_state_if_idle(node: &Node, applied: Index) {
    let (idle_at, ticks) = &mut *node.readiness.idle.lock();
    *ticks = if mem::replace(idle_at, applied) == applied { ticks.saturating_add(1) } else { 0 };
    if *ticks != IDLE_TICKS || node.server.read(Server::last_hashed_index) >= applied {
        return;
    }
    // The ticker never waits for the applier.
    let Some(machine) = node.state_machine.try_lock() else { return *ticks = 0 };
    let index = Index(machine.applied_index());
    let hash = machine.state_hash();
    drop(machine);
    node.server.update(|server| server.announce_state(StateHash { index, hash }));
}

/// The server's health, unless it is normal while servers start, stop or join.
pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    out.extend(match node.health() {
        Err(health @ Unhealthy::Excluded(exclusion)) => {
            let text = exclusion.explanation();
            let (what, advice) = text.split_once(": ").unwrap_or((text, ""));
            Some(Problem::error(health.name(), what, advice))
        }
        Err(health @ Unhealthy::CutOff)
            if !node.links.is_in_transition() && node.server.read(Server::has_joined) =>
        {
            let advice = "start the servers that are down, or repair the network between them";
            Some(Problem::error(health.name(), health.to_string(), advice))
        }
        Err(health @ Unhealthy::Behind) if node.readiness.has_replayed() => {
            let advice = "check its processors, its disk and the network";
            Some(Problem::warning(health.name(), health.to_string(), advice))
        }
        _ => None,
    });
}

/// Why a server is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Unready {
    #[error("stopping: this server is shutting down")]
    Stopping,
    #[error("not a member: {}", .0.explanation())]
    Excluded(Exclusion),
    #[error("not a member: this server is a learner, or waits to be added")]
    NotJoined,
    #[error("no leader: this server is not in touch with a leader that has a majority")]
    NoLeader,
    #[error("catching up: this server has not applied all committed entries")]
    Behind,
    #[error("stalled: this server has been unable to work for {} ms", .0.as_millis())]
    Stalled(Duration),
}

/// The verdict of the last tick.
pub struct Readiness {
    state: Mutex<State>,
    ticked: Condvar,
    timeout: Duration,
    /// The last applied entry, and for how many ticks it has been that. Only the ticker locks it.
    idle: Mutex<(Index, u32)>,
    /// The end of the log at the start. The previous run may have applied all of it.
    recovered_index: Index,
    /// The server has joined a running cluster, perhaps in place of another.
    has_joined: bool,
}

struct State {
    has_replayed: bool,
    verdict: Result<(), Unready>,
    ticked_at: Instant,
    is_stopping: bool,
}

impl Readiness {
    fn new(timeout: Duration) -> Readiness {
        let verdict = Err(Unready::NoLeader);
        let ticked_at = clock::now();
        let state = State { verdict, has_replayed: false, ticked_at, is_stopping: false };
        Readiness {
            state: Mutex::new(state),
            ticked: Condvar::new(),
            timeout,
            idle: Mutex::default(),
            recovered_index: Index::ZERO,
            has_joined: false,
        }
    }

    fn publish(&self, verdict: Result<(), Unready>, has_replayed: bool, ticked_at: Instant) {
        let mut state = self.state.lock();
        *state = State { verdict, has_replayed, ticked_at, ..*state };
        self.ticked.notify_all();
    }

    /// A graceful shutdown has begun.
    pub fn stop(&self) {
        self.state.lock().is_stopping = true;
    }

    /// Whether the server has caught up at least once since it got in touch with a leader.
    pub fn has_replayed(&self) -> bool {
        self.state.lock().has_replayed
    }

    /// Whether clients should be sent to this server.
    pub fn check_ready(&self) -> Result<(), Unready> {
        let mut state = self.state.lock();
        if state.is_stopping {
            return Err(Unready::Stopping);
        }
        self.check_ticking(&mut state, self.timeout)?;
        state.verdict
    }

    /// Fails only if a restart would help.
    pub fn check_live(&self) -> Result<(), Unready> {
        self.check_ticking(&mut self.state.lock(), Duration::from_millis(LIVENESS_TIMEOUT_MS))
    }

    fn check_ticking(
        &self,
        state: &mut MutexGuard<'_, State>,
        timeout: Duration,
    ) -> Result<(), Unready> {
        if clock::since(state.ticked_at) > timeout {
            self.ticked.wait_for(state, TICK_WAIT);
        }
        let stalled = clock::since(state.ticked_at);
        if stalled > timeout { Err(Unready::Stalled(stalled)) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn a_server_that_cannot_tick_is_neither_live_nor_ready() {
        let readiness = Readiness::new(Duration::from_secs(1));
        let long_ago = Instant::now() - Duration::from_millis(LIVENESS_TIMEOUT_MS + 1);
        readiness.publish(Ok(()), true, long_ago);
        assert_matches!(readiness.check_live(), Err(Unready::Stalled(_)));
        assert_matches!(readiness.check_ready(), Err(Unready::Stalled(_)));
        readiness.publish(Ok(()), true, Instant::now());
        assert_eq!(readiness.check_live(), Ok(()));
    }
}
