//! Which cluster version a client's write needs.
//!
//! This file asks neither `encoding::version_needed` nor the table of calls, on which the servers
//! rely.

use byteview::ByteView;

use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Statement, encoding};

/// The lowest version whose binary can decode this command, not counting its user.
pub(crate) fn version_of_proposal(command: &ByteView) -> ClusterVersion {
    let Some(proposal) = encoding::decode_untagged(command) else { return ClusterVersion::V1 };
    if is_plain(&proposal) { ClusterVersion::V1 } else { since::PROPOSALS }
}

/// Whether a proposal has only commands and queries, and only in database 0.
pub(crate) fn is_plain(proposal: &Proposal) -> bool {
    let watches_other = matches!(proposal, Proposal::Transaction { watches, .. }
        if watches.iter().any(|(database, _)| *database != Database::FIRST));
    let is_plain = |it: &Statement| {
        it.database == Database::FIRST && matches!(it.action, Action::Command(_) | Action::Query(_))
    };
    !watches_other && proposal.statements().iter().all(is_plain)
}
