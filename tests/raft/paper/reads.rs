//! Linearizable reads without log entries (diss. §6.4; §8 of the paper).

use std::assert_matches;

use raft_server::raft::message::HeartbeatSeq;
use raft_server::raft::{Apply, ReadId, ReadOutcome, Refused, RoleName};

use crate::support::*;

const READ: ReadId = ReadId(40);

fn ready(read: ReadId, number: u64) -> Apply {
    Apply::Read(ReadOutcome::Ready { read, index: index(number) })
}

fn done(read: ReadId, number: u64) -> Option<ReadOutcome> {
    Some(ReadOutcome::Ready { read, index: index(number) })
}

/// §8: a majority must confirm the leadership after the read arrived (M7, S21).
#[test]
fn a_read_waits_for_heartbeat_acks_from_a_majority() {
    let mut leader = server(1).of(5).steady_leader();
    leader.request_read(READ).expect("a leader accepts the request");
    assert_eq!(leader.take_applies(usize::MAX), []);
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [], "two of five");
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(READ, 1)]);
}

/// The requester was in no later term after the read arrived there. So of three servers the third
/// need not be contacted, whatever the leader's own reads are waiting for.
#[test]
fn a_followers_request_counts_as_its_heartbeat_ack() {
    let mut leader = server(1).steady_leader();
    leader.request_read(ReadId(1)).expect("a leader accepts the request");
    leader.request_read_for(N3, ReadId(2)).expect("a leader accepts the request");
    assert_eq!(leader.take_remote_read(), done(ReadId(2), 1));
    assert_eq!(leader.take_applies(usize::MAX), []);
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(ReadId(1), 1)]);
    leader.send_all();
    leader.request_read_for(N2, ReadId(3)).expect("a leader accepts the request");
    assert!(leader.sent(N2).is_empty() && leader.sent(N3).is_empty(), "no heartbeat is needed");
}

/// Of five servers, the leader and the requester may be partitioned together.
#[test]
fn a_followers_request_counts_as_only_one_ack() {
    let mut leader = server(1).of(5).steady_leader();
    leader.request_read_for(N2, READ).expect("a leader accepts the request");
    assert_eq!(leader.take_remote_read(), None);
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_remote_read(), None, "the requester counts once");
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_remote_read(), done(READ, 1));
}

/// It needs one ack fewer.
#[test]
fn a_followers_read_can_overtake_an_earlier_read() {
    let mut leader = server(1).of(5).steady_leader();
    leader.request_read(ReadId(1)).expect("a leader accepts the request");
    leader.request_read_for(N2, READ).expect("a leader accepts the request");
    let seq = leader.appends(N3)[0].heartbeat_seq;
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_remote_read(), done(READ, 1));
    assert_eq!(leader.take_applies(usize::MAX), []);
    leader.step(N2, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(ReadId(1), 1)]);
}

/// It waits for the follower's state machine instead.
#[test]
fn a_followers_read_does_not_wait_for_the_leaders_state_machine() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.sync();
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(2));
    leader.request_read_for(N3, READ).expect("a leader accepts the request");
    assert_eq!(leader.take_remote_read(), done(READ, 2));
}

/// Only the no-op shows how much the previous leader committed. Heartbeat acks do not.
#[test]
fn a_followers_read_waits_for_the_noop() {
    let mut leader = server(1).leader();
    leader.sync();
    leader.request_read_for(N2, READ).expect("a leader accepts the request");
    assert_eq!(leader.take_remote_read(), None);
    let seq = leader.appends(N3)[0].heartbeat_seq;
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_remote_read(), done(READ, 1));
}

/// The requester is notified and retries with the next leader.
#[test]
fn a_followers_read_fails_when_leadership_ends() {
    let mut leader = server(1).of(5).steady_leader();
    leader.request_read_for(N2, READ).expect("a leader accepts the request");
    leader.step(N3, reply(term(2)));
    assert_eq!(leader.take_remote_read(), Some(ReadOutcome::Failed { read: READ }));
    assert_eq!(leader.take_applies(usize::MAX), []);
}

/// diss. §6.4: the ack of an earlier heartbeat proves nothing about the time since. The sequence
/// number is assigned when a message is taken, and a read waits for a later one (S23).
#[test]
fn an_ack_confirms_only_reads_that_arrived_before_its_heartbeat() {
    let mut leader = server(1).steady_leader();
    leader.ticks(3);
    let before = leader.appends(N2)[0].heartbeat_seq;
    leader.request_read(READ).expect("a leader accepts the request");
    leader.step(N2, reply(term(1)).matching(1).seq(before.0));
    assert_eq!(leader.take_applies(usize::MAX), [], "that heartbeat is older than the read");

    let after = leader.appends(N2)[0].heartbeat_seq;
    assert!(after > before);
    // Too late for the heartbeat that was just sent.
    leader.request_read(ReadId(41)).expect("a leader accepts the request");
    leader.step(N2, reply(term(1)).matching(1).seq(after.0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(READ, 1)]);
    let next = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(1).seq(next.0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(ReadId(41), 1)]);
}

/// Reads continue while all disks are full (S35), even under a new leader. They wait for its no-op,
/// so the no-op may use the space reserved for terms and votes.
#[test]
fn a_fresh_leader_of_full_servers_answers_reads() {
    let [mut candidate, mut follower] = [1, 2].map(|id| server(id).with_log(&[(1, 1)]));
    candidate.set_free_space(0);
    follower.set_free_space(0);
    let mut leader = candidate.leader();
    assert_matches!(leader.propose(command("x")), Err(Refused::NoSpace { .. }));
    leader.request_read(READ).expect("a leader accepts the request");
    leader.sync();
    for _ in 0..3 {
        leader.ticks(2);
        for message in leader.sent(N2) {
            follower.step(LEADER, message);
        }
        follower.sync();
        for message in follower.sent(LEADER) {
            leader.step(N2, message);
        }
    }
    assert_eq!(leader.status().commit_index, index(2));
    assert!(leader.take_applies(usize::MAX).contains(&ready(READ, 2)));
    // No other entry may use that reserve.
    follower.step(LEADER, append(term(2)).after(2, 2).entries(&[(3, 2)]));
    assert!(follower.is_blocked_on_space() && !follower.has_write());
}

