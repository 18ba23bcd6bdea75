//! A blocking command on a [`Connection`]: BLPOP and the other blocking pops, LOCK, or XREAD and
//! XREADGROUP with BLOCK.
//!
//! The command begins once the earlier requests are answered, and no later one is parsed until it
//! has ended. The server's [`Waiters`](crate::server::blocking::Waiters) decide what happens in
//! between. The connection only checks that its client still has the right to each attempt.

use std::time::{Duration, Instant};

use crate::kv::commands::{BlockingCall, Flag};
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::{self, Annotations, Proposal, Statement};
use crate::node::client::connection::blocked::Blocked;
use crate::node::client::connection::{Connection, DriverAction, Phase};
use crate::node::client::reply_queue::{PendingReply, Purpose, Response};
use crate::protocol::Protocol;
use crate::protocol::types::request::ClientRequest;
use crate::server::Unhealthy;
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

/// The keys that one command may wait for. The applier looks at each when the wait begins.
const WAITED_KEYS_MAX: usize = 10_000;

/// A client counts as blocked once a request of its wait has taken this long.
const DELAY_MAX: Duration = Duration::from_millis(100);

/// A blocking command that is ready to begin.
#[derive(Debug, PartialEq, Eq)]
pub struct WaitRequest {
    pub slot: Slot,
    pub database: Database,
    pub call: BlockingCall,
    /// The revision of the user's rights under which it was authorized.
    pub revision: u64,
    /// It is a read whose reply the client may cache.
    pub is_tracked: bool,
}

pub struct Wait {
    slot: Slot,
    /// The command, until the earlier requests are answered.
    command: Option<(Database, BlockingCall)>,
    /// The command, if it is LOCK. Its attempts are other calls, but need the right to this one.
    lock: Option<request::Action>,
    /// The client is a person or a shell script, and not a library.
    is_line_client: bool,
    /// The keys had nothing for the client.
    is_blocked: bool,
    /// A request of the wait has yet to be answered.
    has_request: bool,
    /// The last request of the wait is an attempt of XREAD.
    is_reading: bool,
    /// When the last request of the wait began, apart from its first.
    woken_at: Option<Instant>,
    /// The socket has been probed since the input ended.
    is_probed: bool,
}

/// What the end of its input means for a blocked client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HalfClose {
    /// It has disconnected, as Redis assumes too.
    IsGone,
    /// It may still listen, as `nc` does. Probe the socket.
    Probe,
    /// The socket has been probed, and fails if nobody listens.
    IsProbed,
}

impl Wait {
    /// The slot of the command, unless it has begun.
    pub fn slot_before_start(&self) -> Option<Slot> {
        self.command.as_ref().map(|_| self.slot)
    }
}

/// The database and the call of a request that may have to wait.
pub fn blocking_call(request: &ClientRequest) -> Option<(Database, BlockingCall)> {
    let (ClientRequest::Write(Proposal::Single(statement)) | ClientRequest::Read(statement)) =
        request
    else {
        return None;
    };
    Some((statement.database, BlockingCall::of(&statement.action)?.announcing_consumer()))
}

impl Connection {
    pub fn schedule_wait(&mut self, command: (Database, BlockingCall), place: PendingReply) {
        if command.1.keys().len() > WAITED_KEYS_MAX {
            let text = format!("a command can wait for at most {WAITED_KEYS_MAX} keys; name fewer");
            let response = Some(Response::Reply(InvalidRequest::TooBig(text).into()));
            self.replies.push(PendingReply { response, ..place });
            return;
        }
        let is_line_client = matches!(place.protocol, Protocol::Line(_));
        let (is_write, purpose) = (command.1.call().writes(), Purpose::Wait);
        let slot = self.replies.push(PendingReply { is_write, purpose, ..place });
        let lock = Some(command.1.call()).filter(|call| call.spec().has(Flag::TakesLock));
        self.blocked = Some(Blocked::Wait(Box::new(Wait {
            slot,
            lock: lock.cloned().map(request::Action::Call),
            command: Some(command),
            is_line_client,
            is_blocked: false,
            has_request: true,
            is_reading: false,
            woken_at: None,
            is_probed: false,
        })));
    }

