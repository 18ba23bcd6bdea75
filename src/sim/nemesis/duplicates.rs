//! Delayed duplicates: copies of old messages that arrive in a later term or incarnation.
//!
//! Random delays rarely deliver an old message when it can do harm. So a few copies are held back
//! for the two worst moments:
//!
//! - A server has just been elected. It receives votes, rejections and acknowledgements from
//!   earlier terms.
//! - A server has just restarted and sends its first gateway requests. It receives the replies to
//!   its previous incarnation, whose requests were also numbered from 1.

use crate::server::gateway::message::MessageBatch;
use crate::sim::base::{HOSTS_MAX, HostId, Random};

/// Copies held at once. Beyond this, a new copy replaces a random one.
const COPIES_MAX: usize = 32;

/// How many of the first gateway messages to each incarnation are kept.
const REPLIES_MAX: usize = 4;

/// How many of an incarnation's first gateway messages trigger a replay of the old replies.
const REPLAYS_MAX: u32 = 8;

/// A copy of an old message.
#[derive(Clone, Debug)]
pub(crate) struct Duplicate {
    pub(crate) from: HostId,
    pub(crate) to: HostId,
    pub(crate) content: MessageBatch,
}

/// The copies that are being held back.
#[derive(Debug, Default)]
pub(crate) struct DelayedDuplicates {
    copies: Vec<Duplicate>,
    gateways: [GatewayTraffic; HOSTS_MAX],
}

#[derive(Debug, Default)]
struct GatewayTraffic {
    /// Messages sent by the current incarnation.
    sent: u32,
    /// The first messages to the current incarnation.
    replies: Vec<Duplicate>,
    /// The first messages to the last incarnation that was sent any.
    previous_replies: Vec<Duplicate>,
}

impl DelayedDuplicates {
    pub(crate) fn hold(&mut self, copy: Duplicate, random: &mut Random) {
        if self.copies.len() < COPIES_MAX {
            self.copies.push(copy);
        } else {
            self.copies[random.position(COPIES_MAX)] = copy;
        }
    }

    /// Clones a random held message addressed to `to`.
    pub(crate) fn any_to(&self, to: HostId, random: &mut Random) -> Option<Duplicate> {
        let start = random.position(self.copies.len().max(1)).min(self.copies.len());
        let (before, after) = self.copies.split_at(start);
        after.iter().chain(before).find(|copy| copy.to == to).cloned()
    }

    /// Removes and returns all held messages addressed to `to`.
    pub(crate) fn take_to(&mut self, to: HostId) -> Vec<Duplicate> {
        self.copies.extract_if(.., |copy| copy.to == to).collect()
    }

    /// Records a gateway message. Returns the old replies to deliver to its sender again.
    pub(crate) fn on_gateway_message(&mut self, message: Duplicate) -> Vec<Duplicate> {
        let from = usize::from(message.from);
        let receiver = &mut self.gateways[usize::from(message.to)];
        if receiver.replies.len() < REPLIES_MAX {
            receiver.replies.push(message);
        }
        let sender = &mut self.gateways[from];
        sender.sent += 1;
        if sender.sent > REPLAYS_MAX { Vec::new() } else { sender.previous_replies.clone() }
    }

    /// Drops every copy of a message from or to `host`.
    pub(crate) fn forget(&mut self, host: HostId) {
        let replies =
            self.gateways.iter_mut().flat_map(|it| [&mut it.replies, &mut it.previous_replies]);
        for copies in replies.chain([&mut self.copies]) {
            copies.retain(|copy| copy.from != host && copy.to != host);
        }
    }

    pub(crate) fn on_crash(&mut self, host: HostId) {
        let traffic = &mut self.gateways[usize::from(host)];
        if !traffic.replies.is_empty() {
            traffic.previous_replies = std::mem::take(&mut traffic.replies);
        }
        traffic.sent = 0;
    }
}
