//! One client connection, as a state machine without I/O.
//!
//! ```text
//!            advance                              complete
//! bytes ──▶ [ parse ] ──▶ requests ··· answers ──▶ [ reply queue ] ──▶ copy_output, consume
//! ```
//!
//! The driver calls [`Connection::advance`] with whatever it has read, submits the requests that
//! come out, and does what the returned [`Action`] says. A connection passes through these phases:
//!
//! ```text
//! Open ──▶ Draining ──▶ Lingering ──▶ Closed        (an I/O error leads straight to Closed)
//! ```

mod access;
mod blocking;
mod confirm;
mod feed;
mod inspection;
mod local_steps;
mod login;
mod memory;
mod parse;
mod pipeline;
mod subscriber;
#[cfg(test)]
mod tests;
mod version;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::access::AccessState;
use self::blocking::Wait;
pub use self::blocking::{HalfClose, WaitRequest};
use self::feed::Feed;
pub use self::inspection::ConnectionReport;
use self::local_steps::PendingExec;
pub use self::login::LoginVerdict;
use self::memory::Memory;
pub use self::memory::Stall;
use self::pipeline::Pipeline;
use self::subscriber::Subscriber;
pub use self::version::AppliedVersion;
use super::answer::to_reply;
use super::memory::MemoryBudget;
use super::memory_usage::PendingUsages;
use super::meter::RequestMeter;
use super::reply_queue::{Place, ReplyQueue, Response};
use super::settings::RuntimeSettings;
use crate::config::LimitsSection;
use crate::gateway::{self, Answer, ClientId, Slot};
use crate::kv::DeferredQuery;
use crate::kv::command::{Bytes, Database, Outcome};
use crate::protocol::acl::Secret;
use crate::protocol::types::request::ServerCommand;
use crate::protocol::{Protocol, Reply, Session};

/// After its last reply the server reads and discards further input for a while. Closing a socket
/// with unread input resets the connection, which can destroy that reply.
const LINGER: Duration = Duration::from_secs(1);
const LINGER_BYTES_MAX: usize = 16 * 1024 * 1024;

/// A request as [`Server::submit_pipelined`](crate::server::Server::submit_pipelined) takes it.
pub type Submission = (ClientId, Slot, gateway::request::Request);

/// What the driver must do next.
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Read from the socket. If nothing arrives by the deadline, call `read_timed_out`.
    Read { deadline: Option<Instant> },
    /// Call `advance` again, after other connections have had their turn.
    Continue,
    /// Do not read until an answer has arrived, output has been sent or memory has been granted.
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

/// The arguments of an AUTH.
#[derive(Debug, PartialEq, Eq)]
pub struct LoginRequest {
    /// The name of the user, who may not exist.
    pub user: Bytes,
    /// The password.
    pub password: Secret,
}

/// The state of one client connection.
pub struct Connection {
    id: ClientId,
    session: Session,
    access: AccessState,
    replies: ReplyQueue,
    memory: Memory,
    phase: Phase,
    blocked: Option<Blocked>,
    pipeline: Pipeline,
    feed: Option<Feed>,
    usages: PendingUsages,
    version: AppliedVersion,
    settings: Arc<RuntimeSettings>,
    /// The current command is [`ServerCommand::LearnVersion`].
    is_learning_version: bool,
    reply_bytes_max: usize,
    subscriber: Subscriber,
    /// Queries too slow for the applier, each with its own view of the store.
    long_queries: VecDeque<(Slot, DeferredQuery)>,
    /// A thread is working through `long_queries`.
    is_running_queries: bool,
    /// When the partly received request must be complete.
    request_deadline: Option<Instant>,
    request_timeout: Duration,
    /// The last action was [`Action::Wait`].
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
    /// See [`LINGER`].
    Lingering {
        deadline: Instant,
        discarded_bytes: usize,
    },
    Closed,
}

/// Why the next request cannot be parsed yet.
enum Blocked {
    /// The transaction that follows a WATCH depends on what the WATCH has found.
    Watch(Slot),
    /// The command must see the effects of all earlier requests. A `Subscribe` does not wait, so
    /// that the feed includes those effects.
    EarlierReplies(Slot, Box<ServerCommand>),
    /// The command is being executed.
    Command(Slot),
    /// The earlier requests must be answered before the database changes.
    Select(Slot, Database),
    /// An EXEC has local steps that have yet to run.
    Exec(Box<PendingExec>),
    /// One of those is being executed as a command.
    LocalStep(Box<PendingExec>),
    /// The earlier requests must be answered before the user changes.
    BeforeAuthentication(Slot, Box<LoginRequest>),
    /// The password is being checked.
    Authentication(Slot),
    /// A blocking command has yet to end.
    Wait(Box<Wait>),
}

