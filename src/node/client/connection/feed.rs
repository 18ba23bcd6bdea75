//! FEED on a [`Connection`]: pulls changes only as fast as the client reads them.

use super::{Connection, Phase};
use crate::gateway::Slot;
use crate::node::shared::change_buffer::{Gone, Page};
use crate::protocol::{Protocol, Reply};

/// No further changes are pulled while more output than this is unsent.
const UNSENT_BYTES_MAX: usize = 256 * 1024;

/// A connection's subscription.
pub(super) struct Feed {
    protocol: Protocol,
    /// The slot after the FEED request. Changes are sent only after that request's reply.
    start_slot: Slot,
    /// The change buffer may hold changes for this connection.
    has_changes: bool,
}

impl Feed {
    pub(super) fn new(protocol: Protocol, request_slot: Slot) -> Feed {
        Feed { protocol, start_slot: Slot(request_slot.0 + 1), has_changes: true }
    }
}

impl Connection {
    /// The change buffer has new changes for this connection.
    pub fn changes_available(&mut self) {
        if let Some(feed) = &mut self.feed {
            feed.has_changes = true;
        }
    }

    /// Whether the driver should read the change buffer and call `push_changes`.
    pub fn wants_changes(&self) -> bool {
        let is_ready = |feed: &Feed| feed.has_changes && self.replies.has_reached(feed.start_slot);
        self.feed.as_ref().is_some_and(is_ready)
            && self.phase == Phase::Open
            && self.output().len() <= UNSENT_BYTES_MAX
    }

    /// Takes what the driver has read. A client that has fallen too far behind gets an error and is
    /// disconnected, so that it never misses a change unknowingly.
    pub fn push_changes(&mut self, page: Result<Page, Gone>) {
        let Some(feed) = &mut self.feed else { return };
        match page {
            Ok(Page { changes, is_caught_up }) => {
                feed.has_changes = !is_caught_up;
                for change in changes {
                    self.replies.push_unsolicited(feed.protocol, &Reply::Change(change));
                }
            }
            Err(gone) => {
                let error = Reply::err(format!("this FEED has fallen too far behind: {gone}"));
                self.replies.push_unsolicited(feed.protocol, &error);
                self.phase = Phase::Draining { then_linger: false };
            }
        }
    }
}
