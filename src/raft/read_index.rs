//! Linearizable reads without log entries: ReadIndex (§8; diss. §6.4).
//!
//! A leader can be deposed without knowing it, so it cannot simply answer from its own state. But
//! if a majority still follows it *after the read arrived*, no later leader can have committed
//! anything by then, and its commit index covers every write that completed before the read.
//!
//! 1. The leader records its commit index as the *read index*. A new leader does not know how much
//!    its predecessor committed, so the read index is at least that of its no-op, and the read
//!    waits until the no-op commits.
//! 2. It sends heartbeats with a new sequence number and waits for acks from a majority. Any number
//!    of reads share one sequence number, and no disk is involved.
//! 3. Any server whose state machine has applied the read index can answer the read.
//!
//! A follower's request counts as its heartbeat ack. Suppose server 1 leads term 5 and a GET
//! arrives at server 2, which then sends a request to the leader of its own term. When the GET
//! arrived, neither server had entered a later term. In a cluster of three they are a majority, so
//! server 3 need not be contacted. In a cluster of five, one more ack is needed.
//!
//! A leader that steps down fails its unconfirmed reads, and their requesters retry with the next
//! leader. One read here can stand for many client reads, because the gateway batches them.

use super::message::HeartbeatSeq;
use super::replication::Leader;
use super::types::{Index, ServerId};
use super::{Raft, Refused, Role};

/// The caller's identifier for a read. The core does not interpret it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadId(pub u64);

/// A read that waits for heartbeat acks.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct UnconfirmedRead {
    /// The caller's identifier.
    pub read: ReadId,
    /// The read index. It covers every write that completed before the read arrived.
    pub index: Index,
    /// The heartbeat sequence number to wait for. A majority must acknowledge it or a later one.
    pub heartbeat_seq: HeartbeatSeq,
    /// The requester of the read: a follower, or the leader itself.
    pub requester: ServerId,
}

/// The result of a ReadIndex request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ReadOutcome {
    /// Confirmed. The requester can answer the read once it has applied `index`.
    Ready {
        /// The caller's identifier.
        read: ReadId,
        /// The read index.
        index: Index,
    },
    /// The leader stepped down before it could confirm the read.
    Failed {
        /// The caller's identifier.
        read: ReadId,
    },
}

impl Raft {
    /// Starts a read on the leader. `take_applies` returns the outcome.
    pub fn request_read(&mut self, read: ReadId) -> Result<(), Refused> {
        self.request_read_for(self.id, read)
    }

    /// Starts a read for another server. `take_remote_read` returns the outcome.
    ///
    /// The requester must have sent its request after the read arrived there, and to the leader of
    /// the term that it was in at the time. The request does not count for check-quorum.
    pub fn request_read_for(&mut self, requester: ServerId, read: ReadId) -> Result<(), Refused> {
        let Role::Leader(leader) = &self.role else { return Err(self.not_leader()) };
        // A new leader's commit index can lag, so a read at that index could miss a write that the
        // previous leader has completed.
        // Mutant: `read-before-noop`
        let index = self.commit_index.max(leader.noop_index);
        // An ack of the current number may have been sent before the read arrived.
        // Another leader could have been elected and completed a write in between.
        // Mutant: `read-joins-old-heartbeat`
        let heartbeat_seq = leader.heartbeat_seq.next();
        let pending = UnconfirmedRead { read, index, heartbeat_seq, requester };
        if self.is_confirmed(leader, &pending) {
            self.finish_read(&pending, ReadOutcome::Ready { read, index });
        } else if let Role::Leader(leader) = &mut self.role {
            let last = leader.reads.back().unwrap_or(&pending);
            assert!(
                last.heartbeat_seq <= heartbeat_seq && last.index <= index,
                "sequence numbers and read indexes never decrease along the queue"
            );
            leader.reads.push_back(pending);
        }
        Ok(())
    }

    /// Whether reads wait for a heartbeat that this follower should get and has not been sent.
    pub(super) fn reads_need_ack(&self, leader: &Leader, follower: ServerId) -> bool {
        leader.seq_needed_by_reads() > leader.progress[&follower].sent_seq
            && !self.reads_skip(leader, follower) // ext::read_fanout
    }

