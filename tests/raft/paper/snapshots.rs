//! InstallSnapshot at the receiver (Figure 13), in the figure's order; then what a leader does, and
//! which entries are forgotten when a snapshot is taken (§7).
//!
//! A snapshot has 2500 bytes here and travels in parts of 1000.

use raft_server::raft::event::Event;
use raft_server::raft::message::{AppendEntries, Message, Round, Settled};
use raft_server::raft::types::{Entry, Payload, ServerId};
use raft_server::raft::{Apply, ConnectionId, Options, SnapshotWork};

use crate::support::*;

/// A server that joins the three.
const N4: ServerId = ServerId(4);

/// A follower in term 3 with this log. The leader has sent it all parts of a snapshot that ends at
/// entry 5, of term 2, and none is stored yet.
fn about_to_install(log: &[(u64, u64)]) -> Server {
    let mut follower = server(2).with_log(log).in_term(3);
    send_all_parts(&mut follower);
    follower
}

fn send_all_parts(follower: &mut Server) {
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(5, 2), offset, 1000.min(2500 - offset)));
    }
}

fn installed(log: &[(u64, u64)]) -> Server {
    let mut follower = about_to_install(log);
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower
}

/// [IS1] §5.1: as with every request, a leader whose term is over is told our term.
#[test]
fn a_stale_leaders_snapshot_is_answered_with_our_term() {
    let mut follower = server(2).with_log(&[(1, 1)]).in_term(3);
    follower.step(LEADER, install(term(2), at(5, 2), 0, 1000));
    assert!(follower.store_parts().is_none());
    assert_eq!(follower.append_reply(LEADER).term, term(3));
    assert_eq!(follower.status().receiving, None);
}

/// [IS2] Parts belong to one snapshot: another snapshot, or another leader, begins a new file.
#[test]
fn a_new_snapshot_begins_a_new_file() {
    let mut follower = server(2).in_term(3);
    follower.step(LEADER, install(term(3), at(5, 2), 0, 1000));
    follower.store_parts();
    assert_eq!(follower.stored(LEADER), Some((1000, false)));
    // The leader has taken another snapshot meanwhile, and the rest of this one was lost.
    follower.step(LEADER, install(term(3), at(7, 3), 1000, 1000));
    assert_eq!(follower.stored(LEADER), Some((0, true)), "its beginning is missing");
    follower.step(LEADER, install(term(3), at(7, 3), 0, 1000));
    follower.store_parts();
    assert_eq!(follower.status().receiving, Some((1000, 2500)));
    // A part of the older one arrives late.
    follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
    follower.store_parts();
    assert_eq!(follower.status().receiving, Some((1000, 2500)), "it changes nothing");
    // Another leader's file may be made of other bytes.
    follower.step(N3, install(term(4), at(7, 3), 1000, 1000));
    assert_eq!(follower.stored(N3), Some((0, true)));
}

/// [IS3] Each part is stored at its own offset: a part that comes twice is skipped, and after a gap
/// nothing is stored (S82).
#[test]
fn parts_are_stored_in_order_once() {
    let mut follower = server(2).in_term(3);
    follower.step(LEADER, install(term(3), at(5, 2), 1000, 1000));
    follower.store_parts();
    assert_eq!(follower.stored(LEADER), Some((0, true)));
    for offset in [0, 0, 1000, 0, 1000] {
        follower.step(LEADER, install(term(3), at(5, 2), offset, 1000));
    }
    assert_eq!(follower.stored(LEADER), Some((0, false)), "taken, and not yet stored");
    follower.store_parts();
    assert_eq!(follower.stored(LEADER), Some((2000, false)), "told unasked");
    follower.step(LEADER, install(term(3), at(5, 2), 2000, 0));
    assert_eq!(follower.stored(LEADER), Some((2000, false)), "and told when asked");
}

/// [IS4] Nothing changes before all parts are on disk and a state has been built from them.
#[test]
fn a_snapshot_counts_when_all_of_it_does() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, _) = follower.store_parts().expect("all parts are there");
    assert_eq!(
        (follower.status().last_index, follower.status().commit_index),
        (index(1), index(0))
    );
    assert!(follower.sent(LEADER).iter().all(|message| match message {
        Message::AppendEntriesReply(reply) => reply.match_index < index(5),
        _ => true,
    }));
    // The file was damaged on its way.
    follower.snapshot_refused(transfer);
    follower.ticks(1);
    follower.step(LEADER, install(term(3), at(5, 2), 2500, 0));
    assert_eq!(follower.stored(LEADER), Some((0, true)), "all of it, please");
    assert_eq!(follower.log_ids(), [(1, 1)]);
}

