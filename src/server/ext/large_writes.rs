//! What the leader does about large writes.
//!
//! # Taking turns
//!
//! The core appends a large write only when its backlog is nearly empty and disk space has been
//! reserved for it. Refusing it until then has two drawbacks: a follower would send all of it
//! again, and a steady stream of small writes would keep it out forever. So the leader keeps it in
//! a queue, and later writes wait behind it. Without large writes the queue stays empty.
//!
//! # Time for the disk
//!
//! A leader steps down if it is still writing an entry a second after a majority has stored it
//! (`raft::ext::stalled_disk`). With an entry of 64 MiB, a healthy disk can be that much slower
//! than the others. So for a limited time, acknowledgements count only up to the entry before the
//! large one. To the core, that is the same as a delayed reply.

use std::collections::VecDeque;

use crate::config::limits::deadline_extension_ms;
use crate::raft::durability::WRITE_OVERHEAD_BYTES;
use crate::raft::message::Message;
use crate::raft::types::{Command, Entry, EntryId, ServerId, Term, Timestamp};
use crate::raft::{Raft, Refused};
use crate::server::Server;
use crate::server::clock::LogClock;
use crate::server::gateway::is_large;
use crate::server::write::{Blocked, Cause, Forward};

/// Maximum number of messages with one peer's writes that a leader keeps until it can append them.
const QUEUED_FORWARDS_MAX: usize = 1024;

/// The disk gets this fraction of the extension of the write's deadline: 1 s for 16 MiB.
const WRITE_TIME_DIVISOR: u64 = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct LargeWrites {
    /// The writes that wait to be appended in `term`.
    pub(in crate::server) queue: VecDeque<Turn>,
    term: Term,
    /// The last large entry that this server has appended as leader, and the log time by which it
    /// should be on the disk.
    last: Option<(EntryId, Timestamp)>,
    /// See [`Server::take_turns_above`].
    threshold_bytes: Option<usize>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::server) enum Turn {
    /// The unsent writes of this server's gateway.
    Own,
    Forwarded(Forward),
}

impl LargeWrites {
    pub(in crate::server) fn is_large(&self, bytes: usize) -> bool {
        self.threshold_bytes.map_or(is_large(bytes), |threshold| bytes > threshold)
    }

    /// Gateways send their writes again to the next leader.
    pub(super) fn observe_leader(&mut self, raft: &Raft) {
        if self.term != raft.current_term() || !raft.is_leader() {
            self.term = raft.current_term();
            self.queue = VecDeque::new();
        }
    }

    pub(in crate::server) fn appended(&mut self, id: EntryId, bytes: usize, clock: &LogClock) {
        let write_ms = deadline_extension_ms(bytes) / WRITE_TIME_DIVISOR;
        self.last = Some((id, Timestamp(clock.now().0.saturating_add(write_ms))));
    }

    /// Lowers an acknowledgement of a large entry that this server is still writing.
    pub(in crate::server) fn delay_ack(
        &self,
        message: &mut Message,
        raft: &Raft,
        clock: &LogClock,
    ) {
        if let Some((id, due)) = self.last
            && id.term == raft.current_term()
            && let Message::AppendEntriesReply(reply) = message
            && raft.durable().index() < id.index
            && clock.now() < due
        {
            reply.match_index = reply.match_index.min(id.index.previous());
        }
    }

    /// Whether a large entry of this term is still to be applied.
    fn has_backlog(&self, raft: &Raft) -> bool {
        self.last
            .is_some_and(|(id, _)| id.term == raft.current_term() && id.index > raft.last_applied())
    }

    pub(in crate::server) fn push(&mut self, forward: Forward) {
        self.queue.push_back(Turn::Forwarded(forward));
    }

    fn forwards_of(&self, peer: ServerId) -> impl Iterator<Item = &Forward> {
        self.queue.iter().filter_map(move |turn| match turn {
            Turn::Forwarded(forward) if forward.from == peer => Some(forward),
            _ => None,
        })
    }

    pub(in crate::server) fn check_invariants(&self, raft: &Raft) {
        let is_current = raft.is_leader() && self.term == raft.current_term();
        assert!(self.queue.is_empty() || is_current, "writes wait only for the current leader");
        let own_turns = self.queue.iter().filter(|turn| **turn == Turn::Own).count();
        assert!(own_turns <= 1, "the leader's own writes have one turn");
    }

