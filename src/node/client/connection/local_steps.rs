//! Runs the commands of a transaction that concern the connection or this server, such as SELECT
//! and INFO, once its entry has been executed. Nothing is parsed until the last has run, because
//! they may change what later requests mean.

use super::{Blocked, Connection, DriverAction};
use crate::kv::reply::Reply;
use crate::protocol::LocalSteps;
use crate::protocol::session::Step;
use crate::protocol::types::request::{ClientRequest, ServerCommand};
use crate::server::gateway::Slot;

/// An EXEC with local steps.
pub struct PendingExec {
    slot: Slot,
    steps: LocalSteps,
    /// `None` until the entry has been executed.
    replies: Option<Vec<Reply>>,
    /// The position of the step that is running.
    position: usize,
    /// The size of the replies of the steps so far.
    reply_bytes: usize,
}

impl Connection {
    /// The request in `slot` is an EXEC.
    pub(super) fn expect_local_steps(&mut self, slot: Slot) {
        if let Some(steps) = self.session.take_local_steps() {
            let exec = PendingExec { slot, steps, replies: None, position: 0, reply_bytes: 0 };
            self.blocked = Some(Blocked::Exec(Box::new(exec)));
        }
    }

    /// Passes on the reply from the gateway, unless local steps must be added to it.
    pub(super) fn reply_after_local_steps(&mut self, slot: Slot, reply: Reply) {
        if let Some(Blocked::Exec(exec)) = &mut self.blocked
            && exec.slot == slot
        {
            if let Reply::List(replies) = reply {
                exec.replies = Some(replies);
                return;
            }
            self.blocked = None;
        }
        self.reply(slot, reply);
    }

    /// Runs the next step, or completes the EXEC. `None` if there is nothing to do yet.
    pub(super) fn run_local_step(&mut self) -> Option<DriverAction> {
        let is_ready = |it: &mut Blocked| matches!(it, Blocked::Exec(it) if it.replies.is_some());
        let Blocked::Exec(mut exec) = self.blocked.take_if(is_ready)? else { return None };
        let Some((position, step)) = self.session.run_local_step(&mut exec.steps) else {
            self.reply(exec.slot, Reply::List(exec.replies?));
            return Some(DriverAction::Continue);
        };
        exec.position = position;
        let reply = match into_command(step) {
            Ok(command) if self.authorized_revision().is_ok() => {
                self.blocked = Some(Blocked::LocalStep(exec));
                return Some(DriverAction::Execute(Box::new(command)));
            }
            Ok(_) => Reply::err("the rights of this user have changed since EXEC"),
            Err(reply) => reply,
        };
        self.complete_local_step(exec, reply);
        Some(DriverAction::Continue)
    }

    /// Puts the reply of the step that is running in its place.
    pub(super) fn complete_local_step(&mut self, mut exec: Box<PendingExec>, mut reply: Reply) {
        if exec.reply_bytes + reply.heap_bytes() > self.reply_bytes_max {
            reply = Reply::reply_too_big(self.reply_bytes_max);
        }
        exec.reply_bytes += reply.heap_bytes();
        if let Some(place) = exec.replies.as_mut().and_then(|it| it.get_mut(exec.position)) {
            *place = reply;
        }
        self.blocked = Some(Blocked::Exec(exec));
    }
}

/// What the driver must execute for a step, or else its reply.
fn into_command(step: Step) -> Result<ServerCommand, Reply> {
    match step {
        Step::Execute(ClientRequest::Server(command)) => Ok(command),
        Step::Reply(reply) => Err(reply),
        _ => Err(Reply::err("this command cannot run in a transaction")),
    }
}
