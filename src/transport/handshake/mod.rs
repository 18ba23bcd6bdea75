//! The handshake, in which two servers identify themselves before any frame is sent.
//!
//! The dialler sends a *hello*. The acceptor replies with a *welcome* or a *refusal*. Each side
//! checks the other, because:
//!
//! - an address in `cluster.toml` may now belong to another cluster (S92), to another server, or to
//!   something that is not a Raft server (S94);
//! - servers initialized with different member lists would count different majorities;
//! - a server running on an old copy of its data directory has lost votes and entries. Each side
//!   checks the other's report against its [`PeerHistory`] (S20, S45);
//! - a server that does not support the cluster version could not execute the log.
//!
//! The handshake catches mistakes. It is not authentication: a peer that lies passes it (S91).
//! Inside TLS, the id that a peer claims must be the one in its certificate. Without TLS, a cluster
//! with a password first demands a [`proof`].
//!
//! A server speaks one protocol version, which the last release speaks too. So a cluster can be
//! upgraded one server at a time, and one release at a time.

mod checks;
mod error;
pub(super) mod fault;
mod identity;
pub(crate) mod inquiry;
mod introduction;
mod message;
pub(crate) mod proof;
mod standing;
pub(super) mod wire;

use std::time::{Duration, Instant};

use super::channel::Channel;
use super::secure::check_sender;
use crate::config::limits::{CLUSTER_NAME_BYTES_MAX, HANDSHAKE_MS_MAX};
use crate::raft::types::ServerId;
use crate::transport::frame::to_bytes;
use checks::{check_hello, check_replacements, check_version, check_welcome, conclude};
use message::PeerReport;
use standing::RefusalReport;
use wire::{HELLO, Packet, REFUSAL, REFUSAL_WITH_REPORT, WELCOME};

pub(crate) use checks::configured_id;
pub use error::{HandshakeError, Refusal};
pub(crate) use fault::ClusterFault;
pub use identity::{ClusterVersions, Identity, PeerHistory, Run};
pub use introduction::Introduction;
pub use message::PEER_PROTOCOL_VERSION;
pub use standing::{LogState, Standing, Verdict};

/// The time allowed for a whole handshake, during which the acceptor may sync a file.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_millis(HANDSHAKE_MS_MAX);

/// Runs the dialler's side, and returns the peer's identity. Changes the socket's timeouts.
pub fn initiate(
    channel: Channel<'_>,
    ours: &Identity,
    receiver: ServerId,
    history: &dyn PeerHistory,
    deadline: Instant,
) -> Result<Identity, HandshakeError> {
    send_hello(channel, ours, receiver, history, deadline)?;
    let reply = wire::receive(channel, deadline)?;
    // A later release knows best how to upgrade to it, so its own refusal is reported.
    if reply.kind == REFUSAL && reply.version >= PEER_PROTOCOL_VERSION {
        let text = escape(&String::from_utf8_lossy(&reply.body));
        if let Some(verdict) = Verdict::of_text(&text) {
            history.observe(receiver, verdict, None);
        }
        return Err(HandshakeError::RefusedByPeer(text));
    }
    check_version(reply.version).map_err(HandshakeError::Refused)?;
    if reply.kind == REFUSAL_WITH_REPORT {
        let (RefusalReport { server, verdict, standing }, text) =
            postcard::take_from_bytes(&reply.body).map_err(|_| message::undecodable())?;
        check_sender(channel, server)?;
        history.observe(server, verdict, Some(standing));
        let other_server = Refusal::Server { expected: receiver, found: server };
        return Err(match escape(&String::from_utf8_lossy(text)) {
            text if text == other_server.to_string() => HandshakeError::Refused(other_server),
            text => HandshakeError::RefusedByPeer(text),
        });
    }
    if reply.kind != WELCOME {
        return Err(HandshakeError::Malformed("neither a welcome nor a refusal"));
    }
    let peer = message::decode_welcome(&reply.body)?;
    check_sender(channel, peer.identity.server)?;
    let checked = check_welcome(&peer, receiver, ours, history);
    let (verdict, checked) = conclude(checked, Verdict::Connected, &peer, history);
    if let Some(verdict) = verdict {
        history.observe(peer.identity.server, verdict, peer.standing);
    }
    checked.map_err(HandshakeError::Refused)?;
    Ok(peer.identity)
}

