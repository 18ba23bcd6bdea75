//! InstallSnapshot at the follower, in the order of Figure 13. Then the leader's side, and log
//! compaction (§7).
//!
//! A snapshot has 2500 bytes here and is sent in chunks of 1000.

use raft_server::raft::event::Event;
use raft_server::raft::message::{AppendEntries, FullyReplicated, HeartbeatSeq, Message};
use raft_server::raft::types::{Entry, Payload, ServerId};
use raft_server::raft::{Apply, ConnectionId, Options, SnapshotWork};

use crate::support::*;

/// A learner that is added to the three.
const N4: ServerId = ServerId(4);

/// A follower in term 3 with this log. It has received all chunks of a snapshot that ends at entry
/// 5 of term 2, and stored none yet.
fn about_to_install(log: &[(u64, u64)]) -> Server {
    let mut follower = server(2).with_log(log).in_term(3);
    send_all_chunks(&mut follower);
    follower
}

fn send_all_chunks(follower: &mut Server) {
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(5, 2), offset, 1000.min(2500 - offset)));
    }
}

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
    assert_eq!(follower.stored(LEADER), Some((0, true)), "its beginning is missing");
    follower.step(LEADER, install(term(3), at(7, 3), 0, 1000));
    follower.store_chunks();
    assert_eq!(follower.status().receiving, Some((1000, 2500)));
    // A chunk of the older one arrives late.
    follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
    follower.store_chunks();
    assert_eq!(follower.status().receiving, Some((1000, 2500)), "it changes nothing");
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
    assert_eq!(follower.stored(LEADER), Some((0, false)), "taken, and not yet stored");
    follower.store_chunks();
    assert_eq!(follower.stored(LEADER), Some((2000, false)), "reported without a query");
    follower.step(LEADER, install(term(3), at(5, 2), 2000, 0));
    assert_eq!(follower.stored(LEADER), Some((2000, false)), "and on a query");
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
    assert_eq!(follower.stored(LEADER), Some((0, true)), "it requests the whole file");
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
        panic!("there is a part");
    };
    follower.snapshot_refused(transfer);
    for _ in 0..3 {
        follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
        follower.step(LEADER, install(term(3), at(5, 2), 2500, 0));
        assert_eq!(follower.stored(LEADER), Some((0, false)), "nothing is missing yet");
        assert!(!follower.has_snapshot_work());
        follower.ticks(1);
    }
    follower.step(LEADER, install(term(3), at(5, 2), 2500, 0));
    assert_eq!(follower.stored(LEADER), Some((0, true)), "now all of it");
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
/// (L12).
#[test]
fn a_suffix_that_agrees_is_kept() {
    let log = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 2), (6, 2), (7, 3)];
    let mut follower = installed(&log);
    assert_eq!(follower.log_ids(), [(6, 2), (7, 3)]);
    assert!(follower.take_write(usize::MAX).is_none(), "its journal has all of it");
    follower.step(LEADER, append(term(3)).after(5, 2).entries(&[(6, 2)]).round(1));
    assert_eq!(follower.log_ids(), [(6, 2), (7, 3)], "and it continues after it");
}

/// [IS7] A log that ends before the snapshot, or has another entry there, is discarded. The journal
/// restarts after the snapshot.
#[test]
fn a_log_that_does_not_agree_is_discarded() {
    for log in [&[(1, 1)][..], &[(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1)]] {
        let mut follower = installed(log);
        assert_eq!(follower.log_ids(), []);
        assert_eq!(follower.log().last(), at(5, 2), "its term is known (L12)");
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
    let write = follower.take_write(usize::MAX).expect("entries are to be written");
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(4, 1), offset, 1000.min(2500 - offset)));
    }
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower.persisted(write.ticket);
    assert_eq!(follower.status().durable_index, index(4), "5 and 6 are written again");
    let write = follower.take_write(usize::MAX).expect("there is more");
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
    assert!(
        matches!(&applies[..], [Apply::Restore(first), Apply::Entry(next)]
            if *first == snapshot(5, 2) && next.id == at(6, 3)),
        "{applies:?}"
    );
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
    assert_eq!(follower.append_reply(LEADER).match_index, index(6), "said again");
    assert_eq!(follower.log_ids(), log);
}