/// S35: a follower whose disk is full cannot store parts. It says how much it has, and asks for no
/// more before a pause is over: otherwise each heartbeat would bring it a window of parts.
#[test]
fn what_could_not_be_stored_is_not_asked_for_at_once() {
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
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(follower.snapshots_in_use(), [snapshot]);
    let crashed = follower.crash();
    assert_eq!(crashed.status().snapshot, snapshot);
    assert_eq!((crashed.status().commit_index, crashed.last_applied()), (index(5), index(5)));
}

/// [IS6] If the log agrees with the snapshot, the entries after it stay: they may be acknowledged
/// (L12).
#[test]
fn a_suffix_that_agrees_is_kept() {
    let log = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 2), (6, 2), (7, 3)];
    let mut follower = installed(&log);
    assert_eq!(follower.log_ids(), [(6, 2), (7, 3)]);
    assert!(follower.take_write(usize::MAX).is_none(), "its journal has all of it");
    follower.step(LEADER, append(term(3)).after(5, 2).entries(&[(6, 2)]).round(1));
    assert_eq!(follower.log_ids(), [(6, 2), (7, 3)], "and it goes on behind it");
}

/// [IS7] A log that ends before the snapshot, or has another entry there, is discarded. The journal
/// begins anew after the snapshot.
#[test]
fn a_log_that_does_not_agree_is_discarded() {
    for log in [&[(1, 1)][..], &[(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1)]] {
        let mut follower = installed(log);
        assert_eq!(follower.log_ids(), []);
        assert_eq!(follower.log().last(), at(5, 2), "its term is known (L12)");
        let write = follower.take_write(usize::MAX).expect("the journal is to begin anew");
        assert_eq!((write.base, write.entries.len()), (Some(snapshot(5, 2)), 0));
        follower.persisted(write.ticket);
        assert!(!follower.has_write());
    }
}

/// [IS7] If the journal begins anew, a write in flight proves no entry after the snapshot.
#[test]
fn a_write_under_way_proves_nothing_behind_the_snapshot() {
    let mut follower = server(2).in_term(3);
    follower.sync();
    let entries = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1)];
    follower.step(LEADER, append(term(3)).entries(&entries));
    let write = follower.take_write(usize::MAX).expect("entries are to be written");
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(4, 1), offset, 1000.min(2500 - offset)));
    }
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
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

/// [IS8] The state machine goes on from the snapshot, and then applies the entries after it.
#[test]
fn the_state_machine_goes_on_from_the_snapshot() {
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

/// A snapshot changes nothing if we have committed all of it already, and the leader learns that it
/// may go on (S82).
#[test]
fn an_old_snapshot_changes_nothing() {
    let log = [(1, 1), (2, 1), (3, 2), (4, 2), (5, 2), (6, 2)];
    let mut follower = server(2).with_log(&log).in_term(3);
    follower.step(LEADER, append(term(3)).after(6, 2).leader_commit(6));
    follower.take_applies(usize::MAX);
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(6));
    follower.step(LEADER, install(term(3), at(5, 2), 0, 1000));
    assert!(follower.store_parts().is_none());
    assert_eq!(follower.append_reply(LEADER).match_index, index(6), "said again");
    assert_eq!(follower.log_ids(), log);
}

/// A snapshot that was complete when the term changed is still valid: all that it holds is
/// committed.
#[test]
fn a_snapshot_outlives_the_leader_that_sent_it() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    follower.step(N3, append(term(4)).round(1));
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(follower.log().last(), at(5, 2));
    follower.sync();
    assert_eq!(follower.append_reply(N3).match_index, index(5));
}

