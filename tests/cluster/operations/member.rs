//! `raft-server member`, `leader transfer`, and `status` and `backup` without an address, typed in
//! the directory of cluster.toml.

use std::fs;

use serde_json::Value;

use crate::support::{Cluster, Connection, LEADER_TIMEOUT, json, run, says, wait_for};

/// For example `1 voter, 1002 admitted`.
pub fn members(cluster: &Cluster) -> String {
    let list = json(cluster, "member list --json", 0);
    let members = list["members"].as_array().expect("an array").iter();
    let member = |it: &Value| format!("{} {}", it["id"], it["state"].as_str().expect("a state"));
    members.map(member).collect::<Vec<_>>().join(", ")
}

fn leader(cluster: &Cluster) -> Value {
    json(cluster, "member list --json", 0)["leader"].clone()
}

pub fn serve_with(cluster: &Cluster, id: usize, flag: &str) {
    let mut command = cluster.command("serve", id, &cluster.data(id));
    command.arg(flag);
    cluster.spawn(id, command);
}

/// Starts `running` servers. The file has `listed` ones, and the test has addresses for `count`.
pub fn start(running: usize, listed: usize, count: usize) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.list_servers(1..=running);
    (1..=running).for_each(|id| cluster.init(id));
    (1..=running).for_each(|id| cluster.serve(id));
    cluster.wait_until_settled();
    cluster.list_servers(1..=listed);
    cluster
}

