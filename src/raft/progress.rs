//! The leader's view of one follower (Figure 2: `nextIndex[]`, `matchIndex[]`), and flow control.
//!
//! ```text
//!          logs match                 next entry is compacted
//! Probe ───────────────▶ Stream ───────────────────────────▶ Snapshot
//!       ◀───────────────        ◀───────────────────────────
//!    rejection, reconnect             snapshot is installed
//! ```
//!
//! The leader first *probes* with one empty AppendEntries at a time, to find where the logs match.
//! Then it *streams*: it pipelines entries without waiting for acknowledgements, as long as those
//! in flight fit into a window. A follower in either mode that needs a compacted entry is sent a
//! *snapshot* (§7).
//!
//! Only `match_index` matters for safety. `next_index` is a guess above it, and a wrong guess costs
//! a round trip. `Progress::check_fields` states how the other fields relate to these two.

use std::collections::VecDeque;

use super::message::{AppendEntries, HeartbeatSeq};
pub use super::snapshot::SnapshotTransfer;
use super::types::{Entry, Index, SnapshotId};

/// The leader's view of one follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Progress {
    /// The next entry to send (Figure 2). It advances when entries are sent, not when they are
    /// acknowledged, so that several messages can be in flight.
    pub next_index: Index,
    /// The highest entry that the follower has acknowledged as matching and on disk (Figure 2). The
    /// leader commits by counting these. It decreases only if the follower loses data
    /// (`ext::lost_log`).
    pub match_index: Index,
    /// Decides what the follower is sent. Entries go out only once the logs are known to match,
    /// because the follower would reject them otherwise.
    pub mode: Mode,
    /// Snapshots sent since the follower last had all committed entries. While this is above 0,
    /// compaction keeps the entries that the follower needs next, up to a limit, so that it does
    /// not need one snapshot after another.
    pub snapshots_in_a_row: u32,
    /// Ticks since the last contact, which is usually the follower's last reply. A leader steps
    /// down if it has lost contact with a majority (`ext::check_quorum`). A new leader assumes that
    /// all followers are alive.
    pub heard_ago_ticks: u32,
    /// A heartbeat is due, to restart the follower's election timer. Any AppendEntries serves as a
    /// heartbeat, and clears this flag.
    pub beat_due: bool,
    /// The next AppendEntries must request a heartbeat ack. Without acks, the leader could not tell
    /// an idle follower from a dead follower.
    pub ack_due: bool,
    /// The last heartbeat sequence number sent. A read that waits for no higher number needs no
    /// further message. Going back to probing resets it to the last number acknowledged, because
    /// later messages may be lost.
    pub sent_seq: HeartbeatSeq,
    /// The highest heartbeat sequence number that the follower has acknowledged. The follower
    /// counts towards the majority of every read that waits for this number or a lower number.
    pub acked_seq: HeartbeatSeq,
    /// How many other followers acknowledged that number first. It ranks the followers by speed, so
    /// that reads can contact only the fastest (`ext::read_fanout`).
    pub acked_after: usize,
    /// The commit index that the follower has if the last message arrived. Only a higher commit
    /// index is worth a message of its own (`ext::commit_notice`).
    pub commit_sent: Index,
    /// The last fully replicated index sent, so that heartbeats do not repeat the same notice
    /// (`snapshot::early_compaction`).
    pub fully_replicated_sent: Index,
    /// The follower's clients wait for the entries up to here to commit. Until `commit_sent`
    /// reaches this index, neither entries nor commit notices wait for a tick (`ext::thrifty`,
    /// `ext::commit_notice`).
    pub commit_awaited: Index,
    /// A commit notice may be sent although no client waits for it. Each tick allows one such
    /// notice, because a notice after every commit would double the messages
    /// (`ext::commit_notice`).
    pub may_tell_commit: bool,
    /// No entries have been sent in this tick, so the next entries are not deferred. That limits
    /// the delay of deferred entries to one tick (`ext::thrifty`).
    pub may_get_entries: bool,
    /// The last index and the size of each unacknowledged message with entries, oldest first. An
    /// acknowledgement names only an index, and this queue says how much of the window it frees.
    in_flight: VecDeque<(Index, usize)>,
    /// The sum of those sizes. The window limits it, so that a slow follower is not sent more than
    /// it can hold in memory.
    in_flight_bytes: usize,
}

