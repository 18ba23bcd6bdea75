//! One connection's replies, in the order of its requests.
//!
//! Each request reserves a place when it is parsed. Replies arrive in any order, and move to the
//! [`Output`] once all earlier ones have. A large reply that must wait is encoded in its place, so
//! that its memory is known and charged.

use std::collections::VecDeque;
use std::iter;
use std::sync::Arc;
use std::time::Instant;

use super::activity::{RecordBytes, RequestTrace};
use super::memory::MemoryBudget;
use super::meter::{Arrival, RequestMeter};
use super::output::{Output, OutputBuffer};
use super::read_window::ReadWindow;
use super::request_stats::RequestOutcome;
use crate::config::LimitsSection;
use crate::gateway::Slot;
use crate::kv::command::Bytes;
use crate::protocol::acl::KeyFilter;
use crate::protocol::commands::CommandId;
use crate::protocol::wire::Sink;
use crate::protocol::{CloseReason, Protocol, Reply};

/// The places that an idle connection keeps allocated, as part of its fixed cost.
const IDLE_PLACES_MAX: usize = 16;

/// The memory of a request apart from its arguments: its place, a short reply, the gateway's state.
const PLACE_BYTES: usize = 256;

/// The replies that a client has not received yet.
pub struct ReplyQueue {
    /// The slot of `places[0]`.
    first_slot: u64,
    places: VecDeque<Place>,
    /// The sum of `Place::bytes`.
    places_bytes: usize,
    /// The sum of `Output::shared_bytes` in the places.
    places_shared_bytes: usize,
    output: Output,
    window: ReadWindow,
    places_max: usize,
    places_bytes_max: usize,
    output_bytes_max: usize,
    /// Sees each request leave the queue.
    pub meter: RequestMeter,
    /// So does this, for SLOWLOG and INFO.
    pub trace: RequestTrace,
}

/// The place of one request.
pub struct Place {
    /// How to encode the reply.
    pub protocol: Protocol,
    /// The memory of the request and, as far as it can be predicted, of its reply.
    pub bytes: usize,
    /// The request was merged into the one before it, and is answered with it.
    pub is_merged: bool,
    /// The request counts against the [`ReadWindow`].
    pub returns_values: bool,
    /// The request goes through the log.
    pub is_write: bool,
    /// The reply counts as hits and misses.
    pub is_lookup: bool,
    /// For a SCAN or KEYS that must skip the keys that its user cannot read.
    pub filter: Option<KeyFilter>,
    /// `None` if the client has not sent the request.
    pub arrival: Option<Arrival>,
    /// See [`RequestTrace::begin`].
    pub record_bytes: RecordBytes,
    /// `None` until the reply is known.
    pub response: Option<Response>,
}

impl Place {
    /// The place of a request that is not merged and returns no stored values.
    pub fn new(protocol: Protocol, bytes: usize, response: Option<Response>) -> Place {
        Place {
            protocol,
            bytes,
            is_merged: false,
            returns_values: false,
            is_write: false,
            is_lookup: false,
            filter: None,
            arrival: None,
            record_bytes: 0,
            response,
        }
    }
}

/// What is sent for a request.
pub enum Response {
    /// An ordinary reply.
    Reply(Reply),
    /// The confirmations of a SUBSCRIBE or the like, or published messages.
    Pushes(Vec<Reply>),
    /// The last message before the connection is closed.
    Close(CloseReason),
    /// A large reply that waits for an earlier one.
    Encoded(Box<Output>),
}

impl Response {
    /// Nothing is sent.
    pub fn none() -> Response {
        Response::Pushes(Vec::new())
    }

    fn outcome(&self) -> RequestOutcome {
        match self {
            Response::Reply(reply) => RequestOutcome::of(reply),
            Response::Pushes(_) => RequestOutcome::Ok,
            Response::Close(_) => RequestOutcome::Error,
            Response::Encoded(_) => RequestOutcome::Ok, // no error is large
        }
    }
}

