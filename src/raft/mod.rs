//! The Raft consensus protocol, as a pure state machine.
//!
//! Raft keeps the same log of commands on every server of a cluster. The servers elect a *leader*
//! for a numbered *term*. The leader appends commands to its log and replicates them to the
//! *followers*. Once a majority has stored an entry of the leader's term, the entry is *committed*:
//! every later leader will have it, so every server can apply it to its state machine. The cluster
//! makes progress as long as a majority of its servers are up and can communicate.
//!
//! [`Raft`] is the protocol's state and logic for one server. It has no clock, socket, disk, thread
//! or lock. The caller reports what happened (`tick`, `step`, `propose`, `persisted`) and then
//! takes the work that results (`take_write`, `take_messages`, `take_applies`). The code that
//! serves traffic can therefore also be cloned, hashed, replayed, simulated and model-checked.
//!
//! # Reading order
//!
//! | file | paper | subject |
//! |---|---|---|
//! | `mod` | Figure 2, §5.1 | a server's state; the rules for terms |
//! | `types`, `message` | Figure 2 | terms, indexes and entries; the RPCs |
//! | `election`, `timer`, `quorum` | §5.2 | role changes; randomized timeouts; majorities |
//! | `request_vote` | §5.2, §5.4.1 | RequestVote and the election restriction |
//! | `log` | §5.3 | the log in memory |
//! | `replication`, `progress` | §5.3 | AppendEntries at the leader |
//! | `append_entries` | §5.3 | AppendEntries at the follower |
//! | `commit` | §5.4.2 | the commit rule |
//! | `durability`, `replies` | Figure 2 | what must be on disk before a reply is sent |
//! | `membership` | §6 | adding and removing servers |
//! | `snapshot/` | §7 | log compaction and InstallSnapshot |
//! | `read_index` | §8 | linearizable reads |
//! | `ext/` | | extensions and optimizations, one per file; skip them on a first reading |
//! | `interface`, `inspect/` | | options and outputs; events, status and invariant checks |
//!
//! `src/docs/internals/raft-notes.md` lists every departure from the paper with its reason.
//!
//! # The path of one entry
//!
//! 1. `propose` appends the entry to the leader's log [L2].
//! 2. `take_write` passes it to the leader's disk while `take_messages` sends it out [L3].
//! 3. A follower's `step` checks and appends it [AE2]–[AE4]. Once it is on that follower's disk
//!    (`persisted`), the follower's `take_messages` returns the acknowledgement.
//! 4. When the entry is on a majority of disks, the leader commits it [L4] and `take_applies`
//!    passes it to the state machine [ALL1].
//! 5. The next AppendEntries carries the new commit index, and the followers apply it too [AE5].
//!
//! # Citations
//!
//! `§5.4.2` and `Figure 8` refer to the extended Raft paper, `diss. §6.4` to Ongaro's dissertation.
//! `[AE3]` is the third rule for the receiver of AppendEntries in Figure 2. Likewise `RV` stands
//! for RequestVote, `IS` for InstallSnapshot (Figure 13), and `ALL`, `F`, `C` and `L` for the rules
//! for all servers, followers, candidates and leaders. `(S23)` is a row of `tests/scenarios.md`.
//!
//! A *mutant* is a deliberate bug that breaks one guard, and most guards name theirs in a comment.
//! `raft-server lab run NAME` searches for a run in which the bug does harm. The course's exercises
//! leave the names out.

pub mod durability;
pub mod interface;
pub mod log;
pub mod membership;
pub mod message;
pub mod progress;
pub mod quorum;
pub mod read_index;
pub mod types;

mod append_entries;
mod commit;
mod election;
mod ext;
mod inspect;
mod replication;
mod replies;
mod request_vote;
mod snapshot;
pub(crate) mod timer;

use std::collections::{BTreeMap, VecDeque};

