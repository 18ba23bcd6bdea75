//! One connection's replies, in the order of its requests.
//!
//! Each request reserves a place when it is parsed. Replies arrive in any order, and move to the
//! [`Output`] once all earlier ones have. A large reply that must wait is encoded in its place, so
//! that its memory is known and charged.

use std::collections::VecDeque;
use std::iter;
use std::sync::Arc;
use std::time::Instant;

use super::output::Output;
use crate::config::LimitsSection;
use crate::config::limits::SUBSCRIBER_BACKLOG_BYTES_MAX;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::Watch;
use crate::node::ext::pubsub::connection::Collected;
use crate::node::services::memory::budget::ClientBudget;
use crate::node::services::stats::Stats;
use crate::node::services::stats::meter::{Arrival, RequestMeter, RequestOutcome};
use crate::protocol::acl::KeyFilter;
use crate::protocol::commands::CommandId;
use crate::protocol::wire::Sink;
use crate::protocol::{CloseReason, Protocol};
use crate::server::gateway::Slot;

/// The places that an idle connection keeps allocated, as part of its fixed cost.
const IDLE_PLACES_MAX: usize = 16;

/// The memory of a request apart from its arguments: its place, a short reply, the gateway's state.
const PLACE_BYTES: usize = 256;

const INITIAL_READS: usize = 8;

/// The window holds this much, if the replies are as long as the last one.
const WINDOW_BYTES: usize = 8 * 1024 * 1024;

/// Unless memory is plentiful, the window is this many times smaller.
const SHRINK_FACTOR: usize = 8;

/// The replies that a client has not received yet.
pub struct ReplyQueue {
    /// The slot of `places[0]`.
    first_slot: u64,
    places: VecDeque<PendingReply>,
    /// The messages that wait for the reply in a slot, ordered by that slot.
    held_messages: VecDeque<HeldMessage>,
    /// The client's next requests have been answered before, so their replies are dropped.
    pub repeated_requests: usize,
    /// Nothing more is sent, because a request has got [`Response::Nothing`] or a repeated one has
    /// failed.
    pub is_mute: bool,
    /// The memory of `places` and `held_messages`.
    places_bytes: usize,
    /// The sum of `Output::shared_bytes` in the places.
    places_shared_bytes: usize,
    /// Encode a message here if it answers no request and may precede the pending replies.
    pub output: Output,
    window: ReadWindow,
    places_max: usize,
    places_bytes_max: usize,
    output_bytes_max: usize,
    /// Sees each request leave the queue.
    pub meter: RequestMeter,
}

struct HeldMessage {
    after: Slot,
    protocol: Protocol,
    message: Reply,
    collected: Option<Collected>,
}

pub struct PendingReply {
    pub protocol: Protocol,
    /// The memory of the request and, as far as it can be predicted, of its reply.
    pub bytes: usize,
    pub merged: Merged,
    /// The request counts against the [`ReadWindow`].
    pub returns_values: bool,
    /// The request goes through the log.
    pub is_write: bool,
    /// The reply counts as hits and misses.
    pub is_lookup: bool,
    /// What to do with the gateway's answer.
    pub purpose: Purpose,
    /// `None` if the client has not sent the request.
    pub arrival: Option<Arrival>,
    /// `None` until the reply is known.
    pub response: Option<Response>,
}

impl PendingReply {
    /// The place of a request that is not merged and returns no stored values.
    pub fn new(protocol: Protocol, bytes: usize, response: Option<Response>) -> PendingReply {
        PendingReply {
            protocol,
            bytes,
            merged: Merged::No,
            returns_values: false,
            is_write: false,
            is_lookup: false,
            purpose: Purpose::Reply,
            arrival: None,
            response,
        }
    }
}

/// Whether a request was merged into the one before it, and so is answered together with it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Merged {
    No,
    /// All merged SETs get the same reply.
    Set,
    /// The merged GETs are one query, whose result has an element for each of them.
    Get,
}