/// A snapshot that was complete when the term changed is still valid: all that it holds is
/// committed.
#[test]
fn a_snapshot_outlives_the_leader_that_sent_it() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.step(N3, append(term(4)).round(1));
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
    assert_eq!(follower.append_reply(LEADER).match_index, index(5), "the leader is told so");
}

/// Entries can commit on other servers' disks first. They must still be written here (L13).
#[test]
fn only_durable_entries_are_compacted() {
    let mut follower = server(2).in_term(1);
    follower.sync();
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.take_snapshot();
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    let write = follower.take_write(usize::MAX).expect("entries are to be written");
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
    assert!((1..=6).contains(&kept), "{kept} entries of some 45 bytes are kept");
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

/// Memory keeps the entries that some follower still lacks.
#[test]
fn fully_replicated_entries_are_compacted_without_a_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.settled_tail_bytes = 0)
        .leader();
    commit_up_to(&mut leader, 4);
    leader.step(N3, reply(term(2)).matching(2));
    leader.ticks(1);
    assert_eq!(leader.log_ids(), [(3, 1), (4, 2)], "server 3 lacks them");
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.ticks_until_due(), 1, "compaction is due");
    leader.ticks(1);
    assert_eq!(leader.log_ids(), []);
}

/// A follower has lost entries that it acknowledged and that all servers have compacted. That is
/// outside Raft's fault model, but the leader must not panic. It takes a snapshot for the follower.
#[test]
fn a_follower_that_lost_compacted_entries_gets_a_new_snapshot() {
    let mut follower =
        server(2).in_term(1).with_options(|options| options.snapshots.settled_tail_bytes = 0);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    follower.take_applies(usize::MAX);
    follower.step(LEADER, Message::Settled(FullyReplicated { term: term(1), index: index(2) }));
    follower.ticks(1);
    assert_eq!(follower.log_ids(), []);
    let mut leader = follower.leader();
    let refuse = |leader: &mut Server| {
        leader.sent(N3); // the probe
        leader.step(N3, reply(leader.current_term()).mismatch(2, at(1, 1)));
    };
    refuse(&mut leader);
    assert_eq!(leader.sent(N3), [], "there is nothing for it yet");
    leader.take_snapshot();
    leader.ticks(2);
    refuse(&mut leader);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// It rejects each heartbeat, even while its snapshot is being written.
#[test]
fn a_follower_that_lost_compacted_entries_costs_one_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.settled_tail_bytes = 0)
        .leader();
    let write = |leader: &mut Server, last: u64| {
        commit_up_to(leader, last);
        leader.step(N3, reply(term(2)).matching(last));
        leader.ticks(2);
        leader.sent(N3);
    };
    write(&mut leader, 4);
    assert_eq!(leader.log_ids(), []);
    let refuse = |leader: &mut Server| {
        leader.link_renewed(N3);
        let prev = leader.appends(N3)[0].prev.index;
        leader.step(N3, reply(term(2)).mismatch(prev.0, at(0, 0)));
    };
    refuse(&mut leader);
    let Some(Apply::Freeze(snapshot)) = leader.take_applies(usize::MAX).pop() else {
        panic!("it is sent a snapshot")
    };
    refuse(&mut leader);
    leader.snapshot_saved(snapshot, 2500);
    leader.propose(command("x")).expect("it is the leader");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(5));
    assert!(!freezes(&mut leader), "one is enough");
}

