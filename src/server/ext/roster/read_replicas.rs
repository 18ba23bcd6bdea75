//! Read replicas: servers that get the log and serve clients, but have no vote.
//!
//! A read replica is admitted like any server, and the same entry marks it in the roster. The mark
//! keeps `reconcile` from making it the learner that the core promotes. Instead, every leader adds
//! it to the core [as a read replica](crate::raft::Raft::add_read_replica). The membership does not
//! change when a replica is added, replaced or removed, so none of these risks the majority.
//!
//! A promotion makes the replica the learner, and `reconcile` records the result. Until then only
//! the leader knows of it, so a promotion that is interrupted leaves a read replica.
//!
//! Invariant: the successor of a read replica is a read replica.

use super::admit::{Step, is_transient};
use super::{AdmissionError, AdmissionStep, Contact};
use crate::config::limits::PROMOTION_ELECTION_TIMEOUTS;
use crate::kv::cluster::{Control, IdUse};
use crate::kv::roster::{RosterChange, State};
use crate::raft::Refused;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::coverage::{self, Branch};

impl Server {
    /// Whether `server` is a read replica. The roster is the last to record a promotion.
    pub(crate) fn is_read_replica(&self, server: ServerId) -> bool {
        self.roster().state_of(server.0) == Some(State::ReadReplica)
            && !self.raft.membership().contains(server)
    }

    /// Whether this server is a voter or a read replica.
    pub(crate) fn has_joined(&self) -> bool {
        self.raft.membership().contains(self.raft.id()) || self.is_read_replica(self.raft.id())
    }

    /// The read replicas, running or not.
    pub(crate) fn read_replicas(&self) -> impl Iterator<Item = ServerId> {
        let marked = self.roster().servers_in(State::ReadReplica).map(ServerId);
        marked.filter(|server| !self.raft.membership().contains(*server))
    }

    /// Whether a read replica has taken part in the cluster. Its first reply reports its budget.
    pub(in crate::server) fn has_replica_run(&self, server: ServerId) -> bool {
        self.raft.heard_ago_ticks(server).is_some()
            || self.cluster.member_budgets().get(server.0).is_some()
    }

    /// Admits a read replica to a vacant place.
    pub(super) fn add_replica(&mut self, admit: RosterChange) -> Step {
        // Only once: with a full backlog, each repetition would take the admission's space.
        if !self.places.leadership.has_repeated_membership {
            match self.raft.repeat_membership() {
                Err(Refused::NoMajorityLeft) => return Ok(AdmissionStep::Committing),
                repeated => repeated?,
            }
            self.places.leadership.has_repeated_membership = true;
        }
        self.commit(Control::Roster(as_read_replica(admit)))
    }

    /// Gives the place of a read replica to its successor. That takes one entry, so the place is
    /// never vacant, and cannot go to a voter meanwhile.
    pub(super) fn replace_replica_if_silent(
        &mut self,
        former: ServerId,
        admit: RosterChange,
    ) -> Step {
        if self.contact(former) != Some(Contact::Silent) {
            return Ok(AdmissionStep::Listening(former));
        }
        coverage::reached(Branch::ReplicaReplaced);
        self.commit(Control::Roster(as_read_replica(admit)))?;
        self.raft.remove_server(former)?;
        Ok(AdmissionStep::Removing(former))
    }

    /// On the leader, takes the next step to make a read replica a voter. Repeat the call, on
    /// whichever server leads, until it returns [`AdmissionStep::Admitted`].
    pub(crate) fn promote(&mut self, server: ServerId) -> Step {
        self.check_leader()?;
        if !self.is_roster_current() || !self.raft.can_change_membership() {
            return Ok(AdmissionStep::Committing);
        }
        if self.raft.membership().contains(server) {
            return Ok(AdmissionStep::Admitted(server));
        }
        if !self.is_read_replica(server) {
            return Err(AdmissionError::NotReadReplica(server));
        }
        match self.contact(server) {
            Some(Contact::Silent) => return Err(AdmissionError::ReplicaUnfit(server)),
            Some(Contact::Responding) => {}
            _ => return Ok(AdmissionStep::Listening(server)),
        }
        if self.is_full(server) {
            return Err(AdmissionError::ReplicaUnfit(server));
        }
        if self.raft.is_keeping_up(server) && self.next_learner().is_none() {
            match self.add_server(server) {
                Err(refused) if is_transient(&refused) => return Ok(AdmissionStep::Committing),
                added => added?,
            }
            coverage::reached(Branch::ReplicaPromoted);
            self.relay();
        }
        Ok(AdmissionStep::CatchingUp(server))
    }

    /// On a leader whose roster is current, has the core replicate to exactly the read replicas.
    pub(super) fn reconcile_read_replicas(&mut self) {
        self.cancel_slow_promotion();
        let gone: Vec<_> = self.raft.read_replicas().filter(|it| !self.may_get_log(*it)).collect();
        for server in gone {
            self.raft.remove_server(server).expect("a leader can always drop a read replica");
        }
        // Until it has connected, the new server may still be asking for its id.
        let raft = &self.raft;
        let is_new = |it: &ServerId| raft.is_connected(*it) && raft.heard_ago_ticks(*it).is_none();
        for server in self.read_replicas().filter(is_new).collect::<Vec<_>>() {
            if self.may_get_log(server) {
                self.is_upkeep_due = true;
                let _retried_at_the_next_tick = self.raft.add_read_replica(server);
            } else if self.majority_can_write() {
                self.claim_reported_directory(server);
            }
        }
    }

    /// Whether `server` is a read replica, and its id is bound to its data directory.
    fn may_get_log(&self, server: ServerId) -> bool {
        self.is_read_replica(server)
            && self.cluster.id_use(server.0) != IdUse::Unused
            && !self.is_retired(server)
            && !self.is_too_old(server)
    }

    /// There is one learner at a time, and the replacement of a voter must not wait for a replica.
    fn cancel_slow_promotion(&mut self) {
        let Some(server) = self.raft.learner().filter(|it| self.is_read_replica(*it)) else {
            self.places.leadership.promotion_ticks = 0;
            return;
        };
        self.places.leadership.promotion_ticks += 1;
        let ticks_max = self.election_timeouts(PROMOTION_ELECTION_TIMEOUTS);
        if self.places.leadership.promotion_ticks > ticks_max || self.next_learner().is_some() {
            self.places.leadership.promotion_ticks = 0;
            self.raft.add_read_replica(server).expect("a leader can always cancel a promotion");
        }
    }
}

fn as_read_replica(admit: RosterChange) -> Vec<RosterChange> {
    let RosterChange::Admit { server, .. } = admit else { unreachable!("it is an admission") };
    vec![admit, RosterChange::MarkReadReplica(server)]
}
