//! FEED on a connection: pulls changes only as fast as the client reads them.
//!
//! LASTINDEX during a feed is a linearizable read like any other. Its reply is then held back until
//! the changes up to that index have been sent, and names the index from which to resume.

use std::collections::VecDeque;
use std::sync::Arc;

use serde_json::json;

use super::change_buffer::{ChangeBuffer, Gone, Page};
use super::encoder::{Encoder, message};
use super::initial::InitialKeys;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply, integer};
use crate::node::client::connection::{Close, View};
use crate::node::client::reply_queue::{ReplyQueue, Response};
use crate::protocol::types::request::FeedRequest;
use crate::protocol::{Protocol, Session};
use crate::server::gateway::{ClientId, Slot};

/// No further changes are pulled while more output than this is unsent.
const UNSENT_BYTES_MAX: usize = 256 * 1024;

pub struct Feed {
    /// Set once the subscription has succeeded.
    buffer: Option<Arc<ChangeBuffer>>,
    /// They are sent before anything is read from the change buffer.
    initial: Option<Box<InitialKeys>>,
    database: Database,
    prefix: Bytes,
    encoder: Encoder,
    /// The slot after the FEED request. Changes are sent only after that request's reply.
    start_slot: Slot,
    /// The change buffer may have something for this connection.
    pub(super) has_changes: bool,
    /// The last page was left in the change buffer for lack of memory.
    is_postponed: bool,
    /// The client has shut down its sending side without QUIT, as `nc -N` does.
    is_half_closed: bool,
    /// Each LASTINDEX that is held back, with the index that it has read.
    held_replies: VecDeque<(Slot, u64)>,
    /// The error that has ended the feed.
    end: Option<Reply>,
}

/// What a feed has read.
pub enum Pulled {
    Keys(Page),
    /// The unread keys were dropped for lack of memory.
    KeysDropped,
    Changes(Result<Page, Gone>),
}

impl Feed {
    pub fn new(request: &FeedRequest, protocol: Protocol, request_slot: Slot) -> Feed {
        Feed {
            buffer: None,
            initial: None,
            database: request.database,
            prefix: request.prefix.clone(),
            encoder: Encoder::new(request, protocol),
            start_slot: Slot(request_slot.0 + 1),
            has_changes: true,
            is_postponed: false,
            is_half_closed: false,
            held_replies: VecDeque::new(),
            end: None,
        }
    }

    /// Whether the feed was requested with SUBSCRIBE.
    pub fn is_subscription(&self) -> bool {
        self.encoder.channel.is_some()
    }

    /// Takes the first index of such a feed, or its refusal.
    ///
    /// A SUBSCRIBE is confirmed either way. Libraries subscribe again after a disconnection, but if
    /// that gets an error, they stay silent. So a refusal is a message, and ends the connection.
    pub fn confirm(&mut self, slot: Slot, reply: Reply, view: View) -> Option<Close> {
        let channel = self.encoder.channel.as_ref()?;
        let [action, name] = ["subscribe".into(), channel.clone()].map(Reply::Value);
        let mut pushes = vec![Reply::List(vec![action, name, Reply::Integer(1)])];
        if let Reply::Integer(index) = reply {
            pushes.push(message(channel, &json!({ "type": "start", "index": index })));
        }
        view.replies.respond(slot, Response::Pushes(pushes));
        (!matches!(reply, Reply::Integer(_))).then(|| self.end_with(reply, view))
    }

    pub(super) fn read_from(&mut self, buffer: &Arc<ChangeBuffer>, initial: Option<InitialKeys>) {
        self.buffer = Some(Arc::clone(buffer));
        self.initial = initial.map(Box::new);
    }

    pub fn unsubscribe(self, id: ClientId) {
        if let Some(buffer) = self.buffer {
            buffer.unsubscribe(id);
        }
    }

    /// Whether the feed may have changes, and the `replies` can take them.
    pub fn is_ready(&self, replies: &ReplyQueue, is_open: bool, awaits_memory: bool) -> bool {
        (is_open || self.is_half_closed || !self.held_replies.is_empty())
            && (self.has_changes || self.is_postponed && !awaits_memory)
            && self.end.is_none()
            && replies.has_reached(self.start_slot)
            && replies.unsent_bytes() <= UNSENT_BYTES_MAX + replies.extra_output_bytes()
    }

