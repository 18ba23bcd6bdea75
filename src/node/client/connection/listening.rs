//! A [`Connection`] whose client gets messages without asking. The feed and the subscriber decide
//! what is sent. The connection adds what it owns: memory, rights, the pipeline and closing.

use super::Connection;
use super::requests::Turn;
use crate::kv::reply::Reply;
use crate::kv::request::Cost;
use crate::node::client::reply_queue::{PendingReply, Purpose, Response};
use crate::node::ext::feed::connection::Feed;
use crate::protocol::types::request::ClientRequest;
use crate::server::gateway::answer::Answer;
use crate::server::gateway::{Request, Slot};

impl Connection {
    /// Whether the driver should call `pull_changes`.
    pub fn wants_changes(&self) -> bool {
        self.ext.feed.is_some() && self.is_feed_ready()
    }

    /// Kept apart, so that a connection without a feed pays for only one test.
    #[inline(never)]
    fn is_feed_ready(&self) -> bool {
        let Some(feed) = &self.ext.feed else { return false };
        feed.is_ready(&self.replies, self.is_open(), self.memory.is_waiting())
            && !(self.is_closed() || self.is_suspended())
    }

    /// Reads the feed's next page of keys or changes, if there is memory for it.
    pub fn pull_changes(&mut self) {
        // Taken out meanwhile, because a reservation borrows the whole connection.
        let Some(mut feed) = self.ext.feed.take() else { return };
        let pulled = feed.pull(self.id, |bytes| self.may_copy_page(bytes));
        self.ext.feed = Some(feed);
        let decision = self.with_feed(|feed, view| feed.push(pulled?, view));
        self.close_if(decision.flatten());
        self.release_reservation();
        self.charge_memory();
    }

    /// Takes the first index of the feed, or its refusal.
    pub(super) fn complete_feed_request(&mut self, slot: Slot, reply: Reply) {
        if self.ext.feed.as_ref().is_some_and(Feed::is_subscription) {
            let decision = self.with_feed(|feed, view| feed.confirm(slot, reply, view));
            return self.close_if(decision.flatten());
        }
        if matches!(reply, Reply::Error(_)) {
            self.session.cancel_feed();
            self.ext.feed = None;
        }
        self.reply(slot, reply);
    }

    pub(super) fn complete_last_index(&mut self, slot: Slot, answer: Answer) {
        match self.check_answer(slot, answer) {
            Answer::Done(Reply::Integer(index)) => {
                self.with_feed(|feed, view| feed.hold_last_index(slot, index, view));
            }
            failure => self.answer(slot, failure, None),
        }
    }

    /// Whether the connection is open and has a feed, even one whose last error is still unsent.
    pub fn has_feed(&self) -> bool {
        self.ext.feed.is_some() && !self.is_closed()
    }

    /// Whether only a feed keeps the connection open. The driver no longer reads the socket, and
    /// must notice in another way that the client is gone.
    pub fn outlives_input(&self) -> bool {
        self.ext.feed.as_ref().is_some_and(Feed::outlives_input) && !self.is_closed()
    }

    /// A request that the session has answered. If it changes subscriptions, the response waits
    /// until the cluster has recorded that.
    pub(super) fn respond_or_subscribe(
        &mut self,
        response: Response,
        mut pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        let request = self.session.take_subscription_request();
        let is_recorded = |it: &_| !self.with_subscriber(|own, _| own.keeps_local(it));
        let Some(request) = request.filter(is_recorded) else {
            return self.respond(response, pending, turn);
        };
        if let Some(refusal) = self.pipeline_refusal().or_else(|| self.session.exclusion_reply()) {
            self.respond(Response::Reply(refusal), pending, turn);
            let reason = self.ext.pubsub.end(None);
            return self.close(reason);
        }
        self.confirm_rights(turn);
        self.submit_last(turn);
        let (start, proposal) = self.with_subscriber(|it, view| it.begin(request, response, view));
        turn.requests.extend(start.map(|slot| (self.id, slot, Request::read_index())));
        pending.purpose = Purpose::Subscription;
        let cost = Cost::of(&proposal);
        self.queue_request(ClientRequest::Write(proposal), cost, pending, turn);
    }

    /// Whether the connection is open and expects published messages.
    pub fn is_subscribed(&self) -> bool {
        self.is_open()
            && self.ext.pubsub.has_subscribed()
            && self.session.has_replicated_subscriptions()
    }

    pub(super) fn complete_subscription(&mut self, slot: Slot, answer: Answer) {
        let decision = self.with_subscriber(|it, view| it.complete(slot, answer, view));
        self.close_if(decision);
    }

    pub(super) fn complete_counts(&mut self, slot: Slot, mut answer: Answer) {
        self.with_subscriber(|it, view| it.adjust_counts(slot, &mut answer, view));
        self.answer(slot, answer, None);
    }
}
