//! The scenarios of §7 and Figure 13.

use std::ops::Range;

use super::{ALL, contested_election, figure_8, reelection};
use crate::lab::course::engine::{Action, Packet};
use crate::lab::course::scratch::clients::{is_large, key};
use crate::lab::course::scratch::cluster::Cluster;
use crate::lab::course::scratch::properties::{Check, padding};
use crate::raft::types::ServerId;

/// This many large values exceed the size at which the handout suggests a snapshot.
pub const FULL_LOG: usize = 6;
/// Enough small writes, four at a time, to fill any disk.
const BATCHES_MAX: usize = 24;
const LATE_ROUNDS: usize = 10;
/// Just below the size at which the handout suggests a snapshot. There are several, because each
/// design counts its bytes in its own way.
const NEARLY_FULL_BYTES: [usize; 4] = [4_400, 4_550, 4_700, 4_850];
const VOTES_MAX: usize = 12;

/// `c` gets the keys and the saved replies only from a snapshot, and must then serve them.
pub fn restored_leader(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&[a, b, c])?;
    cluster.replicate(&[a, b, c], 4)?;
    let is_last_large = cluster.variant(2) == 0;
    // It may get the first chunk of one snapshot, and the other chunks of the next (rules 2 to 4).
    let loses_chunks = cluster.variant(3) == 2;
    for is_first in if loses_chunks { vec![true, false] } else { vec![true] } {
        cluster.write(&[a, b], 3, !is_last_large)?;
        cluster.compact(&[a, b], is_last_large)?;
        if loses_chunks {
            (0..2).try_for_each(|_| cluster.send_part(a, c, is_first))?;
        }
    }
    cluster.replicate(&[a, b, c], 0)?;
    if cluster.variant(4) >= 2 {
        cluster.next((c, Action::Restart))?;
    }
    cluster.elect(&[c, b])?;
    cluster.replicate(&[c, b], 0)?;
    for wanted in ["x", "y"] {
        cluster.request(c, Action::Read(c), |id| key(id) == wanted)?;
    }
    cluster.write(&[c, b], 8, false)?;
    cluster.repeat_every_type()
}

/// `d` and `e` vote for `a`, take or install a snapshot, and crash. Then `b` asks them again.
pub fn snapshot_between_votes(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.elect(&[c, a, b, d, e])?;
    cluster.replicate(&[c, a, b, d, e], 1)?;
    if cluster.variant(2) == 0 {
        cluster.compact(&[c, a, b], true)?;
    } else {
        // They take their own snapshots while they catch up.
        cluster.write(&[c, a, b, d, e], cluster.variant(4), true)?;
        cluster.write(&[c, a, b], 3, true)?;
    }
    cluster.replicate(&[c, a, b], 0)?;
    let term = cluster.servers[&b].term;
    cluster.time_out_until(&[b, d, e], |it| it.term > term)?;
    cluster.deliver(&[b], |_| false)?;
    cluster.elect(&[a, d, e])?;
    for voter in [d, e] {
        // With an entry of the new term, it would refuse `b` anyway.
        cluster.send_until_snapshot(a, voter)?;
        cluster.deliver(&[voter], |_| false)?;
        cluster.next((voter, Action::Restart))?;
    }
    cluster.repeat_messages(b, &[d, e])?;
    cluster.deliver(&[b, d, e], |_| false)
}

/// `c` votes for `a` in term after term, until a vote makes it take a snapshot. It crashes, and `b`
/// asks for its vote in the same term. Then `c`, which lacks a committed entry, campaigns.
pub fn vote_fills_the_disk(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&[a, b, c])?;
    let nearly_full = NEARLY_FULL_BYTES[cluster.variant(4)];
    for _ in 0..2 * FULL_LOG {
        let Some(free) = nearly_full.checked_sub(cluster.servers[&c].disk_bytes()) else { break };
        cluster.write(&[a, b, c], 1, free > padding().len())?;
    }
    cluster.set(a)?;
    cluster.time_out(&[a, b])?;
    // A leader does not campaign.
    cluster.next((a, Action::Restart))?;
    let snapshots = cluster.servers[&c].snapshots;
    for _ in 0..VOTES_MAX {
        let start = cluster.network.len();
        let term = cluster.servers[&c].term;
        for candidate in [a, b] {
            cluster.time_out_until(&[candidate, c], |it| it.term > term)?;
            cluster.deliver(&[candidate], |_| false)?;
        }
        cluster.pass(a, &[c], start..cluster.network.len())?;
        if cluster.servers[&c].snapshots > snapshots {
            cluster.next((c, Action::Restart))?;
            cluster.pass(b, &[c], start..cluster.network.len())?;
            cluster.pass(c, &[a, b], start..cluster.network.len())?;
            cluster.elect(&[c, b])?;
            return cluster.replicate(&[c, b], 1);
        }
    }
    Ok(())
}

