//! One client connection, as a state machine without I/O.
//!
//! ```text
//!            advance                            accept_answer
//! bytes ──▶ [ parse ] ──▶ requests ··· answers ──▶ [ reply queue ] ──▶ copy_output, consume
//! ```
//!
//! The driver calls [`Connection::advance`] with whatever it has read, submits the requests that
//! come out, and does what the returned [`DriverAction`] says. A connection passes through these
//! phases:
//!
//! ```text
//! Open ──▶ Draining ──▶ Lingering ──▶ Closed        (an abort leads straight to Closed)
//! ```
//!
//! A read or write on an [ordinary](Connection::is_ordinary) connection passes `requests.rs` and
//! `answers.rs`. Every other request goes through `routing.rs`, and `blocked.rs` decides when the
//! next one may be parsed. Every request needs its user's rights (`rights.rs`, `login.rs`,
//! `confirm.rs`) and memory (`memory.rs`, `read_ahead.rs`). `closing.rs` ends a connection,
//! and `disconnect.rs` handles the input of a client that has not waited for its replies.
//! `popped.rs` knows whether ending it would lose popped elements.
//!
//! Each feature keeps its own state in the field `ext`, as [`features`] describes. A plain read or
//! write only tests that they are idle, and never enters `listening.rs` or `waiting.rs`.

pub mod answers;
mod blocked;
mod closing;
mod confirm;
mod disconnect;
pub mod features;
mod listening;
mod local_steps;
pub mod login;
pub mod memory;
mod pipeline;
mod popped;
pub mod read_ahead;
mod requests;
mod rights;
mod routing;
#[cfg(test)]
mod tests;
mod version;
mod waiting;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Acquire;
use std::time::{Duration, Instant};

use self::answers::SlowRead;
use self::blocked::Blocked;
pub use self::closing::Close;
use self::disconnect::Disconnect;
use self::features::Features;
pub use self::features::View;
use self::memory::MemoryUse;
use self::pipeline::Pipeline;
use self::popped::FinalPops;
use self::rights::AccessState;
use super::reply_queue::ReplyQueue;
use super::settings::RuntimeSettings;
use crate::config::LimitsSection;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::node::ext::blocking::connection::WaitRequest;
use crate::node::services::stats::meter::RequestMeter;
use crate::protocol::Session;
use crate::protocol::acl::Secret;
use crate::protocol::types::request::ServerCommand;
use crate::protocol::wire::Sink;
use crate::server::Exclusion;
use crate::server::gateway::{self, ClientId, Slot};

/// After its last reply the server reads and discards further input for a while. Closing a socket
/// with unread input resets the connection, which can destroy that reply.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_BYTES_MAX: usize = 16 * 1024 * 1024;

pub type Submission = (ClientId, Slot, gateway::request::Request);

/// What the driver must do next.
#[derive(Debug, PartialEq, Eq)]
pub enum DriverAction {
    /// Read from the socket. If nothing arrives by the deadline, call `read_timed_out`.
    Read { deadline: Option<Instant> },
    /// Call `advance` again, after other connections have had their turn.
    Continue,
    /// Nothing is parsed until an answer has arrived, output has been sent or memory has been
    /// granted. Read only what [`Connection::intake`] asks for.
    Wait,
    /// Execute this command and pass its reply to `complete_command`.
    Execute(Box<ServerCommand>),
    /// Have this password checked, and pass the verdict to `complete_authentication`.
    Authenticate(Box<LoginRequest>),
    /// Add the client to the waiters, and submit its first request.
    Join(Box<WaitRequest>),
    /// Tell the gateway that a refused pipeline has ended, then continue.
    EndPipeline,
    /// Shut down the sending side of the socket, then continue.
    ShutDownOutput,
    /// The connection is over.
    Close,
}

/// The state of a connection at the end of a call to [`Connection::advance`].
pub struct TurnReport {
    pub requests_parsed: u64,
    /// The invalid input for which the connection is being closed; reported once.
    pub protocol_error: Option<String>,
    pub has_output: bool,
    /// A PUBLISH or a PUBSUB has been parsed.
    pub is_publishing: bool,
    pub is_unauthenticated: bool,
    pub is_blocked_on_keys: bool,
    /// An answer may yet arrive, and with it a refusal that needs a call to `advance`.
    pub may_be_refused: bool,
}

