//! The operator's other changes: adding a running server, removing one, and setting addresses.

use super::AdmissionError;
use super::admit::{Step, is_transient};
use crate::config::naming;
use crate::kv::cluster::Control;
use crate::kv::roster::{Addresses, RosterChange, State};
use crate::raft::Refused;
use crate::raft::types::{Index, ServerId};
use crate::server::Server;
use crate::server::ext::upgrade::control_of;

impl Server {
    /// See [`crate::raft::Raft::add_server`]. It also refuses with `ChangeUnderWay` while the
    /// server's place has another [`occupant`](Self::occupant).
    pub fn add_server(&mut self, server: ServerId) -> Result<(), Refused> {
        if self.raft.is_leader()
            && naming::is_server_id(server.0)
            && !self.raft.membership().contains(server)
            && self.is_place_taken(server)
        {
            return Err(Refused::ChangeUnderWay);
        }
        self.is_upkeep_due = true;
        self.raft.add_server(server)
    }

    /// Whether another server has the place of `server`, or gets it by an entry in the log.
    fn is_place_taken(&self, server: ServerId) -> bool {
        let place = naming::place(server.0);
        let log = self.raft.log();
        let admits_other = |change: &RosterChange| {
            matches!(change, RosterChange::Admit { server: other, .. } if *other != server.0)
                && change.place() == place
        };
        let applied_index = self.places.applied_index.max(log.base().index);
        let mut unapplied = applied_index.next().0..=self.places.leadership.last_change_index.0;
        self.occupant(place).is_some_and(|occupant| occupant != server)
            || unapplied.any(|index| {
                matches!(control_of(log.payload_at(Index(index))), Some(Control::Roster(changes))
                    if changes.iter().any(admits_other))
            })
    }

    /// See [`crate::raft::Raft::remove_server`]. It also cancels an admission, and applies the
    /// stricter test of [`check_removal`](Self::check_removal).
    pub fn remove_server(&mut self, server: ServerId) -> Result<(), Refused> {
        let done = self.remove_member(server);
        self.relay();
        done
    }

    pub(super) fn remove_member(&mut self, server: ServerId) -> Result<(), Refused> {
        let is_voter = self.raft.membership().contains(server);
        if self.raft.is_leader() && server != self.raft.id() {
            self.prepare_removal(server, is_voter)?;
        }
        self.raft.remove_server(server)?;
        if is_voter {
            self.report_used_id(server);
        }
        Ok(())
    }

    /// Makes sure that the roster does not show the removed server as admitted or as a read
    /// replica, because a leader would add it again, nor as about to be replaced.
    fn prepare_removal(&mut self, server: ServerId, is_voter: bool) -> Result<(), Refused> {
        if is_voter && !self.raft.can_change_membership() {
            return Err(Refused::ChangeUnderWay);
        }
        if self.check_removal(server).is_err() {
            return Err(Refused::NoMajorityLeft);
        }
        let state = self.roster().state_of(server.0);
        if self.is_roster_current()
            && matches!(state, None | Some(State::Member | State::Removed | State::RemovedReplica))
        {
            return Ok(());
        }
        // A voter's removal may still be refused or lost, so `reconcile` records it afterwards.
        let change = if is_voter { RosterChange::Promote } else { RosterChange::Remove };
        self.propose_roster(vec![change(server.0)])
    }

    /// On the leader, pins new addresses for the server in a place. Repeat the call until it
    /// returns `true`, which means that they are committed.
    ///
    /// The other servers may lose contact with a voter until it runs at its new peer address, so
    /// they must be a majority without it.
    pub fn set_addresses(
        &mut self,
        place: u32,
        addresses: Addresses,
    ) -> Result<bool, AdmissionError> {
        let is_done = match self.step_addresses(place, addresses) {
            Err(AdmissionError::Refused(refused)) if is_transient(&refused) => Ok(false),
            is_done => is_done,
        };
        self.relay();
        is_done
    }

    fn step_addresses(&mut self, place: u32, addresses: Addresses) -> Result<bool, AdmissionError> {
        self.check_leader()?;
        self.check_request(place, Some(&addresses))?;
        if !self.is_roster_current() || !self.has_roster() {
            return Ok(false);
        }
        let server = self.occupant(place).ok_or(AdmissionError::Vacant(place))?;
        let record = self.roster().get(place);
        if record.is_some_and(|it| it.is_pinned && it.addresses == addresses) {
            return Ok(true);
        }
        self.check_addresses_unused(place, &addresses)?;
        let voters = self.raft.membership();
        let is_moving = self.addresses_of(place).is_none_or(|old| old.peer != addresses.peer);
        if is_moving && voters.contains(server) && voters.servers().count() > 1 {
            self.check_majority(voters, Some(server))?;
        }
        let describe = RosterChange::Describe { server: server.0, addresses: addresses.clone() };
        let changes = record.is_none().then_some(describe).into_iter();
        let changes = changes.chain([RosterChange::Pin { place, addresses }]).collect();
        self.commit(Control::Roster(changes)).map(|_| false)
    }

    pub(super) fn pin(&mut self, place: u32, addresses: &Addresses) -> Step {
        self.check_addresses_unused(place, addresses)?;
        let addresses = addresses.clone();
        self.commit(Control::Roster(vec![RosterChange::Pin { place, addresses }]))
    }

    /// The addresses of a place on this server: a pinned record, its file, or another record.
    pub(super) fn addresses_of(&self, place: u32) -> Option<&Addresses> {
        let record = self.roster().get(place);
        let pinned = record.filter(|it| it.is_pinned).map(|it| &it.addresses);
        pinned.or(self.places.configured.get(&place)).or(record.map(|it| &it.addresses))
    }

    pub(super) fn check_request(
        &self,
        place: u32,
        addresses: Option<&Addresses>,
    ) -> Result<(), AdmissionError> {
        if !(1..=naming::PLACE_MAX).contains(&place) {
            return Err(AdmissionError::InvalidPlace(place));
        }
        let Some(addresses) = addresses else { return Ok(()) };
        addresses.check().map_err(AdmissionError::InvalidAddresses)?;
        let count = |one: &str| addresses.iter().filter(|it| it.eq_ignore_ascii_case(one)).count();
        match addresses.iter().find(|address| count(address) > 1) {
            Some(address) => Err(AdmissionError::InvalidAddresses(format!(
                "{address} is given twice; each port needs an address of its own"
            ))),
            None => Ok(()),
        }
    }

    /// The addresses of a vacant place may be reused.
    pub(super) fn check_addresses_unused(
        &self,
        place: u32,
        addresses: &Addresses,
    ) -> Result<(), AdmissionError> {
        for other in (1..=naming::PLACE_MAX).filter(|&other| other != place) {
            if let Some(theirs) = self.addresses_of(other)
                && let Some(server) = self.occupant(other)
                && let Some(address) =
                    addresses.iter().find(|it| theirs.iter().any(|a| a.eq_ignore_ascii_case(it)))
            {
                return Err(AdmissionError::AddressInUse { address: address.to_owned(), server });
            }
        }
        Ok(())
    }
}