/// A learner is sent a snapshot, and all other servers have the entries after it. If the next
/// snapshot compacted those entries, the learner would need that snapshot too.
#[test]
fn a_learner_is_sent_only_one_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| {
            options.snapshots.settled_tail_bytes = 100;
            options.snapshots.catch_up_bytes_max = 1_000_000;
        })
        .leader();
    let write = |leader: &mut Server, last: u64| {
        commit_up_to(leader, last);
        leader.step(N3, reply(term(2)).matching(last));
        leader.ticks(2);
    };
    write(&mut leader, 4);
    leader.take_snapshot();
    leader.propose(command("x")).expect("it is the leader");
    write(&mut leader, 5);
    assert_eq!(leader.log_ids(), [(5, 2)], "it is kept, as the log is short");
    leader.connected(N4, ConnectionId(1));
    leader.add_server(N4).expect("nothing else changes");
    leader.sent(N4);
    leader.step(N4, reply(term(2)).mismatch(4, at(0, 0)));
    assert_eq!(leader.chunks(N4), [(0, 1000), (1000, 1000), (2000, 500)]);
    for last in 6..10 {
        leader.propose(command("x")).expect("it is the leader");
        write(&mut leader, last);
    }
    leader.take_snapshot();
    leader.ticks(2);
    assert_eq!(leader.log_ids()[0], (5, 2), "it comes after the snapshot in flight");
    assert!(leader.ticks_until_due() > 0, "nothing is to be done about that");
}

/// The same for a voter that has lost its log. It needs the entries after its snapshot, because
/// there is no newer one.
#[test]
fn the_log_is_kept_for_a_follower_that_lost_its_log() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.settled_tail_bytes = 100)
        .leader();
    let write = |leader: &mut Server, last: u64| {
        commit_up_to(leader, last);
        leader.ticks(2);
    };
    leader.step(N3, reply(term(2)).matching(4));
    write(&mut leader, 4);
    leader.take_snapshot();
    leader.propose(command("x")).expect("it is the leader");
    leader.step(N3, reply(term(2)).matching(5));
    write(&mut leader, 5);
    leader.link_renewed(N3);
    let prev = leader.appends(N3)[0].prev.index;
    leader.step(N3, reply(term(2)).mismatch(prev.0, at(0, 0)));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    for last in 6..10 {
        leader.propose(command("x")).expect("it is the leader");
        write(&mut leader, last);
    }
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.appends(N3)[0].prev, at(4, 2), "it goes on after its snapshot");
}

/// The follower loses the end of its log and goes silent before it is repaired. The leader has
/// compacted those entries early and has no snapshot of them.
#[test]
fn a_leader_survives_a_follower_that_loses_entries_and_goes_silent() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.settled_tail_bytes = 100)
        .leader();
    commit_up_to(&mut leader, 4);
    leader.step(N3, reply(term(2)).matching(4));
    leader.ticks(2);
    leader.link_renewed(N3);
    let refuse = |leader: &mut Server| {
        let prev = leader.appends(N3)[0].prev.index;
        leader.step(N3, reply(term(2)).mismatch(prev.0, at(2, 1)));
    };
    refuse(&mut leader);
    leader.sent(N3);
    leader.step(N3, reply(term(2)).matching(2));
    for last in 5..10 {
        leader.propose(command("x")).expect("it is the leader");
        commit_up_to(&mut leader, last);
        leader.ticks(2);
    }
    assert_eq!(leader.log_ids()[0], (5, 2), "all had those before it");
    assert!(leader.has_event(|event| matches!(event, Event::LacksSettled { follower: N3, .. })));
    leader.link_renewed(N3);
    refuse(&mut leader);
    leader.take_snapshot();
    leader.ticks(2);
    refuse(&mut leader);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// Server 1 promotes server 4 with an entry that only its own disk has. Server 2 then leads and
/// knows of three servers. What those three have is not fully replicated: server 1 can lead again,
/// with server 4 as a voter, and must be able to send it the log.
#[test]
fn nothing_is_fully_replicated_before_the_no_op_is_committed() {
    let mut follower =
        server(2).in_term(1).with_options(|options| options.snapshots.settled_tail_bytes = 0);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    let mut leader = follower.leader();
    leader.sync();
    leader.step(ServerId(1), reply(term(2)).matching(2));
    leader.step(N3, reply(term(2)).matching(2));
    leader.ticks(4);
    let settled = |leader: &mut Server| {
        leader.sent(N3).iter().find_map(|message| match message {
            Message::Settled(settled) => Some(settled.index),
            _ => None,
        })
    };
    assert_eq!(settled(&mut leader), None);
    leader.step(ServerId(1), reply(term(2)).matching(3));
    leader.step(N3, reply(term(2)).matching(3));
    leader.ticks(4);
    assert_eq!(settled(&mut leader), Some(index(3)));
}

