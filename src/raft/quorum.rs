//! Majorities. No other file of the core counts servers.
//!
//! Any two majorities of the same voters have a server in common. Every safety argument of the
//! paper rests on that: the common server cannot vote for two leaders, and it carries a committed
//! entry into the next election. [`super::membership`] explains how the voters change.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::types::ServerId;

/// The voting members of the cluster. The default is empty, for a server that is waiting to be
/// added and does not know the voters yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Membership {
    voters: BTreeSet<ServerId>,
}

impl Membership {
    /// A membership of these voters. Panics if there are none.
    pub fn new(voters: impl IntoIterator<Item = ServerId>) -> Membership {
        let voters: BTreeSet<ServerId> = voters.into_iter().collect();
        assert!(!voters.is_empty(), "a cluster has at least one voter");
        Membership { voters }
    }

    /// This membership plus `server`.
    pub fn with(&self, server: ServerId) -> Membership {
        Membership::new(self.servers().chain([server]))
    }

    /// This membership without `server`. Panics if no voter remains.
    pub fn without(&self, server: ServerId) -> Membership {
        Membership::new(self.peers_of(server))
    }

    /// Whether this is the empty default.
    pub fn is_unknown(&self) -> bool {
        self.voters.is_empty()
    }

    /// Whether `server` is a member.
    pub fn contains(&self, server: ServerId) -> bool {
        self.voters.contains(&server)
    }

    /// All members, in ascending order.
    pub fn servers(&self) -> impl Iterator<Item = ServerId> + '_ {
        self.voters.iter().copied()
    }

    /// All members except `server`.
    pub fn peers_of(&self, server: ServerId) -> impl Iterator<Item = ServerId> + '_ {
        self.servers().filter(move |&other| other != server)
    }

    /// Whether more than half of the voters satisfy `holds`. Without voters there is no majority.
    pub fn has_majority(&self, holds: impl Fn(ServerId) -> bool) -> bool {
        let count = self.servers().filter(|&server| holds(server)).count();
        count >= self.majority()
    }

    /// The highest value that a majority of the voters have reached. Panics if there are no voters.
    ///
    /// For three servers at 7, 5 and 3 it is 5, because two of them have at least 5.
    pub fn majority_value<T: Ord + Copy>(&self, value: impl Fn(ServerId) -> T) -> T {
        assert!(!self.is_unknown(), "a majority needs at least one voter");
        let mut values: Vec<T> = self.servers().map(value).collect();
        values.sort_unstable();
        values[values.len() - self.majority()]
    }

    /// The number of servers that are in only one of the two memberships.
    pub(super) fn distance(&self, other: &Membership) -> usize {
        self.servers().filter(|&server| !other.contains(server)).count()
            + other.servers().filter(|&server| !self.contains(server)).count()
    }

    pub(crate) fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }
}

/// `n1 n2 n3`
impl fmt::Display for Membership {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<String> = self.servers().map(|server| server.to_string()).collect();
        out.write_str(&names.join(" "))
    }
}
