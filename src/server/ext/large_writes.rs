//! Makes writes take turns at the leader while a large one is involved.
//!
//! The core appends a large write only when its backlog is nearly empty and disk space has been
//! reserved for it. Refusing it until then has two drawbacks: a follower would send all of it
//! again, and a steady stream of small writes would keep it out forever. So the leader keeps it in
//! a queue, and later writes wait behind it. Without large writes the queue stays empty.

use std::collections::VecDeque;

use super::Server;
use crate::gateway::is_large;
use crate::raft::Refused;
use crate::raft::durability::WRITE_OVERHEAD_BYTES;
use crate::raft::types::{Command, Entry, ServerId, Term};

/// Maximum number of messages with one peer's writes that a leader keeps until it can append them.
const QUEUED_FORWARDS_MAX: usize = 1024;

/// The writes that wait to be appended in the current term.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct AppendQueue {
    term: Term,
    turns: VecDeque<Turn>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Turn {
    /// The unsent writes of this server's gateway.
    Own,
    Forwarded(Forward),
}

/// A `Forward` message that the gateway has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Forward {
    pub(super) from: ServerId,
    pub(super) incarnation: u64,
    pub(super) attempt: u64,
    pub(super) commands: Vec<Command>,
}

/// The first write of several that could not be appended.
pub(super) struct Blocked {
    pub(super) bytes: usize,
    /// `None` if the write needs a higher cluster version.
    pub(super) refusal: Option<Refused>,
}

impl AppendQueue {
    fn forwards_of(&self, peer: ServerId) -> impl Iterator<Item = &Forward> {
        self.turns.iter().filter_map(move |turn| match turn {
            Turn::Forwarded(forward) if forward.from == peer => Some(forward),
            _ => None,
        })
    }

    fn drop_forwards_of(&mut self, peer: ServerId) {
        self.turns.retain(|turn| !matches!(turn, Turn::Forwarded(it) if it.from == peer));
    }
}

impl Server {
    /// Appends forwarded writes, queues them, or refuses them.
    pub(super) fn handle_forward(&mut self, forward: Forward) {
        let attempt = |it: &Forward| (it.incarnation, it.attempt);
        let oldest = self.append_queue.forwards_of(forward.from).next().map(attempt);
        if oldest.is_some_and(|oldest| oldest != attempt(&forward)) {
            self.append_queue.drop_forwards_of(forward.from); // the peer sends them again
        }
        let may_wait = if self.append_queue.turns.is_empty() {
            let Err(blocked) = self.propose_forwarded(&forward) else { return };
            (is_large(blocked.bytes) || self.has_large_backlog()) && self.will_pass(&blocked)
        } else {
            self.has_space_in_queue(forward.from)
        };
        match may_wait {
            true => self.append_queue.turns.push_back(Turn::Forwarded(forward)),
            false => self.refuse_attempt(&forward),
        }
    }

    /// Appends this server's own writes and the queued ones, as far as the core accepts them.
    pub(super) fn propose_waiting_writes(&mut self) {
        let term = self.raft.current_term();
        if self.append_queue.term != term || !self.raft.is_leader() {
            // Gateways send their writes again to the next leader.
            self.append_queue = AppendQueue { term, turns: VecDeque::new() };
        }
        while let Some(turn) = self.append_queue.turns.pop_front() {
            if !self.take_turn(turn) {
                break;
            }
        }
        let turns = &self.append_queue.turns;
        let must_wait = match turns.is_empty() {
            true => self.propose_own().is_err_and(|it| is_large(it.bytes) && self.will_pass(&it)),
            false => !turns.contains(&Turn::Own),
        };
        if must_wait {
            self.append_queue.turns.push_back(Turn::Own);
        }
    }

    /// Returns whether the next turn may follow at once.
    fn take_turn(&mut self, turn: Turn) -> bool {
        let last_index = self.raft.log().last_index();
        let result = match &turn {
            Turn::Own => self.propose_own(),
            Turn::Forwarded(forward) => self.propose_forwarded(forward),
        };
        let Err(blocked) = result else { return true };
        let will_pass = self.will_pass(&blocked);
        match turn {
            Turn::Forwarded(forward) if !will_pass => self.refuse_attempt(&forward),
            // Having appended something, it lets the others go first.
            Turn::Own if !will_pass || self.raft.log().last_index() > last_index => {}
            turn => {
                self.append_queue.turns.push_front(turn);
                return false;
            }
        }
        true
    }

    /// Whether the core will accept the write if no other is appended meanwhile.
    fn will_pass(&self, blocked: &Blocked) -> bool {
        match blocked.refusal {
            Some(Refused::TooMuchUncommitted { .. } | Refused::TooMuchUnapplied { .. }) => true,
            Some(Refused::NoRoom { .. }) => {
                let overhead_bytes = Entry::OVERHEAD_BYTES + WRITE_OVERHEAD_BYTES as usize;
                self.gateway.fits_on_disk(blocked.bytes + overhead_bytes)
            }
            _ => false,
        }
    }

    /// A gateway admits one write of any size, and others up to its limit.
    fn has_space_in_queue(&self, peer: ServerId) -> bool {
        let forwards = || self.append_queue.forwards_of(peer);
        let sizes = || forwards().flat_map(|it| &it.commands).map(Command::len);
        let other_bytes = sizes().sum::<usize>() - sizes().max().unwrap_or(0);
        forwards().count() < QUEUED_FORWARDS_MAX
            && other_bytes <= self.gateway.options().pending_bytes_max
    }

    fn refuse_attempt(&mut self, forward: &Forward) {
        self.append_queue.drop_forwards_of(forward.from);
        self.gateway.refuse_forward(forward.from, forward.incarnation, forward.attempt);
    }
}