impl Connection {
    /// A connection on which nothing has been received yet.
    pub fn new(
        id: ClientId,
        session: Session,
        limits: &LimitsSection,
        budget: &Arc<MemoryBudget>,
    ) -> Connection {
        Connection {
            id,
            session,
            access: AccessState::default(),
            replies: ReplyQueue::new(limits, budget),
            memory: Memory::new(budget, id, limits),
            phase: Phase::Open,
            blocked: None,
            pipeline: Pipeline::default(),
            feed: None,
            usages: PendingUsages::default(),
            version: AppliedVersion::default(),
            settings: Arc::default(),
            is_learning_version: false,
            reply_bytes_max: limits.reply_bytes,
            subscriber: Subscriber::default(),
            long_queries: VecDeque::new(),
            is_running_queries: false,
            request_deadline: None,
            request_timeout: Duration::from_millis(limits.request_arrival_ms),
            is_waiting: false,
            requests_parsed: 0,
            protocol_error: None,
        }
    }

    // ---- Bytes in, requests out. ----

    /// Takes all bytes out of `received`, which may be empty, and appends the requests that can be
    /// parsed now to `requests`.
    pub fn advance(
        &mut self,
        received: &mut Vec<u8>,
        now: Instant,
        requests: &mut Vec<Submission>,
    ) -> Action {
        self.meter().set_time(now);
        self.follow_users();
        self.session.set_cluster_version(self.version.get());
        self.session.set_at_max_memory(self.settings.is_at_max_memory());
        let is_in_use = self.has_work_in_progress();
        self.memory.count_transfer(received.len());
        let action = match &mut self.phase {
            Phase::Open => self.parse(received, now, requests),
            Phase::Draining { .. } => self.drain(now),
            Phase::Lingering { deadline, discarded_bytes } => {
                *discarded_bytes += received.len();
                let is_over = now >= *deadline || *discarded_bytes > LINGER_BYTES_MAX;
                if is_over { Action::Close } else { Action::Read { deadline: Some(*deadline) } }
            }
            // A connection counts against the limit for as long as a thread works for it.
            Phase::Closed if is_in_use => Action::Wait,
            Phase::Closed => Action::Close,
        };
        received.clear();
        self.is_waiting = action == Action::Wait;
        action
    }

    /// The client has shut down its sending side. Its pending requests are still answered, and its
    /// feed goes on.
    pub fn end_of_input(&mut self) {
        if self.phase == Phase::Open {
            self.parse_last();
            self.keep_feed_after_input();
        }
        self.phase = match self.phase {
            Phase::Open | Phase::Draining { .. } => Phase::Draining { then_linger: false },
            Phase::Lingering { .. } | Phase::Closed => Phase::Closed,
        };
    }

    /// The deadline of [`Action::Read`] has passed.
    pub fn read_timed_out(&mut self) {
        if self.phase == Phase::Open && !self.end_pause() {
            self.explain_partial_line();
            let timeout_ms = self.request_timeout.as_millis();
            let error = Reply::err(format!("the request did not arrive within {timeout_ms} ms"));
            self.close_with(error);
        }
    }

    /// Answers the request that has not been handled yet. Nothing is parsed after it.
    fn close_with(&mut self, error: Reply) {
        self.replies.push(Place::new(Protocol::UNKNOWN, 0, Some(Response::Reply(error))));
        self.phase = Phase::Draining { then_linger: true };
    }

    /// The socket has failed. All replies are dropped.
    pub fn abort(&mut self) {
        self.phase = Phase::Closed;
        self.access.registration = None;
        self.forget_wait(None);
        self.replies.discard();
        self.long_queries = VecDeque::new();
    }

    fn drain(&mut self, now: Instant) -> Action {
        self.drop_unstarted_request();
        if !self.is_drained() {
            return self.run_local_step().unwrap_or(Action::Wait);
        }
        if self.phase == (Phase::Draining { then_linger: true }) {
            self.phase = Phase::Lingering { deadline: now + LINGER, discarded_bytes: 0 };
            return Action::ShutDownOutput;
        }
        self.phase = Phase::Closed;
        Action::Continue
    }

    /// The end of a subscription can close the connection while its last request waits for the
    /// earlier ones. Only `parse` starts such a request, so it gets no reply.
    fn drop_unstarted_request(&mut self) {
        let slot = match &self.blocked {
            Some(
                Blocked::EarlierReplies(slot, _)
                | Blocked::Select(slot, _)
                | Blocked::BeforeAuthentication(slot, _),
            ) => Some(*slot),
            Some(Blocked::Wait(wait)) => wait.slot_before_start(),
            _ => None,
        };
        if let Some(slot) = slot {
            self.blocked = None;
            self.replies.respond(slot, Response::none());
        }
    }

    // ---- Answers in. ----

    /// Takes the gateway's answer to the request in `slot`.
    pub fn complete(&mut self, slot: Slot, answer: Answer) {
        if self.is_closed() {
            return;
        }
        let Some(answer) = self.settle_subscription(slot, answer) else { return };
        let Some(answer) = self.end_wait(slot, answer) else { return };
        let mut answer = self.check_answer(slot, answer);
        self.usages.convert(slot, &mut answer);
        self.settle_exec(slot, &answer);
        let mut watched = None;
        match answer {
            Answer::Done(Outcome::Frozen(query)) => self.long_queries.push_back((slot, *query)),
            Answer::Done(Outcome::Integer(index)) if self.is_during_feed(slot) => {
                self.hold_last_index(slot, index);
            }
            Answer::Done(Outcome::Watched { seen_at, existed }) => {
                watched = Some((seen_at, existed));
                self.replies.complete(slot, Reply::Ok);
            }
            Answer::Done(outcome) => {
                let outcome = self.drop_if_far_over_budget(slot, outcome);
                self.reply_after_local_steps(slot, outcome.into());
            }
            answer => self.reply_after_local_steps(slot, to_reply(answer)),
        }
        if matches!(self.blocked, Some(Blocked::Watch(watch)) if watch == slot) {
            self.blocked = None;
            self.session.complete_watch(watched);
        }
    }

