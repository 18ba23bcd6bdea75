//! The bodies of the hello and the welcome, in postcard.
//!
//! A body is the sender's [`Identity`]; in a hello, the id of the intended receiver; the sender's
//! directory id; and since version 6 an [`Extension`].

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::HandshakeError;
use super::identity::{Identity, Run};
use crate::limits::CLUSTER_NAME_BYTES_MAX;
use crate::raft::types::ServerId;

/// The version of the protocol between servers.
pub const PEER_PROTOCOL_VERSION: u32 = 6;

/// The oldest supported version. Its handshake lacks the initial members and the last run seen; its
/// frames are the same.
pub const OLDEST_PEER_PROTOCOL_VERSION: u32 = 5;

/// What a hello or a welcome says about its sender.
pub(super) struct PeerReport {
    pub(super) identity: Identity,
    /// The run of this server that the sender saw last.
    pub(super) last_seen: Option<Run>,
}

/// The fields added in version 6.
#[derive(Default, Serialize, Deserialize)]
struct Extension {
    /// The ids of the initial members, one byte each.
    membership: Vec<u8>,
    /// The run of the receiver that the sender saw last.
    last_seen: Option<Run>,
}

pub(super) fn encode_hello(
    version: u32,
    ours: &Identity,
    receiver: ServerId,
    last_seen: Option<Run>,
) -> Vec<u8> {
    encode(version, ours, receiver, last_seen)
}

pub(super) fn encode_welcome(version: u32, ours: &Identity, last_seen: Option<Run>) -> Vec<u8> {
    encode(version, ours, (), last_seen)
}

/// The sender's report and the intended receiver.
pub(super) fn decode_hello(
    version: u32,
    body: &[u8],
) -> Result<(PeerReport, ServerId), HandshakeError> {
    decode(version, body)
}

pub(super) fn decode_welcome(version: u32, body: &[u8]) -> Result<PeerReport, HandshakeError> {
    decode(version, body).map(|(report, ())| report)
}

/// `receiver` is `()` in a welcome, which postcard encodes as nothing.
fn encode(
    version: u32,
    ours: &Identity,
    receiver: impl Serialize,
    last_seen: Option<Run>,
) -> Vec<u8> {
    let mut bytes = to_bytes(&(ours, receiver, ours.directory));
    if version > OLDEST_PEER_PROTOCOL_VERSION {
        let id = |server: &ServerId| u8::try_from(server.0).expect("the configuration bounds ids");
        let membership = ours.membership.iter().map(id).collect();
        bytes.extend(to_bytes(&Extension { membership, last_seen }));
    }
    bytes
}

fn to_bytes(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("writing to memory cannot fail")
}

fn decode<R: DeserializeOwned>(
    version: u32,
    body: &[u8],
) -> Result<(PeerReport, R), HandshakeError> {
    let undecodable = || HandshakeError::Malformed("its body cannot be decoded");
    let has_extension = version > OLDEST_PEER_PROTOCOL_VERSION;
    let ((mut identity, receiver, directory), rest): ((Identity, R, _), _) =
        postcard::take_from_bytes(body).map_err(|_| undecodable())?;
    let (extension, rest) = match has_extension {
        true => postcard::take_from_bytes(rest).map_err(|_| undecodable())?,
        false => (Extension::default(), rest),
    };
    if !rest.is_empty() {
        return Err(undecodable());
    }
    // A refusal must have space for both cluster ids.
    if identity.cluster_id.len() > CLUSTER_NAME_BYTES_MAX {
        return Err(HandshakeError::Malformed("its cluster id is too long"));
    }
    identity.directory = directory;
    identity.membership = extension.membership.into_iter().map(|id| ServerId(id.into())).collect();
    identity.has_joined = has_extension && identity.membership.is_empty();
    Ok((PeerReport { identity, last_seen: extension.last_seen }, receiver))
}
