//! A rolling upgrade from the last release, under load.

mod counter;
mod mixed;

use std::process::Command;
use std::sync::atomic::Ordering;
use std::thread;

use crate::support::{
    Answer, BINARY, Load, StopOnDrop, last_release, output_within, succeed, text,
};
use counter::Counter;
use mixed::Build::{New, Old};
use mixed::{JOINER, MEMBERS, MixedCluster, TIMEOUT, files_in};

const LEASE_S: i64 = 3600;

/// Its result is stored, so the servers' states differ if they run it by different rules.
const SCRIPT: &str =
    r#"EVAL "for i = 1, 1000 do redis.call('HINCRBY', KEYS[1], 'n', 1) end return 1" 1 hash"#;

#[test]
#[ignore = "release: needs the last release"]
fn a_loaded_cluster_is_upgraded_server_by_server() {
    let mixed = MixedCluster::start(last_release());
    let cluster = &mixed.cluster;
    let counter = &mixed.counter;
    let addresses = mixed.member_addresses();
    assert_eq!(cluster.client(1).retry(&format!("SET lease holder EX {LEASE_S}")), "+OK");
    let lease_version = cluster.client(1).retry("GETV lease");
    let started = std::time::Instant::now();

    let load = Load::mixed(&addresses);
    let observed = load.run(|| {
        thread::scope(|scope| {
            let _stopper = StopOnDrop(&counter.stop);
            scope.spawn(|| counter.count(addresses.clone()));
            scope.spawn(|| counter.follow(&addresses));
            snapshots_pass_between_the_builds(&mixed);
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
    let counts = MEMBERS.map(|id| cluster.client(id).retry("HGET hash n"));
    assert!(counts.iter().all(|it| *it == counts[0] && it.ends_with("000")), "{counts:?}");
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

#[test]
#[ignore = "release: needs the last release"]
fn the_last_release_accepts_a_generated_configuration() {
    let script = r#"for options in '' '--secure --hosts a,b,c --backups /mnt/backups'; do
            "$0" generate config $options | "$1" serve --check-config --config -
        done
        "$0" generate kubernetes --secure | sed -n '/cluster.toml: |$/,/^---/s/^    //p' |
            "$1" serve --check-config --config -"#;
    succeed(Command::new("sh").args(["-ec", script, BINARY]).arg(last_release()));
}

/// That release keeps a new cluster at version 1 until all its servers have run.
#[test]
#[ignore = "release: needs the last release"]
fn a_write_names_the_server_for_which_an_old_leader_waits() {
    let mixed = MixedCluster::prepare(last_release());
    let cluster = &mixed.cluster;
    // The leader must not step down while its only follower is upgraded.
    cluster.set("raft", "election_ms = [3000, 4000]");
    mixed.serve(1, Old);
    mixed.serve(2, Old);
    let follower = 3 - cluster.leader();
    assert_eq!(cluster.client(follower).retry("SET key old"), "+OK");
    mixed.stop(follower);
    mixed.serve(follower, New);
    assert_eq!(cluster.leader(), 3 - follower);
    let refusal = cluster.client(follower).retry("HSET hash field value");
    assert!(refusal.contains("needs cluster version 9") && refusal.contains("n3"), "{refusal}");
    assert_eq!(cluster.client(follower).retry("GET key"), "+old");

    mixed.stop(3 - follower);
    mixed.serve(3 - follower, New);
    assert_eq!(cluster.client(follower).retry("HSET hash field value"), ":1");
}

/// Installing a snapshot also verifies that both builds compute the same state hash.
fn snapshots_pass_between_the_builds(mixed: &MixedCluster) {
    mixed.restart_from_snapshot(1, New, 2);
    assert_old_version(mixed, 1);
    mixed.restart_from_snapshot(2, Old, 1);
    assert_old_version(mixed, 1);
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
    assert_old_version(mixed, 2);

    // The next leader has restarted since it last heard from the old member.
    mixed.stop(3);
    mixed.stop(1);
    mixed.serve(1, New);
    mixed.make_leader(1);
    mixed.wait_for_compaction(1);
    assert_old_version(mixed, 1);
    let table = mixed.status_table();
    assert!(table.contains("cluster version 9; 10 waits for n3 "), "{table}");

    mixed.serve(3, Old);
    mixed.wait_until_ready();
    mixed.make_leader(3);
    assert_old_version(mixed, 2);
}

/// Checks server `id`, which runs the new build.
fn assert_old_version(mixed: &MixedCluster, id: usize) {
    assert_eq!(mixed.number(id, "cluster_version"), 9);
    assert_eq!(mixed.number(id, "cluster_version_max"), 10);
    assert_eq!(mixed.cluster.client(id).retry(SCRIPT), ":1");
}

fn the_last_upgrade_raises_the_version(mixed: &MixedCluster) {
    mixed.restart(3, New);
    mixed.wait_until("the version rises", &MEMBERS, || {
        MEMBERS.iter().all(|id| mixed.number(*id, "cluster_version") == 10)
    });
    let table = mixed.status_table();
    assert!(table.contains("cluster version 10\n"), "{table}");
    assert_eq!(mixed.cluster.client(1).retry(SCRIPT), ":1");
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
    let reason = "n4 is too old: it supports only cluster version 9";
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
        assert!(printed.contains("has directory format 11"), "{printed}");
        let after = files_in(&mixed.cluster.data(id));
        let changed =
            before.keys().chain(after.keys()).find(|it| before.get(*it) != after.get(*it));
        assert_eq!(changed, None, "the old binary has changed the directory of server {id}");
        mixed.serve(id, New);
        mixed.wait_until_ready();
    }
}