/// A leader that lost its term and won another sends a snapshot again while we install the first
/// copy. The second copy is not installed, too (S82).
#[test]
fn a_snapshot_that_comes_again_is_installed_once() {
    let mut follower = about_to_install(&[(1, 1)]);
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(5), at(5, 2), offset, 1000.min(2500 - offset)));
    }
    assert!(follower.snapshot_installed(transfer, snapshot, 2500));
    assert!(follower.store_parts().is_none() && !follower.has_snapshot_work());
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(5), "the leader is told so");
}

/// Entries that a snapshot covers need not be on our own disk: a majority of others has them. They
/// are still to be written, so they are not forgotten (L13).
#[test]
fn only_what_is_on_disk_is_forgotten() {
    let mut follower = server(2).in_term(1);
    follower.sync();
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.take_snapshot();
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    let write = follower.take_write(usize::MAX).expect("entries are to be written");
    assert_eq!(write.entries.len(), 2);
}

/// A bounded tail of the log stays for followers that are a little behind; the rest goes.
#[test]
fn a_tail_of_the_log_is_kept() {
    let log: Vec<(u64, u64)> = (1..=20).map(|index| (index, 1)).collect();
    let mut leader = server(1)
        .with_log(&log)
        .with_options(|options| options.snapshots.tail_bytes = 5 * 40)
        .settled_leader();
    leader.take_snapshot();
    let kept = leader.log_ids().len();
    assert!((1..=6).contains(&kept), "{kept} entries of some 45 bytes are kept");
}

/// Freeing a large log takes a while, and no other thread gets the lock meanwhile. So it is done in
/// steps, and after each step the log is valid.
#[test]
fn a_large_log_is_forgotten_tick_by_tick() {
    let log: Vec<(u64, u64)> = (1..=20).map(|index| (index, 1)).collect();
    let mut leader = server(1)
        .with_log(&log)
        .with_options(|options| options.snapshots.forget_entries_max = 8)
        .settled_leader();
    leader.take_snapshot();
    let newest = leader.log().last_index().0;
    let mut bases = vec![leader.log().base().index.0];
    for _ in 0..4 {
        leader.ticks(1);
        bases.push(leader.log().base().index.0);
    }
    assert_eq!(bases, [8, 16, newest, newest, newest]);
}

/// Memory holds the entries that a follower still lacks, but none that all have on disk.
#[test]
fn what_all_servers_have_is_forgotten_without_a_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.settled_tail_bytes = 0)
        .leader();
    commit_up_to(&mut leader, 4);
    leader.step(N3, reply(term(2)).matching(2));
    leader.ticks(1);
    assert_eq!(leader.log_ids(), [(3, 1), (4, 2)], "server 3 lacks them");
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.ticks_until_due(), 1, "there is something to forget");
    leader.ticks(1);
    assert_eq!(leader.log_ids(), []);
}

/// A follower has lost the end of its log, which it had acknowledged. That is outside the fault
/// model, and all servers have forgotten these entries. Its leaders must not stop because of that:
/// they take a snapshot for it.
#[test]
fn who_has_lost_what_all_had_gets_a_snapshot_when_there_is_one() {
    let mut follower =
        server(2).in_term(1).with_options(|options| options.snapshots.settled_tail_bytes = 0);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    follower.take_applies(usize::MAX);
    follower.step(LEADER, Message::Settled(Settled { term: term(1), index: index(2) }));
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
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// It refuses each heartbeat, also while the snapshot is being written for it. One is enough.
#[test]
fn who_has_lost_what_all_had_costs_one_snapshot() {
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
    leader.propose(command("x")).expect("it leads");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(5));
    assert!(!freezes(&mut leader), "one is enough");
}

/// The failing schedule: a server that joins is sent a snapshot, and all others have the entries
/// after it. Then the next snapshot is taken. If these entries were forgotten now, the server would
/// need that one, too.
#[test]
fn a_joining_server_is_sent_one_snapshot() {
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
    leader.propose(command("x")).expect("it leads");
    write(&mut leader, 5);
    assert_eq!(leader.log_ids(), [(5, 2)], "it is kept, as the log is short");
    leader.connected(N4, ConnectionId(1));
    leader.add_server(N4).expect("nothing else changes");
    leader.sent(N4);
    leader.step(N4, reply(term(2)).mismatch(4, at(0, 0)));
    assert_eq!(leader.parts(N4), [(0, 1000), (1000, 1000), (2000, 500)]);
    for last in 6..10 {
        leader.propose(command("x")).expect("it leads");
        write(&mut leader, last);
    }
    leader.take_snapshot();
    leader.ticks(2);
    assert_eq!(leader.log_ids()[0], (5, 2), "it comes after the snapshot under way");
    assert!(leader.ticks_until_due() > 0, "nothing is to be done about that");
}