pub use self::election::{Candidate, Follower};
pub use self::ext::pre_vote::PreCandidate;
pub use self::ext::stalled_disk::DISK_STALL_TIMEOUTS;
pub use self::inspect::event;
pub use self::inspect::status::{PeerStatus, RoleName, Status};
pub use self::interface::{Apply, ConnectionId, Options, Recovered, Refused, SnapshotOptions};
pub use self::read_index::{ReadId, ReadOutcome};
pub use self::replication::Leader;
pub use self::replies::{PendingReplies, PendingSnapshotReply};
pub use self::snapshot::{SnapshotTransferId, SnapshotWork, Snapshots};
pub use self::timer::ElectionTimer;

use self::durability::Durable;
use self::event::Event;
use self::ext::disk_full::DiskSpace;
use self::ext::thrifty::CommitRate;
use self::inspect::invariants::LastChecked;
use self::log::Log;
use self::message::Message;
use self::quorum::Membership;
use self::timer::Rng;
use self::types::{HardState, Index, ServerId, Term, Timestamp};

/// Far more events than one input causes, so a caller that takes them after each input loses none.
const EVENTS_MAX: usize = 1024;

/// One server's Raft state: the "State" box of Figure 2, followed by what the paper leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Raft {
    id: ServerId,
    options: Options,

    // Persistent state on all servers (Figure 2). `durable` tracks how much of it is on disk.
    /// The latest term this server has seen. Never decreases.
    current_term: Term,
    /// The candidate that received this server's vote in `current_term`, if any.
    voted_for: Option<ServerId>,
    log: Log,

    // Volatile state on all servers (Figure 2).
    /// The highest entry known to be committed. Never decreases.
    commit_index: Index,
    /// The highest entry passed to the state machine, which may still be working on it.
    last_applied: Index,
    /// Includes the volatile state on leaders (Figure 2).
    role: Role,
    timer: ElectionTimer,
    rng: Rng,

    // Replies wait for the disk, so a server has to remember what it still has to answer. The three
    // fields after `durable` are reset in every term. If the leader has sent entries 1 to 9, the
    // disk holds 1 to 7, and 1 to 5 are acknowledged, then `verified_index` is 9, `acked_index` is
    // 5, and the next acknowledgement says 7.
    durable: Durable,
    /// The log is known to match that of this term's leader up to here.
    verified_index: Index,
    /// The highest match index sent to this term's leader. A reconnect resets it to force a resend.
    acked_index: Index,
    pending_replies: BTreeMap<ServerId, PendingReplies>,
    /// A follower's limit on the bytes of unapplied entries (`ext::backpressure`). It is computed
    /// once, at the start, because later options may space the snapshots far apart, which would
    /// raise this limit.
    apply_lag_bytes_max: u64,

    // Snapshots (§7) and reads (§8).
    snapshots: Snapshots,
    /// Finished reads of this server, waiting for `take_applies`.
    local_reads: VecDeque<ReadOutcome>,
    /// Finished reads of other servers, waiting for `take_remote_read`.
    remote_reads: VecDeque<ReadOutcome>,

    // Extensions (`ext`).
    /// The newest inbound connection of each peer; `None` once it has closed.
    connections: BTreeMap<ServerId, Option<ConnectionId>>,
    disk_space: DiskSpace,
    commit_rate: CommitRate,
    /// The timestamp for the next entry that this server appends as leader.
    log_time: Timestamp,

    // For observers (`inspect`).
    /// The highest commit index received from a leader. It can be beyond the end of the log.
    leader_commit: Index,
    events: VecDeque<Event>,
    last_checked: LastChecked,
}

/// A server's role in its term (Figure 4), with the state that only this role has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Responds to candidates and leaders.
    Follower(Follower),
    /// Checks whether it could win an election (diss. §9.6). It has no leader and may still vote.
    PreCandidate(PreCandidate),
    /// Requests votes.
    Candidate(Candidate),
    /// Won the election of its term.
    Leader(Leader),
}

