//! Checks `Server::ticks_until_due`: a tick before the due one has no visible effect.
//!
//! A driver may rely on this to sleep through idle ticks and deliver them late.

use crate::raft::types::{Index, Term};
use crate::server::{Server, Work};
use crate::sim::base::{CheckResult, TICK, ensure};

/// A server just before a tick.
#[derive(Debug)]
pub(crate) struct BeforeTick {
    due_ticks: u32,
    visible: Visible,
}

#[derive(Debug, PartialEq)]
struct Visible {
    work: Work,
    term: Term,
    log_range: (Index, Index),
    is_leader: bool,
    is_transferring: bool,
}

impl BeforeTick {
    /// The server's clock must be up to date.
    pub(super) fn of(server: &Server) -> BeforeTick {
        BeforeTick { due_ticks: due_ticks(server), visible: visible(server) }
    }

    /// Compares with the server after the tick.
    pub(super) fn check(self, server: &Server) -> CheckResult {
        if self.due_ticks == 1 {
            return Ok(());
        }
        let after = BeforeTick::of(server);
        let is_idle = after.visible == self.visible && after.due_ticks + 1 >= self.due_ticks;
        ensure(is_idle, "An idle tick has no effect", || {
            format!("a tick changed {} from {self:?} to {after:?}", server.raft().id())
        })
    }
}

fn due_ticks(server: &Server) -> u32 {
    server.ticks_until_due(TICK / 1000)
}

fn visible(server: &Server) -> Visible {
    let raft = server.raft();
    Visible {
        work: server.work(),
        term: raft.current_term(),
        log_range: (raft.log().base().index, raft.log().last_index()),
        is_leader: raft.is_leader(),
        is_transferring: raft.is_transferring_leadership(),
    }
}