    /// What the driver must do, if the connection has a blocking command.
    pub fn advance_wait(&mut self) -> Option<DriverAction> {
        let Some(Blocked::Wait(wait)) = &mut self.blocked else { return None };
        let slot = wait.slot;
        // The gateway's answer to a SUBSCRIBE can follow the confirmation, and the waiter would
        // take it for its own.
        if !self.replies.has_reached(slot) || self.ext.pubsub.has_pending() {
            return Some(DriverAction::Wait);
        }
        let Some((database, call)) = wait.command.take() else {
            // Reading shows at once that the client has disconnected. But with a request to parse
            // after this one, the driver must be where it can be woken.
            let has_next = self.session.has_partial_request();
            return Some(if has_next {
                DriverAction::Wait
            } else {
                DriverAction::Read { deadline: None }
            });
        };
        let authorized = match self.pipeline_refusal() {
            Some(refusal) => Err(refusal),
            None => self.authorize(&request::Action::Call(call.call().clone())),
        };
        Some(match authorized {
            Ok(revision) => {
                let is_tracked = self.session.tracking().is_some() && !call.call().writes();
                let request = WaitRequest { slot, database, call, revision, is_tracked };
                DriverAction::Join(Box::new(request))
            }
            Err(refusal) => {
                self.end_wait_with(refusal);
                DriverAction::Continue
            }
        })
    }

    /// The slot, the revision and the annotations for a request of the wait. `None` if the wait has
    /// ended instead.
    pub fn admit_for_wait(
        &mut self,
        request: &Statement,
        may_be_gone: bool,
        now: Instant,
    ) -> Option<(Slot, u64, Annotations)> {
        self.meter().set_time(now);
        let wait = self.wait_mut()?;
        wait.woken_at = Some(now);
        wait.has_request = true;
        wait.is_reading = matches!(&request.action, request::Action::Call(it) if !it.writes());
        let (slot, lock) = (wait.slot, wait.lock.clone());
        let authorized = self.authorize(lock.as_ref().unwrap_or(&request.action));
        let admitted =
            authorized.and_then(|it| Ok((slot, it, self.on_attempt(slot, request, may_be_gone)?)));
        admitted.map_err(|it| self.end_wait_with(it)).ok()
    }

    /// A wait can outlast any number of changes to its user. It has nothing in flight here, so it
    /// moves to the current revision if the user still has the rights for `action`.
    fn authorize(&mut self, action: &request::Action) -> Result<u64, Reply> {
        if matches!(action, request::Action::Query(_)) {
            return Ok(0); // its outcome is never shown
        }
        if self.access.is_revoked {
            let rights = self.session.rights().ok_or_else(InvalidRequest::not_authenticated)?;
            rights.check_blocking_call(action)?;
            (self.access.revision, self.access.is_revoked) = (Some(rights.revision()), false);
        }
        self.authorized_revision()
    }

    /// The keys have nothing for the client.
    pub fn block_on_keys(&mut self) {
        if let Some(wait) = self.wait_mut() {
            wait.is_blocked = true;
        }
    }

    /// The gateway has answered the current request of the wait.
    pub fn end_wait_request(&mut self) {
        if let Some(wait) = self.wait_mut() {
            wait.has_request = false;
        }
    }

    /// Call it before the next request of a wait. The read that precedes blocking can take as long
    /// as an election. A client that has disconnected meanwhile must not pop what was pushed since.
    ///
    /// If the request `is_irrevocable`, like BLMOVE, the time behind earlier requests counts too.
    pub fn block_if_delayed(&mut self, is_irrevocable: bool, now: Instant) {
        let received_at = self.pipeline.last_input.filter(|_| is_irrevocable);
        let since = self.wait().and_then(|wait| wait.woken_at).or(received_at);
        if since.is_some_and(|at| now >= at + DELAY_MAX) {
            self.block_on_keys();
        }
    }