/// What the gateway's answer to a request is for. It is noted when the request is submitted.
#[derive(Default)]
pub enum Purpose {
    /// The answer is the reply.
    #[default]
    Reply,
    /// WATCH: the session must know what the read has found.
    Watch,
    Exec(Box<ExecNotes>),
    /// A SCAN or KEYS that must skip the keys that its user cannot read.
    Listing(KeyFilter),
    /// LASTINDEX during a feed, whose reply must follow the changes up to that index.
    LastIndex,
    /// A change of subscriptions, which the publisher confirms.
    Subscription,
    /// An internal request for a read index, queued just before a new subscription. The
    /// subscription gets the messages that follow that index in the log.
    SubscriptionStart,
    /// PUBSUB, whose counts depend on the role of this server in Cluster mode.
    SubscriberCounts,
    Wait,
    /// An internal linearizable read, queued before a write if the connection's rights are in
    /// doubt.
    ConfirmingRead,
}

/// What an EXEC needs at its answer.
pub struct ExecNotes {
    /// They guard the next transaction too, if this one is refused.
    pub watches: Vec<(Database, Watch)>,
}

/// How much a listener may leave unread.
#[derive(Clone, Copy)]
pub enum BacklogLimit {
    /// The limit of a subscriber, but only this many bytes while the memory budget is exceeded.
    Share(usize),
    /// This many bytes, if the server has the memory.
    Fixed(usize),
}

pub enum Response {
    Reply(Reply),
    /// The confirmations of a SUBSCRIBE or the like, or published messages.
    Pushes(Vec<Reply>),
    /// Nothing is sent, now or later: the client would take the next reply for this one.
    Nothing,
    /// The last message before the connection is closed.
    Close(CloseReason),
    /// A large reply that waits for an earlier one.
    Encoded(Box<Output>),
}

impl Response {
    fn outcome(&self) -> RequestOutcome {
        match self {
            Response::Reply(reply) => RequestOutcome::of(reply),
            Response::Pushes(_) | Response::Nothing => RequestOutcome::Ok,
            Response::Close(_) => RequestOutcome::Error,
            Response::Encoded(_) => RequestOutcome::Ok, // no error is large
        }
    }
}

impl ReplyQueue {
    pub fn new(
        limits: &LimitsSection,
        budget: &Arc<ClientBudget>,
        stats: &Arc<Stats>,
        now: Instant,
    ) -> ReplyQueue {
        ReplyQueue {
            first_slot: 0,
            places: VecDeque::new(),
            held_messages: VecDeque::new(),
            repeated_requests: 0,
            is_mute: false,
            places_bytes: 0,
            places_shared_bytes: 0,
            output: Output::new(budget),
            window: ReadWindow::new(),
            places_max: limits.pipeline_commands,
            places_bytes_max: limits.pipeline_bytes,
            output_bytes_max: limits.unread_reply_bytes,
            meter: RequestMeter::new(stats, now),
        }
    }

    /// Whether another request may be parsed. This is the connection's backpressure.
    pub fn has_capacity(&self) -> bool {
        self.places.len() < self.places_max
            && self.places_bytes < self.places_bytes_max
            && self.output.unsent_bytes() <= self.output_bytes_max
            && self.window.is_open(self.output.budget())
    }

    /// Adds the next request's place, and returns its slot.
    pub fn push(&mut self, place: PendingReply) -> Slot {
        let slot = self.next_slot();
        self.places_bytes += place.bytes;
        if place.returns_values {
            self.window.begin_read();
        }
        let is_answered = place.response.is_some();
        self.places.push_back(place);
        if is_answered {
            self.answered(self.places.len() - 1);
        }
        slot
    }

    /// Fills the place in `slot` and those merged into it. An error applies to all of them.
    pub fn fill(&mut self, slot: Slot, reply: Reply) {
        let offset = self.offset(slot);
        let mut places = self.places.range_mut(offset..);
        let first = places.next().expect("a request has its place before it is submitted");
        if first.is_lookup {
            self.meter.count_lookups(&reply);
        }
        let mut merged = places.take_while(|place| place.merged != Merged::No).peekable();
        match (merged.peek().map(|place| place.merged), reply) {
            (Some(Merged::Get), Reply::List(replies)) => {
                if offset == 0 {
                    self.output.reserve_for(&replies);
                }
                for (place, reply) in iter::once(first).chain(merged).zip(replies) {
                    place.response = Some(Response::Reply(reply));
                }
            }
            (_, reply) => {
                merged.for_each(|place| place.response = Some(Response::Reply(reply.clone())));
                first.response = Some(Response::Reply(reply));
            }
        }
        self.answered(offset);
    }

