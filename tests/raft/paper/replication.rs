//! What we added to §5.3 on the leader's side: probing, streaming within a window, and which
//! messages want a reply.

use raft_server::raft::event::Event;
use raft_server::raft::message::{AppendEntries, Message, Mismatch, Round};
use raft_server::raft::types::{Command, EntryId};
use raft_server::raft::{ReadId, Refused, RoleName};

use crate::support::*;

fn ids(messages: &[AppendEntries]) -> Vec<Vec<EntryId>> {
    messages.iter().map(|it| it.entries.iter().map(|entry| entry.id).collect()).collect()
}

/// §5.3: a heartbeat is not a special message: an empty AppendEntries is checked like any other
/// (L2, S9).
#[test]
fn a_heartbeat_checks_the_previous_entry_too() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(2)).after(5, 2).leader_commit(5).round(1));
    let mismatch = Mismatch { prev_index: index(5), hint: at(1, 1) };
    assert_eq!(follower.append_reply(LEADER).mismatch, Some(mismatch));
    assert_eq!(follower.status().commit_index, index(0));
    // A later check that succeeds clears the mismatch.
    follower.step(LEADER, append(term(2)).after(5, 2).round(2));
    follower.step(LEADER, append(term(2)).after(1, 1).round(3));
    assert_eq!(follower.append_reply(LEADER).mismatch, None);
}

/// §5.3: until the logs are known to agree, entries would be sent in vain. So the leader sends one
/// empty probe at a time, and repeats it with the heartbeats in case it was lost.
#[test]
fn a_leader_probes_with_empty_messages_until_a_match_is_found() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1)]).leader();
    assert_eq!(ids(&leader.appends(N2)), [[]]);
    leader.propose(command("x")).expect("it leads");
    assert!(leader.sent(N2).is_empty(), "a probe is under way");
    leader.ticks(2);
    assert_eq!(ids(&leader.appends(N2)), [[]], "again");
    leader.step(N2, reply(term(2)).matching(2).round(1));
    assert_eq!(ids(&leader.appends(N2)), [[at(3, 2), at(4, 2)]], "and now all at once");
}

/// While a leader streams, it does not wait for acknowledgements: entries proposed after one
/// message was taken leave with the next.
#[test]
fn a_leader_streams_entries_as_they_come() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
    leader.propose(command("y")).expect("it leads");
    leader.propose(command("z")).expect("it leads");
    assert_eq!(ids(&leader.appends(N2)), [[at(3, 1), at(4, 1)]]);
}

/// The entries on their way to a slow follower are bounded (S54); an acknowledgement makes room.
/// The window holds back entries only: never heartbeats, rounds or the commit index.
#[test]
fn a_full_window_holds_back_entries_and_nothing_else() {
    let mut leader = server(1)
        .with_options(|options| options.append_bytes_max = 400) // and its window has 1000
        .settled_leader();
    for _ in 0..4 {
        leader.propose(Command::from([b'x'; 290].as_slice())).expect("it leads");
    }
    leader.sync();
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)], [at(3, 1)], [at(4, 1)]], "330 bytes each");
    assert!(leader.sent(N2).is_empty());

    leader.request_read(ReadId(1)).expect("it leads");
    let round = leader.appends(N2);
    assert!(round[0].entries.is_empty() && round[0].round > Round(0));
    assert_eq!(round[0].prev, at(4, 1), "after what was sent last, so that a loss is noticed");
    leader.ticks(2);
    assert_eq!(leader.appends(N2).len(), 1, "a heartbeat");
    leader.step(N3, reply(term(1)).matching(3));
    assert_eq!(leader.appends(N2)[0].leader_commit, index(3));

    leader.step(N2, reply(term(1)).round(round[0].round.0)); // an echo makes no room
    assert!(leader.sent(N2).is_empty());
    leader.step(N2, reply(term(1)).matching(2)); // 660 bytes are still under way
    assert_eq!(ids(&leader.appends(N2)), [[at(5, 1)]]);
}

/// An entry that is larger than the window would never be sent if an empty window did not admit it
/// (S56).
#[test]
fn an_empty_window_admits_an_entry_of_any_size() {
    let mut leader = server(1).settled_leader();
    leader.propose(Command::from([b'x'; 5000].as_slice())).expect("it leads");
    leader.propose(command("y")).expect("it leads");
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
    leader.step(N2, reply(term(1)).matching(2));
    assert_eq!(ids(&leader.appends(N2)), [[at(3, 1)]]);
}

