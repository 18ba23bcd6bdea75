//! Subscriptions and published messages on a connection.
//!
//! A change of subscriptions is a write in the connection's pipeline. The publisher confirms it, in
//! its place among the messages, and the gateway's answer matters only if it is a failure. The
//! session and the cluster may then disagree, so the connection is closed.
//!
//! Programs send SUBSCRIBE, do not await the confirmation, and go on at another connection. So a
//! subscription does not begin at its entry, but at a read index that is requested with it: that
//! excludes every message whose PUBLISH was acknowledged earlier. Until the confirmation, its
//! messages are *collected* in the reply queue.
//!
//! A pattern such as `*` must receive the events of Sentinel even if the cluster cannot record it.
//! It is then confirmed *provisionally*, and the connection is closed once the cluster can.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::PubSubStatus;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{SubscriptionEdit, SubscriptionUpdate};
use crate::kv::reply::Reply;
use crate::kv::request::Proposal;
use crate::node::client::answer::to_reply;
use crate::node::client::connection::{Close, View};
use crate::node::client::reply_queue::{PendingReply, Purpose, Response};
use crate::protocol::{Protocol, SubscriptionRequest};
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

#[derive(Default)]
pub struct Subscriber {
    status: Arc<PubSubStatus>,
    /// The changes that lack their confirmation or the gateway's answer, oldest first.
    pending: VecDeque<PendingChange>,
    /// The number and the slot of the last change.
    number: u64,
    last_change: Option<Slot>,
    /// The other writes before the last change all lie before this slot.
    writes_end: Option<Slot>,
    /// The slot of the last confirmation. Messages must follow it.
    confirmed: Option<Slot>,
    /// The slot of the last change that has collected a message. Later messages must not pass it.
    collecting: Option<Slot>,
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
    /// The names that it unsubscribes from. An empty set stands for all.
    removed: Option<BTreeSet<Bytes>>,
    /// It collects the messages after this index. That is 0 until the read index is known.
    start: u64,
}

/// Where a collected message comes from.
#[derive(Clone, Copy)]
pub struct Collected {
    /// The slot of the subscription.
    slot: Slot,
    /// The index of the entry that has published it.
    index: u64,
}

/// Redis refuses no subscription. Its libraries subscribe again after a disconnection, but give up
/// or end the program after an error.
pub fn takes_refusals(protocol: Protocol) -> bool {
    !matches!(protocol, Protocol::Resp2 | Protocol::Resp3)
}

impl Subscriber {
    pub fn new(status: &Arc<PubSubStatus>) -> Subscriber {
        Subscriber { status: Arc::clone(status), ..Subscriber::default() }
    }

    // ---- Changes of subscriptions. ----

    /// Whether a change that the session has made is confirmed at once, without the cluster.
    pub fn keeps_local(&mut self, request: &SubscriptionRequest) -> bool {
        let is_added = matches!(request.edit, SubscriptionEdit::Add(..));
        let is_local =
            request.is_for_sentinel && (self.is_provisional || is_added && self.is_unavailable());
        if is_local {
            self.make_provisional();
        }
        is_local
    }

    /// Returns the slot for the request of a read index, if the change needs one, and the write
    /// that must take the next slot.
    pub fn begin(
        &mut self,
        SubscriptionRequest { edit, is_for_sentinel }: SubscriptionRequest,
        confirmation: Response,
        view: View,
    ) -> (Option<Slot>, Proposal) {
        self.number += 1;
        let client = view.id.0;
        let number = self.number;
        if view.replies.has_write_from(self.last_change.map_or(Slot(0), |it| Slot(it.0 + 1))) {
            self.writes_end = Some(view.replies.next_slot());
        }
        // It must not get the messages of its own earlier writes, so it then begins at its entry.
        let follows_write = self.writes_end.is_some_and(|it| !view.replies.has_reached(it));
        let start = match &edit {
            SubscriptionEdit::Add(kind, names) if !follows_write => {
                self.status.listen((view.id, number), (*kind, names.clone()));
                let silent = PendingReply::new(Protocol::Silence, 0, None);
                let purpose = Purpose::SubscriptionStart;
                Some(view.replies.push(PendingReply { purpose, ..silent }))
            }
            _ => None,
        };
        self.pending.push_back(PendingChange {
            slot: *self.last_change.insert(view.replies.next_slot()),
            number,
            confirmation: Some(confirmation),
            is_answered: false,
            is_optional: is_for_sentinel,
            removed: match &edit {
                SubscriptionEdit::Add(..) => None,
                SubscriptionEdit::Remove(_, names) => Some(names.iter().cloned().collect()),
                SubscriptionEdit::Clear => Some(BTreeSet::new()),
            },
            start: 0,
        });
        (start, SubscriptionUpdate::Edit { client, number, edit }.into_proposal(self.status.host))
    }