impl ReplyQueue {
    /// An empty queue.
    pub fn new(limits: &LimitsSection, budget: &Arc<MemoryBudget>) -> ReplyQueue {
        ReplyQueue {
            first_slot: 0,
            places: VecDeque::new(),
            places_bytes: 0,
            places_shared_bytes: 0,
            output: Output::new(budget),
            window: ReadWindow::new(),
            places_max: limits.pipeline_commands,
            places_bytes_max: limits.pipeline_bytes,
            output_bytes_max: limits.unread_reply_bytes,
            meter: RequestMeter::new(None),
            trace: RequestTrace::default(),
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
    pub fn push(&mut self, place: Place) -> Slot {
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

    /// Fills the place in `slot` and those merged into it. Merged requests get one element of a
    /// list each, or else all the same reply.
    pub fn complete(&mut self, slot: Slot, reply: Reply) {
        let offset = self.offset(slot);
        let mut places = self.places.range_mut(offset..);
        let first = places.next().expect("a request has its place before it is submitted");
        if first.is_lookup {
            self.trace.count_lookups(&reply);
        }
        let mut merged = places.take_while(|place| place.is_merged).peekable();
        match reply {
            Reply::List(replies) if merged.peek().is_some() => {
                for (place, reply) in iter::once(first).chain(merged).zip(replies) {
                    place.response = Some(Response::Reply(reply));
                }
            }
            reply => {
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

    /// Adds a message that must follow the confirmation in `slot`, but no later reply.
    pub fn push_after(&mut self, slot: Slot, protocol: Protocol, message: &Reply) {
        if self.has_reached(Slot(slot.0 + 1)) {
            return protocol.encode_push_into(message, &mut self.output);
        }
        let offset = self.offset(slot);
        if let Place { response: Some(Response::Pushes(pushes)), bytes, .. } =
            &mut self.places[offset]
        {
            pushes.push(message.clone());
            *bytes += PLACE_BYTES + message.bytes();
            self.places_bytes += PLACE_BYTES + message.bytes();
        }
    }

    /// The size of the unsent output, and of what waits behind a pending reply.
    pub fn backlog_bytes(&self) -> usize {
        self.output.unsent_bytes() + self.places_bytes
    }

    pub fn budget(&self) -> &MemoryBudget {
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
        let (offset, now) = (self.offset(slot), self.meter.begin(None).at);
        if let Some(arrival) = &mut self.places[offset].arrival {
            arrival.at = start.unwrap_or(now);
        }
    }

    /// The filter of this unanswered request.
    pub fn filter(&self, slot: Slot) -> Option<KeyFilter> {
        self.places[self.offset(slot)].filter.clone()
    }

    /// Whether this unanswered request is a write.
    pub fn is_write(&self, slot: Slot) -> bool {
        self.places[self.offset(slot)].is_write
    }

    /// Whether a write follows this unanswered request.
    pub fn has_write_after(&self, slot: Slot) -> bool {
        self.places.range(self.offset(slot) + 1..).any(|place| place.is_write)
    }

    /// The place at `offset` and those merged into it have got their responses.
    fn answered(&mut self, offset: usize) {
        if offset == 0 {
            return self.encode_ready();
        }
        let places = self.places.range_mut(offset..).enumerate();
        for (_, place) in places.take_while(|(number, place)| *number == 0 || place.is_merged) {
            if let Some(Response::Reply(reply)) = &place.response
                && reply.bytes() > PLACE_BYTES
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

    /// The slot that the next request will get.
    pub fn next_slot(&self) -> Slot {
        Slot(self.first_slot + self.places.len() as u64)
    }

    /// Whether the next reply to be encoded is not known yet.
    pub fn awaits_answer(&self) -> bool {
        self.places.front().is_some_and(|place| place.response.is_none())
    }

    /// The command of the oldest unanswered request.
    pub fn awaited_command(&self) -> Option<CommandId> {
        self.places.front()?.arrival?.command
    }

    pub fn output_buffer(&self) -> OutputBuffer {
        self.output.size()
    }

    /// Encodes a message that answers no request, ahead of the replies that are still pending.
    pub fn push_unsolicited(&mut self, protocol: Protocol, message: &Reply) {
        protocol.encode_into(message, &mut self.output);
    }

    /// Encodes a feed's progress message, like [`push_unsolicited`](Self::push_unsolicited).
    pub fn push_progress(&mut self, protocol: Protocol, resume_from: u64) {
        protocol.encode_progress(resume_from, self.output.buffer());
    }

    /// Encodes a feed's message for a collection, like [`push_progress`](Self::push_progress).
    pub fn push_modified(&mut self, protocol: Protocol, index: u64, key: &Bytes, kind: &str) {
        protocol.encode_modified(index, key, kind, self.output.buffer());
    }

    /// Whether every request has been answered and its reply encoded.
    pub fn is_answered(&self) -> bool {
        self.places.is_empty()
    }

    /// About how many bytes are ready to be sent; 0 only if there are none.
    pub fn unsent_bytes(&self) -> usize {
        self.output.unsent_bytes()
    }

    /// See [`Output::copy_to`].
    pub fn copy_output(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        self.output.copy_to(out, bytes_max);
    }

    /// The first `bytes` from [`copy_output`](Self::copy_output) have been sent.
    pub fn consume(&mut self, bytes: usize) {
        self.output.consume(bytes);
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        self.places_bytes
            + self.places.len() * PLACE_BYTES
            + self.output.held_bytes()
            + self.trace.held_bytes()
    }

    /// See [`Output::shared_bytes`].
    pub fn shared_bytes(&self) -> usize {
        self.places_shared_bytes + self.output.shared_bytes()
    }

    /// Drops all replies, because the client is gone.
    pub fn discard(&mut self) {
        for Place { arrival, record_bytes, response, .. } in std::mem::take(&mut self.places) {
            self.finish(arrival, record_bytes, response.as_ref());
        }
        (self.places_bytes, self.places_shared_bytes) = (0, 0);
        self.output = self.output.empty();
    }

    /// A request leaves the queue. It has no response if its client has not waited for one.
    fn finish(
        &mut self,
        arrival: Option<Arrival>,
        record_bytes: RecordBytes,
        response: Option<&Response>,
    ) {
        let Some(arrival) = arrival else { return };
        let outcome = response.map_or(RequestOutcome::Unknown, Response::outcome);
        let latency = self.meter.finish(arrival, outcome);
        self.trace.finish(record_bytes, arrival.command, arrival.at, latency);
        if let Some(Response::Reply(Reply::Error(error))) = response {
            self.trace.count_error(error);
        }
    }

    fn encode_ready(&mut self) {
        while let Some(Place {
            protocol,
            bytes,
            returns_values,
            arrival,
            record_bytes,
            response: Some(response),
            ..
        }) = self.places.pop_front_if(|place| place.response.is_some())
        {
            self.finish(arrival, record_bytes, Some(&response));
            self.first_slot += 1;
            self.places_bytes -= bytes;
            let earlier_bytes = self.output.unsent_bytes();
            match response {
                Response::Reply(reply) => protocol.encode_into(&reply, &mut self.output),
                Response::Pushes(pushes) => {
                    pushes.iter().for_each(|it| protocol.encode_push_into(it, &mut self.output));
                }
                Response::Close(reason) => reason.encode_message(protocol, self.output.buffer()),
                Response::Encoded(encoded) => {
                    self.places_shared_bytes -= encoded.shared_bytes();
                    self.output.append(*encoded);
                }
            }
            if returns_values {
                self.window.end_read(self.output.unsent_bytes() - earlier_bytes);
            }
        }
        if self.places.is_empty() {
            self.places.shrink_to(IDLE_PLACES_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::command::Bytes;

    fn queue(limits: &LimitsSection) -> ReplyQueue {
        ReplyQueue::new(limits, &MemoryBudget::unlimited())
    }

    fn reserve(queue: &mut ReplyQueue, is_merged: bool) -> Slot {
        queue.push(Place { is_merged, ..Place::new(Protocol::UNKNOWN, 1, None) })
    }

    fn take_output(queue: &mut ReplyQueue) -> String {
        let mut output = Vec::new();
        queue.copy_output(&mut output, usize::MAX);
        queue.consume(output.len());
        String::from_utf8_lossy(&output).into_owned()
    }

    #[test]
    fn replies_leave_in_the_order_of_their_requests() {
        let mut queue = queue(&LimitsSection::default());
        let [first, second] = [(); 2].map(|()| reserve(&mut queue, false));
        queue.complete(second, Reply::Integer(2));
        assert_eq!(take_output(&mut queue), "");
        queue.complete(first, Reply::Integer(1));
        assert_eq!(take_output(&mut queue), ":1\r\n:2\r\n");
    }

    /// A list that answers a single request, as for MGET, is not split.
    #[test]
    fn each_merged_request_gets_its_own_reply() {
        let mut queue = queue(&LimitsSection::default());
        for is_merged in [false, true, false, true, true, false, false] {
            reserve(&mut queue, is_merged);
        }
        let list =
            |texts: &[&'static str]| Reply::List(texts.iter().map(|it| Reply::Text(it)).collect());
        let replies = [Reply::Ok, list(&["a", "b", "c"]), list(&["d", "e"]), Reply::Ok];
        for (slot, reply) in [0, 2, 5, 6].into_iter().zip(replies) {
            queue.complete(Slot(slot), reply);
        }
        let expected = "+OK\r\n+OK\r\n+a\r\n+b\r\n+c\r\n*2\r\n+d\r\n+e\r\n+OK\r\n";
        assert_eq!(take_output(&mut queue), expected);
    }

    #[test]
    fn unread_replies_stop_the_parsing_until_they_are_sent() {
        let mut queue = queue(&LimitsSection { unread_reply_bytes: 5, ..LimitsSection::default() });
        for _ in 0..2 {
            assert!(queue.has_capacity());
            let slot = reserve(&mut queue, false);
            queue.complete(slot, Reply::Ok);
        }
        assert!(!queue.has_capacity());
        assert_eq!(take_output(&mut queue), "+OK\r\n+OK\r\n");
        assert!(queue.has_capacity());
    }

    #[test]
    fn a_reply_is_charged_while_it_waits_for_an_earlier_one() {
        let budget = MemoryBudget::unlimited();
        let mut queue = ReplyQueue::new(&LimitsSection::default(), &budget);
        let [first, second, _] = [false, false, true].map(|it| reserve(&mut queue, it));
        let replies =
            vec![Reply::Lines(vec!["x".repeat(50_000)]), Reply::Value(vec![1; 70_000].into())];
        queue.complete(second, Reply::List(replies));
        assert!(queue.held_bytes() > 50_000);
        assert_eq!((queue.shared_bytes(), budget.used_bytes()), (70_000, 70_000));
        queue.complete(first, Reply::Ok);
        assert!(take_output(&mut queue).starts_with("+OK\r\n*1\r\n+xx"));
        assert_eq!((queue.held_bytes(), queue.shared_bytes(), budget.used_bytes()), (0, 0, 0));
    }

    #[test]
    fn an_idle_connection_keeps_little_memory() {
        let mut queue = queue(&LimitsSection::default());
        let slots: Vec<Slot> = (0..1000).map(|_| reserve(&mut queue, false)).collect();
        let reply = Reply::Value(Bytes::from(vec![b'x'; 1000]));
        slots.into_iter().for_each(|slot| queue.complete(slot, reply.clone()));
        assert!(take_output(&mut queue).len() > 1_000_000);
        assert_eq!(queue.held_bytes(), 0);
        assert!(queue.places.capacity() <= IDLE_PLACES_MAX);
    }
}
