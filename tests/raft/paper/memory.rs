//! The core's memory stays bounded in a program that takes only writes, messages and applies.

use crate::support::*;
use raft_server::raft::event::Event;
use raft_server::raft::quorum::Membership;
use raft_server::raft::types::ServerId;
use raft_server::raft::{Apply, Options, Raft, ReadId, Recovered};

const IDS: [ServerId; 3] = [ServerId(1), ServerId(2), ServerId(3)];

/// Runs the loop of the manual, in which each tick brings a write and a read.
fn run(servers: &mut [Raft; 3], ticks: usize) {
    for i in (0..3).cycle().take(3 * ticks) {
        servers[i].tick();
        if servers[i].is_leader() {
            servers[i].propose(command("x")).expect("a leader accepts the request");
            servers[i].request_read(ReadId(0)).expect("a leader accepts the request");
        }
        if let Some(write) = servers[i].take_write(usize::MAX) {
            servers[i].persisted(write.ticket);
        }
        for apply in servers[i].take_applies(usize::MAX) {
            if let Apply::Freeze(snapshot) = apply {
                servers[i].snapshot_saved(snapshot, 1);
            }
        }
        for peer in (0..3).filter(|&peer| peer != i) {
            for message in servers[i].take_messages(IDS[peer]) {
                servers[peer].step(IDS[i], message);
            }
        }
    }
}

#[test]
fn a_program_that_never_takes_events_does_not_grow() {
    const TICKS: usize = 3000;
    // Without snapshots, the log itself would grow.
    let mut options = Options::default();
    options.snapshots.log_entries_max = 10;
    options.snapshots.tail_bytes = 500;
    let mut servers = IDS.map(|id| {
        Raft::new(id, Membership::new(IDS), options.clone(), Recovered::default(), id.0.into())
    });
    // Each element of each collection takes at least one line, so this finds a leak in any field.
    let size = |raft: &Raft| format!("{raft:#?}").lines().count();

    run(&mut servers, TICKS);
    let before = servers.each_ref().map(|raft| (raft.commit_index().0, size(raft)));
    run(&mut servers, TICKS);
    for (raft, (commit_index, old_size)) in servers.iter().zip(before) {
        assert_eq!(raft.commit_index().0 - commit_index, TICKS as u64);
        assert!(size(raft) < old_size + TICKS / 2, "from {old_size} to {} lines", size(raft));
    }
}

#[test]
fn the_newest_1024_events_are_kept_in_order() {
    let mut leader = server(1).steady_leader();
    for last in 2..=2000 {
        leader.propose(command("x")).expect("a leader accepts the request");
        leader.sync();
        leader.step(N2, reply(term(1)).matching(last));
        leader.take_applies(usize::MAX);
    }
    let newest = (2001 - 1024..=2000).map(|it| Event::Committed { index: index(it) });
    assert_eq!(leader.take_events(), Vec::from_iter(newest));
    assert!(!leader.has_events());
}
