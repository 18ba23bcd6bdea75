//! Decides when a server suspends itself because of a conflicting peer.
//!
//! The conflict may just as well be the peer's fault, and a stale server must not stop a cluster.
//! So a server yields only while that loses nothing. The first matching row applies:
//!
//! | Situation | Suspended |
//! |---|---|
//! | This server has joined its cluster, or the cluster has been used | no |
//! | The peer's log is empty | no |
//! | The peer used to agree, so it is the one that was replaced or rolled back | no |
//! | This server holds a backup, and the peer's cluster is the same servers, begun empty | no |
//! | Some initial member has not been seen to agree | yes |
//! | All agree, and the conflict is news | no |
//! | All agree, and without them the peer's voters have no majority | no |
//! | All agree, and the peer's cluster may still have a majority | yes |

use std::collections::BTreeSet;

use crate::raft::quorum::Membership;
use crate::raft::types::ServerId;
use crate::transport::handshake::{LogState, Standing};

/// How far this server's own cluster has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Some initial member has not been seen to agree.
    Incomplete,
    /// All initial members have been seen to agree.
    Complete,
    /// A client has written to it, or this server has joined it.
    Used,
}

/// What the rule needs to know about this server.
#[derive(Clone, Copy, Debug)]
pub(super) struct Founder<'a> {
    pub(super) stage: Stage,
    pub(super) initial_members: &'a [ServerId],
    pub(super) is_restored: bool,
}

/// A peer that cannot be in one cluster with this server.
#[derive(Clone, Copy, Debug)]
pub(super) enum Conflict<'a> {
    /// Found in a handshake. A peer that has sent no standing may well have a log.
    New { standing: Option<&'a Standing>, used_to_agree: bool },
    /// It has suspended this server. Its voters are unknown if it has not reported them.
    Recorded { voters: &'a BTreeSet<ServerId> },
}

pub(super) fn suspends(ours: Founder, conflict: Conflict) -> bool {
    let is_ours = |server| ours.initial_members.contains(&server);
    let lacks_our_backup = |peer: &Standing| {
        let has_our_members = peer.voters.iter().eq(ours.initial_members);
        ours.is_restored && peer.began_empty && has_our_members
    };
    match (ours.stage, conflict) {
        (Stage::Used, _) => false,
        (_, Conflict::New { standing: Some(peer), .. }) if peer.log == LogState::Empty => false,
        (_, Conflict::New { used_to_agree: true, .. }) => false,
        (_, Conflict::New { standing: Some(peer), .. }) if lacks_our_backup(peer) => false,
        (Stage::Incomplete, _) => true,
        (Stage::Complete, Conflict::New { .. }) => false,
        (Stage::Complete, Conflict::Recorded { voters }) => {
            voters.is_empty()
                || Membership::new(voters.clone()).has_majority(|server| !is_ours(server))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBERS: [ServerId; 3] = [ServerId(1), ServerId(2), ServerId(3)];

    fn voters(ids: &[u32]) -> BTreeSet<ServerId> {
        ids.iter().copied().map(ServerId).collect()
    }

    fn peer(log: LogState, ids: &[u32], began_empty: bool) -> Standing {
        Standing { log, removed_at: None, voters: voters(ids), began_empty }
    }

    fn new(standing: &Standing) -> Conflict<'_> {
        Conflict::New { standing: Some(standing), used_to_agree: false }
    }

    /// The results are for an incomplete cluster, an incomplete restored one, and a complete one.
    #[track_caller]
    fn check(conflict: Conflict, [incomplete, restored, complete]: [bool; 3]) {
        let at = |stage, is_restored| {
            suspends(Founder { stage, initial_members: &MEMBERS, is_restored }, conflict)
        };
        assert_eq!(at(Stage::Incomplete, false), incomplete);
        assert_eq!(at(Stage::Incomplete, true), restored);
        for is_restored in [false, true] {
            assert_eq!(at(Stage::Complete, is_restored), complete);
            assert!(!at(Stage::Used, is_restored));
        }
    }

    #[test]
    fn a_server_is_suspended_as_the_table_says() {
        use LogState::{Empty, Started, Used};
        let agreed = Conflict::New { standing: None, used_to_agree: true };
        let old = Conflict::New { standing: None, used_to_agree: false };
        check(new(&peer(Empty, &[1], true)), [false, false, false]);
        check(agreed, [false, false, false]);
        check(new(&peer(Used, &[1, 2, 3], true)), [true, false, false]);
        check(new(&peer(Used, &[1, 2, 3], false)), [true, true, false]);
        check(new(&peer(Started, &[1], true)), [true, true, false]);
        check(old, [true, true, false]);
        check(Conflict::Recorded { voters: &voters(&[1, 2, 3, 4, 5]) }, [true, true, false]);
        check(Conflict::Recorded { voters: &voters(&[2, 3, 4, 5]) }, [true, true, false]);
        check(Conflict::Recorded { voters: &voters(&[3, 4, 5]) }, [true, true, true]);
        check(Conflict::Recorded { voters: &voters(&[4, 5, 6]) }, [true, true, true]);
        check(Conflict::Recorded { voters: &BTreeSet::new() }, [true, true, true]);
    }
}
