//! Which steps are likely in each stage.
//!
//! For the core, a rule catches a mistake in the step that makes it. Here only the damage shows, so
//! the faults aim at the moments in which a mistake does damage. They know only roles and terms,
//! what is applied, and which writes are pending, so they favor no design.

use serde_json::Value;

use super::cluster::{Cluster, Server};
use super::limits::{SCRATCH_SEEDS, SCRATCH_SNAPSHOT_SEEDS};
use super::properties::{Check, Violation};
use super::protocol::Role;
use crate::lab::course::engine::scheduler::{Rng, Scheduler, Simulated};
use crate::lab::course::engine::{Action, Packet, Step};
use crate::raft::types::ServerId;

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, clap::ValueEnum)]
pub enum Stage {
    Election,
    Replication,
    Persistence,
    Reads,
    Retries,
    Snapshots,
}

impl Stage {
    pub(super) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Most of the time of `snapshots` goes to its deviations.
    pub(super) fn seed_count(self) -> u64 {
        if self == Stage::Snapshots { SCRATCH_SNAPSHOT_SEEDS } else { SCRATCH_SEEDS }
    }

    pub(super) fn scheduler(self, seed: u64) -> Scheduler {
        let seed = seed ^ (self as u64) << 32;
        let mut mix = Scheduler::new(seed);
        let mut rng = Rng(!seed);
        mix.strikes = rng.pick(&[30, 60, 90]);
        mix.proposals *= usize::from(self >= Stage::Replication);
        (mix.restarts, mix.reads) = match self {
            Stage::Election => {
                mix.size = rng.pick(&[mix.size, mix.size, 4, 5]);
                // Otherwise the first candidate would get nearly every vote.
                mix.loss = rng.pick(&[0, 30, 30]);
                (0, 0)
            }
            Stage::Replication => (0, 0),
            Stage::Persistence => (rng.pick(&[1, 2]), 0),
            Stage::Reads => (rng.pick(&[0, 0, 1]), rng.pick(&[10, 30])),
            Stage::Retries | Stage::Snapshots => (rng.pick(&[0, 1, 2]), rng.pick(&[0, 0, 5])),
        };
        mix
    }

    /// The first seeds have no faults, so a basic mistake gets a plain run. Their servers also
    /// start in lockstep, which only random timeouts break.
    pub(super) fn faulty_steps(self, seed: u64, size: u32) -> u32 {
        match self {
            _ if seed <= 3 => 0,
            _ if size < 3 => 20 * size,
            Stage::Election | Stage::Retries | Stage::Snapshots => 150,
            _ => 300,
        }
    }
}

impl Simulated for Cluster<'_, '_> {
    type Message = Value;
    type Violation = Violation;

    fn network(&self) -> &[Packet<Value>] {
        &self.network
    }

    fn step(&mut self, step: Step) -> Check {
        self.next((step.server, step.action))
    }

    /// Figure 8 needs leaders that fail after their first entry or their first commit. With a
    /// no-op, the first entry comes with the election.
    fn growth(&self, id: ServerId) -> u64 {
        let Server { role: Role::Leader, term, proposals, commits, .. } = self.servers[&id] else {
            return 0;
        };
        let mut rng = Rng(self.seed.rotate_left(32) ^ term);
        let has_appended = proposals >= rng.pick(&[0, 1, 1, 2, usize::MAX]);
        u64::from(has_appended) + commits as u64
    }

