//! Details of §5.3 at the leader: probing, pipelining within a window, commit notices and
//! backpressure.

use std::assert_matches;

use raft_server::raft::event::Event;
use raft_server::raft::message::{AppendEntries, HeartbeatSeq, Message, Mismatch};
use raft_server::raft::types::{Command, EntryId};
use raft_server::raft::{ReadId, Refused, RoleName};

use crate::support::*;

fn ids(messages: &[AppendEntries]) -> Vec<Vec<EntryId>> {
    messages.iter().map(|it| it.entries.iter().map(|entry| entry.id).collect()).collect()
}

/// §5.3: a heartbeat is not a special message: an empty AppendEntries is checked like any other
/// (M2, S9).
#[test]
fn a_heartbeat_checks_the_previous_entry_too() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(2)).after(5, 2).leader_commit(5).seq(1));
    let mismatch = Mismatch { prev_index: index(5), hint: at(1, 1) };
    assert_eq!(follower.append_reply(LEADER).mismatch, Some(mismatch));
    assert_eq!(follower.status().commit_index, index(0));
    // A later check that succeeds clears the mismatch.
    follower.step(LEADER, append(term(2)).after(5, 2).seq(2));
    follower.step(LEADER, append(term(2)).after(1, 1).seq(3));
    assert_eq!(follower.append_reply(LEADER).mismatch, None);
}

/// §5.3: until the logs are known to match, entries would probably be rejected. So the leader sends
/// one empty probe at a time, and repeats it with each heartbeat in case it was lost.
#[test]
fn a_leader_probes_with_empty_messages_until_a_match_is_found() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1)]).leader();
    assert_eq!(ids(&leader.appends(N2)), [[]]);
    leader.propose(command("x")).expect("a leader accepts the request");
    assert!(leader.sent(N2).is_empty(), "a probe is in flight");
    leader.ticks(2);
    assert_eq!(ids(&leader.appends(N2)), [[]], "again");
    leader.step(N2, reply(term(2)).matching(2).seq(1));
    assert_eq!(ids(&leader.appends(N2)), [[at(3, 2), at(4, 2)]], "one batch");
}

/// A streaming leader does not wait for acknowledgements before it sends the next entries.
#[test]
fn a_leader_streams_entries_as_they_come() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
    leader.propose(command("y")).expect("a leader accepts the request");
    leader.propose(command("z")).expect("a leader accepts the request");
    assert_eq!(ids(&leader.appends(N2)), [[at(3, 1), at(4, 1)]]);
}

/// The entries in flight to a slow follower are bounded (S54), and an acknowledgement frees space.
/// Heartbeats and the commit index are never held back.
#[test]
fn a_full_window_holds_back_entries_and_nothing_else() {
    let mut leader = server(1)
        .with_options(|options| options.append_bytes_max = 400) // and its window has 1000
        .steady_leader();
    for _ in 0..4 {
        leader
            .propose(Command::from([b'x'; 290].as_slice()))
            .expect("a leader accepts the request");
    }
    leader.sync();
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)], [at(3, 1)], [at(4, 1)]], "330 bytes each");
    assert!(leader.sent(N2).is_empty());

    leader.request_read(ReadId(1)).expect("a leader accepts the request");
    let sent = leader.appends(N2);
    assert!(sent[0].entries.is_empty() && sent[0].heartbeat_seq > HeartbeatSeq(0));
    assert_eq!(sent[0].prev, at(4, 1), "follows the last entry sent, to detect a loss");
    leader.ticks(2);
    assert_eq!(leader.appends(N2).len(), 1, "a heartbeat");
    leader.step(N3, reply(term(1)).matching(3));
    assert_eq!(leader.appends(N2)[0].leader_commit, index(3));

    leader.step(N2, reply(term(1)).seq(sent[0].heartbeat_seq.0)); // a heartbeat ack frees no space
    assert!(leader.sent(N2).is_empty());
    leader.step(N2, reply(term(1)).matching(2)); // 660 bytes are still in flight
    assert_eq!(ids(&leader.appends(N2)), [[at(5, 1)]]);
}

/// An entry that is larger than the window would never be sent if an empty window did not admit it
/// (S56).
#[test]
fn an_empty_window_admits_an_entry_of_any_size() {
    let mut leader = server(1).steady_leader();
    leader.propose(Command::from([b'x'; 5000].as_slice())).expect("a leader accepts the request");
    leader.propose(command("y")).expect("a leader accepts the request");
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
    leader.step(N2, reply(term(1)).matching(2));
    assert_eq!(ids(&leader.appends(N2)), [[at(3, 1)]]);
}

