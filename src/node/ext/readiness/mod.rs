//! Whether this server is live, and whether it is ready for clients.
//!
//! A server is *ready* if it is a voter or a read replica, is in touch with a leader, has caught
//! up, and is not stopping. It stays ready through an ordinary election, or a load balancer would
//! drop all servers at once. The timeout is shorter than that of [`Server::health`], which ends
//! feeds, and a server that has just started is not ready until it has heard from a leader.
//!
//! Readiness is about one server. All servers execute a slow entry at the same time, and a client
//! gains nothing by moving. So once a server has caught up, its state machine is compared with
//! those of the other voters, and not with the commit index. Their [state
//! hashes](crate::server::divergence) show how far they are.
//!
//! The ticker publishes the result, so a probe never waits for the server mutex. A server whose
//! ticker cannot get that mutex for many seconds is not *live*.

mod stale_reads;

use std::cmp::Reverse;
use std::mem;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use thiserror::Error;

use crate::config::RaftSection;
use crate::config::limits::TICK_MS;
use crate::node::clock;
use crate::node::context::{Node, Setup};
use crate::node::ext::problems::Problem;
use crate::raft::types::Index;
use crate::raft::{Raft, RoleName};
use crate::server::divergence::StateHash;
use crate::server::{Exclusion, Server, Unhealthy};

/// The least time for which a ready server may be without a leader, or behind it.
const READINESS_TIMEOUT_MS_MIN: u64 = 1000;

/// A server is not live once it has been unable to tick for this long.
const LIVENESS_TIMEOUT_MS: u64 = 10_000;

/// After the whole process was paused, a probe may run before the ticker does. It waits this long
/// for a tick before it concludes that there is none.
const TICK_WAIT: Duration = Duration::from_millis(500);

/// The state machine counts as idle after this many ticks without an entry.
const IDLE_TICKS: u32 = 25;

pub fn start(setup: &Setup) -> Readiness {
    let recovered_index = setup.server.read(|server| server.raft().log().last_index());
    Readiness {
        recovered_index,
        has_joined: setup.has_joined,
        ..Readiness::new(&setup.config.raft)
    }
}

