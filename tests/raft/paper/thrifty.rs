//! Thrifty replication: while commits are frequent, new entries go at once only to a bare majority.

use raft_server::raft::types::{Command, EntryId, Index, ServerId};
use raft_server::raft::{ConnectionId, Options};

use crate::support::*;

/// Makes this server the leader. All servers are connected and have two entries, and each follower
/// has been sent this tick's batch.
fn leading(server: Server, change: impl FnOnce(&mut Options)) -> Server {
    let mut leader = server.with_options(change).steady_leader();
    let followers = followers(&leader);
    for &follower in &followers {
        leader.connected(follower, ConnectionId(1));
    }
    leader.ticks(1);
    assert_eq!(sent_at_once(&mut leader), followers, "this tick's message");
    for follower in followers {
        leader.step(follower, reply(term(1)).matching(2));
    }
    leader
}

fn thrifty(server: Server) -> Server {
    leading(server, |options| options.quick_commits = 0)
}

fn followers(leader: &Server) -> Vec<ServerId> {
    leader.membership().peers_of(leader.id()).collect()
}

/// The entries that this follower is sent now.
fn entries(leader: &mut Server, to: ServerId) -> Vec<EntryId> {
    let sent = leader.appends(to).into_iter().flat_map(|append| append.entries);
    sent.map(|entry| entry.id).collect()
}

/// Proposes a command and returns the followers that are sent something at once.
fn sent_at_once(leader: &mut Server) -> Vec<ServerId> {
    leader.propose(command("x")).expect("a leader accepts the request");
    let sent =
        followers(leader).into_iter().filter(|&it| !entries(leader, it).is_empty()).collect();
    leader.sync();
    sent
}

/// One follower is enough for a majority of three. The other gets the entries with the next tick.
#[test]
fn a_majority_of_three_needs_one_follower() {
    let mut leader = thrifty(server(1));
    assert_eq!(sent_at_once(&mut leader), [N2]);
    leader.step(N2, reply(term(1)).matching(3));
    assert_eq!(leader.status().commit_index, index(3));
    assert_eq!(sent_at_once(&mut leader), [N2]);
    leader.ticks(1);
    assert_eq!(entries(&mut leader, N3), [at(3, 1), at(4, 1)]);
}

/// The leader writes each entry anyway, so it outranks a follower with as many, whatever their ids.
#[test]
fn the_leader_wins_ties_in_the_ranking() {
    let mut leader = thrifty(server(3));
    assert_eq!(sent_at_once(&mut leader), [N1]);
}

/// No heartbeat or commit notice is due with the next tick here.
#[test]
fn deferred_entries_make_the_next_tick_due() {
    let mut leader = leading(server(1), |options| {
        options.quick_commits = 0;
        options.heartbeat_ticks = 5;
    });
    leader.ticks(1);
    leader.send_all();
    assert_eq!(sent_at_once(&mut leader), [N2, N3]);
    assert!(leader.ticks_until_due() > 1);
    assert_eq!(sent_at_once(&mut leader), [N2]);
    assert_eq!(leader.ticks_until_due(), 1);
}

#[test]
fn a_majority_of_five_needs_two_followers() {
    assert_eq!(sent_at_once(&mut thrifty(server(1).of(5))), [N2, N3]);
}

/// A majority of two servers needs both.
#[test]
fn a_cluster_of_two_defers_nothing() {
    assert_eq!(sent_at_once(&mut thrifty(server(1).of(2))), [N2]);
}

/// The preferred follower hangs. With the next tick the other one overtakes it and takes its place.
#[test]
fn a_follower_that_overtakes_joins_the_majority() {
    let mut leader = thrifty(server(1));
    assert_eq!(sent_at_once(&mut leader), [N2]);
    leader.ticks(1);
    assert_eq!(entries(&mut leader, N3), [at(3, 1)]);
    leader.step(N3, reply(term(1)).matching(3));
    assert_eq!(leader.status().commit_index, index(3));
    assert_eq!(sent_at_once(&mut leader), [N2, N3], "N2 may have one message in a tick");
    assert_eq!(sent_at_once(&mut leader), [N3]);
}

/// The slowest disk can be the leader's own.
#[test]
fn two_followers_are_needed_if_the_leaders_disk_hangs() {
    let mut leader = thrifty(server(1));
    leader.propose(command("x")).expect("a leader accepts the request");
    assert!(leader.take_write(usize::MAX).is_some(), "this write hangs");
    leader.ticks(1);
    for follower in [N2, N3] {
        assert_eq!(entries(&mut leader, follower), [at(3, 1)]);
        leader.step(follower, reply(term(1)).matching(3));
    }
    leader.propose(command("x")).expect("a leader accepts the request");
    assert_eq!([N2, N3].map(|peer| entries(&mut leader, peer)), [[at(4, 1)], [at(4, 1)]]);
}

/// A closed connection shows that its server cannot be relied on.
#[test]
fn a_disconnected_follower_leaves_the_majority_at_once() {
    let mut leader = thrifty(server(1));
    assert_eq!(sent_at_once(&mut leader), [N2]);
    leader.disconnected(N2, ConnectionId(1));
    assert_eq!(entries(&mut leader, N3), [at(3, 1)]);
}

/// A follower replies to its client only after it has applied the write.
#[test]
fn a_follower_with_waiting_clients_gets_entries_at_once() {
    let mut leader = thrifty(server(1));
    assert_eq!(sent_at_once(&mut leader), [N2]);
    leader.await_commit(N3, Index(3));
    assert_eq!(entries(&mut leader, N3), [at(3, 1)]);
}

/// Until the successor has everything, the leader takes no writes.
#[test]
fn a_successor_gets_entries_at_once() {
    let mut leader = thrifty(server(1));
    assert_eq!(sent_at_once(&mut leader), [N2]);
    leader.transfer_leadership(Some(N3)).expect("N3 is up to date");
    assert_eq!(entries(&mut leader, N3), [at(3, 1)]);
}

/// Deferring it would save little and cause a burst of work on the follower.
#[test]
fn a_large_batch_is_sent_to_all_at_once() {
    let mut leader = leading(server(1), |options| {
        options.quick_commits = 0;
        options.backlog_bytes_max = 1 << 20;
    });
    leader
        .propose(Command::from(vec![0; 256 * 1024].as_slice()))
        .expect("the entry is within the limits");
    assert_eq!(entries(&mut leader, N3), [at(3, 1)]);
}

/// When commits are slow, a third disk can make up for a slow one.
#[test]
fn a_leader_is_thrifty_only_while_commits_are_frequent() {
    let mut leader = leading(server(1), |options| options.quick_commits = 3);
    let after_commits = |leader: &mut Server, count| {
        leader.ticks(1);
        for _ in 0..count {
            leader.propose(command("x")).expect("a leader accepts the request");
            leader.sync();
            leader.send_all();
            let last = leader.log().last_index().0;
            leader.step(N2, reply(term(1)).matching(last));
            leader.step(N3, reply(term(1)).matching(last));
        }
        leader.ticks(1);
        sent_at_once(leader); // this tick's message
        sent_at_once(leader)
    };
    assert_eq!(after_commits(&mut leader, 2), [N2, N3]);
    assert_eq!(after_commits(&mut leader, 3), [N2]);
    assert_eq!(after_commits(&mut leader, 0), [N2, N3]);
}
