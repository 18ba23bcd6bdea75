//! Former public names.

use super::message::ReadRequestId;
use super::{Gateway, PendingRead};
use crate::kv::command::RequestId;
use crate::raft::types::{Entry, ServerId};

pub(super) mod message {
    pub use crate::gateway::message::{
        MalformedGatewayMessage as MalformedForGateway, ReadRequestId as QuestionId,
    };
}

#[doc(hidden)]
impl Gateway {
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
