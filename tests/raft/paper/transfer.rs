//! Leadership transfer (diss. §3.10).

use raft_server::raft::event::Event;
use raft_server::raft::message::Message;
use raft_server::raft::types::ServerId;
use raft_server::raft::{ConnectionId, Refused, RoleName};

use crate::support::*;

fn gets_timeout_now(leader: &mut Server, to: ServerId) -> bool {
    leader.sent(to).iter().any(|message| matches!(message, Message::TimeoutNow(_)))
}

/// With a shorter log the successor could not win. The log does not grow during the transfer.
#[test]
fn timeout_now_is_sent_when_the_successor_has_the_whole_log() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    assert_eq!(leader.transfer_leadership(Some(N2)), Ok(N2));
    assert_eq!(leader.propose(command("y")), Err(Refused::Transferring));
    assert!(!gets_timeout_now(&mut leader, N2), "the successor lacks an entry");
    leader.step(N2, reply(term(1)).matching(2));
    assert!(gets_timeout_now(&mut leader, N2));
    assert!(!gets_timeout_now(&mut leader, N3));
}

/// If the successor does not take over, clients must not wait forever.
#[test]
fn a_transfer_that_times_out_is_aborted() {
    let mut leader = server(1).steady_leader();
    leader.transfer_leadership(None).expect("both followers are live");
    for _ in 0..21 {
        leader.tick();
        for peer in [N2, N3] {
            leader.step(peer, reply(term(1)).matching(1));
        }
    }
    assert!(leader.has_event(|event| matches!(event, Event::TransferFailed { .. })));
    assert!(leader.propose(command("y")).is_ok());
}

/// The successor campaigns without a pre-vote, and followers with a live leader vote for it.
#[test]
fn a_transfer_bypasses_leader_stickiness() {
    let mut successor = server(2).with_log(&[(1, 1)]);
    successor.step(LEADER, append(term(1)).after(1, 1).seq(1));
    successor.step(LEADER, timeout_now(term(1)));
    successor.sync();
    let requests = successor.sent(N3);
    let [Message::TransferVote(request)] = &requests[..] else { panic!("{requests:?}") };
    assert_eq!((request.term, request.last), (term(2), at(1, 1)));

    let mut voter = server(3).with_log(&[(1, 1)]);
    voter.step(LEADER, append(term(1)).after(1, 1).seq(1));
    voter.send_all();
    voter.step(N2, request_vote(term(2), at(1, 1)));
    assert!(voter.sent(N2).is_empty(), "an ordinary vote request is ignored");
    voter.step(N2, requests[0].clone());
    voter.sync();
    assert_eq!(voter.sent(N2), [vote(term(2))]);
}

/// Only a follower's own leader can make it campaign.
#[test]
fn timeout_now_from_a_non_leader_is_ignored() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(1)).after(1, 1).seq(1));
    follower.send_all();
    follower.step(N3, timeout_now(term(1)));
    assert_eq!((follower.status().term, follower.role_name()), (term(1), RoleName::Follower));
}

/// Otherwise a leader that is shutting down would leave no successor.
#[test]
fn only_a_live_follower_is_chosen_as_successor() {
    let mut leader = server(1).steady_leader();
    leader.connected(N2, ConnectionId(1));
    assert_eq!(leader.clone().transfer_leadership(None), Ok(N2), "only N2 is connected");

    let mut leader = server(1).steady_leader();
    for _ in 0..11 {
        leader.tick();
        leader.step(N2, reply(term(1)).matching(1));
    }
    assert_eq!(
        leader.transfer_leadership(Some(N3)),
        Err(Refused::NoSuccessor),
        "N3 has been silent"
    );
    assert_eq!(leader.transfer_leadership(None), Ok(N2));
}

/// The message can be lost.
#[test]
fn timeout_now_is_repeated_with_each_heartbeat() {
    let mut leader = server(1).steady_leader();
    leader.transfer_leadership(Some(N2)).expect("N2 is live");
    assert!(gets_timeout_now(&mut leader, N2));
    assert!(!gets_timeout_now(&mut leader, N2));
    leader.ticks(2);
    assert!(gets_timeout_now(&mut leader, N2));
}
