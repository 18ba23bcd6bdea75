//! Extensions of §5.2: pre-vote, leader stickiness, fast failover, fast retry and check-quorum.
//! Also the messages that are ignored or rejected.

use std::assert_matches;

use raft_server::raft::event::{Event, StepDownReason};
use raft_server::raft::message::{FullyReplicated, Malformed, Message, PreVoteReply, RequestVote};
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::NUMBER_MAX;
use raft_server::raft::types::{EntryId, ServerId};
use raft_server::raft::{ConnectionId, Options, Raft, Recovered, RoleName};

use crate::support::*;

/// diss. §9.6: a server that was partitioned for an hour therefore returns with its old term (S13).
#[test]
fn a_pre_vote_changes_no_term_and_uses_no_vote() {
    let mut requester = server(1).with_log(&[(1, 1)]).pre_candidate();
    assert_eq!(
        requester.sent(N2),
        [Message::PreVote(RequestVote { term: term(2), last: at(1, 1) })]
    );
    assert_eq!((requester.current_term(), requester.status().voted_for), (term(1), None));
    assert!(!requester.has_write(), "a pre-vote persists nothing");

    let mut peer = server(2).with_log(&[(1, 1)]);
    peer.step(N1, pre_vote(term(2), at(1, 1)));
    peer.step(N3, pre_vote(term(2), at(1, 1)));
    assert_eq!(peer.sent(N1), [pre_vote_granted(term(2))]);
    assert_eq!(peer.sent(N3), [pre_vote_granted(term(2))], "a pre-vote is not binding");
    assert_eq!((peer.current_term(), peer.status().voted_for), (term(1), None));
    assert!(!peer.has_write());
}

/// diss. §9.6: the term is incremented only after a majority has granted a pre-vote.
#[test]
fn an_election_begins_when_a_majority_would_vote() {
    let mut requester = server(1).of(5).pre_candidate();
    requester.step(N2, pre_vote_granted(term(1)));
    requester.step(N2, pre_vote_granted(term(1)));
    assert_eq!(requester.role_name(), RoleName::PreCandidate, "two of five");
    requester.step(N3, pre_vote_granted(term(1)));
    assert_eq!((requester.role_name(), requester.current_term()), (RoleName::Candidate, term(1)));

    let mut of_four = server(1).of(4).pre_candidate();
    of_four.step(N2, pre_vote_granted(term(1)));
    assert_eq!(of_four.role_name(), RoleName::PreCandidate, "half is not a majority");

    let mut again = server(1).in_term(1).pre_candidate();
    again.step(N2, pre_vote_granted(term(1)));
    assert_eq!(again.role_name(), RoleName::PreCandidate, "a reply to an earlier pre-vote");
}

/// diss. §9.6: otherwise a server with a long log in a low term and one with a short log in a high
/// term would reject each other forever (S11).
#[test]
fn a_pre_candidate_adopts_the_term_of_a_rejection() {
    let mut ahead = server(2).in_term(7);
    ahead.step(N1, pre_vote(term(2), at(3, 1)));
    assert_eq!(ahead.sent(N1), [pre_vote_refused(term(7))]);

    let mut requester = server(1).with_log(&[(1, 1), (2, 1), (3, 1)]).pre_candidate();
    requester.step(N2, pre_vote_refused(term(7)));
    assert_eq!((requester.role_name(), requester.current_term()), (RoleName::Follower, term(7)));
}

/// §5.2: a server that has voted waits for the outcome instead of campaigning.
#[test]
fn a_pre_candidate_that_votes_for_another_follows() {
    let mut requester = server(2).in_term(1).pre_candidate();
    requester.step(N3, request_vote(term(1), EntryId::ZERO));
    assert_eq!(
        (requester.role_name(), requester.status().voted_for),
        (RoleName::Follower, Some(N3))
    );
    requester.step(N1, pre_vote_granted(term(2)));
    assert_eq!(requester.current_term(), term(1));
}

/// §5.4.1: a pre-vote applies the same election restriction as a vote.
#[test]
fn a_pre_vote_is_refused_to_a_log_that_is_behind() {
    let mut peer = server(2).with_log(&[(1, 1), (2, 2)]);
    peer.step(N1, pre_vote(term(3), at(9, 1)));
    assert_eq!(peer.sent(N1), [pre_vote_refused(term(2))]);
}