/// One message carries a bounded number of bytes, and the window takes several messages.
#[test]
fn a_long_way_to_go_is_cut_into_messages() {
    let mut leader =
        server(1).with_options(|options| options.append_bytes_max = 130).settled_leader();
    for _ in 0..6 {
        leader.propose(command("x")).expect("it leads");
    }
    let sizes: Vec<usize> = leader.appends(N2).iter().map(|it| it.entries.len()).collect();
    assert_eq!(sizes, [3, 3]); // of 41 bytes
}

/// The next message reveals that one was lost, because it names the last entry that was sent before
/// it (S49).
#[test]
fn a_lost_message_is_sent_again() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    leader.sent(N2); // lost
    leader.ticks(2);
    let heartbeat = leader.appends(N2);
    assert_eq!(heartbeat[0].prev, at(2, 1));
    leader.step(N2, reply(term(1)).matching(1).mismatch(2, at(1, 1)));
    leader.sent(N2); // the probe at 1
    leader.step(N2, reply(term(1)).matching(1));
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
}

/// Messages on a connection that has ended may be lost, so the leader asks again where the logs
/// agree.
#[test]
fn a_new_link_is_probed() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    leader.sent(N2); // on the old link
    leader.link_renewed(N2);
    let probe = leader.appends(N2);
    assert_eq!((probe[0].prev, ids(&probe)), (at(1, 1), vec![vec![]]));
    leader.step(N2, reply(term(1)).matching(1));
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1)]]);
}

/// A server that was down during the election comes back: it is probed at the end of the log, like
/// any follower of a new leader. No match is known, but that is no reason to send it the whole log.
#[test]
fn a_new_link_during_a_probe_repeats_the_probe() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).leader();
    leader.sent(N2); // the probe at 3, lost with the old link
    leader.link_renewed(N2);
    let probe = leader.appends(N2);
    assert_eq!((probe[0].prev, ids(&probe)), (at(3, 1), vec![vec![]]));
}

/// A refusal is out of date if an acknowledgement of the same index has overtaken it; so is an old
/// acknowledgement (S10).
#[test]
fn stale_replies_move_nothing_back() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(1)).matching(2));
    leader.send_all();
    let before = leader.status();
    leader.step(N2, reply(term(1)).matching(1).mismatch(2, at(1, 1)));
    leader.step(N2, reply(term(1)).matching(1));
    assert_eq!(leader.status(), before);
    assert!(leader.sent(N2).is_empty(), "nobody is probed because of it");
}

/// Entries that match are on the follower's disk and stay there: however far back a hint points,
/// the leader does not probe before them again (S10).
#[test]
fn a_refusal_never_leads_below_what_matches() {
    let mut leader = server(1).settled_leader();
    for number in [2, 3] {
        leader.propose(command("x")).expect("it leads");
        leader.sent(N2);
        leader.step(N2, reply(term(1)).matching(2.min(number)));
    }
    leader.step(N2, reply(term(1)).mismatch(3, EntryId::ZERO));
    assert_eq!(leader.appends(N2)[0].prev, at(2, 1));
}

/// A refusal can arrive after the leader has gone back by itself and begun to stream again. It is
/// about entries that are no longer under way, and must never move the leader forward (S53).
#[test]
fn a_refusal_of_what_is_not_under_way_any_more_is_stale() {
    let mut leader = server(1).settled_leader();
    for _ in 0..3 {
        leader.propose(command("x")).expect("it leads");
    }
    leader.sent(N2); // 2 to 4 arrive, and wait for the follower's disk …
    leader.propose(command("y")).expect("it leads");
    leader.sent(N2); // … 5 is lost …
    leader.ticks(2);
    leader.sent(N2); // … and a heartbeat after 5 is refused; the refusal takes its time.
    leader.link_renewed(N2);
    leader.sent(N2); // the probe at 1
    leader.step(N2, reply(term(1)).matching(1));
    // Here it comes, from an older connection than the last answer: "not 5, but perhaps 4@T1".
    leader.step(N2, reply(term(1)).matching(1).mismatch(5, at(4, 1)));
    assert_eq!(leader.status().peers[0].next_index, index(2));
    assert_eq!(ids(&leader.appends(N2)), [[at(2, 1), at(3, 1), at(4, 1), at(5, 1)]]);
}

