//! Compaction without a snapshot, of entries that every server has, and what happens when a
//! server needs such entries after all.

use raft_server::raft::event::Event;
use raft_server::raft::message::{FullyReplicated, Message};
use raft_server::raft::types::ServerId;
use raft_server::raft::{Apply, ConnectionId, Options};

use super::{commit_up_to, takes_snapshot};
use crate::support::*;

/// A learner that joins the three voters.
const N4: ServerId = ServerId(4);

fn tail(bytes: u64) -> impl FnOnce(&mut Options) {
    move |options| options.snapshots.fully_replicated_tail_bytes = bytes
}

/// Memory keeps the entries that some follower still lacks.
#[test]
fn fully_replicated_entries_are_compacted_without_a_snapshot() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).with_options(tail(0)).leader();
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
    let mut follower = server(2).in_term(1).with_options(tail(0));
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    follower.take_applies(usize::MAX);
    follower
        .step(LEADER, Message::FullyReplicated(FullyReplicated { term: term(1), index: index(2) }));
    follower.ticks(1);
    assert_eq!(follower.log_ids(), []);
    let mut leader = follower.leader();
    let reject = |leader: &mut Server| {
        leader.sent(N3); // the probe
        leader.step(N3, reply(leader.current_term()).mismatch(2, at(1, 1)));
    };
    reject(&mut leader);
    assert_eq!(leader.sent(N3), [], "no snapshot exists yet");
    leader.take_snapshot();
    leader.ticks(2);
    reject(&mut leader);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// It rejects each heartbeat, even while its snapshot is being written.
#[test]
fn a_follower_that_lost_compacted_entries_costs_one_snapshot() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).with_options(tail(0)).leader();
    let write = |leader: &mut Server, last: u64| {
        commit_up_to(leader, last);
        leader.step(N3, reply(term(2)).matching(last));
        leader.ticks(2);
        leader.sent(N3);
    };
    write(&mut leader, 4);
    assert_eq!(leader.log_ids(), []);
    let reject = |leader: &mut Server| {
        leader.link_renewed(N3);
        let prev = leader.appends(N3)[0].prev.index;
        leader.step(N3, reply(term(2)).mismatch(prev.0, at(0, 0)));
    };
    reject(&mut leader);
    let Some(Apply::Freeze(snapshot)) = leader.take_applies(usize::MAX).pop() else {
        panic!("expected a snapshot to be taken")
    };
    reject(&mut leader);
    leader.snapshot_saved(snapshot, 2500);
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(5));
    assert!(!takes_snapshot(&mut leader), "no second snapshot is taken");
}

/// A learner is sent a snapshot, and all other servers have the entries after it. If the next
/// snapshot compacted those entries, the learner would need that snapshot too.
#[test]
fn a_learner_is_sent_only_one_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| {
            options.snapshots.fully_replicated_tail_bytes = 100;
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
    leader.propose(command("x")).expect("a leader accepts the request");
    write(&mut leader, 5);
    assert_eq!(leader.log_ids(), [(5, 2)], "a short tail is kept");
    leader.connected(N4, ConnectionId(1));
    leader.add_server(N4).expect("no other membership change is pending");
    leader.sent(N4);
    leader.step(N4, reply(term(2)).mismatch(4, at(0, 0)));
    assert_eq!(leader.chunks(N4), [(0, 1000), (1000, 1000), (2000, 500)]);
    for last in 6..10 {
        leader.propose(command("x")).expect("a leader accepts the request");
        write(&mut leader, last);
    }
    leader.take_snapshot();
    leader.ticks(2);
    assert_eq!(leader.log_ids()[0], (5, 2), "the log after the snapshot in transfer is kept");
    assert!(leader.ticks_until_due() > 0, "no compaction is due");
}

/// The same for a voter that has lost its log. It needs the entries after its snapshot, because
/// there is no newer one.
#[test]
fn the_log_is_kept_for_a_follower_that_lost_its_log() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).with_options(tail(100)).leader();
    let write = |leader: &mut Server, last: u64| {
        commit_up_to(leader, last);
        leader.ticks(2);
    };
    leader.step(N3, reply(term(2)).matching(4));
    write(&mut leader, 4);
    leader.take_snapshot();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.step(N3, reply(term(2)).matching(5));
    write(&mut leader, 5);
    leader.link_renewed(N3);
    let prev = leader.appends(N3)[0].prev.index;
    leader.step(N3, reply(term(2)).mismatch(prev.0, at(0, 0)));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    for last in 6..10 {
        leader.propose(command("x")).expect("a leader accepts the request");
        write(&mut leader, last);
    }
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.appends(N3)[0].prev, at(4, 2), "replication resumes after the snapshot");
}

