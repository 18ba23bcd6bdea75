//! Checks that a leader steps down when it must, and only then.
//!
//! - A leader that loses contact with a majority steps down (check-quorum, diss. §6.2; S15).
//! - A leader whose disk hangs, while a majority already has the entries, steps down (S16).
//! - The only other valid reason is an admin command.

use crate::raft::event::{Event, StepDownReason};
use crate::raft::message::Message;
use crate::raft::types::Term;
use crate::raft::{DISK_STALL_TIMEOUTS, Raft};
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, ensure, host_of};

/// Checks that a leader does not step down too late. Any message counts as contact.
#[derive(Clone, Debug, Default)]
pub(super) struct QuorumChecker {
    ticks_since_message: [u32; HOSTS_MAX],
    /// The term that the server led at its last tick.
    led_term: Option<Term>,
    disk_stall: DiskStall,
}

impl QuorumChecker {
    pub(super) fn on_receive(&mut self, from: HostId) {
        self.ticks_since_message[usize::from(from)] = 0;
    }

    pub(super) fn after_tick(&mut self, raft: &Raft) -> CheckResult {
        self.ticks_since_message.iter_mut().for_each(|ticks| *ticks = ticks.saturating_add(1));
        let led_term = raft.is_leader().then(|| raft.current_term());
        if led_term != self.led_term {
            self.led_term = led_term;
            self.ticks_since_message = [0; HOSTS_MAX]; // a new leader starts with a full timeout
        }
        let stall_ticks = self.disk_stall.tick(raft);
        if led_term.is_none() {
            return Ok(());
        }
        let has_quorum = is_in_contact(raft, &self.ticks_since_message);
        ensure(has_quorum, "A leader without a quorum steps down", || {
            let silence = self.ticks_since_message;
            format!("{} still leads; ticks since each peer's last message: {silence:?}", raft.id())
        })?;
        // One tick of slack: a server that completes the majority may have joined in this tick.
        ensure(
            stall_ticks <= stall_ticks_max(raft) + 1,
            "A leader with a hung disk steps down",
            || {
                format!(
                    "the leader's disk has stalled for {stall_ticks} ticks: {:?}",
                    raft.status()
                )
            },
        )
    }
}

/// Checks that a leader does not step down too early. Only replies in its term count as contact.
#[derive(Clone, Debug, Default)]
pub(crate) struct StepDownChecker {
    ticks_since_reply: [u32; HOSTS_MAX],
    disk_stall: DiskStall,
    /// At the last tick, the disk had stalled for longer than allowed.
    disk_is_hung: bool,
    /// An admin command has asked the leader to step down.
    requested: bool,
}

impl StepDownChecker {
    pub(crate) fn on_admin_request(&mut self) {
        self.requested = true;
    }

    pub(super) fn ticks_since_reply(&self) -> &[u32; HOSTS_MAX] {
        &self.ticks_since_reply
    }

    pub(super) fn before_tick(&mut self, raft: &Raft) {
        self.disk_is_hung = self.disk_stall.tick(raft) > stall_ticks_max(raft);
        if raft.is_leader() {
            self.ticks_since_reply.iter_mut().for_each(|ticks| *ticks += 1);
        }
    }

    pub(super) fn on_receive(&mut self, raft: &Raft, from: HostId, message: &Message) {
        let is_reply =
            matches!(message, Message::AppendEntriesReply(_) | Message::InstallSnapshotReply(_));
        if is_reply && message.term() == raft.current_term() {
            self.on_reply(from);
        }
    }

    pub(super) fn on_reply(&mut self, from: HostId) {
        self.ticks_since_reply[usize::from(from)] = 0;
    }

    pub(super) fn on_event(&mut self, event: &Event, raft: &Raft) -> CheckResult {
        match event {
            Event::BecameLeader { .. } => self.ticks_since_reply = [0; HOSTS_MAX],
            Event::SteppedDown { reason, .. } => {
                let silence = &self.ticks_since_reply;
                let is_justified = match reason {
                    StepDownReason::NoMajority => !is_in_contact(raft, silence),
                    StepDownReason::HungDisk => self.disk_is_hung,
                    StepDownReason::Asked => self.requested,
                };
                ensure(is_justified, "A leader steps down only for a valid reason", || {
                    let id = raft.id();
                    let members = raft.membership();
                    format!("{id} steps down: {reason}; ticks since {members} replied: {silence:?}")
                })?;
                self.requested = false;
            }
            _ => {}
        }
        Ok(())
    }
}

/// Measures how long a leader's disk has been the only obstacle to a commit.
#[derive(Clone, Debug, Default)]
struct DiskStall {
    ticks: u32,
    /// The number of completed writes at the last tick.
    writes_done: u64,
}

impl DiskStall {
    /// Counts a tick. Returns the number of consecutive ticks in which the disk completed no write
    /// while a majority already had the entry that the leader is waiting to sync.
    fn tick(&mut self, raft: &Raft) -> u32 {
        let status = raft.status();
        let durable = raft.durable();
        let has_entry = |server| {
            let mut peers = status.peers.iter();
            peers.any(|peer| peer.id == server && peer.match_index >= durable.awaited_index())
        };
        let is_stalled = raft.waits_for_disk() && raft.membership().has_majority(has_entry);
        let writes_done = std::mem::replace(&mut self.writes_done, durable.writes_done());
        let before = if writes_done == self.writes_done { self.ticks } else { 0 };
        self.ticks = if is_stalled { before + 1 } else { 0 };
        self.ticks
    }
}

fn stall_ticks_max(raft: &Raft) -> u32 {
    DISK_STALL_TIMEOUTS * raft.options().election_max_ticks
}

/// Whether the server and the peers that were active within an election timeout form a majority.
fn is_in_contact(raft: &Raft, silent_ticks: &[u32; HOSTS_MAX]) -> bool {
    raft.membership().has_majority(|server| {
        server == raft.id()
            || silent_ticks[usize::from(host_of(server))] <= raft.options().election_max_ticks
    })
}
