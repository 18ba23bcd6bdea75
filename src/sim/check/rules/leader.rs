//! What a leader must know before it uses a lease, hands over, or appends an entry of its own.

use std::collections::BTreeMap;

use super::{Rules, position};
use crate::config::limits::LEASE_MS;
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::kv::roster::RosterChange;
use crate::raft::event::Event;
use crate::raft::message::Message;
use crate::raft::quorum::Membership;
use crate::raft::types::{Entry, EntryId, Index, Payload, ServerId};
use crate::server::gateway::Level;
use crate::sim::base::HOSTS_MAX;

/// An entry is seen at the end of its step, which may include a tick.
const SLACK_TICKS: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct Leader {
    /// The highest match index that each host has acknowledged, with the term of that reply.
    acknowledged: [EntryId; HOSTS_MAX],
    /// The last entry that precedes the addition of the learner.
    learner_target: Index,
    /// The first entry of the term, or its last change to the roster.
    last_roster_change: EntryId,
    /// When each lease was appended, on the server's clock, unless it has been given up.
    leases: BTreeMap<EntryId, u64>,
    /// The age of a transfer that began before this step.
    transfer_ticks: Option<u32>,
    /// After the previous step, no majority had reported any free space.
    was_majority_full: bool,
}

impl Rules<'_> {
    pub(super) fn note_acknowledgements(&mut self, from: ServerId, messages: &[Message]) {
        for message in messages {
            if let Message::AppendEntriesReply(reply) = message {
                let highest = &mut self.own.leader.acknowledged[position(from)];
                *highest = EntryId::new(reply.term, reply.match_index).max(*highest);
            }
        }
    }

    pub(super) fn note_leader_event(&mut self, event: &Event) {
        match event {
            Event::Joins { .. } => self.own.leader.learner_target = self.own.last_index,
            Event::TransferStarted { .. } | Event::TransferFailed { .. } => {
                self.own.leader.transfer_ticks = None;
            }
            _ => {}
        }
    }

    pub(super) fn note_leader_state(&mut self) {
        let raft = self.raft();
        let ticks = self.own.leader.transfer_ticks.unwrap_or(0);
        self.own.leader.transfer_ticks = raft.is_transferring_leadership().then_some(ticks);
        self.own.leader.was_majority_full = raft.is_leader() && self.is_majority_full();
        self.own.reads.note_voters(raft.membership());
    }

    pub(super) fn check_timeout_now(&mut self, to: ServerId, messages: &[Message]) {
        if messages.iter().any(|it| matches!(it, Message::TimeoutNow(_))) {
            let last = self.raft().log().last_index();
            let is_ready = self.raft().membership().contains(to) && self.has_acknowledged(to, last);
            self.require(is_ready, "A successor is a voter with the whole log", || {
                format!("sends TimeoutNow to {to}, with entries up to {last}")
            });
        }
    }

    pub(super) fn check_transfer_ends(&mut self) {
        let Some(ticks) = self.own.leader.transfer_ticks else { return };
        self.own.leader.transfer_ticks = Some(ticks + 1);
        let is_in_time = ticks <= self.raft().options().election_max_ticks + SLACK_TICKS;
        self.require(is_in_time, "A transfer ends within an election timeout", || {
            format!("has been transferring leadership for {ticks} ticks")
        });
    }

    /// A follower that is sent a snapshot would not see the entry, and so would not wait.
    pub(super) fn check_lease(&mut self, now_ms: u64) {
        let Some(lease) = self.server.read_lease_at(now_ms) else { return };
        let raft = self.raft();
        let appended_at_ms = self.own.leader.leases.get(&lease).copied();
        let holds = raft.is_leader()
            && lease.term == raft.current_term()
            && lease.index.0 <= self.log.committed_count() as u64
            && lease.index > raft.snapshots().newest().last.index
            && appended_at_ms.is_some_and(|at_ms| now_ms < at_ms + LEASE_MS);
        self.require(holds, "A lease is a recent, committed entry of its leader", || {
            format!("holds the lease {lease} at {now_ms} ms, appended at {appended_at_ms:?}")
        });
    }

    /// Checks an entry that this server has appended as leader.
    pub(super) fn check_appended(&mut self, entry: &Entry, now_ms: u64) {
        let id = entry.id;
        if self.own.leader.last_roster_change.term < id.term {
            self.own.leader.last_roster_change = id;
            return;
        }
        let is_transferring = self.own.leader.transfer_ticks.is_some();
        self.require(!is_transferring, "A transfer stops proposals", || format!("appends {id}"));
        match &entry.payload {
            Payload::Noop => {
                let is_full = self.own.leader.was_majority_full && self.is_majority_full();
                self.require(!is_full, "A full majority is sent no timestamp", || {
                    format!("appends {id}, which would block the next leader's no-op")
                });
            }
            Payload::Membership(voters) => self.check_voters(id, voters),
            Payload::Command(command) => match encoding::decode_control(&command.0) {
                Some(Control::TakeLease) => _ = self.own.leader.leases.insert(id, now_ms),
                Some(Control::EndLease) => self.own.leader.leases.clear(),
                Some(Control::RaiseVersion(_)) => {
                    let voters = self.raft().log().membership_at(id.index);
                    let silent = voters.servers().find(|it| !self.is_responding(*it));
                    self.require(silent.is_none(), "The version waits for silent voters", || {
                        format!("raises the version at {id} without {silent:?}")
                    });
                }
                Some(Control::Roster(changes)) => {
                    changes.iter().for_each(|change| self.check_roster_change(id, change));
                    self.own.leader.last_roster_change = id;
                }
                _ => {}
            },
        }
    }

    fn check_voters(&mut self, id: EntryId, voters: &Membership) {
        let detail = || format!("appends [{voters}] at {id}");
        let old = self.raft().log().membership_at(id.index.previous());
        if let Some(new) = voters.servers().find(|it| !old.contains(*it)) {
            let has_caught_up = self.has_acknowledged(new, self.own.leader.learner_target);
            self.require(has_caught_up, "A learner catches up before it votes", detail);
            let is_vacant = old.servers().all(|it| position(it) != position(new));
            self.require(is_vacant, "A place has one voter", detail);
        }
        let can_commit = voters.has_majority(|it| self.is_responding(it));
        self.require(can_commit, "A change leaves a responding majority", detail);
    }

    fn check_roster_change(&mut self, id: EntryId, change: &RosterChange) {
        let raft = self.raft();
        let voters = self.raft().log().membership_at(id.index);
        let detail = || format!("appends {change:?} at {id}, with the voters [{voters}]");
        if matches!(change, RosterChange::Admit { .. } | RosterChange::Vacate(_)) {
            let is_current =
                self.server.executed_index() >= self.own.leader.last_roster_change.index;
            self.require(is_current, "An admission sees all changes to the roster", detail);
        }
        let agrees = match *change {
            RosterChange::Admit { server, .. } => {
                voters.servers().all(|it| position(it) != position(ServerId(server)))
            }
            RosterChange::Promote(server) => voters.contains(ServerId(server)),
            RosterChange::Remove(server) => !voters.contains(ServerId(server)),
            _ => true,
        };
        self.require(agrees, "The roster follows the membership", detail);
        if let RosterChange::Vacate(server) = *change
            && voters.contains(ServerId(server))
        {
            let silent_ticks = self.ticks_since_reply[position(ServerId(server))];
            let is_silent = silent_ticks > raft.options().election_max_ticks;
            self.require(is_silent, "Only a silent voter is replaced", detail);
        }
    }

    fn has_acknowledged(&self, server: ServerId, index: Index) -> bool {
        let required = EntryId::new(self.raft().current_term(), index);
        self.own.leader.acknowledged[position(server)] >= required
    }

    fn is_responding(&self, server: ServerId) -> bool {
        let ticks_max = self.raft().options().election_max_ticks + SLACK_TICKS;
        server == self.raft().id() || self.ticks_since_reply[position(server)] <= ticks_max
    }

    fn is_majority_full(&self) -> bool {
        let can_write = |server| self.server.gateway().space_of(server).level > Level::None;
        !self.raft().membership().has_majority(can_write)
    }
}