pub fn addresses(cluster: &Cluster, id: usize) -> String {
    format!("--client {} --peer {}", cluster.address(id), cluster.peer_address(id))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_lost_disk_takes_one_command_and_one_start_and_the_majority_is_never_at_risk() {
    let cluster = &start(3, 3, 3);
    assert_eq!(cluster.client(1).retry("SET k v"), "+OK");
    run(cluster, "leader transfer 1", 0);
    says(cluster, "leader transfer n1", 0, "already the leader");
    says(cluster, "member replace 2", 10, "n2 is running");
    says(cluster, "member remove 7", 12, "no member 7");
    let taken = cluster.address(3).replace("127.0.0.1", "localhost");
    let line = format!("member add --client {taken} --peer {}", cluster.peer_address(2));
    says(cluster, &line, 10, "belongs to n3");

    // The leader still counts a server that was frozen a moment ago.
    cluster.pause(2);
    let servers = format!("{},{}", cluster.address(2), cluster.address(3));
    let line = format!("member remove 3 --config cluster.toml --server {servers}");
    says(cluster, &line, 10, "do not respond: n2");
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).expect("remove the directory");
    says(cluster, "member remove 1", 10, "no majority");
    says(cluster, "leader transfer 2", 10, "n2 is not responding");
    assert_eq!(members(cluster), "1 voter, 2 voter, 3 voter");

    for _ in 0..2 {
        says(cluster, "member replace 2 --no-wait", 0, "\n  raft-server serve --join --id 2\n");
        assert_eq!(members(cluster), "1 voter, 1002 admitted, 3 voter");
    }
    assert_eq!(json(cluster, "status --json", 1)[1]["member"], 1002);
    serve_with(cluster, 2, "--join");
    says(cluster, "member replace n2 --wait", 0, "n1002 is a voter");
    says(cluster, "member replace 2", 10, "n1002 is running");
    says(cluster, "member remove n2", 0, "already replaced");
    assert_eq!(members(cluster), "1 voter, 1002 voter, 3 voter");
    assert_eq!(cluster.client(2).retry("GET k"), "+v");
    run(cluster, "leader transfer 2", 0);

    // Only the relayed form works on a follower.
    let mut follower = Connection::open(&cluster.address(3));
    wait_for("n3 follows n1002", LEADER_TIMEOUT, || {
        follower.call("RAFT TRANSFER 3").starts_with("-NOTLEADER server 1002").then_some(())
    });
    wait_for("n3 leads", LEADER_TIMEOUT, || {
        follower.call("RAFT TRANSFER 3 RELAY");
        (leader(cluster) == 3).then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn servers_are_added_moved_and_removed_without_editing_the_file() {
    let cluster = &start(1, 2, 4);
    assert_eq!(cluster.client(1).retry("SET k v"), "+OK");
    says(cluster, "member remove 1", 10, "last voter");
    says(cluster, "leader transfer", 10, "no other running voter");
    for line in ["add", "add 1003", "add 3 --client a:1", "add --client 0.0.0.0:1 --peer a:2"] {
        run(cluster, &format!("member {line}"), 2);
    }

    let mut server = Connection::open(&cluster.address(1));
    for (request, error) in [
        ("RAFT ADMIT", "takes at least 1 argument"),
        ("RAFT ADMIT 256", "not a place"),
        ("RAFT ADMIT 3", "no addresses are known"),
        ("RAFT ADMIT 3 CLIENT a:1", "give both"),
        ("RAFT ADMIT 3 CLIENT a:1 PEER b", "has no port"),
        ("RAFT ADMIT 3 CLIENT a:1 PEER \"b\\n:2\"", "without spaces"),
        ("RAFT ADMIT 3 REPLACES 1", "not a server of place 3"),
        ("RAFT ADDRESS 1 CLIENT 0.0.0.0:1 PEER a:2", "not reachable"),
        ("RAFT ADDRESS 1 REPLACES 1", "expected CLIENT"),
        ("RAFT REMOVE RELAY", "takes 1 argument"),
    ] {
        let reply = server.call(request);
        assert!(reply.starts_with("-ERR") && reply.contains(error), "{request}: {reply}");
    }

    let mut init = cluster.command("init", 2, &cluster.data(2));
    assert!(init.arg("--join").output().expect("start the binary").status.success());
    cluster.serve(2);
    says(cluster, "member add 2 --wait", 0, "n2 is a voter");
    says(cluster, "member add 2", 0, "already a voter");
    says(cluster, &format!("member add 2 {}", addresses(cluster, 4)), 10, "taken by n2");

    // The file has no server 3.
    serve_with(cluster, 3, "--join");
    let add = format!("member add {} --wait", addresses(cluster, 3));
    says(cluster, &add, 0, "n3 is a voter");
    says(cluster, &add, 0, "n3 is already a voter");

    run(cluster, "leader transfer 1", 0);
    says(cluster, "member remove 1", 0, "the voters are n2 n3");
    says(cluster, "member remove 1", 0, "nothing to remove");
    let status = json(cluster, "status --json --wait-ready 20", 0);
    let servers = status.as_array().expect("an array").iter().map(|it| &it["server"]);
    assert_eq!(servers.collect::<Vec<_>>(), [2, 3]);
    cluster.kill(1);
    says(cluster, "backup --to backup", 0, "keys=1");

    let moved = format!("--peer {}", cluster.peer_address(4));
    says(cluster, &format!("member update 3 {moved}"), 10, "no majority");
    run(cluster, &format!("member update 3 --client {}", cluster.address(4)), 0);
    says(cluster, "member list", 0, &cluster.address(4));
    says(cluster, &format!("member add {} --no-wait", addresses(cluster, 1)), 0, "n1001");
    says(cluster, "member remove 1", 0, "removed n1001");
    // Place 1 is vacant, but has been used.
    says(
        cluster,
        &format!("member add --client {} {moved} --no-wait", cluster.address(1)),
        0,
        "n4",
    );
    assert_eq!(members(cluster), "2 voter, 3 voter, 4 admitted");
}

#[test]
fn a_command_that_reaches_no_server_says_so_at_once() {
    let cluster = &Cluster::prepare(2);
    for line in ["member list", "member remove 2", "leader transfer"] {
        says(cluster, line, 1, &format!("{} cannot be reached", cluster.address(2)));
    }
    fs::remove_file(cluster.config()).expect("remove the file");
    for line in ["member list", "status", "backup --to backup"] {
        says(cluster, line, 2, "no cluster.toml");
    }
}

/// It listens elsewhere than at its peer address, as if its name were loopback on its own host.
#[test]
fn a_new_server_that_cannot_be_reached_is_reported_and_joins_once_it_can_be() {
    let cluster = &start(1, 1, 3);
    let mut command = cluster.command("serve", 2, &cluster.data(2));
    command.args(["--join", "--peer-listen", &cluster.peer_address(3)]);
    cluster.spawn(2, command);
    let add = format!("member add 2 {}", addresses(cluster, 2));
    let problem = format!("the leader cannot reach n2 at {}", cluster.peer_address(2));
    run(cluster, &format!("{add} --no-wait"), 0);
    wait_for("n2 connects to the leader", LEADER_TIMEOUT, || {
        (json(cluster, "member list --json", 0)["members"][1]["connected"] == true).then_some(())
    });
    let output = run(cluster, &add, 12);
    assert!(output.contains(&problem) && output.contains("--peer-listen"), "{output}");
    says(cluster, "member list", 0, &problem);
    assert_eq!(cluster.client(1).retry("SET k v"), "+OK", "it has no vote");

    cluster.kill(2);
    let mut command = cluster.command("serve", 2, &cluster.data(2));
    command.args(["--join", "--client-listen", &cluster.address(3)]);
    cluster.spawn(2, command);
    let output = run(cluster, &format!("{add} --wait"), 0);
    assert!(output.contains("clients on this host cannot use n2"), "{output}");
    assert_eq!(members(cluster), "1 voter, 2 voter");
}