    /// Takes the answer that ends the wait.
    pub fn complete_wait(&mut self, slot: Slot, answer: Answer) {
        match answer {
            // These need no right, and no attempt has led to them.
            Answer::Done(it) if it == Reply::NullList || it.as_coded_error().is_some() => {
                self.end_wait_with(it);
            }
            answer => {
                let woken_at = self.wait().and_then(|wait| wait.woken_at);
                self.forget_wait(woken_at);
                self.answer(slot, answer, None);
            }
        }
    }

    /// Ends the wait and the connection. Libraries answer a lost connection by connecting again,
    /// through Sentinel if they use it, but many workers exit on an error. So only a line client is
    /// told why.
    pub fn dismiss(&mut self, unhealthy: Unhealthy, now: Instant) {
        let Some(&Wait { slot, is_line_client, .. }) = self.wait() else { return };
        if !is_line_client {
            self.replies.set_protocol(slot, Protocol::Silence);
        }
        self.meter().set_time(now);
        let advice = match self.wait().is_some_and(|wait| wait.lock.is_some()) {
            true => "the lease keeps its place and may get the lock, ask again at another server",
            false => "nothing was taken, wait at another server",
        };
        let error = format!("UNBLOCKED {unhealthy}; {advice}");
        self.end_wait_with(Reply::error(&error));
        self.phase = Phase::Draining { then_linger: self.session.has_partial_request() };
    }

    pub fn end_wait_with(&mut self, reply: Reply) {
        if let Some(slot) = self.waiting_slot() {
            self.forget_wait(None);
            self.reply(slot, reply);
        }
    }

    /// The time that a client was blocked is not latency. That counts from `woken_at`, or from now.
    pub fn forget_wait(&mut self, woken_at: Option<Instant>) {
        if let Some(&Wait { slot, is_blocked, .. }) = self.wait() {
            if is_blocked {
                self.replies.restart_latency(slot, woken_at);
            }
            self.blocked = None;
        }
    }

    /// The slot of the blocking command, if the connection has one.
    pub fn waiting_slot(&self) -> Option<Slot> {
        self.wait().map(|wait| wait.slot)
    }

    /// Whether the request in `slot` is a blocking command that may never get a reply. An attempt
    /// of XREAD is an ordinary read, until it turns out that the wait goes on.
    pub fn may_wait_forever(&self, slot: Slot) -> bool {
        self.wait().is_some_and(|wait| wait.slot == slot && !wait.is_reading)
    }

    /// Whether the connection has a blocking command whose keys had nothing for it.
    pub fn is_blocked_on_keys(&self) -> bool {
        self.wait().is_some_and(|wait| wait.is_blocked)
    }

    /// Whether it is blocked, and waits only for its keys or its timeout. With a request in flight
    /// it waits for the server, and the answer may carry an element or a lock.
    pub fn is_wait_idle(&self) -> bool {
        self.wait().is_some_and(|wait| wait.is_blocked && !wait.has_request)
    }

    /// `None` unless the client counts as blocked and its input has ended. The connection knows
    /// that only if it has read everything, so the socket is asked too: `is_read_closed`.
    pub fn half_close(&mut self, is_read_closed: bool) -> Option<HalfClose> {
        let has_ended = is_read_closed || self.has_read_end_of_input();
        let wait = self.wait_mut().filter(|it| has_ended && it.is_blocked)?;
        Some(match (wait.is_line_client, std::mem::replace(&mut wait.is_probed, true)) {
            (false, _) => HalfClose::IsGone,
            (true, false) => HalfClose::Probe,
            (true, true) => HalfClose::IsProbed,
        })
    }

    pub(super) fn has_read_end_of_input(&self) -> bool {
        self.memory.read_ahead.has_ended || self.phase != Phase::Open
    }

    fn wait(&self) -> Option<&Wait> {
        if let Some(Blocked::Wait(wait)) = &self.blocked { Some(wait) } else { None }
    }

    fn wait_mut(&mut self) -> Option<&mut Wait> {
        if let Some(Blocked::Wait(wait)) = &mut self.blocked { Some(wait) } else { None }
    }
}
