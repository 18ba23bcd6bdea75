//! Whether a [`Connection`](super::Connection) has popped elements that exist only in its replies.
//!
//! A pop that is not held is final. Closing its connection before the reply is sent would lose the
//! elements, so such a client may take any time to read, and is not evicted for others' sake.

use std::collections::VecDeque;

use crate::kv::reply::Reply;
use crate::node::client::reply_queue::ReplyQueue;
use crate::server::gateway::Slot;

#[derive(Default)]
pub struct FinalPops {
    /// The pops that have no reply yet, in order.
    unanswered: VecDeque<Slot>,
    /// The last reply with elements, until the socket has taken it.
    last_reply: Option<Place>,
}

#[derive(Clone, Copy)]
enum Place {
    InQueue(Slot),
    /// It ends before this position of the output.
    InOutput(u64),
}

impl FinalPops {
    /// The request in `slot` pops, and is not held. A blocking command may say so repeatedly.
    pub fn begin(&mut self, slot: Slot) {
        if self.unanswered.back() != Some(&slot) {
            self.unanswered.push_back(slot);
        }
    }

    /// The request in `slot`, which may be a pop, gets this reply.
    pub fn observe_reply(&mut self, slot: Slot, reply: &Reply) {
        let Ok(position) = self.unanswered.binary_search(&slot) else { return };
        self.unanswered.remove(position);
        if reply.may_have_popped() {
            self.last_reply = Some(Place::InQueue(slot));
        }
    }

    /// The socket has taken some output.
    pub fn observe_sent(&mut self, replies: &ReplyQueue) {
        let end = match self.last_reply {
            Some(Place::InOutput(end)) => end,
            Some(Place::InQueue(slot)) if replies.has_encoded(slot) => {
                replies.output.unsent_positions().end
            }
            Some(Place::InQueue(_)) | None => return,
        };
        let is_unsent = end > replies.output.unsent_positions().start;
        self.last_reply = is_unsent.then_some(Place::InOutput(end));
    }

    pub fn has_unsent_elements(&self) -> bool {
        self.last_reply.is_some()
    }
}
