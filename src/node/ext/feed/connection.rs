//! FEED on a [`Connection`]: pulls changes only as fast as the client reads them.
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
use crate::kv::reply::{InvalidRequest, Reply, integer};
use crate::node::client::connection::{Connection, Phase};
use crate::node::client::reply_queue::{PendingReply, Response};
use crate::protocol::Protocol;
use crate::protocol::types::request::FeedRequest;
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

/// No further changes are pulled while more output than this is unsent.
const UNSENT_BYTES_MAX: usize = 256 * 1024;

pub struct Feed {
    /// Set once the subscription has succeeded.
    buffer: Option<Arc<ChangeBuffer>>,
    /// They are sent before anything is read from the change buffer.
    initial: Option<Box<InitialKeys>>,
    prefix: Bytes,
    encoder: Encoder,
    /// The slot after the FEED request. Changes are sent only after that request's reply.
    start_slot: Slot,
    /// The change buffer may have something for this connection.
    has_changes: bool,
    /// The last page was left in the change buffer for lack of memory.
    is_postponed: bool,
    /// The client has shut down its sending side without QUIT, as `nc -N` does.
    is_half_closed: bool,
    /// Each LASTINDEX that is held back, with the index that it has read.
    held_replies: VecDeque<(Slot, u64)>,
    /// The error that has ended the feed.
    end: Option<Reply>,
}

