//! One connection's replies, in the order of its requests.
//!
//! Each request reserves a place when it is parsed. Replies arrive in any order, and are encoded
//! into the output buffer once all earlier ones have been.
//!
//! While the output buffer is over its limit, replies stay in their places. They take little memory
//! there, because most only point to values in the store. The others are accounted for before they
//! are executed (`Query::reply_bytes_max`).

use std::collections::VecDeque;
use std::iter;

use crate::config::Limits;
use crate::gateway::Slot;
use crate::protocol::{CloseReason, Protocol, Reply};

/// What an idle connection may keep allocated. Thousands of connections may each have had one large
/// reply or one long pipeline.
const IDLE_OUTPUT_BYTES_MAX: usize = 16 * 1024;
const IDLE_PLACES_MAX: usize = 64;

/// The replies that a client has not received yet.
pub struct ReplyQueue {
    /// The slot of `places[0]`.
    first_slot: u64,
    places: VecDeque<Place>,
    /// The sum of `Place::bytes`.
    places_bytes: usize,
    /// Encoded replies, of which the first `written` bytes have been sent.
    output: Vec<u8>,
    written: usize,
    places_max: usize,
    places_bytes_max: usize,
    output_bytes_max: usize,
}

/// The place of one request.
pub struct Place {
    /// How to encode the reply.
    pub protocol: Protocol,
    /// The memory of the request and, as far as it can be predicted, of its reply.
    pub bytes: usize,
    /// The request was merged into the one before it, and is answered with it.
    pub is_merged: bool,
    /// `None` until the reply is known.
    pub response: Option<Response>,
}

/// What is sent for a request.
pub enum Response {
    /// An ordinary reply.
    Reply(Reply),
    /// The last message before the connection is closed.
    Close(CloseReason),
}

impl ReplyQueue {
    /// An empty queue.
    pub fn new(limits: &Limits) -> ReplyQueue {
        ReplyQueue {
            first_slot: 0,
            places: VecDeque::new(),
            places_bytes: 0,
            output: Vec::new(),
            written: 0,
            places_max: limits.pipeline_commands,
            places_bytes_max: limits.pipeline_bytes,
            output_bytes_max: limits.unread_reply_bytes,
        }
    }

    /// Whether another request may be parsed. This is the connection's backpressure.
    pub fn has_capacity(&self) -> bool {
        let is_holding_back = self.places.front().is_some_and(|place| place.response.is_some());
        self.places.len() < self.places_max
            && self.places_bytes < self.places_bytes_max
            && !is_holding_back
    }

    /// Adds the next request's place, and returns its slot.
    pub fn push(&mut self, place: Place) -> Slot {
        let slot = self.next_slot();
        self.places_bytes += place.bytes;
        self.places.push_back(place);
        self.encode_ready();
        slot
    }

    /// Fills the place in `slot` and those merged into it. Merged requests get one element of a
    /// list each, or else all the same reply.
    pub fn complete(&mut self, slot: Slot, reply: Reply) {
        let offset = slot.0.checked_sub(self.first_slot).and_then(|it| usize::try_from(it).ok());
        let mut places = self.places.range_mut(offset.expect("a request is answered only once")..);
        let first = places.next().expect("a request has its place before it is submitted");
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
        self.encode_ready();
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

    /// Encodes a message that answers no request, ahead of the replies that are still pending.
    pub fn push_unsolicited(&mut self, protocol: Protocol, message: &Reply) {
        protocol.encode(message, &mut self.output);
    }

    /// Encodes a feed's progress message, like [`push_unsolicited`](Self::push_unsolicited).
    pub fn push_progress(&mut self, protocol: Protocol, resume_from: u64) {
        protocol.encode_progress(resume_from, &mut self.output);
    }

    /// Whether every request has been answered and its reply encoded.
    pub fn is_answered(&self) -> bool {
        self.places.is_empty()
    }

    /// The bytes that are ready to be sent.
    pub fn output(&self) -> &[u8] {
        &self.output[self.written..]
    }

    /// The first `bytes` of [`output`](Self::output) have been sent.
    pub fn consume(&mut self, bytes: usize) {
        self.written += bytes;
        // Moving the rest only after half has been sent keeps the copying linear.
        if self.written >= self.output.len() / 2 {
            self.output.drain(..self.written);
            self.written = 0;
            self.encode_ready();
        }
        if self.output.is_empty() && self.places.is_empty() {
            self.output.shrink_to(IDLE_OUTPUT_BYTES_MAX);
            self.places.shrink_to(IDLE_PLACES_MAX);
        }
    }

    /// Drops all replies, because the client is gone.
    pub fn discard(&mut self) {
        (self.places, self.places_bytes) = (VecDeque::new(), 0);
        (self.output, self.written) = (Vec::new(), 0);
    }

    fn encode_ready(&mut self) {
        while self.output.len() <= self.output_bytes_max
            && let Some(Place { protocol, bytes, response: Some(response), .. }) =
                self.places.pop_front_if(|place| place.response.is_some())
        {
            self.first_slot += 1;
            self.places_bytes -= bytes;
            match response {
                Response::Reply(reply) => protocol.encode(&reply, &mut self.output),
                Response::Close(reason) => reason.encode_message(protocol, &mut self.output),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::command::Bytes;

    fn reserve(queue: &mut ReplyQueue, is_merged: bool) -> Slot {
        queue.push(Place { protocol: Protocol::UNKNOWN, bytes: 1, is_merged, response: None })
    }

    fn take_output(queue: &mut ReplyQueue) -> String {
        let output = String::from_utf8_lossy(queue.output()).into_owned();
        queue.consume(output.len());
        output
    }

    #[test]
    fn replies_leave_in_the_order_of_their_requests() {
        let mut queue = ReplyQueue::new(&Limits::default());
        let [first, second] = [(); 2].map(|()| reserve(&mut queue, false));
        queue.complete(second, Reply::Integer(2));
        assert_eq!(take_output(&mut queue), "");
        queue.complete(first, Reply::Integer(1));
        assert_eq!(take_output(&mut queue), ":1\r\n:2\r\n");
    }

    /// A list that answers a single request, as for MGET, is not split.
    #[test]
    fn each_merged_request_gets_its_own_reply() {
        let mut queue = ReplyQueue::new(&Limits::default());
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
        let mut queue = ReplyQueue::new(&Limits { unread_reply_bytes: 4, ..Limits::default() });
        for _ in 0..2 {
            assert!(queue.has_capacity());
            let slot = reserve(&mut queue, false);
            queue.complete(slot, Reply::Ok);
        }
        assert!(!queue.has_capacity());
        assert_eq!(take_output(&mut queue), "+OK\r\n");
        assert!(queue.has_capacity());
        assert_eq!(take_output(&mut queue), "+OK\r\n");
    }

    #[test]
    fn an_idle_connection_keeps_little_memory() {
        let mut queue = ReplyQueue::new(&Limits::default());
        let slots: Vec<Slot> = (0..1000).map(|_| reserve(&mut queue, false)).collect();
        let reply = Reply::Value(Bytes::from(vec![b'x'; 1000]));
        slots.into_iter().for_each(|slot| queue.complete(slot, reply.clone()));
        assert!(take_output(&mut queue).len() > 1_000_000);
        assert!(queue.output.capacity() <= IDLE_OUTPUT_BYTES_MAX);
        assert!(queue.places.capacity() <= IDLE_PLACES_MAX);
    }
}
