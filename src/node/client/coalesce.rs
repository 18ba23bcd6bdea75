//! Merges a client's consecutive pipelined SETs, or GETs, into one request.
//!
//! Merged SETs are one log entry, and merged GETs one query. The reply queue splits the answer
//! again, so the client sees no difference.

use crate::gateway::request::Request;
use crate::kv::command::Database;
use crate::kv::request::{Action, Proposal, Query, Statement};

/// A request for the gateway that later ones may still be merged into. It is encoded only when
/// nothing more can be.
pub enum Unsubmitted {
    Write(Proposal),
    /// A linearizable read.
    Read(Statement),
    StaleRead(Statement),
    /// Any other request.
    Other(Request),
}

impl Unsubmitted {
    /// A linearizable read.
    pub fn query(database: Database, query: Query) -> Unsubmitted {
        Unsubmitted::Read(Statement { database, action: Action::Query(query) })
    }

    /// Merges `next` into this request if possible. Returns whether it did.
    pub fn merge(&mut self, next: &Unsubmitted) -> bool {
        use Unsubmitted::{Read, Write};
        match (self, next) {
            (Write(Proposal::Single(batch)), Write(Proposal::Single(next)))
            | (Read(batch), Read(next)) => batch.coalesce(next),
            _ => false,
        }
    }

    /// The request as the gateway takes it. `revision` is that of the user who has authorized it.
    pub fn encode(self, revision: u64) -> Request {
        match self {
            Unsubmitted::Write(proposal) => Request::write(&proposal, revision),
            Unsubmitted::Read(statement) => Request::read(statement),
            Unsubmitted::StaleRead(statement) => Request::stale_read(statement),
            Unsubmitted::Other(request) => request,
        }
    }
}
