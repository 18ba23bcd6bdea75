//! Merges a client's consecutive pipelined SETs, or GETs, into one request.
//!
//! Merged SETs are one log entry, and merged GETs one query. The reply queue splits the answer
//! again, so the client sees no difference.

use crate::gateway::Request;
use crate::kv::command::{Action, Database, Proposal, Query, Statement};
use crate::kv::encoding;
use crate::raft::types::Command;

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
            Unsubmitted::Write(proposal) => {
                Request::Write(Command(encoding::encode_proposal(proposal, revision)))
            }
            Unsubmitted::Read(statement) => Request::Read(into_query(statement)),
            Unsubmitted::StaleRead(statement) => Request::StaleRead(into_query(statement)),
            Unsubmitted::Other(request) => request,
        }
    }
}

fn into_query(statement: Statement) -> Query {
    match statement {
        Statement { database: Database::FIRST, action: Action::Query(query) } => query,
        statement => Query::carrying(&statement),
    }
}
