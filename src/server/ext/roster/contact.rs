//! Which servers the leader can count on.

use super::AdmissionError;
use crate::config::limits::SILENT_ELECTION_TIMEOUTS;
use crate::raft::quorum::Membership;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::gateway::Level;

/// The leader's view of whether a server is running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contact {
    /// It is connected, and has replied within an election timeout.
    Responding,
    /// It has stopped replying only recently, or the leader is too new to know.
    Uncertain,
    /// It has not replied for several election timeouts.
    Silent,
}

/// The leader's memory of an admitted server. Times are in ticks since its election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Joiner {
    /// When the leader began to wait for it, or last saw a sign of life.
    pub(super) seen_at: u64,
    /// How often it was dropped as the learner.
    pub(super) drops: u32,
    /// When to try it again after a drop; 0 if it may be tried at once.
    pub(super) retry_at: u64,
}

impl Server {
    /// On the leader, whether a server that has a place is running. Otherwise `None`.
    pub fn contact(&self, server: ServerId) -> Option<Contact> {
        if !self.raft.is_leader() {
            return None;
        }
        if server == self.raft.id() {
            return Some(Contact::Responding);
        }
        let leadership = &self.places.leadership;
        let joiner = leadership.joiners.get(&server);
        let silent_ticks = match (joiner, self.raft.heard_ago_ticks(server)) {
            (Some(joiner), _) => leadership.elapsed_ticks - joiner.seen_at,
            (None, Some(ticks)) => u64::from(ticks),
            (None, None) if self.roster().is_non_voter(server.0) => 0,
            (None, None) => return None,
        };
        // A new leader starts by assuming that it has just heard from everyone.
        let has_replied = silent_ticks < leadership.elapsed_ticks;
        Some(if silent_ticks > self.election_timeouts(SILENT_ELECTION_TIMEOUTS) {
            Contact::Silent
        } else if silent_ticks <= self.election_timeouts(1)
            && has_replied
            && self.raft.is_connected(server)
        {
            Contact::Responding
        } else {
            Contact::Uncertain
        })
    }

    /// Checks that the other voters could commit entries if `server` were removed. It changes
    /// nothing, and explains a [`NoMajorityLeft`](crate::raft::Refused::NoMajorityLeft).
    pub fn check_removal(&self, server: ServerId) -> Result<(), AdmissionError> {
        self.check_leader()?;
        let voters = self.raft.membership();
        if server == self.raft.id() || !voters.contains(server) {
            return Ok(());
        }
        self.check_majority(&voters.without(server), None)
    }

    /// Checks that a majority of `voters` is working, even if `lost` is not.
    pub(super) fn check_majority(
        &self,
        voters: &Membership,
        lost: Option<ServerId>,
    ) -> Result<(), AdmissionError> {
        let is_working = |server| Some(server) != lost && self.is_working(server);
        if voters.has_majority(is_working) {
            return Ok(());
        }
        let (working, unavailable): (Vec<_>, _) = voters.servers().partition(|&it| is_working(it));
        let needed = voters.majority();
        let working = working.len();
        Err(AdmissionError::NoMajority { needed, working, unavailable })
    }

    /// The core counts a server as working for an election timeout after it has died. A closed
    /// connection and a full disk are known sooner.
    fn is_working(&self, server: ServerId) -> bool {
        (server == self.raft.id() || self.raft.is_connected(server))
            && self.raft.is_keeping_up(server)
            && !self.is_full(server)
    }

    pub(super) fn is_full(&self, server: ServerId) -> bool {
        self.gateway.space_of(server).level == Level::None
    }

    pub(super) fn check_leader(&self) -> Result<(), AdmissionError> {
        match self.raft.is_leader() {
            true => Ok(()),
            false => Err(AdmissionError::NotLeader { hint: self.raft.leader() }),
        }
    }

    /// `peer` has connected or sent a message.
    #[inline]
    pub(in crate::server) fn observe_sign_of_life(&mut self, peer: ServerId) {
        let leadership = &mut self.places.leadership;
        if let Some(joiner) = leadership.joiners.get_mut(&peer) {
            joiner.seen_at = leadership.elapsed_ticks;
            joiner.retry_at = 0;
        }
    }

    /// The length of `count` election timeouts, in ticks.
    pub(super) fn election_timeouts(&self, count: u32) -> u64 {
        u64::from(count) * u64::from(self.raft.options().election_max_ticks)
    }
}
