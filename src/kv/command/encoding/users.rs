//! What cluster version 6 adds after the header of an entry: a revision, and changes to users.
//!
//! ```text
//! header  [0x7e revision]  Write
//! header  [0x7e revision]  0x7d UserChange
//! ```
//!
//! The [revision](crate::kv::users) is a variable-length integer. It is left out if it is 0, so a
//! cluster without users writes what it wrote at version 1.

use byteview::ByteView;

use super::{DecodeError, HEADER_BYTES, decode_header, encode_body};
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{RequestId, Write};
use crate::kv::users::UserChange;

/// Like the tag of a control entry, these are far from the variant numbers of `Write`.
pub(super) const REVISION_TAG: u8 = 0x7e;
const USER_CHANGE_TAG: u8 = 0x7d;

/// Like [`encode`](super::encode), for a write that was authorized under this revision of its user.
pub fn encode_as(write: &Write, revision: u64) -> ByteView {
    match revision {
        0 => encode_body(write),
        _ => encode_body(&(REVISION_TAG, revision, write)),
    }
}

/// Encodes a change to the users that was authorized under this revision of the requesting user.
/// The revision has no effect unless the change [is from a client](UserChange::is_from_client).
pub fn encode_user_change(change: &UserChange, revision: u64) -> ByteView {
    match revision {
        0 => encode_body(&(USER_CHANGE_TAG, change)),
        _ => encode_body(&(REVISION_TAG, revision, USER_CHANGE_TAG, change)),
    }
}

/// Splits what follows the header into the revision and the write or change. A malformed revision
/// stays in the second part, which then fails to decode.
#[inline]
pub(super) fn split_revision(bytes: &[u8]) -> (u64, &[u8]) {
    let body = bytes.get(HEADER_BYTES..).unwrap_or_default();
    match body {
        [REVISION_TAG, rest @ ..] => {
            postcard::take_from_bytes(rest).ok().filter(|(it, _)| *it > 0).unwrap_or((0, body))
        }
        _ => (0, body),
    }
}

/// The revision under which an encoded command was authorized.
pub fn revision(bytes: &[u8]) -> u64 {
    split_revision(bytes).0
}

/// Whether an encoded command is a change to the users. Does not decode it.
pub fn is_user_change(bytes: &[u8]) -> bool {
    split_revision(bytes).1.first() == Some(&USER_CHANGE_TAG)
}

/// The lowest cluster version at which a gateway's command may be in the log.
pub fn version_needed(bytes: &[u8]) -> ClusterVersion {
    // A session measures a write without its header and its revision.
    let is_too_large = bytes.len() > crate::limits::V1_ENTRY_BYTES_MAX + 1024;
    let has_users = matches!(bytes.get(HEADER_BYTES), Some(&(REVISION_TAG | USER_CHANGE_TAG)));
    if is_too_large || has_users || super::proposal::is_proposal(bytes) {
        return ClusterVersion::V6;
    }
    ClusterVersion::V1
}

/// Decodes what [`encode_user_change`] and [`tag`](super::tag) wrote: the request id, the low-water
/// mark and the change.
pub fn decode_user_change(bytes: &[u8]) -> Result<(RequestId, u64, UserChange), DecodeError> {
    let (request, low_water_mark) = decode_header(bytes)?;
    match postcard::take_from_bytes(split_revision(bytes).1) {
        Ok(((USER_CHANGE_TAG, change), [])) => Ok((request, low_water_mark, change)),
        Ok(_) | Err(_) => Err(DecodeError::Command),
    }
}
