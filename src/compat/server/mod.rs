//! The released messages between servers, and former names in `server`.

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
use crate::server::LocalHandoff;
use crate::server::Server;
use crate::server::clock::LogClock;
use crate::server::divergence::{Divergence, StateHash};
use crate::server::gateway::message::MessageBatch;
pub use crate::server::{ApplyLimits as AnswerBounds, StoreStats as StoreFacts};

#[deprecated(note = "use `LocalHandoff`")]
pub type Shelf = LocalHandoff;
pub use crate::server::SnapshotHandoff as SnapshotShelf;

/// The messages that one server sends another in one frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Messages {
    /// The core's messages, which are processed first.
    pub raft: Vec<Message>,
    pub gateway: Vec<GatewayMessage>,
}

impl Messages {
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

    deprecated!(fn begin_log_time(&mut self, unix_ms: u64) => init_log_time);
    deprecated!(fn resign(&mut self) -> Result<(), Refused> => request_step_down);
    deprecated!(fn set_room(&mut self, bytes: u64) => set_free_space);
}

impl LocalHandoff {
    deprecated!(fn take_back(&mut self, snapshot: SnapshotId) => discard_unused);
}

impl LogClock {
    deprecated!(fn forget(&mut self, last_timestamp: Timestamp) => observe_discard);
    deprecated!(fn quiet_ms(&self) -> u64 => idle_ms);
}

impl Divergence {
    deprecated!(
        fn ours(&mut self, id: ServerId, state: StateHash, membership: &Membership) => record_own
    );
    deprecated!(
        fn theirs(&mut self, id: ServerId, from: ServerId, state: StateHash, all: &Membership)
            => record_peer
    );
}