impl Raft {
    /// Starts a server as a follower, with the state recovered from its disk.
    ///
    /// `membership` is the one in the recovered snapshot, or else the cluster's initial one. `seed`
    /// determines all election timeouts.
    pub fn new(
        id: ServerId,
        membership: Membership,
        options: Options,
        recovered: Recovered,
        seed: u64,
    ) -> Raft {
        assert!(options.heartbeat_ticks >= 1, "the heartbeat interval is at least one tick");
        assert!(
            options.heartbeat_ticks < options.election_min_ticks,
            "§5.6: the heartbeat interval is shorter than the election timeout"
        );
        assert!(
            options.election_min_ticks < options.election_max_ticks,
            "§5.2: election timeouts are drawn from a range"
        );
        // A recovered entry may be uncommitted. If its membership replaced the snapshot's, a
        // truncation would have no membership to fall back to.
        // Mutant: `restart-commits-members`
        let log = Log::new(recovered.snapshot, membership, recovered.entries);
        let HardState { current_term, voted_for } = recovered.hard_state;
        assert!(log.last().term <= current_term, "no entry is newer than the recovered term");
        let mut rng = Rng::new(seed);
        Raft {
            id,
            current_term,
            voted_for,
            commit_index: log.base().index,
            last_applied: log.base().index,
            role: Role::Follower(Follower::default()),
            timer: ElectionTimer::at_start(log.membership(), &options, &mut rng),
            rng,
            durable: Durable::recovered(recovered.hard_state, log.last_index()),
            verified_index: Index::ZERO,
            acked_index: Index::ZERO,
            apply_lag_bytes_max: options.snapshots.log_bytes_max.saturating_mul(2),
            pending_replies: BTreeMap::new(),
            snapshots: Snapshots::recovered(id, &log, recovered.snapshot, recovered.snapshot_bytes),
            local_reads: VecDeque::new(),
            remote_reads: VecDeque::new(),
            connections: BTreeMap::new(),
            disk_space: DiskSpace::UNLIMITED,
            commit_rate: CommitRate::default(),
            log_time: Timestamp::default(),
            leader_commit: Index::ZERO,
            events: VecDeque::new(),
            last_checked: LastChecked::default(),
            log,
            options,
        }
    }

    /// Advances time by one tick.
    pub fn tick(&mut self) {
        self.tick_extensions(); // ext::*
        self.tick_snapshots();
        match self.role {
            Role::Leader(_) => self.tick_leader(), // [L1]
            _ => self.tick_election(),             // [F2] [C4]
        }
        self.check_invariants();
    }

    /// Handles a message from another server. It must have passed `Message::check_shape`.
    ///
    /// The rules for terms (§5.1) are all applied here, so the handlers only assert them:
    ///
    /// - A higher term makes this server a follower in that term [ALL2].
    /// - A request from a lower term is rejected, so that its sender learns the current term.
    /// - Any other message from a lower term is dropped.
    ///
    /// Pre-votes (`ext::pre_vote`) and disruptive candidates (`ext::sticky_leader`) are exceptions.
    pub fn step(&mut self, from: ServerId, message: Message) {
        assert_eq!(message.check_shape(), Ok(()), "the caller rejects malformed messages");
        // ext::connections
        if from == self.id || !self.knows(from) {
            return self.record(Event::IgnoredStranger { from });
        }
        let term = message.term();
        if term > self.current_term {
            match &message {
                // These two carry the term of an election that may never be held. A server that
                // adopted it would depose its leader, which is what the pre-vote is to prevent.
                // Mutant: `pre-vote-moves-term`
                Message::PreVote(_) => {}
                Message::PreVoteReply(reply) if reply.granted => {}
                // ext::sticky_leader
                // Mutant: `vote-while-leader-heard`
                Message::RequestVote(_) if self.has_live_leader() => {
                    return self.ignore_candidate(from, term); // §6, ext::sticky_leader
                }
                // Otherwise a deposed leader would ignore its successor.
                // Mutant: `higher-term-ignored`
                _ => self.become_follower(term), // [ALL2]
            }
        }
        let is_stale = term < self.current_term;
        match message {
            Message::PreVote(request) => self.handle_pre_vote(from, &request), // ext::pre_vote
            // ext::pre_vote
            Message::PreVoteReply(reply) => self.handle_pre_vote_reply(from, &reply),
            Message::RequestVote(_)
            | Message::TransferVote(_)
            | Message::AppendEntries(_)
            | Message::InstallSnapshot(_)
                if is_stale =>
            {
                // If a deposed leader were obeyed, it could overwrite committed entries. If it were
                // ignored, it might never learn the current term.
                // Mutant: `stale-requests-ignored`
                self.reject_stale_request(from, &message); // [AE1] [RV1] [IS1]
            }
            // An old vote could elect a second leader in this term, and an old acknowledgement
            // could commit an entry that the follower does not have.
            // Mutant: `stale-replies-accepted`
            _ if is_stale => {}
            Message::RequestVote(request) | Message::TransferVote(request) => {
                self.handle_request_vote(from, &request);
            }
            Message::RequestVoteReply(reply) => self.handle_request_vote_reply(from, &reply),
            Message::AppendEntries(request) => self.handle_append_entries(from, request),
            Message::AppendEntriesReply(reply) => self.handle_append_entries_reply(from, &reply),
            Message::InstallSnapshot(request) => self.handle_install_snapshot(from, request),
            Message::InstallSnapshotReply(reply) => {
                self.handle_install_snapshot_reply(from, &reply);
            }
            // ext::transfer
            Message::TimeoutNow(request) => self.handle_timeout_now(from, &request),
            Message::FullyReplicated(notice) => self.handle_fully_replicated(&notice),
        }
        self.check_invariants();
    }

