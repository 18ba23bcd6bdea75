//! Decides whether a cluster without a leader can ever elect one again.
//!
//! The verdict makes an operator restore a backup, so an election that is merely under way, an old
//! answer, or a server that lags behind must not produce it.
//!
//! - A voter is *lost* if its place answers as empty, or as a later server, in a round after the
//!   one that named it as a voter. Within one round, the place may have answered first and then
//!   joined. An empty server that may still become a founder is not lost.
//! - Each server that answers is tested as a candidate, with the membership in its own log. It can
//!   count on every voter that is not lost and whose log is not known to be ahead (§5.4.1).
//! - A server that does not answer may have a newer membership in its log, under which it can win.
//!   So there is no verdict while a voter, or any place of the file, is silent.
//! - The verdict must hold for a while. That gives the other empty servers time to reach it too.

use std::collections::{BTreeMap, BTreeSet};

use super::{Decision, Empty, Initialized, Round, Setup, Wait};
use crate::config::limits::MAJORITY_LOST_DELAY_MS;
use crate::config::naming;
use crate::raft::types::ServerId;

/// What the previous round has shown, if it found the cluster without a leader.
#[derive(Clone, Debug, Default)]
pub(super) struct Leaderless {
    /// The voters in the log of any server that has answered.
    voters: BTreeSet<ServerId>,
    /// The time since which every round has found the majority lost, and the empty servers by
    /// place.
    verdict: Option<(u64, BTreeMap<u32, Empty>)>,
}

impl Leaderless {
    /// Takes a round in which some servers are running and none is the leader.
    pub(super) fn decide(self, mut round: Round, setup: &Setup, now_ms: u64) -> (Self, Decision) {
        let (since_ms, mut were_empty) = self.verdict.unwrap_or((now_ms, BTreeMap::new()));
        // An empty server that has fallen silent has reached the verdict first, and stopped.
        were_empty.retain(|place, _| !round.has_answer(*place));
        round.empty.extend(were_empty);

        let voters: BTreeSet<ServerId> =
            round.servers().flat_map(|server| server.voters.servers()).collect();
        let places = voters.iter().map(|voter| naming::place(voter.0));
        let silent = round.silent(places.chain(setup.file.keys().copied()));
        let is_lost = |voter| self.voters.contains(&voter) && is_gone(voter, &round);
        let may_elect = round.servers().any(|candidate| can_win(candidate, &round, is_lost));

        let empty: Vec<u32> = round.empty.keys().copied().collect();
        let running = round.servers().map(|server| server.server).collect();
        let verdict = (!may_elect && silent.is_empty()).then_some((since_ms, round.empty));
        let decision = if may_elect {
            Decision::Wait(Wait::Leader(silent))
        } else if verdict.is_some() && now_ms.saturating_sub(since_ms) >= MAJORITY_LOST_DELAY_MS {
            Decision::MajorityLost { empty, running }
        } else {
            Decision::Wait(Wait::MajorityInDoubt { empty, silent })
        };
        (Leaderless { voters, verdict }, decision)
    }
}

/// Whether another directory has the voter's place, and will not take the voter's id.
fn is_gone(voter: ServerId, round: &Round) -> bool {
    let place = naming::place(voter.0);
    match round.empty.get(&place) {
        Some(empty) => empty.seen.is_none() && round.record_with(voter.0, empty.token).is_none(),
        None => round.initialized.get(&place).is_some_and(|(_, other)| other.server > voter),
    }
}

fn can_win(candidate: &Initialized, round: &Round, is_lost: impl Fn(ServerId) -> bool) -> bool {
    let is_ahead = |voter: ServerId| {
        round.servers().any(|it| it.server == voter && it.last_entry > candidate.last_entry)
    };
    candidate.voters.contains(candidate.server)
        && candidate.voters.has_majority(|voter| !is_lost(voter) && !is_ahead(voter))
}