/// The size of one message is bounded, and the window holds several messages.
#[test]
fn a_long_backlog_is_split_into_bounded_messages() {
    let mut leader =
        server(1).with_options(|options| options.append_bytes_max = 130).steady_leader();
    for _ in 0..6 {
        leader.propose(command("x")).expect("a leader accepts the request");
    }
    let sizes: Vec<usize> = leader.appends(N2).iter().map(|it| it.entries.len()).collect();
    assert_eq!(sizes, [3, 3]); // of 41 bytes
}

/// The next message reveals that one was lost, because it names the last entry that was sent before
/// it (S49).
#[test]
fn a_lost_message_is_sent_again() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sent(N2); // lost
    leader.ticks(2);
    let heartbeat = leader.appends(N2);
    assert_eq!(heartbeat[0].prev, at(2, 1));
    leader.step(N2, reply(term(1)).matching(1).mismatch(2, at(1, 1)));
    leader.sent(N2); // the probe at 1
    leader.step(N2, reply(term(1)).matching(1));
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
}

/// Messages on the old connection may be lost.
#[test]
fn a_follower_is_probed_after_a_reconnect() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sent(N2); // on the old link
    leader.link_renewed(N2);
    let probe = leader.appends(N2);
    assert_eq!((probe[0].prev, ids(&probe)), (at(1, 1), vec![vec![]]));
    leader.step(N2, reply(term(1)).matching(1));
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
}

/// A server that was down during the election is probed at the end of the log. No match is known,
/// but that is no reason to send it the whole log.
#[test]
fn a_reconnect_during_a_probe_repeats_the_probe() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).leader();
    leader.sent(N2); // the probe at 3, lost with the old link
    leader.link_renewed(N2);
    let probe = leader.appends(N2);
    assert_eq!((probe[0].prev, ids(&probe)), (at(3, 1), vec![vec![]]));
}

/// A rejection is stale if an acknowledgement of the same index has overtaken it. An old
/// acknowledgement has no effect either (S10).
#[test]
fn stale_replies_move_nothing_back() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(1)).matching(2));
    leader.send_all();
    let before = leader.status();
    leader.step(N2, reply(term(1)).matching(1).mismatch(2, at(1, 1)));
    leader.step(N2, reply(term(1)).matching(1));
    assert_eq!(leader.status(), before);
    assert!(leader.sent(N2).is_empty(), "no probe is triggered");
}

/// Matching entries are on the follower's disk, however far back a hint points (S10).
#[test]
fn backing_up_stops_at_the_match_index() {
    let mut leader = server(1).steady_leader();
    for number in [2, 3] {
        leader.propose(command("x")).expect("a leader accepts the request");
        leader.sent(N2);
        leader.step(N2, reply(term(1)).matching(2.min(number)));
    }
    leader.step(N2, reply(term(1)).mismatch(3, EntryId::ZERO));
    assert_eq!(leader.appends(N2)[0].prev, at(2, 1));
}

/// A rejection can arrive after the leader has backed up and resumed streaming. It refers to
/// entries that are no longer in flight and must not move `next_index` forward (S53).
#[test]
fn a_rejection_from_before_the_last_back_up_is_ignored() {
    let mut leader = server(1).steady_leader();
    for _ in 0..3 {
        leader.propose(command("x")).expect("a leader accepts the request");
    }
    leader.sent(N2); // 2 to 4 arrive, and wait for the follower's disk …
    leader.propose(command("y")).expect("a leader accepts the request");
    leader.sent(N2); // … 5 is lost …
    leader.ticks(2);
    leader.sent(N2); // … and a heartbeat after 5 is refused; the refusal takes its time.
    leader.link_renewed(N2);
    leader.sent(N2); // the probe at 1
    leader.step(N2, reply(term(1)).matching(1));
    // The rejection arrives on the old connection: a mismatch at 5, with the hint 4@T1.
    leader.step(N2, reply(term(1)).matching(1).mismatch(5, at(4, 1)));
    assert_eq!(leader.status().peers[0].next_index, index(2));
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1), at(3, 1), at(4, 1), at(5, 1)]]);
}

