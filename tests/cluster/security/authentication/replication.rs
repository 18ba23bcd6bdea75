//! Users on several servers: changes, partitions, restarts, snapshots and backups.

use std::process::Command;

use super::{TIMEOUT, assert_closed, auth, cluster_with_password};
use crate::support::{
    BINARY, Cluster, Connection, PASSWORD, output_within, succeed, text, wait_for,
};

fn admin(cluster: &Cluster, id: usize) -> Connection {
    Connection::open(&cluster.address(id))
}

/// Sends a request that may be repeated, until it is done.
fn retry(cluster: &Cluster, id: usize, request: &str) -> String {
    cluster.client(id).retry(request)
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_server_enforces_a_change_to_the_users() {
    let cluster = cluster_with_password(3, "");
    cluster.set("teaching", "faults = true");
    cluster.init(1);
    cluster.serve(1);
    wait_for("a server without a leader", TIMEOUT, || cluster.status(1));
    assert_eq!(
        cluster.connect_unauthenticated(1).call("STATUS"),
        "-NOAUTH Authentication required."
    );
    let mut early = vec![admin(&cluster, 1)];
    for id in 2..=3 {
        cluster.init(id);
        cluster.serve(id);
    }
    cluster.wait_until_settled();
    early.extend([admin(&cluster, 2), admin(&cluster, 3)]);
    assert_eq!(retry(&cluster, 1, "ACL SETUSER alice on nopass ~* +@all"), "+OK");
    for connection in &mut early {
        assert_eq!(connection.call("PING"), "+PONG", "whichever server has stored the password");
    }
    restriction_and_deletion_reach_open_connections(&cluster);
    a_partitioned_server_executes_nothing_for_a_deleted_user(&cluster);
    a_server_restarted_alone_refuses_an_old_password(&cluster);
}

fn restriction_and_deletion_reach_open_connections(cluster: &Cluster) {
    let connect = |id| cluster.connect_as(id, "alice", "x");
    let mut idle = [1, 2, 3].map(connect);
    let mut kept = connect(2);
    let mut ended = connect(3);
    kept.integer("FEED a");
    ended.integer("FEED b");
    assert_eq!(idle[0].call("ACL SETUSER alice resetkeys ~a*"), "+OK");
    for connection in &mut idle {
        let reply = connection.call("SET b 1");
        assert!(reply.starts_with("-NOPERM"), "{reply}");
    }
    assert_eq!(retry(cluster, 1, "MSET a 1 b 1"), "+OK");
    assert!(ended.line().starts_with("-NOPERM"));
    assert_closed(&mut ended);
    assert!(!kept.line().starts_with('-'));

    assert_eq!(idle[0].call("ACL DELUSER alice nobody"), ":1", "she gets her reply");
    idle.iter_mut().for_each(assert_closed);
    assert!(!kept.read_to_end().contains("-NO"));
}

fn a_partitioned_server_executes_nothing_for_a_deleted_user(cluster: &Cluster) {
    for user in ["deleted", "locked"] {
        assert_eq!(retry(cluster, 1, &format!("ACL SETUSER {user} on nopass ~* +@all")), "+OK");
    }
    let leader = cluster.leader();
    let cut_off = cluster.follower();
    let mut deleted = cluster.connect_as(cut_off, "deleted", "x");
    retry(cluster, leader, &format!("FAULT PARTITION {cut_off}"));
    assert!(retry(cluster, leader, "ACL DELUSER deleted").starts_with(':'));
    assert_eq!(retry(cluster, leader, "ACL SETUSER locked resetpass"), "+OK");

    let mut locked = cluster.connect_as(cut_off, "locked", "x");
    let mut operator = admin(cluster, cut_off);
    deleted.send("SET by-deleted 1\n");
    locked.send("SET by-locked 1\n");
    wait_for("the writes wait in the gateway", TIMEOUT, || {
        let info = operator.request("INFO clients").join("\n");
        let pending = info.lines().find_map(|line| line.split("pending_requests:").nth(1));
        pending.and_then(|count| count.trim().parse::<u32>().ok()).filter(|count| *count >= 3)
    });
    retry(cluster, leader, "FAULT HEAL");
    assert_closed(&mut deleted);
    assert_closed(&mut locked);
    assert_eq!(retry(cluster, cut_off, "SET after 1"), "+OK"); // behind those writes
    assert_eq!(retry(cluster, leader, "MGET by-deleted by-locked"), "*2\n_\n_");
    assert_eq!(operator.call("PING"), "+PONG", "its password has turned out to be right");
}

/// The change is only in the log, which the server cannot apply without a leader.
fn a_server_restarted_alone_refuses_an_old_password(cluster: &Cluster) {
    let mut admin = admin(cluster, 1);
    assert_eq!(admin.call("ACL SETUSER default resetpass >rotated"), "+OK");
    assert_eq!(admin.call("PING"), "+PONG");
    // The other two are a majority, so the change can commit before this server has stored it.
    cluster.log_in_as("default", "rotated");
    wait_for("the change is on the disk of server 1", TIMEOUT, || {
        cluster.status(1).filter(|status| status.durable_index >= status.applied)
    });
    (1..=3).for_each(|id| cluster.kill(id));
    cluster.serve(1);
    wait_for("the port is open", TIMEOUT, || std::net::TcpStream::connect(cluster.address(1)).ok());
    // A server that is still starting knows only the configured password, and executes nothing. Any
    // other login waits for the end of the start.
    let mut operator = cluster.connect_as(1, "default", "rotated");
    assert!(operator.request("WHY").concat().contains("no leader"));
    let reply = auth(cluster, 1, PASSWORD);
    assert!(reply.starts_with("-WRONGPASS"), "{reply}");
}

#[test]
fn users_survive_a_snapshot_transfer_and_a_restore() {
    let cluster = Cluster::prepare(3);
    cluster.disable_password();
    cluster.replace_section("tls", None);
    cluster.set("storage", "segment_bytes = 4096\nlog_tail_bytes = 0");
    cluster.start_all();
    let leader = cluster.leader();
    let behind = cluster.follower();
    assert_eq!(retry(&cluster, leader, "ACL SETUSER old on nopass ~* +@all"), "+OK");
    cluster.kill(behind);
    assert_eq!(retry(&cluster, leader, "ACL SETUSER new on nopass ~a* +get +acl|users"), "+OK");
    assert!(retry(&cluster, leader, "ACL DELUSER old").starts_with(':'));
    let changed = cluster.status(leader).expect("a running server").commit;
    wait_for("the log is compacted", TIMEOUT, || {
        retry(&cluster, leader, "SET a 1");
        retry(&cluster, leader, "RAFT SNAPSHOT");
        cluster.status(leader).filter(|status| status.first_index > changed)
    });
    cluster.serve(behind);
    assert_eq!(retry(&cluster, behind, "GET a"), "+1");

    let file = cluster.path().join("backup");
    succeed(Command::new(BINARY).args(["backup", &cluster.address(leader), "--to"]).arg(&file));
    let restored = Cluster::prepare(1);
    restored.disable_password();
    let mut restore = restored.command("restore", 1, &restored.data(1));
    restore.arg(&file);
    let output = output_within(restore, TIMEOUT);
    assert!(output.status.success(), "{}", text(&output));
    restored.serve(1);
    restored.leader();

    for mut user in [cluster.connect_as(behind, "new", "x"), restored.connect_as(1, "new", "x")] {
        assert_eq!(user.request("ACL USERS"), ["*2", "+default", "+new"]);
        assert_eq!(user.call("GET a"), "+1");
        assert!(user.call("GET b").starts_with("-NOPERM"));
    }
}
