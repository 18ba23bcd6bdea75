//! The list of problems: every view shows it, and a problem ends when its advice is followed.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Cluster, Connection, json, run, says, wait_for};

const TIMEOUT: Duration = Duration::from_secs(30);

fn find(cluster: &Cluster, id: usize, kind: &str) -> Option<Value> {
    let line = format!("status --json --config cluster.toml {}", cluster.address(id));
    let status = json(cluster, &line, 0);
    status["problems"].as_array().expect("a list").iter().find(|it| it["kind"] == kind).cloned()
}

pub fn wait_for_problem(cluster: &Cluster, id: usize, kind: &str) -> Value {
    wait_for(&format!("server {id} reports {kind}"), TIMEOUT, || find(cluster, id, kind))
}

pub fn wait_for_end(cluster: &Cluster, id: usize, kind: &str) {
    wait_for(&format!("{kind} ends"), TIMEOUT, || find(cluster, id, kind).is_none().then_some(()));
}

/// The first command in the advice.
pub fn advised_command(problem: &Value) -> &str {
    problem["advice"].as_str().and_then(|it| it.split('`').nth(1)).expect("a command")
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_view_shows_a_full_store_until_keys_are_deleted() {
    let cluster = &Cluster::prepare_open(1);
    cluster.enable_http();
    cluster.limit("store_bytes = 1048576");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call("SETRANGE big 900000 x"), ":900001");
    wait_for_problem(cluster, 1, "memory-low");
    let set = |number| client.call(&format!("SET key{number} {}", "x".repeat(10_000)));
    assert!((0..100).map(set).any(|reply| reply.starts_with("-NOSPACE")));

    // The flag in STATUS is a little ahead of the list.
    cluster.wait_for_log(1, "problem memory-full: ");
    let problem = wait_for_problem(cluster, 1, "memory-full");
    let http = |path| cluster.http_get(1, path).expect("a response").body;
    let views = [
        cluster.log_text(1),
        client.request("STATUS").concat(),
        client.request("WHY").concat(),
        run(cluster, "status", 0),
        http("/status"),
    ];
    for text in ["what", "advice"].map(|field| problem[field].as_str().expect("text")) {
        views.iter().for_each(|view| assert!(view.contains(text), "no {text:?} in {view}"));
    }
    let dashboard = cluster.api(1).get("/api/cluster");
    assert_eq!(dashboard["servers"][0]["report"]["problems"][0], problem);
    let series = "problems{kind=\"memory-full\",severity=\"error\"}";
    assert_eq!(cluster.metrics(1).get(series), 1.0);

    assert_eq!(client.call("DEL big"), ":1");
    cluster.wait_for_log(1, "problem memory-full has ended");
    assert!(!cluster.metrics(1).0.contains_key(series));
    assert_eq!(cluster.log_text(1).matches("problem memory-full").count(), 2);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_frozen_follower_is_silent_for_the_leader_and_for_the_other_follower() {
    let cluster = &Cluster::prepare(3);
    cluster.enable_http();
    cluster.set("raft", "election_ms = [1500, 2000]");
    cluster.start_all();
    let leader = cluster.leader();
    let frozen = cluster.follower();
    let other = 6 - leader - frozen;
    let series = format!("peer_round_trip_seconds{{peer=\"{frozen}\"}}");
    cluster.wait_for_metrics(other, "a pong", |it| it.0.contains_key(&series));
    let is_down = || cluster.client(other).retry("SENTINEL REPLICAS mymaster").contains("s_down");
    cluster.pause(frozen);
    for id in [leader, other] {
        assert_eq!(wait_for_problem(cluster, id, "peer-silent")["peer"], frozen);
    }
    assert!(is_down());
    cluster.resume(frozen);
    [leader, other].into_iter().for_each(|id| wait_for_end(cluster, id, "peer-silent"));
    wait_for("the replica is up", TIMEOUT, || (!is_down()).then_some(()));
    assert!(!cluster.log_text(frozen).contains("peer-silent"), "it blames the others");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn status_names_an_expensive_script_and_a_slow_or_hung_disk() {
    let cluster = &Cluster::prepare(1);
    cluster.set("teaching", "faults = true");
    // The budget counts steps. A fast processor must also need more than 100 ms for them.
    cluster.limit("entry_time_ms = 1000");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(1));
    let problem = wait_for("slow entries", TIMEOUT, || {
        assert!(client.call("EVAL \"while true do end\" 0").starts_with('-'));
        find(cluster, 1, "slow-entries")
    });
    assert!(client.request(advised_command(&problem)).concat().contains("while true"));

    client.request("FAULT DISK 10000");
    client.send("SET a 1\n");
    wait_for("the disk hangs", TIMEOUT, || {
        let text = run(cluster, "status", 0);
        text.contains("SLOW DISK (warning): a write to the journal has been running").then_some(())
    });
    cluster.client(1).retry("FAULT DISK 0");
    assert_eq!(client.line(), "+OK");
    wait_for("the write is counted", TIMEOUT, || {
        find(cluster, 1, "slow-disk").filter(|it| it["what"].to_string().contains("has taken over"))
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_advice_about_connections_and_authentication_works() {
    let cluster = &Cluster::prepare(1);
    cluster.enable_password("");
    cluster.limit("connections = 20");
    cluster.start_all();
    cluster.wait_for_first_password();
    let mut client = Connection::open(&cluster.address(1));
    let leaked: Vec<_> = (0..16).map(|_| Connection::open(&cluster.address(1))).collect();
    cluster.wait_for_log(1, "problem many-connections");
    let problem = wait_for_problem(cluster, 1, "many-connections");
    assert!(client.request(advised_command(&problem)).concat().matches("id=").count() > 16);
    drop(leaked);

    assert_eq!(client.call("ACL SETUSER default nopass"), "+OK");
    let problem = wait_for_problem(cluster, 1, "authentication-off");
    let password = std::fs::read_to_string(cluster.password_file()).expect("the password");
    let command = advised_command(&problem).replace("PASSWORD", password.trim());
    assert_eq!(client.call(&command), "+OK");
    wait_for_end(cluster, 1, "authentication-off");
}

#[test]
fn a_certificate_from_another_host_is_a_problem_until_it_is_renewed() {
    let cluster = &Cluster::prepare_open(1);
    cluster.replace_section("tls", Some("clients = \"optional\""));
    let _none_yet = std::fs::remove_dir_all(cluster.path().join("tls"));
    run(cluster, "certs", 0);
    let text = std::fs::read_to_string(cluster.config());
    let address = cluster.address(1);
    let moved = text.expect("a file").replace(&address, "new-host.invalid:7001");
    std::fs::write(cluster.config(), moved).expect("a writable file");
    cluster.init(1);
    let mut serve = cluster.command("serve", 1, &cluster.data(1));
    serve.args(["--client-listen", &address]);
    cluster.spawn(1, serve);
    let advice = "certs --renew --id 1 --host new-host.invalid";
    cluster.wait_for_log(1, advice);
    run(cluster, advice, 0);
    cluster.wait_for_log(1, "problem certificate-name has ended");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_advice_about_certificates_works() {
    let cluster = &Cluster::prepare_open(1);
    cluster.replace_section("tls", Some("peers = \"optional\"\nclients = \"optional\""));
    let _none_yet = std::fs::remove_dir_all(cluster.path().join("tls"));
    run(cluster, "certs --days 5", 0);
    cluster.init(1);
    cluster.serve(1);
    run(cluster, "status --wait-ready 30", 0);
    let problem = wait_for_problem(cluster, 1, "certificate-expiry");
    std::fs::write(cluster.key_file(1), "no key").expect("a writable file");
    wait_for_problem(cluster, 1, "certificate-files");
    run(cluster, advised_command(&problem).trim_start_matches("raft-server "), 0);
    wait_for_end(cluster, 1, "certificate-expiry");
    wait_for_end(cluster, 1, "certificate-files");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn wait_ready_passes_after_each_restart_that_turns_tls_on() {
    let cluster = &Cluster::prepare_open(2);
    cluster.start_all();
    let optional = "peers = \"optional\"\nclients = \"optional\"";
    for settings in [optional, ""] {
        cluster.enable_tls(settings);
        if settings == optional {
            says(cluster, "backup --to plain.snap", 1, "does that port use TLS?");
        }
        for id in 1..=2 {
            if settings == optional {
                let insisting =
                    format!("status --tls --config cluster.toml {}", cluster.address(id));
                says(cluster, &insisting, 1, "does that port use TLS?");
            }
            cluster.signal(id, Signal::TERM);
            assert!(cluster.wait_exit(id, TIMEOUT).success());
            cluster.serve(id);
            run(cluster, "status --wait-ready 30", 0);
        }
    }
}
