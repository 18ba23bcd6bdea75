//! Subscriptions and published messages on a [`Connection`].
//!
//! A change of subscriptions is a write in the connection's pipeline. The publisher confirms it, in
//! its place among the messages, and the gateway's answer matters only if it is a failure. The
//! session and the cluster may then disagree, so the connection is closed.
//!
//! A pattern such as `*` must receive the events of Sentinel even if the cluster cannot record it.
//! It is then confirmed *provisionally*, and the connection is closed once the cluster can.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::PubSubStatus;
use crate::kv::cluster::since;
use crate::kv::commands::{SubscriptionEdit, SubscriptionUpdate};
use crate::kv::reply::Reply;
use crate::kv::request::{Cost, Proposal};
use crate::node::client::answer::to_reply;
use crate::node::client::connection::requests::Turn;
use crate::node::client::connection::{Connection, Phase};
use crate::node::client::reply_queue::{PendingReply, Purpose, Response};
use crate::protocol::{Protocol, SubscriptionRequest};
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

#[derive(Default)]
pub struct Subscriber {
    status: Arc<PubSubStatus>,
    /// The changes that lack their confirmation or the gateway's answer, oldest first.
    pending: VecDeque<PendingChange>,
    number: u64,
    /// The slot of the last confirmation. Messages must follow it.
    confirmed: Option<Slot>,
    is_provisional: bool,
    /// It may have missed a message, so it must get no later one.
    has_ended: bool,
    /// The last call to `advance` has parsed a PUBLISH or a PUBSUB.
    pub is_publishing: bool,
}

struct PendingChange {
    slot: Slot,
    number: u64,
    /// `None` once the place has been filled.
    confirmation: Option<Response>,
    is_answered: bool,
    /// It may be confirmed provisionally.
    is_optional: bool,
}

impl Connection {
    // ---- Changes of subscriptions. ----

    /// A request that the session has answered. If it changes subscriptions, the response waits
    /// until the cluster has recorded that.
    pub fn respond_or_subscribe(
        &mut self,
        response: Response,
        mut pending: PendingReply,
        turn: &mut Turn<'_>,
    ) {
        let request = self.session.take_subscription_request();
        let is_optional = request.as_ref().is_some_and(|it| it.is_for_sentinel);
        let Some(proposal) = request.and_then(|it| self.subscription_write(it)) else {
            return self.respond(response, pending, turn);
        };
        if let Some(refusal) = self.pipeline_refusal().or_else(|| self.session.exclusion_reply()) {
            self.respond(Response::Reply(refusal), pending, turn);
            return self.end_subscriptions_silently();
        }
        pending.purpose = Purpose::Subscription;
        let cost = Cost::of(&proposal);
        self.propose(proposal, cost, pending, turn);
        self.await_confirmation(response, is_optional);
    }

    /// The write for a change that the session has made, or `None` if it is confirmed at once.
    pub fn subscription_write(&mut self, request: SubscriptionRequest) -> Option<Proposal> {
        let SubscriptionRequest { edit, is_for_sentinel } = request;
        let is_recordable = self.settings.version() >= since::CHANNELS && !self.is_unavailable();
        let is_added = matches!(edit, SubscriptionEdit::Add(..));
        if is_for_sentinel && (self.ext.pubsub.is_provisional || is_added && !is_recordable) {
            self.ext.pubsub.make_provisional();
            return None;
        }
        self.ext.pubsub.number += 1;
        let (client, number) = (self.id.0, self.ext.pubsub.number);
        let update = SubscriptionUpdate::Edit { client, number, edit };
        Some(update.into_proposal(self.ext.pubsub.status.host))
    }

    /// The last `subscription_write` has taken the last place in the reply queue.
    pub fn await_confirmation(&mut self, confirmation: Response, is_optional: bool) {
        let (slot, number) = (Slot(self.replies.next_slot().0 - 1), self.ext.pubsub.number);
        let confirmation = Some(confirmation);
        let pending = PendingChange { slot, number, confirmation, is_answered: false, is_optional };
        self.ext.pubsub.pending.push_back(pending);
    }

    /// Takes the gateway's answer to a change of subscriptions.
    pub fn complete_subscription(&mut self, slot: Slot, answer: Answer) {
        let at = self.ext.pubsub.pending.binary_search_by_key(&slot, |it| it.slot);
        let at = at.expect("a request is answered only once");
        let pending = &mut self.ext.pubsub.pending[at];
        pending.is_answered = true;
        let is_done = matches!(answer, Answer::Done(Reply::Ok));
        if let Some(confirmation) = pending.confirmation.take_if(|_| !is_done) {
            if pending.is_optional && !matches!(answer, Answer::Done(_)) {
                self.ext.pubsub.make_provisional();
                self.replies.respond(slot, confirmation);
            } else {
                // Libraries resubscribe after a disconnection, but give up after an error.
                let is_silent = self.is_subscribed_in_resp() && !matches!(answer, Answer::Done(_));
                let error = Response::Reply(to_reply(answer));
                self.replies.respond(slot, if is_silent { Response::Nothing } else { error });
                self.end_subscriptions_silently();
            }
        }
        self.ext.pubsub.drop_settled();
    }