    /// Reads the next page, if the client `has_memory` for its size in bytes.
    pub fn pull(&mut self, id: ClientId, has_memory: impl FnMut(usize) -> bool) -> Option<Pulled> {
        Some(match &mut self.initial {
            Some(keys) => keys.read_if(has_memory).map_or(Pulled::KeysDropped, Pulled::Keys),
            None => Pulled::Changes(self.buffer.as_ref()?.read_if(id, has_memory)),
        })
    }

    /// Adds a page to the output. A client that has fallen too far behind, or whose server has,
    /// gets an error and is disconnected, so that it never misses a change unknowingly.
    pub fn push(&mut self, pulled: Pulled, view: View) -> Option<Close> {
        let peer = view.session.peer();
        match pulled {
            Pulled::Keys(page) => {
                self.push_keys(page, view);
                None
            }
            Pulled::KeysDropped => {
                log::warn!("closing client {peer}: no memory for its feed's keys");
                let why = "the server has no memory to keep the unread keys";
                Some(self.end(format!("has ended: {why}; start again with INITIAL"), view))
            }
            Pulled::Changes(Ok(page)) => self.push_changes(page, view),
            Pulled::Changes(Err(gone)) => {
                log::warn!("closing client {peer}: it has fallen behind its feed");
                Some(self.end(format!("has fallen too far behind: {gone}"), view))
            }
        }
    }

    fn push_keys(&mut self, page: Page, view: View) {
        self.has_changes = !page.is_postponed;
        self.is_postponed = page.is_postponed;
        let output = &mut view.replies.output;
        page.changes.into_iter().for_each(|key| self.encoder.key(key, output));
        if let Some(index) = self.initial.as_ref().and_then(|keys| keys.ready_index()) {
            self.encoder.mark("ready", index, output);
            self.initial = None;
        }
    }

    fn push_changes(&mut self, page: Page, view: View) -> Option<Close> {
        let Page { changes, is_caught_up, is_postponed, resume_from, is_progress_due, end } = page;
        self.has_changes = !is_caught_up && !is_postponed;
        self.is_postponed = is_postponed;
        let output = &mut view.replies.output;
        changes.into_iter().for_each(|change| self.encoder.change(change, output));
        self.encoder.end_entry_before(resume_from, output);
        if is_progress_due {
            self.encoder.mark("progress", resume_from, output);
        }
        while let Some((slot, _)) = self.held_replies.pop_front_if(|(_, read)| *read < resume_from)
        {
            view.replies.fill(slot, integer(resume_from));
        }
        let text = format!("has ended: {}; resume at another server FROM {resume_from}", end?);
        Some(self.end(text, view))
    }

    /// With its output sent, a postponed feed needs a smaller reservation than it is waiting for.
    pub fn retry_if_postponed(&mut self, replies: &ReplyQueue) {
        self.has_changes |= self.is_postponed && replies.unsent_bytes() == 0;
    }

    /// The input has ended. The feed goes on unless the session has been closed.
    pub fn end_of_input(&mut self, session: &Session) {
        self.is_half_closed = !session.is_closed();
    }

    pub fn outlives_input(&self) -> bool {
        self.is_half_closed && self.end.is_none()
    }

    /// Takes the index that a LASTINDEX has read. The change buffer has all changes up to there.
    pub fn hold_last_index(&mut self, slot: Slot, index: i64, view: View) {
        match &self.end {
            Some(error) => view.replies.fill(slot, error.clone()),
            None => self.held_replies.push_back((slot, index.unsigned_abs())),
        }
        self.has_changes = true;
    }

    /// Ends a feed that the user has no right to any more.
    pub fn rights_changed(&mut self, view: View) -> Option<Close> {
        let error = match view.session.rights() {
            _ if self.end.is_some() => return None,
            Some(rights) => rights.check_feed_prefix(self.database, &self.prefix).err()?,
            None => InvalidRequest::not_authenticated().into(),
        };
        Some(self.end_with(error, view))
    }

    fn end(&mut self, what_happened: String, view: View) -> Close {
        self.end_with(Reply::err(format!("this FEED {what_happened}")), view)
    }

    fn end_with(&mut self, error: Reply, view: View) -> Close {
        for (slot, _) in self.held_replies.drain(..) {
            view.replies.fill(slot, error.clone());
        }
        self.end = Some(error.clone());
        self.initial = None;
        let response = match (&self.encoder.channel, error) {
            (Some(channel), Reply::Error(error)) => {
                let fields = json!({ "type": "error", "message": error.resp_message() });
                Response::Pushes(vec![message(channel, &fields)])
            }
            (_, error) => Response::Reply(error),
        };
        Close::FeedEnded(self.encoder.protocol, response)
    }
}
