//! The outputs of a [`Server`]. Each `take_*` method returns the work that has accumulated for one
//! worker, so batches grow with the load.

use super::divergence::{Difference, StateHash};
use super::task::Task;
use super::{Messages, Server};
use crate::gateway::answer::Answered;
use crate::gateway::message::GatewayMessage;
use crate::raft::durability::Write;
use crate::raft::event::Event;
use crate::raft::types::ServerId;
use crate::raft::{Apply, SnapshotWork};

/// Which `take_*` methods have something to return. Each flag stays set until all of it is taken.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// `take_write`.
    pub write: bool,
    /// `take_messages` to these peers.
    pub send: Vec<ServerId>,
    /// `take_tasks`.
    pub apply: bool,
    /// `drain_answers`.
    pub answers: bool,
    /// `take_snapshot_work`.
    pub snapshot: bool,
}

impl Server {
    /// Which outputs are ready.
    pub fn work(&self) -> Work {
        Work {
            write: self.raft.has_write(),
            send: self.raft.peers().filter(|&peer| self.has_messages(peer)).collect(),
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

    /// Whether `take_messages(to)` would return anything.
    pub fn has_messages(&self, to: ServerId) -> bool {
        (self.raft.has_messages(to) || self.has_gateway_messages(to)) && !self.is_too_old(to)
    }

    fn has_gateway_messages(&self, to: ServerId) -> bool {
        self.gateway.has_messages(to) || self.is_hash_due(to)
    }

    /// Whether our state hash is due to `to`. It is not if `to` has since left the cluster.
    fn is_hash_due(&self, to: ServerId) -> bool {
        self.divergence.has_for(to) && self.raft.knows(to)
    }

    /// For a peer sender: the messages that are due, up to the size limits in the options. Call it
    /// until the result is empty.
    pub fn take_messages(&mut self, to: ServerId) -> Messages {
        if self.is_too_old(to) {
            return Messages::default();
        }
        let mut gateway = self.gateway.take_messages(to);
        self.attach_correction(&mut gateway);
        for message in &gateway {
            if let GatewayMessage::ReadAnswer { read_index, .. } = message {
                self.raft.await_commit(to, *read_index);
            }
        }
        if self.is_hash_due(to)
            && let Some(StateHash { index, hash }) = self.divergence.take_for(to)
        {
            gateway.push(GatewayMessage::StateHash { index, hash });
        }
        let mut messages = Messages { raft: self.raft.take_messages(to), gateway };
        self.attach_log_time(&mut messages);
        messages
    }

    /// Whether `take_tasks` would return something.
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
                    let reads = match self.note_if_foreign(&entry) || is_restored {
                        true => Vec::new(),
                        false => self.gateway.take_reads_after(&entry),
                    };
                    tasks.push(Task::Apply(entry));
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
