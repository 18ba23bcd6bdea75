//! How a write gets from a gateway into the leader's log [L2].
//!
//! The write is either this server's own, or one that a follower has forwarded. One that the core
//! refuses stays pending at its gateway, which offers it again.

use super::Server;
use crate::kv::request::encoding;
use crate::raft::Refused;
use crate::raft::types::{Command, ServerId};
use crate::server::coverage::{self, Branch};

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
    pub(super) cause: Cause,
}

pub(super) enum Cause {
    /// The write needs a higher cluster version than the log has.
    VersionTooLow,
    Core(Refused),
}

impl Server {
    /// Has the core append a write to the log. That fails if the backlog or the disk is full.
    fn propose_write(&mut self, command: Command) -> Result<(), Blocked> {
        let bytes = command.len();
        let blocked = |refusal| Blocked { bytes, cause: Cause::Core(refusal) };
        // ext::upgrade: an old member could not decode the entry.
        if !self.cluster.version().is_latest() {
            self.propose_first_version_if_due().map_err(blocked)?;
            if !self.log_allows(&command) {
                return Err(Blocked { bytes, cause: Cause::VersionTooLow });
            }
        }
        // ext::time, ext::budget: entries that were put off go first, as the write depends on them.
        if self.is_upkeep_due {
            self.propose_index_offset_if_due().map_err(blocked)?; // ext::restore
            self.propose_offset_if_due().map_err(blocked)?;
            self.propose_budgets_if_due().map_err(blocked)?;
        }

        let entry = self.raft.propose(command).map_err(blocked)?;

        if self.large_writes.is_large(bytes) {
            self.large_writes.appended(entry, bytes, &self.clock); // ext::large_writes
        }
        Ok(())
    }

    /// Proposes the unsent writes of this server's gateway. A write that the core refuses is the
    /// first to be proposed next time.
    pub(super) fn propose_own(&mut self) -> Result<(), Blocked> {
        while let Some((sequence, command)) = self.gateway.next_proposal() {
            self.propose_write(command)?;
            self.gateway.proposed(sequence);
        }
        Ok(())
    }

    pub(super) fn propose_own_or_queue(&mut self) {
        if let Err(blocked) = self.propose_own() {
            self.queue_own_if_large(&blocked); // ext::large_writes
        }
    }

    /// Appends a follower's writes, or refuses them. A server that is not the leader refuses them
    /// and never forwards them again.
    pub(super) fn handle_forward(&mut self, forward: Forward) {
        if !self.large_writes.queue.is_empty() && self.must_queue(&forward) {
            return self.queue_behind_others(forward); // ext::large_writes
        }
        match self.propose_forwarded(&forward) {
            Ok(()) => {}
            // ext::large_writes
            Err(blocked) if self.is_worth_queueing(&blocked) => self.large_writes.push(forward),
            Err(_) => self.refuse_attempt(&forward),
        }
    }

    /// Proposes forwarded commands, except those already appended in this term.
    pub(super) fn propose_forwarded(&mut self, forward: &Forward) -> Result<(), Blocked> {
        let from = forward.from;
        for command in &forward.commands {
            let request = encoding::request_id(&command.0).expect("check_shape has decoded it");
            if self.gateway.has_appended(from, request) {
                coverage::reached(Branch::AlreadyAppended);
                continue;
            }
            self.propose_write(command.clone())?;
            self.gateway.appended(from, request);
            self.raft.await_commit(from, self.raft.log().last_index());
        }
        Ok(())
    }

    pub(super) fn refuse_attempt(&mut self, forward: &Forward) {
        self.large_writes.drop_forwards_of(forward.from); // ext::large_writes
        self.gateway.refuse_forward(forward.from, forward.incarnation, forward.attempt);
    }
}
