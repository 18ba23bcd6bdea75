//! The changes to the roster, as they appear in the log.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Addresses, Record, Roster, State};
use crate::config::naming;

/// One change. It has no effect unless its condition holds when it is applied, so neither a
/// repeated nor an outdated one does harm. Postcard encodes by position: add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RosterChange {
    /// Gives a place to `server`. That id must be unused and higher than any that the place has
    /// had, or else be the place's removed server with its own data directory.
    Admit {
        /// The new id.
        server: u32,
        /// See `Record::addresses`.
        addresses: Addresses,
        /// See `Record::is_pinned`.
        is_pinned: bool,
        /// The data directory to which the id is bound, if it is known already.
        directory: Option<u64>,
    },
    /// Copies a voter's addresses from the leader's file, unless they are pinned. Creates the
    /// record if the place has none.
    Describe {
        /// The voter.
        server: u32,
        /// Its addresses.
        addresses: Addresses,
    },
    /// Pins the addresses of a place that has a record.
    Pin {
        /// The place.
        place: u32,
        /// Its new addresses.
        addresses: Addresses,
    },
    /// This server has become a voter. Its place must have a record, and no later server.
    Promote(u32),
    /// This server, which must be the latest of its place, has been removed.
    Remove(u32),
    /// This server, which must be admitted, is a read replica. It follows the admission in the same
    /// entry, so that no leader ever starts to promote the server.
    MarkReadReplica(u32),
    /// This server, which must be the latest of its place, is being removed to be replaced.
    Vacate(u32),
}

impl RosterChange {
    /// The place that it concerns.
    pub fn place(&self) -> u32 {
        match *self {
            RosterChange::Pin { place, .. } => place,
            RosterChange::Admit { server, .. }
            | RosterChange::Describe { server, .. }
            | RosterChange::Promote(server)
            | RosterChange::Remove(server)
            | RosterChange::MarkReadReplica(server)
            | RosterChange::Vacate(server) => naming::place(server),
        }
    }
}

impl Roster {
    /// Returns whether the change took effect. The caller checks an admission's data directory.
    pub(in crate::kv) fn apply(&mut self, change: &RosterChange) -> bool {
        let record = match (change.clone(), self.get(change.place()).cloned()) {
            (RosterChange::Admit { server, addresses, is_pinned, directory }, old)
                if old.as_ref().is_none_or(|old| old.may_admit(server, directory)) =>
            {
                Record { server, addresses, is_pinned, state: State::Admitted }
            }
            (RosterChange::Describe { server, addresses }, None) => {
                Record { server, addresses, is_pinned: false, state: State::Member }
            }
            (RosterChange::Describe { server, addresses }, Some(old))
                if old.server == server && !old.is_pinned =>
            {
                Record { addresses, ..old }
            }
            (RosterChange::Pin { addresses, .. }, Some(old)) => {
                Record { addresses, is_pinned: true, ..old }
            }
            (RosterChange::Promote(server), Some(old)) if old.server <= server => {
                Record { server, state: State::Member, ..old }
            }
            (RosterChange::Remove(server), Some(old)) if old.server == server => {
                let state = match old.state {
                    State::ReadReplica | State::RemovedReplica => State::RemovedReplica,
                    _ => State::Removed,
                };
                Record { state, ..old }
            }
            (RosterChange::MarkReadReplica(server), Some(old)) if self.is_admitted(server) => {
                Record { state: State::ReadReplica, ..old }
            }
            (RosterChange::Vacate(server), Some(old)) if old.server == server => {
                Record { state: State::Vacated, ..old }
            }
            _ => return false,
        };
        self.insert(record)
    }
}

impl Record {
    fn may_admit(&self, server: u32, directory: Option<u64>) -> bool {
        server > self.server
            || server == self.server && self.state.is_removed() && directory.is_some()
    }
}

impl fmt::Display for RosterChange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RosterChange::Admit { server, addresses, is_pinned, directory } => {
                let pinned = if *is_pinned { " pinned" } else { "" };
                write!(out, "admit n{server} {addresses}{pinned}")?;
                directory.iter().try_for_each(|id| write!(out, " directory={id:016x}"))
            }
            RosterChange::Describe { server, addresses } => write!(out, "n{server} at {addresses}"),
            RosterChange::Pin { place, addresses } => write!(out, "pin place {place} {addresses}"),
            RosterChange::Promote(server) => write!(out, "n{server} is a member"),
            RosterChange::Remove(server) => write!(out, "n{server} is removed"),
            RosterChange::MarkReadReplica(server) => write!(out, "n{server} is a read replica"),
            RosterChange::Vacate(server) => write!(out, "n{server} is to be replaced"),
        }
    }
}
