//! The outputs of a [`Server`]. Each `take_*` method returns the work that has accumulated for one
//! worker, so batches grow with the load.

use super::apply::Task;
use super::divergence::{Difference, StateHash};
use super::{Server, StoreStats};
use crate::raft::durability::Write;
use crate::raft::event::Event;
use crate::raft::types::ServerId;
use crate::raft::{Apply, Raft, SnapshotWork};
use crate::server::gateway::message::{MessageBatch, PeerMessage};
use crate::server::gateway::{Answered, Gateway};

/// Which `take_*` methods have something to return. Each flag stays set until all of it is taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// `take_write`.
    pub write: bool,
    /// Messages to these peers.
    pub send: Vec<ServerId>,
    /// `take_apply_tasks`.
    pub apply: bool,
    /// `drain_answers`.
    pub answers: bool,
    /// `take_snapshot_work`.
    pub snapshot: bool,
}

impl Server {
    /// The Raft core.
    pub fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The gateway.
    pub fn gateway(&self) -> &Gateway {
        &self.gateway
    }

    /// The applier's last report on the store.
    pub fn store(&self) -> StoreStats {
        self.store
    }

    /// The memory of the store, as it counts against the limit.
    pub fn store_memory_bytes(&self) -> u64 {
        self.store_memory_bytes.unwrap_or_else(|| self.store.memory_bytes())
    }

    /// Which outputs are ready.
    pub fn work(&self) -> Work {
        Work {
            write: self.raft.has_write(),
            send: self.peers_with_messages(),
            apply: self.has_tasks(),
            answers: self.gateway.has_answers(),
            snapshot: self.raft.has_snapshot_work(),
        }
    }

    /// For the log writer: the state that is not yet durable, with up to `bytes_max` of entries but
    /// at least one. Returns `None` if everything is durable or a write is in flight.
    pub fn take_write(&mut self, bytes_max: usize) -> Option<Write> {
        self.raft.take_write(bytes_max)
    }

    /// This server's wall clock minus log time, if the one on disk must be replaced, which is rare.
    /// Call it after each `take_write`, and make the result durable before that write. Also call it
    /// after the last `persisted`, and now and then while idle.
    pub fn take_clock_offset(&mut self) -> Option<i64> {
        if self.time.may_need_clock_offset { self.next_clock_offset() } else { None } // ext::time
    }

    /// The peers for which there are messages.
    pub(crate) fn peers_with_messages(&self) -> Vec<ServerId> {
        self.raft.peers().filter(|&peer| self.has_messages(peer)).collect()
    }

    /// Whether there are messages for `to`.
    pub fn has_messages(&self, to: ServerId) -> bool {
        (self.raft.has_messages(to) || self.gateway.has_messages(to) || self.is_hash_due(to))
            && !self.is_too_old(to) // ext::upgrade
    }

    /// Whether our state hash is due to `to`. It is not if `to` has since left the cluster.
    fn is_hash_due(&self, to: ServerId) -> bool {
        self.divergence.has_for(to) && self.raft.knows(to) // ext::divergence
    }

    /// For a peer sender: the messages that are due, up to the size limits in the options. Call it
    /// until the result is empty.
    pub(crate) fn take_outgoing(&mut self, to: ServerId) -> MessageBatch {
        if self.is_too_old(to) {
            return MessageBatch::default(); // ext::upgrade
        }
        let mut gateway = self.gateway.take_outgoing(to);
        self.time.attach_correction(&mut gateway, self.raft.current_term()); // ext::time
        for message in &gateway {
            // The peer's reads wait until it learns that this index is committed.
            if let PeerMessage::ReadIndexReply { read_index: index, .. }
            | PeerMessage::TimeCorrection { index, .. } = message
            {
                self.raft.await_commit(to, *index);
            }
        }
        if self.is_hash_due(to)
            && let Some(StateHash { index, hash }) = self.divergence.take_for(to)
        {
            gateway.push(PeerMessage::StateHash { index, hash });
        }
        let mut messages = MessageBatch { raft: self.raft.take_messages(to), gateway };
        self.attach_log_time(&mut messages); // ext::time
        self.attach_term_start(&mut messages); // ext::rollback
        if self.budgets.is_unrecorded {
            self.attach_budget(&mut messages); // ext::budget
        }
        messages
    }

    /// Whether `take_apply_tasks` would return something.
    pub fn has_tasks(&self) -> bool {
        self.raft.has_applies() || self.gateway.has_queries(self.raft.last_applied())
    }

    /// For the applier: up to `bytes_max` of committed entries but at least one, and the reads that
    /// may execute after them. The tasks must run in order.
    pub(crate) fn take_apply_tasks(&mut self, bytes_max: usize) -> Vec<Task> {
        let applies = self.raft.take_applies(bytes_max);
        let mut tasks = Vec::with_capacity(applies.len());
        // An entry after a snapshot may duplicate a write in the snapshot. A read that piggybacks
        // on that write would then execute too late, after later writes of its connection.
        let is_restored = matches!(applies.first(), Some(Apply::Restore(_)));
        for apply in applies {
            match apply {
                Apply::Restore(snapshot) => tasks.push(Task::Restore(snapshot)),
                Apply::Entry(entry) => {
                    self.gateway.extend_while_applying(&entry);
                    // ext::foreign
                    let is_foreign = self.foreign.is_possible && self.foreign.note(&entry);
                    let reads = match is_foreign || is_restored {
                        true => Vec::new(),
                        false => self.gateway.take_reads_after(&entry),
                    };
                    tasks.push(Task::Apply(entry.into()));
                    tasks.extend(reads.into_iter().map(Task::Query));
                }
                Apply::Freeze(snapshot) => tasks.push(Task::Freeze(snapshot)),
                Apply::Read(done) => self.read_done(&done),
            }
        }
        // All entries up to `last_applied` are in this batch or an earlier one.
        let queries = self.gateway.take_ready_reads(self.raft.last_applied());
        tasks.extend(queries.into_iter().map(Task::Query));
        tasks
    }

    /// For the snapshot worker: its next job.
    pub fn take_snapshot_work(&mut self) -> Option<SnapshotWork> {
        self.raft.take_snapshot_work()
    }

    /// Answers for clients, in order of completion. A client's answers need not be in slot order.
    pub(crate) fn drain_answers(&mut self) -> Vec<Answered> {
        self.gateway.drain_answers()
    }

    /// Whether `take_difference` or `exclusion` may return something, which is rare.
    pub(crate) fn may_have_trouble(&self) -> bool {
        let exclusion = &self.exclusion;
        self.divergence.found.is_some() || exclusion.has_removal_notice || exclusion.is_suspended
    }

    /// Whether `take_difference` would return anything.
    pub fn has_difference(&self) -> bool {
        self.divergence.has_found()
    }

    /// A mismatch between our state hash and a peer's, if one was found since the last call.
    pub fn take_difference(&mut self) -> Option<Difference> {
        self.divergence.take_found()
    }

    /// The core's events since the last call, in order.
    pub fn take_events(&mut self) -> Vec<Event> {
        self.raft.take_events()
    }
}