    /// Whether `take_messages(to)` would return anything.
    pub fn has_messages(&self, to: ServerId) -> bool {
        let has_requests = match self.role {
            Role::Follower(_) => false,
            Role::PreCandidate(_) => self.has_pre_vote_request(to), // ext::pre_vote
            Role::Candidate(_) => self.has_vote_request(to),
            Role::Leader(_) => {
                self.has_append_entries(to)
                    || self.has_timeout_now(to) // ext::transfer
                    || self.has_snapshot_chunk(to)
            }
        };
        has_requests || self.has_replies(to)
    }

    /// Builds the messages that are due to a peer. Call it until it returns none, because the size
    /// of one AppendEntries is bounded.
    pub fn take_messages(&mut self, to: ServerId) -> Vec<Message> {
        let mut messages = self.take_replies(to);
        match self.role {
            Role::Follower(_) => {}
            // ext::pre_vote
            Role::PreCandidate(_) => messages.extend(self.take_pre_vote_request(to)),
            Role::Candidate(_) => messages.extend(self.take_vote_request(to)),
            Role::Leader(_) => {
                // This notice accompanies a heartbeat, so it must be taken while the heartbeat is
                // still due.
                messages.extend(self.take_fully_replicated(to).map(Message::FullyReplicated));
                messages.extend(self.take_append_entries(to).map(Message::AppendEntries));
                // ext::transfer
                messages.extend(self.take_timeout_now(to).map(Message::TimeoutNow));
                messages.extend(self.take_snapshot_chunk(to).map(Message::InstallSnapshot));
            }
        }
        messages
    }

    /// Whether `take_applies` would return anything.
    pub fn has_applies(&self) -> bool {
        self.last_applied < self.commit_index
            || self.has_local_read()
            || self.snapshots.to_restore.is_some()
            || self.snapshot_is_due()
    }

    /// Takes work for the state machine, in the order in which it must be done: a snapshot to
    /// restore, committed entries, the reads that waited for them, and a snapshot to create.
    ///
    /// The entries total at most `bytes_max`, except that a single entry can be of any size.
    pub fn take_applies(&mut self, bytes_max: usize) -> Vec<Apply> {
        let mut applies = Vec::from_iter(self.snapshots.to_restore.take().map(Apply::Restore));
        let entries = self.take_committed_entries(bytes_max); // [ALL1]
        self.snapshots.note_applied(&entries);
        applies.extend(entries.into_iter().map(Apply::Entry));
        while let Some(read) = self.take_local_read() {
            applies.push(Apply::Read(read));
        }
        if self.snapshot_is_due() {
            applies.push(Apply::Freeze(self.start_snapshot()));
        }
        self.check_invariants();
        applies
    }

    /// Whether `take_events` would return anything.
    pub fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Takes the events recorded since the last call, for logs and traces. Calling this is
    /// optional, because only the newest 1024 events are kept.
    pub fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events).into()
    }

    fn record(&mut self, event: Event) {
        if self.events.len() == EVENTS_MAX {
            self.events.pop_front();
        }
        self.events.push_back(event);
    }
}