    fn choices(&self, mix: &Scheduler, id: ServerId, other: ServerId) -> Vec<(usize, Action)> {
        let server = &self.servers[&id];
        let peer = &self.servers[&other];
        let only = |holds: bool, weight: usize| if holds { weight } else { 0 };
        let is_near = |it| mix.is_cut_off(it) == mix.is_cut_off(id);
        let leads = server.role == Role::Leader;
        let follows = server.role == Role::Follower;
        if leads && mix.reads > 0 && mix.is_cut_off(id) && mix.size > 2 {
            // The leader pauses until its keys are stale, and so still trusts its last heartbeat.
            let is_stale = server.applied < self.history.applied.len();
            return vec![(only(is_stale, 2 * mix.reads), Action::Read(id)), (1, Action::Tick)];
        }
        let is_led = self
            .servers
            .iter()
            .any(|(&at, it)| it.role == Role::Leader && it.term >= server.term && is_near(at));
        let loser = self.loser();
        let is_swing_voter =
            follows && loser.is_some_and(|it| server.term <= self.servers[&it].term);
        let can_compete =
            peer.role == Role::Candidate && peer.term.checked_sub(1) == Some(server.term);
        let is_writing = !server.writes.is_empty();
        // This server may have been counted towards a commit whose leader is now unreachable.
        let holds_commit = peer.commits > 0 && mix.is_cut_off(other) && peer.term == server.term;
        let timeouts = match server.role {
            _ if is_writing => 1,
            Role::Leader if mix.is_cut_off(id) => 2,
            Role::Leader => 8,
            _ if can_compete && (mix.proposals == 0 || self.seed % 5 < 2) => 250,
            _ if is_led || mix.is_cut_off(id) => 1,
            _ => 8,
        };
        let is_fragile = !server.has_just_started && (is_swing_voter || holds_commit && is_writing);
        let repeats = if loser == Some(id) { 100 } else { only(!is_near(other), mix.duplicates) };
        let syncs = if mix.restarts == 2 { 40 } else { 200 };
        let mut choices = vec![
            (timeouts, Action::Timeout),
            (only(mix.restarts > 0, if is_fragile { 120 } else { 1 }), Action::Restart),
            (only(is_writing && !mix.is_stalled(id), syncs), Action::Sync),
            (only(leads && server.proposals < server.commits + 3, mix.proposals), Action::Propose),
            (only(leads, mix.reads), Action::Read(id)),
            (only(other == id && mix.proposals > 0, 1), Action::Propose),
            (only(other == id && mix.reads > 0, 2), Action::Read(id)),
        ];
        choices.extend(self.duplicate(id, other).map(|it| (repeats, it)));
        if mix.proposals == 0 && server.role == Role::Candidate && !server.ballots.is_empty() {
            let ballot = &self.network[self.rng(other).pick(&server.ballots)];
            choices.push((if loser == Some(id) { 300 } else { 40 }, ballot.receive().1));
        }
        choices
    }

    /// A candidate that has lost asks each voter again whenever something else has happened there.
    fn urgent_packet(&self, id: ServerId) -> Option<usize> {
        let server = &self.servers[&id];
        let loser = self.loser()?;
        let is_voter =
            |it: &Server| it.role == Role::Follower && it.term <= self.servers[&loser].term;
        let is_relevant = |packet: &Packet<Value>| match id == loser {
            true => is_voter(&self.servers[&packet.from]),
            false => packet.from == loser && is_voter(server),
        };
        let newest = self.network.iter().rposition(|it| it.to == id && is_relevant(it))?;
        (server.has_just_started || server.received.last() != Some(&newest)).then_some(newest)
    }
}

impl Cluster<'_, '_> {
    /// A candidate whose term has a leader. With more votes, it would become a second one.
    fn loser(&self) -> Option<ServerId> {
        let has_lost =
            |it: &Server| it.role == Role::Candidate && self.history.leaders.contains_key(&it.term);
        self.servers.iter().find(|(_, it)| has_lost(it)).map(|(&id, _)| id)
    }

    /// Receives a message from `sender` once more, usually a recent one.
    fn duplicate(&self, id: ServerId, sender: ServerId) -> Option<Action> {
        let mut rng = self.rng(id);
        let age_max = rng.pick(&[1, 4, 12]);
        let received = self.servers[&id].received.iter().rev().map(|&at| &self.network[at]);
        let packet = received.filter(|it| it.from == sender).take(1 + rng.below(age_max)).last()?;
        Some(packet.receive().1)
    }
}
