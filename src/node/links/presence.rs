//! Decides when an unreachable peer deserves a warning.
//!
//! Servers are started and stopped one after another, so some absence is normal. A peer that has
//! not been seen yet, or has said goodbye, is given time, and more as long as other peers keep
//! arriving or leaving. A peer that has vanished without a goodbye is reported almost at once.

use std::time::{Duration, Instant};

use crate::raft::Raft;
use crate::raft::types::ServerId;

/// How long a peer that has vanished without a goodbye may be unreachable before a warning.
const VANISHED: Duration = Duration::from_secs(1);

/// The timeout for a peer that has not been seen yet or has said goodbye, counted from the last
/// time that any peer arrived or left.
const ABSENCE: Duration = Duration::from_secs(10);

/// The longest such timeout, so that a peer which keeps restarting does not hide another's absence.
const ABSENCE_MAX: Duration = Duration::from_secs(60);

/// The last thing that a peer has done, and when.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// Nothing since its link was created.
    Awaited(Instant),
    /// It has connected to this server.
    Arrived(Instant),
    /// It has announced its shutdown.
    Left(Instant),
}

impl Presence {
    /// When to warn about this peer, which has been unreachable `since`. `all` is the presence of
    /// every peer.
    pub fn warning_due(self, since: Instant, all: &[Presence]) -> Instant {
        match self {
            Presence::Arrived(at) => at.max(since) + VANISHED,
            Presence::Awaited(at) | Presence::Left(at) => {
                let latest = all.iter().map(|other| other.time()).fold(at, Instant::max);
                (latest + ABSENCE).min(at + ABSENCE_MAX)
            }
        }
    }

    /// Whether the peer has said goodbye recently, and has not returned.
    pub fn has_just_left(self, now: Instant) -> bool {
        matches!(self, Presence::Left(at) if now < at + ABSENCE)
    }

    /// Whether the peer has arrived recently, or its absence is still expected.
    pub fn is_in_transition(self, now: Instant, all: &[Presence]) -> bool {
        match self {
            Presence::Arrived(at) => now < at + ABSENCE,
            Presence::Awaited(_) | Presence::Left(_) => now < self.warning_due(now, all),
        }
    }

    fn time(self) -> Instant {
        let (Presence::Awaited(at) | Presence::Arrived(at) | Presence::Left(at)) = self;
        at
    }
}

/// Nothing is missing while a server that is only listed, or only admitted, is down.
pub fn is_member(raft: &Raft, peer: ServerId) -> bool {
    raft.membership().is_unknown()
        || raft.membership().contains(peer)
        || raft.learner() == Some(peer)
        || raft.read_replicas().any(|replica| replica == peer)
}

#[cfg(test)]
mod tests {
    use super::Presence::{Arrived, Awaited, Left};
    use super::*;

    #[test]
    fn an_expected_absence_is_reported_late_but_not_never() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(Arrived(at(0)).warning_due(at(5), &[Left(at(5))]), at(6), "it has vanished");
        assert_eq!(Arrived(at(7)).warning_due(at(5), &[]), at(8), "it has only just returned");
        for absent in [Awaited(at(0)), Left(at(0))] {
            assert_eq!(absent.warning_due(at(0), &[absent]), at(10));
            assert_eq!(absent.warning_due(at(0), &[Arrived(at(4)), Left(at(8))]), at(18));
            assert_eq!(absent.warning_due(at(0), &[Arrived(at(500))]), at(60));
        }
    }
}
