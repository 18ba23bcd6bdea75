//! The scenarios whose damage depends on how many entries a leader sends at once.
//!
//! A message that carries the whole rest of the log hides some mistakes. So the grader measures the
//! program's batch, and then lets one term have more entries than that.

use super::ALL;
use crate::lab::course::engine::Action;
use crate::lab::course::scratch::cluster::Cluster;
use crate::lab::course::scratch::properties::Check;
use crate::raft::types::ServerId;

/// A larger batch counts as unlimited, because longer terms would take too long to grade.
const BATCH_ENTRIES_MAX: usize = 100;

/// For a term that is not fitted to the batch.
pub const SHORT_TERMS: [usize; 3] = [1, 4, 12];

/// One heartbeat can bring a follower only one entry, or take its leader only one entry back.
const SPARE_HEARTBEATS: usize = 6;

/// How many entries the program sends at once, if that is limited.
///
/// Messages are opaque. But a leader with many uncommitted entries applies as many as its follower
/// acknowledges in one reply.
pub fn measure_batch(cluster: &mut Cluster) -> Check<Option<usize>> {
    let [a, b, ..] = ALL;
    cluster.elect(&[a, b])?;
    cluster.replicate(&[a, b], 1)?;
    let before = cluster.history.applied.len();
    cluster.append_alone(a, BATCH_ENTRIES_MAX + 1)?;
    cluster.send_until_applied(&[a, b], BATCH_ENTRIES_MAX)?;
    Ok(Some(cluster.history.applied.len() - before).filter(|it| *it <= BATCH_ENTRIES_MAX))
}

/// `a` spreads its entries of an old term, and fails at its first commit. `e` may overwrite them.
/// If they fill a batch, `c` acknowledges some of them before it has the no-op of the new term.
pub fn figure_8(cluster: &mut Cluster, entries: usize) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.elect(&ALL)?;
    cluster.replicate_to_minority([a, b], entries)?;
    cluster.elect(&[e, c, d])?;
    cluster.replicate(&[e], 1)?;
    cluster.elect(&[a, c, b])?;
    // The first acknowledgement of `c` will then complete a majority.
    cluster.time_out(&[a, b])?;
    cluster.send_until_applied(&[a, b, c], entries)?;
    cluster.elect(&[e, c, d])?;
    cluster.replicate(&[e, c, d], 1)
}

/// The last entry of `a` conflicts with a committed one. If `c` backs up over that whole term, its
/// first batch ends before the conflict, and `a` must commit no further (Figure 2).
pub fn conflict_behind_a_batch(cluster: &mut Cluster, entries: usize) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.elect(&ALL)?;
    // `a` does not learn that these are committed, so its rejection may point before them.
    cluster.replicate_to_minority([a, b], entries)?;
    cluster.append_alone(a, 1)?;
    cluster.elect(&[b, c, d])?;
    cluster.append_alone(b, 1)?;
    let committed = cluster.history.applied.len() + entries + 1;
    cluster.send_until(&[b, c, d], entries, |it| it.servers[&c].applied >= committed)?;
    // The first message of `b` would begin at the conflict, but that of `c` begins after it.
    cluster.elect(&[c, d, e])?;
    cluster.send_until(&[c, a, b], entries, |it| it.servers[&a].applied >= committed)
}

impl Cluster<'_, '_> {
    /// The leader stores these sets, and all of its messages are lost.
    fn append_alone(&mut self, leader: ServerId, sets: usize) -> Check {
        for _ in 0..sets {
            self.next((leader, Action::Propose))?;
            // Otherwise one answer would release the messages of all sets, and might be too long.
            self.next((leader, Action::Sync))?;
        }
        self.deliver(&[leader], |_| false)
    }

    /// The entries take at most three batches. After more heartbeats without a majority, some
    /// designs would step down.
    fn replicate_to_minority(&mut self, pair: [ServerId; 2], sets: usize) -> Check {
        self.append_alone(pair[0], sets)?;
        (0..3).try_for_each(|_| self.time_out(&pair))
    }

    /// Ends as soon as the leader applies something new. Its followers may lack `entries`.
    fn send_until_applied(&mut self, group: &[ServerId], entries: usize) -> Check {
        let applied = self.history.applied.len();
        self.send_until(group, entries, |it| it.history.applied.len() > applied)
    }

    /// Allows enough heartbeats for the leader to back up over `entries`.
    fn send_until(
        &mut self,
        group: &[ServerId],
        entries: usize,
        goal: impl Fn(&Self) -> bool,
    ) -> Check {
        for _ in 0..entries + SPARE_HEARTBEATS {
            if !goal(self) {
                self.next((group[0], Action::Timeout))?;
                self.deliver_until(group, &goal)?;
            }
        }
        Ok(())
    }
}
