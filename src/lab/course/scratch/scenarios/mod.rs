//! Scripted faults, for situations that need more coincidences than random faults provide.
//!
//! A scenario only decides whose clock runs and who can reach whom, and it demands no progress. If
//! a design does not elect the intended server, the rest is still a legal schedule.
//!
//! In each group of servers, the first is the candidate or the leader.

mod batches;
mod deviations;
mod snapshots;
mod steps;
mod varied;

pub use self::batches::measure_batch;
use self::batches::{SHORT_TERMS, conflict_behind_a_batch};
pub use self::deviations::Deviation;
use super::cluster::Cluster;
use super::properties::Check;
use super::protocol::Role;
use super::schedule::Stage;
use crate::lab::course::engine::Action;
use crate::raft::types::ServerId;

const ALL: [ServerId; 5] = [ServerId(1), ServerId(2), ServerId(3), ServerId(4), ServerId(5)];

/// The seeds before it have no faults.
const FIRST_VARIED_SEED: u64 = 4;

type Script = fn(&mut Cluster) -> Check;

/// The scenario of this seed, with its description, if it is one that is repeated with deviations.
pub fn choose_varied(stage: Stage, seed: u64) -> Option<(&'static str, Script)> {
    let position = usize::try_from(seed.checked_sub(FIRST_VARIED_SEED)?).ok()?;
    let &(first_stage, description, script) = varied::VARIED.get(position)?;
    (stage >= first_stage).then_some((description, script))
}

/// The scenario of this seed, if it is one that takes the size of the program's batch. It has five
/// servers. The other seeds of Figure 8 have short terms.
pub fn choose_fitted(stage: Stage, seed: u64) -> Option<fn(&mut Cluster, usize) -> Check> {
    match (stage, seed % 48) {
        (Stage::Replication, 22) => Some(|it, batch| batches::figure_8(it, batch + 1)),
        (Stage::Replication, 34) => Some(|it, batch| conflict_behind_a_batch(it, batch + 1)),
        _ => None,
    }
}

/// The size of the cluster, and its scenario.
pub fn choose(stage: Stage, seed: u64) -> Option<(u32, Script)> {
    Some(match (stage, seed % 12) {
        (Stage::Election | Stage::Replication | Stage::Persistence, 6) => (5, contested_election),
        (Stage::Replication | Stage::Persistence, 8) => (5, reelection),
        (Stage::Replication, 10) => (5, figure_8),
        (Stage::Persistence, 0) if seed.is_multiple_of(24) => (5, stalled_candidate),
        (Stage::Persistence, 10) | (Stage::Snapshots, 6) => (5, deposed_leader),
        (Stage::Snapshots, 3) if seed > 3 => (3, snapshots::vote_fills_the_disk),
        (Stage::Snapshots, 4) => (3, snapshots::restored_leader),
        (Stage::Snapshots, 5) => (5, snapshots::snapshot_between_votes),
        (Stage::Snapshots, 7) => (5, snapshots::conflict_after_the_snapshot),
        (Stage::Snapshots, 8) => (5, snapshots::on_compacted_logs),
        (Stage::Snapshots, 9) => (3, snapshots::snapshot_of_a_prefix),
        (Stage::Snapshots, 10) => (3, snapshots::late_snapshots),
        (Stage::Snapshots, 11) if seed == 11 => (5, snapshots::late_entries),
        _ => return None,
    })
}

/// `a` wins a term in which `b` campaigns too. After a crash or a heartbeat, `b` asks again.
fn contested_election(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    let has_crashes = cluster.stage >= Stage::Persistence;
    if !has_crashes {
        // `d` and `e` fall behind. If they accepted a no-op from `a`, they would refuse `b` anyway.
        cluster.elect(&[c, a, b, d, e])?;
        cluster.replicate(&[c, a, b], 1)?;
    } else if cluster.rng(a).percent(50) {
        // They learn the term from `c`, which cannot win, so their votes need separate writes.
        cluster.elect(&ALL)?;
        cluster.replicate(&[a, b, d, e], 1)?;
        cluster.time_out(&[c, a, b, d, e])?;
        cluster.time_out(&[c, d, e])?;
    }
    let term = cluster.servers[&b].term;
    cluster.time_out_until(&[b, d, e], |it| it.term > term)?;
    cluster.deliver(&[b], |_| false)?;
    cluster.elect(&[a, d, e])?;
    if has_crashes {
        cluster.at_each(&[a, d, e], Action::Restart)?;
    } else {
        // Only what `a` sends as the leader, because its request would renew a forgotten vote.
        let elected = cluster.delivered;
        cluster.time_out(&[a])?;
        cluster.pass(a, &[d, e], elected..cluster.network.len())?;
        cluster.repeat_messages(c, &[d, e])?;
    }
    if cluster.rng(b).percent(40) {
        cluster.forget_leader(&[d, e])?;
    }
    cluster.repeat_messages(b, &ALL)?;
    cluster.deliver(&[b, a, c, d, e], |_| false)
}

/// `a` leads again after its log was cut. What `b` has acknowledged must no longer count.
fn reelection(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.elect(&ALL)?;
    cluster.replicate(&[a, b], 5)?;
    cluster.elect(&[c, d, e])?;
    cluster.replicate(&[c, a, d, e], 1)?;
    cluster.elect(&[a, d, e])?;
    cluster.replicate(&[a, c], cluster.rng(a).pick(&[1, 4]))?;
    cluster.repeat_messages(b, &[a])?;
    cluster.replicate(&[a, c], 0)?;
    cluster.elect(&[d, b, e])?;
    cluster.replicate(&[d, b, e], 1)
}

fn figure_8(cluster: &mut Cluster) -> Check {
    batches::figure_8(cluster, cluster.rng(ALL[0]).pick(&SHORT_TERMS))
}

/// `c` misses an election, helps to commit, and crashes. Only `c` can then stop the old leader `a`.
fn deposed_leader(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    let sets = if cluster.stage == Stage::Snapshots { 12 } else { 1 };
    cluster.elect(&ALL)?;
    cluster.replicate(&[a], sets)?;
    cluster.elect(&[b, d, e])?;
    if cluster.stage == Stage::Snapshots {
        if cluster.variant(2) == 0 {
            // Then the last index decides the vote, and not the last term.
            cluster.replicate(&[b, a], 2)?;
        }
        cluster.commit_at_once([b, c, d])?;
    } else {
        cluster.replicate(&[b, c, d], sets)?;
    }
    if cluster.stage != Stage::Snapshots || cluster.variant(3) > 0 {
        cluster.next((c, Action::Restart))?;
    }
    cluster.repeat_messages(a, &[c])?;
    cluster.elect(&[a, c, e])?;
    cluster.replicate(&[a, c, e], 1)
}

/// `a` campaigns while its disk hangs. If it leads, then after a crash it can lead that term again.
fn stalled_candidate(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.with_stalled_disk(a, |cluster| {
        cluster.time_out_until(&[a, c, d, e], |it| it.term > 0)?;
        cluster.deliver(&[a, c, d, e], |it| it.role == Role::Leader)?;
        cluster.replicate(&[a, b], 1)
    })?;
    cluster.next((a, Action::Restart))?;
    cluster.elect(&[a, c, d])?;
    cluster.replicate(&ALL, 2)
}
