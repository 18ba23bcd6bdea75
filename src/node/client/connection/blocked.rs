//! A request that holds up the next one on its [`Connection`], and the steps that end the delay.

use super::local_steps::PendingExec;
use super::{Close, Connection, DriverAction, LoginRequest, Phase};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::node::client::reply_queue::{PendingReply, Response};
use crate::node::ext::blocking::connection::Wait;
use crate::protocol::types::request::{FeedStart, ServerCommand};
use crate::server::gateway::Slot;

/// Why the next request cannot be parsed yet.
pub enum Blocked {
    /// The transaction that follows a WATCH depends on what the WATCH has found.
    Watch,
    /// The request begins once all earlier requests have been answered.
    AfterEarlierReplies(Slot, Postponed),
    /// The command is being executed.
    Command(Slot),
    /// An EXEC has local steps that have yet to run.
    Exec(Box<PendingExec>),
    /// One of those is being executed as a command.
    LocalStep(Box<PendingExec>),
    /// The password is being checked.
    Authentication(Slot),
    /// A blocking command has yet to end.
    Wait(Box<Wait>),
}

/// A request that must not overtake the earlier ones.
pub enum Postponed {
    /// The command must see their effects.
    Command(Box<ServerCommand>),
    /// They must not run in the new database.
    Select(Database),
    /// They must not run as the new user.
    Login(Box<LoginRequest>),
}

impl Postponed {
    /// FEED without INITIAL does not wait, so that the feed includes the earlier requests' effects.
    fn begins_at_once(&self) -> bool {
        let Postponed::Command(command) = self else { return false };
        matches!(&**command, ServerCommand::Feed(feed) if feed.from != FeedStart::Initial)
    }
}

impl Connection {
    /// What must happen before the next request is parsed, if anything.
    pub(super) fn obstacle(&mut self) -> Option<DriverAction> {
        if self.replies.is_mute {
            self.close(Close::AfterReply);
        }
        if self.phase != Phase::Open {
            return Some(DriverAction::Continue);
        }
        if self.is_suspended() {
            return Some(DriverAction::Wait);
        }
        if std::mem::take(&mut self.pipeline.has_ended) {
            return Some(DriverAction::EndPipeline);
        }
        let is_ready = |blocked: &mut Blocked| match blocked {
            Blocked::AfterEarlierReplies(slot, request) => {
                self.replies.has_reached(*slot) || request.begins_at_once()
            }
            _ => false,
        };
        if let Some(Blocked::AfterEarlierReplies(slot, request)) = self.blocked.take_if(is_ready) {
            return Some(self.begin_postponed(slot, request));
        }
        if self.blocked.is_some() {
            let action = self.run_local_step().or_else(|| self.advance_wait());
            return Some(action.unwrap_or(DriverAction::Wait));
        }
        if !self.adopt_revision() || self.has_too_many_unread_replies() {
            return Some(DriverAction::Wait);
        }
        self.settle_access();
        None
    }

    fn begin_postponed(&mut self, slot: Slot, request: Postponed) -> DriverAction {
        match request {
            Postponed::Command(command) => {
                self.blocked = Some(Blocked::Command(slot));
                match self.refuse_command(&command) {
                    Some(refusal) => self.complete_command(refusal),
                    None => return DriverAction::Execute(command),
                }
            }
            Postponed::Select(database) => self.select(slot, database),
            Postponed::Login(_) if let Some(error) = self.pipeline_refusal() => {
                self.reply(slot, error)
            }
            Postponed::Login(credentials) => {
                self.blocked = Some(Blocked::Authentication(slot));
                return DriverAction::Authenticate(credentials);
            }
        }
        DriverAction::Continue
    }

    pub(super) fn postpone(&mut self, request: Postponed, pending: PendingReply) {
        self.blocked = Some(Blocked::AfterEarlierReplies(self.replies.push(pending), request));
    }

    /// Takes the reply to the command of the last [`DriverAction::Execute`].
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
        // A feed that has started accepts no further commands, so this was its FEED.
        if self.ext.feed.is_some() {
            return self.complete_feed_request(slot, reply);
        }
        self.reply(slot, reply);
        self.end_user_change();
    }

    /// The end of a subscription can close the connection while its last request waits for the
    /// earlier ones. Only `obstacle` starts such a request, so it gets no reply.
    pub(super) fn drop_unstarted_request(&mut self) {
        let slot = match &self.blocked {
            Some(Blocked::AfterEarlierReplies(slot, _)) => *slot,
            Some(Blocked::Wait(wait)) if wait.command.is_some() => wait.slot,
            _ => return,
        };
        self.blocked = None;
        self.replies.respond(slot, Response::Pushes(Vec::new()));
    }
}