/// How a follower is being replicated to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Searching for the last entry that both logs share, one empty message at a time.
    Probe {
        /// A probe is in flight. The next heartbeat repeats it.
        sent: bool,
    },
    /// Pipelining entries within the window.
    Stream,
    /// Sending a snapshot. `next_index` is the first entry after it.
    Snapshot(SnapshotTransfer),
}

impl Progress {
    /// A follower about which nothing is known yet. The first probe is due at once.
    pub fn new(next_index: Index) -> Progress {
        Progress {
            next_index,
            match_index: Index::ZERO,
            mode: Mode::Probe { sent: false },
            snapshots_in_a_row: 0,
            heard_ago_ticks: 0,
            beat_due: true,
            ack_due: true,
            sent_seq: HeartbeatSeq::NONE,
            acked_seq: HeartbeatSeq::NONE,
            acked_after: 0,
            commit_sent: Index::ZERO,
            fully_replicated_sent: Index::ZERO,
            commit_awaited: Index::ZERO,
            may_tell_commit: true,
            may_get_entries: true,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
        }
    }

    pub(super) fn is_probing(&self) -> bool {
        matches!(self.mode, Mode::Probe { .. })
    }

    pub(super) fn is_sending_snapshot(&self) -> bool {
        matches!(self.mode, Mode::Snapshot(_))
    }

    pub(super) fn has_unsent_entries(&self, last_index: Index) -> bool {
        self.mode == Mode::Stream && self.next_index <= last_index
    }