/// The same for a member that has lost its log, which no disk should. Without the entries after its
/// snapshot, and without a newer snapshot, the leader could not go on.
#[test]
fn the_log_is_kept_for_who_has_lost_what_all_had() {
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
    leader.propose(command("x")).expect("it leads");
    leader.step(N3, reply(term(2)).matching(5));
    write(&mut leader, 5);
    leader.link_renewed(N3);
    let prev = leader.appends(N3)[0].prev.index;
    leader.step(N3, reply(term(2)).mismatch(prev.0, at(0, 0)));
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    for last in 6..10 {
        leader.propose(command("x")).expect("it leads");
        write(&mut leader, last);
    }
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.appends(N3)[0].prev, at(4, 2), "it goes on after its snapshot");
}

/// The same for one that has lost only the end of its log, and falls silent before it has that
/// again: the leader has forgotten what all had, and has no snapshot of it.
#[test]
fn a_leader_outlives_who_loses_the_end_of_its_log_and_falls_silent() {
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
        leader.propose(command("x")).expect("it leads");
        commit_up_to(&mut leader, last);
        leader.ticks(2);
    }
    assert_eq!(leader.log_ids()[0], (5, 2), "all had those before it");
    assert!(leader.tells(|event| matches!(event, Event::LacksSettled { follower: N3, .. })));
    leader.link_renewed(N3);
    refuse(&mut leader);
    leader.take_snapshot();
    leader.ticks(2);
    refuse(&mut leader);
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// The failing schedule: server 1 gives server 4 its vote by an entry that only its own disk has.
/// Server 2 leads meanwhile, and knows of three servers. What these have is not settled: server 1
/// may lead again, with the vote of server 4, and must be able to send it the log.
#[test]
fn nothing_is_settled_before_the_no_op_is_committed() {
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

/// A follower may soon lead: it keeps entries that others may lack, until told that none does.
#[test]
fn a_follower_keeps_what_others_may_lack() {
    let mut follower =
        server(2).in_term(1).with_options(|options| options.snapshots.settled_tail_bytes = 0);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    follower.take_applies(usize::MAX);
    follower.ticks(1);
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    follower.step(LEADER, Message::Settled(Settled { term: term(1), index: index(1) }));
    assert_eq!(follower.ticks_until_due(), 1, "there is something to forget");
    follower.ticks(1);
    assert_eq!(follower.log_ids(), [(2, 1)]);
}

/// Heartbeats tell followers once which entries are settled. These must be committed, and on our
/// own disk, too: after a crash we would ask for those that it lacks.
#[test]
fn followers_are_told_what_is_settled() {
    let mut leader =
        server(1).with_options(|options| options.snapshots.settled_tail_bytes = 0).settled_leader();
    let told = |leader: &mut Server| {
        leader.ticks(3);
        leader.sent(N3).into_iter().find_map(|message| match message {
            Message::Settled(settled) => Some(settled.index.0),
            _ => None,
        })
    };
    assert_eq!(told(&mut leader), Some(1));
    assert_eq!(told(&mut leader), None);
    leader.propose(command("x")).expect("it leads");
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    assert_eq!(leader.commit_index(), index(2));
    assert_eq!(told(&mut leader), None, "its own disk lacks it");
    leader.sync();
    assert_eq!(told(&mut leader), Some(2));
}

/// While we installed a snapshot, the same entries came from the next term's leader, and then we
/// were elected. The snapshot then cuts the log that server 3 was about to be sent.
#[test]
fn a_leader_that_installs_a_snapshot_sends_it_on() {
    let log = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 2), (6, 2)];
    let mut follower = about_to_install(&log);
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    let mut leader = follower.leader();
    leader.sent(N3);
    let current = leader.current_term();
    leader.step(N3, reply(current).mismatch(6, at(2, 1)));
    leader.sent(N3);
    leader.step(N3, reply(current).matching(2));
    assert!(leader.snapshot_installed(transfer, snapshot, 2500));
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// §7: a follower that needs forgotten entries is sent the snapshot, within a window, with
/// heartbeats in between; and then the entries after it.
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
    assert!(leader.tells(|event| matches!(event, Event::SendsSnapshot { follower: N3, .. })));
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000)], "the window is full");
    leader.ticks(2);
    let sent = leader.sent(N3);
    assert!(sent.iter().any(|it| matches!(it, Message::AppendEntries(_))), "a heartbeat goes on");
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    assert_eq!(leader.parts(N3), [(2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2500, false));
    assert_eq!(leader.parts(N3), []);

    leader.propose(command("x")).expect("it leads");
    assert!(leader.appends(N3).is_empty(), "it is not installed yet");
    leader.step(N3, reply(term(2)).matching(4));
    let appended = leader.appends(N3);
    assert_eq!((appended[0].prev, appended[0].entries.len()), (at(4, 2), 1));
}