/// The follower loses the end of its log and goes silent before it is repaired. The leader has
/// compacted those entries early and has no snapshot of them.
#[test]
fn a_leader_survives_a_follower_that_loses_entries_and_goes_silent() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).with_options(tail(100)).leader();
    commit_up_to(&mut leader, 4);
    leader.step(N3, reply(term(2)).matching(4));
    leader.ticks(2);
    leader.link_renewed(N3);
    let reject = |leader: &mut Server| {
        let prev = leader.appends(N3)[0].prev.index;
        leader.step(N3, reply(term(2)).mismatch(prev.0, at(2, 1)));
    };
    reject(&mut leader);
    leader.sent(N3);
    leader.step(N3, reply(term(2)).matching(2));
    for last in 5..10 {
        leader.propose(command("x")).expect("a leader accepts the request");
        commit_up_to(&mut leader, last);
        leader.ticks(2);
    }
    assert_eq!(leader.log_ids()[0], (5, 2), "earlier entries were fully replicated");
    assert!(
        leader.has_event(|event| matches!(event, Event::LacksFullyReplicated { follower: N3, .. }))
    );
    leader.link_renewed(N3);
    reject(&mut leader);
    leader.take_snapshot();
    leader.ticks(2);
    reject(&mut leader);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// Server 1 promotes server 4 with an entry that only its own disk has. Server 2 then leads and
/// knows of three servers. What those three have is not fully replicated: server 1 can lead again,
/// with server 4 as a voter, and must be able to send it the log.
#[test]
fn nothing_is_fully_replicated_before_the_no_op_is_committed() {
    let mut follower = server(2).in_term(1).with_options(tail(0));
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    let mut leader = follower.leader();
    leader.sync();
    leader.step(ServerId(1), reply(term(2)).matching(2));
    leader.step(N3, reply(term(2)).matching(2));
    leader.ticks(4);
    let replicated = |leader: &mut Server| {
        leader.sent(N3).iter().find_map(|message| match message {
            Message::FullyReplicated(replicated) => Some(replicated.index),
            _ => None,
        })
    };
    assert_eq!(replicated(&mut leader), None);
    leader.step(ServerId(1), reply(term(2)).matching(3));
    leader.step(N3, reply(term(2)).matching(3));
    leader.ticks(4);
    assert_eq!(replicated(&mut leader), Some(index(3)));
}

/// A follower can become leader, so it keeps entries until it learns that they are fully
/// replicated.
#[test]
fn a_follower_keeps_what_others_may_lack() {
    let mut follower = server(2).in_term(1).with_options(tail(0));
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).leader_commit(2));
    follower.sync();
    follower.take_applies(usize::MAX);
    follower.ticks(1);
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    follower
        .step(LEADER, Message::FullyReplicated(FullyReplicated { term: term(1), index: index(1) }));
    assert_eq!(follower.ticks_until_due(), 1, "compaction is due");
    follower.ticks(1);
    assert_eq!(follower.log_ids(), [(2, 1)]);
}

/// Each new index is sent once, with a heartbeat. It must be committed and on the leader's own disk
/// too, because after a crash the leader would need whatever is missing there.
#[test]
fn followers_are_notified_of_the_fully_replicated_index() {
    let mut leader = server(1).with_options(tail(0)).steady_leader();
    let notified = |leader: &mut Server| {
        leader.ticks(3);
        leader.sent(N3).into_iter().find_map(|message| match message {
            Message::FullyReplicated(replicated) => Some(replicated.index.0),
            _ => None,
        })
    };
    assert_eq!(notified(&mut leader), Some(1));
    assert_eq!(notified(&mut leader), None);
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    assert_eq!(leader.commit_index(), index(2));
    assert_eq!(notified(&mut leader), None, "not yet durable on the leader");
    leader.sync();
    assert_eq!(notified(&mut leader), Some(2));
}