/// A follower can become leader, so it keeps entries until it learns that they are fully
/// replicated.
#[test]
fn a_follower_keeps_what_others_may_lack() {
    let mut follower =
        server(2).in_term(1).with_options(|options| options.snapshots.settled_tail_bytes = 0);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    follower.take_applies(usize::MAX);
    follower.ticks(1);
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    follower.step(LEADER, Message::Settled(FullyReplicated { term: term(1), index: index(1) }));
    assert_eq!(follower.ticks_until_due(), 1, "compaction is due");
    follower.ticks(1);
    assert_eq!(follower.log_ids(), [(2, 1)]);
}

/// Each new index is sent once, with a heartbeat. It must be committed and on the leader's own disk
/// too, because after a crash the leader would need whatever is missing there.
#[test]
fn followers_are_notified_of_the_fully_replicated_index() {
    let mut leader =
        server(1).with_options(|options| options.snapshots.settled_tail_bytes = 0).steady_leader();
    let told = |leader: &mut Server| {
        leader.ticks(3);
        leader.sent(N3).into_iter().find_map(|message| match message {
            Message::Settled(settled) => Some(settled.index.0),
            _ => None,
        })
    };
    assert_eq!(told(&mut leader), Some(1));
    assert_eq!(told(&mut leader), None);
    leader.propose(command("x")).expect("it is the leader");
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    assert_eq!(leader.commit_index(), index(2));
    assert_eq!(told(&mut leader), None, "its own disk lacks it");
    leader.sync();
    assert_eq!(told(&mut leader), Some(2));
}

/// While a follower installs a snapshot, it receives the same entries from the next leader and is
/// then elected. The snapshot compacts the entries that server 3 was about to be sent.
#[test]
fn a_leader_that_installs_a_snapshot_sends_it_on() {
    let log = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 2), (6, 2)];
    let mut follower = about_to_install(&log);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    let mut leader = follower.leader();
    leader.sent(N3);
    let current = leader.current_term();
    leader.step(N3, reply(current).mismatch(6, at(2, 1)));
    leader.sent(N3);
    leader.step(N3, reply(current).matching(2));
    assert!(leader.snapshot_installed(transfer, snapshot, 2500));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// §7: a follower that needs compacted entries is sent the snapshot, within a window and with
/// heartbeats in between. The entries after it follow.
#[test]
fn a_follower_far_behind_is_sent_the_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.window_bytes_max = 2000)
        .leader();
    commit_up_to(&mut leader, 4);
    let taken = leader.take_snapshot();
    assert_eq!(taken.last, at(4, 2));

    assert_eq!(leader.appends(N3)[0].prev, at(4, 2), "it may have all that is gone");
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    assert!(leader.has_event(|event| matches!(event, Event::SendsSnapshot { follower: N3, .. })));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000)], "the window is full");
    leader.ticks(2);
    let sent = leader.sent(N3);
    assert!(sent.iter().any(|it| matches!(it, Message::AppendEntries(_))), "a heartbeat goes on");
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    assert_eq!(leader.chunks(N3), [(2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2500, false));
    assert_eq!(leader.chunks(N3), []);

    leader.propose(command("x")).expect("it is the leader");
    assert!(leader.appends(N3).is_empty(), "it is not installed yet");
    leader.step(N3, reply(term(2)).matching(4));
    let appended = leader.appends(N3);
    assert_eq!((appended[0].prev, appended[0].entries.len()), (at(4, 2), 1));
}

/// A broken connection loses chunks, and a restarted follower has none. The leader resumes from the
/// offset that the follower reports.
#[test]
fn a_snapshot_is_resumed_where_the_follower_is() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    leader.link_renewed(N3);
    assert_eq!(leader.chunks(N3), [(1000, 1000), (2000, 500)], "the rest again");
    leader.step(N3, install_reply(term(2), 4, 0, true));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)], "all again");
    leader.step(N3, install_reply(term(2), 3, 2500, false));
    assert_eq!(leader.chunks(N3), [], "an answer about another snapshot is old");
    leader.ticks(2);
    assert_eq!(leader.chunks(N3), [(2500, 0)], "and it is asked");
}

