//! Persistence (diss. §3.8, §10.2.1): votes and acknowledgements are sent only when they would
//! survive a crash, and pending replies belong to one term.

use raft_server::raft::RoleName;
use raft_server::raft::event::{Event, StepDownReason};
use raft_server::raft::message::{HeartbeatSeq, Message, RequestVote};
use raft_server::raft::types::{HardState, ServerId};

use crate::support::*;

/// Figure 2, "persistent state": a vote that is sent and then lost can elect two leaders in one
/// term (S1, M9).
#[test]
fn a_vote_is_on_disk_before_it_is_sent() {
    let mut voter = server(2);
    voter.step(N1, request_vote(term(1), at(1, 1)));
    assert!(voter.sent(N1).is_empty(), "decided, not durable");
    let write = voter.take_write(usize::MAX).expect("a pending write of term and vote");
    let vote_in_1 = HardState { current_term: term(1), voted_for: Some(N1) };
    assert_eq!(write.hard_state, Some(vote_in_1), "in one record (S2)");
    assert!(voter.sent(N1).is_empty(), "taken by the writer, not durable");

    let mut crashed = voter.clone().crash();
    crashed.step(N3, request_vote(term(1), at(1, 1)));
    assert_eq!(crashed.status().voted_for, Some(N3), "the first vote was never sent");

    voter.persisted(write.ticket);
    assert_eq!(voter.sent(N1), [vote(term(1))]);
    let mut crashed = voter.crash();
    crashed.step(N3, request_vote(term(1), at(1, 1)));
    assert_eq!(crashed.status().voted_for, Some(N1));
}

/// A rejection does not wait for the disk, even while a vote for another candidate is being
/// written.
#[test]
fn a_refused_vote_is_sent_at_once() {
    let mut voter = server(2);
    voter.step(N1, request_vote(term(1), at(1, 1)));
    voter.step(N3, request_vote(term(1), at(1, 1)));
    assert_eq!(voter.sent(N3), [no_vote(term(1))]);
}

/// [C1] §5.2: "vote for self" sets `voted_for`, but does not count the vote yet, because a crash
/// could still erase it. `count_own_vote` adds it to `granted` once it is on disk.
#[test]
fn a_new_candidate_does_not_count_its_own_vote_yet() {
    let mut candidate = server(1).candidate();
    candidate.step(N2, vote(term(1)));
    assert_eq!(candidate.role_name(), RoleName::Candidate);
}

/// [C2] diss. §3.8: until its vote is on disk, a candidate does not send, win or time out.
#[test]
fn vote_requests_wait_for_the_candidates_own_vote_to_be_on_disk() {
    let mut candidate = server(1).candidate();
    candidate.ticks(100);
    assert_eq!(candidate.role_name(), RoleName::Candidate);
    assert!(candidate.sent(N2).is_empty());
    candidate.step(N2, vote(term(1)));
    candidate.step(N3, vote(term(1)));
    assert_eq!(candidate.role_name(), RoleName::Candidate, "its own vote is not durable yet");

    let mut requester = server(1).candidate();
    requester.sync();
    let request = RequestVote { term: term(1), last: at(0, 0) };
    assert_eq!(requester.sent(N2), [Message::RequestVote(request)]);
    candidate.sync();
    assert_eq!(candidate.role_name(), RoleName::Leader);
}

/// §5.3: an acknowledgement counts towards a commit, so it covers only what is on disk (S33, M9). A
/// heartbeat ack does not wait, or a slow disk would look like a dead server (S48).
#[test]
fn a_heartbeat_ack_is_sent_at_once_but_entries_wait_for_the_disk() {
    let mut follower = server(2).in_term(1);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1)]).seq(5));
    let ack = follower.append_reply(LEADER);
    assert_eq!((ack.heartbeat_seq, ack.match_index), (HeartbeatSeq(5), index(0)));

    let write = follower.take_write(usize::MAX).expect("a pending write");
    follower.step(LEADER, append(term(1)).after(2, 1).entries(&[(3, 1)])); // while the disk works
    assert!(follower.sent(LEADER).is_empty(), "nothing new to acknowledge");
    follower.persisted(write.ticket);
    assert_eq!(
        follower.append_reply(LEADER).match_index,
        index(2),
        "the completed write is acknowledged"
    );
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(3));
}

/// A server that lost its term in a crash could follow an earlier term's leader again, which would
/// overwrite the acknowledged entries.
#[test]
fn nothing_is_acknowledged_in_a_term_that_is_not_on_disk() {
    let mut follower = server(2).with_log(&[(1, 1)]);
    follower.step(LEADER, append(term(2)).after(1, 1).seq(1));
    assert_eq!(follower.append_reply(LEADER).match_index, index(0), "term 2 is not on disk");
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(1));
}

