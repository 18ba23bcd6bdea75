//! Which handshake is evicted when too many are pending, and how soon.
//!
//! Handshakes are grouped by host, and by whether the server has answered their first message. The
//! victim is the oldest of the largest group. So one host cannot displace the handshakes of
//! another, and silent connections cannot displace a handshake that is under way.
//!
//! The limit includes every unused place for a client. A burst of healthy clients that the server
//! has places for therefore causes no eviction, unless it exceeds [`CLIENT_HANDSHAKES_MAX`].

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use mio::Token;

use super::handshake::Handshake;
use crate::config::limits::{CLIENT_HANDSHAKE_GRACE_MS, CLIENT_HANDSHAKES_MAX};
use crate::node::client::socket::ClientHost;

/// The age below which no handshake is evicted. At most `pending_max` stalled connections leave
/// the listen backlog in each such period. The period shrinks with the limit, so that the wait
/// behind a full backlog does not grow.
pub fn grace(pending_max: usize) -> Duration {
    let share = pending_max as f64 / CLIENT_HANDSHAKES_MAX as f64;
    Duration::from_millis(CLIENT_HANDSHAKE_GRACE_MS).mul_f64(share)
}

/// Handshakes from one host that have come equally far.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Group {
    host: ClientHost,
    pub is_answered: bool,
}

impl Group {
    pub fn of(handshake: &Handshake) -> Group {
        Group {
            host: ClientHost::of(handshake.address.ip()),
            is_answered: handshake.has_answered(),
        }
    }
}

/// The pending handshakes of each group. A lower token is older.
#[derive(Default)]
pub struct Candidates(HashMap<Group, BTreeSet<Token>>);

impl Candidates {
    pub fn insert(&mut self, group: Group, token: Token) {
        self.0.entry(group).or_default().insert(token);
    }

    pub fn remove(&mut self, group: Group, token: Token) {
        let Some(tokens) = self.0.get_mut(&group) else { return };
        tokens.remove(&token);
        if tokens.is_empty() {
            self.0.remove(&group);
        }
    }

    pub fn victim(&self) -> Option<Token> {
        let largest = self.0.values().min_by_key(|it| (Reverse(it.len()), it.first()))?;
        largest.first().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_victim_is_the_oldest_of_the_largest_group() {
        let groups = [(1, false), (2, true), (2, false), (2, false), (2, false)].map(
            |(host, is_answered)| Group {
                host: ClientHost::of([192, 0, 2, host].into()),
                is_answered,
            },
        );
        let mut candidates = Candidates::default();
        (0..groups.len()).for_each(|number| candidates.insert(groups[number], Token(number)));
        let mut evicted = Vec::new();
        while let Some(Token(number)) = candidates.victim() {
            candidates.remove(groups[number], Token(number));
            evicted.push(number);
        }
        assert_eq!(evicted, [2, 3, 0, 1, 4]);
        assert!(candidates.0.is_empty());
    }
}
