//! Scripts that run into their limits keep the applier busy, and nothing else.

use std::time::Duration;

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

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

    for script in ENDLESS {
        for client in [&mut one, &mut other] {
            client.socket().set_read_timeout(Some(Duration::from_secs(120))).expect("a socket");
            let reply = client.call(&format!("EVAL \"redis.call('SET', 'k', 1) {script}\" 0"));
            // On a slow machine, the request's deadline can pass first.
            let is_stopped = reply.starts_with("-TOOBIG") || reply.starts_with("-UNKNOWN");
            assert!(is_stopped, "{script}: {reply}");
            let commit = cluster.status(leader).expect("the leader's status").commit;
            wait_for("every server has applied the script", Duration::from_secs(120), || {
                let has_applied = |id| cluster.status(id).is_some_and(|it| it.applied >= commit);
                (1..=3).all(has_applied).then_some(())
            });
        }
    }
    assert_eq!(terms(), terms_before);
    for id in 1..=3 {
        assert_eq!(cluster.client(id).retry("GET k"), "_");
    }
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
