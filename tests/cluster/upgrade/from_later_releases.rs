//! Rolling upgrades from the releases with cluster versions 6 and 7.

use std::process::Command;
use std::thread;

use super::mixed::Build::{New, Old};
use super::mixed::{MEMBERS, MixedCluster, TIMEOUT};
use crate::support::{BINARY, Load, StopOnDrop, output_within, text};

/// Its result is stored, so the servers' states differ if they run it by different rules.
const SCRIPT: &str =
    r#"EVAL "for i = 1, 1000 do redis.call('HINCRBY', KEYS[1], 'n', 1) end return 1" 1 hash"#;

#[test]
#[ignore = "needs the released binary in RAFT_TEST_VERSION_6_BINARY; .ci/soak upgrade builds it"]
fn a_loaded_cluster_at_version_6_is_upgraded_server_by_server() {
    upgrade_under_load_from(6);
}

#[test]
#[ignore = "needs the released binary in RAFT_TEST_VERSION_7_BINARY; .ci/soak upgrade builds it"]
fn a_loaded_cluster_at_version_7_is_upgraded_server_by_server() {
    upgrade_under_load_from(7);
}

fn upgrade_under_load_from(old: u64) {
    let variable = format!("RAFT_TEST_VERSION_{old}_BINARY");
    let old_binary = std::env::var_os(&variable).unwrap_or_else(|| panic!("{variable} is not set"));
    let mixed = MixedCluster::start(old_binary.into());
    let (cluster, counter, addresses) = (&mixed.cluster, &mixed.counter, mixed.member_addresses());
    let wait_for_version = |version| {
        mixed.wait_until(&format!("cluster version {version}"), &MEMBERS, || {
            MEMBERS.iter().all(|id| mixed.number(*id, "cluster_version") == version)
        });
        for id in MEMBERS {
            assert_eq!(cluster.client(id).retry(SCRIPT), ":1");
        }
    };
    wait_for_version(old);

    let load = Load::mixed(&addresses);
    let observed = load.run(|| {
        thread::scope(|scope| {
            let _stopper = StopOnDrop(&counter.stop);
            scope.spawn(|| counter.count(addresses.clone()));
            scope.spawn(|| counter.follow(&addresses));
            super::snapshots_pass_between_the_builds(&mixed, || wait_for_version(old));
            super::a_server_is_rolled_back(&mixed);
            mixed.restart(2, New);
            mixed.make_leader(2);
            wait_for_version(old);
            let table = mixed.status_table();
            assert!(table.contains(&format!("cluster version {old}; 8 waits for n3 ")), "{table}");
            mixed.restart(3, New);
            wait_for_version(8);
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
    assert!(text(&output).contains("has directory format 9"), "{}", text(&output));
}

#[test]
#[ignore = "needs the released binary in RAFT_TEST_VERSION_7_BINARY; .ci/soak upgrade builds it"]
fn the_previous_release_accepts_a_generated_configuration() {
    let old_binary = std::env::var_os("RAFT_TEST_VERSION_7_BINARY").expect("the variable is set");
    let script = r#"for options in '' '--secure --hosts a,b,c --backups /mnt/backups'; do
            "$0" generate config $options | "$1" serve --check-config --config -
        done
        "$0" generate kubernetes --secure | sed -n '/cluster.toml: |$/,/^---/s/^    //p' |
            "$1" serve --check-config --config -"#;
    let mut shell = Command::new("sh");
    shell.args(["-ec", script, BINARY]).arg(old_binary);
    let output = output_within(shell, TIMEOUT);
    assert!(output.status.success(), "{}", text(&output));
}
