//! A rolling upgrade from the release with cluster version 6.

use std::thread;

use super::mixed::Build::{New, Old};
use super::mixed::{MEMBERS, MixedCluster, TIMEOUT};
use crate::support::{Load, StopOnDrop, output_within, text};

/// Its result is stored, so the servers' states differ if they run it by different rules.
const SCRIPT: &str =
    r#"EVAL "for i = 1, 1000 do redis.call('HINCRBY', KEYS[1], 'n', 1) end return 1" 1 hash"#;

#[test]
#[ignore = "needs the released binary in RAFT_TEST_VERSION_6_BINARY; .ci/soak upgrade builds it"]
fn a_loaded_cluster_at_version_6_is_upgraded_server_by_server() {
    let old_binary = std::env::var_os("RAFT_TEST_VERSION_6_BINARY");
    let mixed = MixedCluster::start(old_binary.expect("RAFT_TEST_VERSION_6_BINARY is set").into());
    let (cluster, counter, addresses) = (&mixed.cluster, &mixed.counter, mixed.member_addresses());
    let wait_for_version = |version| {
        mixed.wait_until(&format!("cluster version {version}"), &MEMBERS, || {
            MEMBERS.iter().all(|id| mixed.number(*id, "cluster_version") == version)
        });
        for id in MEMBERS {
            assert_eq!(cluster.client(id).retry(SCRIPT), ":1");
        }
    };
    wait_for_version(6);

    let load = Load::mixed(&addresses);
    let observed = load.run(|| {
        thread::scope(|scope| {
            let _stopper = StopOnDrop(&counter.stop);
            scope.spawn(|| counter.count(addresses.clone()));
            scope.spawn(|| counter.follow(&addresses));
            super::snapshots_pass_between_the_builds(&mixed, || wait_for_version(6));
            super::a_server_is_rolled_back(&mixed);
            mixed.restart(2, New);
            mixed.make_leader(2);
            wait_for_version(6);
            let table = mixed.status_table();
            assert!(table.contains("cluster version 6; 7 waits for n3 "), "{table}");
            mixed.restart(3, New);
            wait_for_version(7);
            mixed.restart_from_snapshot(1, New, 3);
        });
    });
    observed.check();
    for key in &load.keys {
        let values = MEMBERS.map(|id| cluster.client(id).retry(&format!("GETV {key}")));
        assert!(values.iter().all(|it| *it == values[0]), "{key}: {values:?}");
    }
    let counts = MEMBERS.map(|id| cluster.client(id).retry("HGET hash n"));
    assert!(counts.iter().all(|it| *it == counts[0] && it.ends_with("000")), "{counts:?}");

    mixed.stop(2);
    let output = output_within(mixed.command("serve", 2, Old), TIMEOUT);
    assert_eq!(output.status.code(), Some(4), "{}", text(&output));
    assert!(text(&output).contains("has directory format 8"), "{}", text(&output));
}
