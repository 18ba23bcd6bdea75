//! Merges a client's consecutive pipelined SETs, or GETs, into one request.
//!
//! Merged SETs are one log entry, and merged GETs one query. The reply queue splits the answer
//! again, so the client sees no difference.

use crate::gateway::Request;
use crate::kv::command::{Proposal, Write};
use crate::kv::encoding;
use crate::raft::types::Command;

/// A request for the gateway that later ones may still be merged into.
pub enum Unsubmitted {
    /// A write, which is encoded only when nothing more can be merged.
    Write(Write),
    /// A write that is never merged.
    Proposal(Proposal),
    /// Any other request.
    Other(Request),
}

impl Unsubmitted {
    /// Merges `next` into this request if possible. Returns whether it did.
    pub fn merge(&mut self, next: &Unsubmitted) -> bool {
        use Unsubmitted::{Other, Write};
        match (self, next) {
            (Write(write), Write(next)) => write.coalesce(next),
            (Other(Request::Read(query)), Other(Request::Read(next))) => query.coalesce(next),
            _ => false,
        }
    }

    /// The request as the gateway takes it. `revision` is that of the user who has authorized it.
    pub fn encode(self, revision: u64) -> Request {
        match self {
            Unsubmitted::Write(write) => {
                Request::Write(Command(encoding::encode_as(&write, revision)))
            }
            Unsubmitted::Proposal(proposal) => {
                Request::Write(Command(encoding::encode_proposal(proposal, revision)))
            }
            Unsubmitted::Other(request) => request,
        }
    }
}