/// A message that only carries the commit index needs no reply.
#[test]
fn who_waits_for_a_commit_is_told_at_once_and_asks_no_reply() {
    let mut leader = server(1).settled_leader();
    let last_one = 3; // more than one in a tick
    for last in 2..=last_one {
        leader.propose(command("x")).expect("it leads");
        leader.await_commit(N3, index(last));
        leader.sync();
        leader.send_all();
        leader.step(N2, reply(term(1)).matching(last));
        let news = leader.appends(N3);
        assert_eq!((news[0].leader_commit, news[0].round, news.len()), (index(last), Round(0), 1));

        let log: Vec<_> = (1..=last).map(|index| (index, 1)).collect();
        let mut follower = server(3).with_log(&log);
        follower.step(N1, append(term(1)).after(last, 1).round(1));
        follower.sent(N1);
        follower.step(N1, Message::AppendEntries(news[0].clone()));
        assert_eq!(follower.status().commit_index, index(last));
        assert!(follower.sent(N1).is_empty());
    }
    // Clients of N3 may also begin to wait after the entry is committed.
    leader.propose(command("x")).expect("it leads");
    leader.sync();
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(last_one + 1));
    assert_eq!(leader.appends(N3), []);
    leader.await_commit(N3, index(last_one + 1));
    assert_eq!(leader.appends(N3)[0].leader_commit, index(last_one + 1));
}

/// A follower commits no further than the message reaches. The failing schedule: N3 has entry 2 on
/// disk, and its answer is lost with both connections; 2 is committed with N2; the probe to N3
/// reaches to 1; N3 answers that 2 matches, and nothing is left to send.
#[test]
fn a_probe_tells_no_commit_beyond_its_own_place() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    leader.sync();
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(2));
    leader.link_renewed(N3);
    let probe = leader.appends(N3).remove(0);
    assert_eq!((probe.prev, probe.leader_commit), (at(1, 1), index(2)));
    leader.step(N3, reply(term(1)).matching(2).round(probe.round.0));
    leader.ticks(1); // in this one it was told of 1
    let news = leader.appends(N3).remove(0);
    assert_eq!((news.prev, news.leader_commit), (at(2, 1), index(2)));
}

/// Messages are lost with their connection. The failing schedule: the last commit index, and a
/// read's round, were sent on the old one, and an acknowledgement comes before the new one's probe
/// is sent: the probe is not needed any more, and nothing is left to send.
#[test]
fn what_was_told_on_a_lost_link_is_told_again() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    leader.await_commit(N3, index(2));
    leader.sync();
    leader.send_all();
    leader.request_read(ReadId(1)).expect("it leads");
    leader.step(N2, reply(term(1)).matching(2));
    leader.send_all(); // lost
    leader.link_renewed(N3);
    leader.link_renewed(N2);
    leader.step(N3, reply(term(1)).matching(2));
    leader.step(N2, reply(term(1)).matching(2));
    assert_eq!(leader.appends(N3)[0].leader_commit, index(2));
    assert!(leader.appends(N2)[0].round > Round(1), "one of the two is asked for the round");
}

/// Where no client waits for a commit, at most one message in each tick only carries the commit
/// index. Otherwise the index goes with the next entries.
#[test]
fn other_news_of_commits_go_with_entries_or_with_ticks() {
    let mut leader = server(1).with_options(|options| options.heartbeat_ticks = 3).settled_leader();
    let commit = |leader: &mut Server, last| {
        leader.propose(command("x")).expect("it leads");
        leader.sync();
        let entries = leader.appends(N3);
        leader.sent(N2);
        leader.step(N2, reply(term(1)).matching(last));
        assert_eq!(leader.status().commit_index, index(last));
        entries[0].leader_commit
    };
    // This tick's message has already told that the leader's first entry is committed.
    assert_eq!(commit(&mut leader, 2), index(1));
    assert_eq!(leader.appends(N3), [], "the next waits …");
    assert_eq!(commit(&mut leader, 3), index(2), "… for the next entries …");
    assert_eq!((leader.appends(N3), leader.ticks_until_due()), (vec![], 1));
    leader.ticks(1);
    assert_eq!(leader.appends(N3)[0].leader_commit, index(3), "… or the next tick");
    leader.sent(N2);
    assert!(leader.ticks_until_due() > 1, "and all know it");
}