    /// Fills the place in `slot`, into which nothing has been merged.
    pub fn respond(&mut self, slot: Slot, response: Response) {
        let offset = self.offset(slot);
        self.places[offset].response = Some(response);
        self.answered(offset);
    }

    /// Adds a message that must follow the reply in `slot`, if any, but no later reply.
    pub fn push_after(
        &mut self,
        slot: Option<Slot>,
        protocol: Protocol,
        message: &Reply,
        collected: Option<Collected>,
    ) {
        let Some(after) = slot.filter(|slot| !self.has_encoded(*slot)) else {
            return self.audible(protocol).encode_push_into(message, &mut self.output);
        };
        let at = self.held_messages.partition_point(|it| it.after <= after);
        self.places_bytes += PLACE_BYTES + message.heap_bytes();
        let message = message.clone();
        self.held_messages.insert(at, HeldMessage { after, protocol, message, collected });
    }

    pub fn drop_collected(&mut self, must_drop: impl Fn(Collected) -> bool) {
        self.held_messages.retain(|held| {
            let is_dropped = held.collected.is_some_and(&must_drop);
            self.places_bytes -=
                usize::from(is_dropped) * (PLACE_BYTES + held.message.heap_bytes());
            !is_dropped
        });
    }

    /// Encodes the messages that have waited for the replies before `end`.
    pub fn release_messages(&mut self, end: Slot) {
        while let Some(held) = self.held_messages.pop_front_if(|it| it.after < end) {
            self.places_bytes -= PLACE_BYTES + held.message.heap_bytes();
            self.audible(held.protocol).encode_push_into(&held.message, &mut self.output);
            if self.held_messages.is_empty() {
                self.held_messages.shrink_to_fit();
            }
        }
    }

    fn audible(&self, protocol: Protocol) -> Protocol {
        if self.is_mute { Protocol::Silence } else { protocol }
    }

    /// What a socket of the usual size would accept in addition, while memory is plentiful.
    pub fn extra_output_bytes(&self) -> usize {
        let budget = self.budget();
        let has_memory = budget.is_plentiful(0) && budget.lends_for_more(0);
        if has_memory { budget.sockets.shortfall_bytes() } else { 0 }
    }

    /// Whether the client has left too much unread to be sent a message that it has not asked for.
    pub fn is_too_slow(&self, limit: BacklogLimit) -> bool {
        // What waits behind a pending reply counts too.
        let budget = self.budget();
        let bytes = self.output.unsent_bytes() + self.places_bytes;
        let (bytes_max, fair_bytes) = match limit {
            BacklogLimit::Share(bytes) => (SUBSCRIBER_BACKLOG_BYTES_MAX, bytes),
            BacklogLimit::Fixed(bytes) => (bytes, bytes),
        };
        bytes > bytes_max + budget.sockets.shortfall_bytes()
            || budget.drops_listener(bytes, fair_bytes)
    }

    pub fn budget(&self) -> &Arc<ClientBudget> {
        self.output.budget()
    }

    fn offset(&self, slot: Slot) -> usize {
        let offset = slot.0.checked_sub(self.first_slot).and_then(|it| usize::try_from(it).ok());
        offset.expect("a request is answered only once")
    }

    /// Changes how the reply to this unanswered request will be encoded.
    pub fn set_protocol(&mut self, slot: Slot, protocol: Protocol) {
        let offset = self.offset(slot);
        self.places[offset].protocol = protocol;
    }

    /// Measures the latency of this unanswered request from `start`, or else from now.
    pub fn restart_latency(&mut self, slot: Slot, start: Option<Instant>) {
        let offset = self.offset(slot);
        let now = self.meter.now();
        if let Some(arrival) = &mut self.places[offset].arrival {
            arrival.at = start.unwrap_or(now);
        }
    }

