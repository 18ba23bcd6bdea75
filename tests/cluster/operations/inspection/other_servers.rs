//! What one server reports about the clients of the others.

use super::clients::assert_closed;
use super::expect;
use crate::support::{Cluster, Connection, LEADER_TIMEOUT, REPLY_TIMEOUT, wait_for};

fn named(cluster: &Cluster, server: usize, name: &str) -> (Connection, i64) {
    let mut connection = Connection::open(&cluster.address(server));
    assert_eq!(connection.call(&format!("CLIENT SETNAME {name}")), "+OK");
    let id = connection.integer("CLIENT ID");
    (connection, id)
}

/// Waits until exactly `count` lines of CLIENT LIST contain `text`.
fn wait_until_listed(admin: &mut Connection, options: &str, text: &str, count: usize) {
    wait_for(&format!("{count} clients with {text}"), REPLY_TIMEOUT, || {
        let list = admin.request(&format!("CLIENT LIST {options}"));
        (list.iter().filter(|line| line.contains(text)).count() == count).then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn any_server_lists_unblocks_and_kills_a_client() {
    let cluster = Cluster::start(3);
    let mut workers = [1, 2, 3].map(|server| named(&cluster, server, "worker"));
    for (worker, _) in &mut workers {
        wait_until_listed(worker, "", "name=worker", 3);
    }
    let [(admin, _), (second, id), (third, _)] = &mut workers;
    second.send("BLPOP jobs 0\n");
    wait_until_listed(admin, &format!("ID {id}"), " flags=b ", 1);
    let unused: String = (1000..3000).map(|number| format!(" {number}002")).collect();
    wait_until_listed(admin, &format!("ID {id}{unused}"), "name=", 1);
    expect(admin, &[("CLIENT LIST TYPE pubsub", "*0")]);
    wait_for("the wait is ended", REPLY_TIMEOUT, || {
        (admin.call(&format!("CLIENT UNBLOCK {id} ERROR")) == ":1").then_some(())
    });
    assert!(second.line().starts_with("-UNBLOCKED"));

    admin.integer("CLIENT KILL TYPE normal");
    expect(admin, &[(&format!("CLIENT KILL ID {id} TYPE pubsub"), ":0")]);
    assert_eq!([second.call("PING"), third.call("PING")], ["+PONG"; 2]);
    let address = third.socket().local_addr().expect("an address");
    expect(
        admin,
        &[(&format!("CLIENT KILL ID {id}"), ":1"), (&format!("CLIENT KILL {address}"), "+OK")],
    );
    assert_closed(second);
    assert_closed(third);

    // These fill more than one page.
    cluster.kill(2);
    cluster.serve(2);
    cluster.wait_until_settled();
    let name = "x".repeat(256);
    let later: Vec<_> = (0..600).map(|_| named(&cluster, 2, &name)).collect();
    assert!(later[0].1 > *id + 1_000_000, "a restarted server gives out new ids");
    wait_until_listed(admin, "", &name, later.len());
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_list_leaves_out_a_server_that_is_frozen_or_dead() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let asked = cluster.follower();
    let failing = 6 - leader - asked;
    let mut workers = [asked, leader, failing].map(|server| named(&cluster, server, "worker"));
    let admin = &mut workers[0].0;
    wait_until_listed(admin, "", "name=worker", 3);
    cluster.pause(failing);
    wait_until_listed(admin, "", "name=worker", 2);
    cluster.resume(failing);
    wait_until_listed(admin, "", "name=worker", 3);
    cluster.kill(failing);
    wait_until_listed(admin, "", "name=worker", 2);
}

#[test]
fn in_cluster_mode_the_answers_of_all_servers_add_up() {
    let cluster = Cluster::prepare(3);
    cluster.set("redis", "cluster_mode = true");
    cluster.start_all();
    let _subscribers = [1, 2, 3].map(|server| {
        let (mut subscriber, _) = named(&cluster, server, "worker");
        for command in ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"] {
            expect(&mut subscriber, &[(&format!("{command} news"), "*3")]);
        }
        subscriber
    });
    for server in 1..=3 {
        let client = &mut Connection::open(&cluster.address(server));
        wait_until_listed(client, "", "name=worker", 1);
        expect(client, &[("PUBSUB CHANNELS", "*1 +news"), ("PUBLISH news x", ":6")]);
        wait_for("only the master counts", LEADER_TIMEOUT, || {
            let counts = ["NUMSUB news", "SHARDNUMSUB news", "NUMPAT"]
                .map(|it| client.request(&format!("PUBSUB {it}")).pop().expect("a reply"));
            let expected = if server == cluster.leader() { [":3", ":3", ":1"] } else { [":0"; 3] };
            (counts == expected).then_some(())
        });
    }
}
