//! A [`Connection`] with a blocking command. The [`Wait`] follows the command. The connection
//! checks that its client still has the right to each attempt, and parses nothing meanwhile.

use std::time::Instant;

use super::blocked::Blocked;
use super::{Connection, DriverAction};
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Annotations, Statement};
use crate::node::client::reply_queue::ReplyQueue;
use crate::node::ext::blocking::connection::{Wait, WaitRequest};
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

impl Connection {
    /// Like the accessors of the other features' parts. `None` if there is no blocking command.
    pub fn with_wait<R>(
        &mut self,
        access: impl FnOnce(&mut Wait, &mut ReplyQueue) -> R,
    ) -> Option<R> {
        let Some(Blocked::Wait(wait)) = &mut self.blocked else { return None };
        Some(access(wait, &mut self.replies))
    }

    /// What the driver must do, if the connection has a blocking command.
    pub(super) fn advance_wait(&mut self) -> Option<DriverAction> {
        let Some(Blocked::Wait(wait)) = &mut self.blocked else { return None };
        let Wait { slot, follows_write, .. } = **wait;
        // The gateway's answer to a SUBSCRIBE can follow the confirmation, and the waiter would
        // take it for its own.
        if !self.replies.has_reached(slot) || self.ext.pubsub.has_pending() {
            return Some(DriverAction::Wait);
        }
        let (database, call) = match wait.command.take() {
            Some(command) => command,
            // Reading shows at once that the client has disconnected. But with a request to parse
            // after this one, the driver must be where it can be woken.
            None if self.session.has_partial_request() => return Some(DriverAction::Wait),
            None => return Some(DriverAction::Read { deadline: None }),
        };
        let authorized = match self.pipeline_refusal() {
            Some(refusal) => Err(refusal),
            None => self.authorize_wait(&Action::Call(call.call().clone()), database),
        };
        Some(match authorized {
            Ok(revision) => {
                let is_tracked = self.session.tracking().is_some() && !call.call().writes();
                let request =
                    WaitRequest { slot, database, call, revision, is_tracked, follows_write };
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
        let (slot, lock) = self.with_wait(|wait, _| wait.begin_request(request, now))?;
        // For a client that has gone, the wait only finds out whether the command blocks.
        let takes = matches!(&request.action, Action::Call(call) if call.writes());
        let authorized = match self.disconnect.is_client_gone && takes {
            true => Err(Reply::NullList),
            false => {
                self.authorize_wait(lock.as_ref().unwrap_or(&request.action), request.database)
            }
        };
        let admitted =
            authorized.and_then(|it| Ok((slot, it, self.on_attempt(slot, request, may_be_gone)?)));
        admitted.map_err(|it| self.end_wait_with(it)).ok()
    }

    /// Takes the answer that ends the wait.
    pub(super) fn complete_wait(&mut self, slot: Slot, answer: Answer) {
        match answer {
            // A timeout or an error with a code needs no check of rights, and does not come from an
            // attempt of the command.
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

    pub(super) fn end_wait_with(&mut self, reply: Reply) {
        if let Some(slot) = self.waiting_slot() {
            self.forget_wait(None);
            self.reply(slot, reply);
        }
    }

    /// Removes the blocking command. The time for which the client was blocked is not latency, so
    /// the latency counts from `woken_at`, or else from now.
    pub(super) fn forget_wait(&mut self, woken_at: Option<Instant>) {
        if let Some(&Wait { slot, is_blocked, follows_write, .. }) = self.wait() {
            if is_blocked {
                self.replies.restart_latency(slot, woken_at);
            }
            self.pipeline.has_earlier_write = follows_write && self.session.has_partial_request();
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

    fn wait(&self) -> Option<&Wait> {
        if let Some(Blocked::Wait(wait)) = &self.blocked { Some(wait) } else { None }
    }
}
