//! The bodies of the hello and the welcome, in postcard.
//!
//! A body is the sender's [`Identity`]; in a hello, the id of the intended receiver; the sender's
//! directory id; its [`Details`]; and in a hello, an optional [`Introduction`].

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::HandshakeError;
use super::identity::{Identity, PeerHistory, Run};
use super::introduction::Introduction;
use super::standing::Standing;
use crate::config::limits::CLUSTER_NAME_BYTES_MAX;
use crate::raft::types::ServerId;
use crate::transport::frame::to_bytes;

/// The version of the protocol between servers.
pub const PEER_PROTOCOL_VERSION: u32 = 8;

/// What a hello or a welcome says about its sender.
pub(in crate::transport) struct PeerReport {
    pub(in crate::transport) identity: Identity,
    /// The run of this server that the sender saw last.
    pub(super) last_seen: Option<Run>,
    /// The highest cluster version that the sender supports.
    pub(in crate::transport) cluster_version: u32,
    pub(in crate::transport) standing: Option<Standing>,
    pub(in crate::transport) introduction: Option<Introduction>,
}

#[derive(Serialize, Deserialize)]
struct Details {
    /// The ids of the initial members, one byte each.
    membership: Vec<u8>,
    /// The run of the receiver that the sender saw last.
    last_seen: Option<Run>,
    /// The highest cluster version that the sender supports.
    cluster_version: u32,
    standing: Option<Standing>,
}

pub(super) fn encode_hello(
    ours: &Identity,
    receiver: ServerId,
    history: &dyn PeerHistory,
) -> Vec<u8> {
    let mut bytes = encode(ours, receiver, receiver, history);
    bytes.extend(to_bytes(&history.introduction(receiver).filter(Introduction::fits)));
    bytes
}

pub(super) fn encode_welcome(
    ours: &Identity,
    peer: ServerId,
    history: &dyn PeerHistory,
) -> Vec<u8> {
    encode(ours, (), peer, history)
}

/// The sender's report and the intended receiver.
pub(super) fn decode_hello(body: &[u8]) -> Result<(PeerReport, ServerId), HandshakeError> {
    let (report, receiver, introduction) = decode::<ServerId, Option<Introduction>>(body)?;
    if introduction.as_ref().is_some_and(|it| !it.fits()) {
        return Err(undecodable());
    }
    Ok((PeerReport { introduction, ..report }, receiver))
}

pub(super) fn decode_welcome(body: &[u8]) -> Result<PeerReport, HandshakeError> {
    decode(body).map(|(report, (), ())| report)
}

/// `receiver` is `()` in a welcome, which postcard encodes as nothing.
fn encode(
    ours: &Identity,
    receiver: impl Serialize,
    peer: ServerId,
    history: &dyn PeerHistory,
) -> Vec<u8> {
    let id = |server: &ServerId| u8::try_from(server.0).expect("the configuration bounds ids");
    let details = Details {
        membership: ours.membership.iter().map(id).collect(),
        last_seen: history.last_met(peer),
        cluster_version: history.cluster_versions().supported,
        standing: history.standing(peer),
    };
    to_bytes(&(ours, receiver, ours.directory, details))
}

/// Returns the report, the receiver, and what follows the details.
fn decode<Receiver: DeserializeOwned, Last: DeserializeOwned>(
    body: &[u8],
) -> Result<(PeerReport, Receiver, Last), HandshakeError> {
    let (fields, rest) = postcard::take_from_bytes(body).map_err(|_| undecodable())?;
    let (mut identity, receiver, directory, details, last): (Identity, _, _, Details, _) = fields;
    if !rest.is_empty() {
        return Err(undecodable());
    }
    // A refusal must have space for both cluster ids.
    if identity.cluster_id.len() > CLUSTER_NAME_BYTES_MAX {
        return Err(HandshakeError::Malformed("its cluster id is too long"));
    }
    let Details { membership, last_seen, cluster_version, standing } = details;
    identity.directory = directory;
    identity.membership = membership.into_iter().map(|id| ServerId(id.into())).collect();
    identity.has_joined = identity.membership.is_empty();
    let report = PeerReport { identity, last_seen, cluster_version, standing, introduction: None };
    Ok((report, receiver, last))
}

pub(super) fn undecodable() -> HandshakeError {
    HandshakeError::Malformed("its body cannot be decoded")
}
