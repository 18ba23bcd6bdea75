//! Commands and EXPLAIN over HTTP.

use std::thread;

use serde_json::{Value, json};

use super::api::json_of;
use crate::support::{Cluster, LEADER_TIMEOUT, wait_for};

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_console_gets_the_replies_of_the_client_port() {
    let cluster = Cluster::prepare(1);
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let api = cluster.api(1);
    assert_eq!(api.text(r#"SET "\xff" "a\n\x80""#), "OK");
    let binary = json!({ "type": "text", "text": r#""a\n\x80""# });
    let expected = json!({ "type": "array", "items": [binary, { "type": "nil" }] });
    assert_eq!(api.command(r#"MGET "\xff" missing"#), expected);
    assert!(api.text("SET \"a").contains("quote"));
    assert!(api.text("GET / HTTP/1.1").starts_with("This port speaks lines"));

    let script = "WATCH n\r\n\n# a comment\nMULTI\nINCR n\nPREFIX none\nEXEC";
    let result = json_of(&api.post("/api/command", script));
    assert_eq!(result["replies"].as_array().map(Vec::len), Some(5), "{result}");
    assert_eq!(result["reply"]["items"][0], json!({ "type": "integer", "text": "1" }));
    assert!(result["elapsed_us"].as_u64() > Some(0));

    for lasting in ["FEED a", "subscribe a", "MULTI", "WATCH a", "AUTH a b", "HELLO 3", "QUIT"] {
        let explanation = api.text(&format!("INCR n\n{lasting}"));
        assert!(explanation.starts_with("ERR") && explanation.contains("console"), "{explanation}");
    }
    assert!(api.text(&"INCR n\n".repeat(1001)).contains("1000 commands"));
    assert_eq!(api.text("GET n"), "1", "a refused script was executed");

    let value = "x".repeat(1 << 20);
    assert_eq!(api.text(&format!("SET big {value}")), "OK");
    assert_eq!(api.text("GET big"), value);
    let response = api.post("/api/command", "MGET big big big\nGET big\nINCR n");
    let replies = &json_of(&response)["replies"];
    assert!(response.body.len() < 2_200_000, "{} bytes", response.body.len());
    assert_eq!((&replies[0]["omitted"], &replies[2]["text"]), (&json!(1), &json!("2")));
    assert!(replies[1]["omitted"].as_u64() > Some(1_000_000));

    // Waiting commands are bounded, and keep out neither the picture nor the end of their wait.
    api.command("FAULT PAUSE");
    for path in ["/metrics", "/status"] {
        let response = cluster.http_get(1, path).expect("a scrape does not wait for a RESUME");
        assert!(response.status == 503 && response.body.contains("paused"), "{response:?}");
    }
    let send = || {
        let api = api.clone();
        thread::spawn(move || api.post("/api/command", "GET n"))
    };
    let mut waiting = Vec::from_iter((0..32).map(|_| send()));
    wait_for("a refusal", LEADER_TIMEOUT, || {
        let is_refused = waiting.iter().any(thread::JoinHandle::is_finished);
        waiting.push(send());
        is_refused.then_some(())
    });
    api.get("/api/cluster");
    wait_for("the end of the pause", LEADER_TIMEOUT, || {
        (api.post("/api/command", "FAULT RESUME").status == 200).then_some(())
    });
    let statuses =
        Vec::from_iter(waiting.into_iter().map(|it| it.join().expect("a response").status));
    assert!(statuses.contains(&200) && statuses.contains(&503), "{statuses:?}");
}

fn labels(diagram: &Value) -> String {
    let steps = diagram["steps"].as_array().expect("steps");
    Vec::from_iter(steps.iter().filter_map(|step| step["label"].as_str())).join(", ")
}

/// The time that the step with this label shows at a server.
fn time_us(diagram: &Value, label: &str, server: usize) -> Option<u64> {
    let step = diagram["steps"].as_array()?.iter().find(|step| step["label"] == label)?;
    step["times"].as_array()?.iter().find(|it| it["participant"] == server)?["duration_us"].as_u64()
}

#[test]
fn explain_shows_the_path_with_the_times_of_earlier_requests() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let explain = |id, line| json_of(&cluster.api(id).post("/api/explain", line))["diagram"].take();
    let api = cluster.api(1);
    assert!(explain(1, "SET a").is_null() && explain(1, "PING\nSET a 1").is_null());
    assert_eq!(labels(&explain(1, "explain GET a STALE")), "GET, execute, reply");
    assert_eq!(time_us(&explain(1, "SET a 1"), "reply", 1), None, "there has been no SET");
    wait_for("a read", LEADER_TIMEOUT, || (api.command("GET a")["type"] == "nil").then_some(()));

    // A busy machine may cause elections, so each attempt finds the leader anew.
    wait_for("a diagram in which one follower's disk is slow", LEADER_TIMEOUT, || {
        let leader = cluster.leader();
        let slow = leader % 3 + 1;
        let fast = (leader + 1) % 3 + 1;
        cluster.api(slow).command("FAULT DISK 60");
        for id in [leader, fast] {
            cluster.api(id).command("FAULT DISK 0");
        }
        cluster.api(slow).command("SET b 1");
        let write = explain(slow, "SET a 1");
        let read = explain(leader, "GET a");
        let is_slow = |label| time_us(&write, label, slow) >= Some(60_000);
        let is_expected = labels(&write)
            == "SET, forward, append, AppendEntries, fsync, stored, commit, commit index, apply, \
                reply"
            && labels(&read) == "GET, read index, heartbeat, ack, confirm, execute, reply"
            && is_slow("fsync")
            && is_slow("stored")
            && time_us(&write, "fsync", fast).is_some_and(|us| us < 60_000)
            && time_us(&write, "commit", leader).is_some()
            && time_us(&write, "reply", slow).is_some()
            && time_us(&read, "execute", leader).is_some();
        is_expected.then_some(())
    });

    [2, 3].into_iter().for_each(|id| cluster.kill(id));
    wait_for("a diagram without a leader", LEADER_TIMEOUT, || {
        (labels(&explain(1, "SET a 1")) == "SET, wait, NOLEADER").then_some(())
    });
}
