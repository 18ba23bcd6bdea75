//! Membership changes (§6; diss. §4) at a single server. `tests/raft/scripts/membership/` has them
//! with several.

use raft_server::raft::message::{Malformed, Message};
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::ServerId;
use raft_server::raft::{ConnectionId, Raft, Refused, RoleName};

use crate::support::*;

/// The server that joins; in one test, one that is to be removed.
const N4: ServerId = ServerId(4);

fn members(ids: &[u32]) -> Membership {
    Membership::new(ids.iter().copied().map(ServerId))
}

/// The leader of three servers, to which N4 has connected, and which was told to let N4 join.
fn leader_with_a_newcomer() -> Server {
    let mut leader = server(1).settled_leader();
    leader.connected(N4, ConnectionId(1));
    leader.add_server(N4).expect("nothing else changes");
    leader
}

/// S84: until it has caught up, a newcomer counts neither for commits nor for check-quorum.
#[test]
fn a_newcomer_counts_for_nothing() {
    let mut leader = leader_with_a_newcomer();
    leader.propose(command("x")).expect("it leads");
    leader.sync();
    leader.step(N4, reply(term(1)).matching(2));
    assert_eq!(leader.status().commit_index, index(1), "one of three has it");
    for _ in 0..21 {
        leader.tick();
        leader.step(N4, reply(term(1)).matching(2));
    }
    assert_eq!(leader.status().role, RoleName::Follower, "no member has answered");
}

/// S84: a newcomer gets its vote after a short round of catching up, and not when it only has the
/// entries of long ago.
#[test]
fn a_newcomer_that_is_slow_is_no_member_yet() {
    let mut leader = leader_with_a_newcomer();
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
    assert_eq!(*leader.membership(), members(&[1, 2, 3]), "it took longer than a timeout");
    ticks(&mut leader, 1);
    assert_eq!(*leader.membership(), members(&[1, 2, 3, 4]), "nothing was left to send");
    assert_eq!(leader.joining(), None);
}

/// Two majorities must share a server: so one change waits for the other.
#[test]
fn the_next_change_waits_until_the_last_is_committed() {
    let mut leader = server(1).of(5).settled_leader();
    leader.remove_server(ServerId(5)).expect("it leads");
    assert_eq!(leader.remove_server(N4), Err(Refused::ChangeUnderWay));
    assert_eq!(leader.add_server(ServerId(6)), Err(Refused::ChangeUnderWay));
    leader.sync();
    leader.step(N2, reply(term(1)).matching(2));
    leader.step(N3, reply(term(1)).matching(2));
    leader.remove_server(N4).expect("three of four have the first");
    assert_eq!(*leader.membership(), members(&[1, 2, 3]));
}

/// A removed server need not answer; a majority of those that are left must.
#[test]
fn a_removal_leaves_a_majority_that_answers() {
    let mut leader = server(1).settled_leader();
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
    assert_eq!(leader.status().commit_index, index(2), "two of two have it");
}

/// S79: an uncommitted entry may be replaced, and with it the membership that it holds.
#[test]
fn a_replaced_entry_says_no_more_who_votes() {
    let mut follower = server(2).with_log(&[(1, 1)]).in_term(1);
    follower.step(LEADER, append(term(1)).after(1, 1).members(at(2, 1), members(&[1, 2])));
    assert_eq!(*follower.membership(), members(&[1, 2]), "committed or not");
    follower.connected(N3, ConnectionId(1)); // it is heard all the same
    follower.step(N3, append(term(2)).after(1, 1).entries(&[(2, 2)]));
    assert_eq!(*follower.membership(), members(&[1, 2, 3]));
}

/// S80: a snapshot replaces the log, and with it the membership that the log held.
#[test]
fn a_snapshot_says_who_votes() {
    let mut follower = server(2).with_log(&[(1, 1)]).in_term(3);
    follower.step(LEADER, append(term(3)).after(1, 1).members(at(2, 3), members(&[2])));
    assert_eq!(*follower.membership(), members(&[2]), "it could elect itself");
    follower.connected(N3, ConnectionId(1));
    for offset in [0, 1000, 2000] {
        follower.step(N3, install(term(4), at(5, 2), offset, 1000.min(2500 - offset)));
    }
    let (transfer, snapshot) = follower.store_parts().expect("all parts are there");
    let raft: &mut Raft = &mut follower;
    assert!(raft.snapshot_installed(transfer, snapshot, members(&[1, 2, 3, 4]), 2500));
    assert_eq!(*follower.membership(), members(&[1, 2, 3, 4]));
}

/// A server that is to join has no past. But if it replaces one that lost its disk, under the same
/// id, the lost server may already have voted.
#[test]
fn who_was_sent_nothing_yet_gives_no_vote() {
    let mut newcomer = server(2).of(0);
    newcomer.connected(N3, ConnectionId(1));
    let grants = |message: &Message| match message {
        Message::PreVoteReply(reply) => reply.granted,
        Message::RequestVoteReply(reply) => reply.granted,
        other => panic!("it was asked for votes, and says {other:?}"),
    };
    for question in [pre_vote(term(6), at(9, 5)), request_vote(term(6), at(9, 5))] {
        newcomer.step(N3, question);
        newcomer.sync();
        assert_eq!(newcomer.sent(N3).iter().map(grants).collect::<Vec<_>>(), [false]);
    }
}

/// A removal is refused if the servers that are left answer, but store nothing. A server that is
/// always a few entries behind, because it is far away, does store what is written.
#[test]
fn who_is_left_stores_what_is_committed() {
    let leader_of = |lag: fn(u64) -> u64| {
        let mut leader = server(1).settled_leader();
        for last in 2..100 {
            leader.propose(command("x")).expect("it leads");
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
    leader.remove_server(N3).expect("it is only slower");
}

/// A server that is to join does not know the membership yet, and waits to be told.
#[test]
fn who_has_no_vote_does_not_stand() {
    let mut newcomer = server(2).of(0);
    newcomer.ticks(100);
    assert_eq!((newcomer.status().role, newcomer.current_term()), (RoleName::Follower, term(0)));
}

/// S98: no message may give a server a membership in which nobody votes.
#[test]
fn a_membership_has_members() {
    let message = Message::from(append(term(1)).members(at(1, 1), Membership::default()));
    assert_eq!(message.check_shape(), Err(Malformed::NobodyVotes(at(1, 1))));
}
