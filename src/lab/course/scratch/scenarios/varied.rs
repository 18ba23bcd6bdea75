//! The scenarios that are repeated with deviations. They have three servers, of which mostly two
//! can reach each other, so that a commit depends on each of them.

use super::ALL;
use super::snapshots::FULL_LOG;
use crate::lab::course::engine::Action;
use crate::lab::course::scratch::clients::is_large;
use crate::lab::course::scratch::cluster::Cluster;
use crate::lab::course::scratch::properties::Check;
use crate::lab::course::scratch::schedule::Stage;
use crate::raft::types::ServerId;

/// The first stage that has the scenario, what the report says about it, and its steps.
pub const VARIED: [(Stage, &str, super::Script); 5] = [
    (Stage::Election, "n1 leads, and each follower is unreachable for a while", one_leader),
    (Stage::Replication, "n1 is deposed, gets its log repaired, and leads again", leader_returns),
    (Stage::Snapshots, "the log of n3 ends one entry before the snapshot of n1", |scenario| {
        near_the_snapshot(scenario, 0)
    }),
    (
        Stage::Snapshots,
        "the log of n3 ends with the last entry of the snapshot of n1",
        |scenario| near_the_snapshot(scenario, 1),
    ),
    (Stage::Snapshots, "the log of n3 ends one entry after the snapshot of n1", |scenario| {
        near_the_snapshot(scenario, 2)
    }),
];

fn one_leader(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.mark();
    cluster.time_out(&[b])?;
    cluster.elect(&[a, c])?;
    if cluster.stage == Stage::Election {
        // `b` still campaigns in that term.
        cluster.mark();
    }
    cluster.serve(&[a, b, c])?;
    cluster.fill_log(&[a, b])?;
    cluster.serve(&[a, c])?;
    cluster.serve(&[a, c])?;
    cluster.mark();
    Ok(())
}

fn leader_returns(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&[a, b, c])?;
    cluster.serve(&[a, b, c])?;
    cluster.mark();
    (0..2).try_for_each(|_| cluster.serve(&[a]))?;
    cluster.elect(&[b, c])?;
    cluster.fill_log(&[b, c])?;
    // `a` still takes itself for the leader.
    cluster.mark();
    cluster.serve(&[b, a])?;
    cluster.elect(&[a, c])?;
    cluster.serve(&[a, c])?;
    cluster.mark();
    Ok(())
}

/// `a` gets two sets, and takes a snapshot when `b` has stored the first. `c` stores `count` of
/// them. Its replies are late, so `a` sends the snapshot in any case, and that message is lost.
fn near_the_snapshot(cluster: &mut Cluster, count: usize) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&[a, b, c])?;
    cluster.serve(&[a, b, c])?;
    let mut sent = vec![cluster.network.len()];
    for _ in 0..2 {
        cluster.set(a)?;
        cluster.time_out(&[a])?;
        sent.push(cluster.network.len());
    }
    // These fill the disk of `a`, so that it takes a snapshot at its next commit.
    cluster.write(&[a], FULL_LOG, true)?;
    cluster.pass(a, &[c], sent[0]..sent[count])?;
    cluster.pass(a, &[b], sent[0]..sent[1])?;
    cluster.pass(b, &[a], sent[0]..cluster.network.len())?;
    cluster.mark();
    cluster.time_out(&[a])?;
    cluster.pass(c, &[a], sent[0]..cluster.network.len())?;
    cluster.mark();
    cluster.round_trip(a, c, cluster.network.len())?;
    cluster.mark();
    Ok(())
}

impl Cluster<'_, '_> {
    fn serve(&mut self, group: &[ServerId]) -> Check {
        if self.stage >= Stage::Retries {
            self.request(group[0], Action::Propose, |id| !is_large(id))?;
        }
        self.set_and_get(group[0])?;
        self.deliver(group, |_| false)?;
        self.time_out(group)
    }

    fn fill_log(&mut self, group: &[ServerId]) -> Check {
        if self.stage == Stage::Snapshots {
            self.write(group, FULL_LOG, true)?;
        }
        self.serve(group)
    }
}