    /// What was noted for the gateway's answer in `slot`. Only a change of subscriptions can leave
    /// the queue before that answer, because the publisher confirms it.
    pub fn take_purpose(&mut self, slot: Slot) -> Purpose {
        if slot.0 < self.first_slot {
            return Purpose::Subscription;
        }
        let offset = self.offset(slot);
        std::mem::take(&mut self.places[offset].purpose)
    }

    /// Notes what to do with the final answer to a query that has been deferred.
    pub fn set_purpose(&mut self, slot: Slot, purpose: Purpose) {
        let offset = self.offset(slot);
        self.places[offset].purpose = purpose;
    }

    pub fn is_write(&self, slot: Slot) -> bool {
        self.places[self.offset(slot)].is_write
    }

    pub fn has_write(&self) -> bool {
        self.has_write_from(Slot(self.first_slot))
    }

    /// Whether the queue has a write in `slot` or a later one.
    pub fn has_write_from(&self, slot: Slot) -> bool {
        let offset = slot.0.saturating_sub(self.first_slot) as usize;
        self.places.iter().skip(offset).any(|place| place.is_write)
    }

    /// The place at `offset` and those merged into it have got their responses.
    fn answered(&mut self, offset: usize) {
        if offset == 0 {
            return self.encode_ready();
        }
        let places = self.places.range_mut(offset..).enumerate();
        for (_, place) in
            places.take_while(|(number, place)| *number == 0 || place.merged != Merged::No)
        {
            if let Some(Response::Reply(reply)) = &place.response
                && reply.heap_bytes() > PLACE_BYTES
            {
                let mut encoded = Box::new(self.output.empty());
                place.protocol.encode_into(reply, &mut *encoded);
                let unforeseen_bytes = encoded.held_bytes().saturating_sub(place.bytes);
                place.bytes += unforeseen_bytes;
                self.places_bytes += unforeseen_bytes;
                self.places_shared_bytes += encoded.shared_bytes();
                place.response = Some(Response::Encoded(encoded));
            }
        }
    }

    /// Whether all replies before `slot` have been encoded.
    pub fn has_reached(&self, slot: Slot) -> bool {
        self.first_slot >= slot.0
    }

    pub fn has_encoded(&self, slot: Slot) -> bool {
        self.first_slot > slot.0
    }

    /// The last request that is answered together with this unanswered one.
    pub fn last_merged_into(&self, slot: Slot) -> Slot {
        let later = self.places.iter().skip(self.offset(slot) + 1);
        Slot(slot.0 + later.take_while(|place| place.merged != Merged::No).count() as u64)
    }

    /// How many requests the client has sent after this unanswered one, if it has sent that.
    pub fn requests_after(&self, slot: Slot) -> Option<usize> {
        let mut places = self.places.iter().skip(self.offset(slot));
        places.next()?.arrival?;
        Some(places.filter(|place| place.arrival.is_some()).count())
    }

    pub fn last_slot(&self) -> Option<Slot> {
        self.next_slot().0.checked_sub(1).map(Slot)
    }

    /// How the reply to this unanswered request will be encoded.
    pub fn protocol(&self, slot: Slot) -> Protocol {
        self.places[self.offset(slot)].protocol
    }

    /// The slot that the next request will get.
    pub fn next_slot(&self) -> Slot {
        Slot(self.first_slot + self.places.len() as u64)
    }

    /// Whether the next reply to be encoded is not known yet.
    pub fn awaits_answer(&self) -> bool {
        self.places.front().is_some_and(|place| place.response.is_none())
    }

    /// Whether the answer for `slot` is the last one that is missing.
    pub fn awaits_only(&self, slot: Slot) -> bool {
        self.first_slot == slot.0 && Some(self.last_merged_into(slot)) == self.last_slot()
    }

    /// The command of the oldest unanswered request.
    pub fn awaited_command(&self) -> Option<CommandId> {
        self.places.front()?.arrival?.command
    }

    /// Whether every request has been answered and its reply encoded.
    pub fn is_answered(&self) -> bool {
        self.places.is_empty()
    }

    /// About how many bytes are ready to be sent; 0 only if there are none.
    pub fn unsent_bytes(&self) -> usize {
        self.output.unsent_bytes()
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        self.places_bytes
            + self.places.len() * PLACE_BYTES
            + self.output.held_bytes()
            + self.meter.held_bytes()
    }

