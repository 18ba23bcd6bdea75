//! Rolling upgrades under load. This file starts from the first release.

mod counter;
mod from_later_releases;
mod member;
mod mixed;

use std::sync::atomic::Ordering;
use std::thread;

use crate::support::{Answer, Load, StopOnDrop, output_within, releases, text};
use counter::Counter;
use mixed::Build::{New, Old};
use mixed::{JOINER, MEMBERS, MixedCluster, TIMEOUT, files_in};

const LEASE_S: i64 = 3600;

#[test]
#[ignore = "release: needs the released binaries"]
fn a_loaded_cluster_is_upgraded_server_by_server() {
    let mixed = MixedCluster::start(releases().remove(0).binary);
    let (cluster, counter) = (&mixed.cluster, &mixed.counter);
    let addresses = mixed.member_addresses();
    assert_eq!(cluster.client(1).retry(&format!("SET lease holder EX {LEASE_S}")), "+OK");
    let (lease_version, started) =
        (cluster.client(1).retry("GETV lease"), std::time::Instant::now());

    let load = Load::mixed(&addresses);
    let observed = load.run(|| {
        thread::scope(|scope| {
            let _stopper = StopOnDrop(&counter.stop);
            scope.spawn(|| counter.count(addresses.clone()));
            scope.spawn(|| counter.follow(&addresses));
            snapshots_pass_between_the_builds(&mixed, || assert_version_1(&mixed, 1));
            a_server_is_rolled_back(&mixed);
            an_old_member_holds_the_version_down(&mixed);
            the_last_upgrade_raises_the_version(&mixed);
            an_old_server_cannot_join(&mixed);
            the_old_binary_refuses_upgraded_directories(&mixed);
        });
    });

    observed.check();
    assert!(counter.resumed.load(Ordering::Relaxed) > 0, "FEED has never resumed");
    cluster.assert_expired(&observed.expiring_keys());
    cluster.assert_servers_equal(&load.keys);
    let count = counter.acknowledged.load(Ordering::Relaxed);
    for id in 1..=JOINER {
        let mut client = cluster.client(id);
        assert_eq!(client.retry(&Counter::request(count)), format!(":{count}"));
        assert_eq!(client.retry("GET count"), format!("+{count}"));
        assert_eq!(client.retry("GETV lease"), lease_version);
        let left_s: i64 = client.retry("TTL lease")[1..].parse().expect("an integer");
        let left_s_min = LEASE_S - started.elapsed().as_secs().cast_signed() - 5;
        assert!((left_s_min..LEASE_S).contains(&left_s), "the lease has {left_s} s left");
    }
    mixed.assert_running(&[1, 2, 3, JOINER]);
}

/// Installing a snapshot also verifies that both builds compute the same state hash.
fn snapshots_pass_between_the_builds(mixed: &MixedCluster, check_version: impl Fn()) {
    mixed.restart_from_snapshot(1, New, 2);
    check_version();
    mixed.restart_from_snapshot(2, Old, 1);
    check_version();
    mixed.make_leader(2);
}

/// The old binary reads the journal and the snapshots that the new one wrote as leader.
fn a_server_is_rolled_back(mixed: &MixedCluster) {
    mixed.make_leader(1);
    mixed.wait_for_compaction(1);
    mixed.restart(1, Old);
    mixed.make_leader(1);
    mixed.restart(1, New);
}

fn an_old_member_holds_the_version_down(mixed: &MixedCluster) {
    mixed.restart(2, New);
    mixed.make_leader(2);
    assert_version_1(mixed, 2);

    // The next leader has restarted since it last heard from the old member.
    mixed.stop(3);
    mixed.stop(1);
    mixed.serve(1, New);
    mixed.make_leader(1);
    mixed.wait_for_compaction(1);
    assert_version_1(mixed, 1);
    let table = mixed.status_table();
    assert!(table.contains("cluster version 1; 10 waits for n3 "), "{table}");

    mixed.serve(3, Old);
    mixed.wait_until_ready();
    mixed.make_leader(3);
    assert_version_1(mixed, 2);
}

/// Checks server `id`, which runs the new build.
fn assert_version_1(mixed: &MixedCluster, id: usize) {
    assert_eq!(mixed.number(id, "cluster_version"), 1);
    assert_eq!(mixed.number(id, "cluster_version_max"), 10);
    let mut client = mixed.cluster.client(id);
    let refusal = "-ERR TIME needs cluster version 6, and the cluster is at version 1";
    let reply = client.retry("TIME");
    assert!(reply.starts_with(refusal), "{reply}");
    // A transaction goes through the log, so the old servers execute it too.
    let transaction = ["MULTI", "TIME", "EXEC"].map(String::from);
    mixed.wait_until("a transaction with TIME is answered", &[id], || {
        let Answer::Done(reply) = client.pipeline(&transaction) else { return false };
        assert!(reply.contains(refusal), "{reply}");
        true
    });
}

fn the_last_upgrade_raises_the_version(mixed: &MixedCluster) {
    mixed.restart(3, New);
    mixed.wait_until("the version rises", &MEMBERS, || {
        MEMBERS.iter().all(|id| mixed.number(*id, "cluster_version") == 10)
    });
    let table = mixed.status_table();
    assert!(table.contains("cluster version 10\n"), "{table}");
    mixed.wait_until("TIME works", &MEMBERS, || {
        MEMBERS.iter().all(|id| mixed.cluster.client(*id).retry("TIME").starts_with("*2\n"))
    });
    mixed.restart_from_snapshot(1, New, 3);
    assert_eq!(mixed.number(1, "cluster_version"), 10);
}

/// It says why, receives nothing, and joins once it has been upgraded.
fn an_old_server_cannot_join(mixed: &MixedCluster) {
    let cluster = &mixed.cluster;
    let add = || cluster.client(cluster.leader()).request(&format!("RAFT ADD {JOINER}"));
    let all = [1, 2, 3, JOINER];
    mixed.init_old(JOINER, &["--join"]);
    mixed.serve(JOINER, Old);
    let reason = "n4 is too old: it supports only cluster version 1";
    mixed.wait_until("the old server logs the refusal", &all, || {
        cluster.log_text(JOINER).contains(reason)
    });
    let refusal = "-ERR server 4 is too old for cluster version 10";
    mixed.wait_until(
        "the leader refuses to add the old server",
        &all,
        || matches!(add(), Answer::Done(reply) if reply.starts_with(refusal)),
    );
    mixed.wait_for_compaction(cluster.leader());
    assert_eq!(mixed.number(JOINER, "last_index"), 0);
    assert_eq!(cluster.status(cluster.leader()).expect("a running server").voters, 3);

    mixed.stop(JOINER);
    mixed.serve(JOINER, New);
    mixed.wait_until("the upgraded server votes", &all, || {
        add();
        mixed.status(JOINER)["votes"] == true
    });
}

/// Server 2 learned the version from the log, and the joiner from a snapshot.
fn the_old_binary_refuses_upgraded_directories(mixed: &MixedCluster) {
    for id in [2, JOINER] {
        mixed.stop(id);
        let before = files_in(&mixed.cluster.data(id));
        let output = output_within(mixed.command("serve", id, Old), TIMEOUT);
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(4), "{printed}");
        assert!(printed.contains("has directory format 11, but 2 is expected"), "{printed}");
        let after = files_in(&mixed.cluster.data(id));
        let changed =
            before.keys().chain(after.keys()).find(|it| before.get(*it) != after.get(*it));
        assert_eq!(changed, None, "the old binary has changed the directory of server {id}");
        mixed.serve(id, New);
        mixed.wait_until_ready();
    }
}