pub(super) fn send_hello(
    channel: Channel<'_>,
    ours: &Identity,
    receiver: ServerId,
    history: &dyn PeerHistory,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    assert!(ours.cluster_id.len() <= CLUSTER_NAME_BYTES_MAX, "the configuration bounds its length");
    let body = message::encode_hello(ours, receiver, history);
    wire::send(channel, &Packet { version: PEER_PROTOCOL_VERSION, kind: HELLO, body }, deadline)
}

/// Answers the dialler's first packet, and returns all that the peer has reported. Only the
/// dialler's first frame shows that it has accepted this server too.
pub(super) fn answer_hello(
    channel: Channel<'_>,
    Packet { version, kind, body }: Packet,
    ours: &Identity,
    peers: &[ServerId],
    history: &dyn PeerHistory,
    deadline: Instant,
) -> Result<PeerReport, HandshakeError> {
    let refuse = |refusal: Refusal, report: Option<RefusalReport>| {
        let kind = if report.is_some() { REFUSAL_WITH_REPORT } else { REFUSAL };
        let mut body = report.as_ref().map_or(Vec::new(), to_bytes);
        body.extend(refusal.to_string().into_bytes());
        // Best effort: the caller logs the reason whether or not the dialler receives it.
        drop(wire::send(channel, &Packet::truncated(kind, body), deadline));
        HandshakeError::Refused(refusal)
    };
    check_version(version).map_err(|refusal| refuse(refusal, None))?;
    if kind != HELLO {
        return Err(HandshakeError::Malformed("not a hello"));
    }
    let (peer, receiver) = message::decode_hello(&body)?;
    authenticate(channel, peer.identity.server, deadline)?;
    let dialler = peer.identity.server;
    let report = |verdict: Option<Verdict>| {
        let standing = peer.standing.as_ref().and(history.standing(dialler))?;
        Some(RefusalReport { server: ours.server, verdict: verdict?, standing })
    };
    if let Some(refusal) = check_replacements(&peer.identity, receiver, ours, history) {
        // Its own report is outdated, or is not about this server, and so is not observed.
        return Err(refuse(refusal, report(Some(Verdict::NotListed))));
    }
    let checked = check_hello(&peer, receiver, ours, peers, history);
    let (verdict, checked) = conclude(checked, Verdict::Welcomed, &peer, history);
    if let Some(verdict) = verdict {
        history.observe(dialler, verdict, peer.standing.clone());
    }
    if let Err(refusal) = checked {
        return Err(refuse(refusal, report(verdict)));
    }
    let body = message::encode_welcome(ours, dialler, history);
    wire::send(channel, &Packet { version, kind: WELCOME, body }, deadline)?;
    Ok(peer)
}

/// Refuses a dialler that claims another id than its certificate.
fn authenticate(
    channel: Channel<'_>,
    claimed: ServerId,
    deadline: Instant,
) -> Result<(), HandshakeError> {
    let checked = check_sender(channel, claimed);
    Ok(checked.inspect_err(|failure| send_refusal(channel, &failure.to_string(), deadline))?)
}

/// Sends the refusal to the other side, and returns it as this side's error.
fn refuse(channel: Channel<'_>, refusal: Refusal, deadline: Instant) -> HandshakeError {
    send_refusal(channel, &refusal.to_string(), deadline);
    HandshakeError::Refused(refusal)
}

/// Tells the dialler why it is refused, if the connection still works.
pub(super) fn send_refusal(channel: Channel<'_>, reason: &str, deadline: Instant) {
    drop(wire::send(channel, &Packet::truncated(REFUSAL, reason.into()), deadline));
}

/// Escapes characters that could forge a log line (S95). Quotes and backslashes stay readable.
fn escape(text: &str) -> String {
    let escape = |character: char| match character {
        '"' | '\'' | '\\' => character.to_string(),
        _ => character.escape_debug().to_string(),
    };
    text.chars().map(escape).collect()
}
