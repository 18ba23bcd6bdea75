//! What the gateway returns for a request.

use super::{ClientId, Refusal, Slot};
use crate::kv::reply::{ReadResult, Reply, SlowQuery};

/// The result of a request. See the [module documentation](super) for what each kind guarantees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The state machine executed the request. The reply may be an error.
    Done(Reply),
    /// A WATCH is done, and has observed this state.
    Watched {
        /// The index of the last entry applied.
        seen_at: u64,
        /// Whether each key existed, in argument order.
        existed: Vec<bool>,
    },
    /// A read is as good as done, but too slow for the applier. Running it yields the reply.
    Deferred(Box<SlowQuery>),
    /// The request was not executed and never will be.
    Refused(Refusal),
    /// The write may have been executed, and may still be executed later. A pipelined read gets
    /// this answer instead of a refusal if a later write has already been sent.
    Unknown,
}

/// Accepts a state that is too old. The caller has decided that it suffices.
impl From<ReadResult> for Answer {
    fn from(result: ReadResult) -> Answer {
        match result {
            ReadResult::Reply(reply) => Answer::Done(reply),
            ReadResult::Watched { seen_at, existed } => Answer::Watched { seen_at, existed },
            ReadResult::Slow(query) => Answer::Deferred(query),
            ReadResult::TooOld(too_old) => too_old.result.into(),
        }
    }
}

/// An answer and the request it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Answered {
    /// The client to reply to.
    pub(crate) client: ClientId,
    /// The request's position in the client's pipeline.
    pub(crate) slot: Slot,
    /// The answer.
    pub(crate) answer: Answer,
}
