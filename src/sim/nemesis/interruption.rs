//! Interrupts changes of the membership (S79, S80) or of the cluster version, so that they stay
//! uncommitted and are then replaced.
//!
//! A change normally commits within one round trip, which random faults rarely hit. Here the leader
//! is partitioned into a minority in the step in which it appends the change. While the majority
//! elects another leader, servers take snapshots and the minority restarts. When the partition
//! heals, the change is removed by AppendEntries or, if the majority has compacted its log, by
//! InstallSnapshot.

use super::fault::{Links, links_between};
use super::{CrashKind, Fault, FaultKind, Kinds};
use crate::raft::quorum::Membership;
use crate::sim::base::{HostId, HostSet, Micros, PerTenThousand, Random, all_hosts, host_of};

/// The probability, per tick of an interruption, that a chosen server takes a snapshot.
const SNAPSHOT_RATE: PerTenThousand = 2_500;

/// The interruption of one change.
#[derive(Debug)]
pub(crate) struct Interruption {
    /// The links between the leader's minority and the other servers.
    pub(crate) blocked: Links,
    /// The partition, and perhaps a crash.
    pub(crate) faults: Vec<Fault>,
    /// The servers that take snapshots until `ends_at`.
    snapshotting: HostSet,
    /// Some time after the partition heals, so that the cluster converges before the next one.
    ends_at: Micros,
}

/// A change that a leader has appended, and that no other server has yet.
#[derive(Debug)]
pub(crate) struct PendingChange<'a> {
    pub(crate) leader: HostId,
    /// The membership before the change.
    pub(crate) previous: &'a Membership,
    pub(crate) servers: usize,
    pub(crate) now: Micros,
    pub(crate) election_timeout: Micros,
}

impl Interruption {
    /// Returns `None` if the other servers cannot elect a leader that would replace the change.
    pub(crate) fn draw(
        random: &mut Random,
        change: &PendingChange,
        kinds: Kinds,
    ) -> Option<Interruption> {
        let &PendingChange { leader, previous, servers, now, election_timeout } = change;
        let all = all_hosts(servers);
        let leaves_majority =
            |minority: &HostSet| previous.has_majority(|it| minority & (1 << host_of(it)) == 0);
        let with_followers = (random.bits() as HostSet & all) | 1 << leader;
        let minority = [with_followers, 1 << leader].into_iter().find(leaves_majority)?;

        let blocked = links_between(minority, all & !minority);
        let lasts = random.between(election_timeout, 4 * election_timeout);
        let ends_at = now + lasts + election_timeout;
        let mut faults = vec![Fault { at: now, lasts, kind: FaultKind::Partition(blocked) }];
        if kinds.crashes && random.chance(7_000) {
            faults.push(Fault {
                // Possibly after the partition, while the change is being replaced.
                at: random.between(now + 1, ends_at),
                lasts: random.between(1_000, election_timeout),
                kind: FaultKind::Crash(
                    minority,
                    random.pick(&[CrashKind::Killed, CrashKind::PowerLost]),
                ),
            });
        }
        let snapshotting = random.pick(&[all, all, minority, !minority]);
        Some(Interruption { blocked, faults, snapshotting, ends_at })
    }

    pub(crate) fn is_over(&self, now: Micros) -> bool {
        now >= self.ends_at
    }

    /// Whether `host`, which has just ticked, should take a snapshot.
    pub(crate) fn wants_snapshot(&self, host: HostId, random: &mut Random) -> bool {
        self.snapshotting & (1 << host) != 0 && random.chance(SNAPSHOT_RATE)
    }
}
