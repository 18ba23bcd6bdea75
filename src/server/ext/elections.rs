//! Counts the elections that this server has won although no leadership transfer had started them.
//!
//! Restarts and upgrades transfer the leadership, so only this count says that something is wrong.
//! Only the winner counts. It may win before it has sent `TransferVote` to every server, so the
//! others cannot tell why the leader has changed.

use crate::raft::message::Message;
use crate::raft::types::Term;
use crate::server::Server;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Elections {
    /// The last term in which a leader has asked this server to campaign.
    transfer_term: Option<Term>,
    /// The last term whose leader this server has seen since it started.
    led_term: Option<Term>,
    unplanned_changes: u64,
}

impl Elections {
    pub(in crate::server) fn observe_message(&mut self, message: &Message) {
        if let Message::TimeoutNow(request) = message {
            self.transfer_term = Some(request.term.next());
        }
    }

    /// This server knows the leader of `term`, and `has_won` if it is that leader.
    pub(in crate::server) fn observe_leader(&mut self, term: Term, has_won: bool) {
        let is_change = self.led_term.replace(term).is_some_and(|last| last < term);
        if is_change && has_won && self.transfer_term != Some(term) {
            self.unplanned_changes += 1;
        }
    }
}

impl Server {
    pub(crate) fn unplanned_leader_changes(&self) -> u64 {
        self.elections.unplanned_changes
    }
}
