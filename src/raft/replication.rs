//! Log replication at the leader (Figure 2; §5.3).
//!
//! The leader appends each command to its own log and sends every follower the entries from that
//! follower's `next_index` on. An acknowledgement raises the follower's `match_index`, which may
//! commit entries (`commit`). A rejection lowers `next_index`, until the leader finds the point
//! where the two logs match. A leader never overwrites its own entries (Leader Append-Only).
//!
//! Messages are not queued. Each is built from the current state when the caller takes it, so ten
//! proposals that arrive while a follower's socket is busy cost one message, one fsync and one
//! reply.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::event::Event;
use super::ext::read_fanout::ReadFanout;
use super::ext::transfer::Transfer;
use super::membership::{CommitHistory, Learner};
use super::message::{AppendEntries, AppendEntriesReply, HeartbeatSeq, Mismatch};
use super::progress::{Mode, Progress};
use super::read_index::UnconfirmedRead;
use super::types::{Command, Entry, EntryId, Index, Payload, ServerId};
use super::{Raft, Refused, Role};

/// Volatile state on leaders (Figure 2), reinitialized after each election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Leader {
    /// `nextIndex[]` and `matchIndex[]`, for each follower, with or without a vote.
    pub(super) progress: BTreeMap<ServerId, Progress>,
    /// The index of this term's first entry. Until it commits, the leader does not know how much of
    /// its log is committed.
    pub(crate) noop_index: Index,
    /// Ticks since the last heartbeat.
    pub(super) heartbeat_elapsed_ticks: u32,

    // Membership changes (§6).
    pub(super) learner: Option<Learner>,
    pub(super) commit_history: CommitHistory,

    // Reads (§8).
    /// The latest heartbeat sequence number. It starts at 1, because 0 requests no ack.
    pub(super) heartbeat_seq: HeartbeatSeq,
    /// Reads that wait for heartbeat acks, oldest first.
    pub(super) reads: VecDeque<UnconfirmedRead>,

    // Extensions.
    pub(super) read_fanout: ReadFanout,
    pub(super) read_replicas: BTreeSet<ServerId>,
    pub(super) transfer: Option<Transfer>,
}

impl Leader {
    /// `noop_index` is the leader's last log index + 1, the initial `nextIndex` of Figure 2.
    pub(super) fn new(peers: impl Iterator<Item = ServerId>, noop_index: Index) -> Leader {
        Leader {
            progress: peers.map(|peer| (peer, Progress::new(noop_index))).collect(),
            noop_index,
            heartbeat_elapsed_ticks: 0,
            learner: None,
            commit_history: CommitHistory::new(noop_index),
            heartbeat_seq: HeartbeatSeq(1),
            reads: VecDeque::new(),
            read_fanout: ReadFanout::default(),
            read_replicas: BTreeSet::new(),
            transfer: None,
        }
    }
}

impl Raft {
    pub(super) fn tick_leader(&mut self) {
        let is_heartbeat = self.tick_heartbeat(); // [L1]
        self.tick_leader_extensions(is_heartbeat); // ext::*
        self.tick_membership();
    }

    /// [L1] Schedules a heartbeat for each follower once per interval, which keeps their election
    /// timers from expiring. Returns whether it did so on this tick.
    fn tick_heartbeat(&mut self) -> bool {
        let interval_ticks = self.heartbeat_interval_ticks(); // ext::idle_heartbeat
        let ack_after_ticks = self.heartbeat_ack_after_ticks(); // ext::idle_heartbeat
        let Role::Leader(leader) = &mut self.role else { return false };
        leader.heartbeat_elapsed_ticks += 1;
        let is_heartbeat = leader.heartbeat_elapsed_ticks >= interval_ticks;
        if is_heartbeat {
            leader.heartbeat_elapsed_ticks = 0;
        }
        for progress in leader.progress.values_mut() {
            progress.heard_ago_ticks = progress.heard_ago_ticks.saturating_add(1);
            if is_heartbeat {
                progress.heartbeat(progress.heard_ago_ticks > ack_after_ticks);
            }
        }
        is_heartbeat
    }