    pub fn shared_bytes(&self) -> usize {
        self.places_shared_bytes + self.output.shared_bytes()
    }

    /// Drops all replies, because the client is gone.
    pub fn discard(&mut self) {
        for PendingReply { arrival, response, .. } in std::mem::take(&mut self.places) {
            self.finish(arrival, response.as_ref());
        }
        self.held_messages = VecDeque::new();
        self.places_bytes = 0;
        self.places_shared_bytes = 0;
        self.output = self.output.empty();
    }

    /// A request leaves the queue. It has no response if its client has not waited for one.
    fn finish(&mut self, arrival: Option<Arrival>, response: Option<&Response>) {
        let Some(arrival) = arrival else { return };
        self.meter.finish(arrival, response.map_or(RequestOutcome::Unknown, Response::outcome));
        if let Some(Response::Reply(Reply::Error(error))) = response {
            self.meter.count_error(error);
        }
    }

    fn encode_ready(&mut self) {
        while let Some(PendingReply {
            protocol,
            bytes,
            returns_values,
            arrival,
            response: Some(response),
            ..
        }) = self.places.pop_front_if(|place| place.response.is_some())
        {
            self.finish(arrival, Some(&response));
            self.first_slot += 1;
            self.places_bytes -= bytes;
            let earlier_bytes = self.output.unsent_bytes();
            let mut protocol = self.audible(protocol);
            if self.repeated_requests > 0 && arrival.is_some() {
                self.repeated_requests -= 1;
                protocol = Protocol::Silence;
                self.is_mute |= matches!(response, Response::Reply(Reply::Error(_)));
            }
            match response {
                Response::Reply(Reply::Error(error))
                    if let (Protocol::Line(_), Some(command)) =
                        (protocol, arrival.and_then(|it| it.command))
                        && let Some(reply) = command.add_usage(&error) =>
                {
                    protocol.encode_into(&reply, &mut self.output)
                }
                Response::Reply(reply) => protocol.encode_into(&reply, &mut self.output),
                Response::Pushes(pushes) => {
                    pushes.iter().for_each(|it| protocol.encode_push_into(it, &mut self.output));
                }
                Response::Nothing => self.is_mute = true,
                Response::Close(reason) => reason.encode_message(protocol, self.output.buffer()),
                Response::Encoded(encoded) => {
                    self.places_shared_bytes -= encoded.shared_bytes();
                    if !self.is_mute {
                        self.output.append(*encoded);
                    }
                }
            }
            if returns_values {
                self.window.end_read(self.output.unsent_bytes() - earlier_bytes);
            }
            self.release_messages(Slot(self.first_slot)); // ext::pubsub, ext::tracking
        }
        if self.places.is_empty() {
            self.places.shrink_to(IDLE_PLACES_MAX);
        }
    }
}

/// Limits how many requests for stored values a connection has unanswered.
///
/// The size of such a reply is known, and charged to the memory budget, only when it arrives. The
/// window bounds what can arrive at once. Like TCP's slow start, it begins small and doubles with
/// each round trip, so that a pipeline of short values soon runs at full depth. A long reply
/// shrinks it at once.
struct ReadWindow {
    reads: usize,
    reads_max: usize,
}

impl ReadWindow {
    fn new() -> ReadWindow {
        ReadWindow { reads: 0, reads_max: INITIAL_READS }
    }

    /// Whether there is space for another request.
    fn is_open(&self, budget: &ClientBudget) -> bool {
        self.reads < (self.reads_max / SHRINK_FACTOR).max(1)
            || self.reads < self.reads_max && budget.is_plentiful(0)
    }

    /// Counts a request whose reply may refer to stored values.
    fn begin_read(&mut self) {
        self.reads += 1;
    }

    /// One of those requests has got a reply of this length.
    fn end_read(&mut self, reply_bytes: usize) {
        self.reads -= 1;
        self.reads_max = (self.reads_max + 1).min(WINDOW_BYTES / reply_bytes.max(1));
    }
}

#[cfg(test)]
mod tests;