/// S83: otherwise the follower would need one snapshot after another forever.
#[test]
fn the_log_after_a_snapshot_in_transfer_is_kept_up_to_a_bound() {
    for (bound, base) in [(1_000_000, 4), (0, 6)] {
        let mut leader = sending_leader(bound);
        leader.propose(command("x")).expect("it is the leader");
        leader.propose(command("y")).expect("it is the leader");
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
    leader.propose(command("x")).expect("it is the leader");
    leader.propose(command("y")).expect("it is the leader");
    commit_up_to(&mut leader, 6);
    leader.take_snapshot();
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.snapshots_in_use().len(), 1, "it needs no file any more");
    leader.ticks(5);
    assert_eq!(leader.log().base().index, index(4), "but the log after it");
}

/// S83: a follower that has its snapshot, but not yet the log after it, does not lose that log to
/// the next snapshot. For one that needs a second snapshot, more log is kept.
#[test]
fn the_log_is_kept_until_a_follower_has_caught_up() {
    let write = |leader: &mut Server, last: u64| {
        leader.propose(command("x")).expect("it is the leader");
        commit_up_to(leader, last);
    };
    let mut leader = sending_leader(1_000_000);
    (5..=6).for_each(|last| write(&mut leader, last));
    leader.step(N3, reply(term(2)).matching(4));
    let two_entries = leader.log().bytes_between(index(4), index(6));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(4), "it is catching up");
    leader.step(N3, reply(term(2)).matching(6));
    (7..=8).for_each(|last| write(&mut leader, last));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(8), "it had caught up, and is as others are");

    // Two entries are too much to keep after its first snapshot, but not after the next.
    let mut leader = sending_leader(two_entries - 1);
    (5..=6).for_each(|last| write(&mut leader, last));
    leader.step(N3, reply(term(2)).matching(4));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(6), "it is sent another one");
    (7..=8).for_each(|last| write(&mut leader, last));
    leader.step(N3, reply(term(2)).matching(6));
    leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(6));
}

/// A follower starts over if the data was corrupt or its disk was full. If the corruption is in the
/// leader's older file, resending that file would never succeed.
#[test]
fn a_follower_that_starts_over_is_sent_the_newest_snapshot() {
    let mut leader = sending_leader(1_000_000);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2500, false));
    leader.propose(command("x")).expect("it is the leader");
    commit_up_to(&mut leader, 5);
    let newest = leader.take_snapshot();
    leader.ticks(2);
    assert_eq!(leader.chunks(N3), [(2500, 0)], "it may be about to install the older one");
    leader.step(N3, install_reply(term(2), 4, 0, true));
    let sent = leader.sent(N3);
    let parts = sent.iter().filter_map(|message| match message {
        Message::InstallSnapshot(part) => Some((part.snapshot, part.offset_bytes)),
        _ => None,
    });
    assert_eq!(parts.collect::<Vec<_>>(), [0, 1000, 2000].map(|offset| (newest, offset)));
    // From now on, its replies about the older snapshot are out of date.
    leader.step(N3, install_reply(term(2), 4, 0, true));
    assert_eq!(leader.chunks(N3), []);
    // The newest fails too, so the leader takes another once there are new entries.
    leader.step(N3, install_reply(term(2), 5, 2500, false));
    leader.propose(command("y")).expect("it is the leader");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(6));
    assert!(!freezes(&mut leader));
    leader.step(N3, install_reply(term(2), 5, 0, true));
    assert!(freezes(&mut leader));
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
    leader.propose(command("x")).expect("it is the leader");
    commit_up_to(&mut leader, 5);
    let newest = leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(5));
    assert_eq!(leader.snapshots_in_use(), [newest]);
}

/// Commits and applies the entries up to `last`, which are on two disks.
fn commit_up_to(leader: &mut Server, last: u64) {
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(last));
    leader.take_applies(usize::MAX);
}

fn freezes(leader: &mut Server) -> bool {
    leader.take_applies(usize::MAX).iter().any(|apply| matches!(apply, Apply::Freeze(_)))
}

