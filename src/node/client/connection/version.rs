//! A [`Connection`] learns the cluster version for a request that its server's version lacks.

use super::Connection;
use super::blocked::Postponed;
use crate::kv::cluster::ClusterVersion;
use crate::kv::reply::Reply;
use crate::node::client::reply_queue::PendingReply;
use crate::protocol::Protocol;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::server::gateway::Slot;

impl Connection {
    /// Has the driver wait for the version. The client has not sent this command, and gets no reply
    /// to it.
    pub(super) fn learn_version(&mut self, needed: ClusterVersion) {
        let command = ServerCommand::LearnVersion(needed);
        if self.refuse_request(&ClientRequest::Server(command.clone())).is_none() {
            let pending = PendingReply::new(Protocol::Silence, 0, None);
            self.postpone(Postponed::Command(Box::new(command)), pending);
            self.is_learning_version = true;
        }
    }

    /// Refuses the request that has waited for the version.
    pub(super) fn fail_to_learn_version(&mut self, slot: Slot, refusal: Reply) {
        self.session.refuse_held_request(refusal.clone());
        self.reply(slot, refusal);
    }
}