    /// On a leader, the heartbeat sequence number that the oldest unconfirmed read waits for.
    pub fn awaited_heartbeat_seq(&self) -> Option<HeartbeatSeq> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.reads.front().map(|read| read.heartbeat_seq)
    }

    /// Whether a majority followed this leader after the read arrived, and its index is committed.
    ///
    /// Without a majority, a partitioned leader would return values that its successor has already
    /// overwritten. The requester counts as only one server, because it can be on the same side of
    /// the partition.
    fn is_confirmed(&self, leader: &Leader, read: &UnconfirmedRead) -> bool {
        let UnconfirmedRead { index, heartbeat_seq, requester, .. } = *read;
        let has_acked = |server: ServerId| {
            server == self.id
                || server == requester
                || leader.progress[&server].acked_seq >= heartbeat_seq
        };
        // Mutant: `read-without-heartbeat`
        // Mutant: `requester-is-enough`
        self.log.membership().has_majority(has_acked) && index <= self.commit_index
    }

    /// Finishes the reads that are now confirmed. A later read can overtake an earlier one, because
    /// each counts its own requester.
    ///
    /// For example, server 1 leads five servers. Its own read A and then server 2's read B both
    /// wait for sequence number 7, and their read index is committed. When server 3 acknowledges 7,
    /// B has servers 1, 2 and 3, and finishes. A has only servers 1 and 3, so it stays in the queue
    /// until another follower acknowledges 7.
    pub(super) fn confirm_reads(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        if leader.reads.is_empty() {
            return;
        }
        let peers = self.log.membership().peers_of(self.id);
        let acks = peers.map(|peer| leader.progress[&peer].acked_seq);
        let newest_ack = acks.max().unwrap_or(HeartbeatSeq(u64::MAX)); // a sole voter needs none
        let mut reads = std::mem::take(&mut leader.reads);
        let count_before = reads.len();
        let mut position = 0;
        // Sequence numbers and read indexes never decrease along the queue, so the scan can stop at
        // the first read that fails either bound. This is conservative in one case. With three
        // servers, a follower's read needs no heartbeat ack, but if it was queued because the no-op
        // was uncommitted, it stays queued until an ack for its sequence number arrives.
        while let Role::Leader(leader) = &self.role
            && let Some(read) = reads.get(position)
            && read.heartbeat_seq <= newest_ack
            && read.index <= self.commit_index
        {
            if !self.is_confirmed(leader, read) {
                position += 1;
            } else if let Some(done) = reads.remove(position) {
                self.finish_read(&done, ReadOutcome::Ready { read: done.read, index: done.index });
            }
        }
        if let Role::Leader(leader) = &mut self.role {
            if reads.len() < count_before {
                leader.read_fanout.narrow(); // ext::read_fanout
            }
            leader.reads = reads;
        }
    }

    /// Fails all unconfirmed reads, because leadership is ending.
    pub(super) fn fail_reads(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        for pending in std::mem::take(&mut leader.reads) {
            self.finish_read(&pending, ReadOutcome::Failed { read: pending.read });
        }
    }

    fn finish_read(&mut self, read: &UnconfirmedRead, outcome: ReadOutcome) {
        let is_local = read.requester == self.id;
        let queue = if is_local { &mut self.local_reads } else { &mut self.remote_reads };
        queue.push_back(outcome);
    }

    /// Takes the outcome of a read that another server requested. It does not wait for this
    /// server's state machine, because only the requester's state machine must reach the read
    /// index.
    pub fn take_remote_read(&mut self) -> Option<ReadOutcome> {
        self.remote_reads.pop_front()
    }

    /// Whether the oldest local read can be passed to the state machine. The entries up to its read
    /// index must be passed first. Later reads wait behind the oldest read.
    ///
    /// A read that overtook those entries could miss a write that another server has already
    /// applied and reported to its client.
    pub(super) fn has_local_read(&self) -> bool {
        self.local_reads.front().is_some_and(|outcome| match outcome {
            ReadOutcome::Ready { index, .. } => *index <= self.last_applied,
            ReadOutcome::Failed { .. } => true,
        })
    }

    pub(super) fn take_local_read(&mut self) -> Option<ReadOutcome> {
        if self.has_local_read() { self.local_reads.pop_front() } else { None }
    }
}

impl Leader {
    /// The highest heartbeat sequence number that a read waits for.
    pub(super) fn seq_needed_by_reads(&self) -> HeartbeatSeq {
        self.reads.back().map_or(HeartbeatSeq::NONE, |read| read.heartbeat_seq)
    }

    /// The sequence number for a message that is being built now. It advances here rather than when
    /// a read arrives, so that all reads that arrived in the meantime share one number.
    pub(super) fn heartbeat_seq_to_send(&mut self) -> HeartbeatSeq {
        self.heartbeat_seq = self.heartbeat_seq.max(self.seq_needed_by_reads());
        self.heartbeat_seq
    }

    /// Records a heartbeat ack, and how many followers were faster (for `ext::read_fanout`).
    pub(super) fn record_heartbeat_ack(&mut self, from: ServerId, seq: HeartbeatSeq) {
        let faster = self.progress.values().filter(|other| other.acked_seq >= seq).count();
        let Some(progress) = self.progress.get_mut(&from) else { return };
        if seq > progress.acked_seq {
            progress.acked_seq = seq;
            progress.acked_after = faster;
        }
    }
}
