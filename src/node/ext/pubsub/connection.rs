//! Subscriptions and published messages on a connection.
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
use crate::kv::request::Proposal;
use crate::node::client::answer::to_reply;
use crate::node::client::connection::{Close, View};
use crate::node::client::reply_queue::{Purpose, Response};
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
    /// It has a pattern that the cluster has not recorded.
    pub is_provisional: bool,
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

impl Subscriber {
    pub fn new(status: &Arc<PubSubStatus>) -> Subscriber {
        Subscriber { status: Arc::clone(status), ..Subscriber::default() }
    }

    // ---- Changes of subscriptions. ----

    /// The write for a change that the session has made, or `None` if it is confirmed at once.
    pub fn write_for(&mut self, request: SubscriptionRequest, view: View) -> Option<Proposal> {
        let SubscriptionRequest { edit, is_for_sentinel } = request;
        let is_recordable = view.settings.version() >= since::CHANNELS && !self.is_unavailable();
        let is_added = matches!(edit, SubscriptionEdit::Add(..));
        if is_for_sentinel && (self.is_provisional || is_added && !is_recordable) {
            self.make_provisional();
            return None;
        }
        self.number += 1;
        let (client, number) = (view.id.0, self.number);
        let update = SubscriptionUpdate::Edit { client, number, edit };
        Some(update.into_proposal(self.status.host))
    }

    /// The last `write_for` has taken the last place in the reply queue.
    pub fn await_confirmation(&mut self, confirmation: Response, is_optional: bool, view: View) {
        let (slot, number) = (Slot(view.replies.next_slot().0 - 1), self.number);
        let confirmation = Some(confirmation);
        let pending = PendingChange { slot, number, confirmation, is_answered: false, is_optional };
        self.pending.push_back(pending);
    }

    /// Takes the gateway's answer to a change of subscriptions.
    pub fn complete(&mut self, slot: Slot, answer: Answer, view: View) -> Option<Close> {
        let at = self.pending.binary_search_by_key(&slot, |it| it.slot);
        let at = at.expect("a request is answered only once");
        let pending = &mut self.pending[at];
        pending.is_answered = true;
        let is_done = matches!(answer, Answer::Done(Reply::Ok));
        let mut decision = None;
        if let Some(confirmation) = pending.confirmation.take_if(|_| !is_done) {
            if pending.is_optional && !matches!(answer, Answer::Done(_)) {
                self.make_provisional();
                view.replies.respond(slot, confirmation);
            } else {
                // Libraries resubscribe after a disconnection, but give up after an error.
                let protocol = view.session.message_protocol().filter(|_| self.has_subscribed());
                let is_silent = matches!(protocol, Some(Protocol::Resp2 | Protocol::Resp3))
                    && !matches!(answer, Answer::Done(_));
                let error = Response::Reply(to_reply(answer));
                view.replies.respond(slot, if is_silent { Response::Nothing } else { error });
                decision = Some(self.end(None));
            }
        }
        self.drop_settled();
        decision
    }

    /// The change with this number has been applied. Returns `false` if the connection has given up
    /// on it, in which case the caller must have its subscriptions removed.
    pub fn confirm(&mut self, number: u64, view: &mut View) -> bool {
        let (is_closed, pending) = (view.is_closed, &mut self.pending);
        let at = pending.binary_search_by_key(&number, |it| it.number).ok().filter(|_| !is_closed);
        let Some(pending) = at.map(|at| &mut pending[at]) else { return false };
        let Some(confirmation) = pending.confirmation.take() else { return false };
        self.confirmed = Some(pending.slot);
        view.replies.respond(pending.slot, confirmation);
        self.drop_settled();
        true
    }

    /// The client gets no further message, and its connection must be closed.
    pub fn end(&mut self, explanation: Option<&str>) -> Close {
        self.has_ended = true;
        Close::SubscriptionEnded(explanation.map(str::to_owned))
    }

    // ---- Messages. ----

    /// Queues a published message, ahead of the replies that are pending. Returns whether it did.
    pub fn push_message(&self, message: &Reply, view: &mut View) -> bool {
        let Subscriber { confirmed, is_provisional, has_ended, .. } = *self;
        // A provisional subscriber may have unsubscribed without the cluster's knowledge.
        let confirmed =
            confirmed.filter(|_| view.takes_messages() && !has_ended && !is_provisional);
        let Some((protocol, confirmed)) = view.session.message_protocol().zip(confirmed) else {
            return false;
        };
        view.replies.push_after(Some(confirmed), protocol, message);
        true
    }

    // ---- Queries. ----

    /// Takes the answer to PUBSUB. Some Cluster clients add up the counts of all nodes, and others
    /// ask only the masters. Both get the right total only if the master alone reports it.
    pub fn adjust_counts(&self, slot: Slot, answer: &mut Answer, view: View) {
        if self.status.is_cluster_replica.load(Relaxed) {
            match answer {
                Answer::Done(reply) => clear_counts(reply),
                Answer::Deferred(_) => view.replies.set_purpose(slot, Purpose::SubscriberCounts),
                _ => {}
            }
        }
    }

    /// Whether the cluster has ever recorded a change of its subscriptions.
    pub fn has_subscribed(&self) -> bool {
        self.confirmed.is_some()
    }

    pub fn is_unavailable(&self) -> bool {
        self.status.is_unavailable.load(Relaxed)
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

fn clear_counts(reply: &mut Reply) {
    match reply {
        Reply::Integer(count) => *count = 0,
        Reply::List(items) => items.iter_mut().for_each(clear_counts),
        _ => {}
    }
}