pub fn tick(node: &Node, has_ticked: bool) {
    if !has_ticked {
        return node.readiness.skip_tick(clock::now());
    }
    let seen = node.server.read(Observation::of);
    let keeps_pace = node.readiness.tick(&seen, clock::now());
    node.server.take(|server| server.set_keeps_pace(keeps_pace));
    stale_reads::tick(node, keeps_pace);
    announce_state_if_idle(node, seen.applied);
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
    let (index, hash) = (Index(machine.applied_index()), machine.state_hash());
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

/// What readiness depends on, at one tick.
#[derive(Clone, Copy, Debug)]
pub struct Observation {
    exclusion: Option<Exclusion>,
    has_joined: bool,
    /// Ticks since a leader was last heard or, on a leader, a majority.
    contact_ticks: Option<u32>,
    /// The highest index known to be committed, whether or not this server has the entry.
    committed: Index,
    /// Until an entry of the current term is committed, `committed` may be far too low (§8).
    has_committed_in_term: bool,
    /// The last committed entry that this server has received.
    received: Index,
    /// The last entry that the state machine has finished.
    pub applied: Index,
    /// The highest index that another voter is known to have applied.
    applied_elsewhere: Index,
}

impl Observation {
    pub fn of(server: &Server) -> Observation {
        let (raft, status) = (server.raft(), server.raft().status());
        let incoming = raft.snapshots().incoming().map(|(snapshot, ..)| snapshot.last.index);
        Observation {
            exclusion: server.exclusion(),
            has_joined: server.has_joined(),
            contact_ticks: match status.role {
                RoleName::Leader => majority_contact_ticks(raft, &status),
                _ => status.leader_heard_ago_ticks,
            },
            committed: raft.leader_commit().max(incoming.unwrap_or_default()),
            has_committed_in_term: status.committed_in_term,
            received: raft.commit_index(),
            applied: server.executed_index(),
            applied_elsewhere: server.executed_by_other_voters(),
        }
    }
}

fn majority_contact_ticks(raft: &Raft, status: &crate::raft::Status) -> Option<u32> {
    let Reverse(ticks) = raft.membership().majority_value(|voter| {
        let follower = status.peers.iter().find(|peer| peer.id == voter);
        Reverse(follower.map_or(0, |follower| follower.heard_ago_ticks))
    });
    Some(ticks)
}

/// Turns a sequence of observations into a verdict.
#[derive(Default)]
struct Tracker {
    age_ticks: u64,
    /// `None` before the first contact.
    silent_ticks: Option<u64>,
    /// The next sample is taken once this one is reached.
    target: Option<Target>,
    /// The server has applied what was committed when it got in touch.
    has_replayed: bool,
    is_caught_up: bool,
}

/// What a server must have received and applied, as of `age_ticks` ago.
struct Target {
    received: Index,
    applied: Index,
    age_ticks: u64,
}

impl Tracker {
    fn tick(&mut self, seen: &Observation, timeout_ticks: u64) -> Result<(), Unready> {
        self.age_ticks += 1;
        let contact = seen.contact_ticks.map(u64::from).filter(|ago| *ago < self.age_ticks);
        let silence = self.silent_ticks.map(|ticks| ticks + 1);
        self.silent_ticks = contact.into_iter().chain(silence).min();
        let is_in_touch = self.silent_ticks.is_some_and(|ticks| ticks <= timeout_ticks);
        if is_in_touch {
            self.measure_lag(seen, timeout_ticks);
        } else {
            (self.target, self.has_replayed, self.is_caught_up) = (None, false, false);
        }
        match seen.exclusion {
            Some(exclusion) => Err(Unready::Excluded(exclusion)),
            None if !seen.has_joined => Err(Unready::NotJoined),
            None if !is_in_touch => Err(Unready::NoLeader),
            None if !self.is_caught_up => Err(Unready::Behind),
            None => Ok(()),
        }
    }

    fn measure_lag(&mut self, seen: &Observation, timeout_ticks: u64) {
        if self.target.is_none() && (self.is_caught_up || seen.has_committed_in_term) {
            let (received, applied) = (seen.committed, seen.committed);
            self.target = Some(Target { received, applied, age_ticks: 0 });
        }
        let Some(mut target) = self.target.take() else { return };
        if self.has_replayed {
            // At every tick, because the voter that was ahead may have gone.
            target.applied = target.applied.min(seen.applied_elsewhere);
        }
        let is_in_time = target.age_ticks <= timeout_ticks;
        if seen.received >= target.received && seen.applied >= target.applied {
            (self.has_replayed, self.is_caught_up) = (true, is_in_time);
        } else {
            self.is_caught_up &= is_in_time;
            target.age_ticks += 1;
            self.target = Some(target);
        }
    }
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
    tracker: Tracker,
    verdict: Result<(), Unready>,
    ticked_at: Instant,
    is_stopping: bool,
}

impl Readiness {
    /// The timeout allows for missing the leader, a split vote, and the election after it.
    pub fn new(timings: &RaftSection) -> Readiness {
        let [min_ms, max_ms] = timings.election_ms;
        let timeout = Duration::from_millis(READINESS_TIMEOUT_MS_MIN.max(2 * max_ms + min_ms));
        let (tracker, verdict) = (Tracker::default(), Err(Unready::NoLeader));
        let state = State { tracker, verdict, ticked_at: clock::now(), is_stopping: false };
        Readiness {
            state: Mutex::new(state),
            ticked: Condvar::new(),
            timeout,
            idle: Mutex::default(),
            recovered_index: Index::ZERO,
            has_joined: false,
        }
    }

    /// Call after each tick of the server. Returns whether it keeps pace with the other servers.
    pub fn tick(&self, seen: &Observation, now: Instant) -> bool {
        let mut state = self.record_tick(now);
        state.verdict = state.tracker.tick(seen, self.timeout.as_millis() as u64 / TICK_MS);
        state.tracker.is_caught_up
    }

    /// Call for each tick that slow motion leaves out, so that the server does not seem stalled.
    pub fn skip_tick(&self, now: Instant) {
        drop(self.record_tick(now));
    }

    fn record_tick(&self, now: Instant) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        // Missed ticks are not made up, so after a pause the server's own timers are outdated.
        if now.saturating_duration_since(state.ticked_at) > self.timeout {
            (state.tracker, state.verdict) = (Tracker::default(), Err(Unready::NoLeader));
        }
        state.ticked_at = now;
        self.ticked.notify_all();
        state
    }

    /// A graceful shutdown has begun.
    pub fn stop(&self) {
        self.state.lock().is_stopping = true;
    }

    /// Whether the server has caught up at least once since it got in touch with a leader.
    pub fn has_replayed(&self) -> bool {
        self.state.lock().tracker.has_replayed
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
    use super::*;

    const TIMEOUT_TICKS: u64 = 130;

    const CAUGHT_UP: Observation = Observation {
        exclusion: None,
        has_joined: true,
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

    fn after(tracker: &mut Tracker, ticks: u64, seen: Observation) -> Result<(), Unready> {
        (0..ticks).map(|_| tracker.tick(&seen, TIMEOUT_TICKS)).last().expect("a tick")
    }

    #[test]
    fn a_restarted_server_is_ready_only_once_it_has_applied_what_is_committed() {
        let tracker = &mut Tracker::default();
        let alone = Observation { contact_ticks: None, ..CAUGHT_UP };
        assert_eq!(after(tracker, 1, alone), Err(Unready::NoLeader));
        let new_leader = Observation { has_committed_in_term: false, ..CAUGHT_UP };
        assert_eq!(after(tracker, 2, new_leader), Err(Unready::Behind));
        let replaying = Observation { applied: Index(8), applied_elsewhere: Index(0), ..CAUGHT_UP };
        assert_eq!(after(tracker, 2, replaying), Err(Unready::Behind));
        assert_eq!(after(tracker, 1, CAUGHT_UP), Ok(()));
        let learner = Observation { has_joined: false, ..CAUGHT_UP };
        assert_eq!(after(tracker, 1, learner), Err(Unready::NotJoined));
    }

    #[test]
    fn a_server_stays_ready_through_an_election_or_a_lag_but_not_for_longer() {
        let electing =
            Observation { contact_ticks: None, has_committed_in_term: false, ..CAUGHT_UP };
        let lagging = Observation { committed: Index(10), ..CAUGHT_UP };
        let stuck = Observation { applied_elsewhere: Index(10), ..SLOW };
        for (trouble, reason) in
            [(electing, Unready::NoLeader), (lagging, Unready::Behind), (stuck, Unready::Behind)]
        {
            let tracker = &mut Tracker::default();
            assert_eq!(after(tracker, 1, CAUGHT_UP), Ok(()));
            assert_eq!(after(tracker, TIMEOUT_TICKS, trouble), Ok(()));
            assert_eq!(after(tracker, 2, trouble), Err(reason));
            assert_eq!(after(tracker, 2, Observation { applied: Index(10), ..stuck }), Ok(()));
        }
    }

    #[test]
    fn a_slow_entry_counts_only_from_when_another_server_has_finished_it() {
        let tracker = &mut Tracker::default();
        assert_eq!(after(tracker, 1, CAUGHT_UP), Ok(()));
        assert_eq!(after(tracker, 100 * TIMEOUT_TICKS, SLOW), Ok(()));
        let overtaken = Observation { applied_elsewhere: Index(10), ..SLOW };
        assert_eq!(after(tracker, TIMEOUT_TICKS, overtaken), Ok(()));
        assert_eq!(after(tracker, 2, overtaken), Err(Unready::Behind));
        assert_eq!(after(tracker, 2, SLOW), Ok(()), "the faster server has gone");
    }

    #[test]
    fn a_server_that_cannot_tick_is_not_live_and_afterwards_needs_a_new_contact() {
        let readiness = Readiness::new(&RaftSection::default());
        let long_ago = Instant::now() - Duration::from_millis(LIVENESS_TIMEOUT_MS + 1);
        readiness.tick(&CAUGHT_UP, long_ago);
        assert!(matches!(readiness.check_live(), Err(Unready::Stalled(_))));
        readiness.tick(&Observation { contact_ticks: Some(1), ..CAUGHT_UP }, Instant::now());
        assert_eq!(readiness.check_live(), Ok(()));
        assert_eq!(readiness.check_ready(), Err(Unready::NoLeader));
    }
}