/// A leader whose log begins after entry 4, and which is sending its snapshot to server 3.
/// Meanwhile it keeps up to `catch_up_bytes_max` bytes of log for it.
fn sending_leader(catch_up_bytes_max: u64) -> Server {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.catch_up_bytes_max = catch_up_bytes_max)
        .leader();
    commit_up_to(&mut leader, 4);
    leader.take_snapshot();
    leader.sent(N3);
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    leader
}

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
    let mut with_room = leader.clone();
    with_room.retry_snapshot();
    assert!(freezes(&mut with_room));
    for _ in 0..5 {
        assert!(!freezes(&mut leader));
        leader.step(N2, reply(term(2)).matching(2));
        leader.tick();
    }
    assert!(freezes(&mut leader));
}

/// The first copy of the rejection started the transfer.
#[test]
fn a_duplicate_rejection_does_not_restart_a_snapshot() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    assert_eq!(leader.chunks(N3), []);
}

/// The log after a snapshot was compacted during its transfer, so the follower needs the newer one.
#[test]
fn a_snapshot_that_was_overtaken_is_followed_by_the_newest() {
    let mut leader = sending_leader(0);
    leader.chunks(N3);
    for last in 5..=6 {
        leader.propose(command("x")).expect("it is the leader");
        commit_up_to(&mut leader, last);
    }
    let newest = leader.take_snapshot();
    assert_eq!(leader.log().base().index, newest.last.index);
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    assert_eq!(leader.snapshots_in_use(), [newest]);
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
        let (leader_commit, round) = (index(number), HeartbeatSeq(0));
        let entries = vec![entry];
        let message = AppendEntries { term: term(3), prev, entries, leader_commit, round };
        follower.step(LEADER, Message::AppendEntries(message));
        follower.sync();
        follower.ticks(9);
        let applies = follower.take_applies(usize::MAX);
        let frozen = applies.iter().find_map(|apply| match apply {
            Apply::Freeze(snapshot) => Some(*snapshot),
            _ => None,
        });
        frozen.map(|snapshot| follower.snapshot_saved(snapshot, 9)).is_some()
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
    let nine = |options: &mut Options| options.snapshots.log_entries_max = 9;
    let mut fresh = [(1, N3), (2, N1), (3, N1)]
        .map(|(id, leader)| (server(id).with_options(nine).in_term(3), leader));
    let taken = fresh.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 0, 0));
    assert_eq!(taken, [vec![9, 18, 27], vec![3, 12, 21, 30], vec![6, 15, 24]]);
    let mut restarted = [(1, N3), (2, N1), (3, N1)]
        .map(|(id, leader)| (server(id).with_options(nine).with_log(&[(1, 1)]).in_term(3), leader));
    let again = restarted.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 1, 1));
    assert_eq!(again, taken, "before the first one");
    let mut restored = [(1, N3), (2, N1), (3, N1)].map(|(id, leader)| {
        (server(id).with_options(nine).with_snapshot(5, 1, 2500).in_term(3), leader)
    });
    let taken = restored.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 5, 1));
    assert_eq!(taken, [vec![14, 23, 32], vec![8, 17, 26, 35], vec![11, 20, 29]]);
    let mut asked = [(1, N3), (2, N1), (3, N1)].map(|(id, leader)| {
        let mut server = server(id).with_options(nine).in_term(3);
        server.request_snapshot();
        (server, leader)
    });
    let taken = asked.each_mut().map(|(server, leader)| snapshots_taken(server, *leader, 0, 0));
    assert_eq!(taken, [vec![1, 10, 19, 28], vec![1, 4, 13, 22], vec![1, 7, 16, 25]]);
    let mut follower = server(2).with_options(nine).with_snapshot(1, 1, 2500).in_term(3);
    send_all_chunks(&mut follower);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(snapshots_taken(&mut follower, LEADER, 5, 2), [8, 17, 26, 35], "5 and a third of 9");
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
    let Some(&Apply::Freeze(ours)) = applies.last() else { panic!("a third of 9") };
    send_all_chunks(&mut follower);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower.snapshot_saved(ours, 900);
    assert_eq!(snapshots_taken(&mut follower, LEADER, 5, 2), [8, 17, 26, 35]);
}