/// The log of `a` matches the snapshot of `b`, and conflicts after it. `a` keeps those entries
/// (rule 6), but its reply must not acknowledge them.
pub fn conflict_after_the_snapshot(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.elect(&[e, a, b, c, d])?;
    // `a` does not learn that these are committed, so its rejection may point before them.
    cluster.write(&[e, a], FULL_LOG, true)?;
    cluster.replicate(&[e, b, c, d], 0)?;
    cluster.time_out(&[e, b, c, d])?;
    cluster.elect(&[a, c, d])?;
    cluster.write(&[a], 4, false)?;
    // With entries from `c`, the first AppendEntries of `b` does not match the log of `a`.
    cluster.elect(&[c, b, d])?;
    cluster.write(&[c, b], 1, false)?;
    cluster.elect(&[b, c, d])?;
    cluster.write(&[b, c], 1, false)?;
    let applied = cluster.history.applied.len();
    cluster.time_out_until(&[b, a], |it| it.applied > applied)?;
    cluster.elect(&[a, d, e])?;
    cluster.replicate(&[a, d, e], 1)
}

/// The acknowledgements of `c` are late, so it is sent a snapshot of a prefix of its log. They then
/// commit the rest of that log, which `c` must keep (rule 6).
pub fn snapshot_of_a_prefix(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&[a, b, c])?;
    cluster.replicate(&[a, b, c], 1)?;
    let prefix = [1, FULL_LOG, 2 * FULL_LOG][cluster.variant(3)];
    let late = delay_replies(cluster, [prefix, FULL_LOG, 0], 100)?;
    // The messages after the snapshot would bring the entries again.
    let snapshots = cluster.servers[&c].snapshots;
    for at in late {
        if cluster.network[at].to == c && cluster.servers[&c].snapshots == snapshots {
            cluster.pass(a, &[c], at..at + 1)?;
        }
    }
    if cluster.variant(2) == 0 {
        cluster.next((c, Action::Restart))?;
    }
    cluster.elect(&[b, c])?;
    cluster.replicate(&[b, c], 1)
}

/// Whatever `a` sends while it waits for `c` arrives only after `c` has applied later entries.
pub fn late_snapshots(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&[b, a])?;
    cluster.replicate(&[b, a], 2)?;
    cluster.elect(&[a, b])?;
    let start = cluster.network.len();
    cluster.replicate(&[a, b, c], 0)?;
    // `c` was behind, so its first reply is a rejection. Repeated, it may draw a snapshot too.
    let rejection = cluster.network[start..].iter().find(|it| it.from == c).map(Packet::receive);
    let chance = [70, 40, 70, 0][cluster.variant(4)];
    for _ in 0..LATE_ROUNDS {
        // With varying amounts, the two servers take their snapshots at different entries.
        let mut rng = cluster.rng(a);
        let counts = [rng.pick(&[1, 1, 3]), rng.pick(&[1, 2]), rng.below(2)];
        let late = delay_replies(cluster, counts, chance)?;
        cluster.time_out(&[a, c])?;
        cluster.pass(a, &[c], late)?;
        rejection.into_iter().try_for_each(|it| cluster.next(it))?;
        cluster.write(&[a, b, c], 1, false)?;
    }
    cluster.repeat_every_type()
}

/// `b` compacts its whole log, and then gets every message of `a` again. An old entry that it
/// appends behind its snapshot has the current term, so the next writes do not replace it.
pub fn late_entries(cluster: &mut Cluster) -> Check {
    let [a, b, c, ..] = ALL;
    cluster.elect(&ALL)?;
    // These exceed the limit of a disk, and `b` stores them all before any is committed.
    cluster.write(&[a, b], 2 * FULL_LOG, true)?;
    cluster.commit_in_turn([a, b, c])?;
    cluster.repeat_messages(a, &[b])?;
    // If the old entry is a no-op, only the second write shows that `b` has skipped the first.
    cluster.write(&[a, b, c], 2, true)?;
    cluster.commit_in_turn([a, b, c])
}