    /// [L2] Appends a command to the leader's log.
    ///
    /// The caller replies to its client once the state machine has applied the command. It must
    /// recognize the command by its content or by the whole returned id, not by the index alone,
    /// because a later leader can put a different entry at that index.
    pub fn propose(&mut self, command: Command) -> Result<EntryId, Refused> {
        self.propose_payload(Payload::Command(command))
    }

    pub(super) fn propose_payload(&mut self, payload: Payload) -> Result<EntryId, Refused> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        // ext::transfer
        if self.is_transferring_leadership() {
            return Err(Refused::Transferring);
        }
        self.check_backlog(payload.len())?; // ext::backpressure
        self.check_free_space(payload.len())?; // ext::disk_full
        let id = self.append_as_leader(payload);
        self.check_invariants();
        Ok(id)
    }

    /// Appends an entry of the current term. `take_write` and `take_messages` find it in the log.
    pub(super) fn append_as_leader(&mut self, payload: Payload) -> EntryId {
        assert!(self.is_leader(), "only the leader creates entries");
        let id = EntryId::new(self.current_term, self.log.last_index().next());
        self.log.append(Entry { id, timestamp: self.next_timestamp(), payload }); // ext::log_time
        id
    }

    pub(super) fn has_append_entries(&self, to: ServerId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let Some(progress) = leader.progress.get(&to) else { return false };
        progress.beat_due
            || self.needs_heartbeat_ack(leader, to)
            || self.commit_notice_is_due(progress) // ext::commit_notice
            || self.sendable_bytes(leader, to).is_some()
    }

    /// [L3] Builds the next AppendEntries for a follower, with entries from `next_index` on.
    ///
    /// A heartbeat also uses the last entry sent as `prev`. If that entry was lost, the follower
    /// rejects the heartbeat, and that is what triggers a retransmission.
    pub(super) fn take_append_entries(&mut self, to: ServerId) -> Option<AppendEntries> {
        if !self.has_append_entries(to) {
            return None;
        }
        let Role::Leader(leader) = &self.role else { return None };
        let progress = &leader.progress[&to];
        let entries = match self.sendable_bytes(leader, to) {
            Some(bytes_max) => self.log.slice(progress.next_index, bytes_max),
            None => Vec::new(),
        };
        // Mutant: `heartbeat-from-match`
        let prev = match progress.mode {
            // Every log contains `ZERO`, so heartbeats pass the check during a snapshot transfer.
            Mode::Snapshot(_) => EntryId::ZERO,
            _ => self.log.id_at(progress.next_index.previous()),
        };
        let needs_ack = self.needs_heartbeat_ack(leader, to);

        let Role::Leader(leader) = &mut self.role else { return None };
        let heartbeat_seq =
            if needs_ack { leader.heartbeat_seq_to_send() } else { HeartbeatSeq::NONE };
        let term = self.current_term;
        let leader_commit = self.commit_index;
        let request = AppendEntries { term, prev, entries, leader_commit, heartbeat_seq };
        leader.progress.get_mut(&to)?.request_sent(&request);
        Some(request)
    }

    /// How many bytes of entries a follower may be sent now; `None` if it gets no entries.
    fn sendable_bytes(&self, leader: &Leader, to: ServerId) -> Option<usize> {
        let progress = &leader.progress[&to];
        // ext::thrifty
        if !progress.has_unsent_entries(self.log.last_index()) || self.defers_entries(leader, to) {
            return None;
        }
        let entry_bytes = self.log.bytes_at(progress.next_index);
        let window_bytes =
            progress.window_bytes_left(entry_bytes, self.options.window_bytes_max)?;
        Some(window_bytes.min(self.options.append_bytes_max))
    }

    /// Whether the next request needs an immediate reply: for a heartbeat, a probe or a read.
    /// Otherwise the follower replies only once the entries are on its disk, and does not reply to
    /// a request that carries only a new commit index.
    pub(super) fn needs_heartbeat_ack(&self, leader: &Leader, to: ServerId) -> bool {
        let progress = &leader.progress[&to];
        progress.ack_due
            || progress.mode == (Mode::Probe { sent: false })
            || self.reads_need_ack(leader, to)
    }

    /// [L3] Updates `next_index` and `match_index` from a follower's reply.
    ///
    /// The reply states the follower's match index instead of a bare `success`. The leader need not
    /// know which request is being answered, so delayed and duplicate replies are harmless.
    ///
    /// What was sent proves nothing, because it may be lost or not yet on the follower's disk. A
    /// leader that counted it could commit an entry that no majority has.
    pub(super) fn handle_append_entries_reply(
        &mut self,
        from: ServerId,
        reply: &AppendEntriesReply,
    ) {
        assert_eq!(reply.term, self.current_term, "step drops stale replies");
        let Role::Leader(leader) = &mut self.role else { return };
        leader.record_heartbeat_ack(from, reply.heartbeat_seq);
        let Some(progress) = leader.progress.get_mut(&from) else { return };
        assert!(
            reply.match_index <= self.log.last_index(),
            "Log Matching: {from} acknowledges entries that its leader does not have"
        );
        progress.heard_ago_ticks = 0;
        // Mutant: `match-from-next-index`
        progress.matched(reply.match_index);
        if progress.match_index >= self.commit_index {
            progress.snapshots_in_a_row = 0;
        }
        // The log may have been compacted past a snapshot while the follower was installing it.
        let next_is_compacted = progress.next_index <= self.log.base().index;
        if let Some(mismatch) = reply.mismatch {
            self.back_up(from, mismatch);
        }
        if next_is_compacted {
            self.send_snapshots_where_needed();
        }
        self.advance_commit_index(); // [L4]
        self.confirm_reads();
    }

    /// [L3] Lowers `next_index` after a failed consistency check, a whole term at a time (§5.3).
    ///
    /// Stale rejections are ignored. A rejection at or below `match_index` predates the reply that
    /// reported the match. A rejection at or above `next_index` predates the last decrease of
    /// `next_index`, and its hint could move `next_index` forward, past entries that the follower
    /// does not have.
    ///
    /// Suppose the leader's entries have the terms 1 1 3 3 3, and the follower's have 1 1 2 2. With
    /// `next_index` at 6, the follower rejects `prev` 5@T3, and its hint is 4@T2. The leader's
    /// entries 3 and 4 have a later term than the hint, so they cannot match, and `next_index`
    /// becomes 3. A duplicate of the rejection is then stale, because 5 is above `next_index`.
    fn back_up(&mut self, follower: ServerId, mismatch: Mismatch) {
        let Mismatch { prev_index: prev, hint } = mismatch;
        self.detect_lost_entries(follower, prev); // ext::lost_log
        let Some(progress) = self.progress(follower) else { return };
        let is_stale = prev <= progress.match_index || prev >= progress.next_index;
        // Mutant: `stale-refusals-obeyed`
        if is_stale || progress.is_sending_snapshot() {
            return;
        }
        let last_possible_match = self.log.last_not_after(hint).index.min(hint.index);
        let next = last_possible_match.next().min(prev).max(progress.match_index.next());
        // ext::lost_log
        if self.is_beyond_log_and_snapshot(next) {
            return self.request_snapshot_for_lost_log(); // ext::lost_log
        }
        let Some(progress) = self.progress_mut(follower) else { return };
        progress.probe(next);
        self.record(Event::Mismatched { follower, prev, next });
        self.send_snapshots_where_needed();
    }

    /// `None` unless this server is the leader and replicates to `follower`.
    pub(crate) fn progress(&self, follower: ServerId) -> Option<&Progress> {
        let Role::Leader(leader) = &self.role else { return None };
        leader.progress.get(&follower)
    }

    pub(super) fn progress_mut(&mut self, follower: ServerId) -> Option<&mut Progress> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.progress.get_mut(&follower)
    }

    pub(super) fn not_leader(&self) -> Refused {
        Refused::NotLeader { hint: self.leader() }
    }
}
