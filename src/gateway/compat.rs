//! Former public names.

use super::message::ReadRequestId;
use super::{ClientId, Gateway, PendingRead, Refusal, Slot, answer};
use crate::kv::command::{Outcome, RequestId};
use crate::kv::reply::ReadResult;
use crate::raft::types::{Entry, ServerId};

pub(super) mod message {
    pub use crate::gateway::message::{
        MalformedGatewayMessage as MalformedForGateway, ReadRequestId as QuestionId,
    };
}

/// The result of a request. See the [module documentation](super) for what each kind guarantees.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Answer {
    /// The state machine executed the request. The outcome may be an error.
    Done(Outcome),
    /// The request was not executed and never will be.
    Refused(Refusal),
    /// The write may have been executed, and may still be executed later. A pipelined read gets
    /// this answer instead of a refusal if a later write has already been sent.
    Unknown,
}

/// An answer and the request it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Answered {
    /// The client to reply to.
    pub client: ClientId,
    /// The request's position in the client's pipeline.
    pub slot: Slot,
    /// The answer.
    pub answer: Answer,
}

impl From<answer::Answer> for Answer {
    fn from(answer: answer::Answer) -> Answer {
        match answer {
            answer::Answer::Done(reply) => Answer::Done(reply.into()),
            answer::Answer::Watched { seen_at, existed } => {
                Answer::Done(Outcome::Watched { seen_at, existed })
            }
            answer::Answer::Deferred(query) => Answer::Done(ReadResult::Slow(query).into()),
            answer::Answer::Refused(refusal) => Answer::Refused(refusal),
            answer::Answer::Unknown => Answer::Unknown,
        }
    }
}

impl From<Answer> for answer::Answer {
    fn from(answer: Answer) -> answer::Answer {
        match answer {
            Answer::Done(outcome) => ReadResult::from(outcome).into(),
            Answer::Refused(refusal) => answer::Answer::Refused(refusal),
            Answer::Unknown => answer::Answer::Unknown,
        }
    }
}

impl From<answer::Answered> for Answered {
    fn from(answer::Answered { client, slot, answer }: answer::Answered) -> Answered {
        Answered { client, slot, answer: answer.into() }
    }
}

#[doc(hidden)]
impl Gateway {
    /// Takes the answers produced since the last call.
    pub fn take_answers(&mut self) -> Vec<Answered> {
        self.drain_answers().into_iter().map(Answered::from).collect()
    }

    /// The state machine has executed a read.
    pub fn answered(&mut self, client: ClientId, slot: Slot, outcome: Outcome) {
        self.read_executed(client, slot, outcome.into());
    }

    /// The state machine has applied an entry. `outcome` is `None` for a duplicate.
    pub fn applied(&mut self, request: RequestId, outcome: Option<Outcome>) {
        self.write_applied(request, outcome.map(Into::into));
    }

    #[deprecated(note = "use `next_read_request`")]
    pub fn next_question(&mut self) -> Option<u64> {
        self.next_read_request()
    }

    #[deprecated(note = "use `register_peer_read`")]
    pub fn adopt_question(&mut self, from: ServerId, question: ReadRequestId) -> u64 {
        self.register_peer_read(from, question)
    }

    #[deprecated(note = "use `all_have_space`")]
    pub fn all_have_room(&self) -> bool {
        self.all_have_space()
    }

    #[deprecated(note = "use `full_server`")]
    pub fn refuses_for(&self) -> Option<ServerId> {
        self.full_server()
    }

    #[deprecated(note = "use `set_full_server`")]
    pub fn refuse_for_space(&mut self, whose: Option<ServerId>) {
        self.set_full_server(whose)
    }

    #[deprecated(note = "use `take_piggybacked_reads`")]
    pub fn take_reads_behind(&mut self, entry: &Entry) -> Vec<PendingRead> {
        self.take_piggybacked_reads(entry)
    }

    #[deprecated(note = "use `is_idle`")]
    pub fn is_at_rest(&self) -> bool {
        self.is_idle()
    }

    #[deprecated(note = "use `is_pending`")]
    pub fn waits_for(&self, request: RequestId) -> bool {
        self.is_pending(request)
    }

    #[deprecated(note = "use `is_leader`")]
    pub fn leads(&self) -> bool {
        self.is_leader()
    }
}
