//! Rolling upgrades from every release after the first.

use std::process::Command;
use std::thread;

use super::mixed::Build::{New, Old};
use super::mixed::{MEMBERS, MixedCluster, TIMEOUT};
use crate::support::{BINARY, Load, Release, StopOnDrop, output_within, releases, succeed, text};

/// Its result is stored, so the servers' states differ if they run it by different rules.
const SCRIPT: &str =
    r#"EVAL "for i = 1, 1000 do redis.call('HINCRBY', KEYS[1], 'n', 1) end return 1" 1 hash"#;

const LATEST_VERSION: u64 = 10;

#[test]
#[ignore = "release: needs the released binaries"]
fn a_loaded_cluster_of_each_release_is_upgraded_server_by_server() {
    releases().into_iter().skip(1).for_each(upgrade_under_load_from);
}

fn upgrade_under_load_from(Release { name, cluster_version: old, binary }: Release) {
    println!("from release {name}");
    let mixed = MixedCluster::start(binary);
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
            let waits = format!("cluster version {old}; {LATEST_VERSION} waits for n3 ");
            assert_eq!(table.contains(&waits), old < LATEST_VERSION, "{table}");
            mixed.restart(3, New);
            wait_for_version(LATEST_VERSION);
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
    if old == LATEST_VERSION {
        mixed.serve(2, Old);
        assert_eq!(cluster.client(2).retry("HGET hash n"), counts[0], "after going back");
        return;
    }
    let output = output_within(mixed.command("serve", 2, Old), TIMEOUT);
    assert_eq!(output.status.code(), Some(4), "{}", text(&output));
    assert!(text(&output).contains("has directory format 11"), "{}", text(&output));
}

#[test]
#[ignore = "release: needs the released binaries"]
fn releases_since_cluster_version_7_accept_a_generated_configuration() {
    let script = r#"for options in '' '--secure --hosts a,b,c --backups /mnt/backups'; do
            "$0" generate config $options | "$1" serve --check-config --config -
        done
        "$0" generate kubernetes --secure | sed -n '/cluster.toml: |$/,/^---/s/^    //p' |
            "$1" serve --check-config --config -"#;
    for release in releases().into_iter().filter(|it| it.cluster_version >= 7) {
        succeed(Command::new("sh").args(["-ec", script, BINARY]).arg(release.binary));
    }
}
