//! Gives a place to a new server: removes the former one, and hands out an unused id.

use super::{Admission, AdmissionError, AdmissionStep, Contact};
use crate::config::naming;
use crate::kv::cluster::{Control, IdUse};
use crate::kv::roster::{Addresses, RosterChange, State};
use crate::raft::Refused;
use crate::raft::types::ServerId;
use crate::server::Server;
use crate::server::coverage::{self, Branch};

pub(super) type Step = Result<AdmissionStep, AdmissionError>;

impl Server {
    /// On the leader, takes the next step of an admission. Repeat the call, on whichever server
    /// leads, until it returns [`AdmissionStep::Admitted`]. From then on, leaders continue by
    /// themselves. A request may be abandoned or duplicated at any step.
    pub fn admit(&mut self, request: Admission) -> Step {
        let step = match self.step_admission(&request) {
            Err(AdmissionError::Refused(refused)) if is_transient(&refused) => {
                Ok(AdmissionStep::Committing)
            }
            step => step,
        };
        self.relay();
        step
    }

    fn step_admission(&mut self, request: &Admission) -> Step {
        self.check_leader()?;
        self.check_request(request.place, request.addresses.as_ref())?;
        if !self.is_roster_current() {
            return Ok(AdmissionStep::Committing);
        }
        if !self.has_roster() {
            return Ok(AdmissionStep::RaisingVersion);
        }
        let occupant = self.occupant(request.place);
        if request.is_read_replica
            && let Some(other) = occupant.filter(|it| !self.is_read_replica(*it))
        {
            return Err(AdmissionError::NotReadReplica(other));
        }
        if let Some(occupant) = occupant
            && let Some(step) = self.step_if_requested(request, occupant)?
        {
            return Ok(step);
        }
        if request.is_claim_only {
            return Ok(AdmissionStep::NotAdmitted);
        }
        if let Some(former) = occupant {
            if !request.replaces.map_or(request.directory.is_some(), |it| it == former) {
                return Err(AdmissionError::Occupied(former));
            }
            if self.contact(former) == Some(Contact::Responding) {
                coverage::reached(Branch::FormerResponds);
                return Err(AdmissionError::Responding(former));
            }
        }

        // Everything that could refuse the admission is checked before anything is removed.
        let admit = self.plan_admission(request, occupant)?;
        self.check_space()?;
        match occupant {
            Some(former) if self.is_read_replica(former) => {
                self.replace_replica_if_silent(former, admit)
            }
            Some(former) => self.remove_if_silent(former),
            None if request.is_read_replica => self.add_replica(admit),
            None => self.commit(Control::Roster(vec![admit])),
        }
    }

    /// Handles a request for which the place's server is the new server, not the former one.
    /// Returns `None` for any other request.
    fn step_if_requested(
        &mut self,
        request: &Admission,
        occupant: ServerId,
    ) -> Result<Option<AdmissionStep>, AdmissionError> {
        let bound_to = self.cluster.id_use(occupant.0);
        let is_waiting = self.roster().is_non_voter(occupant.0)
            && !self.raft.membership().contains(occupant)
            && self.raft.learner() != Some(occupant)
            && !(self.is_read_replica(occupant) && self.has_replica_run(occupant));
        let is_unclaimed = is_waiting && bound_to == IdUse::Unused;
        let step = match request.directory {
            Some(directory) if bound_to == IdUse::Directory(directory) => match is_waiting {
                true => AdmissionStep::Admitted(occupant),
                false => return Err(AdmissionError::DirectoryUsed(occupant)),
            },
            // Of several claims, the first in the log wins.
            Some(directory) if is_unclaimed => match self.new_addresses(request) {
                Some(addresses) => self.pin(request.place, addresses)?,
                None => {
                    coverage::reached(Branch::AdmissionClaimed);
                    self.commit(Control::RecordDirectories(vec![(occupant.0, directory)]))?
                }
            },
            Some(_) => return Ok(None),
            None if request.replaces >= Some(occupant) && !is_unclaimed => return Ok(None),
            None => match self.new_addresses(request) {
                None => AdmissionStep::Admitted(occupant),
                Some(addresses) if is_waiting => self.pin(request.place, addresses)?,
                Some(_) => return Err(AdmissionError::Occupied(occupant)),
            },
        };
        Ok(Some(step))
    }