    /// Takes the read index. Without one, the subscription begins at its entry.
    pub fn complete_start(&mut self, own_slot: Slot, answer: &Answer, view: View) {
        let start = match answer {
            Answer::Done(Reply::Integer(index)) => index.cast_unsigned(),
            _ => u64::MAX,
        };
        let slot = Slot(own_slot.0 + 1);
        if let Ok(at) = self.pending.binary_search_by_key(&slot, |it| it.slot) {
            self.pending[at].start = start;
        }
        view.replies.drop_collected(|it| it.slot == slot && it.index <= start);
        view.replies.respond(own_slot, Response::Reply(Reply::Ok));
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
            view.replies.drop_collected(|it| it.slot == slot);
            let is_rejected = matches!(&answer, Answer::Done(it) if it.as_refused().is_none());
            if pending.is_optional && !matches!(answer, Answer::Done(_)) {
                self.make_provisional();
                view.replies.respond(slot, confirmation);
            } else {
                let is_silent = !is_rejected && !takes_refusals(view.replies.protocol(slot));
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
        let is_closed = view.is_closed;
        let pending = &mut self.pending;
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

    /// Queues the message of the entry at `index`, for the subscription that the change with this
    /// number has added. Returns whether it did.
    pub fn push_message(
        &mut self,
        (number, index): (u64, u64),
        message: &Reply,
        view: &mut View,
    ) -> bool {
        // A provisional subscriber may have unsubscribed without the cluster's knowledge.
        let is_listening = view.takes_messages() && !self.has_ended && !self.is_provisional;
        let Some(protocol) = view.session.message_protocol().filter(|_| is_listening) else {
            return false;
        };
        if let Reply::List(parts) = message
            && let [.., Reply::Value(channel), _payload] = &parts[..]
            && view.session.rights().is_some_and(|rights| rights.is_foreign_channel(channel))
        {
            return false;
        }
        let at = self.pending.binary_search_by_key(&number, |it| it.number).ok();
        let unconfirmed = at.map(|at| &self.pending[at]).filter(|it| it.confirmation.is_some());
        if unconfirmed.is_some_and(|it| index <= it.start) {
            return false;
        }
        let collected = unconfirmed.map(|it| Collected { slot: it.slot, index });
        let subscribed = collected.map(|it| it.slot).or(self.confirmed);
        self.collecting = self.collecting.max(collected.map(|it| it.slot));
        let after = self.place_of_message(subscribed, message);
        view.replies.push_after(after, protocol, message, collected);
        true
    }

    /// The reply that a message must follow. It stays behind the collected messages, to keep the
    /// order of the log, but ahead of the end of its own subscription.
    fn place_of_message(&self, subscribed: Option<Slot>, message: &Reply) -> Option<Slot> {
        let Some(last) = self.collecting.filter(|it| Some(*it) > subscribed) else {
            return subscribed;
        };
        let ends_it = |names: &BTreeSet<Bytes>| match message.children() {
            [_, Reply::Value(name), ..] if !names.is_empty() => names.contains(name),
            _ => true,
        };
        let mut removals =
            self.pending.iter().filter(|it| it.removed.as_ref().is_some_and(ends_it));
        let next = removals.find(|it| Some(it.slot) > subscribed);
        Some(next.map_or(last, |it| last.min(Slot(it.slot.0.saturating_sub(1)))))
    }

    /// Messages have been lost. The unconfirmed subscriptions begin after that gap.
    pub fn restart_collecting(&self, view: View) {
        view.replies.drop_collected(|it| Some(it.slot) > self.confirmed);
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
