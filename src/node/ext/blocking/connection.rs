//! A blocking command on a connection: BLPOP and the other blocking pops, LOCK, or XREAD and
//! XREADGROUP with BLOCK.
//!
//! The command begins once the earlier requests are answered, and no later one is parsed until it
//! has ended. The server's [`Waiters`](crate::server::waiters::Waiters) decide what happens in
//! between.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::pipelines::{Registration, WaitedKeys};
use crate::kv::commands::{BlockingCall, Flag};
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::{Action, Proposal, Statement};
use crate::node::client::connection::Close;
use crate::node::client::reply_queue::{PendingReply, Purpose, ReplyQueue, Response};
use crate::protocol::Protocol;
use crate::protocol::types::request::ClientRequest;
use crate::server::Unhealthy;
use crate::server::gateway::Slot;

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
    /// See [`Wait::follows_write`].
    pub follows_write: bool,
}

pub struct Wait {
    pub slot: Slot,
    /// The command, until the earlier requests are answered.
    pub command: Option<(Database, BlockingCall)>,
    /// The command, if it is LOCK. Its attempts are other calls, but need the right to this one.
    lock: Option<Action>,
    /// The client is a person or a shell script, and not a library.
    is_line_client: bool,
    /// The command is pipelined behind a write.
    pub follows_write: bool,
    /// The keys had nothing for the client.
    pub is_blocked: bool,
    /// A request of the wait has yet to be answered.
    pub has_request: bool,
    /// The last request of the wait is an attempt of XREAD.
    pub is_reading: bool,
    /// When the last request of the wait began, apart from its first.
    pub woken_at: Option<Instant>,
    /// The socket has been probed since the input ended.
    is_probed: bool,
    keys: Registration,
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

/// The database and the call of a request that may have to wait.
pub fn blocking_call(request: &ClientRequest) -> Option<(Database, BlockingCall)> {
    let (ClientRequest::Write(Proposal::Single(statement)) | ClientRequest::Read(statement)) =
        request
    else {
        return None;
    };
    Some((statement.database, BlockingCall::of(&statement.action)?.announcing_consumer()))
}

impl Wait {
    /// Gives the command its place among the `replies`. `None` if it is refused instead.
    pub fn schedule(
        command: (Database, BlockingCall),
        place: PendingReply,
        follows_write: bool,
        replies: &mut ReplyQueue,
    ) -> Option<Box<Wait>> {
        if command.1.keys().len() > WAITED_KEYS_MAX {
            let text = format!("a command can wait for at most {WAITED_KEYS_MAX} keys; name fewer");
            let response = Some(Response::Reply(InvalidRequest::TooBig(text).into()));
            replies.push(PendingReply { response, ..place });
            return None;
        }
        let is_line_client = matches!(place.protocol, Protocol::Line(_));
        let is_write = command.1.call().writes();
        let purpose = Purpose::Wait;
        let slot = replies.push(PendingReply { is_write, purpose, ..place });
        let lock = Some(command.1.call()).filter(|call| call.spec().has(Flag::TakesLock));
        Some(Box::new(Wait {
            slot,
            lock: lock.cloned().map(Action::Call),
            keys: Registration::of(command.1.keys().iter().map(|key| &key[..])),
            command: Some(command),
            is_line_client,
            follows_write,
            is_blocked: false,
            has_request: true,
            is_reading: false,
            woken_at: None,
            is_probed: false,
        }))
    }

    /// The keys have nothing for the client.
    pub fn block(&mut self, waited: &Arc<WaitedKeys>) {
        self.is_blocked = true;
        self.keys.register(waited);
    }

    /// A request of the wait is about to be submitted. Returns its slot, and the action whose right
    /// it needs, if that is not its own.
    pub fn begin_request(&mut self, request: &Statement, now: Instant) -> (Slot, Option<Action>) {
        self.woken_at = Some(now);
        self.has_request = true;
        self.is_reading = matches!(&request.action, Action::Call(it) if !it.writes());
        (self.slot, self.lock.clone())
    }

    /// Call it before the next request of a wait. The read that precedes blocking can take as long
    /// as an election. A client that has disconnected meanwhile must not pop what was pushed since.
    ///
    /// With `received_at`, the time behind earlier requests counts too.
    pub fn block_if_delayed(&mut self, received_at: Option<Instant>, now: Instant) {
        self.is_blocked |= self.woken_at.or(received_at).is_some_and(|at| now >= at + DELAY_MAX);
    }

    /// Ends the wait and the connection. Libraries answer a lost connection by connecting again,
    /// through Sentinel if they use it, but many workers exit on an error. So only a line client is
    /// told why.
    pub fn dismiss(&self, unhealthy: Unhealthy, replies: &mut ReplyQueue, now: Instant) -> Close {
        if !self.is_line_client {
            replies.set_protocol(self.slot, Protocol::Silence);
        }
        replies.meter.set_time(now);
        let advice = match self.lock.is_some() {
            true => "the lease keeps its place and may get the lock, ask again at another server",
            false => "nothing was taken, wait at another server",
        };
        Close::WaitDismissed(Reply::error(&format!("UNBLOCKED {unhealthy}; {advice}")))
    }

    /// The input of the blocked client has ended.
    pub fn half_close(&mut self) -> HalfClose {
        match (self.is_line_client, std::mem::replace(&mut self.is_probed, true)) {
            (false, _) => HalfClose::IsGone,
            (true, false) => HalfClose::Probe,
            (true, true) => HalfClose::IsProbed,
        }
    }
}