/// A cluster without a majority must not fill its leader's memory (S55). A refused proposal appends
/// nothing.
#[test]
fn proposals_are_refused_when_too_much_is_uncommitted() {
    let mut leader =
        server(1).with_options(|options| options.backlog_bytes_max = 100).settled_leader();
    leader.propose(Command::from([b'x'; 500].as_slice())).expect("one of any size");
    let before = leader.status().last_index;
    assert_eq!(leader.propose(command("y")), Err(Refused::TooMuchUncommitted { bytes: 540 }));
    assert_eq!(leader.status().last_index, before);
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    assert_eq!(leader.status().commit_index, index(2));
    assert!(leader.propose(command("y")).is_err(), "committed, but not applied");
    leader.take_applies(usize::MAX);
    assert!(leader.propose(command("y")).is_err(), "applied, but not on our own disk");
    leader.sync();
    assert!(leader.propose(command("y")).is_ok());
}

/// Commands must not be committed for ever faster than a slow state machine applies them (S55).
#[test]
fn proposals_are_refused_when_too_much_waits_for_the_state_machine() {
    let mut leader =
        server(1).with_options(|options| options.backlog_bytes_max = usize::MAX).settled_leader();
    let mut last = leader.status().last_index.0;
    let refused = loop {
        if let Err(refused) = leader.propose(command("x")) {
            break refused;
        }
        last += 1;
        leader.step(N2, reply(term(1)).matching(last));
        leader.step(N3, reply(term(1)).matching(last));
        leader.sync();
        assert!(last < 20_000, "they are never refused");
    };
    assert!(matches!(refused, Refused::TooMuchUnapplied { entries: 10_001 }), "{refused}");
    while !leader.take_applies(usize::MAX).is_empty() {}
    leader.propose(command("y")).expect("all is applied");
}

/// Only the leader appends; a follower says whom to ask.
#[test]
fn a_follower_refuses_and_names_the_leader() {
    let mut follower = server(2);
    assert_eq!(follower.propose(command("x")), Err(Refused::NotLeader { hint: None }));
    follower.step(LEADER, append(term(1)));
    assert_eq!(follower.propose(command("x")), Err(Refused::NotLeader { hint: Some(LEADER) }));
    assert_eq!(follower.log_ids(), []);
}

/// Two leaders in one term would be the end of all safety: the server that sees them stops.
#[test]
#[should_panic(expected = "Election Safety")]
fn a_second_leader_in_a_term_stops_the_server() {
    let mut follower = server(2);
    follower.step(N1, append(term(1)));
    follower.step(N3, append(term(1)));
}

/// Leader Completeness (§5.4): a committed entry is never replaced; a server that is told to
/// replace one stops.
#[test]
#[should_panic(expected = "Leader Completeness")]
fn a_committed_entry_is_never_replaced() {
    let mut follower = server(2);
    follower.step(N1, append(term(1)).entries(&[(1, 1)]).leader_commit(1));
    follower.step(N3, append(term(2)).entries(&[(1, 2)]));
}

/// §5.2: a vote request and an AppendEntries of one term arrive together (S7). Once we have heard
/// the leader, we vote for nobody in its term any more. And if we have voted for another candidate
/// before, we still follow the winner.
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

/// A disk that lies, or has lost a sector, takes the end of a follower's log. The leader must
/// notice, even without an election. Otherwise the follower is of no use, and when the third server
/// dies, nothing is committed any more though two servers are well.
#[test]
fn a_follower_that_lost_the_end_of_its_log_is_sent_it_again() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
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
    let lacks = Event::LacksVouched { follower: N2, last: index(2) };
    assert!(leader.tells(|it| *it == lacks), "an old copy of its data looks like that, too (S45)");
    leader.propose(command("y")).expect("it leads");
    leader.sync();
    leader.sent(N2).into_iter().for_each(|message| follower.step(LEADER, message));
    follower.sync();
    follower.sent(LEADER).into_iter().for_each(|message| leader.step(N2, message));
    assert_eq!(leader.status().commit_index, index(3), "with it, and without the third");
}

/// Acknowledgements on a connection that broke may be lost: they are repeated on the new one,
/// without waiting for the next heartbeat.
#[test]
fn a_new_connection_is_told_what_is_acknowledged() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(1)).after(1, 1).entries(&[(2, 1)]));
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(2));
    assert!(!follower.has_messages(LEADER));
    follower.link_renewed(LEADER);
    assert_eq!(follower.append_reply(LEADER).match_index, index(2));
}
