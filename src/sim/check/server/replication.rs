//! Checks that heartbeats, entries and commit notices are sent in time.
//!
//! - A leader sends every peer a heartbeat when one is due \[L1].
//! - A heartbeat with a sequence number is acknowledged at once, and no server acknowledges a
//!   number that it has not received in that term.
//! - The commit index is sent at once to a server whose clients wait for it, and to all others by
//!   the next tick.
//! - By the next tick, entries are sent to every follower that has acknowledged the previous ones.
//! - A read that waits for a whole tick is confirmed with all peers, not only the first ones tried.
//!
//! A message that is queued for a peer counts as sent.

use crate::kv::request::encoding;
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::message::{HeartbeatSeq, Message};
use crate::raft::types::{Index, Payload, ServerId, Term};
use crate::server::gateway::message::PeerMessage;
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, ensure, host_of, id_of};

/// Tracks the AppendEntries traffic between one server and each of its peers.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicationChecker {
    peers: [Peer; HOSTS_MAX],
    /// The heartbeat sequence number that the oldest read was waiting for at the last tick.
    read_awaits: Option<(Term, HeartbeatSeq)>,
    /// The same, if the read was already waiting for it one tick earlier.
    slow_read: Option<(Term, HeartbeatSeq)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Peer {
    /// The highest heartbeat sequence number received from the peer.
    received_sequence: (Term, HeartbeatSeq),
    /// The highest one sent to it on the current connection.
    sent_sequence: (Term, HeartbeatSeq),
    /// The last commit index sent to it on the current connection.
    sent_commit: (Term, Index),
    ticks_since_append: u32,
    /// Ticks since the last AppendEntries that demanded an acknowledgement.
    ticks_since_ack_request: u32,
}

impl ReplicationChecker {
    pub(super) fn before_tick(&mut self, raft: &Raft) {
        let awaits = raft.awaited_heartbeat_seq().map(|sequence| (raft.current_term(), sequence));
        self.slow_read = awaits.filter(|_| awaits == self.read_awaits);
        self.read_awaits = awaits;
    }

    pub(super) fn after_tick(
        &mut self,
        raft: &Raft,
        ticks_since_reply: &[u32; HOSTS_MAX],
    ) -> CheckResult {
        if !raft.is_leader() {
            return Ok(());
        }
        self.check_heartbeats(raft, ticks_since_reply)?;
        check_entries_sent(raft)?;
        self.check_slow_read(raft)?;
        self.check_commit_sent(raft.commit_index(), raft, |_| true)
    }

    pub(super) fn on_receive(
        &mut self,
        raft: &Raft,
        from: HostId,
        message: &Message,
        expected: &mut ExpectedReply,
    ) {
        match message {
            Message::AppendEntries(append) => {
                let received = &mut self.peers[usize::from(from)].received_sequence;
                *received = (*received).max((append.term, append.heartbeat_seq));
                expected.last_append = Some((append.term, append.heartbeat_seq));
            }
            // A server that starts to campaign drops the pending replies of the old term.
            Message::TimeoutNow(request) if request.term >= raft.current_term() => {
                expected.last_append = None;
            }
            _ => {}
        }
    }

    pub(crate) fn on_send(&mut self, to: HostId, message: &Message, raft: &Raft) -> CheckResult {
        let peer = &mut self.peers[usize::from(to)];
        match message {
            Message::AppendEntries(append) => {
                peer.ticks_since_append = 0;
                if append.heartbeat_seq > HeartbeatSeq(0) {
                    peer.ticks_since_ack_request = 0;
                }
                let last = append.prev.index.plus(append.entries.len() as u64);
                peer.sent_commit = (append.term, append.leader_commit.min(last));
                peer.sent_sequence = peer.sent_sequence.max((append.term, append.heartbeat_seq));
                Ok(())
            }
            Message::AppendEntriesReply(reply) => {
                let (term, sequence) = peer.received_sequence;
                let received = if term == reply.term { sequence } else { HeartbeatSeq(0) };
                ensure(
                    reply.heartbeat_seq <= received,
                    "A heartbeat ack matches a heartbeat of its term",
                    || {
                        let id = raft.id();
                        let to = id_of(to);
                        format!(
                            "{id} has received only {received:?} from {to}, but sends {reply:?}"
                        )
                    },
                )
            }
            _ => Ok(()),
        }
    }

    /// The receiver of a read index must also learn that the index is committed, or its read waits.
    pub(crate) fn on_gateway_send(
        &self,
        to: HostId,
        message: &PeerMessage,
        raft: &Raft,
    ) -> CheckResult {
        match message {
            PeerMessage::ReadIndexReply { read_index: index, .. }
            | PeerMessage::TimeCorrection { index, .. }
                if raft.is_leader() =>
            {
                // A correction of the time of day may have yet to commit.
                let committed = raft.commit_index().min(*index);
                self.check_commit_sent(committed, raft, |peer| host_of(peer) == to)
            }
            _ => Ok(()),
        }
    }

    /// Whatever was sent on the previous connection to `peer` may be lost.
    pub(crate) fn on_reconnect(&mut self, peer: HostId) {
        let peer = &mut self.peers[usize::from(peer)];
        (peer.sent_commit, peer.sent_sequence) = Default::default();
    }

