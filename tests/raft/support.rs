//! Helpers for testing one `Raft` value: builders for servers and messages, a disk and a clock.
//!
//! A log is written as pairs `(index, term)`, so `&[(1, 1), (2, 1)]` is two entries of term 1.

#![allow(dead_code)] // each test file uses a subset

use std::ops::{Deref, DerefMut};

use raft_server::raft::event::Event;
use raft_server::raft::message::{
    AppendEntries, AppendEntriesReply, HeartbeatSeq, InstallSnapshot, InstallSnapshotReply,
    Message, Mismatch, PreVoteReply, RequestVote, RequestVoteReply, TimeoutNow,
};
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::{
    Bytes, Command, Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term,
    Timestamp,
};
use raft_server::raft::{
    Apply, Options, Raft, Recovered, RoleName, SnapshotOptions, SnapshotTransferId, SnapshotWork,
};

/// The three servers of most tests. By convention the first one is the leader.
pub const N1: ServerId = ServerId(1);
pub const N2: ServerId = ServerId(2);
pub const N3: ServerId = ServerId(3);
/// The leader when the server under test follows.
pub const LEADER: ServerId = N1;

pub fn term(number: u64) -> Term {
    Term(number)
}

pub fn index(number: u64) -> Index {
    Index(number)
}

/// The id of the entry at `index` with `term`.
pub fn at(index: u64, term: u64) -> EntryId {
    EntryId::new(Term(term), Index(index))
}

pub fn command(text: &str) -> Command {
    Command::from(text.as_bytes())
}

/// An entry whose command is made from its id, so that two entries with one id are equal.
pub fn entry(id: EntryId) -> Entry {
    let payload = Payload::Command(command(&format!("{id}")));
    Entry { id, timestamp: Timestamp::default(), payload }
}

fn entries(ids: &[(u64, u64)]) -> Vec<Entry> {
    ids.iter().map(|&(index, term)| entry(at(index, term))).collect()
}

/// A heartbeat every 2 ticks, and election timeouts of 10 to 20 ticks.
pub fn options() -> Options {
    Options {
        heartbeat_ticks: 2,
        election_min_ticks: 10,
        election_max_ticks: 20,
        append_bytes_max: 1000,
        window_bytes_max: 1000,
        quick_commits: u32::MAX,
        backlog_bytes_max: 10_000,
        snapshots: SnapshotOptions::NEVER,
    }
}

/// The server under test. It dereferences to its `Raft`.
#[derive(Clone, Debug)]
pub struct Server {
    raft: Raft,
    id: ServerId,
    servers: u32,
    options: Options,
    recovered: Recovered,
}

/// Server `id` of a cluster of three, as it comes up with an empty disk.
pub fn server(id: u32) -> Server {
    let id = ServerId(id);
    let options = options();
    let recovered = Recovered::default();
    let membership = Membership::new((1..=3).map(ServerId));
    let raft = Raft::new(id, membership, options.clone(), recovered.clone(), 7);
    Server { raft, id, servers: 3, options, recovered }
}

impl Deref for Server {
    type Target = Raft;
    fn deref(&self) -> &Raft {
        &self.raft
    }
}

impl DerefMut for Server {
    fn deref_mut(&mut self) -> &mut Raft {
        &mut self.raft
    }
}

// ---- Given: a server in some state. ----

impl Server {
    fn restarted(mut self) -> Server {
        let membership = match self.servers {
            0 => Membership::default(),
            servers => Membership::new((1..=servers).map(ServerId)),
        };
        let options = self.options.clone();
        let recovered = self.recovered.clone();
        self.raft = Raft::new(self.id, membership, options, recovered, 7);
        self
    }

    /// In a cluster of this size; 0 for a server that is waiting to be added.
    pub fn of(mut self, servers: u32) -> Server {
        self.servers = servers;
        self.restarted()
    }

    /// With this log on its disk, in the term of its last entry unless it is in a later one.
    pub fn with_log(mut self, ids: &[(u64, u64)]) -> Server {
        self.recovered.entries = entries(ids);
        let last = self.recovered.entries.last().map_or(Term::ZERO, |entry| entry.id.term);
        let current = &mut self.recovered.hard_state.current_term;
        *current = (*current).max(last);
        self.restarted()
    }

