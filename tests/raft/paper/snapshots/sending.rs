//! The leader's side of InstallSnapshot: starting, resuming and restarting a transfer.

use raft_server::raft::event::Event;
use raft_server::raft::message::Message;

use super::{about_to_install, commit_up_to, sending_leader, takes_snapshot};
use crate::support::*;

/// While a follower installs a snapshot, it receives the same entries from the next leader and is
/// then elected. The snapshot compacts the entries that server 3 was about to be sent.
#[test]
fn a_leader_that_installs_a_snapshot_sends_it_on() {
    let log = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 2), (6, 2)];
    let mut follower = about_to_install(&log);
    let (transfer, snapshot) = follower.store_chunks().expect("all chunks have arrived");
    let mut leader = follower.leader();
    leader.sent(N3);
    let current = leader.current_term();
    leader.step(N3, reply(current).mismatch(6, at(2, 1)));
    leader.sent(N3);
    leader.step(N3, reply(current).matching(2));
    assert!(leader.snapshot_installed(transfer, snapshot, 2500));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
}

/// §7: a follower that needs compacted entries is sent the snapshot, within a window and with
/// heartbeats in between. The entries after it follow.
#[test]
fn a_follower_far_behind_is_sent_the_snapshot() {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.window_bytes_max = 2000)
        .leader();
    commit_up_to(&mut leader, 4);
    let taken = leader.take_snapshot();
    assert_eq!(taken.last, at(4, 2));

    assert_eq!(leader.appends(N3)[0].prev, at(4, 2), "the leader probes first");
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    assert!(leader.has_event(|event| matches!(event, Event::SendsSnapshot { follower: N3, .. })));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000)], "the window is full");
    leader.ticks(2);
    let sent = leader.sent(N3);
    assert!(sent.iter().any(|it| matches!(it, Message::AppendEntries(_))), "heartbeats continue");
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    assert_eq!(leader.chunks(N3), [(2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2500, false));
    assert_eq!(leader.chunks(N3), []);

    leader.propose(command("x")).expect("a leader accepts the request");
    assert!(leader.appends(N3).is_empty(), "the snapshot is not installed yet");
    leader.step(N3, reply(term(2)).matching(4));
    let appended = leader.appends(N3);
    assert_eq!((appended[0].prev, appended[0].entries.len()), (at(4, 2), 1));
}

/// A broken connection loses chunks, and a restarted follower has none. The leader resumes from the
/// offset that the follower reports.
#[test]
fn a_snapshot_is_resumed_where_the_follower_is() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    leader.link_renewed(N3);
    assert_eq!(leader.chunks(N3), [(1000, 1000), (2000, 500)], "the rest is resent");
    leader.step(N3, install_reply(term(2), 4, 0, true));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)], "all is resent");
    leader.step(N3, install_reply(term(2), 3, 2500, false));
    assert_eq!(leader.chunks(N3), [], "a reply about another snapshot is stale");
    leader.ticks(2);
    assert_eq!(leader.chunks(N3), [(2500, 0)], "an empty chunk queries the progress");
}

/// On a network that reorders, the duplicates would otherwise multiply.
#[test]
fn a_delayed_reply_does_not_resend_chunks() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2000, false));
    leader.step(N3, install_reply(term(2), 4, 1000, false));
    assert_eq!(leader.chunks(N3), []);
    leader.step(N3, install_reply(term(2), 4, 1000, true));
    assert_eq!(leader.chunks(N3), [(1000, 1000), (2000, 500)], "a gap is always believed");
}

/// A follower starts over if the data was corrupt or its disk was full. If the corruption is in the
/// leader's older file, resending that file would never succeed.
#[test]
fn a_follower_that_starts_over_is_sent_the_newest_snapshot() {
    let mut leader = sending_leader(1_000_000);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, install_reply(term(2), 4, 2500, false));
    leader.propose(command("x")).expect("a leader accepts the request");
    commit_up_to(&mut leader, 5);
    let newest = leader.take_snapshot();
    leader.ticks(2);
    assert_eq!(leader.chunks(N3), [(2500, 0)], "the older snapshot may still be installed");
    leader.step(N3, install_reply(term(2), 4, 0, true));
    let sent = leader.sent(N3);
    let chunks = sent.iter().filter_map(|message| match message {
        Message::InstallSnapshot(chunk) => Some((chunk.snapshot, chunk.offset_bytes)),
        _ => None,
    });
    assert_eq!(chunks.collect::<Vec<_>>(), [0, 1000, 2000].map(|offset| (newest, offset)));
    // From now on, its replies about the older snapshot are out of date.
    leader.step(N3, install_reply(term(2), 4, 0, true));
    assert_eq!(leader.chunks(N3), []);
    // The newest fails too, so the leader takes another once there are new entries.
    leader.step(N3, install_reply(term(2), 5, 2500, false));
    leader.propose(command("y")).expect("a leader accepts the request");
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(6));
    assert!(!takes_snapshot(&mut leader));
    leader.step(N3, install_reply(term(2), 5, 0, true));
    assert!(takes_snapshot(&mut leader));
}

/// The first copy of the rejection started the transfer.
#[test]
fn a_duplicate_rejection_does_not_restart_a_snapshot() {
    let mut leader = sending_leader(0);
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    assert_eq!(leader.chunks(N3), []);
}

/// The log after a snapshot was compacted during its transfer, so the follower needs the newer one.
#[test]
fn a_snapshot_that_was_overtaken_is_followed_by_the_newest() {
    let mut leader = sending_leader(0);
    leader.chunks(N3);
    for last in 5..=6 {
        leader.propose(command("x")).expect("a leader accepts the request");
        commit_up_to(&mut leader, last);
    }
    let newest = leader.take_snapshot();
    assert_eq!(leader.log().base().index, newest.last.index);
    leader.step(N3, reply(term(2)).matching(4));
    assert_eq!(leader.chunks(N3), [(0, 1000), (1000, 1000), (2000, 500)]);
    assert_eq!(leader.snapshots_in_use(), [newest]);
}
