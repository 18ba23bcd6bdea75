//! Which cluster version a client's write needs.
//!
//! This file asks neither `encoding::version_needed` nor the table of calls, on which the servers
//! rely.

use byteview::ByteView;

use crate::kv::cluster::ClusterVersion;
use crate::kv::encoding;

/// The lowest version whose binary can decode this command, not counting its user.
pub(crate) fn version_of_proposal(command: &ByteView) -> ClusterVersion {
    let Ok((.., proposal)) = encoding::decode_proposal(command) else { return ClusterVersion::V1 };
    if proposal.into_write().is_err() { ClusterVersion::V6 } else { ClusterVersion::V1 }
}