    /// Bytes of entries that were sent and are not yet acknowledged.
    pub fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes
    }

    /// The free part of the window; `None` if the next entry, of `entry_bytes`, does not fit. An
    /// empty window admits an entry of any size, or a large one could never be sent.
    pub fn window_bytes_left(&self, entry_bytes: usize, window_bytes_max: usize) -> Option<usize> {
        let bytes_left = window_bytes_max.saturating_sub(self.in_flight_bytes);
        let fits = self.in_flight.is_empty() || entry_bytes <= bytes_left;
        (self.mode == Mode::Stream && fits).then_some(bytes_left)
    }

    /// Schedules a heartbeat. It also repeats a probe or a query for a snapshot's progress, in case
    /// that was lost.
    pub fn heartbeat(&mut self, needs_ack: bool) {
        self.beat_due = true;
        self.ack_due |= needs_ack;
        match &mut self.mode {
            Mode::Probe { sent } => *sent = false,
            Mode::Snapshot(transfer) => transfer.ask = true,
            Mode::Stream => {}
        }
    }

    /// Records everything that an outgoing AppendEntries carries.
    pub(super) fn request_sent(&mut self, request: &AppendEntries) {
        let last_new_index = request.last_new_index();
        if !request.entries.is_empty() {
            self.sent(last_new_index, request.entries.iter().map(Entry::bytes).sum());
        } else if request.heartbeat_seq == HeartbeatSeq::NONE {
            self.may_tell_commit = false;
        }
        // The follower commits nothing beyond the last entry of the request [AE5].
        self.message_sent(request.leader_commit.min(last_new_index), request.heartbeat_seq);
    }

    /// Records that the entries from `next_index` to `last` were sent.
    pub fn sent(&mut self, last: Index, bytes: usize) {
        assert!(self.mode == Mode::Stream, "entries are sent only after a successful probe");
        assert!(last >= self.next_index, "sent entries start at next_index");
        self.next_index = last.next();
        self.may_get_entries = false;
        self.in_flight.push_back((last, bytes));
        self.in_flight_bytes += bytes;
    }

    /// Records that a message with this commit index and heartbeat sequence number was sent.
    pub fn message_sent(&mut self, commit_index: Index, seq: HeartbeatSeq) {
        self.commit_sent = commit_index;
        self.beat_due = false;
        if seq != HeartbeatSeq::NONE {
            self.sent_seq = seq;
            self.ack_due = false;
            if let Mode::Probe { sent } = &mut self.mode {
                *sent = true;
            }
        }
    }

    /// Records an acknowledgement. Replies can be reordered, so a lower index changes nothing.
    ///
    /// A probe succeeds only when the acknowledgement reaches the probed entry. If the follower has
    /// that entry in memory but not yet on disk, probing continues.
    pub fn matched(&mut self, match_index: Index) {
        if match_index.next() >= self.next_index {
            self.mode = Mode::Stream;
        }
        self.match_index = self.match_index.max(match_index);
        self.next_index = self.next_index.max(self.match_index.next());
        // Heartbeat acks do not wait for the follower's disk. If they freed the window, the leader
        // would keep sending to a follower whose disk hangs, until that follower's memory is full.
        // Mutant: `heartbeat-ack-frees-window`
        while let Some(&(last, bytes)) = self.in_flight.front()
            && last <= match_index
        {
            self.in_flight.pop_front();
            self.in_flight_bytes -= bytes;
        }
    }

    /// Goes back to probing at `next_index`.
    pub fn probe(&mut self, next_index: Index) {
        assert!(next_index > self.match_index, "a probe stays above match_index");
        assert!(next_index <= self.next_index, "a probe goes back, never forward");
        self.reset(next_index, Mode::Probe { sent: false });
        // Mutant: `commit-notice-not-resent`
        self.assume_notices_lost();
    }

    /// Probes at a later `next_index`, because the entries before it were compacted. The follower
    /// may have more than the leader knows, in which case it needs no snapshot.
    pub fn probe_forward(&mut self, next_index: Index) {
        assert!(next_index > self.next_index, "a probe moves forward only past compacted entries");
        self.reset(next_index, Mode::Probe { sent: false });
    }

    /// Starts sending a snapshot, to be followed by the entries after it.
    pub fn send_snapshot(&mut self, snapshot: SnapshotId, total_bytes: u64) {
        assert!(snapshot.last.index > self.match_index, "a snapshot sent is beyond match_index");
        let transfer = SnapshotTransfer::new(snapshot, total_bytes);
        self.reset(snapshot.last.index.next(), Mode::Snapshot(transfer));
        self.snapshots_in_a_row = self.snapshots_in_a_row.saturating_add(1);
    }

    /// Changes the mode and empties the window. Entries in flight are either lost or acknowledged
    /// later, and `matched` copes with both.
    fn reset(&mut self, next_index: Index, mode: Mode) {
        self.next_index = next_index;
        self.mode = mode;
        self.in_flight.clear();
        self.in_flight_bytes = 0;
    }

    /// Marks the commit index and the other notices as unsent. The probe cannot be relied on to
    /// repeat them, because a delayed acknowledgement can end probing before the probe is sent.
    fn assume_notices_lost(&mut self) {
        self.commit_sent = Index::ZERO;
        self.fully_replicated_sent = Index::ZERO;
        self.sent_seq = self.acked_seq;
    }

    /// Panics if the fields contradict each other. Only the simulator and the tests call it.
    pub(crate) fn check_fields(&self) {
        let mut last_sent = self.match_index;
        for &(last, _) in &self.in_flight {
            assert!(last > last_sent, "the entries in flight follow match_index, in log order");
            last_sent = last;
        }
        if !self.in_flight.is_empty() {
            assert_eq!(self.mode, Mode::Stream, "entries are in flight only while streaming");
            assert_eq!(last_sent.next(), self.next_index, "next_index follows the last entry sent");
        }
        let bytes: usize = self.in_flight.iter().map(|(_, bytes)| bytes).sum();
        assert_eq!(bytes, self.in_flight_bytes, "the window counts exactly what is in flight");
        let Mode::Snapshot(transfer) = &self.mode else { return };
        let last = transfer.snapshot.last.index;
        assert!(last > self.match_index, "a snapshot sent is beyond match_index");
        assert_eq!(last.next(), self.next_index, "next_index follows the snapshot being sent");
        assert!(transfer.stored_bytes <= transfer.sent_bytes, "stored bytes are not sent again");
        assert!(transfer.sent_bytes <= transfer.total_bytes, "a chunk lies within its snapshot");
    }
}
