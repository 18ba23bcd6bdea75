//! The released requests and answers of the gateway, and the methods that take or return them.

pub mod message;

use self::message::{GatewayMessage, ReadRequestId};
use crate::compat::kv::command::{Outcome, Query};
use crate::kv::reply::ReadResult;
use crate::kv::request::{Cost, RequestId, encoding};
use crate::raft::types::{Command, Entry, Index, ServerId};
use crate::server::gateway::{self as new, Answer as NewAnswer, RequestKind};
pub use crate::server::gateway::{ClientId, Gateway, Level, Options, Refusal, Slot, Space};

/// The result of a request. [`crate::server::gateway`] says what each kind guarantees.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The state machine executed the request. The outcome may be an error.
    Done(Outcome),
    /// The request was not executed and never will be.
    Refused(Refusal),
    /// The write may have been executed, and may still be executed later. A pipelined read gets
    /// this answer instead of a refusal if a later write has already been sent.
    Unknown,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered {
    pub client: ClientId,
    pub slot: Slot,
    pub answer: Answer,
}

convert! {
    shared { Refused(refusal), Unknown, }
    from Answer { Answer::Done(outcome) => ReadResult::from(outcome).into(), }
    from NewAnswer {
        NewAnswer::Done(reply) => Answer::Done(reply.into()),
        NewAnswer::Deferred(query) => Answer::Done(ReadResult::Slow(query).into()),
    }
}

impl From<new::Answered> for Answered {
    fn from(new::Answered { client, slot, answer }: new::Answered) -> Answered {
        Answered { client, slot, answer: answer.into() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Write(Command),
    Read(Query),
    StaleRead(Query),
    Wait { index: Index, ticks: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingRead {
    pub client: ClientId,
    pub slot: Slot,
    pub query: Query,
}

impl From<Request> for new::Request {
    fn from(request: Request) -> new::Request {
        match request {
            Request::Write(command) => {
                let proposal = encoding::decode_untagged(&command.0);
                let cost = proposal.as_ref().map(Cost::of).unwrap_or_default();
                new::Request { kind: RequestKind::Write(command), cost }
            }
            Request::Read(query) => new::Request::read(query.into()),
            Request::StaleRead(query) => new::Request::stale_read(query.into()),
            Request::Wait { index, ticks } => new::Request::wait(index, ticks),
        }
    }
}

impl From<new::Request> for Request {
    fn from(request: new::Request) -> Request {
        match request.kind {
            RequestKind::Write(command) => Request::Write(command),
            RequestKind::Read(statement) => Request::Read(statement.into()),
            RequestKind::StaleRead(statement) => Request::StaleRead(statement.into()),
            RequestKind::Wait { index, ticks } => Request::Wait { index, ticks },
        }
    }
}

impl From<PendingRead> for new::PendingRead {
    fn from(PendingRead { client, slot, query }: PendingRead) -> new::PendingRead {
        new::PendingRead { client, slot, statement: query.into() }
    }
}

impl From<new::PendingRead> for PendingRead {
    fn from(read: new::PendingRead) -> PendingRead {
        PendingRead { client: read.client, slot: read.slot, query: read.statement.into() }
    }
}

#[doc(hidden)]
impl Gateway {
    pub fn take_messages(&mut self, to: ServerId) -> Vec<GatewayMessage> {
        self.take_outgoing(to).into_iter().filter_map(GatewayMessage::of).collect()
    }

    /// Submits a request to which no past refusal extends. It is still refused together with an
    /// earlier request of its client that is pending now.
    pub fn submit(&mut self, client: ClientId, slot: Slot, request: Request) {
        self.end_pipeline(client);
        self.submit_request(client, slot, request.into());
    }

    pub fn submit_pipelined(&mut self, client: ClientId, slot: Slot, request: Request) {
        self.submit_request(client, slot, request.into());
    }

    pub fn take_queries(&mut self, applied: Index) -> Vec<PendingRead> {
        self.take_ready_reads(applied).into_iter().map(Into::into).collect()
    }

    pub fn take_piggybacked_reads(&mut self, entry: &Entry) -> Vec<PendingRead> {
        self.take_reads_after(entry).into_iter().map(Into::into).collect()
    }

    pub fn take_answers(&mut self) -> Vec<Answered> {
        self.drain_answers().into_iter().map(Answered::from).collect()
    }

    /// The state machine has executed a read.
    pub fn answered(&mut self, client: ClientId, slot: Slot, outcome: Outcome) {
        self.read_executed(client, slot, outcome.into());
    }

    /// The state machine has applied an entry. `outcome` is `None` for a duplicate.
    pub fn applied(&mut self, request: RequestId, outcome: Option<Outcome>) {
        self.write_applied(request, outcome.map(Into::into), 0);
        self.start_throttled_writes();
    }

    deprecated!(fn next_question(&mut self) -> Option<u64> => next_read_request);
    deprecated!(
        fn adopt_question(&mut self, from: ServerId, question: ReadRequestId)
            -> u64 => register_peer_read
    );
    deprecated!(fn all_have_room(&self) -> bool => all_have_space);
    deprecated!(fn refuses_for(&self) -> Option<ServerId> => full_server);
    deprecated!(fn refuse_for_space(&mut self, whose: Option<ServerId>) => set_full_server);
    deprecated!(
        fn take_reads_behind(&mut self, entry: &Entry) -> Vec<PendingRead> => take_piggybacked_reads
    );
    deprecated!(fn is_at_rest(&self) -> bool => is_idle);
    deprecated!(fn waits_for(&self, request: RequestId) -> bool => is_pending);
    deprecated!(fn leads(&self) -> bool => is_leader);
}
