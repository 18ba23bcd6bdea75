//! The problems with peers: one that cannot be reached, is silent, is too far away, or belongs to
//! another cluster.

use std::time::Duration;

use super::Problem;
use crate::config::limits::TICK_MS;
use crate::node::context::Node;
use crate::node::links::Link;
use crate::node::links::presence::{Presence, is_member};
use crate::raft::types::ServerId;
use crate::transport::handshake::Refusal;

/// A connected peer counts as silent after this long, or after an election timeout if that is more.
const SILENCE_MIN: Duration = Duration::from_secs(3);

/// A refused server dials more often than this for as long as it runs.
const DIAL_INTERVAL_MAX: Duration = Duration::from_secs(5);

const TWO_CLUSTERS: &str = "clients may be writing to two clusters. Check the addresses in \
    cluster.toml. After a restore, stop the servers that were not restored, and restore them too, \
    or empty their data directories so that they rejoin";

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    // A server that was restored alone has no peers to dial, so it only sees their dials.
    if let Some((cluster, at)) = &*node.peers.rival_cluster.lock()
        && at.elapsed() < DIAL_INTERVAL_MAX
    {
        let what =
            format!("a server with the same cluster.toml belongs to the cluster {cluster:?}");
        out.push(Problem::error("peer-refused", what, TWO_CLUSTERS));
    }
    for peer in node.links.ids() {
        let problem = node.links.get(peer).and_then(|link| problem(node, peer, &link));
        out.extend(problem.map(|problem| problem.about(peer.0)));
    }
}

/// For how long a peer has not responded, if that is too long. It may still be connected.
pub fn silence(node: &Node, peer: ServerId) -> Option<Duration> {
    // Heartbeats are the better evidence where there are any, because pings wait behind entries.
    let heard_ago_ticks = node.server.read(|server| {
        let status = server.raft().status();
        let follower = status.peers.iter().find(|it| it.id == peer).map(|it| it.heard_ago_ticks);
        follower.or(status.leader_heard_ago_ticks.filter(|_| status.leader == Some(peer)))
    });
    let silence = match heard_ago_ticks {
        Some(ticks) => Duration::from_millis(u64::from(ticks) * TICK_MS),
        None => node.links.get(peer)?.round_trip.lock().silence(),
    };
    let election_max = Duration::from_millis(node.config.raft.election_ms[1]);
    (silence >= SILENCE_MIN.max(election_max)).then_some(silence)
}

fn problem(node: &Node, peer: ServerId, link: &Link) -> Option<Problem> {
    let (is_member, are_voters) = node.server.read(|server| {
        let raft = server.raft();
        let voters = server.raft().membership();
        (is_member(raft, peer), voters.contains(peer) && voters.contains(raft.id()))
    });
    let outage = link.outage.lock().clone();
    let presence = *link.presence.lock();
    if let Some(outage) = outage {
        let what =
            format!("cannot reach peer={peer} failures={}: {}", outage.failures, outage.error);
        if outage.is_refused() && Refusal::is_other_cluster(&outage.error) {
            return Some(Problem::error("peer-refused", what, TWO_CLUSTERS));
        }
        if outage.is_refused() && Refusal::is_too_old(&outage.error) {
            return Some(Problem::warning(
                "peer-refused",
                what,
                "upgrade the server that is too old",
            ));
        }
        if outage.is_refused() {
            let advice = "correct the certificate, the configuration or the data directory of the \
                          server that is refused; the other server's log may say more";
            return Some(Problem::warning("peer-refused", what, advice));
        }
        let due = presence.warning_due(outage.since, &node.links.presences());
        let advice = "start it or repair the network, or replace it if its disk is lost";
        return (is_member && outage.failed_at >= due)
            .then(|| Problem::warning("peer-unreachable", what, advice));
    }
    // A peer that has just connected has had no time to respond, however long it was away.
    if !is_member || !matches!(presence, Presence::Arrived(at) if at.elapsed() >= SILENCE_MIN) {
        return None;
    }
    if let Some(silence) = silence(node, peer) {
        let what = format!("peer={peer} has not responded for {} s", silence.as_secs());
        let advice = "check whether its process is stopped or swapping, and check the network";
        return Some(Problem::warning("peer-silent", what, advice));
    }
    let election_min = Duration::from_millis(node.config.raft.election_ms[0]);
    link.round_trip.lock().problem(peer, are_voters.then_some(election_min))
}
