//! Where a refused pipeline ends.
//!
//! After a refusal that invites a retry, nothing later in the pipeline may be executed, but the
//! retry must be. The protocol does not mark the end of a pipeline, and the server cannot see what
//! the client has read. It does know that a client cannot have read a reply that has not been sent.
//!
//! So the connection withholds its output and refuses what arrives, until the input has paused for
//! [`PAUSE`]. Then it sends the replies, and what arrives next is a new pipeline. A pause within a
//! request or within MULTI releases the replies but does not end the pipeline. A client that never
//! pauses gets its replies after [`WITHHOLD_MAX`] and is disconnected.
//!
//! Commands that only describe the server or change the connection's own state are still answered,
//! so the client and the server agree on whether a transaction is open. SELECT and AUTH are not.

use std::time::{Duration, Instant};

use super::{Close, Connection, DriverAction};
use crate::config::limits::{REFUSED_PIPELINE_MS_MAX, REFUSED_PIPELINE_PAUSE_MS};
use crate::kv::database::Database;
use crate::kv::reply::{Refused, Reply};
use crate::kv::request::Proposal;
use crate::protocol::session::Step;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::server::gateway::Slot;
use crate::server::gateway::answer::Answer;

pub(super) const PAUSE: Duration = Duration::from_millis(REFUSED_PIPELINE_PAUSE_MS);
pub(super) const WITHHOLD_MAX: Duration = Duration::from_millis(REFUSED_PIPELINE_MS_MAX);

/// The state of a connection's current pipeline.
#[derive(Default)]
pub struct Pipeline {
    /// The reply to the rest of the pipeline, once a request has been refused.
    pub(super) refusal: Option<Refused>,
    pub(super) is_withholding: bool,
    pub last_input: Option<Instant>,
    /// The deadline of the last [`DriverAction::Read`] was the end of a pause.
    pub(super) is_timing_pause: bool,
    /// When the connection is closed unless its input has paused.
    close_at: Option<Instant>,
    /// A refused pipeline has ended, and the gateway does not know yet.
    pub(super) has_ended: bool,
    /// The input that is being parsed came with a write that a blocking command has waited for. The
    /// reply queue no longer has that write.
    pub(super) has_earlier_write: bool,
}

impl Pipeline {
    /// Refuses the rest of the pipeline if this reply invites a retry.
    pub(super) fn observe_reply(&mut self, reply: &Reply) {
        let Some(refused) = reply.as_refused() else { return };
        let refusal = match refused {
            // Deletions and reads behind the refused write must still work.
            Refused::NoSpace { .. } | Refused::StoreFull { .. } | Refused::DatabaseFull { .. } => {
                return;
            }
            Refused::NoLeader(_) | Refused::Shutdown => refused.clone(),
            _ => Refused::Busy(
                "an earlier request of this pipeline was refused; nothing was executed, try again",
            ),
        };
        self.refusal.get_or_insert(refusal);
        self.is_withholding = true;
    }

    /// Whether `step` is a request for data in a refused pipeline.
    pub(super) fn refuses(&self, step: &Step) -> bool {
        self.refusal.is_some()
            && !matches!(step, Step::Execute(ClientRequest::Server(ServerCommand::Introspect(_))))
    }
}

impl Connection {
    /// The reply to `request`, if it must not be executed.
    pub(super) fn refuse_request(&mut self, request: &ClientRequest) -> Option<Reply> {
        let refusal = match &self.pipeline.refusal {
            Some(refusal) => Reply::from(refusal.clone()),
            None if is_served_while_excluded(request) => return None,
            None => self.session.exclusion_reply()?,
        };
        if let (ClientRequest::Write(write), Some(_)) = (request, &self.pipeline.refusal) {
            self.disconnect.dropped_writes += write.statements().len();
        }
        match request {
            ClientRequest::Server(ServerCommand::Introspect(_)) | ClientRequest::Quit => {
                return None;
            }
            ClientRequest::Watch { .. } => self.session.complete_watch(None),
            ClientRequest::Server(ServerCommand::LearnVersion(_)) => {
                self.session.refuse_held_request(refusal.clone())
            }
            ClientRequest::Select(_) => self.session.complete_select(None),
            ClientRequest::Server(ServerCommand::Feed(_)) => self.session.cancel_feed(),
            ClientRequest::Write(Proposal::Transaction { watches, .. }) if !watches.is_empty() => {
                self.session.restore_watches(watches.clone());
            }
            _ => {}
        }
        Some(refusal)
    }