/// diss. §4.2.3: the server grants neither votes nor pre-votes, and keeps its term (S14).
#[test]
fn candidates_are_ignored_while_the_leader_is_live() {
    let refused = PreVoteReply { term: term(1), granted: false, leader_heard: true };
    let mut follower = server(2);
    follower.step(LEADER, append(term(1)));
    for mut given in [follower.clone(), server(2).leader()] {
        given.step(N3, request_vote(term(2), at(9, 1)));
        given.step(N3, pre_vote(term(2), at(9, 1)));
        assert_eq!(given.current_term(), term(1));
        assert!(given.sent(N3).contains(&Message::PreVoteReply(refused.clone())));
    }
    let no_timeout = |options: &mut Options| options.election_max_ticks = 1_000_000;
    let mut follower = server(2).with_options(no_timeout);
    follower.step(LEADER, append(term(1)));
    follower.ticks(9);
    follower.step(LEADER, append(term(1))); // one more heartbeat
    follower.ticks(9);
    follower.step(N3, request_vote(term(2), at(9, 1)));
    assert_eq!(follower.current_term(), term(1), "contact within the minimum election timeout");
    follower.tick();
    follower.step(N3, request_vote(term(2), at(9, 1)));
    assert_eq!(follower.status().leader, None, "contact has lapsed before the timeout");
    assert_eq!(follower.status().voted_for, Some(N3));
}

/// A killed leader's connection closes at once, so its followers elect the next within a few ticks.
/// A leader that is alive after all reconnects before that.
#[test]
fn losing_the_leaders_newest_connection_starts_an_election_soon() {
    let mut follower = server(2);
    follower.connected(LEADER, ConnectionId(1));
    follower.step(LEADER, append(term(1)));
    follower.disconnected(LEADER, ConnectionId(1));
    assert!(follower.has_event(|it| *it == Event::LostLeader { leader: LEADER }));

    let mut voter = follower.clone();
    voter.step(N3, request_vote(term(2), EntryId::ZERO));
    assert_eq!(voter.status().voted_for, Some(N3), "stickiness has ended");

    follower.ticks(4);
    assert_eq!(follower.role_name(), RoleName::PreCandidate);
}

/// On a slow link, a long entry takes more than an election timeout, and heartbeats queue behind
/// it. Its arriving bytes keep the follower from campaigning and the leader from stepping down.
#[test]
fn a_partly_received_message_counts_as_contact() {
    let mut leader = server(1).steady_leader();
    let mut follower = server(2);
    follower.step(N1, append(term(1)));
    follower.sync();
    for _ in 0..10 {
        follower.ticks(9); // an election timeout takes at least ten
        follower.part_arrived(N1);
        leader.ticks(9);
        leader.step(N2, Message::AppendEntriesReply(follower.append_reply(N1)));
    }
    assert_eq!(follower.status().leader, Some(N1));
    assert_eq!(leader.role_name(), RoleName::Leader);

    // A follower forwards long requests, too.
    for _ in 0..10 {
        leader.ticks(9);
        leader.part_arrived(N2);
    }
    assert_eq!(leader.role_name(), RoleName::Leader);

    let before = follower.clone();
    follower.part_arrived(N3);
    assert_eq!(*follower, *before, "only the leader restarts its timer");
}

/// A server that is replaying its log is as up-to-date as the others, but cannot serve yet.
#[test]
fn a_server_with_high_apply_lag_delays_its_candidacy() {
    let ids: Vec<(u64, u64)> = (1..=5000).map(|index| (index, 1)).collect();
    let mut follower = server(2);
    follower.connected(LEADER, ConnectionId(1));
    follower.step(LEADER, append(term(1)).entries(&ids).leader_commit(5000));
    follower.sync();
    let mut successor = follower.clone();
    successor.step(LEADER, timeout_now(term(1)));
    assert_eq!(successor.role_name(), RoleName::Follower);
    successor.take_applies(usize::MAX);
    successor.step(LEADER, timeout_now(term(1)));
    assert_eq!(successor.role_name(), RoleName::Candidate);

    follower.disconnected(LEADER, ConnectionId(1));
    let mut ready = follower.clone();
    ready.take_applies(usize::MAX);
    ready.ticks(4);
    assert_eq!(ready.role_name(), RoleName::PreCandidate);
    follower.ticks(8);
    assert_eq!(follower.role_name(), RoleName::Follower);
    follower.ticks(24);
    assert_eq!(follower.role_name(), RoleName::PreCandidate, "no other server has campaigned");
}