/// A connection that breaks loses parts, and a follower that restarts has none: the leader goes on
/// from where the follower says it is.
#[test]
fn a_snapshot_is_resumed_where_the_follower_is() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    leader.link_renewed(N3);
    assert_eq!(leader.parts(N3), [(1000, 1000), (2000, 500)], "the rest again");
    leader.step(N3, install_reply(term(2), 4, 0, true));
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)], "all again");
    leader.step(N3, install_reply(term(2), 3, 2500, false));
    assert_eq!(leader.parts(N3), [], "an answer about another snapshot is old");
    leader.ticks(2);
    assert_eq!(leader.parts(N3), [(2500, 0)], "and it is asked");
}

/// S83: while a snapshot is being sent, the log after it is kept, or the follower would be sent
/// snapshots for ever; but only up to a bound.
#[test]
fn the_log_behind_a_snapshot_under_way_is_kept_up_to_a_bound() {
    for (bound, base) in [(1_000_000, 4), (0, 6)] {
        let mut leader = sending_leader(bound);
        leader.propose(command("x")).expect("it leads");
        leader.propose(command("y")).expect("it leads");
        commit_up_to(&mut leader, 6);
        leader.take_snapshot();
        assert_eq!(leader.log().base().index, index(base));
        assert_eq!(leader.snapshots_in_use().len(), 2, "the older file is still needed");
    }
}

/// S83: how much is kept for a follower is decided once for each snapshot, not each time that some
/// log is forgotten: a follower that has just got an older snapshot needs the log after it.
#[test]
fn the_log_behind_a_snapshot_is_kept_when_the_follower_has_got_it() {
    let mut leader = sending_leader(1_000_000);
    leader.propose(command("x")).expect("it leads");
    leader.propose(command("y")).expect("it leads");
    commit_up_to(&mut leader, 6);
    leader.take_snapshot();
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.snapshots_in_use().len(), 1, "it needs no file any more");
    leader.ticks(5);
    assert_eq!(leader.log().base().index, index(4), "but the log behind it");
}

/// S83: a follower that has its snapshot, but not yet the log after it, does not lose that log to
/// the next snapshot. For one that needs a second snapshot, more log is kept.
#[test]
fn the_log_is_kept_until_a_follower_has_caught_up() {
    let write = |leader: &mut Server, last: u64| {
        leader.propose(command("x")).expect("it leads");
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

/// A follower that has to begin again, because the data was damaged or its disk was full, gets the
/// newest snapshot: if the leader's older file is damaged, it stays so for ever.
#[test]
fn who_begins_again_is_sent_the_newest() {
    let mut leader = sending_leader(1_000_000);
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2500, false));
    leader.propose(command("x")).expect("it leads");
    commit_up_to(&mut leader, 5);
    let newest = leader.take_snapshot();
    leader.ticks(2);
    assert_eq!(leader.parts(N3), [(2500, 0)], "it may be about to install the older one");
    leader.step(N3, install_reply(term(2), 4, 0, true));
    let sent = leader.sent(N3);
    let parts = sent.iter().filter_map(|message| match message {
        Message::InstallSnapshot(part) => Some((part.snapshot, part.offset_bytes)),
        _ => None,
    });
    assert_eq!(parts.collect::<Vec<_>>(), [0, 1000, 2000].map(|offset| (newest, offset)));
    // From now on, its replies about the older snapshot are out of date.
    leader.step(N3, install_reply(term(2), 4, 0, true));
    assert_eq!(leader.parts(N3), []);
    // It stores the newest in vain, too: the leader takes another once there are new entries.
    leader.step(N3, install_reply(term(2), 5, 2500, false));
    leader.propose(command("y")).expect("it leads");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(6));
    assert!(!freezes(&mut leader));
    leader.step(N3, install_reply(term(2), 5, 0, true));
    assert!(freezes(&mut leader));
}

