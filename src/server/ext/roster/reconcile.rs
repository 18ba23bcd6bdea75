//! What every leader does by itself: it brings admitted servers into the membership, and records
//! the membership in the roster.

use super::contact::Joiner;
use super::{Contact, Leadership};
use crate::config::limits::{LEARNER_RETRY_ELECTION_TIMEOUTS, SILENT_ELECTION_TIMEOUTS};
use crate::config::naming;
use crate::kv::cluster::{Control, IdUse};
use crate::kv::roster::{RosterChange, State};
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::coverage::{self, Branch};

impl Server {
    /// Runs after the core's tick. A step that is refused is tried again at the next tick.
    pub(in crate::server) fn tick_roster(&mut self) {
        if !self.raft.is_leader() {
            return;
        }
        self.places.leadership.elapsed_ticks += 1;
        if !self.has_roster() {
            return;
        }
        if self.is_roster_current() {
            self.reconcile_read_replicas();
        }
        self.watch_joiners();
        if !self.is_roster_current() || !self.majority_can_write() {
            return;
        }
        let changes = self.unrecorded_changes();
        if changes.is_empty() {
            self.drop_stuck_learner();
            self.start_next_learner();
        } else {
            let _ = self.propose_roster(changes);
        }
        self.relay();
    }

    /// Whether the next tick may change the roster or the learner.
    pub(in crate::server) fn has_roster_work(&self) -> bool {
        self.raft.is_leader()
            && self.has_roster()
            && (self.roster().iter().any(|record| self.roster().is_non_voter(record.server))
                || !self.unrecorded_changes().is_empty())
    }

    /// How the roster differs from the membership and from this server's file.
    ///
    /// The membership need not be committed. The changes follow it in the log, so they are
    /// overwritten if it is.
    fn unrecorded_changes(&self) -> Vec<RosterChange> {
        let roster = self.roster();
        let voters = self.raft.membership();
        let is_gone = |server: u32| !voters.contains(ServerId(server));
        let removed = roster.iter().filter(|it| it.state == State::Member && is_gone(it.server));
        let mut changes: Vec<_> = removed.map(|it| RosterChange::Remove(it.server)).collect();
        for voter in voters.servers().filter(|voter| !roster.is_replaced(voter.0)) {
            let server = voter.0;
            let place = naming::place(voter.0);
            let record = roster.get(place);
            if record.is_some_and(|it| it.server != server || it.state != State::Member) {
                changes.push(RosterChange::Promote(server));
            }
            // This server's `cluster.toml` may be outdated, so it overwrites a record only with
            // addresses that work.
            if let Some(addresses) = self.places.configured.get(&place)
                && record.is_none_or(|record| {
                    !record.is_pinned
                        && record.addresses != *addresses
                        && self.contact(voter) == Some(Contact::Responding)
                })
            {
                changes.push(RosterChange::Describe { server, addresses: addresses.clone() });
            }
        }
        changes
    }

    /// Keeps a [`Joiner`] for each admitted server that does not vote yet, and for each read
    /// replica whose replies the core does not time.
    fn watch_joiners(&mut self) {
        let roster = self.cluster.roster();
        let raft = &self.raft;
        let Leadership { joiners, elapsed_ticks, .. } = &mut self.places.leadership;
        let is_joiner = |id: ServerId| match roster.state_of(id.0) {
            _ if raft.membership().contains(id) => false,
            Some(State::ReadReplica) => raft.heard_ago_ticks(id).is_none(),
            state => state == Some(State::Admitted),
        };
        joiners.retain(|&server, _| is_joiner(server));
        for server in roster.iter().map(|it| ServerId(it.server)).filter(|&it| is_joiner(it)) {
            let new = Joiner { seen_at: *elapsed_ticks, ..Joiner::default() };
            let joiner = joiners.entry(server).or_insert(new);
            // A server that waits for its turn is sent nothing, so it cannot reply.
            if raft.is_connected(server) && raft.learner() != Some(server) && joiner.retry_at == 0 {
                joiner.seen_at = *elapsed_ticks;
            }
        }
    }

    /// There is one learner at a time, so one that cannot catch up would block all additions. A
    /// learner that was not admitted is left alone unless it does: no leader would add it again.
    fn drop_stuck_learner(&mut self) {
        let Some(learner) = self.raft.learner() else { return };
        let silent_ticks = u64::from(self.raft.heard_ago_ticks(learner).unwrap_or(0));
        let is_silent = silent_ticks > self.election_timeouts(SILENT_ELECTION_TIMEOUTS);
        let is_stuck = match self.next_learner() {
            Some(_) => is_silent || self.is_full(learner),
            None => is_silent && self.roster().is_admitted(learner.0),
        };
        if !is_stuck {
            return;
        }
        coverage::reached(Branch::LearnerDropped);
        self.raft.remove_server(learner).expect("a leader can always drop its learner");
        let backoff_ticks = self.election_timeouts(LEARNER_RETRY_ELECTION_TIMEOUTS);
        let Leadership { joiners, elapsed_ticks, .. } = &mut self.places.leadership;
        if let Some(joiner) = joiners.get_mut(&learner) {
            joiner.drops = joiner.drops.saturating_add(1);
            joiner.retry_at = *elapsed_ticks + backoff_ticks;
        }
    }

    fn start_next_learner(&mut self) {
        let None = self.raft.learner() else { return };
        let Some(server) = self.next_learner() else { return };
        self.is_upkeep_due = true;
        if !self.claim_reported_directory(server) {
            let _ = self.raft.add_server(server);
        }
    }

    /// A server made with `init --join` has not claimed its id, and another directory may be doing
    /// so. It gets no entries until the log has decided between them. Returns whether it must wait.
    pub(super) fn claim_reported_directory(&mut self, server: ServerId) -> bool {
        let is_unused = self.cluster.id_use(server.0) == IdUse::Unused;
        let Some(directory) = self.reported_directory(server).filter(|_| is_unused) else {
            return false;
        };
        let claim = Control::RecordDirectories(vec![(server.0, directory)]);
        let _retried_at_the_next_tick = self.propose_roster_control(&claim);
        true
    }

    /// Of the admitted servers that are ready to catch up, the one that was dropped least often.
    pub(super) fn next_learner(&self) -> Option<ServerId> {
        let Leadership { joiners, elapsed_ticks, .. } = &self.places.leadership;
        let ready = joiners.iter().filter(|&(&server, joiner)| {
            joiner.retry_at <= *elapsed_ticks
                && self.roster().is_admitted(server.0)
                && self.raft.is_connected(server)
                && self.raft.learner() != Some(server)
                && self.occupant(naming::place(server.0)) == Some(server)
                && !(self.is_retired(server) || self.is_too_old(server) || self.is_full(server))
        });
        ready.min_by_key(|(_, joiner)| joiner.drops).map(|(&server, _)| server)
    }
}