/// The leader is still live on the newer connection (S53).
#[test]
fn the_late_close_of_a_replaced_connection_is_ignored() {
    let mut follower = server(2);
    follower.connected(LEADER, ConnectionId(1));
    follower.step(LEADER, append(term(1)));
    follower.connected(LEADER, ConnectionId(2));
    follower.connected(LEADER, ConnectionId(1)); // a late notification from another thread
    let before = follower.clone();
    follower.disconnected(LEADER, ConnectionId(1));
    assert_eq!(*follower, *before);
    follower.take_events();
    follower.connected(N3, ConnectionId(3));
    follower.disconnected(N3, ConnectionId(3));
    assert!(!follower.has_events(), "closing a non-leader's connection has no effect");
}

/// The leader hangs, and the follower that times out first lacks entries. The others reject it, and
/// one of them should campaign without waiting for its own timeout.
#[test]
fn rejecting_a_shorter_log_triggers_a_fast_retry() {
    let slow = |options: &mut Options| options.election_max_ticks = 100;
    let mut better = server(2).with_options(slow).with_log(&[(1, 1), (2, 1)]);
    better.step(LEADER, append(term(1)).after(2, 1));
    while better.ticks_until_due() < 50 {
        better.step(LEADER, append(term(1)).after(2, 1)); // another random timeout
    }
    better.step(N3, pre_vote(term(2), at(1, 1)));
    assert!(better.ticks_until_due() > 4, "the leader is live");
    better.ticks(10);
    better.step(N3, pre_vote(term(2), at(2, 1)));
    assert!(better.ticks_until_due() > 4, "the candidate's log is up to date");
    better.step(N3, pre_vote(term(2), at(1, 1)));
    let soon = better.ticks_until_due();
    assert!(soon <= 4);
    better.ticks(soon - 1);
    better.step(N3, pre_vote(term(2), at(1, 1)));
    assert_eq!(better.ticks_until_due(), 1, "a repeated request does not delay it");
}

/// The voters may be about to lose the leader too, so the pre-candidate retries soon. Without a
/// bound, two halves of a cluster would exchange requests at full speed forever.
#[test]
fn fast_retries_after_a_live_leader_rejection_are_bounded() {
    let mut requester = server(2).pre_candidate();
    let refused = PreVoteReply { term: term(0), granted: false, leader_heard: true };
    let mut soon = |_| {
        requester.take_events();
        requester.step(N3, Message::PreVoteReply(refused.clone()));
        requester.ticks(4);
        requester.has_event(|it| matches!(it, Event::BecamePreCandidate { .. }))
    };
    assert!((0..8).all(&mut soon));
    let later = (0..20).filter(|&number| soon(number)).count();
    assert!(later <= 8, "once in a timeout of at least 10 ticks, not {later} times in 80");

    // Finding a leader restores the budget of fast retries.
    requester.step(LEADER, append(term(1)));
    requester.connected(LEADER, ConnectionId(1));
    requester.disconnected(LEADER, ConnectionId(1));
    requester.ticks(4);
    assert_eq!(requester.role_name(), RoleName::PreCandidate);
}

/// §5.2: once a majority has rejected the candidate, waiting only prolongs the outage.
#[test]
fn a_lost_election_triggers_a_fast_retry() {
    let mut candidate = server(1).candidate();
    candidate.sync();
    candidate.step(N2, no_vote(term(1)));
    candidate.ticks(4);
    assert_eq!(candidate.role_name(), RoleName::Candidate, "N3's vote can still win the election");
    candidate.step(N3, no_vote(term(1)));
    candidate.ticks(4);
    assert_eq!(candidate.role_name(), RoleName::PreCandidate);
}

/// §5.5: messages can be lost. Each heartbeat interval, a candidate repeats its request to the
/// servers that have not replied, and to no others.
#[test]
fn unanswered_vote_requests_are_repeated() {
    for mut requester in [server(1).of(5).pre_candidate(), server(1).of(5).candidate()] {
        requester.sync();
        requester.send_all();
        assert!(requester.sent(N2).is_empty());
        requester.step(
            N3,
            if requester.role_name() == RoleName::Candidate {
                vote(term(1))
            } else {
                pre_vote_granted(term(1))
            },
        );
        requester.ticks(2);
        assert_eq!((requester.sent(N2).len(), requester.sent(N3).len()), (1, 0));
    }
}

