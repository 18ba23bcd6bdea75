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
#[ignore = "keeps three servers busy for many seconds"]
fn endless_scripts_are_undone_and_cost_no_election() {
    let cluster = Cluster::start(3);
    let (leader, follower) = (cluster.leader(), cluster.follower());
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
#[ignore = "keeps a server busy for ten seconds"]
fn slow_scripts_cause_a_snapshot() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    wait_for("a snapshot of the short log", Duration::from_secs(60), || {
        client.call("EVAL \"for i = 1, 5e6 do end\" 0");
        cluster.status(1).filter(|status| status.snapshot > 0)
    });
}
