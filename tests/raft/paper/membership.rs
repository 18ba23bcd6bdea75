//! Membership changes (§6; diss. §4) at a single server. `tests/raft/scripts/membership/` covers
//! whole clusters.

use raft_server::raft::message::{Malformed, Message};
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::ServerId;
use raft_server::raft::{ConnectionId, Raft, Refused, RoleName};

use crate::support::*;

/// The learner; in one test, a server that is to be removed.
const N4: ServerId = ServerId(4);

fn members(ids: &[u32]) -> Membership {
    Membership::new(ids.iter().copied().map(ServerId))
}

/// The leader of three servers, with N4 connected and added as a learner.
fn leader_with_a_learner() -> Server {
    let mut leader = server(1).steady_leader();
    leader.connected(N4, ConnectionId(1));
    leader.add_server(N4).expect("no other membership change is pending");
    leader
}

/// S84: neither for commits nor for check-quorum.
#[test]
fn a_learner_counts_towards_no_majority() {
    let mut leader = leader_with_a_learner();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    leader.step(N4, reply(term(1)).matching(2));
    assert_eq!(leader.status().commit_index, index(1), "on one server of three");
    for _ in 0..21 {
        leader.tick();
        leader.step(N4, reply(term(1)).matching(2));
    }
    assert_eq!(leader.status().role, RoleName::Follower, "no voter has replied");
}

/// S84: a learner becomes a voter after a short round of catching up, not after a long one.
#[test]
fn a_slow_learner_is_not_promoted() {
    let mut leader = leader_with_a_learner();
    let ticks = |leader: &mut Server, count| {
        for _ in 0..count {
            leader.tick();
            leader.step(N2, reply(term(1)).matching(1));
            leader.step(N3, reply(term(1)).matching(1));
        }
    };
    ticks(&mut leader, 12);
    leader.step(N4, reply(term(1)).matching(1));
    ticks(&mut leader, 1);
    assert_eq!(*leader.membership(), members(&[1, 2, 3]), "catching up exceeded a timeout");
    ticks(&mut leader, 1);
    assert_eq!(*leader.membership(), members(&[1, 2, 3, 4]), "nothing was left to send");
    assert_eq!(leader.learner(), None);
}

/// The old and new majorities must overlap, which two concurrent changes would not guarantee.
#[test]
fn the_next_change_waits_until_the_last_is_committed() {
    let mut leader = server(1).of(5).steady_leader();
    leader.remove_server(ServerId(5)).expect("a leader accepts the request");
    assert_eq!(leader.remove_server(N4), Err(Refused::ChangeUnderWay));
    assert_eq!(leader.add_server(ServerId(6)), Err(Refused::ChangeUnderWay));
    leader.sync();
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    leader.remove_server(N4).expect("the first change is committed");
    assert_eq!(*leader.membership(), members(&[1, 2, 3]));
}

/// A removed server need not reply, but a majority of the remaining ones must.
#[test]
fn a_removal_leaves_a_majority_that_answers() {
    let mut leader = server(1).steady_leader();
    for _ in 0..19 {
        leader.tick();
        leader.step(N2, reply(term(1)).matching(1));
    }
    leader.ticks(2); // N3 is silent for longer than an election timeout
    assert_eq!(leader.remove_server(N2), Err(Refused::NoMajorityLeft));
    assert_eq!(leader.remove_server(N1), Err(Refused::RemovesItself));
    leader.remove_server(N3).expect("N1 and N2 are left");
    leader.sync();
    leader.step(N2, reply(term(1)).matching(2));
    assert_eq!(leader.status().commit_index, index(2), "on both voters");
}

/// S79: an uncommitted membership entry can be overwritten.
#[test]
fn truncation_restores_the_previous_membership() {
    let mut follower = server(2).with_log(&[(1, 1)]).in_term(1);
    follower.step(LEADER, append(term(1)).after(1, 1).members(at(2, 1), members(&[1, 2])));
    assert_eq!(*follower.membership(), members(&[1, 2]), "effective before it is committed");
    follower.connected(N3, ConnectionId(1)); // its messages are still accepted
    follower.step(N3, append(term(2)).after(1, 1).entries(&[(2, 2)]));
    assert_eq!(*follower.membership(), members(&[1, 2, 3]));
}

/// S80: a snapshot replaces the log, and with it the membership that the log held.
#[test]
fn a_snapshot_replaces_the_membership() {
    let mut follower = server(2).with_log(&[(1, 1)]).in_term(3);
    follower.step(LEADER, append(term(3)).after(1, 1).members(at(2, 3), members(&[2])));
    assert_eq!(*follower.membership(), members(&[2]), "the follower is the only voter");
    follower.connected(N3, ConnectionId(1));
    for offset in [0, 1000, 2000] {
        follower.step(N3, install(term(4), at(5, 2), offset, 1000.min(2500 - offset)));
    }
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    let raft: &mut Raft = &mut follower;
    assert!(raft.snapshot_installed(transfer, snapshot, members(&[1, 2, 3, 4]), 2500));
    assert_eq!(*follower.membership(), members(&[1, 2, 3, 4]));
}

/// If it replaces a server that lost its disk, under the same id, that server may already have
/// voted.
#[test]
fn a_learner_with_an_empty_log_grants_no_vote() {
    let mut learner = server(2).of(0);
    learner.connected(N3, ConnectionId(1));
    let grants = |message: &Message| match message {
        Message::PreVoteReply(reply) => reply.granted,
        Message::RequestVoteReply(reply) => reply.granted,
        other => panic!("expected vote replies, got {other:?}"),
    };
    for question in [pre_vote(term(6), at(9, 5)), request_vote(term(6), at(9, 5))] {
        learner.step(N3, question);
        learner.sync();
        assert_eq!(learner.sent(N3).iter().map(grants).collect::<Vec<_>>(), [false]);
    }
}

/// A removal is refused if the remaining servers reply but store nothing. A distant server that is
/// always a few entries behind does keep up.
#[test]
fn a_removal_leaves_a_majority_that_keeps_up() {
    let leader_of = |lag: fn(u64) -> u64| {
        let mut leader = server(1).steady_leader();
        for last in 2..100 {
            leader.propose(command("x")).expect("a leader accepts the request");
            leader.sync();
            leader.step(N3, reply(term(1)).matching(last));
            leader.step(N2, reply(term(1)).matching(lag(last)));
            leader.tick();
        }
        leader
    };
    let mut leader = leader_of(|_| 1);
    assert_eq!(leader.remove_server(N3), Err(Refused::NoMajorityLeft), "the disk of N2 is full");
    let mut leader = leader_of(|last| last - 1);
    leader.remove_server(N3).expect("N2 is slow but keeps up");
}

/// A server that is waiting to be added does not know the membership yet.
#[test]
fn a_non_voter_does_not_campaign() {
    let mut learner = server(2).of(0);
    learner.ticks(100);
    assert_eq!((learner.status().role, learner.current_term()), (RoleName::Follower, term(0)));
}

/// S98: no message may give a server a membership without voters.
#[test]
fn an_empty_membership_is_rejected() {
    let message = Message::from(append(term(1)).members(at(1, 1), Membership::default()));
    assert_eq!(message.check_shape(), Err(Malformed::NobodyVotes(at(1, 1))));
}
