//! Former public names.

mod results;

mod tasks;

pub use self::results::execute_bounded as execute_some;
pub use self::results::*;
pub use self::tasks::*;

use crate::compat::gateway::message::GatewayMessage;
use crate::raft::Refused;
use crate::raft::message::Message;
use crate::raft::quorum::Membership;
use crate::raft::types::{ServerId, SnapshotId, Timestamp};
use crate::server::Server;
use crate::server::clock::LogClock;
use crate::server::divergence::{Divergence, StateHash};
use crate::server::gateway::message::MessageBatch;
pub use crate::server::{
    ApplyLimits as AnswerBounds, LocalHandoff as Shelf, SnapshotHandoff as SnapshotShelf,
    StoreStats as StoreFacts,
};

/// The messages that one server sends another in one frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Messages {
    /// The core's messages, which are processed first.
    pub raft: Vec<Message>,
    /// The gateway's messages.
    pub gateway: Vec<GatewayMessage>,
}

impl Messages {
    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.raft.is_empty() && self.gateway.is_empty()
    }
}

#[doc(hidden)]
impl Server {
    pub fn step(&mut self, from: ServerId, Messages { raft, gateway }: Messages) {
        let gateway = gateway.into_iter().map(Into::into).collect();
        self.receive(from, MessageBatch { raft, gateway });
    }

    pub fn take_messages(&mut self, to: ServerId) -> Messages {
        let MessageBatch { raft, gateway } = self.take_outgoing(to);
        Messages { raft, gateway: gateway.into_iter().filter_map(GatewayMessage::of).collect() }
    }

    #[deprecated(note = "use `init_log_time`")]
    pub fn begin_log_time(&mut self, unix_ms: u64) {
        self.init_log_time(unix_ms)
    }

    #[deprecated(note = "use `request_step_down`")]
    pub fn resign(&mut self) -> Result<(), Refused> {
        self.request_step_down()
    }

    #[deprecated(note = "use `set_free_space`")]
    pub fn set_room(&mut self, bytes: u64) {
        self.set_free_space(bytes)
    }
}

#[doc(hidden)]
impl Shelf {
    #[deprecated(note = "use `discard_unused`")]
    pub fn take_back(&mut self, snapshot: SnapshotId) {
        self.discard_unused(snapshot)
    }
}

#[doc(hidden)]
impl LogClock {
    #[deprecated(note = "use `observe_discard`")]
    pub fn forget(&mut self, last_timestamp: Timestamp) {
        self.observe_discard(last_timestamp)
    }

    #[deprecated(note = "use `idle_ms`")]
    pub fn quiet_ms(&self) -> u64 {
        self.idle_ms()
    }
}

#[doc(hidden)]
impl Divergence {
    #[deprecated(note = "use `record_own`")]
    pub fn ours(&mut self, id: ServerId, state: StateHash, membership: &Membership) {
        self.record_own(id, state, membership)
    }

    #[deprecated(note = "use `record_peer`")]
    pub fn theirs(&mut self, id: ServerId, from: ServerId, state: StateHash, all: &Membership) {
        self.record_peer(id, from, state, all)
    }
}