    pub(in crate::server) fn drop_forwards_of(&mut self, peer: ServerId) {
        self.queue.retain(|turn| !matches!(turn, Turn::Forwarded(it) if it.from == peer));
    }
}

impl Server {
    /// Lets smaller writes take turns too, because the simulator cannot afford megabytes.
    pub(crate) fn take_turns_above(&mut self, bytes: usize) {
        self.large_writes.threshold_bytes = Some(bytes);
    }

    /// Drops the queued writes that `forward` supersedes. Returns whether others still wait.
    pub(in crate::server) fn must_queue(&mut self, forward: &Forward) -> bool {
        let attempt = |it: &Forward| (it.incarnation, it.attempt);
        let oldest = self.large_writes.forwards_of(forward.from).next().map(attempt);
        if oldest.is_some_and(|oldest| oldest != attempt(forward)) {
            self.large_writes.drop_forwards_of(forward.from); // the peer sends them again
        }
        !self.large_writes.queue.is_empty()
    }

    pub(in crate::server) fn queue_behind_others(&mut self, forward: Forward) {
        match self.has_space_in_queue(forward.from) {
            true => self.large_writes.push(forward),
            false => self.refuse_attempt(&forward),
        }
    }

    /// Whether a forwarded write that the core has refused should start a queue.
    pub(in crate::server) fn is_worth_queueing(&self, blocked: &Blocked) -> bool {
        (self.large_writes.is_large(blocked.bytes) || self.large_writes.has_backlog(&self.raft))
            && self.will_pass(blocked)
    }

    pub(in crate::server) fn queue_own_if_large(&mut self, blocked: &Blocked) {
        if self.large_writes.is_large(blocked.bytes) && self.will_pass(blocked) {
            self.large_writes.queue.push_back(Turn::Own);
        }
    }

    /// Appends the queued writes and then this server's own, as far as the core accepts them.
    pub(in crate::server) fn propose_in_turns(&mut self) {
        while let Some(turn) = self.large_writes.queue.pop_front() {
            if !self.take_turn(turn) {
                break;
            }
        }
        if self.large_writes.queue.is_empty() {
            self.propose_own_or_queue();
        } else if !self.large_writes.queue.contains(&Turn::Own) {
            self.large_writes.queue.push_back(Turn::Own);
        }
    }

    /// Returns whether the next turn may follow at once.
    fn take_turn(&mut self, turn: Turn) -> bool {
        let last_index = self.raft.log().last_index();
        let result = match &turn {
            Turn::Own => self.propose_own(),
            Turn::Forwarded(it) if self.gateway.is_superseded(it.from, it.incarnation) => Ok(()),
            Turn::Forwarded(forward) => self.propose_forwarded(forward),
        };
        let Err(blocked) = result else { return true };
        let will_pass = self.will_pass(&blocked);
        match turn {
            Turn::Forwarded(forward) if !will_pass => self.refuse_attempt(&forward),
            // Our own writes have had their turn, so the forwarded ones go next.
            Turn::Own if !will_pass || self.raft.log().last_index() > last_index => {}
            turn => {
                self.large_writes.queue.push_front(turn);
                return false;
            }
        }
        true
    }

    /// Whether the core will accept the write if no other is appended meanwhile.
    fn will_pass(&self, blocked: &Blocked) -> bool {
        let Cause::Core(refusal) = &blocked.cause else { return false };
        match refusal {
            Refused::TooMuchUncommitted { .. } | Refused::TooMuchUnapplied { .. } => true,
            Refused::NoSpace { .. } => {
                let overhead_bytes = Entry::OVERHEAD_BYTES + WRITE_OVERHEAD_BYTES as usize;
                self.gateway.fits_on_disk(blocked.bytes + overhead_bytes)
            }
            _ => false,
        }
    }

    /// The peer's gateway admits one write of any size and others up to its limit, so the queue
    /// holds as much for each peer.
    fn has_space_in_queue(&self, peer: ServerId) -> bool {
        let forwards = || self.large_writes.forwards_of(peer);
        let sizes = || forwards().flat_map(|it| &it.commands).map(Command::len);
        let other_bytes = sizes().sum::<usize>() - sizes().max().unwrap_or(0);
        forwards().count() < QUEUED_FORWARDS_MAX
            && other_bytes <= self.gateway.options().pending_bytes_max
    }
}