    /// With a snapshot of this length on its disk that ends at `index` of `term`; the log given by
    /// `with_log` follows it.
    pub fn with_snapshot(mut self, index: u64, term: u64, bytes: u64) -> Server {
        self.recovered.snapshot = snapshot(index, term);
        self.recovered.snapshot_bytes = bytes;
        let current = &mut self.recovered.hard_state.current_term;
        *current = (*current).max(Term(term));
        self.restarted()
    }

    /// In this term, without having voted in it.
    pub fn in_term(mut self, number: u64) -> Server {
        self.recovered.hard_state = HardState { current_term: Term(number), voted_for: None };
        self.restarted()
    }

    /// With other timings or bounds.
    pub fn with_options(mut self, change: impl FnOnce(&mut Options)) -> Server {
        change(&mut self.options);
        self.restarted()
    }

    /// After its election timeout, requesting pre-votes.
    pub fn pre_candidate(mut self) -> Server {
        self.tick_until(RoleName::PreCandidate);
        self
    }

    /// After a majority would vote for it: it votes for itself, and that vote is not on disk yet.
    pub fn candidate(mut self) -> Server {
        self.tick_until(RoleName::PreCandidate);
        let next_term = self.current_term().next();
        for peer in self.majority_of_peers() {
            self.step(peer, pre_vote_granted(next_term));
        }
        assert_eq!(self.status().role, RoleName::Candidate);
        self
    }

    /// After winning the next term's election. The no-op is in its log, and neither synced nor
    /// sent.
    pub fn leader(self) -> Server {
        let mut server = self.candidate();
        server.sync();
        let current = server.current_term();
        for peer in server.majority_of_peers() {
            server.step(peer, vote(current));
        }
        assert_eq!(server.status().role, RoleName::Leader);
        server.take_events();
        server
    }

    /// Like `leader`, with the whole log synced, committed and replicated to all followers.
    pub fn steady_leader(self) -> Server {
        let mut server = self.leader();
        server.sync();
        let current = server.current_term();
        let last = server.status().last_index;
        for peer in server.peers() {
            server.sent(peer); // the probe
            server.step(peer, reply(current).matching(last.0));
        }
        server.send_all(); // the no-op and the commit index
        assert_eq!(server.status().commit_index, last);
        server.take_applies(usize::MAX);
        server.take_events();
        server
    }

    fn majority_of_peers(&self) -> Vec<ServerId> {
        self.peers().into_iter().take(self.servers as usize / 2).collect()
    }

    fn peers(&self) -> Vec<ServerId> {
        self.membership().peers_of(self.id).collect()
    }
}

// ---- When: something happens to it. ----

impl Server {
    /// A snapshot has been installed; the membership is as before.
    pub fn snapshot_installed(
        &mut self,
        transfer: SnapshotTransferId,
        snapshot: SnapshotId,
        bytes: u64,
    ) -> bool {
        let members = Membership::new((1..=self.servers).map(ServerId));
        self.raft.snapshot_installed(transfer, snapshot, members, bytes)
    }

    /// Delivers a message, which must be well-formed.
    pub fn step(&mut self, from: ServerId, message: impl Into<Message>) {
        let message = message.into();
        assert_eq!(message.check_shape(), Ok(()), "the message is well-formed");
        self.raft.step(from, message);
    }

    /// Syncs all pending writes.
    pub fn sync(&mut self) {
        while let Some(write) = self.raft.take_write(usize::MAX) {
            self.raft.persisted(write.ticket);
        }
    }

    pub fn ticks(&mut self, count: u32) {
        (0..count).for_each(|_| self.raft.tick());
    }

    /// Ticks until the server has this role; fails if that takes more than two of the longest
    /// timeouts.
    pub fn tick_until(&mut self, role: RoleName) {
        for _ in 0..2 * self.options.election_max_ticks {
            if self.status().role == role {
                return;
            }
            self.raft.tick();
        }
        panic!("{} does not become {role:?} by waiting", self.id);
    }

    /// The process dies and comes back with exactly what its disk holds.
    pub fn crash(mut self) -> Server {
        let snapshot = self.snapshots().newest();
        let entry_at = |number| self.log().slice(Index(number), 0).remove(0);
        let first = snapshot.last.index.0 + 1;
        self.recovered.entries = (first..=self.durable().index().0).map(entry_at).collect();
        self.recovered.snapshot = snapshot;
        self.recovered.snapshot_bytes = self.snapshots().newest_bytes();
        self.recovered.hard_state = self.durable().hard_state();
        self.restarted()
    }
}

