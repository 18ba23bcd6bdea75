//! Input that a [`Connection`] takes from its socket although it cannot parse it yet.
//!
//! A connection that waits normally stops reading, and TCP then slows its client down. That fails
//! when the wait may never end:
//!
//! - The client sends its whole pipeline before it reads, as redis-py and Jedis do. It cannot
//!   finish sending while the server waits for it to read.
//! - The client is blocked on a key. If it disconnects, the end of its input comes after everything
//!   that it has sent, and a server that does not read that far would pop an element for nobody.
//!
//! In these two cases the connection *reads ahead*: it keeps the bytes, unparsed and charged to the
//! memory budget, and parses them later as if they had just arrived.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::Close;
use crate::node::client::connection::{Connection, DriverAction, Phase};

/// The memory of a chunk apart from its bytes.
const CHUNK_OVERHEAD_BYTES: usize = 64;

/// A socket must be full for this long, so that a client which reads as it sends costs no memory.
const FULL_SOCKET_DELAY: Duration = Duration::from_millis(100);

/// Once a connection has read ahead as much as it may, its client has this long to read a reply or
/// be unblocked.
const LIMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a blocked client looks for free memory. It takes no turn among the connections that
/// wait for memory, because it could keep the overdraft indefinitely.
const MEMORY_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A closing connection discards up to this much, so that its client can finish sending and then
/// read the last reply.
const DISCARDED_BYTES_MAX: usize = 1024 * 1024 * 1024;

#[derive(Default)]
pub struct ReadAhead {
    pub(super) chunks: VecDeque<Vec<u8>>,
    pub bytes: usize,
    /// The input ends after `chunks`. The driver reads that end again when its turn has come.
    pub has_ended: bool,
    /// The socket has input, but the server has no memory for it. The delay is then not the fault
    /// of the client.
    pub(super) needs_memory: bool,
    last_read_at: Option<Instant>,
    discarded_bytes: usize,
}

impl ReadAhead {
    pub(super) fn clear(&mut self) {
        self.chunks = VecDeque::new();
        self.bytes = 0;
        self.needs_memory = false;
    }
}

/// Whether a waiting connection takes the input that its socket has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intake {
    /// Read once, and pass the bytes to [`Connection::keep_input`].
    Read,
    /// Not before the driver is woken.
    Wait,
    /// Ask again at this time.
    WaitUntil(Instant),
    /// The client has sent too much, and cannot be told. Abort the connection.
    Abort,
}

impl Connection {
    /// Whether reading ahead may be necessary. `is_socket_full` says that the last write has failed
    /// because the client does not read.
    pub fn has_reason_to_read_ahead(&mut self, is_socket_full: bool) -> bool {
        self.memory.read_ahead.needs_memory = false;
        let waits_for_client = is_socket_full && self.unsent_bytes() > 0;
        let has_reason = match self.phase {
            // While a request is in flight, the connection makes progress without its client.
            Phase::Open => {
                self.is_blocked_on_keys() || waits_for_client && !self.replies.awaits_answer()
            }
            Phase::Draining { then_linger } => then_linger && waits_for_client,
            Phase::Lingering { .. } | Phase::Closed => false,
        };
        has_reason
            && self.is_waiting
            && !(self.memory.read_ahead.has_ended
                || self.is_unauthenticated()
                || self.ext.feed.is_some())
    }

