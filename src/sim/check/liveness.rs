//! Liveness: once the faults stop, the cluster must recover within a bounded time.
//!
//! A cluster that does nothing is perfectly safe. So every run ends with a recovery phase, in which
//! there must be one leader, every client must be served, and every server must apply the same log.
//! During a minority outage the majority must get there first, and all servers once it is over.
//!
//! # The time bound
//!
//! Recovery removes faults but not slowness: disks, network and threads stay as slow as they were,
//! as long as a leader can be elected (`Plan::stabilize`). So the bound is computed from the plan.
//!
//! - `e` is the time until entries commit again and earlier requests have been answered: a lease,
//!   ten election timeouts, two request deadlines, one client timeout, and one snapshot transfer.
//! - `n` is the number of entries to come: those that the slowest server lacks, the requests
//!   pending in gateways, and those that clients have yet to send.
//! - `t` is the worst-case time for one entry. With the smallest windows, they travel one by one.
//!
//! That makes `e + n t` if every request is sent once. But a request that misses its deadline ends
//! as "unknown" and stays in the log, and its client sends another. During recovery, the requests
//! of all clients together take at most half a deadline, so retries arrive at most half as fast as
//! entries commit: by time `T` there are `T / 2t` of them. The work is done once
//! `T - e ≥ (n + T / 2t) t`, that is, at `T = 2 (e + n t)`.

use super::ClusterView;
use crate::config::limits::LEASE_WAIT_MS;
use crate::raft::Role;
use crate::raft::types::Term;
use crate::sim::base::{CheckResult, HostId, Micros, TICK, Violation, ensure, hosts_in, id_of};
use crate::sim::nemesis::Outage;

/// Maximum election timeouts that recovery may take: one to notice that there is no leader, and a
/// few for split votes. The bound also applies to a server whose timeout has backed off.
const ELECTION_TIMEOUTS_MAX: u64 = 10;

/// Maximum election timeouts for which the leader must stay unchanged during an outage: enough for
/// every server of the minority to time out more than once.
const ELECTION_TIMEOUTS_WATCHED: u64 = 3;

/// How long recovery may take, counted from the last effect of a fault: `T` in the formula above.
pub(crate) fn recovery_time_max(view: &ClusterView) -> Micros {
    let plan = view.plan;
    // A request may use up its deadline twice: queued on its connection, and then in flight.
    let old_requests = 2 * plan.gateway.deadline_ticks * TICK + plan.clients.timeout();
    let lease = if plan.has_read_leases() { 1000 * LEASE_WAIT_MS } else { 0 };
    let elections = lease + ELECTION_TIMEOUTS_MAX * election_timeout(view);
    let once = elections + old_requests + snapshot_time_max(view);
    // Servers join one at a time, and each may need a snapshot.
    let until_commits = once * (1 + plan.members.joins_max(plan.servers));
    let entries = backlog(view) + view.clients.remaining_requests_max(&plan.clients);
    2 * (until_commits + entries * plan.entry_latency_max())
}

/// How long all servers may take to catch up once the clients have stopped.
pub(crate) fn catch_up_time_max(view: &ClusterView) -> Micros {
    backlog(view) * view.plan.entry_latency_max() + snapshot_time_max(view)
}

/// How long to watch that a minority does not disrupt the leader.
pub(crate) fn stability_time(view: &ClusterView) -> Micros {
    ELECTION_TIMEOUTS_WATCHED * election_timeout(view)
}

/// Whether no request is in flight, there is one leader, and every server that it reaches is in its
/// term and has applied its whole log.
pub(crate) fn has_converged(view: &ClusterView) -> bool {
    let Some((leader, term)) = view.leader_with_quorum() else { return false };
    let Some(end) = view.server(leader).map(|it| it.raft().log().last_index()) else {
        return false;
    };
    let agrees = |host| {
        view.server(host).is_some_and(|server| {
            let raft = server.raft();
            raft.current_term() == term
                && server.state.applied_index() == end.0
                && raft.log().last_index() == end
                && raft.commit_index() == end
        })
    };
    view.clients.is_idle() && hosts_in(view.reachable_from(leader)).all(agrees)
}