// ---- Then: the work that is due, and the server's state. ----

impl Server {
    /// Takes all messages for `to`.
    pub fn sent(&mut self, to: ServerId) -> Vec<Message> {
        let mut all = Vec::new();
        while self.has_messages(to) {
            let messages = self.take_messages(to);
            assert!(!messages.is_empty(), "has_messages was true");
            all.extend(messages);
            assert!(all.len() < 1000, "messages are not repeated forever");
        }
        assert!(self.take_messages(to).is_empty(), "has_messages was false");
        all
    }

    /// Takes all messages for all peers, and drops them.
    pub fn send_all(&mut self) {
        for peer in self.peers() {
            self.sent(peer);
        }
    }

    /// Takes all messages for `to`, and returns the AppendEntries among them.
    pub fn appends(&mut self, to: ServerId) -> Vec<AppendEntries> {
        let append = |message| match message {
            Message::AppendEntries(append) => Some(append),
            _ => None,
        };
        self.sent(to).into_iter().filter_map(append).collect()
    }

    /// Takes all messages for `to`, which must be one AppendEntriesReply.
    pub fn append_reply(&mut self, to: ServerId) -> AppendEntriesReply {
        match self.sent(to).as_slice() {
            [Message::AppendEntriesReply(reply)] => reply.clone(),
            other => panic!("expected one AppendEntriesReply, found {other:?}"),
        }
    }

    /// The log as it is written in `with_log`.
    pub fn log_ids(&self) -> Vec<(u64, u64)> {
        let term_at = |number| self.log().term_at(Index(number)).expect("within the log").0;
        let first = self.log().base().index.0 + 1;
        (first..=self.log().last_index().0).map(|number| (number, term_at(number))).collect()
    }

    /// Takes a snapshot of what is applied, of 2500 bytes, and saves it.
    pub fn take_snapshot(&mut self) -> SnapshotId {
        self.request_snapshot();
        let started = |apply| match apply {
            Apply::Freeze(snapshot) => Some(snapshot),
            _ => None,
        };
        let applies = self.take_applies(usize::MAX);
        let snapshot = applies.into_iter().find_map(started).expect("the requested snapshot");
        self.snapshot_saved(snapshot, 2500);
        snapshot
    }

    /// Takes all messages for `to`, and returns the offset and length of each snapshot chunk.
    pub fn chunks(&mut self, to: ServerId) -> Vec<(u64, u64)> {
        let chunk = |message| match message {
            Message::InstallSnapshot(chunk) => Some((chunk.offset_bytes, chunk.length_bytes)),
            _ => None,
        };
        self.sent(to).into_iter().filter_map(chunk).collect()
    }

    /// Takes all messages for `to`, and returns the reported snapshot progress: the bytes stored,
    /// and whether there is a gap.
    pub fn stored(&mut self, to: ServerId) -> Option<(u64, bool)> {
        let stored = |message| match message {
            Message::InstallSnapshotReply(reply) => Some((reply.stored_bytes, reply.gap)),
            _ => None,
        };
        self.sent(to).into_iter().find_map(stored)
    }

    /// Stores all queued chunks. Returns the transfer to install, if one is complete.
    pub fn store_chunks(&mut self) -> Option<(SnapshotTransferId, SnapshotId)> {
        while let Some(work) = self.take_snapshot_work() {
            match work {
                SnapshotWork::Install { transfer, snapshot } => return Some((transfer, snapshot)),
                SnapshotWork::Store { transfer, offset_bytes, parts, .. } => {
                    let length: usize = parts.iter().map(|chunk| chunk.0.len()).sum();
                    self.snapshot_stored(transfer, offset_bytes + length as u64);
                }
            }
        }
        None
    }

    pub fn role_name(&self) -> RoleName {
        self.status().role
    }

    /// Takes the events and returns whether one of them matches.
    pub fn has_event(&mut self, kind: impl Fn(&Event) -> bool) -> bool {
        self.take_events().iter().any(kind)
    }
}

// ---- Messages. ----

