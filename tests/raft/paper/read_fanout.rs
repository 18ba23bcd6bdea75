//! Which followers a read contacts: while reads are frequent, only the fastest bare majority.

use raft_server::raft::types::ServerId;
use raft_server::raft::{Apply, ConnectionId, ReadId, ReadOutcome};

use crate::support::*;

fn ready(read: ReadId, number: u64) -> Apply {
    Apply::Read(ReadOutcome::Ready { read, index: index(number) })
}

/// Runs a read after a pause. All followers are contacted, and `quickest` replies first.
fn read_after_a_pause(leader: &mut Server, read: u64, quickest: ServerId) {
    leader.request_read(ReadId(read)).expect("a leader accepts the request");
    let seqs = [N2, N3].map(|follower| leader.appends(follower)[0].heartbeat_seq);
    assert_eq!(seqs[0], seqs[1]);
    leader.step(quickest, reply(term(1)).matching(1).seq(seqs[0].0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(ReadId(read), 1)]);
}

/// A read after a pause contacts all followers, and the first ack is enough. The next reads contact
/// only its sender, even if the others have replied since.
#[test]
fn reads_contact_the_fastest_follower() {
    let mut leader = server(1).with_options(|it| it.heartbeat_ticks = 9).steady_leader();
    read_after_a_pause(&mut leader, 1, N3);
    leader.step(N2, reply(term(1)).matching(1).seq(2));

    leader.request_read(ReadId(2)).expect("a leader accepts the request");
    assert!(leader.sent(N2).is_empty(), "N3 replied first");
    let seq = leader.appends(N3)[0].heartbeat_seq;
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [ready(ReadId(2), 1)]);

    leader.ticks(2);
    read_after_a_pause(&mut leader, 3, N2);
}

/// Of five servers, the leader needs two more, so it contacts the two fastest followers.
#[test]
fn reads_contact_a_bare_majority() {
    let mut leader = server(1).of(5).steady_leader();
    leader.request_read(ReadId(1)).expect("a leader accepts the request");
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.send_all();
    for follower in [5, 4, 3, 2].map(ServerId) {
        leader.step(follower, reply(term(1)).matching(1).seq(seq.0));
    }
    assert_eq!(leader.take_applies(usize::MAX), [ready(ReadId(1), 1)]);
    leader.request_read(ReadId(2)).expect("a leader accepts the request");
    let contacted = [2, 3, 4, 5].map(|follower| leader.appends(ServerId(follower)).len());
    assert_eq!(contacted, [0, 0, 1, 1]);
}

/// The fastest follower may have become slow. Heartbeats reveal that, because all acknowledge them.
#[test]
fn heartbeats_refresh_the_ranking_of_followers() {
    let mut leader = server(1).with_options(|it| it.heartbeat_ticks = 1).steady_leader();
    leader.propose(command("not idle")).expect("a leader accepts the request");
    leader.send_all();
    read_after_a_pause(&mut leader, 1, N3);
    leader.ticks(1);
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(1).seq(seq.0));
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    leader.send_all();
    leader.request_read(ReadId(2)).expect("a leader accepts the request");
    assert_eq!((leader.appends(N2).len(), leader.appends(N3).len()), (1, 0));
}

/// When a follower's connection closes, the leader knows at once that it will not reply.
#[test]
fn reads_do_not_wait_for_a_disconnected_follower() {
    let mut leader = server(1).steady_leader();
    leader.connected(N2, ConnectionId(1));
    leader.connected(N3, ConnectionId(2));
    read_after_a_pause(&mut leader, 1, N2);
    leader.request_read(ReadId(2)).expect("a leader accepts the request");
    assert_eq!((leader.appends(N2).len(), leader.appends(N3).len()), (1, 0));
    leader.disconnected(N2, ConnectionId(1));
    assert_eq!(leader.appends(N3).len(), 1, "the same read");
}

/// Of three servers one ack is enough, so frequent reads contact one follower. If it does not
/// reply, all are contacted on the tick after next, and the one that replies ranks first from then
/// on.
#[test]
fn a_delayed_read_contacts_all_followers() {
    let mut leader = server(1).with_options(|it| it.heartbeat_ticks = 9).steady_leader();
    let ask = |leader: &mut Server, first| {
        for read in [first, first + 1] {
            leader.request_read(ReadId(read)).expect("a leader accepts the request");
        }
    };
    read_after_a_pause(&mut leader, 0, N2);
    ask(&mut leader, 1);
    assert!(leader.sent(N3).is_empty(), "N2 is enough");
    assert_eq!((leader.appends(N2).len(), leader.ticks_until_due()), (1, 1));
    leader.ticks(1);
    assert!(leader.sent(N3).is_empty(), "the heartbeat may be less than a tick old");
    leader.ticks(1);
    let seq = leader.appends(N3)[0].heartbeat_seq;
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [1, 2].map(|read| ready(ReadId(read), 1)));
    leader.send_all();

    ask(&mut leader, 3);
    assert!(leader.sent(N2).is_empty(), "N3 has acknowledged the last heartbeat");
    let seq = leader.appends(N3)[0].heartbeat_seq;
    leader.step(N3, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [3, 4].map(|read| ready(ReadId(read), 1)));

    // The link to N3 is down, so no message to it is taken.
    ask(&mut leader, 5);
    leader.ticks(1);
    assert!(leader.sent(N2).is_empty());
    leader.ticks(1);
    let seq = leader.appends(N2)[0].heartbeat_seq;
    leader.step(N2, reply(term(1)).matching(1).seq(seq.0));
    assert_eq!(leader.take_applies(usize::MAX), [5, 6].map(|read| ready(ReadId(read), 1)));
}

/// This holds even if the dead one had the whole log and the live one is still being probed.
#[test]
fn a_live_follower_outranks_a_dead_one() {
    let mut leader = server(1).steady_leader();
    leader.link_renewed(N3); // N3 is probed, N2 streams
    leader.send_all();
    for read in [1, 2] {
        leader.request_read(ReadId(read)).expect("a leader accepts the request");
    }
    leader.ticks(2);
    let seq = leader.appends(N3)[0].heartbeat_seq;
    leader.step(N3, reply(term(1)).seq(seq.0)); // N2 is dead
    assert_eq!(leader.take_applies(usize::MAX), [1, 2].map(|read| ready(ReadId(read), 1)));
    for read in [3, 4] {
        leader.request_read(ReadId(read)).expect("a leader accepts the request");
    }
    assert!(leader.appends(N3)[0].heartbeat_seq > seq);
}