/// The failure to report when recovery exceeds its bound.
pub(crate) fn not_recovered(view: &ClusterView) -> Violation {
    let detail = format!("the cluster has not recovered in time:{}", describe(view));
    Violation { property: "Liveness", detail }
}

/// Checks that `leader` is still the leader, in the same term.
pub(crate) fn check_leader_unchanged(
    view: &ClusterView,
    leader: Option<(HostId, Term)>,
) -> CheckResult {
    let now = view.leader_with_quorum();
    ensure(now == leader, "A leader with a quorum is not deposed", || {
        format!("the leader's (host, term) was {leader:?} and is now {now:?}:{}", describe(view))
    })
}

/// Checks that no server has started a term. Without pre-vote (diss. §9.6), a partitioned server
/// would rejoin with a higher term and depose a healthy leader (S13).
pub(crate) fn check_term_unchanged(view: &ClusterView, highest: Option<Term>) -> CheckResult {
    ensure(view.highest_term() == highest, "A server that cannot win starts no term", || {
        format!("the highest term was {highest:?}:{}", describe(view))
    })
}

/// Whether the leader must survive the end of `outage`.
///
/// It need not if a returning server has a higher term, or was frozen during an election or a
/// leadership transfer: such a server is about to receive votes, or a TimeoutNow.
pub(crate) fn rejoin_is_harmless(
    view: &ClusterView,
    outage: Outage,
    awaits_timeout_now: impl Fn(HostId) -> bool,
) -> bool {
    let leader_term = view.leader_with_quorum().map(|(_, term)| term);
    (0..view.plan.servers as HostId).all(|host| {
        let Some(raft) = view.server(host).map(|server| server.raft()) else { return false };
        let campaigns = matches!(raft.role(), Role::PreCandidate(_) | Role::Candidate(_));
        let may_take_over = outage.freezes(host) && (campaigns || awaits_timeout_now(host));
        Some(raft.current_term()) <= leader_term && !may_take_over
    })
}

fn election_timeout(view: &ClusterView) -> Micros {
    u64::from(view.plan.raft.election_max_ticks) * TICK
}

/// The entries that the slowest server has yet to apply, plus the requests pending in gateways.
fn backlog(view: &ClusterView) -> u64 {
    let end = view.running().map(|(_, it)| it.raft().log().last_index().0).max();
    let applied = view.running().map(|(_, it)| it.state.applied_index()).min();
    let pending: usize = view.running().map(|(_, it)| it.server.gateway().pending_requests()).sum();
    end.unwrap_or(0).saturating_sub(applied.unwrap_or(0)) + pending as u64
}

/// The time to send the largest snapshot chunk by chunk, and to install it.
fn snapshot_time_max(view: &ClusterView) -> Micros {
    let bytes = view.running().map(|(_, it)| it.raft().status().snapshot_bytes).max();
    let chunks = bytes.unwrap_or(0).div_ceil(view.plan.raft.snapshots.chunk_bytes);
    (chunks + 1) * view.plan.chunk_latency_max()
}

/// The state of the cluster, as indented lines.
fn describe(view: &ClusterView) -> String {
    let mut lines = Vec::from_iter(view.outage.map(|outage| format!("outage: {outage}")));
    lines.extend((0..view.plan.servers as HostId).map(|host| match view.server(host) {
        None => format!("{} is down", id_of(host)),
        Some(it) => {
            format!("state machine at {}; {:?}", it.state.applied_index(), it.raft().status())
        }
    }));
    let served = view.clients.all_served();
    let busy = !view.clients.is_idle();
    lines.push(format!("all clients served: {served}; requests in flight: {busy}"));
    lines.iter().map(|line| format!("\n    {line}")).collect()
}