    /// Takes the reply to the command of the last [`Action::Execute`].
    pub fn complete_command(&mut self, reply: Reply) {
        let slot = match self.blocked.take() {
            Some(Blocked::Command(slot)) => slot,
            Some(Blocked::LocalStep(exec)) => return self.complete_local_step(exec, reply),
            _ => unreachable!("a command is completed once, after it was handed out"),
        };
        if self.is_closed() {
            return;
        }
        if std::mem::take(&mut self.is_learning_version) && reply != Reply::Ok {
            return self.fail_to_learn_version(slot, reply);
        }
        // A feed that has started accepts no further commands, so this was its `Subscribe`.
        if matches!(reply, Reply::Error(_)) && self.feed.take().is_some() {
            self.session.cancel_feed();
        }
        self.reply(slot, reply);
        self.end_user_change();
    }

    fn reply(&mut self, slot: Slot, reply: Reply) {
        self.pipeline.observe_reply(&reply);
        self.replies.complete(slot, reply);
    }

    /// Whether the caller must start a thread that calls `next_long_query` until it returns `None`.
    pub fn needs_query_thread(&mut self) -> bool {
        let is_needed = !self.long_queries.is_empty() && !self.is_running_queries;
        self.is_running_queries |= is_needed;
        is_needed
    }

    /// The next query. Run it without the lock, and pass its outcome to `complete`.
    pub fn next_long_query(&mut self) -> Option<(Slot, impl FnOnce() -> Outcome + use<>)> {
        let next = self.long_queries.pop_front();
        self.is_running_queries = next.is_some();
        let (slot, query) = next?;
        let filter = self.replies.filter(slot);
        Some((slot, move || filter.map_or_else(|| query.run(), |filter| filter.run(&query))))
    }

    // ---- Bytes out. ----

    /// About how many bytes are ready to be sent; 0 only if there are none.
    pub fn unsent_bytes(&self) -> usize {
        if self.is_withholding() { 0 } else { self.replies.unsent_bytes() }
    }

    /// Replaces the contents of `out` with the next bytes to be sent, about `bytes_max` at most.
    pub fn copy_output(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        self.replies.copy_output(out, if self.is_withholding() { 0 } else { bytes_max });
    }

    /// All bytes that are ready to be sent.
    #[cfg(test)]
    pub fn output(&mut self) -> Vec<u8> {
        let mut output = Vec::new();
        self.copy_output(&mut output, usize::MAX);
        output
    }

    /// Whether there are bytes to send, or changes to pull.
    pub fn has_output(&self) -> bool {
        self.unsent_bytes() > 0 || self.wants_changes()
    }

    /// The first `bytes` from [`copy_output`](Self::copy_output) have been sent.
    pub fn consume(&mut self, bytes: usize) {
        if self.is_closed() {
            return;
        }
        self.replies.consume(bytes);
        self.memory.count_transfer(bytes);
        self.retry_postponed_changes();
        if self.phase == (Phase::Draining { then_linger: false }) && self.is_drained() {
            self.phase = Phase::Closed;
        }
    }

    // ---- Queries. ----

    /// Whether the driver waits for an answer or for sent output before it calls `advance` again.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Whether nothing more will be sent or received.
    pub fn is_closed(&self) -> bool {
        self.phase == Phase::Closed
    }

    /// Whether the server can stop without losing a reply. Unsent changes of a FEED and messages do
    /// not count, because their client resumes at another server.
    pub fn is_idle(&self) -> bool {
        let listens = self.feed.is_some()
            || self.has_subscribed() && self.session.has_replicated_subscriptions();
        self.is_drained() || (listens && self.replies.is_answered())
    }

    /// Measures the requests. Give it the time before each batch of answers.
    pub fn meter(&mut self) -> &mut RequestMeter {
        &mut self.replies.meter
    }

    /// How many requests have been parsed since the last call.
    pub fn take_request_count(&mut self) -> u64 {
        std::mem::take(&mut self.requests_parsed)
    }

    /// The invalid input for which the connection is being closed; returned once.
    pub fn take_protocol_error(&mut self) -> Option<String> {
        self.protocol_error.take()
    }

    /// Whether every reply has been sent.
    pub fn is_drained(&self) -> bool {
        self.replies.is_answered() && self.replies.unsent_bytes() == 0 && !self.outlives_input()
    }

    fn has_work_in_progress(&self) -> bool {
        self.is_running_queries
            || matches!(self.blocked, Some(Blocked::Command(_) | Blocked::LocalStep(_)))
    }
}
