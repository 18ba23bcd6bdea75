//! What the gateway returns for a request.

use super::{ClientId, Slot, Space};
use crate::kv::database::Database;
use crate::kv::reply::{ReadResult, Reply, SlowQuery};
use crate::raft::types::ServerId;

/// The result of a request. See the [module documentation](super) for what each kind guarantees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The state machine executed the request. The reply may be an error.
    Done(Reply),
    /// A read that is too slow for the applier, with a view of the state. Running it yields the
    /// reply.
    Deferred(Box<SlowQuery>),
    /// The request was not executed and never will be.
    Refused(Refusal),
    /// The write may have been executed, and may still be executed later. A pipelined read gets
    /// this answer instead of a refusal if a later write has already been sent.
    Unknown,
}

impl Answer {
    /// Whether the request has been executed, or has its view of the state to run on.
    pub(crate) fn is_done(&self) -> bool {
        !matches!(self, Answer::Refused(_) | Answer::Unknown)
    }
}

/// A result from a state that is too old is used as it is, so the caller must have decided that no
/// retry is needed.
impl From<ReadResult> for Answer {
    fn from(result: ReadResult) -> Answer {
        match result {
            ReadResult::Reply(reply) => Answer::Done(reply),
            ReadResult::Slow(query) => Answer::Deferred(query),
            ReadResult::TooOld(too_old) => too_old.result.into(),
        }
    }
}

/// Why a request was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// No leader is known.
    NoLeader {
        /// The last known leader.
        last: Option<ServerId>,
    },
    /// Too many requests are pending at this server.
    TooMuchPending {
        /// The limit, in bytes.
        limit_bytes: usize,
    },
    /// A leader is known, but the write could not be sent, or the read could not be confirmed and
    /// executed, before the deadline. The leader's backlog is full, the leader does not respond, or
    /// this server has not caught up.
    NotInTime,
    /// This server has received no committed entry for a full deadline, so it could not answer in
    /// time. Its disk is stalled or full, or it is receiving a snapshot.
    Behind,
    /// The leader's disk is too full for this write, or no majority has space for it.
    NoSpace {
        /// The leader, or one of the full servers.
        server: ServerId,
        /// That server's last reported disk usage.
        space: Space,
    },
    /// The store, or a database, has reached its memory limit.
    StoreFull {
        /// The database, if the limit is its own.
        database: Option<Database>,
        /// The memory in use.
        used_bytes: u64,
        /// The limit.
        limit_bytes: u64,
    },
    /// This server is shutting down.
    Stopping,
    /// The write has waited for a leadership transfer, and its client has stopped sending since.
    LeaderMoved,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answered {
    pub(crate) client: ClientId,
    pub(crate) slot: Slot,
    pub(crate) answer: Answer,
}
