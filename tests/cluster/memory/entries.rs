//! One request cannot kill small servers, whose memory the kernel limits with `ulimit -d`.

use std::time::Duration;

use crate::support::{Cluster, Connection, finish, text, tool, wait_for};

/// Far more than an unoptimized server needs for one entry.
const TIMEOUT: Duration = Duration::from_secs(300);

fn serve_with_mib(cluster: &Cluster, id: usize, mib: u64) {
    cluster.serve_after(id, &format!("ulimit -c 0 -d {}", mib << 10));
}

fn wait_for_budget(cluster: &Cluster, id: usize, mib: u64) {
    let expected = format!("+entry_memory_bytes: {}", mib << 20);
    wait_for(&expected, TIMEOUT, || {
        cluster.status(id)?;
        Connection::open(&cluster.address(id)).request("STATUS").contains(&expected).then_some(())
    });
}

#[test]
fn the_budget_follows_the_smallest_server_and_is_part_of_a_snapshot() {
    let cluster = Cluster::prepare(3);
    cluster.limit("entry_time_ms = 700");
    (1..=3).for_each(|id| cluster.init(id));
    // An entry gets a quarter of what is left after 64 MiB for stacks.
    (1..).zip([512, 512, 320]).for_each(|(id, mib)| serve_with_mib(&cluster, id, mib));
    wait_for_budget(&cluster, 1, 64);
    let status = text(&finish(&mut tool(&["status", &cluster.address(1)])));
    assert!(status.contains("700 ms and 64 MiB; the memory is limited by n3\n"), "{status}");
    let mut client = Connection::open(&cluster.address(1));
    assert!(client.request("INFO raft").concat().contains("raft_entry_memory_bytes:67108864"));
    assert!(client.request("CONFIG GET entry-time-ms").concat().contains("700"));

    client.call("RAFT SNAPSHOT");
    wait_for("a snapshot", TIMEOUT, || cluster.status(1).filter(|it| it.snapshot > 0));
    (1..=3).for_each(|id| cluster.kill(id));
    serve_with_mib(&cluster, 1, 512);
    wait_for_budget(&cluster, 1, 64); // without a leader, it has applied only the snapshot
    serve_with_mib(&cluster, 3, 448);
    wait_for_budget(&cluster, 1, 96);
}

/// Each would take far more than 256 MiB.
const RUNAWAY_SCRIPTS: [&str; 6] = [
    "local s = 'x' while true do s = s .. s end",
    "local s, t = ('x'):rep(2^20), {} for i = 1, 1e9 do t[i] = s .. i end",
    "return ('x'):rep(2^29)",
    "local s, t = ('x'):rep(2^20), {} for i = 1, 500 do t[i] = s end return t",
    "local s, t = ('x'):rep(2^20), {} for i = 1, 500 do t[i] = s end return cjson.encode(t)",
    "local s = ('x'):rep(2^20) for i = 1, 1e9 do redis.call('RPUSH', 'list', s) end",
];

/// Sends a pipeline, and checks that its last request is stopped on every server.
fn assert_stopped(cluster: &Cluster, requests: &[String]) {
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    client.socket().set_read_timeout(Some(TIMEOUT)).expect("a socket");
    client.send(&(requests.join("\n") + "\n"));
    let replies: Vec<_> = requests.iter().map(|_| client.reply().swap_remove(0)).collect();
    let reply = replies.last().expect("a request");
    assert!(reply.starts_with("-TOOBIG"), "{:?}: {reply:.200}", requests.last());
    assert_all_serve(cluster);
}

fn assert_all_serve(cluster: &Cluster) {
    for id in 1..=3 {
        let mut client = Connection::open(&cluster.address(id));
        client.socket().set_read_timeout(Some(TIMEOUT)).expect("a socket");
        assert_eq!(client.call("DBSIZE"), ":1", "server {id}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn small_servers_survive_runaway_scripts_and_large_commands_and_their_replay() {
    let cluster = Cluster::prepare(3);
    cluster.limit("request_deadline_ms = '5m'\nentry_time_ms = 1000");
    cluster.set("raft", "election_ms = [3000, 4000]");
    (1..=3).for_each(|id| cluster.init(id));
    (1..=3).for_each(|id| serve_with_mib(&cluster, id, 256));
    cluster.wait_until_settled();
    let member = "m".repeat(1 << 20);
    assert_eq!(cluster.client(1).retry(&format!("SADD set {member}")), ":1");

    for script in RUNAWAY_SCRIPTS {
        assert_stopped(&cluster, &[format!("EVAL \"{script}\" 0")]);
    }
    let commands: [fn(usize) -> String; 4] = [
        |number| format!("SETRANGE {number} 8000000 x"),
        |number| format!("SETBIT {number} 64000000 1"),
        |number| format!("SUNIONSTORE {number} set"),
        |_| "SRANDMEMBER set -8".to_owned(),
    ];
    for command in commands {
        let queued = (0..300).map(command);
        let requests = ["MULTI".to_owned()].into_iter().chain(queued).chain(["EXEC".to_owned()]);
        assert_stopped(&cluster, &requests.collect::<Vec<_>>());
    }

    (1..=3).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| serve_with_mib(&cluster, id, 256));
    cluster.wait_until_settled();
    assert_all_serve(&cluster);
}