    /// The change with this number has been applied. Returns `false` if the connection has given up
    /// on it, in which case the caller must have its subscriptions removed.
    pub fn confirm_subscription(&mut self, number: u64) -> bool {
        let (is_closed, pending) = (self.is_closed(), &mut self.ext.pubsub.pending);
        let at = pending.binary_search_by_key(&number, |it| it.number).ok().filter(|_| !is_closed);
        let Some(pending) = at.map(|at| &mut pending[at]) else { return false };
        let Some(confirmation) = pending.confirmation.take() else { return false };
        self.ext.pubsub.confirmed = Some(pending.slot);
        self.replies.respond(pending.slot, confirmation);
        self.ext.pubsub.drop_settled();
        true
    }

    /// Closes the connection after its pending replies. Returns whether it was open.
    pub fn end_subscriptions(&mut self, reason: &str) -> bool {
        let is_open = self.phase == Phase::Open;
        if is_open && let Some(protocol @ Protocol::Line(_)) = self.session.message_protocol() {
            let error = Reply::err(format!("this subscription has ended: {reason}; reconnect"));
            self.replies.push(PendingReply::new(protocol, 0, Some(Response::Reply(error))));
        }
        self.end_subscriptions_silently();
        is_open
    }

    pub fn end_subscriptions_silently(&mut self) {
        self.ext.pubsub.has_ended = true;
        if self.phase == Phase::Open {
            self.phase = Phase::Draining { then_linger: false };
        }
    }

    // ---- Messages. ----

    /// Queues a published message, ahead of the replies that are pending. Returns whether it did.
    pub fn push_message(&mut self, message: &Reply) -> bool {
        let Subscriber { confirmed, is_provisional, has_ended, .. } = self.ext.pubsub;
        // After QUIT, messages may still precede the last replies.
        let is_listening = self.phase == Phase::Open || !self.replies.is_answered();
        // A provisional subscriber may have unsubscribed without the cluster's knowledge.
        let confirmed = confirmed.filter(|_| is_listening && !has_ended && !is_provisional);
        let Some((protocol, confirmed)) = self.session.message_protocol().zip(confirmed) else {
            return false;
        };
        self.replies.push_after(Some(confirmed), protocol, message);
        true
    }

    // ---- Queries. ----

    /// Takes the answer to PUBSUB. Some Cluster clients add up the counts of all nodes, and others
    /// ask only the masters. Both get the right total only if the master alone reports it.
    pub fn complete_counts(&mut self, slot: Slot, mut answer: Answer) {
        if self.ext.pubsub.status.is_cluster_replica.load(Relaxed) {
            match &mut answer {
                Answer::Done(reply) => clear_counts(reply),
                Answer::Deferred(_) => self.replies.set_purpose(slot, Purpose::SubscriberCounts),
                _ => {}
            }
        }
        self.answer(slot, answer, None);
    }

    /// Whether the connection is open and expects published messages.
    pub fn is_subscribed(&self) -> bool {
        self.phase == Phase::Open
            && self.has_subscribed()
            && self.session.has_replicated_subscriptions()
    }

    /// Whether a Redis client has any subscription, including those that are not replicated.
    pub fn awaits_messages(&self) -> bool {
        self.session.is_redis_client() && self.session.subscription_counts() != (0, 0)
    }

    /// Whether the cluster has ever recorded a change of its subscriptions.
    pub fn has_subscribed(&self) -> bool {
        self.ext.pubsub.confirmed.is_some()
    }

    /// Whether it has a pattern that the cluster has not recorded.
    pub fn is_provisional(&self) -> bool {
        self.ext.pubsub.is_provisional
    }

    /// Whether the last call to `advance` has parsed a PUBLISH or a PUBSUB.
    pub fn is_publishing(&self) -> bool {
        self.ext.pubsub.is_publishing
    }

    pub fn is_unavailable(&self) -> bool {
        self.ext.pubsub.status.is_unavailable.load(Relaxed)
    }

    fn is_subscribed_in_resp(&self) -> bool {
        let protocol = self.session.message_protocol();
        self.has_subscribed() && matches!(protocol, Some(Protocol::Resp2 | Protocol::Resp3))
    }
}

fn clear_counts(reply: &mut Reply) {
    match reply {
        Reply::Integer(count) => *count = 0,
        Reply::List(items) => items.iter_mut().for_each(clear_counts),
        _ => {}
    }
}

impl Subscriber {
    pub fn new(status: &Arc<PubSubStatus>) -> Subscriber {
        Subscriber { status: Arc::clone(status), ..Subscriber::default() }
    }

    /// Whether a change lacks its confirmation or the gateway's answer.
    pub fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    fn make_provisional(&mut self) {
        self.is_provisional = true;
        self.status.has_provisional.store(true, Relaxed);
    }

    fn drop_settled(&mut self) {
        while self.pending.pop_front_if(|it| it.is_answered && it.confirmation.is_none()).is_some()
        {
        }
        if self.pending.is_empty() {
            self.pending.shrink_to(4);
        }
    }
}
