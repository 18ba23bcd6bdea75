//! When a server takes a snapshot: retries, idle stores, and staggering across servers.

use raft_server::raft::message::{AppendEntries, HeartbeatSeq, Message};
use raft_server::raft::types::{Entry, Payload, ServerId};
use raft_server::raft::{Apply, Options};

use super::{commit_up_to, send_all_chunks, takes_snapshot};
use crate::support::*;

/// After a disk error, the whole state must not be written again and again, unless space has become
/// available.
#[test]
fn a_failed_snapshot_is_retried_after_a_backoff() {
    let mut leader = server(1)
        .with_options(|options| options.snapshots.retry_ticks = 5)
        .with_log(&[(1, 1)])
        .leader();
    commit_up_to(&mut leader, 2);
    leader.request_snapshot();
    let applies = leader.take_applies(usize::MAX);
    let [Apply::Freeze(snapshot)] = applies[..] else { panic!("{applies:?}") };
    leader.snapshot_failed(snapshot);
    leader.request_snapshot();
    let mut with_space = leader.clone();
    with_space.retry_snapshot();
    assert!(takes_snapshot(&mut with_space));
    for _ in 0..5 {
        assert!(!takes_snapshot(&mut leader));
        leader.step(N2, reply(term(2)).matching(2));
        leader.tick();
    }
    assert!(takes_snapshot(&mut leader));
}

/// An idle leader occasionally appends a no-op to advance log time. That is no reason for a
/// snapshot, however old the last one is.
#[test]
fn an_unchanged_store_is_snapshotted_once() {
    let mut follower =
        server(2).with_options(|options| options.snapshots.age_ticks_max = 9).in_term(3);
    let noop = |number: u64| Entry { payload: Payload::Noop, ..entry(at(number, 3)) };
    let mut receive = |number: u64, entry: Entry| {
        let prev = if number == 1 { at(0, 0) } else { at(number - 1, 3) };
        let leader_commit = index(number);
        let heartbeat_seq = HeartbeatSeq(0);
        let entries = vec![entry];
        let message = AppendEntries { term: term(3), prev, entries, leader_commit, heartbeat_seq };
        follower.step(LEADER, Message::AppendEntries(message));
        follower.sync();
        follower.ticks(9);
        let applies = follower.take_applies(usize::MAX);
        let started = applies.iter().find_map(|apply| match apply {
            Apply::Freeze(snapshot) => Some(*snapshot),
            _ => None,
        });
        started.map(|snapshot| follower.snapshot_saved(snapshot, 9)).is_some()
    };
    assert!(!receive(1, noop(1)));
    assert!(receive(2, entry(at(2, 3))));
    assert!(!receive(3, noop(3)) && !receive(4, noop(4)));
    assert!(receive(5, entry(at(5, 3))));
}

/// Sends this server 30 entries of term 3 after `last`, which is of `last_term`. Returns after
/// which of them it takes its snapshots.
fn snapshots_taken(
    server: &mut Server,
    leader: ServerId,
    last: u64,
    mut last_term: u64,
) -> Vec<u64> {
    let mut taken = Vec::new();
    for number in last + 1..=last + 30 {
        let entries = append(term(3)).after(number - 1, last_term);
        last_term = 3;
        server.step(leader, entries.entries(&[(number, 3)]).leader_commit(number));
        server.sync();
        for apply in server.take_applies(usize::MAX) {
            if let Apply::Freeze(snapshot) = apply {
                server.snapshot_saved(snapshot, 2500);
                taken.push(snapshot.last.index.0);
            }
        }
    }
    taken
}

/// No majority should be busy with snapshots at once. Staggering applies to the first snapshot,
/// after a requested one, and after one received from the leader.
#[test]
fn snapshots_are_staggered_across_servers() {
    let every_nine = |options: &mut Options| options.snapshots.log_entries_max = 9;
    let mut fresh = [(1, N3), (2, N1), (3, N1)]
        .map(|(id, leader)| (server(id).with_options(every_nine).in_term(3), leader));
    let taken = fresh.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 0, 0));
    assert_eq!(taken, [vec![9, 18, 27], vec![3, 12, 21, 30], vec![6, 15, 24]]);
    let mut restarted = [(1, N3), (2, N1), (3, N1)].map(|(id, leader)| {
        (server(id).with_options(every_nine).with_log(&[(1, 1)]).in_term(3), leader)
    });
    let again = restarted.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 1, 1));
    assert_eq!(again, taken, "a restart does not change the stagger");
    let mut restored = [(1, N3), (2, N1), (3, N1)].map(|(id, leader)| {
        (server(id).with_options(every_nine).with_snapshot(5, 1, 2500).in_term(3), leader)
    });
    let taken = restored.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 5, 1));
    assert_eq!(taken, [vec![14, 23, 32], vec![8, 17, 26, 35], vec![11, 20, 29]]);
    let mut requested = [(1, N3), (2, N1), (3, N1)].map(|(id, leader)| {
        let mut server = server(id).with_options(every_nine).in_term(3);
        server.request_snapshot();
        (server, leader)
    });
    let taken = requested.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 0, 0));
    assert_eq!(taken, [vec![1, 10, 19, 28], vec![1, 4, 13, 22], vec![1, 7, 16, 25]]);
    let mut follower = server(2).with_options(every_nine).with_snapshot(1, 1, 2500).in_term(3);
    send_all_chunks(&mut follower);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(snapshots_taken(&mut follower, LEADER, 5, 2), [8, 17, 26, 35], "8 = 5 + 9 / 3");
}

/// It was still being written when the leader's newer snapshot was installed.
#[test]
fn an_obsolete_local_snapshot_does_not_change_the_stagger() {
    let mut follower = server(2)
        .with_options(|options| options.snapshots.log_entries_max = 9)
        .with_log(&[(1, 1), (2, 2), (3, 2)])
        .in_term(3);
    follower.step(LEADER, append(term(3)).after(3, 2).leader_commit(3));
    let applies = follower.take_applies(usize::MAX);
    let Some(&Apply::Freeze(ours)) = applies.last() else {
        panic!("expected a snapshot after 9 / 3 entries")
    };
    send_all_chunks(&mut follower);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower.snapshot_saved(ours, 900);
    assert_eq!(snapshots_taken(&mut follower, LEADER, 5, 2), [8, 17, 26, 35]);
}
