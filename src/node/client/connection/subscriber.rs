//! Published messages on a [`Connection`].
//!
//! A message takes a place in the reply queue, like a reply. It therefore follows the confirmation
//! of its SUBSCRIBE, and precedes that of a later UNSUBSCRIBE.

use super::{Connection, Phase};
use crate::limits::SUBSCRIBER_BACKLOG_BYTES_MAX;
use crate::node::client::reply_queue::{Place, Response};
use crate::protocol::Reply;
use crate::protocol::topology::Event;

impl Connection {
    /// Queues the events that the client has subscribed to. Returns whether there were any, in
    /// which case the caller must wake the driver.
    pub fn deliver(&mut self, events: &[Event]) -> bool {
        if self.phase != Phase::Open {
            return false;
        }
        if self.replies.is_answered() && self.replies.unsent_bytes() == 0 {
            self.message_backlog_bytes = 0;
        }
        let mut is_subscribed = false;
        for Event { channel, message } in events {
            let pushes = self.session.pushes_for(channel.as_bytes(), message.as_bytes());
            let Some((pushes, protocol)) = pushes else { continue };
            let bytes = pushes.iter().map(Reply::bytes).sum();
            self.replies.push(Place::new(protocol, bytes, Some(Response::Pushes(pushes))));
            self.message_backlog_bytes += bytes;
            is_subscribed = true;
        }
        if self.message_backlog_bytes > SUBSCRIBER_BACKLOG_BYTES_MAX {
            self.protocol_error = Some("it does not read the messages of its channels".to_owned());
            self.abort();
        }
        is_subscribed
    }
}
