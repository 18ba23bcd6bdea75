//! Handing leadership over (diss. §3.10).

use raft_server::raft::event::Event;
use raft_server::raft::message::Message;
use raft_server::raft::types::ServerId;
use raft_server::raft::{ConnectionId, Refused, RoleName};

use crate::support::*;

fn is_told(leader: &mut Server, to: ServerId) -> bool {
    leader.sent(to).iter().any(|message| matches!(message, Message::TimeoutNow(_)))
}

/// A successor is told to stand only when it has all of the log: otherwise nobody would vote for
/// it. Meanwhile the log does not grow.
#[test]
fn a_successor_stands_when_it_has_the_whole_log() {
    let mut leader = server(1).settled_leader();
    leader.propose(command("x")).expect("it leads");
    leader.sync();
    assert_eq!(leader.transfer_leadership(Some(N2)), Ok(N2));
    assert_eq!(leader.propose(command("y")), Err(Refused::Transferring));
    assert!(!is_told(&mut leader, N2), "it lacks an entry");
    leader.step(N2, reply(term(1)).matching(2));
    assert!(is_told(&mut leader, N2));
    assert!(!is_told(&mut leader, N3));
}

/// If the successor does not take over, clients must not wait for ever.
#[test]
fn a_hand_over_that_fails_is_given_up() {
    let mut leader = server(1).settled_leader();
    leader.transfer_leadership(None).expect("both followers are there");
    for _ in 0..21 {
        leader.tick();
        for peer in [N2, N3] {
            leader.step(peer, reply(term(1)).matching(1));
        }
    }
    assert!(leader.tells(|event| matches!(event, Event::HandoverFailed { .. })));
    assert!(leader.propose(command("y")).is_ok());
}

/// The successor asks for votes at once, without pre-votes, and the leader's followers vote for it.
#[test]
fn a_successors_votes_are_not_withheld() {
    let mut successor = server(2).with_log(&[(1, 1)]);
    successor.step(LEADER, append(term(1)).after(1, 1).round(1));
    successor.step(LEADER, timeout_now(term(1)));
    successor.sync();
    let asked = successor.sent(N3);
    let [Message::TransferVote(request)] = &asked[..] else { panic!("{asked:?}") };
    assert_eq!((request.term, request.last), (term(2), at(1, 1)));

    let mut voter = server(3).with_log(&[(1, 1)]);
    voter.step(LEADER, append(term(1)).after(1, 1).round(1));
    voter.send_all();
    voter.step(N2, request_vote(term(2), at(1, 1)));
    assert!(voter.sent(N2).is_empty(), "anybody else is not even answered");
    voter.step(N2, asked[0].clone());
    voter.sync();
    assert_eq!(voter.sent(N2), [vote(term(2))]);
}

/// Only the leader that a server follows may tell it to stand.
#[test]
fn a_stranger_cannot_make_a_candidate() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(1)).after(1, 1).round(1));
    follower.send_all();
    follower.step(N3, timeout_now(term(1)));
    assert_eq!((follower.status().term, follower.role_name()), (term(1), RoleName::Follower));
}

/// A server that is dead, or about to be found dead, must not be chosen: a leader that stops would
/// leave without a successor.
#[test]
fn a_successor_is_there() {
    let mut leader = server(1).settled_leader();
    leader.connected(N2, ConnectionId(1));
    assert_eq!(leader.clone().transfer_leadership(None), Ok(N2), "both have all, one is connected");

    let mut leader = server(1).settled_leader();
    for _ in 0..11 {
        leader.tick();
        leader.step(N2, reply(term(1)).matching(1));
    }
    assert_eq!(leader.transfer_leadership(Some(N3)), Err(Refused::NobodyIsReady), "not heard");
    assert_eq!(leader.transfer_leadership(None), Ok(N2));
}

/// The message to the successor may be lost: it is repeated with each heartbeat.
#[test]
fn a_successor_is_told_again() {
    let mut leader = server(1).settled_leader();
    leader.transfer_leadership(Some(N2)).expect("it is there");
    assert!(is_told(&mut leader, N2));
    assert!(!is_told(&mut leader, N2));
    leader.ticks(2);
    assert!(is_told(&mut leader, N2));
}