/// diss. §6.2: check-quorum. The leader counts itself, and stays while a majority replies (S15).
#[test]
fn a_leader_without_a_majority_steps_down() {
    let mut leader = server(1).of(5).leader();
    for _ in 0..30 {
        leader.step(N2, reply(term(1)).seq(1));
        leader.step(N3, reply(term(1)).seq(1));
        leader.tick();
    }
    assert_eq!(leader.role_name(), RoleName::Leader, "three of five");
    for _ in 0..21 {
        leader.step(N2, reply(term(1)).seq(1));
        leader.tick();
    }
    assert_eq!(leader.role_name(), RoleName::Follower, "two of five");
    let reason = StepDownReason::NoMajority;
    assert!(leader.has_event(|it| *it == Event::SteppedDown { term: term(1), reason }));
    assert!(leader.propose(command("x")).is_err());
    leader.tick_until(RoleName::PreCandidate); // its clock runs again
}

/// §5.2: a leader's election timer does not run. It restarts when leadership ends, in the same term
/// or a higher one. Otherwise the old leader would disrupt its successor at once (M1).
#[test]
fn a_former_leader_waits_a_whole_timeout() {
    let late_winner = || {
        let mut server = server(1).candidate();
        server.sync();
        let mut timed_out = server.clone();
        while timed_out.role_name() == RoleName::Candidate {
            timed_out.tick();
            if timed_out.role_name() == RoleName::Candidate {
                server.tick(); // up to one tick before its timeout
            }
        }
        server.step(N2, vote(term(1)));
        server
    };
    let mut deposed = late_winner();
    deposed.step(N2, no_vote(term(2)));
    deposed.ticks(9);
    assert_eq!(deposed.role_name(), RoleName::Follower);

    let mut isolated = late_winner();
    isolated.tick_until(RoleName::Follower);
    isolated.ticks(9);
    assert_eq!(isolated.role_name(), RoleName::Follower);
}

/// Requests on the old connection may be lost.
#[test]
fn vote_requests_are_resent_after_a_reconnect() {
    for mut requester in [server(1).pre_candidate(), server(1).candidate()] {
        requester.sync();
        requester.send_all();
        requester.link_renewed(N2);
        assert_eq!((requester.sent(N2).len(), requester.sent(N3).len()), (1, 0));
    }
}

/// This holds for a vote of an earlier term, and for one that arrives after the election (M4).
#[test]
fn a_late_vote_elects_nobody() {
    let mut candidate = server(1).in_term(4).candidate();
    candidate.sync();
    candidate.step(N2, vote(term(4)));
    assert_eq!(candidate.role_name(), RoleName::Candidate, "a vote of the previous term");
    candidate.step(N3, append(term(5)));
    candidate.step(N2, vote(term(5)));
    assert_eq!(candidate.role_name(), RoleName::Follower, "another server has won");
}

/// A server that is neither a member nor connected has no effect, whatever it sends (S91).
#[test]
fn messages_from_unknown_servers_are_ignored() {
    let unknown = ServerId(9);
    for mut given in [server(2), server(2).candidate(), server(2).leader()] {
        let before = given.status();
        given.take_events();
        given.step(unknown, append(term(99)).entries(&[(1, 1)]).leader_commit(1));
        given.step(unknown, request_vote(term(99), at(9, 9)));
        given.step(unknown, vote(before.term));
        given.step(unknown, vote(before.term));
        given.step(N2, append(term(99))); // the server's own id is rejected too
        assert_eq!(given.status(), before);
        assert!(!given.has_messages(N1) || before.role == RoleName::Leader);
        assert_eq!(given.take_events().len(), 5, "each message is reported");
    }
}

