//! A client that moves megabytes, and its socket. Its requests are ECHOs, so they fill the server's
//! memory without changing the history. The replies are only counted.

use std::io::{self, ErrorKind};
use std::net::Shutdown;

use parking_lot::Mutex;

use crate::node::simulated::SimulatedSocket;
use crate::sim::base::Micros;

#[derive(Debug, Default)]
pub(super) struct BulkClient {
    /// The client sends this request again and again, up to `input_bytes`.
    request: Vec<u8>,
    input_bytes: usize,
    /// How much of that input has arrived, and how much the server has taken.
    arrived_bytes: usize,
    taken_bytes: usize,
    /// What the server has yet to write, and what it has written that is not read yet.
    pub(super) missing_bytes: usize,
    pub(super) unread_bytes: usize,
    capacity_bytes: usize,
    /// Until then it reads nothing, and keeps back the last `late_bytes` of its input.
    pub(super) paused_until: Micros,
    pub(super) late_bytes: usize,
    pub(super) has_error_reply: bool,
    pub(super) is_closed: bool,
}

impl BulkClient {
    /// Each request gets a string of `value_bytes`.
    pub(super) fn new(request: String, value_bytes: usize, count: usize) -> BulkClient {
        let missing_bytes = count * (format!("${value_bytes}\r\n\r\n").len() + value_bytes);
        let input_bytes = count * request.len();
        let request = request.into_bytes();
        BulkClient { request, input_bytes, missing_bytes, ..BulkClient::default() }
    }

    /// Sends and reads up to `bytes`. Returns whether the socket has changed.
    pub(super) fn run(&mut self, now: Micros, bytes: usize) -> bool {
        let before = (self.arrived_bytes, self.unread_bytes);
        let (late_bytes, read_bytes) =
            if now < self.paused_until { (self.late_bytes, 0) } else { (0, bytes) };
        self.arrived_bytes = (self.taken_bytes + bytes).min(self.input_bytes - late_bytes);
        self.unread_bytes = self.unread_bytes.saturating_sub(read_bytes);
        self.is_closed |= self.has_error_reply || self.missing_bytes + self.unread_bytes == 0;
        self.is_closed || before != (self.arrived_bytes, self.unread_bytes)
    }
}

impl SimulatedSocket for Mutex<BulkClient> {
    fn receive(&self, received: &mut Vec<u8>, bytes_max: usize) -> io::Result<usize> {
        self.take_error().map_or(Ok(()), Err)?;
        let it = &mut *self.lock();
        let start = it.taken_bytes;
        let end = it.arrived_bytes.min(it.taken_bytes + bytes_max);
        while it.taken_bytes < end {
            let rest = &it.request[it.taken_bytes % it.request.len()..];
            let part = &rest[..rest.len().min(end - it.taken_bytes)];
            received.extend_from_slice(part);
            it.taken_bytes += part.len();
        }
        if end > start { Ok(end - start) } else { Err(ErrorKind::WouldBlock.into()) }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.take_error().map_or(Ok(()), Err)?;
        let mut it = self.lock();
        let count = bytes.len().min(it.capacity_bytes.saturating_sub(it.unread_bytes));
        it.has_error_reply |= bytes[..count].contains(&b'-');
        it.missing_bytes = it.missing_bytes.saturating_sub(count);
        it.unread_bytes += count;
        Ok(count)
    }

    fn has_input(&self) -> bool {
        let it = self.lock();
        it.is_closed || it.taken_bytes < it.arrived_bytes
    }

    fn is_read_closed(&self) -> bool {
        self.lock().is_closed
    }

    fn take_error(&self) -> Option<io::Error> {
        self.is_read_closed().then(|| ErrorKind::ConnectionReset.into())
    }

    fn shut_down(&self, _: Shutdown) {
        self.lock().is_closed = true;
    }

    fn discard_output(&self) {
        unreachable!("only a connection with a held pop is reset");
    }

    fn unacknowledged_bytes(&self) -> Option<u64> {
        Some(self.lock().unread_bytes as u64)
    }

    fn limit_unsent_bytes(&self, bytes: usize) {
        self.lock().capacity_bytes = bytes;
    }
}