/// Entries from an earlier leader are on disk, but the current leader may not have them (S9).
#[test]
fn only_entries_verified_against_the_current_leader_are_acknowledged() {
    let mut follower = server(2).with_log(&[(1, 1), (2, 1), (3, 1)]).in_term(2);
    follower.step(LEADER, append(term(2)).after(1, 1).entries(&[(2, 1)]).seq(1));
    assert_eq!(follower.append_reply(LEADER).match_index, index(2));
}

/// diss. §10.2.1: the leader sends entries while it writes them, so it must count itself like a
/// follower: by its disk (S33).
#[test]
fn a_leader_counts_itself_when_its_disk_has_the_entry() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    assert_eq!(leader.appends(N2).len(), 1, "sent before it is synced");
    leader.step(N2, reply(term(1)).matching(2));
    assert_eq!(leader.status().commit_index, index(1), "on one disk, not two");
    let mut other = leader.clone();
    leader.sync();
    assert_eq!(leader.status().commit_index, index(2));
    other.step(N3, reply(term(1)).matching(2));
    assert_eq!(other.status().commit_index, index(2), "a majority need not include the leader");
}

/// Entries can be replaced while they are being written. That write then proves only the entries
/// before them. Otherwise an entry that is not on disk would be acknowledged (S41).
#[test]
fn truncation_clamps_what_the_disk_proves() {
    let given = || server(2).with_log(&[(1, 1), (2, 1), (3, 1)]);
    let replace = || append(term(2)).after(1, 1).entries(&[(2, 2), (3, 2)]);

    let mut follower = given();
    follower.step(LEADER, replace());
    assert_eq!(follower.status().durable_index, index(1), "3@T1 is durable, 3@T2 is not");

    // The same with the old entries still on their way to the disk.
    let mut follower = server(2).in_term(1);
    follower.step(N3, append(term(1)).entries(&[(1, 1), (2, 1), (3, 1)]));
    let write = follower.take_write(usize::MAX).expect("three entries of term 1");
    assert_eq!(write.entries.len(), 3);
    follower.step(LEADER, replace());
    assert_eq!(follower.take_write(usize::MAX), None, "one write at a time");
    follower.persisted(write.ticket);
    assert_eq!(follower.status().durable_index, index(1), "the write proves only entry 1");
    let write = follower.take_write(usize::MAX).expect("the replacement entries");
    assert_eq!(write.entries, [entry(at(2, 2)), entry(at(3, 2))]);
    assert_eq!(write.hard_state.map(|it| it.current_term), Some(term(2)));
    follower.persisted(write.ticket);
    assert_eq!(follower.append_reply(LEADER).match_index, index(3));
}

/// A write is bounded, because a vote may have to wait for it; but one entry always fits (S48).
#[test]
fn a_write_takes_a_bounded_number_of_bytes() {
    let mut follower = server(2);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1), (3, 1)]));
    let sizes: Vec<usize> = std::iter::from_fn(|| {
        let write = follower.take_write(2 * entry(at(1, 1)).bytes())?;
        follower.persisted(write.ticket);
        Some(write.entries.len())
    })
    .collect();
    assert_eq!(sizes, [2, 1]);
    follower.step(LEADER, append(term(1)).after(3, 1).entries(&[(4, 1)]));
    assert_eq!(follower.take_write(0).map(|write| write.entries.len()), Some(1));
}

/// Otherwise unapplied entries would fill its memory. Earlier acknowledgements remain valid.
#[test]
fn a_follower_with_high_apply_lag_throttles_its_acknowledgements() {
    let mut follower = server(2).with_options(|options| {
        options.backlog_bytes_max = 100;
        options.snapshots.log_bytes_max = 50;
    });
    follower.step(LEADER, append(term(1)).entries(&[(1, 1), (2, 1), (3, 1)]).leader_commit(3));
    follower.sync();
    assert!(follower.sent(LEADER).is_empty(), "three entries are unapplied");
    follower.step(LEADER, append(term(1)).after(3, 1).leader_commit(3).seq(1));
    let response = follower.append_reply(LEADER);
    assert_eq!(
        (response.heartbeat_seq, response.match_index),
        (HeartbeatSeq(1), index(0)),
        "the entry is in the log regardless"
    );
    follower.take_applies(1);
    assert_eq!(follower.append_reply(LEADER).match_index, index(3), "two entries are unapplied");
}

