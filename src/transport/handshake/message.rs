//! The bodies of the hello and the welcome, in postcard.
//!
//! A body is the sender's [`Identity`]; in a hello, the id of the intended receiver; the sender's
//! directory id; an [`Extension6`]; since version 7 an [`Extension7`]; and in a hello since
//! version 8, an optional [`Introduction`]. No release prefers version 7, but a dialler falls back
//! to it when a long hello gets no reply.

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

/// The oldest supported version. Its frames are the same.
pub const OLDEST_PEER_PROTOCOL_VERSION: u32 = 6;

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

/// The fields added in version 6.
#[derive(Default, Serialize, Deserialize)]
struct Extension6 {
    /// The ids of the initial members, one byte each.
    membership: Vec<u8>,
    /// The run of the receiver that the sender saw last.
    last_seen: Option<Run>,
}

/// The fields added in version 7.
#[derive(Serialize, Deserialize)]
struct Extension7 {
    /// The highest cluster version that the sender supports.
    cluster_version: u32,
    standing: Option<Standing>,
}

/// What an older peer is taken to report.
impl Default for Extension7 {
    fn default() -> Extension7 {
        Extension7 { cluster_version: 1, standing: None }
    }
}

pub(super) fn encode_hello(
    version: u32,
    ours: &Identity,
    receiver: ServerId,
    history: &dyn PeerHistory,
) -> Vec<u8> {
    let mut bytes = encode(version, ours, receiver, receiver, history);
    if version >= 8 {
        bytes.extend(to_bytes(&history.introduction(receiver).filter(Introduction::fits)));
    }
    bytes
}

pub(super) fn encode_welcome(
    version: u32,
    ours: &Identity,
    peer: ServerId,
    history: &dyn PeerHistory,
) -> Vec<u8> {
    encode(version, ours, (), peer, history)
}

/// The sender's report and the intended receiver.
pub(super) fn decode_hello(
    version: u32,
    body: &[u8],
) -> Result<(PeerReport, ServerId), HandshakeError> {
    decode(version, version >= 8, body)
}

pub(super) fn decode_welcome(version: u32, body: &[u8]) -> Result<PeerReport, HandshakeError> {
    decode(version, false, body).map(|(report, ())| report)
}

/// `receiver` is `()` in a welcome, which postcard encodes as nothing.
fn encode(
    version: u32,
    ours: &Identity,
    receiver: impl Serialize,
    peer: ServerId,
    history: &dyn PeerHistory,
) -> Vec<u8> {
    let mut bytes = to_bytes(&(ours, receiver, ours.directory));
    let id = |server: &ServerId| u8::try_from(server.0).expect("the configuration bounds ids");
    let membership = ours.membership.iter().map(id).collect();
    bytes.extend(to_bytes(&Extension6 { membership, last_seen: history.last_met(peer) }));
    if version >= 7 {
        let cluster_version = history.cluster_versions().supported;
        bytes.extend(to_bytes(&Extension7 { cluster_version, standing: history.standing(peer) }));
    }
    bytes
}

fn decode<R: DeserializeOwned>(
    version: u32,
    has_introduction: bool,
    body: &[u8],
) -> Result<(PeerReport, R), HandshakeError> {
    let ((mut identity, receiver, directory), rest): ((Identity, R, _), _) =
        postcard::take_from_bytes(body).map_err(|_| undecodable())?;
    let (Extension6 { membership, last_seen }, rest) = take_extension(true, rest)?;
    let (Extension7 { cluster_version, standing }, rest) = take_extension(version >= 7, rest)?;
    let (introduction, rest): (Option<Introduction>, _) = take_extension(has_introduction, rest)?;
    if !rest.is_empty() || introduction.as_ref().is_some_and(|it| !it.fits()) {
        return Err(undecodable());
    }
    // A refusal must have space for both cluster ids.
    if identity.cluster_id.len() > CLUSTER_NAME_BYTES_MAX {
        return Err(HandshakeError::Malformed("its cluster id is too long"));
    }
    identity.directory = directory;
    identity.membership = membership.into_iter().map(|id| ServerId(id.into())).collect();
    identity.has_joined = identity.membership.is_empty();
    Ok((PeerReport { identity, last_seen, cluster_version, standing, introduction }, receiver))
}

fn take_extension<E: DeserializeOwned + Default>(
    is_present: bool,
    bytes: &[u8],
) -> Result<(E, &[u8]), HandshakeError> {
    match is_present {
        true => postcard::take_from_bytes(bytes).map_err(|_| undecodable()),
        false => Ok((E::default(), bytes)),
    }
}

pub(super) fn undecodable() -> HandshakeError {
    HandshakeError::Malformed("its body cannot be decoded")
}