/// What a connection brings from the time when its server was still starting.
#[derive(Default)]
pub struct EarlyTraffic {
    /// The requests that have set up the connection, and have got their replies.
    pub set_up: Vec<u8>,
    pub set_up_requests: usize,
    pub unanswered: Vec<u8>,
    pub unsent: Vec<u8>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct LoginRequest {
    /// The name of the user, who may not exist.
    pub user: Bytes,
    pub password: Secret,
}

pub struct Connection {
    id: ClientId,
    session: Session,
    replies: ReplyQueue,
    phase: Phase,
    blocked: Option<Blocked>,
    pipeline: Pipeline,
    pub disconnect: Disconnect,
    final_pops: FinalPops,
    access: AccessState,
    memory: MemoryUse,
    ext: Features,
    settings: Arc<RuntimeSettings>,
    /// The generation of the settings that the session has; `None` if it must be given them again.
    followed_generation: Option<u64>,
    /// The server is not part of the cluster, and refuses requests for data.
    is_excluded: bool,
    /// The current command is [`ServerCommand::LearnVersion`].
    is_learning_version: bool,
    reply_bytes_max: usize,
    /// Queries too slow for the applier, each with its own view of the store.
    slow_reads: VecDeque<SlowRead>,
    /// A thread is working through `slow_reads`.
    is_running_slow_reads: bool,
    /// When the partly received request must be complete.
    request_deadline: Option<Instant>,
    request_timeout: Duration,
    /// The last action was [`DriverAction::Wait`].
    is_waiting: bool,
    requests_parsed: u64,
    /// Why the server is closing the connection, until the driver has logged it.
    protocol_error: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Requests are parsed.
    Open,
    /// No more requests are parsed, and the remaining replies are sent.
    Draining {
        then_linger: bool,
    },
    Lingering {
        deadline: Instant,
        discarded_bytes: usize,
    },
    Closed,
}

impl Connection {
    /// A connection on which nothing has been received yet.
    pub fn new(
        id: ClientId,
        session: Session,
        limits: &LimitsSection,
        settings: &Arc<RuntimeSettings>,
        replies: ReplyQueue,
        ext: Features,
    ) -> Connection {
        Connection {
            id,
            session,
            access: AccessState::default(),
            memory: MemoryUse::new(replies.budget(), id, limits),
            replies,
            ext,
            phase: Phase::Open,
            blocked: None,
            pipeline: Pipeline::default(),
            disconnect: Disconnect::default(),
            final_pops: FinalPops::default(),
            settings: Arc::clone(settings),
            followed_generation: None,
            is_excluded: false,
            is_learning_version: false,
            reply_bytes_max: limits.reply_bytes,
            slow_reads: VecDeque::new(),
            is_running_slow_reads: false,
            request_deadline: None,
            request_timeout: Duration::from_millis(limits.request_arrival_ms),
            is_waiting: false,
            requests_parsed: 0,
            protocol_error: None,
        }
    }

    /// Executes the early set-up again, without replies. If that fails, the connection is closed,
    /// because the client relies on the user and the database that it has chosen.
    pub fn resume(&mut self, early: EarlyTraffic) {
        self.replies.repeated_requests = early.set_up_requests;
        self.replies.output.buffer().extend(early.unsent);
        self.session.push(&[early.set_up, early.unanswered].concat());
    }

    // ---- Bytes in, requests out. ----

    /// Takes all bytes out of `received`, which may be empty, and appends the requests that can be
    /// parsed now to `requests`.
    pub fn advance(
        &mut self,
        received: &mut Vec<u8>,
        now: Instant,
        requests: &mut Vec<Submission>,
    ) -> DriverAction {
        self.meter().set_time(now);
        let generation = self.settings.generation.load(Acquire);
        if self.followed_generation != Some(generation) {
            self.follow_server(generation, now);
        }
        self.memory.count_received(received.len());
        let action = match &mut self.phase {
            Phase::Open => match self.take_requests(received, now, requests) {
                read @ DriverAction::Read { .. }
                    if !self.is_waiting && self.memory.read_ahead.bytes == 0 =>
                {
                    read
                }
                action => self.after_wait(action, now),
            },
            Phase::Draining { .. } => self.drain(now),
            Phase::Lingering { deadline, discarded_bytes } => {
                *discarded_bytes += received.len();
                let is_over = now >= *deadline || *discarded_bytes > LINGER_BYTES_MAX;
                if is_over {
                    DriverAction::Close
                } else {
                    DriverAction::Read { deadline: Some(*deadline) }
                }
            }
            // A connection counts against the limit for as long as a thread works for it.
            Phase::Closed => match self.has_work_in_progress() {
                true => DriverAction::Wait,
                false => DriverAction::Close,
            },
        };
        received.clear();
        self.is_waiting = matches!(action, DriverAction::Wait);
        action
    }

    /// Whether a read or write can go straight to the gateway: the connection has a client and a
    /// settled user, and no feed, no refused pipeline and no request that holds up the next one.
    fn is_ordinary(&self) -> bool {
        self.phase == Phase::Open
            && self.access.is_settled
            && self.ext.feed.is_none()
            && self.blocked.is_none()
            && self.pipeline.refusal.is_none()
            && !(self.pipeline.has_ended || self.is_excluded || self.disconnect.is_client_gone)
    }

    /// Gives the session the server's current users, cluster version and settings.
    fn follow_server(&mut self, generation: u64, now: Instant) {
        self.follow_users(now);
        self.on_settings_changed();
        self.session.set_cluster_version(self.settings.version());
        self.session.set_at_max_memory(self.settings.is_at_max_memory());
        // With `maxmemory` set, every write can change whether the store has reached it.
        self.followed_generation = (self.settings.max_memory_bytes() == 0).then_some(generation);
    }

