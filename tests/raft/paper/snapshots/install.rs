//! InstallSnapshot at the follower, in the order of Figure 13.

use std::assert_matches;

use raft_server::raft::message::Message;
use raft_server::raft::{Apply, SnapshotWork};

use super::about_to_install;
use crate::support::*;

fn installed(log: &[(u64, u64)]) -> Server {
    let mut follower = about_to_install(log);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower
}

/// [IS1] §5.1: as with any other request.
#[test]
fn a_stale_leaders_snapshot_is_rejected_with_the_current_term() {
    let mut follower = server(2).with_log(&[(1, 1)]).in_term(3);
    follower.step(LEADER, install(term(2), at(5, 2), 0, 1000));
    assert!(follower.store_chunks().is_none());
    assert_eq!(follower.append_reply(LEADER).term, term(3));
    assert_eq!(follower.status().receiving, None);
}

/// [IS2] Chunks belong to one snapshot. Another snapshot, or another leader, starts a new file.
#[test]
fn a_new_snapshot_begins_a_new_file() {
    let mut follower = server(2).in_term(3);
    follower.step(LEADER, install(term(3), at(5, 2), 0, 1000));
    follower.store_chunks();
    assert_eq!(follower.stored(LEADER), Some((1000, false)));
    // The leader has taken another snapshot meanwhile, and the rest of this one was lost.
    follower.step(LEADER, install(term(3), at(7, 3), 1000, 1000));
    assert_eq!(follower.stored(LEADER), Some((0, true)), "the first chunk is missing");
    follower.step(LEADER, install(term(3), at(7, 3), 0, 1000));
    follower.store_chunks();
    assert_eq!(follower.status().receiving, Some((1000, 2500)));
    // A chunk of the older one arrives late.
    follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
    follower.store_chunks();
    assert_eq!(follower.status().receiving, Some((1000, 2500)), "a late chunk is ignored");
    // Another leader's file can have different bytes.
    follower.step(N3, install(term(4), at(7, 3), 1000, 1000));
    assert_eq!(follower.stored(N3), Some((0, true)));
}

/// [IS3] A duplicate chunk is skipped, and nothing is stored after a gap (S82).
#[test]
fn chunks_are_stored_once_and_in_order() {
    let mut follower = server(2).in_term(3);
    follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
    follower.store_chunks();
    assert_eq!(follower.stored(LEADER), Some((0, true)));
    for offset in [0, 0, 1000, 0, 1000] {
        follower.step(LEADER, install(term(3), at(5, 2), offset, 1000));
    }
    assert_eq!(follower.stored(LEADER), Some((0, false)), "received but not yet stored");
    follower.store_chunks();
    assert_eq!(follower.stored(LEADER), Some((2000, false)), "progress is reported unprompted");
    follower.step(LEADER, install(term(3), at(5, 2), 2000, 0));
    assert_eq!(follower.stored(LEADER), Some((2000, false)), "progress is reported on request");
}

/// [IS4] Nothing changes before all chunks are on disk and a state has been built from them.
#[test]
fn a_snapshot_takes_effect_only_when_complete() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, _) = follower.store_chunks().expect("all chunks have arrived");
    assert_eq!(
        (follower.status().last_index, follower.status().commit_index),
        (index(1), index(0))
    );
    assert!(follower.sent(LEADER).iter().all(|message| match message {
        Message::AppendEntriesReply(reply) => reply.match_index < index(5),
        _ => true,
    }));
    // The file was corrupted in transit.
    follower.snapshot_refused(transfer);
    follower.ticks(1);
    follower.step(LEADER, install(term(3), at(5, 2), 2500, 0));
    assert_eq!(follower.stored(LEADER), Some((0, true)), "the follower requests the whole file");
    assert_eq!(follower.log_ids(), [(1, 1)]);
}

/// S35: a follower with a full disk reports its progress but no gap until the backoff ends.
/// Otherwise each heartbeat would bring it a window of chunks.
#[test]
fn a_follower_backs_off_after_failing_to_store_a_chunk() {
    let mut follower = server(2)
        .with_log(&[(1, 1)])
        .with_options(|options| options.snapshots.retry_ticks = 3)
        .in_term(3);
    follower.step(LEADER, install(term(3), at(5, 2), 0, 1000));
    let Some(SnapshotWork::Store { transfer, .. }) = follower.take_snapshot_work() else {
        panic!("expected a chunk to store");
    };
    follower.snapshot_refused(transfer);
    for _ in 0..3 {
        follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
        follower.step(LEADER, install(term(3), at(5, 2), 2500, 0));
        assert_eq!(
            follower.stored(LEADER),
            Some((0, false)),
            "no gap is reported during the backoff"
        );
        assert!(!follower.has_snapshot_work());
        follower.ticks(1);
    }
    follower.step(LEADER, install(term(3), at(5, 2), 2500, 0));
    assert_eq!(follower.stored(LEADER), Some((0, true)), "the whole file is requested again");
}

