//! Scripts that run into their limits keep the applier busy, and nothing else.

use std::time::Duration;

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

/// Far more than an unoptimized server needs for one script.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(300);

const ENDLESS: [&str; 5] = [
    "while true do end",
    "local function f() pcall(f) end while true do f() end",
    "local s = 'x' while true do s = s .. s end",
    "local t = {} while true do t = { t } end",
    "return ('a'):rep(100):find(('a*'):rep(30) .. 'b')",
];

#[test]
fn a_stopped_script_names_its_limit_and_is_logged_and_counted() {
    let cluster = Cluster::prepare(1);
    cluster.limit("entry_time_ms = 20");
    cluster.enable_http();
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    wait_for("the budget is in force", REPLY_TIMEOUT, || {
        let reply = client.call("EVAL \"for i = 1, 3e6 do end\" 0");
        reply.contains("more than 20 ms").then_some(())
    });
    assert_eq!(client.call("ACL SETUSER worker on nopass ~* +@all"), "+OK");
    assert_eq!(client.call("AUTH worker any"), "+OK");
    for (script, setting) in
        [("while true do end", "entry_time_ms"), ("string.rep('x', 2 ^ 30)", "entry_memory_bytes")]
    {
        let reply = client.call(&format!("EVAL \"{script}\" 0"));
        assert!(reply.starts_with("-TOOBIG") && reply.contains(setting), "{reply}");
        let digest = sha1_smol::Sha1::from(script).digest();
        let line = format!("script {digest} of user \"worker\" has reached limits.{setting}");
        cluster.wait_for_log(1, &line);
    }
    let metrics = cluster.metrics(1);
    let stopped = |reason| metrics.get(&format!("scripts_stopped_total{{reason=\"{reason}\"}}"));
    assert_eq!(["time", "memory", "reply"].map(stopped), [2.0, 1.0, 0.0]);
}

#[test]
#[ignore = "slow: keeps three servers busy for many seconds"]
fn endless_scripts_are_undone_and_cost_no_election() {
    let cluster = Cluster::prepare(3);
    cluster.limit("entry_time_ms = 1000");
    cluster.start_all();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let [mut one, mut other] = [leader, follower].map(|id| Connection::open(&cluster.address(id)));
    wait_for("the version rises", REPLY_TIMEOUT, || {
        (one.call("EVAL \"return 1\" 0") == ":1").then_some(())
    });
    let terms = || [1, 2, 3].map(|id| cluster.status(id).map(|status| status.term));
    let terms_before = terms();

    for (index, script) in ENDLESS.iter().enumerate() {
        let client = if index % 2 == 0 { &mut one } else { &mut other };
        client.socket().set_read_timeout(Some(SCRIPT_TIMEOUT)).expect("a socket");
        let reply = client.call(&format!("EVAL \"redis.call('SET', 'k', 1) {script}\" 0"));
        // On a slow machine, the request's deadline can pass first.
        assert!(reply.starts_with("-TOOBIG") || reply.starts_with("-UNKNOWN"), "{script}: {reply}");
        for id in 1..=3 {
            let mut reader = Connection::open(&cluster.address(id));
            reader.socket().set_read_timeout(Some(SCRIPT_TIMEOUT)).expect("a socket");
            let value = wait_for("the server has applied the script", SCRIPT_TIMEOUT, || {
                Some(reader.call("GET k")).filter(|reply| !reply.starts_with("-TRYAGAIN"))
            });
            assert_eq!(value, "_", "{script}");
        }
    }
    assert_eq!(terms(), terms_before);
}

#[test]
#[ignore = "slow: keeps a server busy for ten seconds"]
fn slow_scripts_cause_a_snapshot() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    wait_for("a snapshot of the short log", Duration::from_secs(60), || {
        client.call("EVAL \"for i = 1, 5e6 do end\" 0");
        cluster.status(1).filter(|status| status.snapshot > 0)
    });
}