    /// Refuses a parsed request, and with it the rest of its pipeline.
    pub(super) fn refuse_step(&mut self, step: &mut Step, refusal: Reply) {
        self.pipeline.observe_reply(&refusal);
        if let Step::Execute(request) = step {
            self.refuse_request(request); // keeps the watches of an EXEC
            *step = Step::Reply(refusal);
        }
    }

    /// The reply to a command that was parsed before the refusal of its pipeline was known.
    pub(super) fn refuse_command(&self, command: &ServerCommand) -> Option<Reply> {
        let refusal =
            self.pipeline_refusal().filter(|_| !matches!(command, ServerCommand::Introspect(_)));
        refusal.or_else(|| self.authorized_revision().err())
    }

    /// The reply to the rest of a refused pipeline. That includes AUTH, or the retry would run the
    /// requests before it as the new user.
    pub(super) fn pipeline_refusal(&self) -> Option<Reply> {
        self.pipeline.refusal.clone().map(Reply::from)
    }

    /// When input was last passed to the parser.
    pub fn last_input(&self) -> Option<Instant> {
        self.pipeline.last_input
    }

    /// Executes a SELECT, unless an earlier request was refused: the retry of that request must
    /// reach the same database.
    pub(super) fn select(&mut self, slot: Slot, database: Database) {
        let refusal = self.pipeline_refusal();
        self.session.complete_select(refusal.is_none().then_some(database));
        self.replies.fill(slot, refusal.unwrap_or(Reply::Ok));
    }

    /// Adjusts the result of parsing, so that a refused pipeline comes to an end.
    pub(super) fn await_pause(&mut self, action: DriverAction, now: Instant) -> DriverAction {
        let pipeline = &mut self.pipeline;
        match action {
            DriverAction::Read { deadline } if self.replies.is_answered() => {
                if now >= *pipeline.close_at.get_or_insert(now + WITHHOLD_MAX) {
                    self.close(Close::EndlessPipeline);
                    return DriverAction::Continue;
                }
                let pause_end = pipeline.last_input.unwrap_or(now) + PAUSE;
                pipeline.is_timing_pause = deadline.is_none_or(|deadline| pause_end < deadline);
                DriverAction::Read {
                    deadline: Some(deadline.map_or(pause_end, |it| it.min(pause_end))),
                }
            }
            // The connection cannot parse more until it has sent its replies, so they are released.
            // The rest of the pipeline is still refused.
            DriverAction::Wait if !self.replies.awaits_answer() => {
                pipeline.is_withholding = false;
                action
            }
            _ => action,
        }
    }

    /// A read has timed out. Returns whether that was the pause that `await_pause` asked for.
    pub(super) fn end_pause(&mut self) -> bool {
        let pipeline = &mut self.pipeline;
        if !std::mem::take(&mut pipeline.is_timing_pause) {
            return false;
        }
        pipeline.is_withholding = false;
        pipeline.close_at = None;
        if !self.session.has_partial_request() && !self.session.is_in_transaction() {
            pipeline.refusal = None;
            pipeline.has_ended = true;
            self.disconnect.dropped_writes = 0; // the client is there to read the refusals
            self.close_if(self.ext.sentinel.after_refusal(self, self.is_excluded));
        }
        true
    }
}

pub(super) fn invites_retry(answer: &Answer) -> bool {
    match answer {
        Answer::Refused(refusal) => refusal.invites_retry(),
        Answer::Done(reply) => reply.as_refused().is_some(),
        Answer::Deferred(_) | Answer::Unknown => false,
    }
}

/// The requests that a server answers although it is not part of the cluster. An operator must be
/// able to log in and inspect such a server.
fn is_served_while_excluded(request: &ClientRequest) -> bool {
    use ClientRequest::{Authenticate, Select, Server};
    use ServerCommand::{Acl, Admin};
    matches!(request, Server(Admin(_) | Acl(_)) | Authenticate { .. } | Select(_))
}
