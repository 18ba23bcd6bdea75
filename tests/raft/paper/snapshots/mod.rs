//! Snapshots and log compaction (§7, Figure 13). This file has the shared setups.
//!
//! A snapshot has 2500 bytes here and is sent in chunks of 1000.

mod compaction;
mod fully_replicated;
mod install;
mod schedule;
mod sending;

use raft_server::raft::Apply;

use crate::support::*;

/// A follower in term 3 with this log. It has received all chunks of a snapshot that ends at entry
/// 5 of term 2, and stored none yet.
fn about_to_install(log: &[(u64, u64)]) -> Server {
    let mut follower = server(2).with_log(log).in_term(3);
    send_all_chunks(&mut follower);
    follower
}

fn send_all_chunks(follower: &mut Server) {
    for offset in [0, 1000, 2000] {
        follower.step(LEADER, install(term(3), at(5, 2), offset, 1000.min(2500 - offset)));
    }
}

/// Commits and applies the entries up to `last`, which are on two disks.
fn commit_up_to(leader: &mut Server, last: u64) {
    leader.sync();
    leader.sent(N2);
    leader.step(N2, reply(term(2)).matching(last));
    leader.take_applies(usize::MAX);
}

fn takes_snapshot(leader: &mut Server) -> bool {
    leader.take_applies(usize::MAX).iter().any(|apply| matches!(apply, Apply::Freeze(_)))
}

/// A leader whose log begins after entry 4, and which is sending its snapshot to server 3.
/// Meanwhile it keeps up to `catch_up_bytes_max` bytes of log for it.
fn sending_leader(catch_up_bytes_max: u64) -> Server {
    let mut leader = server(1)
        .with_log(&[(1, 1), (2, 1), (3, 1)])
        .with_options(|options| options.snapshots.catch_up_bytes_max = catch_up_bytes_max)
        .leader();
    commit_up_to(&mut leader, 4);
    leader.take_snapshot();
    leader.sent(N3);
    leader.step(N3, reply(term(2)).mismatch(4, at(0, 0)));
    leader
}
