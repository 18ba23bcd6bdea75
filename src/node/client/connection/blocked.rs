//! A request that holds up the next one on its [`Connection`], and the steps that end the delay.

use super::local_steps::PendingExec;
use super::{Connection, DriverAction, LoginRequest, Phase};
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
    /// The command must see the effects of all earlier requests. FEED without INITIAL does not
    /// wait, so that the feed includes those effects.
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
    /// What must happen before the next request is parsed, if anything.
    pub(super) fn obstacle(&mut self) -> Option<DriverAction> {
        if self.phase != Phase::Open {
            return Some(DriverAction::Continue);
        }
        // ext::auth
        if self.is_suspended() {
            return Some(DriverAction::Wait);
        }
        if std::mem::take(&mut self.pipeline.has_ended) {
            return Some(DriverAction::EndPipeline);
        }
        let is_ready = |blocked: &mut Blocked| match blocked {
            Blocked::EarlierReplies(slot, command) => match &**command {
                ServerCommand::Feed(feed) if feed.from != FeedStart::Initial => true,
                _ => self.replies.has_reached(*slot),
            },
            _ => false,
        };
        if let Some(Blocked::EarlierReplies(slot, command)) = self.blocked.take_if(is_ready) {
            self.blocked = Some(Blocked::Command(slot));
            let Some(refusal) = self.refuse_command(&command) else {
                return Some(DriverAction::Execute(command));
            };
            self.complete_command(refusal);
            Some(DriverAction::Continue)
        } else if let Some(Blocked::Select(slot, database)) = self.blocked
            && self.replies.has_reached(slot)
        {
            self.blocked = None;
            self.select(slot, database);
            // ext::blocking
            Some(DriverAction::Continue)
        } else if let Some(action) = self.run_local_step().or_else(|| self.advance_wait()) {
            Some(action)
        } else if self.blocked.is_some() {
            Some(self.begin_authentication().unwrap_or(DriverAction::Wait))
        } else if !self.adopt_revision() || self.has_too_many_unread_replies() {
            Some(DriverAction::Wait)
        } else {
            self.settle_access();
            None
        }
    }

    /// A request for the driver.
    pub(super) fn schedule(&mut self, command: ServerCommand, pending: PendingReply) {
        let slot = self.replies.push(pending);
        self.blocked = Some(Blocked::EarlierReplies(slot, Box::new(command)));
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
        // ext::feed: a feed that has started accepts no further commands, so this was its FEED.
        if self.ext.feed.is_some() {
            return self.complete_feed_request(slot, reply);
        }
        self.reply(slot, reply);
        self.end_user_change(); // ext::auth
    }

    /// The end of a subscription can close the connection while its last request waits for the
    /// earlier ones. Only `obstacle` starts such a request, so it gets no reply.
    pub(super) fn drop_unstarted_request(&mut self) {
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
            self.replies.respond(slot, Response::Nothing);
        }
    }
}
