//! A [`Connection`] learns the cluster version for a request that its server's version lacks.

use super::blocked::Postponed;
use super::{Close, Connection};
use crate::kv::reply::Reply;
use crate::node::client::reply_queue::PendingReply;
use crate::protocol::Protocol;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::server::gateway::Slot;

impl Connection {
    /// Has the driver bring the version up to date. The client has not sent this command, and gets
    /// no reply to it.
    pub(super) fn learn_version(&mut self) {
        if self.ext.pubsub.is_unavailable() && self.session.holds_sentinel_patterns() {
            return;
        }
        if self.refuse_request(&ClientRequest::Server(ServerCommand::LearnVersion)).is_none() {
            let command = Postponed::Command(Box::new(ServerCommand::LearnVersion));
            self.postpone(command, PendingReply::new(Protocol::Silence, 0, None));
            self.is_learning_version = true;
        }
    }

    /// Refuses the request that has waited for the version.
    ///
    /// If that is a SELECT, the connection ends. Some clients ignore its error and would use
    /// database 0 from then on, but they send SELECT again on a new connection.
    pub(super) fn fail_to_learn_version(&mut self, slot: Slot, refusal: Reply) {
        if self.session.holds_select() {
            self.reply(slot, Reply::Ok); // the slot is silent
            return self.close(Close::Refused(refusal));
        }
        self.session.refuse_held_request(refusal.clone());
        self.reply(slot, refusal);
    }
}
