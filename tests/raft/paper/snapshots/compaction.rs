//! Log compaction (§7): which entries a server drops, and which it keeps for lagging followers.

use super::{commit_up_to, sending_leader};
use crate::support::*;

/// Entries can commit on other servers' disks first. They must still be written here (M13).
#[test]
fn only_durable_entries_are_compacted() {
    let mut follower = server(2).in_term(1);
    follower.sync();
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.take_snapshot();
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    let write = follower.take_write(usize::MAX).expect("a pending write");
    assert_eq!(write.entries.len(), 2);
}

/// A bounded tail of the log stays for followers that are slightly behind.
#[test]
fn a_tail_of_the_log_is_kept() {
    let log: Vec<(u64, u64)> = (1..=20).map(|index| (index, 1)).collect();
    let mut leader = server(1)
        .with_log(&log)
        .with_options(|options| options.snapshots.tail_bytes = 5 * 40)
        .steady_leader();
    leader.take_snapshot();
    let kept = leader.log_ids().len();
    assert!((1..=6).contains(&kept), "{kept} entries of about 45 bytes are kept");
}

/// After an installation, the log begins at the snapshot before the state machine has reached it.
#[test]
fn nothing_is_compacted_before_the_start_of_the_log() {
    let follower = server(2).with_snapshot(10, 1, 100);
    assert_eq!(follower.log().index_before(index(3), 0), index(10));
}

/// Freeing a large log at once would hold the lock too long. The log is valid after each step.
#[test]
fn a_large_log_is_compacted_in_steps() {
    let log: Vec<(u64, u64)> = (1..=20).map(|index| (index, 1)).collect();
    let mut leader = server(1)
        .with_log(&log)
        .with_options(|options| options.snapshots.forget_entries_max = 8)
        .steady_leader();
    leader.take_snapshot();
    let newest = leader.log().last_index().0;
    let mut bases = vec![leader.log().base().index.0];
    for _ in 0..4 {
        leader.ticks(1);
        bases.push(leader.log().base().index.0);
    }
    assert_eq!(bases, [8, 16, newest, newest, newest]);
}

/// S83: otherwise the follower would need one snapshot after another forever.
#[test]
fn the_log_after_a_snapshot_in_transfer_is_kept_up_to_a_bound() {
    for (bound, base) in [(1_000_000, 4), (0, 6)] {
        let mut leader = sending_leader(bound);
        leader.propose(command("x")).expect("a leader accepts the request");
        leader.propose(command("y")).expect("a leader accepts the request");
        commit_up_to(&mut leader, 6);
        leader.take_snapshot();
        assert_eq!(leader.log().base().index, index(base));
        assert_eq!(leader.snapshots_in_use().len(), 2, "the older file is still needed");
    }
}

/// S83: how much to keep is decided once per snapshot, not in each compaction step. A follower that
/// has just installed an older snapshot needs the log after it.
#[test]
fn the_log_after_a_snapshot_is_kept_once_the_follower_has_installed_it() {
    let mut leader = sending_leader(1_000_000);
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.propose(command("y")).expect("a leader accepts the request");
    commit_up_to(&mut leader, 6);
    leader.take_snapshot();
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.snapshots_in_use().len(), 1, "the older file is released");
    leader.ticks(5);
    assert_eq!(leader.log().base().index, index(4), "the log after the snapshot is kept");
}

/// S83: a follower that has its snapshot, but not yet the log after it, does not lose that log to
/// the next snapshot.
#[test]
fn the_log_is_kept_until_a_follower_has_caught_up() {
    let write = |leader: &mut Server, last: u64| {
        leader.propose(command("x")).expect("a leader accepts the request");
        commit_up_to(leader, last);
    };
    let mut leader = sending_leader(1_000_000);
    (5..=6).for_each(|last| write(&mut leader, last));
    leader.step(N3, reply(term(2)).matching(4));
    let two_entries = leader.log().bytes_between(index(4), index(6));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(4), "the follower is catching up");
    leader.step(N3, reply(term(2)).matching(6));
    (7..=8).for_each(|last| write(&mut leader, last));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(8), "the follower has caught up");

    // Two entries are too much to keep.
    let mut leader = sending_leader(two_entries - 1);
    (5..=6).for_each(|last| write(&mut leader, last));
    leader.step(N3, reply(term(2)).matching(4));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(6), "the follower needs a second snapshot");
}

/// A server that is down must not cost the leader memory or disk space. When it returns, it is sent
/// the snapshot that is the newest then.
#[test]
fn nothing_is_kept_for_a_follower_that_is_down() {
    let mut leader = sending_leader(1_000_000);
    for _ in 0..25 {
        leader.tick();
        leader.step(N2, reply(term(2)).matching(4));
    }
    leader.propose(command("x")).expect("a leader accepts the request");
    commit_up_to(&mut leader, 5);
    let newest = leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(5));
    assert_eq!(leader.snapshots_in_use(), [newest]);
}