    /// Sets whether the server is part of the cluster. If not, requests for data are refused.
    pub fn set_exclusion(&mut self, exclusion: Option<Exclusion>) {
        self.is_excluded = exclusion.is_some();
        self.session.set_exclusion(exclusion.map(Exclusion::explanation));
    }

    /// The client has shut down its sending side. Its pending requests are still answered, and its
    /// feed goes on.
    pub fn end_of_input(&mut self) {
        if self.phase == Phase::Open {
            self.parse_last();
            self.with_feed(|feed, view| feed.end_of_input(view.session));
        }
        self.close(Close::InputEnded);
    }

    /// The deadline of [`DriverAction::Read`] has passed.
    pub fn read_timed_out(&mut self) {
        if self.phase == Phase::Open && !self.end_pause() {
            self.explain_partial_line();
            let timeout_ms = self.request_timeout.as_millis();
            let error = Reply::err(format!("the request did not arrive within {timeout_ms} ms"));
            self.close(Close::Refused(error));
        }
    }

    // ---- Bytes out. ----

    /// About how many bytes are ready to be sent; 0 only if there are none.
    pub fn unsent_bytes(&self) -> usize {
        if self.is_withholding() { 0 } else { self.replies.unsent_bytes() }
    }

    /// Replaces the contents of `out` with the next bytes to be sent, about `bytes_max` at most.
    pub fn copy_output(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        self.replies.output.copy_to(out, if self.is_withholding() { 0 } else { bytes_max });
    }

    /// All bytes that are ready to be sent.
    #[cfg(test)]
    pub fn output(&mut self) -> Vec<u8> {
        let mut output = Vec::new();
        self.copy_output(&mut output, usize::MAX);
        output
    }

    /// Whether no output may be sent now. A connection with a feed does not wait for the end of a
    /// refused pipeline, because no request can follow a FEED.
    fn is_withholding(&self) -> bool {
        self.pipeline.is_withholding && self.phase == Phase::Open && self.ext.feed.is_none()
            || self.access.is_suspended && !self.is_closed()
    }

    /// Whether there are bytes to send, or changes to pull.
    pub fn has_output(&self) -> bool {
        self.unsent_bytes() > 0 || self.wants_changes() // ext::feed
    }

    /// The first `bytes` from [`copy_output`](Self::copy_output) have been sent.
    pub fn consume(&mut self, bytes: usize) {
        if self.is_closed() {
            return;
        }
        self.replies.output.consume(bytes);
        self.memory.count_sent(bytes);
        self.on_bytes_sent(bytes);
        if self.phase == (Phase::Draining { then_linger: false }) && self.is_drained() {
            self.phase = Phase::Closed;
        }
    }

    /// The output cannot be sent.
    pub fn discard_output(&mut self) {
        self.replies.output = self.replies.output.empty();
    }

    /// Publishes the finished requests and the memory held. Call it after each change.
    pub fn publish(&mut self, address: SocketAddr) {
        if self.replies.meter.has_news {
            self.replies.meter.publish(address, self.session.name());
        }
        self.charge_memory();
    }

    // ---- Queries. ----

    pub fn session(&self) -> &Session {
        &self.session
    }

    pub fn replies(&self) -> &ReplyQueue {
        &self.replies
    }

    /// Whether the driver waits for an answer or for sent output before it calls `advance` again.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Whether requests are still parsed.
    pub fn is_open(&self) -> bool {
        self.phase == Phase::Open
    }

    /// Whether nothing more will be sent or received.
    pub fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    /// Whether the server can stop without losing a reply. Unsent changes of a FEED and messages do
    /// not count, because their client resumes at another server.
    pub fn is_idle(&self) -> bool {
        self.is_drained() || self.is_listener() && self.replies.is_answered()
    }

    pub fn is_listener(&self) -> bool {
        self.ext.feed.is_some()
            || self.ext.monitor.is_monitor()
            || self.ext.pubsub.has_subscribed() && self.session.has_replicated_subscriptions()
    }

    /// Measures the requests. Give it the time before each batch of answers.
    pub fn meter(&mut self) -> &mut RequestMeter {
        &mut self.replies.meter
    }

    /// Call it after each `advance`.
    pub fn take_turn_report(&mut self) -> TurnReport {
        TurnReport {
            requests_parsed: std::mem::take(&mut self.requests_parsed),
            protocol_error: self.protocol_error.take(),
            has_output: self.has_output(),
            is_publishing: self.ext.pubsub.is_publishing,
            is_unauthenticated: self.is_unauthenticated(),
            is_blocked_on_keys: self.is_blocked_on_keys(),
            may_be_refused: self.replies.awaits_answer() || self.pipeline.is_withholding,
        }
    }

    /// Whether every reply has been sent.
    pub fn is_drained(&self) -> bool {
        self.has_no_replies() && !self.outlives_input()
    }

    fn has_work_in_progress(&self) -> bool {
        self.is_running_slow_reads
            || matches!(self.blocked, Some(Blocked::Command(_) | Blocked::LocalStep(_)))
    }
}