/// A message that only carries the commit index needs no reply.
#[test]
fn a_follower_with_waiting_clients_gets_commit_notices_at_once() {
    let mut leader = server(1).steady_leader();
    let last_one = 3; // more than one in a tick
    for last in 2..=last_one {
        leader.propose(command("x")).expect("a leader accepts the request");
        leader.await_commit(N3, index(last));
        leader.sync();
        leader.send_all();
        leader.step(N2, reply(term(1)).matching(last));
        let notice = leader.appends(N3);
        assert_eq!(
            (notice[0].leader_commit, notice[0].heartbeat_seq, notice.len()),
            (index(last), HeartbeatSeq(0), 1)
        );

        let log: Vec<_> = (1..=last).map(|index| (index, 1)).collect();
        let mut follower = server(3).with_log(&log);
        follower.step(N1, append(term(1)).after(last, 1).seq(1));
        follower.sent(N1);
        follower.step(N1, Message::AppendEntries(notice[0].clone()));
        assert_eq!(follower.status().commit_index, index(last));
        assert!(follower.sent(N1).is_empty());
    }
    // Clients of N3 may also begin to wait after the entry is committed.
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(last_one + 1));
    assert_eq!(leader.appends(N3), []);
    leader.await_commit(N3, index(last_one + 1));
    assert_eq!(leader.appends(N3)[0].leader_commit, index(last_one + 1));
}

/// N3 has entry 2 on disk, but its acknowledgement is lost with both connections. Entry 2 commits
/// with N2. The probe to N3 is at 1, so N3 commits no further. N3 then reports a match at 2, and
/// the leader must still send it the commit index.
#[test]
fn a_probe_conveys_no_commit_beyond_its_position() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(2));
    leader.link_renewed(N3);
    let probe = leader.appends(N3).remove(0);
    assert_eq!((probe.prev, probe.leader_commit), (at(1, 1), index(2)));
    leader.step(N3, reply(term(1)).matching(2).seq(probe.heartbeat_seq.0));
    leader.ticks(1); // this tick sends it commit index 1
    let notice = leader.appends(N3).remove(0);
    assert_eq!((notice.prev, notice.leader_commit), (at(2, 1), index(2)));
}

/// The commit index and a read's heartbeat were sent on the old connection. An acknowledgement then
/// arrives before the probe is sent and makes the probe unnecessary. Both must still be repeated.
#[test]
fn notices_are_resent_after_a_reconnect() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.await_commit(N3, index(2));
    leader.sync();
    leader.send_all();
    leader.request_read(ReadId(1)).expect("a leader accepts the request");
    leader.step(N2, reply(term(1)).matching(2));
    leader.send_all(); // lost
    leader.link_renewed(N3);
    leader.link_renewed(N2);
    leader.step(N3, reply(term(1)).matching(2));
    leader.step(N2, reply(term(1)).matching(2));
    assert_eq!(leader.appends(N3)[0].leader_commit, index(2));
    assert!(leader.appends(N2)[0].heartbeat_seq > HeartbeatSeq(1), "the read triggers a heartbeat");
}

/// A follower without waiting clients gets at most one commit notice per tick.
#[test]
fn other_followers_learn_of_commits_with_entries_or_ticks() {
    let mut leader = server(1).with_options(|options| options.heartbeat_ticks = 3).steady_leader();
    let commit = |leader: &mut Server, last| {
        leader.propose(command("x")).expect("a leader accepts the request");
        leader.sync();
        let entries = leader.appends(N3);
        leader.sent(N2);
        leader.step(N2, reply(term(1)).matching(last));
        assert_eq!(leader.status().commit_index, index(last));
        entries[0].leader_commit
    };
    // This tick's notice was used for the commit of the no-op.
    assert_eq!(commit(&mut leader, 2), index(1));
    assert_eq!(leader.appends(N3), [], "the next commit notice is deferred");
    assert_eq!(commit(&mut leader, 3), index(2), "it is sent with the next entries");
    assert_eq!((leader.appends(N3), leader.ticks_until_due()), (vec![], 1));
    leader.ticks(1);
    assert_eq!(leader.appends(N3)[0].leader_commit, index(3), "or at the next tick");
    leader.sent(N2);
    assert!(leader.ticks_until_due() > 1, "no commit notice is pending");
}

/// A cluster without a majority must not fill its leader's memory (S55). A refused proposal appends
/// nothing.
#[test]
fn proposals_are_refused_when_too_much_is_uncommitted() {
    let mut leader =
        server(1).with_options(|options| options.backlog_bytes_max = 100).steady_leader();
    leader
        .propose(Command::from([b'x'; 500].as_slice()))
        .expect("one entry of any size is accepted");
    let before = leader.status().last_index;
    assert_eq!(leader.propose(command("y")), Err(Refused::TooMuchUncommitted { bytes: 540 }));
    assert_eq!(leader.status().last_index, before);
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    assert_eq!(leader.status().commit_index, index(2));
    assert!(leader.propose(command("y")).is_err(), "committed, but not applied");
    leader.take_applies(usize::MAX);
    assert!(leader.propose(command("y")).is_err(), "applied, but not durable on the leader");
    leader.sync();
    assert!(leader.propose(command("y")).is_ok());
}