/// Numbers that could overflow and self-contradictory messages are rejected before `step`, so that
/// no peer can trigger an assertion (S93).
#[test]
fn malformed_messages_are_rejected() {
    let too_large = NUMBER_MAX + 1;
    let shape = |message: Message| message.check_shape();
    let number = Err(Malformed::NumberTooLarge(too_large));
    assert_eq!(shape(append(term(too_large)).into()), number);
    assert_eq!(shape(append(term(1)).leader_commit(too_large).into()), number);
    assert_eq!(shape(append(term(1)).seq(too_large).into()), number);
    assert_eq!(shape(append(term(1)).after(too_large, 1).into()), number);
    assert_eq!(shape(reply(term(1)).matching(too_large).into()), number);
    assert_eq!(shape(reply(term(1)).seq(too_large).into()), number);
    assert_eq!(shape(reply(term(1)).mismatch(too_large, at(1, 1)).into()), number);
    assert_eq!(shape(request_vote(term(2), at(too_large, 1))), number);
    assert_eq!(shape(vote(term(too_large))), number);
    assert_eq!(shape(pre_vote_granted(term(too_large))), number);

    assert_eq!(shape(append(term(0)).into()), Err(Malformed::TermZero));
    assert_eq!(shape(request_vote(term(0), EntryId::ZERO)), Err(Malformed::TermZero));
    let gap = append(term(2)).after(1, 1).entries(&[(3, 1)]).into();
    assert_matches!(shape(gap), Err(Malformed::NotConsecutive { .. }));
    let decreasing_terms = append(term(2)).after(1, 2).entries(&[(2, 1)]).into();
    assert_matches!(shape(decreasing_terms), Err(Malformed::NotConsecutive { .. }));
    let newer = append(term(2)).after(1, 1).entries(&[(2, 3)]).into();
    assert_matches!(shape(newer), Err(Malformed::FromTheFuture { .. }));
    assert_matches!(shape(append(term(2)).after(0, 1).into()), Err(Malformed::NoSuchPosition(_)));
    let ahead = reply(term(2)).mismatch(3, at(4, 1)).into();
    assert_matches!(shape(ahead), Err(Malformed::HintAhead(_)));

    assert_eq!(shape(install(term(2), at(5, 1), 2000, 500)), Ok(()));
    let beyond_its_end = install(term(2), at(5, 1), 2000, 600);
    assert_matches!(shape(beyond_its_end), Err(Malformed::NoSuchPart { .. }));
    let empty_snapshot = install(term(2), EntryId::ZERO, 0, 500);
    assert_matches!(shape(empty_snapshot), Err(Malformed::NoSuchPart { .. }));
    assert_eq!(shape(install_reply(term(1), too_large, 0, false)), number);
    assert_eq!(shape(timeout_now(term(0))), Err(Malformed::TermZero));
    let replicated = FullyReplicated { term: term(1), index: index(too_large) };
    assert_eq!(shape(Message::FullyReplicated(replicated)), number);
}

/// A cluster of one is a majority by itself, and waits for no peer. It still waits for its
/// disk (S33).
#[test]
fn a_single_server_elects_itself_and_commits_when_its_disk_has_it() {
    let mut alone = server(1).of(1);
    for _ in 0..4 {
        alone.tick(); // as an election timeout takes at least ten
    }
    assert_eq!(alone.role_name(), RoleName::Candidate);
    assert_eq!(alone.current_term(), term(1));
    alone.sync();
    assert_eq!(alone.role_name(), RoleName::Leader);
    alone.propose(command("x")).expect("a leader accepts the request");
    let write = alone.take_write(usize::MAX).expect("a pending write");
    alone.persisted(write.ticket);
    assert_eq!(alone.status().commit_index, index(2));
}

/// An fsync can take longer than an election timeout. Votes are late, but the backoff lets a leader
/// be elected. No other disk is faster, so it stays leader while clients write (S48).
#[test]
fn disks_slower_than_the_timeout_elect_a_leader_and_keep_it() {
    for sync_ticks in [3, 25, 45, 60] {
        let members = || Membership::new([N1, N2, N3]);
        let new = |id: ServerId| {
            Raft::new(id, members(), options(), Recovered::default(), u64::from(id.0))
        };
        let mut servers = [N1, N2, N3].map(new);
        let mut writes = [const { None }; 3];
        let mut elected_at = None;
        for tick in 0..10_000 {
            for (raft, write) in servers.iter_mut().zip(&mut writes) {
                if let Some((_, ticket)) = write.take_if(|(done_at, _)| *done_at <= tick) {
                    raft.persisted(ticket);
                }
                if write.is_none() {
                    let jitter = (tick + raft.id().0) % 4;
                    let taken = raft.take_write(usize::MAX);
                    *write = taken.map(|write| (tick + sync_ticks + jitter, write.ticket));
                }
                raft.tick();
                raft.take_applies(usize::MAX);
                let _refused_if_it_does_not_lead = raft.propose(command("x"));
                let events = raft.take_events();
                let is_elected = |event: &Event| matches!(event, Event::BecameLeader { .. });
                if events.iter().any(is_elected) {
                    elected_at = Some(tick);
                }
            }
            for (from, to) in [(0, 1), (0, 2), (1, 0), (1, 2), (2, 0), (2, 1)] {
                let sender = servers[from].id();
                let receiver = servers[to].id();
                for message in servers[from].take_messages(receiver) {
                    servers[to].step(sender, message);
                }
            }
        }
        // The time of the last election.
        assert!(elected_at.is_some_and(|tick| tick < 2000), "{sync_ticks}: {elected_at:?}");
        assert!(servers[0].status().commit_index > index(1000), "with syncs of {sync_ticks} ticks");
    }
}
