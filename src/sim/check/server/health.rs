//! Checks `Server::health`, which ends a server's feeds: it must report a server that is cut off or
//! stuck behind, but not one that merely sits through an election.

use std::collections::VecDeque;

use crate::raft::Raft;
use crate::raft::message::Message;
use crate::raft::types::Index;
use crate::server::{Server, Unhealthy};
use crate::sim::base::{CheckResult, ensure};

/// Tracks what a server has heard from leaders.
#[derive(Clone, Debug, Default)]
pub(super) struct HealthChecker {
    now_ticks: u64,
    /// The last tick at which the server led, or anything may have arrived from a leader.
    maybe_in_contact_at: u64,
    /// The last tick at which it heard from its leader or, as the leader, from a majority.
    surely_in_contact_at: u64,
    /// The last tick at which no other server was far ahead of it.
    kept_pace_at: u64,
    /// The commit indexes that it was sent and has not applied, with the ticks of their arrival.
    unapplied: VecDeque<(u64, Index)>,
}

impl HealthChecker {
    pub(super) fn on_receive(&mut self, raft: &Raft, message: &Message) {
        if matches!(message, Message::AppendEntries(_) | Message::InstallSnapshot(_)) {
            self.maybe_in_contact_at = self.now_ticks;
        }
        if self.unapplied.back().is_none_or(|(_, index)| *index < raft.leader_commit()) {
            self.unapplied.push_back((self.now_ticks, raft.leader_commit()));
        }
    }

    pub(super) fn on_partial_message(&mut self) {
        self.maybe_in_contact_at = self.now_ticks;
    }

    pub(super) fn after_tick(&mut self, server: &Server) -> CheckResult {
        let raft = server.raft();
        let health = server.health();
        let id = server.raft().id();
        self.now_ticks += 1;
        if raft.is_leader() {
            self.maybe_in_contact_at = self.now_ticks;
        }
        if let Some(ticks) = server.contact_ticks() {
            let contact_at = self.now_ticks.saturating_sub(ticks.into());
            self.surely_in_contact_at = self.surely_in_contact_at.max(contact_at);
        }
        if server.keeps_pace() {
            self.kept_pace_at = self.now_ticks;
        }
        while self.unapplied.pop_front_if(|(_, index)| *index <= raft.last_applied()).is_some() {}

        let elections_ticks = 3 * u64::from(raft.options().election_max_ticks);
        let timeout_ticks = server.gateway().options().deadline_ticks.max(elections_ticks);
        let silence = self.now_ticks - self.maybe_in_contact_at;
        ensure(health.is_err() || silence <= timeout_ticks, "A cut-off server says so", || {
            format!("{id} reports good health after {silence} ticks without a leader")
        })?;
        // The server may notice an index only after it has applied the one before.
        let lag =
            self.unapplied.front().map_or(0, |(at, _)| self.now_ticks - self.kept_pace_at.max(*at));
        // Slow entries are no excuse for not even having one.
        let missing = self.unapplied.iter().find(|(_, index)| *index > raft.commit_index());
        let lag = lag.max(missing.map_or(0, |(at, _)| self.now_ticks - at));
        ensure(
            health.is_err() || lag <= 2 * (timeout_ticks + 1),
            "A stuck server says so",
            || format!("{id} reports good health, and lacks an entry committed {lag} ticks ago"),
        )?;
        let silence = self.now_ticks - self.surely_in_contact_at;
        let is_premature = health == Err(Unhealthy::CutOff) && silence < timeout_ticks;
        ensure(!is_premature, "An election does not end a feed", || {
            format!("{id} reports that it is cut off after only {silence} ticks without a leader")
        })
    }
}
