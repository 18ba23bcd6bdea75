//! Starts a planned leadership transfer, and chooses the next leader if the operator has named
//! none.

use std::cmp::Reverse;

use super::context::Node;
use super::ext::sentinel::write_pause;
use super::links::Links;
use super::shared_server::SharedServer;
use crate::raft::Refused;
use crate::raft::types::ServerId;

/// Smaller differences between round trips are noise.
const STEP_MS: u128 = 5;

/// A voter that lacks no more than this is only waiting for a sync, and the transfer lets it
/// finish.
const LAG_ENTRIES_MAX: u64 = 64;

/// The followers that are up to date, the nearest first. A distant leader would make every request
/// cross the long link twice.
pub fn nearest_first(server: &SharedServer, links: &Links) -> Vec<ServerId> {
    let mut status = server.read(|server| server.raft().status());
    status.peers.retain(|peer| peer.match_index.plus(LAG_ENTRIES_MAX) >= status.commit_index);
    status.peers.sort_by_cached_key(|peer| {
        let round_trip = links.get(peer.id).and_then(|link| link.round_trip.lock().estimate());
        let distance = round_trip.map_or(u128::MAX, |it| it.as_millis() / STEP_MS);
        (distance, Reverse((peer.match_index, peer.id)))
    });
    status.peers.iter().map(|peer| peer.id).collect()
}

/// Returns the successor. It may first wait for up to a second.
pub fn transfer(node: &Node, to: Option<ServerId>) -> Result<ServerId, Refused> {
    write_pause::transfer_leadership(node, || match to {
        Some(_) => node.server.update(|server| server.transfer_leadership(to)),
        None => transfer_to_nearest(&node.server, &node.links),
    })
}

fn transfer_to_nearest(server: &SharedServer, links: &Links) -> Result<ServerId, Refused> {
    let mut candidates = nearest_first(server, links);
    server.update(|server| {
        candidates.retain(|peer| server.raft().is_connected(*peer));
        // The core refuses a learner, and a voter that has been silent.
        let nearest = candidates.iter().find_map(|it| server.transfer_leadership(Some(*it)).ok());
        nearest.map_or_else(|| server.transfer_leadership(None), Ok)
    })
}
