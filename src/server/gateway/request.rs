//! A request as the gateway takes it.

use crate::config::limits::USUAL_REQUEST_BYTES_MAX;
use crate::kv::database::DatabaseSet;
use crate::kv::request::{Annotations, Cost, Growth, Proposal, Statement, WorkKind, encoding};
use crate::kv::users::UserChange;
use crate::raft::types::{Command, Index};

/// What the gateway keeps for each pending request, apart from its text.
const BOOKKEEPING_BYTES: usize = 128;

/// Identifies a client connection. Unique until the server restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientId(pub u64);

/// A request's position in its connection's pipeline. Replies are sent in slot order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Slot(pub u64);

impl From<Slot> for u64 {
    fn from(slot: Slot) -> u64 {
        slot.0
    }
}

/// A client request to the store. It is built before the server's mutex is taken, because encoding
/// a write takes a pass over it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) kind: RequestKind,
    pub(crate) cost: Cost,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    /// A write, or a change to the users, encoded for the log. The gateway fills in its
    /// request ID.
    Write(Command),
    /// A linearizable read.
    Read(Statement),
    /// A read of the local state, however old. It is the only read that is not linearizable, but it
    /// never sees an older state than an earlier request of its connection.
    StaleRead(Statement),
    /// WAITINDEX: returns this server's applied index once that reaches `index`, or after a timeout
    /// of at most half the deadline.
    Wait { index: Index, ticks: u64 },
    /// Returns a read index, without waiting until it is applied. It executes nothing, so it takes
    /// no part in the order of its connection's requests.
    ReadIndex,
}

/// What a request adds to the gateway's totals while it is pending.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Footprint {
    /// The size that counts toward `Options::pending_bytes_max`.
    pub(super) bytes: usize,
    /// The most that the request can add to the store.
    pub(super) growth: Growth,
    /// The databases that it can add to.
    pub(super) databases: DatabaseSet,
    /// `WorkKind::NONE` unless the request is a write that may be slow to apply.
    pub(super) kind: WorkKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PendingRead {
    pub(crate) client: ClientId,
    pub(crate) slot: Slot,
    pub(crate) statement: Statement,
}

/// Whether a request or command of this size is [large](super::ext::large).
pub(crate) fn is_large(bytes: usize) -> bool {
    bytes > USUAL_REQUEST_BYTES_MAX
}

impl Request {
    /// A write that was authorized under this revision of its user.
    pub(crate) fn write(proposal: &Proposal, revision: u64) -> Request {
        Request::annotated(proposal, revision, Cost::of(proposal), &Annotations::default())
    }

    /// Like [`Request::write`], for a caller that has worked out the cost and the annotations.
    pub(crate) fn annotated(
        proposal: &Proposal,
        revision: u64,
        mut cost: Cost,
        annotations: &Annotations,
    ) -> Request {
        if annotations.limit.is_some() {
            // No gateway refuses it for lack of space, because the state machine applies the limit.
            cost.growth = Growth::NONE;
            cost.growing_databases = DatabaseSet::NONE;
        }
        cost.is_held_pop = annotations.hold.is_some();
        let command = Command(encoding::encode_annotated(proposal, revision, annotations));
        Request { kind: RequestKind::Write(command), cost }
    }

    /// A change to the users is not refused for lack of space: users have a limit of their own, and
    /// a full store must not keep an operator from revoking a right.
    pub(crate) fn user_change(change: &UserChange, revision: u64) -> Request {
        let command = Command(encoding::encode_user_change(change, revision));
        Request { kind: RequestKind::Write(command), cost: Cost::default() }
    }

    pub(crate) fn read(statement: Statement) -> Request {
        Request { cost: Cost::of_statement(&statement), kind: RequestKind::Read(statement) }
    }

    pub(crate) fn stale_read(statement: Statement) -> Request {
        Request { cost: Cost::of_statement(&statement), kind: RequestKind::StaleRead(statement) }
    }

    pub(crate) fn wait(index: Index, ticks: u64) -> Request {
        Request { kind: RequestKind::Wait { index, ticks }, cost: Cost::default() }
    }

    pub(crate) fn read_index() -> Request {
        Request { kind: RequestKind::ReadIndex, cost: Cost::default() }
    }

    /// A copy that leaves this write's buffer unshared, as the gateway needs it to be.
    pub(crate) fn unshared(&self) -> Request {
        let RequestKind::Write(command) = &self.kind else { return self.clone() };
        Request { kind: RequestKind::Write(Command(command.0[..].into())), cost: self.cost }
    }

    pub(super) fn footprint(&self) -> Footprint {
        let (bytes, growth, kind) = match &self.kind {
            RequestKind::Write(command) => {
                let text_bytes = command.len().saturating_sub(encoding::HEADER_BYTES);
                (command.len(), self.cost.growth.with_text(text_bytes), self.cost.kind)
            }
            _ => (self.cost.bytes, Growth::NONE, WorkKind::NONE),
        };
        let databases = self.cost.growing_databases;
        Footprint { bytes: BOOKKEEPING_BYTES + bytes, growth, databases, kind }
    }
}
