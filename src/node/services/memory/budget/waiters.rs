//! The order in which waiting connections get their reservations.
//!
//! In order of arrival, a new request would wait until thousands of stalled clients had each been
//! admitted and evicted. So turns rotate. The smallest reservation and the newest one keep the
//! server responsive, and the oldest lets none starve. A connection that queues again in the middle
//! of its pipeline does not count as new.
//!
//! The turn of a connection that reads ahead lasts for its whole pipeline. New requests have a
//! deadline, so those that have arrived meanwhile go next.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use crate::server::gateway::ClientId;

/// A place in the queue. Later tickets are higher.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(u64);

/// The connections that wait for a reservation.
#[derive(Default)]
pub struct Waiters {
    by_age: BTreeMap<Ticket, (ClientId, usize)>,
    by_size: BTreeSet<(usize, Reverse<Ticket>)>,
    /// The waiters that had no replies outstanding when they began to wait.
    newcomers: BTreeSet<Ticket>,
    tickets_issued: u64,
    turn: Turn,
    /// The turns that go to newcomers before the rotation continues.
    extra_turns: usize,
}

#[derive(Clone, Copy, Default)]
enum Turn {
    #[default]
    Smallest,
    Oldest,
    Newest,
}

impl Waiters {
    pub fn len(&self) -> usize {
        self.by_age.len()
    }

    /// Adds a connection that needs `bytes`. With a `ticket`, updates its need and keeps its age.
    pub fn insert(&mut self, ticket: Option<Ticket>, client: ClientId, bytes: usize) -> Ticket {
        self.tickets_issued += 1;
        let ticket = ticket.unwrap_or(Ticket(self.tickets_issued));
        if let Some((_, size)) = self.by_age.get(&ticket) {
            self.by_size.remove(&(*size, Reverse(ticket)));
        }
        let size = bytes.next_power_of_two(); // similar sizes count as equal
        self.by_age.insert(ticket, (client, size));
        self.by_size.insert((size, Reverse(ticket)));
        ticket
    }

    pub fn add_newcomer(&mut self, ticket: Ticket) {
        self.newcomers.insert(ticket);
    }

    pub fn remove(&mut self, ticket: Ticket) {
        self.newcomers.remove(&ticket);
        self.extra_turns = self.extra_turns.min(self.newcomers.len());
        if let Some((_, size)) = self.by_age.remove(&ticket) {
            self.by_size.remove(&(size, Reverse(ticket)));
        }
    }

    /// The connection that needs the least, and its need rounded up to a power of two.
    pub fn smallest(&self) -> Option<(ClientId, usize)> {
        self.by_age.get(&self.by_size.first()?.1.0).copied()
    }

    /// The connection whose turn it is.
    pub fn next(&self) -> Option<ClientId> {
        let waiter = match self.turn {
            _ if self.extra_turns > 0 => self.by_age.get(self.newcomers.first()?).copied(),
            Turn::Smallest => self.smallest(),
            Turn::Newest if let Some(it) = self.newcomers.last() => self.by_age.get(it).copied(),
            Turn::Oldest | Turn::Newest => self.by_age.values().next().copied(),
        };
        waiter.map(|(client, _)| client)
    }

    /// A connection that has read ahead has given up the overdraft.
    pub fn end_long_turn(&mut self) {
        self.extra_turns = self.newcomers.len();
    }

    pub fn end_turn(&mut self) {
        if self.extra_turns > 0 {
            self.extra_turns -= 1;
            return;
        }
        self.turn = match self.turn {
            Turn::Smallest => Turn::Oldest,
            Turn::Oldest => Turn::Newest,
            Turn::Newest => Turn::Smallest,
        };
    }
}
