//! Counts the changes of the leader that no leadership transfer has caused.
//!
//! Restarts and upgrades transfer the leadership, so only this count says that something is wrong.

use crate::raft::message::Message;
use crate::raft::types::Term;
use crate::server::Server;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Elections {
    /// The last term that a transfer has started.
    transfer_term: Option<Term>,
    /// The last term whose leader this server has seen since it started.
    led_term: Option<Term>,
    unplanned_changes: u64,
}

impl Elections {
    pub(in crate::server) fn observe_message(&mut self, message: &Message) {
        match message {
            Message::TimeoutNow(request) => self.transfer_term = Some(request.term.next()),
            Message::TransferVote(request) => self.transfer_term = Some(request.term),
            _ => {}
        }
    }

    /// This server knows the leader of `term`.
    pub(in crate::server) fn observe_leader(&mut self, term: Term) {
        let is_change = self.led_term.replace(term).is_some_and(|last| last < term);
        if is_change && self.transfer_term != Some(term) {
            self.unplanned_changes += 1;
        }
    }
}

impl Server {
    pub(crate) fn unplanned_leader_changes(&self) -> u64 {
        self.elections.unplanned_changes
    }
}
