//! A linearizable read needs evidence from *after* its arrival (diss. §6.4). That is one of:
//!
//! - a majority's acks of a heartbeat that this server sent later;
//! - a lease, which `leader` checks;
//! - a read index for a request that this server sent later;
//! - the entry of a write of the same connection that this server sent later.

use std::collections::BTreeMap;

use super::{Rules, position};
use crate::raft::message::{HeartbeatSeq, Message};
use crate::raft::quorum::Membership;
use crate::raft::types::{Index, ServerId, Term};
use crate::server::gateway::message::{MessageBatch, PeerMessage, ReadRequestId};
use crate::sim::base::HOSTS_MAX;

const CONFIRMED_LATER: &str = "A read is confirmed after it has arrived";

#[derive(Debug, Default)]
pub(super) struct Reads {
    last_heartbeat: (Term, HeartbeatSeq),
    heartbeat_acks: [(Term, HeartbeatSeq); HOSTS_MAX],
    /// The number of the last ReadIndex request sent.
    last_request: u64,
    /// For how long reads have waited without a ReadIndex request or a reply.
    stalled_ticks: u64,
    /// The lowest read index received for each request.
    read_indexes: BTreeMap<u64, Index>,
    peer_requests: BTreeMap<(ServerId, ReadRequestId), Arrival>,
    /// As of the previous step, because a lease confirms a read while it is being submitted.
    pub(super) lease_confirmations: u64,
    voters: Membership,
    voter_changes: u64,
}

/// What had happened when a read or a peer's ReadIndex request arrived.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    committed: Index,
    last_heartbeat: (Term, HeartbeatSeq),
    last_request: u64,
    last_write: u64,
    lease_confirmations: u64,
    voter_changes: u64,
}

impl Reads {
    pub(super) fn note_voters(&mut self, voters: &Membership) {
        if self.voters != *voters {
            self.voters = voters.clone();
            self.voter_changes += 1;
        }
    }
}

impl Rules<'_> {
    pub(super) fn arrival(&self) -> Arrival {
        let Reads { last_heartbeat, last_request, lease_confirmations, voter_changes, .. } =
            self.own.reads;
        Arrival {
            committed: Index(self.log.committed_count() as u64),
            last_write: self.own.writes.last_sent(),
            last_heartbeat,
            last_request,
            lease_confirmations,
            voter_changes,
        }
    }

    pub(super) fn note_read_messages(&mut self, from: ServerId, batch: &MessageBatch) {
        let arrival = self.arrival();
        let reads = &mut self.own.reads;
        for message in &batch.raft {
            if let Message::AppendEntriesReply(reply) = message
                && reply.heartbeat_seq > HeartbeatSeq(0)
            {
                let ack = &mut reads.heartbeat_acks[position(from)];
                *ack = (reply.term, reply.heartbeat_seq).max(*ack);
            }
        }
        for message in &batch.gateway {
            match *message {
                PeerMessage::ReadIndexRequest { request } => {
                    reads.peer_requests.entry((from, request)).or_insert(arrival);
                }
                PeerMessage::ReadIndexReply { request, read_index }
                    if request.incarnation == self.server.gateway().incarnation() =>
                {
                    let lowest = reads.read_indexes.entry(request.sequence).or_insert(read_index);
                    *lowest = read_index.min(*lowest);
                    reads.stalled_ticks = 0;
                }
                _ => {}
            }
        }
    }

    pub(super) fn check_read_messages(&mut self, to: ServerId, batch: &MessageBatch) {
        for message in &batch.raft {
            if let Message::AppendEntries(append) = message {
                let last = &mut self.own.reads.last_heartbeat;
                *last = (append.term, append.heartbeat_seq).max(*last);
            }
        }
        for message in &batch.gateway {
            match *message {
                PeerMessage::ReadIndexRequest { request } => {
                    self.own.reads.last_request = request.sequence;
                    self.own.reads.stalled_ticks = 0;
                }
                PeerMessage::ReadIndexReply { request, .. } => {
                    let arrival = self.own.reads.peer_requests.get(&(to, request)).copied();
                    let is_confirmed = arrival.is_some_and(|it| self.has_led_since(it, to));
                    self.require(is_confirmed, CONFIRMED_LATER, || {
                        format!("sends {to} {message:?}, for a request with {arrival:?}")
                    });
                }
                _ => {}
            }
        }
    }

    pub(super) fn check_hedging(&mut self) {
        let raft = self.raft();
        let gateway = self.server.gateway();
        let is_idle = raft.leader().is_some_and(|it| it != raft.id() && !gateway.has_messages(it));
        let is_stalled = is_idle && gateway.awaits_read_index();
        let ticks = if is_stalled { self.own.reads.stalled_ticks + 1 } else { 0 };
        self.own.reads.stalled_ticks = ticks;
        let ticks_max = gateway.options().resend_ticks + gateway.options().backoff_ticks;
        self.require(ticks <= ticks_max, "A lost ReadIndex request is repeated", || {
            format!("has not requested a read index for {ticks} ticks")
        });
    }

    /// Judges a read that executes at index `applied`, possibly right after a write of its
    /// connection with the sequence number `after_write`.
    pub(super) fn violated_by_read(
        &self,
        arrival: Arrival,
        applied: Index,
        after_write: Option<u64>,
    ) -> Option<&'static str> {
        if applied < arrival.committed {
            return Some("A read index covers all earlier commits");
        }
        let mut read_indexes = self.own.reads.read_indexes.range(arrival.last_request + 1..);
        let is_confirmed = after_write.is_some_and(|sequence| sequence > arrival.last_write)
            || read_indexes.any(|(_, index)| *index <= applied)
            || self.has_led_since(arrival, self.raft().id());
        (!is_confirmed).then_some(CONFIRMED_LATER)
    }

    /// If the voters have changed since, it is unknown which majority had to confirm the read.
    fn has_led_since(&self, arrival: Arrival, requester: ServerId) -> bool {
        let raft = self.raft();
        let reads = &self.own.reads;
        let has_acked = |it| reads.heartbeat_acks[position(it)] > arrival.last_heartbeat;
        raft.membership().has_majority(|it| it == raft.id() || it == requester || has_acked(it))
            || self.server.lease_confirmations() > arrival.lease_confirmations
            || reads.voter_changes > arrival.voter_changes
            || reads.voters != *raft.membership()
    }
}
