//! A follower that returns fetches as little as it can, and never holds the store twice.

use std::assert_matches;

use super::MIB;
use super::client::{Outcome, request};
use super::dataset::{FILLER_BYTES, set_filler};
use super::servers::Servers;

/// Overwrites the same keys each time, and returns their number.
fn write(servers: &Servers, mib: usize) -> usize {
    let keys = Vec::from_iter(0..mib * MIB / FILLER_BYTES);
    let leader = servers.leader();
    for part in keys.chunks(10) {
        let requests = part.iter().copied().map(set_filler).collect();
        assert_eq!(servers.pipeline(leader, requests), Outcome::Done);
    }
    keys.len()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_snapshot_replaces_a_state_beside_which_it_does_not_fit() {
    let limits = "store_bytes = '72MiB'\nentry_memory_bytes = '16MiB'";
    let servers = Servers::start(3, 128, &[("limits", limits)]);
    let follower = servers.leader() % 3 + 1;
    let keys = write(&servers, 62);
    servers.call(follower, "ACL SETUSER reader on nopass +get ~*");
    let replacements = || servers.cluster.log_text(follower).matches("freeing the old").count();
    for is_killed_meanwhile in [false, true] {
        servers.call(follower, "DBSIZE");
        servers.kill(follower);
        write(&servers, 62);
        let before = replacements();
        servers.bring_back(follower);
        servers.wait_for("the old state is freed", || (replacements() > before).then_some(()));
        if is_killed_meanwhile {
            servers.kill(follower);
            servers.bring_back(follower);
        }
        let as_reader = servers.pipeline(follower, ["AUTH reader x", "DEL k"].map(request).into());
        assert_matches!(&as_reader, Outcome::Invalid(it) if it.contains("NOPERM"));
        assert_eq!(servers.call(follower, "DBSIZE").number(), keys);
    }
    servers.assert_alive();
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_follower_fetches_what_it_missed_unless_the_snapshot_is_smaller() {
    let servers = Servers::start(3, 512, &[]);
    let follower = servers.leader() % 3 + 1;
    let keys = write(&servers, 50);
    let transfers = || servers.cluster.log_text(follower).matches("receiving snapshot").count();
    for (rounds, needs_snapshot) in [(1, false), (2, true)] {
        servers.call(follower, "DBSIZE");
        servers.kill(follower);
        let before = transfers();
        (0..rounds).for_each(|_| _ = write(&servers, 36));
        // Neither a snapshot nor a new leader loses the entries.
        servers.running().into_iter().for_each(|id| drop(servers.call(id, "SAVE")));
        let successor = 6 - follower - servers.leader();
        servers.call(servers.leader(), &format!("RAFT TRANSFER {successor}"));
        servers.bring_back(follower);
        assert_eq!(servers.call(follower, "DBSIZE").number(), keys);
        assert_eq!(transfers() > before, needs_snapshot);
    }
}
