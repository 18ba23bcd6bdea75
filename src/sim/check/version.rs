//! Which cluster version a client's write needs.
//!
//! This file asks neither `encoding::version_needed` nor the table of calls, on which the servers
//! rely.

use byteview::ByteView;

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Action, Statement};
use crate::kv::encoding;

/// The lowest version whose binary can decode this command, not counting its user.
pub(crate) fn version_of_proposal(command: &ByteView) -> ClusterVersion {
    let Ok((.., proposal)) = encoding::decode_proposal(command) else { return ClusterVersion::V1 };
    if proposal.statements().iter().any(is_for_jobs) {
        ClusterVersion::V6
    } else if proposal.into_write().is_err() {
        ClusterVersion::V5
    } else {
        ClusterVersion::V1
    }
}

/// Of the workload's calls, those on streams start with X, and the blocking ones with B.
fn is_for_jobs(statement: &Statement) -> bool {
    match &statement.action {
        Action::Script(_) => true,
        Action::Call(call) => {
            call.name().starts_with(['X', 'B'])
                || matches!(call.name(), "PUBLISH" | "SUBSCRIPTIONS")
        }
        Action::Command(_) | Action::Query(_) => false,
    }
}