    /// The request's addresses, if they replace those of the place. A joining server's come from
    /// its file, which does not override pinned ones.
    fn new_addresses<'a>(&self, request: &'a Admission) -> Option<&'a Addresses> {
        let is_pinned = self.roster().get(request.place).is_some_and(|it| it.is_pinned);
        let given = request.addresses.as_ref();
        given
            .filter(|_| request.directory.is_none() || !is_pinned)
            .filter(|given| Some(*given) != self.addresses_of(request.place))
    }

    /// The entry that admits the new server once the place is vacant.
    fn plan_admission(
        &self,
        request: &Admission,
        former: Option<ServerId>,
    ) -> Result<RosterChange, AdmissionError> {
        let place = request.place;
        let new = self.new_addresses(request);
        let addresses = new.or(self.addresses_of(place));
        let addresses = addresses.ok_or(AdmissionError::NoAddresses(place))?.clone();
        self.check_addresses_unused(place, &addresses)?;
        let is_pinned = new.is_some()
            || request.addresses.is_some() && request.directory.is_none()
            || self.roster().get(place).is_some_and(|it| it.is_pinned);
        let (server, directory) = match self.running_candidate(request) {
            Some((server, directory)) => (server.0, Some(directory)),
            None => (self.next_id(place, former.max(request.replaces))?, request.directory),
        };
        Ok(RosterChange::Admit { server, addresses, is_pinned, directory })
    }

    /// For a plain addition, a server that is already running in the place and may keep its id: one
    /// made with `init --join`, or a removed one with its original data directory.
    fn running_candidate(&self, request: &Admission) -> Option<(ServerId, u64)> {
        if request.directory.is_some() || request.replaces.is_some() {
            return None;
        }
        let running = self.raft.peers().filter(|&peer| self.raft.is_connected(peer));
        let server = running.filter(|peer| naming::place(peer.0) == request.place).max()?;
        let directory = self.reported_directory(server)?;
        let is_free = self.cluster.id_use(server.0).is_free_for(Some(directory));
        let is_member =
            self.roster().of_server(server.0).is_some_and(|it| it.state == State::Member);
        (is_free && !is_member && !self.is_retired(server) && !self.is_too_old(server))
            .then_some((server, directory))
    }

    /// The lowest id of the place that is higher than all that are known to have been used.
    fn next_id(&self, place: u32, former: Option<ServerId>) -> Result<u32, AdmissionError> {
        let known = [former, self.places.used.get(&place).copied()].into_iter().flatten();
        let used = known
            .chain(self.raft.log().past_voters())
            .map(|server| server.0)
            .chain(self.roster().get(place).map(|record| record.server))
            .chain(self.cluster.used_ids());
        match used.filter(|&server| naming::place(server) == place).max() {
            None => Ok(place),
            Some(last) => naming::successor(last).ok_or(AdmissionError::NoIdsLeft(place)),
        }
    }

    fn remove_if_silent(&mut self, former: ServerId) -> Step {
        if self.contact(former) != Some(Contact::Silent) {
            return Ok(AdmissionStep::Listening(former));
        }
        if !self.raft.can_change_membership() {
            return Ok(AdmissionStep::Committing);
        }
        self.check_removal(former)?;
        // The record precedes the removal in the log, so whoever sees the smaller membership can
        // tell that it is not final. If the removal is lost, `reconcile` corrects it.
        self.propose_roster(vec![RosterChange::Vacate(former.0)])?;
        self.raft.remove_server(former)?;
        self.report_used_id(former);
        coverage::reached(Branch::FormerRemoved);
        Ok(AdmissionStep::Removing(former))
    }

    /// On the leader, binds those of these ids that are unused to their data directories. Returns
    /// `None` if there is nothing to do, or no roster yet.
    pub(in crate::server) fn bind_directories(&mut self, mut due: Vec<(u32, u64)>) -> Option<Step> {
        due.retain(|(server, _)| self.cluster.id_use(*server) == IdUse::Unused);
        if due.is_empty() || !self.has_roster() || !self.is_roster_current() {
            return None;
        }
        coverage::reached(Branch::FoundersBound);
        let step = self.commit(Control::RecordDirectories(due));
        self.relay();
        Some(step)
    }

    pub(super) fn commit(&mut self, control: Control) -> Step {
        self.check_space()?;
        self.propose_roster_control(&control)?;
        Ok(AdmissionStep::Committing)
    }

    /// An entry that a majority cannot store would block the next leader's no-op, and all reads.
    fn check_space(&self) -> Result<(), AdmissionError> {
        match self.majority_can_write() && !self.is_full(self.raft.id()) {
            true => Ok(()),
            false => Err(AdmissionError::DiskFull),
        }
    }
}

/// Whether the core will accept the same request later, without any action by an operator.
pub(super) fn is_transient(refused: &Refused) -> bool {
    matches!(
        refused,
        Refused::ChangeUnderWay
            | Refused::Transferring
            | Refused::TooMuchUncommitted { .. }
            | Refused::TooMuchUnapplied { .. }
    )
}