/// [IS5] Only the newest snapshot counts; after a crash the server starts with it.
#[test]
fn an_installed_snapshot_replaces_older_ones() {
    let mut follower = server(2).with_snapshot(2, 1, 900).with_log(&[(3, 1)]).in_term(3);
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(5, 2), offset, 1000.min(2500 - offset)));
    }
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(follower.snapshots_in_use(), [snapshot]);
    let crashed = follower.crash();
    assert_eq!(crashed.status().snapshot, snapshot);
    assert_eq!((crashed.status().commit_index, crashed.last_applied()), (index(5), index(5)));
}

/// [IS6] If the log matches the snapshot, the entries after it stay. They may be acknowledged
/// (M12).
#[test]
fn a_suffix_that_agrees_is_kept() {
    let log = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 2), (6, 2), (7, 3)];
    let mut follower = installed(&log);
    assert_eq!(follower.log_ids(), [(6, 2), (7, 3)]);
    assert!(follower.take_write(usize::MAX).is_none(), "the suffix is already durable");
    follower.step(LEADER, append(term(3)).after(5, 2).entries(&[(6, 2)]).seq(1));
    assert_eq!(follower.log_ids(), [(6, 2), (7, 3)], "replication continues after the snapshot");
}

/// [IS7] A log that ends before the snapshot, or has another entry there, is discarded. The journal
/// restarts after the snapshot.
#[test]
fn a_log_that_does_not_agree_is_discarded() {
    for log in [&[(1, 1)][..], &[(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1)]] {
        let mut follower = installed(log);
        assert_eq!(follower.log_ids(), []);
        assert_eq!(follower.log().last(), at(5, 2), "the snapshot's last term is kept (M12)");
        let write = follower.take_write(usize::MAX).expect("the journal must restart");
        assert_eq!((write.base, write.entries.len()), (Some(snapshot(5, 2)), 0));
        follower.persisted(write.ticket);
        assert!(!follower.has_write());
    }
}

/// [IS7] Its entries belong to the log that the snapshot has replaced.
#[test]
fn a_write_in_flight_proves_nothing_after_an_installed_snapshot() {
    let mut follower = server(2).in_term(3);
    follower.sync();
    let entries = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1)];
    follower.step(LEADER, append(term(3)).entries(&entries));
    let write = follower.take_write(usize::MAX).expect("a pending write");
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(4, 1), offset, 1000.min(2500 - offset)));
    }
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower.persisted(write.ticket);
    assert_eq!(follower.status().durable_index, index(4), "5 and 6 are written again");
    let write = follower.take_write(usize::MAX).expect("a second write");
    assert_eq!(write.base, Some(snapshot));
    assert_eq!(write.entries.iter().map(|entry| entry.id.index.0).collect::<Vec<_>>(), [5, 6]);
    follower.persisted(write.ticket);
    let acknowledged =
        |it: &Message| matches!(it, Message::AppendEntriesReply(it) if it.match_index == index(6));
    assert!(follower.sent(LEADER).iter().any(acknowledged));
}

/// [IS8] It then applies the entries after the snapshot.
#[test]
fn the_state_machine_is_restored_from_the_snapshot() {
    let mut follower = installed(&[(1, 1)]);
    follower.step(LEADER, append(term(3)).after(5, 2).entries(&[(6, 3)]).leader_commit(6));
    let applies = follower.take_applies(usize::MAX);
    assert_matches!(&applies[..], [Apply::Restore(first), Apply::Entry(next)]
            if *first == snapshot(5, 2) && next.id == at(6, 3));
    assert!(follower.take_applies(usize::MAX).is_empty());
}

/// A snapshot that is already committed changes nothing, and the leader learns that it can continue
/// with entries (S82).
#[test]
fn an_old_snapshot_changes_nothing() {
    let log = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 2), (6, 2)];
    let mut follower = server(2).with_log(&log).in_term(3);
    follower.step(LEADER, append(term(3)).after(6, 2).leader_commit(6));
    follower.take_applies(usize::MAX);
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(6));
    follower.step(LEADER, install(term(3), at(5, 2), 0, 1000));
    assert!(follower.store_chunks().is_none());
    assert_eq!(
        follower.append_reply(LEADER).match_index,
        index(6),
        "the acknowledgement is repeated"
    );
    assert_eq!(follower.log_ids(), log);
}

/// A snapshot that was complete when the term changed is still valid: all that it holds is
/// committed.
#[test]
fn a_snapshot_outlives_the_leader_that_sent_it() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.step(N3, append(term(4)).seq(1));
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(follower.log().last(), at(5, 2));
    follower.sync();
    assert_eq!(follower.append_reply(N3).match_index, index(5));
}

/// A leader that lost its term and won another resends a snapshot while the first copy is being
/// installed (S82).
#[test]
fn a_snapshot_that_comes_again_is_installed_once() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(5), at(5, 2), offset, 1000.min(2500 - offset)));
    }
    assert!(follower.snapshot_installed(transfer, snapshot, 2500));
    assert!(follower.store_chunks().is_none() && !follower.has_snapshot_work());
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(5), "the snapshot is acknowledged");
}
