//! Decides whether to accept a peer.

use super::error::{Refusal, UPGRADE_STEP};
use super::identity::{Identity, PeerHistory};
use super::message::{PEER_PROTOCOL_VERSION, PeerReport};
use super::standing::Verdict;
use crate::config::naming::{self, place};
use crate::raft::types::ServerId;

pub(super) fn check_version(theirs: u32) -> Result<(), Refusal> {
    let ours = PEER_PROTOCOL_VERSION;
    if theirs == ours { Ok(()) } else { Err(Refusal::Version { theirs, ours }) }
}

/// The acceptor's checks. `receiver` is the server that the dialler meant to reach.
pub(super) fn check_hello(
    peer: &PeerReport,
    receiver: ServerId,
    ours: &Identity,
    peers: &[ServerId],
    history: &dyn PeerHistory,
) -> Result<(), Refusal> {
    check_identity(&peer.identity, ours)?;
    if receiver != ours.server {
        return Err(Refusal::Server { expected: receiver, found: ours.server });
    }
    let server = peer.identity.server;
    let is_introduced = || match (&peer.standing, &peer.introduction) {
        (Some(standing), Some(it)) => history.accepts_introduction(&peer.identity, standing, it),
        _ => false,
    };
    if !peers.contains(&server) && !is_introduced() && !history.has_become_a_peer(server) {
        return Err(Refusal::Unknown { server, peers: peers.to_vec() });
    }
    check_history(peer, history)
}

/// The refusal of a dialler that has been replaced, or that means this server's predecessor.
/// Neither is a conflict between data directories.
pub(super) fn check_replacements(
    theirs: &Identity,
    receiver: ServerId,
    ours: &Identity,
    history: &dyn PeerHistory,
) -> Option<Refusal> {
    check_identity(theirs, ours).ok()?;
    let server = theirs.server;
    if let Some(successor) = history.replacement_of(server) {
        return Some(Refusal::History(format!(
            "{server} has been replaced by {successor} and cannot return: stop it, and delete its \
             data directory"
        )));
    }
    let is_predecessor = receiver < ours.server && place(receiver.0) == place(ours.server.0);
    is_predecessor.then_some(Refusal::Server { expected: receiver, found: ours.server })
}

/// The dialler's checks. `receiver` is the server that it meant to reach.
pub(super) fn check_welcome(
    peer: &PeerReport,
    receiver: ServerId,
    ours: &Identity,
    history: &dyn PeerHistory,
) -> Result<(), Refusal> {
    check_identity(&peer.identity, ours)?;
    if peer.identity.server != receiver {
        return Err(Refusal::Server { expected: receiver, found: peer.identity.server });
    }
    check_history(peer, history)
}

fn check_history(peer: &PeerReport, history: &dyn PeerHistory) -> Result<(), Refusal> {
    history.recognise(&peer.identity, peer.last_seen).map_err(Refusal::History)
}

/// Follows `check_hello` or `check_welcome` with the last check, and adds the verdict. A peer that
/// is only too old gets none: it needs an upgrade, and nothing is wrong with either directory.
pub(super) fn conclude(
    checked: Result<(), Refusal>,
    success: Verdict,
    peer: &PeerReport,
    history: &dyn PeerHistory,
) -> (Option<Verdict>, Result<(), Refusal>) {
    if let Err(refusal) = &checked {
        return (Verdict::of(refusal, peer.standing.as_ref()), checked);
    }
    let checked = check_cluster_version(peer, history);
    (checked.is_ok().then_some(success), checked)
}

fn check_cluster_version(peer: &PeerReport, history: &dyn PeerHistory) -> Result<(), Refusal> {
    let server = peer.identity.server;
    let supported = peer.cluster_version;
    history.note_cluster_version(server, supported);
    let required = history.cluster_versions().required;
    if supported < required {
        return Err(Refusal::History(format!(
            "{server} is too old: it supports only cluster version {supported}, and the cluster \
             needs version {required}. Upgrade {server}. {UPGRADE_STEP}"
        )));
    }
    Ok(())
}

fn check_identity(theirs: &Identity, ours: &Identity) -> Result<(), Refusal> {
    check_cluster(theirs, ours)?;
    if theirs.run_id == ours.run_id {
        return Err(Refusal::Itself(ours.server));
    }
    if theirs.server == ours.server {
        return Err(Refusal::Twice {
            server: ours.server,
            theirs: theirs.run_id,
            ours: ours.run_id,
        });
    }
    check_membership(theirs, ours)
}

/// The `[cluster] id` of the file, from the cluster id in a handshake.
pub(crate) fn configured_id(cluster_id: &str) -> &str {
    naming::configured_cluster(without_origin(cluster_id))
}

pub(super) fn check_cluster_id(theirs: &str, ours: &Identity) -> Result<(), Refusal> {
    if without_origin(theirs) != without_origin(&ours.cluster_id) {
        return Err(Refusal::Cluster { theirs: theirs.to_owned(), ours: ours.cluster_id.clone() });
    }
    Ok(())
}

fn check_cluster(theirs: &Identity, ours: &Identity) -> Result<(), Refusal> {
    let name = |it: &Identity| it.cluster_id.clone();
    check_cluster_id(&theirs.cluster_id, ours)?;
    // A server that joins later starts empty, whatever the others were restored from.
    if theirs.cluster_id != ours.cluster_id && !theirs.has_joined && !ours.has_joined {
        let origin = |it: &Identity| (it.server, name(it));
        return Err(Refusal::Origin { theirs: origin(theirs), ours: origin(ours) });
    }
    Ok(())
}

/// The cluster's id without the backup that follows a `+`.
pub(super) fn without_origin(cluster_name: &str) -> &str {
    cluster_name.split('+').next().unwrap_or_default()
}

fn check_membership(theirs: &Identity, ours: &Identity) -> Result<(), Refusal> {
    // An initial member that claims to have joined was recreated, or initialized with `--join` by
    // mistake. It would not know that it is a voter.
    for (one, other) in [(theirs, ours), (ours, theirs)] {
        if one.has_joined && other.membership.contains(&one.server) {
            return Err(Refusal::Founder(one.server));
        }
    }
    let both_known = !theirs.membership.is_empty() && !ours.membership.is_empty();
    if both_known && theirs.membership != ours.membership {
        let members = |it: &Identity| (it.server, it.membership.clone());
        return Err(Refusal::Membership { theirs: members(theirs), ours: members(ours) });
    }
    Ok(())
}
