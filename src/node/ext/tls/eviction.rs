//! Which handshake is evicted when too many are pending, and how soon.
//!
//! Handshakes are grouped by host, and by whether the server has answered their first message. The
//! victim is the oldest of the largest group. So one host cannot displace the handshakes of
//! another, and silent connections cannot displace a handshake that is under way.
//!
//! The limit includes every unused place for a client. A burst of healthy clients that the server
//! has places for therefore causes no eviction, unless it exceeds [`CLIENT_HANDSHAKES_MAX`].

use std::time::Duration;

use mio::Token;

use super::handshake::Handshake;
use crate::config::limits::{CLIENT_HANDSHAKE_GRACE_MS, CLIENT_HANDSHAKES_MAX};
use crate::node::client::socket::ClientHost;
use crate::node::eviction_order::EvictionOrder;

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
        Group { host: ClientHost::of(handshake.address.ip()), is_answered: handshake.has_answered }
    }
}

/// The pending handshakes of each group. A lower token is older.
pub type Candidates = EvictionOrder<Group, Token>;