    pub(super) fn on_event(&mut self, event: &Event, raft: &Raft) -> CheckResult {
        match event {
            Event::BecameLeader { .. } => {
                for peer in &mut self.peers {
                    peer.ticks_since_append = 0;
                    peer.ticks_since_ack_request = 0;
                }
                Ok(())
            }
            // This takes a follower that has lost synced data, which no simulated disk does.
            Event::LacksFullyReplicated { follower, last } => {
                ensure(false, "Compaction keeps what a follower needs", || {
                    format!("{} has compacted up to {last}, which {follower} lacks", raft.id())
                })
            }
            Event::Committed { index } if raft.is_leader() => {
                self.check_commit_sent(*index, raft, |peer| self.awaits_commit(raft, peer, *index))
            }
            _ => Ok(()),
        }
    }

    fn peer(&self, id: ServerId) -> &Peer {
        &self.peers[usize::from(host_of(id))]
    }

    /// Checks that every follower gets a heartbeat, and that a silent one is asked to acknowledge.
    fn check_heartbeats(
        &mut self,
        raft: &Raft,
        ticks_since_reply: &[u32; HOSTS_MAX],
    ) -> CheckResult {
        let interval_max = raft.options().idle_heartbeat_ticks();
        for id in raft.membership().peers_of(raft.id()) {
            let host = usize::from(host_of(id));
            let peer = &mut self.peers[host];
            peer.ticks_since_append += 1;
            peer.ticks_since_ack_request += 1;
            let ticks = peer.ticks_since_append;
            ensure(
                ticks < interval_max || raft.has_messages(id),
                "Heartbeats are sent in time",
                || format!("{} has sent nothing to {id} for {ticks} ticks", raft.id()),
            )?;
            let ticks = peer.ticks_since_ack_request;
            let is_recent = ticks.min(ticks_since_reply[host]) <= 2 * interval_max;
            ensure(
                is_recent || raft.has_messages(id),
                "A leader requests acks from silent followers",
                || format!("{} has requested no ack from {id} for {ticks} ticks", raft.id()),
            )?;
        }
        Ok(())
    }

    fn check_slow_read(&self, raft: &Raft) -> CheckResult {
        let Some(sequence) = self.slow_read else { return Ok(()) };
        for id in raft.membership().peers_of(raft.id()) {
            let is_sent = self.peer(id).sent_sequence >= sequence || raft.has_messages(id);
            ensure(is_sent, "A slow follower does not block reads", || {
                format!("{} waits for {sequence:?} but has not sent it to {id}", raft.id())
            })?;
        }
        Ok(())
    }

    /// Whether `peer` forwarded an entry of this term that it does not yet know to be committed.
    fn awaits_commit(&self, raft: &Raft, peer: ServerId, commit_index: Index) -> bool {
        let log = raft.log();
        let known = self.peer(peer).sent_commit.1.max(log.base().index);
        (known.0 + 1..=commit_index.0).map(Index).any(|index| match log.payload_at(index) {
            Payload::Command(command) if log.term_at(index) == Some(raft.current_term()) => {
                encoding::request_id(&command.0).is_ok_and(|request| request.server == peer.0)
            }
            _ => false,
        })
    }

    /// Checks that `commit_index` has been sent to each `selected` follower that is streaming.
    fn check_commit_sent(
        &self,
        commit_index: Index,
        raft: &Raft,
        selected: impl Fn(ServerId) -> bool,
    ) -> CheckResult {
        for peer in raft.status().peers.iter().filter(|peer| peer.streaming && selected(peer.id)) {
            let sent = self.peer(peer.id).sent_commit;
            // A follower cannot commit entries that it has not been sent.
            let required = (raft.current_term(), commit_index.min(peer.next_index.previous()));
            // Every server starts with a commit index of 0.
            ensure(
                required.1 == Index::ZERO || sent >= required || raft.has_messages(peer.id),
                "The commit index is sent in time",
                || {
                    format!(
                        "{} has committed {commit_index} but sent {} {sent:?}",
                        raft.id(),
                        peer.id
                    )
                },
            )?;
        }
        Ok(())
    }
}

/// Checks that every streaming follower that lacks entries has some in flight or queued.
fn check_entries_sent(raft: &Raft) -> CheckResult {
    let last = raft.log().last_index();
    for peer in raft.status().peers.iter().filter(|it| it.streaming && it.match_index < last) {
        let in_flight = peer.match_index.next() < peer.next_index;
        ensure(in_flight || raft.has_messages(peer.id), "Entries reach all followers", || {
            format!("{} does not send {} to {}", raft.id(), peer.next_index, peer.id)
        })?;
    }
    Ok(())
}

/// Whether a batch of messages demands an immediate reply.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ExpectedReply {
    /// The term and heartbeat sequence number of the batch's last AppendEntries.
    last_append: Option<(Term, HeartbeatSeq)>,
}

impl ExpectedReply {
    /// A sequence number must be acknowledged, and a stale leader rejected, without waiting for
    /// the disk.
    pub(super) fn check(self, raft: &Raft, from: ServerId) -> CheckResult {
        let current = raft.current_term();
        let is_due = self
            .last_append
            .is_some_and(|(term, sequence)| sequence > HeartbeatSeq(0) || term < current);
        ensure(
            !is_due || raft.has_messages(from),
            "Heartbeats are acknowledged immediately",
            || {
                format!(
                    "{} in {current} has no reply for {from}: {:?}",
                    raft.id(),
                    self.last_append
                )
            },
        )
    }
}