/// Commands must not keep committing faster than a slow state machine applies them (S55).
#[test]
fn proposals_are_refused_when_too_much_waits_for_the_state_machine() {
    let mut leader =
        server(1).with_options(|options| options.backlog_bytes_max = usize::MAX).steady_leader();
    let mut last = leader.status().last_index.0;
    let refused = loop {
        if let Err(refused) = leader.propose(command("x")) {
            break refused;
        }
        last += 1;
        leader.step(N2, reply(term(1)).matching(last));
        leader.step(N3, reply(term(1)).matching(last));
        leader.sync();
        assert!(last < 20_000, "proposals were never refused");
    };
    assert_matches!(refused, Refused::TooMuchUnapplied { entries: 10_001 }, "{refused}");
    while !leader.take_applies(usize::MAX).is_empty() {}
    leader.propose(command("y")).expect("all entries are applied");
}

/// Only the leader appends entries.
#[test]
fn a_follower_refuses_and_names_the_leader() {
    let mut follower = server(2);
    assert_eq!(follower.propose(command("x")), Err(Refused::NotLeader { hint: None }));
    follower.step(LEADER, append(term(1)));
    assert_eq!(follower.propose(command("x")), Err(Refused::NotLeader { hint: Some(LEADER) }));
    assert_eq!(follower.log_ids(), []);
}

/// Two leaders in one term violate Election Safety, so a server that sees them panics.
#[test]
#[should_panic(expected = "Election Safety")]
fn a_second_leader_in_a_term_stops_the_server() {
    let mut follower = server(2);
    follower.step(N1, append(term(1)));
    follower.step(N3, append(term(1)));
}

/// Leader Completeness (§5.4): a server that is asked to overwrite a committed entry panics.
#[test]
#[should_panic(expected = "Leader Completeness")]
fn a_committed_entry_is_never_replaced() {
    let mut follower = server(2);
    follower.step(N1, append(term(1)).entries(&[(1, 1)]).leader_commit(1));
    follower.step(N3, append(term(2)).entries(&[(1, 2)]));
}

/// §5.2: a vote request and an AppendEntries of the same term arrive together (S7). A server that
/// knows the leader grants no vote in that term. One that voted for the loser follows the winner.
#[test]
fn a_term_that_has_a_leader_gives_no_vote_to_another() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(2)).after(1, 1));
    follower.step(N3, request_vote(term(2), at(1, 1)));
    assert_eq!(follower.status().voted_for, None);

    let mut voter = server(2).with_log(&[(1, 1)]);
    voter.step(N3, request_vote(term(2), at(1, 1)));
    voter.step(LEADER, append(term(2)).after(1, 1));
    assert_eq!(voter.status().voted_for, Some(N3));
    assert_eq!((voter.role_name(), voter.status().leader), (RoleName::Follower, Some(LEADER)));
}

/// A faulty disk loses the end of a follower's log. The leader must notice without an election.
/// Otherwise nothing would commit after the third server fails, although two are running.
#[test]
fn a_follower_that_lost_the_end_of_its_log_is_sent_it_again() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    for peer in [N2, N3] {
        leader.sent(peer);
        leader.step(peer, reply(term(1)).matching(2));
    }
    let mut follower = server(2).with_log(&[(1, 1)]);
    leader.link_renewed(N2);
    for _ in 0..4 {
        leader.ticks(2);
        leader.sent(N2).into_iter().for_each(|message| follower.step(LEADER, message));
        follower.sync();
        follower.sent(LEADER).into_iter().for_each(|message| leader.step(N2, message));
    }
    assert_eq!(follower.log_ids(), [(1, 1), (2, 1)]);
    let lacks = Event::LacksAcknowledged { follower: N2, last: index(2) };
    assert!(
        leader.has_event(|it| *it == lacks),
        "a restored old data directory has the same symptom (S45)"
    );
    leader.propose(command("y")).expect("a leader accepts the request");
    leader.sync();
    leader.sent(N2).into_iter().for_each(|message| follower.step(LEADER, message));
    follower.sync();
    follower.sent(LEADER).into_iter().for_each(|message| leader.step(N2, message));
    assert_eq!(
        leader.status().commit_index,
        index(3),
        "the repaired follower completes the majority"
    );
}

/// They may have been lost, and the leader should not have to wait for the next heartbeat.
#[test]
fn acknowledgements_are_resent_after_a_reconnect() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(1)).after(1, 1).entries(&[(2, 1)]));
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(2));
    assert!(!follower.has_messages(LEADER));
    follower.link_renewed(LEADER);
    assert_eq!(follower.append_reply(LEADER).match_index, index(2));
}