/// A reply from an earlier term could acknowledge an entry that has since been replaced (S53).
#[test]
fn pending_replies_are_dropped_when_the_term_changes() {
    let mut follower = server(2);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1)]).seq(3));
    follower.sync();
    follower.step(N3, pre_vote(term(2), at(0, 0)));
    follower.step(N3, request_vote(term(1), at(1, 1)));
    assert!(follower.has_messages(LEADER) && follower.has_messages(N3));
    follower.step(N3, no_vote(term(2)));
    assert!(follower.sent(LEADER).is_empty() && follower.sent(N3).is_empty());

    // What was verified against the old leader is not acknowledged to the new one either.
    follower.sync();
    follower.step(N3, append(term(2)).seq(1));
    assert_eq!(follower.append_reply(N3).match_index, index(0));
}

/// The new leader does not know what was acknowledged to its predecessor.
#[test]
fn entries_are_acknowledged_again_to_a_new_leader() {
    let mut follower = server(2).in_term(1);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1)]));
    follower.sync();
    assert_eq!(follower.append_reply(LEADER).match_index, index(1));
    follower.step(N3, append(term(2)).entries(&[(1, 1)]));
    follower.sync();
    assert_eq!(follower.append_reply(N3).match_index, index(1));
}

/// Requests that arrive together get one reply, which describes the state at that moment.
#[test]
fn a_reply_is_built_when_it_is_taken() {
    let mut follower = server(2).in_term(1);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1)]).seq(3));
    follower.step(LEADER, append(term(1)).after(1, 1).entries(&[(2, 1)]).seq(4));
    follower.step(LEADER, append(term(1)).entries(&[(1, 1)]).seq(2)); // late
    follower.sync();
    let response = follower.append_reply(LEADER);
    assert_eq!(
        (response.heartbeat_seq, response.match_index),
        (HeartbeatSeq(4), index(2)),
        "one reply for both"
    );
}

/// Such a leader holds up the cluster. If all disks are slow, stepping down does not help (S16,
/// S48).
#[test]
fn a_leader_whose_disk_hangs_steps_down_if_the_others_do_not() {
    let hung = |matched: &[ServerId], taken_at: u32, write_ticks: u32| {
        let mut leader = server(1).steady_leader();
        let mut write = None;
        leader.propose(command("x")).expect("a leader accepts the request");
        for tick in 0..60 {
            for peer in [N2, N3] {
                let match_index = if matched.contains(&peer) { 2 } else { 1 };
                leader.step(peer, reply(term(1)).matching(match_index));
            }
            if tick == taken_at {
                write = leader.take_write(usize::MAX);
            } else if tick == write_ticks {
                leader.persisted(write.take().expect("a write in flight").ticket);
            }
            leader.tick();
        }
        let reason = StepDownReason::HungDisk;
        leader.has_event(|it| *it == Event::SteppedDown { term: term(1), reason })
    };
    let forever = u32::MAX;
    assert!(hung(&[N2, N3], 0, forever));
    assert!(hung(&[N2, N3], forever, forever), "the log writer hangs before taking the write");
    assert!(hung(&[N2, N3], 30, forever), "the write starts late and hangs");
    assert!(!hung(&[N2], 0, forever), "one follower alone is not a majority");
    assert!(!hung(&[], 0, forever));
    assert!(!hung(&[N2, N3], 0, 40), "a slow disk is not a hung disk");
    assert!(!hung(&[N2, N3], 20, 40));
}

/// Every fsync takes longer than an election timeout. The followers started theirs later, so theirs
/// include more entries. That does not make them faster (S48).
#[test]
fn a_leader_steps_down_only_if_others_have_its_current_write() {
    let mut leader = server(1).steady_leader();
    leader.propose(command("x")).expect("a leader accepts the request");
    leader.propose(command("y")).expect("a leader accepts the request");
    leader.take_write(usize::MAX).expect("both");
    for (match_index, leads) in [(2, true), (3, false)] {
        for _ in 0..60 {
            leader.step(N2, reply(term(1)).matching(match_index));
            leader.step(N3, reply(term(1)).matching(match_index));
            leader.tick();
        }
        assert_eq!(leader.is_leader(), leads, "others have {match_index}");
    }
}

/// Everything that a server has acknowledged survives a crash. Unsynced state may not.
#[test]
fn a_server_restarts_with_what_was_on_its_disk() {
    let mut follower = server(2);
    follower.step(LEADER, append(term(1)).entries(&[(1, 1)]).leader_commit(1));
    follower.sync();
    follower.step(LEADER, append(term(1)).after(1, 1).entries(&[(2, 1)]));
    let recovered = follower.crash();
    assert_eq!((recovered.current_term(), recovered.status().last_index), (term(1), index(1)));
    assert_eq!(recovered.status().commit_index, index(0), "the commit index is volatile");
}