    /// Decides on a read of up to `read_bytes`, if there is a reason for it and the socket has
    /// input. `full_since` is when the socket stopped accepting output.
    pub fn intake(
        &mut self,
        read_bytes: usize,
        full_since: Option<Instant>,
        now: Instant,
    ) -> Intake {
        if self.phase != Phase::Open {
            let is_endless = self.memory.read_ahead.discarded_bytes > DISCARDED_BYTES_MAX;
            return if is_endless { Intake::Abort } else { Intake::Read };
        }
        let is_blocked = self.is_blocked_on_keys();
        let full_since = full_since.filter(|_| !is_blocked);
        if let Some(start) = full_since.map(|it| it + FULL_SOCKET_DELAY).filter(|it| now < *it) {
            return Intake::WaitUntil(start);
        }
        if self.memory.read_ahead.bytes >= self.replies.budget().read_ahead_bytes_max() {
            let idle_since = self.memory.read_ahead.last_read_at.max(full_since).unwrap_or(now);
            let deadline = idle_since + LIMIT_TIMEOUT;
            return if now < deadline { Intake::WaitUntil(deadline) } else { self.refuse_rest() };
        }
        // The bytes need no reservation, because they are charged at once.
        let total_bytes = self.held_bytes() + read_bytes;
        if self.memory.account.read_ahead_on_overdraft() || self.memory.account.fits(total_bytes) {
            Intake::Read
        } else if is_blocked {
            Intake::WaitUntil(now + MEMORY_CHECK_INTERVAL)
        } else if !self.memory.is_waiting() && self.reserve(read_bytes) {
            Intake::Read
        } else {
            // It queues for space or the overdraft. If it was queued already, it keeps its place.
            self.memory.read_ahead.needs_memory = true;
            Intake::Wait
        }
    }

    /// Ends a connection that has stayed at the limit. Nothing that it has read ahead is executed.
    fn refuse_rest(&mut self) -> Intake {
        let bytes_max = self.replies.budget().read_ahead_bytes_max();
        let text = format!(
            "more than {bytes_max} bytes of requests wait behind unread replies or a blocking \
             command, and are not executed; send shorter pipelines, or raise \
             limits.client_memory_bytes"
        );
        self.close(Close::TooMuchInput(text));
        if self.is_blocked_on_keys() { Intake::Abort } else { Intake::Read }
    }

    /// What the connection holds if its pipeline is stuck, and otherwise 0. It is stuck if the
    /// server has no memory for the rest of the pipeline, and the client has read nothing for
    /// `limits.request_arrival_ms`.
    pub fn stuck_pipeline_bytes(&self, full_since: Option<Instant>, now: Instant) -> usize {
        let has_stalled = full_since.is_some_and(|since| since + self.request_timeout <= now);
        if has_stalled && self.memory.read_ahead.needs_memory { self.total_bytes() } else { 0 }
    }

    /// Takes the result of a read that [`intake`](Self::intake) has asked for. It is empty at the
    /// end of the input.
    pub fn keep_input(&mut self, mut chunk: Vec<u8>, now: Instant) {
        let read_ahead = &mut self.memory.read_ahead;
        if chunk.is_empty() {
            read_ahead.has_ended = true;
        } else if self.phase == Phase::Open {
            chunk.shrink_to_fit();
            let bytes = chunk.len();
            read_ahead.bytes += bytes + CHUNK_OVERHEAD_BYTES;
            read_ahead.last_read_at = Some(now);
            read_ahead.chunks.push_back(chunk);
            self.memory.count_received(bytes);
        } else {
            read_ahead.discarded_bytes += chunk.len();
        }
    }

    pub fn has_read_end_of_input(&self) -> bool {
        self.memory.read_ahead.has_ended || self.phase != Phase::Open
    }

    /// Adjusts the result of parsing for a connection that waits, has waited or has read ahead. The
    /// bytes that it has read ahead come before those in its socket.
    pub(super) fn after_wait(&mut self, action: DriverAction, now: Instant) -> DriverAction {
        if action != DriverAction::Wait && self.ext.feed.is_none() {
            self.memory.read_ahead.needs_memory = false;
            self.memory.account.stop_waiting();
        }
        let read_ahead = &mut self.memory.read_ahead;
        let wants_input = matches!(action, DriverAction::Read { .. });
        let Some(chunk) = read_ahead.chunks.pop_front_if(|_| wants_input) else { return action };
        read_ahead.bytes -= chunk.len() + CHUNK_OVERHEAD_BYTES;
        if read_ahead.chunks.is_empty() {
            read_ahead.clear();
        }
        self.observe_input(now);
        self.session.push(&chunk);
        DriverAction::Continue
    }
}