/// A builder for AppendEntries. The default is an empty one after index 0 that requests no ack.
#[derive(Clone, Debug)]
pub struct Append(AppendEntries);

pub fn append(term: Term) -> Append {
    Append(AppendEntries {
        term,
        prev: EntryId::ZERO,
        entries: Vec::new(),
        leader_commit: Index::ZERO,
        heartbeat_seq: HeartbeatSeq(0),
    })
}

impl Append {
    /// Following the entry at `index` of `term`.
    pub fn after(mut self, index: u64, term: u64) -> Append {
        self.0.prev = at(index, term);
        self
    }

    pub fn entries(mut self, ids: &[(u64, u64)]) -> Append {
        self.0.entries = entries(ids);
        self
    }

    /// With one entry that makes these servers the members.
    pub fn members(mut self, id: EntryId, members: Membership) -> Append {
        let payload = Payload::Membership(members);
        self.0.entries = vec![Entry { id, timestamp: Timestamp::default(), payload }];
        self
    }

    pub fn leader_commit(mut self, index: u64) -> Append {
        self.0.leader_commit = Index(index);
        self
    }

    /// Requesting a heartbeat ack.
    pub fn seq(mut self, seq: u64) -> Append {
        self.0.heartbeat_seq = HeartbeatSeq(seq);
        self
    }
}

impl From<Append> for Message {
    fn from(append: Append) -> Message {
        Message::AppendEntries(append.0)
    }
}

/// An AppendEntriesReply under construction.
#[derive(Clone, Debug)]
pub struct Reply(AppendEntriesReply);

pub fn reply(term: Term) -> Reply {
    Reply(AppendEntriesReply {
        term,
        heartbeat_seq: HeartbeatSeq(0),
        match_index: Index::ZERO,
        mismatch: None,
    })
}

impl Reply {
    pub fn matching(mut self, index: u64) -> Reply {
        self.0.match_index = Index(index);
        self
    }

    pub fn seq(mut self, seq: u64) -> Reply {
        self.0.heartbeat_seq = HeartbeatSeq(seq);
        self
    }

    /// The log does not match at index `prev`; `hint` is the last entry that could agree.
    pub fn mismatch(mut self, prev: u64, hint: EntryId) -> Reply {
        self.0.mismatch = Some(Mismatch { prev_index: Index(prev), hint });
        self
    }
}

impl From<Reply> for Message {
    fn from(reply: Reply) -> Message {
        Message::AppendEntriesReply(reply.0)
    }
}

pub fn snapshot(index: u64, term: u64) -> SnapshotId {
    SnapshotId { last: at(index, term), timestamp: Timestamp::default() }
}

/// A chunk of a snapshot of 2500 bytes that ends at `last`.
pub fn install(term: Term, last: EntryId, offset_bytes: u64, length_bytes: u64) -> Message {
    Message::InstallSnapshot(InstallSnapshot {
        term,
        snapshot: SnapshotId { last, timestamp: Timestamp::default() },
        total_bytes: 2500,
        offset_bytes,
        length_bytes,
        data: Bytes(vec![0; length_bytes as usize].into()),
    })
}

pub fn install_reply(term: Term, last_index: u64, stored_bytes: u64, gap: bool) -> Message {
    let last_index = Index(last_index);
    Message::InstallSnapshotReply(InstallSnapshotReply { term, last_index, stored_bytes, gap })
}

pub fn timeout_now(term: Term) -> Message {
    Message::TimeoutNow(TimeoutNow { term })
}

pub fn request_vote(term: Term, last: EntryId) -> Message {
    Message::RequestVote(RequestVote { term, last })
}

pub fn vote(term: Term) -> Message {
    Message::RequestVoteReply(RequestVoteReply { term, granted: true })
}

pub fn no_vote(term: Term) -> Message {
    Message::RequestVoteReply(RequestVoteReply { term, granted: false })
}

pub fn pre_vote(term: Term, last: EntryId) -> Message {
    Message::PreVote(RequestVote { term, last })
}

pub fn pre_vote_granted(term: Term) -> Message {
    Message::PreVoteReply(PreVoteReply { term, granted: true, leader_heard: false })
}

pub fn pre_vote_refused(term: Term) -> Message {
    Message::PreVoteReply(PreVoteReply { term, granted: false, leader_heard: false })
}
