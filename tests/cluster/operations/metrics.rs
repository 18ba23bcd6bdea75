//! What `/metrics` and `/readyz` say about requests, and about a cluster in trouble.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::{
    Access, Cluster, Connection, Driver, LEADER_TIMEOUT, Metrics, http_get, retry_if_slow, wait_for,
};

#[test]
fn every_request_is_counted_once_under_its_command_and_outcome() {
    let cluster = Cluster::prepare(1);
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let pipeline = "SET a x\n".repeat(30)
        + &"GET a\n".repeat(20)
        + "INCR a\nGET\nNOSUCH\nnor\"this\"\nCONFIG GET save\nMULTI\nSET b 1\nEXEC\nECHO end\n";
    let expected = [
        ("set", "ok", 31.0),
        ("get", "ok", 20.0),
        ("get", "error", 1.0),
        ("incr", "error", 1.0),
        ("unknown", "error", 2.0),
        ("config|get", "ok", 1.0),
        ("exec", "ok", 1.0),
        ("echo", "ok", 1.0),
    ];
    for (driver, times) in [(Driver::Blocking, 1.0), (Driver::Polling, 2.0)] {
        let _idle = driver.select(&cluster);
        let mut client = Connection::open(&cluster.address(1));
        client.send(&pipeline);
        assert!((0..100).any(|_| client.line() == "+end"));
        let metrics = cluster.metrics(1);
        for (command, outcome, count) in expected {
            assert_eq!(metrics.requests(command, outcome), times * count, "{command} {outcome}");
        }
        assert_eq!(metrics.get("request_duration_seconds_count{command=\"get\"}"), times * 21.0);
        assert_eq!(metrics.get("keys"), 2.0);
    }

    let mut client = Connection::open(&cluster.address(1));
    client.request("FAULT DISK 100");
    let before = cluster.metrics(1);
    assert_eq!(client.call("SET a 1"), "+OK");
    let after = cluster.metrics(1);
    for sum in [
        "request_duration_seconds_sum{command=\"set\"}",
        "fsync_duration_seconds_sum",
        "commit_duration_seconds_sum",
    ] {
        assert!(after.get(sum) - before.get(sum) >= 0.099, "{sum}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn readiness_and_metrics_follow_a_cluster_through_failures() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.enable_tls("");
    // Only a database with keys or a limit has metrics.
    cluster.limit("request_deadline_ms = 1000\ndatabase_bytes = { 1 = '1MiB' }");
    cluster.set("backup", "directory = \"backups-{id}\"");
    cluster.start_all();
    (1..=3).for_each(|id| drop(cluster.wait_for_probe(id, "/readyz", 200)));
    let old = cluster.leader();
    // A round trip has no series until the first ping has been answered.
    let healthy = cluster.wait_for_metrics(old, "all are up and have answered a ping", |metrics| {
        let round_trips = metrics.0.keys().filter(|series| series.starts_with("peer_round_trip_"));
        metrics.get("voters_up") == 3.0 && round_trips.count() == 2
    });
    assert_eq!(healthy.get("role{role=\"leader\"}"), 1.0);
    assert!(healthy.get("disk_used_bytes") > 0.0 && healthy.get("elections_total") > 0.0);
    if cfg!(target_os = "linux") {
        assert_documented(&healthy); // other systems lack some metrics of the process
    }

    cluster.kill(old);
    let leader = cluster.leader();
    let follower = 6 - old - leader;
    let peer = format!("peer_lag_entries{{peer=\"{old}\"}}");
    let at_risk = cluster.wait_for_metrics(leader, "a lag", |it| it.get(&peer) > 0.0);
    assert_eq!([at_risk.get("voters_up"), at_risk.get("voters")], [2.0, 3.0]);
    assert!(at_risk.get("leader_changes_total") >= 2.0);

    let mut client = Connection::open(&cluster.address(leader));
    cluster.pause(follower);
    client.send("SET a 1\n");
    assert!(cluster.wait_for_probe(leader, "/readyz", 503).starts_with("no leader: "));
    let outcome = if client.line().starts_with("-UNKNOWN") { "unknown" } else { "refused" };
    assert!(client.call("RAFT STEPDOWN").starts_with('-'));
    let cut_off = cluster.metrics(leader);
    assert_eq!(cut_off.requests("set", outcome), 1.0);
    assert_eq!(cut_off.requests("raft|stepdown", "refused"), 1.0);
    assert_eq!([cut_off.get("ready"), cut_off.get("has_leader")], [0.0, 0.0]);

    cluster.resume(follower);
    cluster.serve(old);
    cluster.wait_for_probe(old, "/readyz", 200);
    let (leader, removed) = wait_for("a follower is removed", LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        let removed = leader % 3 + 1;
        let reply =
            Connection::open(&cluster.address(leader)).call(&format!("RAFT REMOVE {removed}"));
        reply.starts_with('+').then_some((leader, removed))
    });
    wait_for("the removed server says so", LEADER_TIMEOUT, || {
        cluster.wait_for_probe(removed, "/readyz", 503).starts_with("not a member: ").then_some(())
    });
    let label = format!("peer=\"{removed}\"");
    cluster.wait_for_metrics(leader, "its series are gone", |metrics| {
        !metrics.0.keys().any(|series| series.contains(&label))
    });
}

#[test]
#[ignore = "speed: limits the time of an election"]
fn the_followers_of_a_frozen_leader_stay_ready() {
    retry_if_slow(|| {
        let cluster = Cluster::prepare(3);
        cluster.enable_http();
        cluster.start_all();
        (1..=3).for_each(|id| drop(cluster.wait_for_probe(id, "/readyz", 200)));
        let leader = cluster.leader();
        let start = Instant::now();
        cluster.pause(leader);
        while start.elapsed() < Duration::from_secs(2) {
            for id in (1..=3).filter(|id| *id != leader) {
                let response = http_get(&cluster.http_address(id), "/readyz", &Access::default());
                let response = response.expect("a response");
                if response.status != 200 {
                    return Err(response.body);
                }
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    });
}

/// The manual's table lists exactly these metrics, and no page or alert names another.
fn assert_documented(metrics: &Metrics) {
    let family = |series: &str| {
        let name = series.split('{').next().unwrap_or_default();
        let histogram = ["_bucket", "_sum", "_count"].iter().find_map(|it| name.strip_suffix(it));
        histogram.unwrap_or(name).to_owned()
    };
    let mut exported: BTreeSet<String> = metrics.0.keys().map(|series| family(series)).collect();
    exported.insert("problems".to_owned()); // it has a series only while there is a problem
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let page = fs::read_to_string(source.join("docs/operate/monitoring.md")).expect("the page");
    let table = page.lines().skip_while(|line| *line != "| Name | Meaning |");
    let cells = table.map_while(|row| row.split('|').nth(1));
    let listed = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(family);
    assert_eq!(listed.collect::<BTreeSet<_>>(), exported);

    let groups = ["learn", "use", "operate", "internals"].map(|it| source.join("docs").join(it));
    let pages = groups.iter().flat_map(|group| fs::read_dir(group).expect("the manual"));
    let pages = pages.map(|entry| entry.expect("a directory entry").path());
    let pages = pages.filter(|it| it.is_file() && it.extension().is_none_or(|it| it != "png"));
    for file in pages.chain([source.join("cli/generate/alerts.yml")]) {
        for rest in fs::read_to_string(&file).expect("text").split("raft_server_").skip(1) {
            let name = rest.split(|it: char| !it.is_ascii_lowercase() && it != '_').next();
            let name = family(name.unwrap_or_default());
            assert!(name.is_empty() || exported.contains(&name), "{}: {name}", file.display());
        }
    }
}