/// A server that is down must not cost the leader memory and disk: when it comes back, it is sent
/// the snapshot that is the newest then.
#[test]
fn nothing_is_kept_for_a_follower_that_is_down() {
    let mut leader = sending_leader(1_000_000);
    for _ in 0..25 {
        leader.tick();
        leader.step(N2, reply(term(2)).matching(4));
    }
    leader.propose(command("x")).expect("it leads");
    commit_up_to(&mut leader, 5);
    let newest = leader.take_snapshot();
    assert_eq!(leader.log().base().index, index(5));
    assert_eq!(leader.snapshots_in_use(), [newest]);
}

/// Entries up to `last` are on two disks, committed and handed out.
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

/// After a disk error, the whole state must not be written again and again, unless there is reason
/// to believe that it will do better now.
#[test]
fn a_snapshot_that_failed_is_tried_again_after_a_pause() {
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

/// A refusal made the leader send a snapshot. If it comes twice, the snapshot does not begin again.
#[test]
fn a_refusal_that_comes_late_does_not_restart_a_snapshot() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    assert_eq!(leader.parts(N3), []);
}

/// While a follower was sent a snapshot, the log after it was cut: the entries that it needs next
/// are in the newer snapshot.
#[test]
fn a_snapshot_that_was_overtaken_is_followed_by_the_newest() {
    let mut leader = sending_leader(0);
    leader.parts(N3);
    for last in 5..=6 {
        leader.propose(command("x")).expect("it leads");
        commit_up_to(&mut leader, last);
    }
    let newest = leader.take_snapshot();
    assert_eq!(leader.log().base().index, newest.last.index);
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.parts(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    assert_eq!(leader.snapshots_in_use(), [newest]);
}

/// An idle leader now and then appends an entry that only tells the time: that is no reason for a
/// snapshot, however old the last one is.
#[test]
fn a_store_that_nobody_changes_is_written_once() {
    let mut follower =
        server(2).with_options(|options| options.snapshots.age_ticks_max = 9).in_term(3);
    let noop = |number: u64| Entry { payload: Payload::Noop, ..entry(at(number, 3)) };
    let mut receive = |number: u64, entry: Entry| {
        let prev = if number == 1 { at(0, 0) } else { at(number - 1, 3) };
        let (leader_commit, round) = (index(number), Round(0));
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

/// Servers hold the same log. They take turns, so that no majority is busy with a snapshot at once:
/// with the first snapshot of a log, after a requested one, and after one that a leader has sent.
#[test]
fn servers_take_turns_with_their_snapshots() {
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
    send_all_parts(&mut follower);
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    follower.snapshot_installed(transfer, snapshot, 2500);
    assert_eq!(snapshots_taken(&mut follower, LEADER, 5, 2), [8, 17, 26, 35], "5 and a third of 9");
}

/// A snapshot that was still being written when the leader's was installed comes too late to count.
#[test]
fn an_older_snapshot_of_our_own_leaves_the_turn_as_it_is() {
    let mut follower = server(2)
        .with_options(|options| options.snapshots.log_entries_max = 9)
        .with_log(&[(1, 1), (2, 2), (3, 2)])
        .in_term(3);
    follower.step(LEADER, append(term(3)).after(3, 2).leader_commit(3));
    let applies = follower.take_applies(usize::MAX);
    let Some(&Apply::Freeze(ours)) = applies.last() else { panic!("a third of 9") };
    send_all_parts(&mut follower);
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    follower.snapshot_installed(transfer, snapshot, 2500);
    follower.snapshot_saved(ours, 900);
    assert_eq!(snapshots_taken(&mut follower, LEADER, 5, 2), [8, 17, 26, 35]);
}