/// The last writes before all disks are full (S35) reach followers that cannot store them, and
/// their leader dies. The next leader's no-op would wait behind them forever.
#[test]
fn a_fresh_leader_waits_for_no_entry_that_does_not_fit() {
    let [mut candidate, mut follower] = [1, 2].map(|id| {
        let mut server = server(id).with_log(&[(1, 1)]);
        server.set_free_space(0);
        server.step(N3, append(term(1)).after(1, 1).entries(&[(2, 1), (3, 1)]));
        assert!(server.is_blocked_on_space());
        server
    });
    follower.tick_until(RoleName::PreCandidate);
    candidate.tick_until(RoleName::PreCandidate);
    for _ in 0..10 {
        candidate.sync();
        for message in candidate.sent(N2) {
            follower.step(N1, message);
        }
        follower.sync();
        for message in follower.sent(N1) {
            candidate.step(N2, message);
        }
        candidate.ticks(2);
    }
    assert_eq!(candidate.status().commit_index, index(2), "its no-op is the second entry");
}

/// Any number of reads share one round, and no disk is involved.
#[test]
fn reads_that_arrive_together_share_a_round() {
    let mut leader = server(1).steady_leader();
    for number in 0..10 {
        leader.request_read(ReadId(number)).expect("a leader accepts the request");
    }
    let messages = leader.appends(N2);
    assert_eq!(messages.len(), 1);
    leader.step(N2, reply(term(1)).matching(1).seq(messages[0].heartbeat_seq.0));
    assert_eq!(leader.take_applies(usize::MAX).len(), 10);
    assert!(!leader.has_write());
}

/// §8: a fresh leader has all committed entries, but does not know which of its entries they are
/// until its no-op commits (M8, S22).
#[test]
fn a_fresh_leaders_read_waits_for_its_no_op() {
    let mut leader = server(1).with_log(&[(1, 1), (2, 1)]).leader(); // its no-op is 3@T2
    leader.sync();
    leader.request_read(READ).expect("a leader accepts the request");
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(2)).matching(2).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [], "confirmed, but the no-op is not committed");
    leader.step(N2, reply(term(2)).matching(3));
    let applies = leader.take_applies(usize::MAX);
    assert_eq!(applies.len(), 4, "three entries, and then the read");
    assert_eq!(applies[3], ready(READ, 3));
}

/// diss. §6.4: the state machine must have reached the read index (S24).
#[test]
fn a_read_follows_the_entries_it_must_see() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.propose(command("y")).expect("a leader accepts the request");
    leader.sync();
    leader.send_all();
    leader.step(N2, reply(term(1)).matching(3));
    leader.request_read(READ).expect("a leader accepts the request");
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(3).seq(seq.0));
    assert_matches!(leader.take_applies(1).as_slice(), [Apply::Entry(_)], "2 of 3");
    assert_matches!(leader.take_applies(1).as_slice(), [Apply::Entry(_), Apply::Read(_)]);
}

/// Otherwise they could wait forever. This holds in the same term and for a higher one (S21).
#[test]
fn reads_fail_when_leadership_ends() {
    let mut deposed = server(1).steady_leader();
    deposed.request_read(READ).expect("a leader accepts the request");
    deposed.step(N2, no_vote(term(2)));
    assert!(deposed.has_applies());
    assert_eq!(deposed.take_applies(usize::MAX), [Apply::Read(ReadOutcome::Failed { read: READ })]);

    let mut isolated = server(1).steady_leader();
    isolated.request_read(READ).expect("a leader accepts the request");
    isolated.tick_until(RoleName::Follower);
    assert_eq!(
        isolated.take_applies(usize::MAX),
        [Apply::Read(ReadOutcome::Failed { read: READ })]
    );
    assert_eq!(isolated.request_read(READ), Err(Refused::NotLeader { hint: None }));
}

/// Its sequence number can be higher than any of this term (S23, M4).
#[test]
fn a_heartbeat_ack_of_an_earlier_term_confirms_nothing() {
    let mut leader = server(1).in_term(1).steady_leader();
    leader.request_read(READ).expect("a leader accepts the request");
    leader.step(N2, reply(term(1)).seq(1000));
    assert_eq!(leader.take_applies(usize::MAX), []);
    assert!(
        leader.appends(N2)[0].heartbeat_seq > HeartbeatSeq(0),
        "the read still needs a heartbeat"
    );
}

/// A cluster of one needs no heartbeat ack, but its no-op must be committed.
#[test]
fn a_single_server_reads_once_its_no_op_is_on_disk() {
    let mut alone = server(1).of(1);
    alone.tick_until(RoleName::Candidate);
    let vote = alone.take_write(usize::MAX).expect("its own vote");
    alone.persisted(vote.ticket);
    alone.request_read(READ).expect("a leader accepts the request");
    assert_eq!(alone.take_applies(usize::MAX), []);
    alone.sync();
    assert_eq!(alone.take_applies(usize::MAX).last(), Some(&ready(READ, 1)));
    alone.request_read(READ).expect("a leader accepts the request");
    assert_eq!(alone.take_applies(usize::MAX), [ready(READ, 1)]);
}