impl Feed {
    pub fn new(request: &FeedRequest, protocol: Protocol, request_slot: Slot) -> Feed {
        Feed {
            buffer: None,
            initial: None,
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
}

impl Connection {
    /// Takes the first index of the feed, or its refusal.
    ///
    /// A SUBSCRIBE is confirmed either way. Libraries subscribe again after a disconnection, but if
    /// that gets an error, they stay silent. So a refusal is a message, and ends the connection.
    pub fn complete_feed_request(&mut self, slot: Slot, reply: Reply) {
        let Some(channel) = self.ext.feed.as_ref().and_then(|it| it.encoder.channel.clone()) else {
            if matches!(reply, Reply::Error(_)) {
                self.session.cancel_feed();
                self.ext.feed = None;
            }
            return self.reply(slot, reply);
        };
        let [action, name] = ["subscribe".into(), channel.clone()].map(Reply::Value);
        let mut pushes = vec![Reply::List(vec![action, name, Reply::Integer(1)])];
        match reply {
            Reply::Integer(index) => {
                pushes.push(message(&channel, &json!({ "type": "start", "index": index })));
            }
            refusal => self.end_feed_with(refusal),
        }
        self.replies.respond(slot, Response::Pushes(pushes));
    }

    pub fn drop_feed_if_unsubscribed(&mut self) {
        let feed = self.ext.feed.take_if(|_| !self.session.has_feed());
        if let Some(buffer) = feed.and_then(|feed| feed.buffer) {
            buffer.unsubscribe(self.id);
        }
    }

    /// Whether the driver should call `pull_changes`.
    pub fn wants_changes(&self) -> bool {
        self.ext.feed.is_some() && self.is_feed_ready()
    }

    /// Reads the next page of keys or changes, if there is memory for it.
    pub fn pull_changes(&mut self) {
        match self.ext.feed.as_mut().and_then(|feed| feed.initial.take()) {
            Some(keys) => self.pull_initial_keys(keys),
            None => self.pull_from_buffer(),
        }
        self.release_reservation();
        self.charge_memory();
    }

    fn pull_initial_keys(&mut self, mut keys: Box<InitialKeys>) {
        let Some(page) = keys.read_if(|bytes| self.may_grow(bytes)) else {
            log::warn!("closing client {}: no memory for its feed's keys", self.session.peer());
            let why = "the server has no memory to keep the unread keys";
            return self.end_feed(format!("has ended: {why}; start again with INITIAL"));
        };
        let Some(feed) = &mut self.ext.feed else { return };
        (feed.has_changes, feed.is_postponed) = (!page.is_postponed, page.is_postponed);
        let output = &mut self.replies.output;
        page.changes.into_iter().for_each(|key| feed.encoder.key(key, output));
        match keys.ready_index() {
            Some(index) => feed.encoder.mark("ready", index, output),
            None => feed.initial = Some(keys),
        }
    }

    fn pull_from_buffer(&mut self) {
        let Some(buffer) = self.ext.feed.as_ref().and_then(|it| it.buffer.clone()) else { return };
        let page = buffer.read_if(self.id, |bytes| self.may_grow(bytes));
        if page.is_err() {
            log::warn!("closing client {}: it has fallen behind its feed", self.session.peer());
        }
        self.push_changes(page);
    }

    pub(super) fn read_changes_from(
        &mut self,
        buffer: &Arc<ChangeBuffer>,
        initial: Option<InitialKeys>,
    ) {
        if let Some(feed) = &mut self.ext.feed {
            (feed.buffer, feed.initial) = (Some(Arc::clone(buffer)), initial.map(Box::new));
        }
    }

    /// The change buffer has something new for this connection.
    pub fn changes_available(&mut self) {
        if let Some(feed) = &mut self.ext.feed {
            feed.has_changes = true;
        }
    }

    /// Whether the feed may have changes, and the connection can take them.
    pub fn is_feed_ready(&self) -> bool {
        let is_ready = |feed: &Feed| {
            (self.phase == Phase::Open || feed.is_half_closed || !feed.held_replies.is_empty())
                && (feed.has_changes || feed.is_postponed && !self.memory.is_waiting())
                && feed.end.is_none()
                && self.replies.has_reached(feed.start_slot)
        };
        self.ext.feed.as_ref().is_some_and(is_ready)
            && !self.is_closed()
            && !self.is_suspended()
            && self.unsent_bytes() <= UNSENT_BYTES_MAX
    }

    /// With its output sent, a postponed feed needs a smaller reservation than it is waiting for.
    pub fn retry_postponed_changes(&mut self) {
        if let Some(feed) = &mut self.ext.feed {
            feed.has_changes |= feed.is_postponed && self.replies.unsent_bytes() == 0;
        }
    }

    /// Takes a page of changes. A client that has fallen too far behind, or whose server
    /// has, gets an error and is disconnected, so that it never misses a change unknowingly.
    pub fn push_changes(&mut self, page: Result<Page, Gone>) {
        let Some(feed) = &mut self.ext.feed else { return };
        let Page { changes, is_caught_up, is_postponed, resume_from, is_progress_due, end } =
            match page {
                Ok(page) => page,
                Err(gone) => return self.end_feed(format!("has fallen too far behind: {gone}")),
            };
        (feed.has_changes, feed.is_postponed) = (!is_caught_up && !is_postponed, is_postponed);
        let output = &mut self.replies.output;
        changes.into_iter().for_each(|change| feed.encoder.change(change, output));
        feed.encoder.end_entry_before(resume_from, output);
        if is_progress_due {
            feed.encoder.mark("progress", resume_from, output);
        }
        while let Some((slot, _)) = feed.held_replies.pop_front_if(|(_, read)| *read < resume_from)
        {
            self.replies.fill(slot, integer(resume_from));
        }
        if let Some(why) = end {
            self.end_feed(format!("has ended: {why}; resume at another server FROM {resume_from}"));
        }
    }

    /// Whether the connection is open and has a feed, even one whose last error is still unsent.
    pub fn has_feed(&self) -> bool {
        self.ext.feed.is_some() && !self.is_closed()
    }

    /// Whether only a feed keeps the connection open. The driver no longer reads the socket, and
    /// must notice in another way that the client is gone.
    pub fn outlives_input(&self) -> bool {
        let is_running = |feed: &Feed| feed.is_half_closed && feed.end.is_none();
        self.ext.feed.as_ref().is_some_and(is_running) && !self.is_closed()
    }

    /// The input has ended. A feed goes on unless the session has been closed.
    pub fn keep_feed_after_input(&mut self) {
        if let Some(feed) = &mut self.ext.feed {
            feed.is_half_closed = !self.session.is_closed();
        }
    }

    /// Takes the index that a LASTINDEX has read. The change buffer has all changes up to there.
    pub fn complete_last_index(&mut self, slot: Slot, answer: Answer) {
        let index = match self.check_answer(slot, answer) {
            Answer::Done(Reply::Integer(index)) => index,
            failure => return self.answer(slot, failure, None),
        };
        let Some(feed) = &mut self.ext.feed else { return };
        match &feed.end {
            Some(error) => self.replies.fill(slot, error.clone()),
            None => feed.held_replies.push_back((slot, index.unsigned_abs())),
        }
        feed.has_changes = true;
    }

    /// Ends a feed that the user has no right to any more.
    pub fn check_feed(&mut self) {
        let Some(feed) = self.ext.feed.as_ref().filter(|feed| feed.end.is_none()) else { return };
        let checked = match self.session.rights() {
            Some(rights) => rights.check_feed_prefix(&feed.prefix),
            None => Err(InvalidRequest::not_authenticated().into()),
        };
        if let Err(error) = checked {
            self.end_feed_with(error);
        }
    }

    fn end_feed(&mut self, what_happened: String) {
        self.end_feed_with(Reply::err(format!("this FEED {what_happened}")));
    }

    /// The error follows all pending replies, so that the client does not take it for one of them.
    fn end_feed_with(&mut self, error: Reply) {
        let Some(feed) = &mut self.ext.feed else { return };
        for (slot, _) in feed.held_replies.drain(..) {
            self.replies.fill(slot, error.clone());
        }
        (feed.end, feed.initial) = (Some(error.clone()), None);
        let response = match (&feed.encoder.channel, error) {
            (Some(channel), Reply::Error(error)) => {
                let fields = json!({ "type": "error", "message": error.resp_message() });
                Response::Pushes(vec![message(channel, &fields)])
            }
            (_, error) => Response::Reply(error),
        };
        self.replies.push(PendingReply::new(feed.encoder.protocol, 0, Some(response)));
        self.phase = Phase::Draining { then_linger: false };
    }
}