/// `a` gets three batches of writes. `b` commits the first, while `c` stores the first two, and its
/// replies are delayed. Returns the packets that `a` has sent meanwhile, which have not arrived.
fn delay_replies(
    cluster: &mut Cluster,
    counts: [usize; 3],
    large_percent: usize,
) -> Check<Range<usize>> {
    let [a, b, c, ..] = ALL;
    let write = |it: &mut Cluster, count| it.write(&[a], count, it.rng(b).percent(large_percent));
    let start = cluster.network.len();
    write(cluster, counts[0])?;
    cluster.pass(a, &[b], start..cluster.network.len())?;
    write(cluster, counts[1])?;
    // A leader that pipelines goes back only after a rejection, so its newest packet comes first.
    let sent = cluster.network.len();
    let disk = cluster.servers[&c].disk.clone();
    let newest = cluster.network.iter().rposition(|it| it.to == c).unwrap_or(sent);
    cluster.pass(a, &[c], newest..sent)?;
    let rejected = if cluster.servers[&c].disk == disk { cluster.network.len() } else { sent };
    cluster.pass(a, &[c], start..sent)?;
    cluster.pass(b, &[a], start..sent)?;
    cluster.pass(c, &[a], sent..rejected)?;
    write(cluster, counts[2])?;
    let late = sent..cluster.network.len();
    cluster.pass(c, &[a], rejected..late.end)?;
    Ok(late)
}

/// The scenarios of the earlier stages, in which an index is now no position in the log.
pub fn on_compacted_logs(cluster: &mut Cluster) -> Check {
    let [a, b, c, d, e] = ALL;
    cluster.elect(&[e, a, b, c, d])?;
    cluster.commit_at_once([e, a, b])?;
    cluster.replicate(&[e, a, b, c, d], 0)?;
    [contested_election, reelection, figure_8][cluster.variant(3)](cluster)
}

impl Cluster<'_, '_> {
    /// Large writes set `y`, and the others change `x`. A heartbeat follows them.
    pub(super) fn write(&mut self, group: &[ServerId], count: usize, are_large: bool) -> Check {
        for _ in 0..count {
            self.request(group[0], Action::Propose, |id| is_large(id) == are_large)?;
        }
        self.deliver(group, |_| false)?;
        self.time_out(group)
    }

    /// Writes until the leader has taken a snapshot.
    fn compact(&mut self, group: &[ServerId], are_large: bool) -> Check {
        let snapshots = self.servers[&group[0]].snapshots;
        for _ in 0..if are_large { 2 * FULL_LOG } else { BATCHES_MAX } {
            if self.servers[&group[0]].snapshots == snapshots {
                self.write(group, if are_large { 1 } else { 4 }, are_large)?;
            }
        }
        Ok(())
    }

    /// `first` stores all entries before any is committed, so its snapshot leaves its log empty.
    pub(super) fn commit_at_once(&mut self, [leader, first, second]: [ServerId; 3]) -> Check {
        self.write(&[leader, first], FULL_LOG * self.rng(leader).pick(&[1, 2]), true)?;
        self.replicate(&[leader, second], 0)?;
        self.time_out(&[leader, first, second])
    }

    /// One follower after the other gets heartbeats until it stores nothing more, because some
    /// designs send one entry with each. Then both learn the commit index.
    fn commit_in_turn(&mut self, group @ [leader, first, second]: [ServerId; 3]) -> Check {
        for follower in [first, second] {
            for _ in 0..=2 * FULL_LOG {
                let disk = self.servers[&follower].disk.clone();
                self.time_out(&[leader, follower])?;
                if self.servers[&follower].disk == disk {
                    break;
                }
            }
        }
        self.time_out(&group)
    }

    /// If a heartbeat has several messages, delivers either only the first or only the others.
    fn send_part(&mut self, leader: ServerId, follower: ServerId, is_first: bool) -> Check {
        let start = self.network.len();
        self.time_out(&[leader])?;
        let end = self.network.len();
        let second = (start..end).filter(|&at| self.network[at].to == follower).nth(1);
        let part =
            if is_first { start..second.unwrap_or(end) } else { second.unwrap_or(start)..end };
        self.pass(leader, &[follower], part)?;
        self.pass(follower, &[leader], end..self.network.len())
    }

    /// Ends as soon as the follower has a new snapshot.
    pub(super) fn send_until_snapshot(&mut self, leader: ServerId, follower: ServerId) -> Check {
        let snapshots = self.servers[&follower].snapshots;
        for _ in 0..FULL_LOG {
            if self.servers[&follower].snapshots == snapshots {
                self.next((leader, Action::Timeout))?;
                self.deliver(&[follower, leader], |it| it.snapshots > snapshots)?;
            }
        }
        Ok(())
    }
}
