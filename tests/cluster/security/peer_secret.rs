//! With a password and without TLS, only a server that knows a secret becomes a peer.

use std::fs;

use crate::support::{Cluster, REPLY_TIMEOUT, wait_for};

/// A cluster whose password has changed, so that every password file is stale.
fn with_changed_password(stopped: usize) -> Cluster {
    let cluster = Cluster::prepare_open(3);
    cluster.enable_password("");
    cluster.start_all();
    cluster.kill(stopped);
    cluster.leader();
    let mut client = cluster.client(1);
    assert_eq!(client.retry("SET card 4111"), "+OK");
    assert_eq!(client.retry("ACL SETUSER default resetpass >new"), "+OK");
    cluster.log_in_as("default", "new");
    cluster
}

fn wait_until_caught_up(cluster: &Cluster, id: usize) {
    wait_for("the server has the keys", 3 * REPLY_TIMEOUT, || {
        cluster.status(id)?;
        (cluster.client(id).retry("GET card") == "+4111").then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_member_that_has_missed_a_change_of_the_password_returns() {
    let cluster = with_changed_password(3);
    cluster.serve(3);
    wait_until_caught_up(&cluster, 3);
    (1..=3).for_each(|id| cluster.kill(id));
    (1..=3).for_each(|id| cluster.serve(id));
    (1..=3).for_each(|id| wait_until_caught_up(&cluster, id));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_empty_server_takes_a_place_only_with_the_current_password() {
    let cluster = with_changed_password(3);
    fs::remove_dir_all(cluster.data(3)).expect("a data directory");
    let bootstrap = || {
        let mut command = cluster.command("serve", 3, &cluster.data(3));
        command.arg("--bootstrap");
        cluster.spawn(3, command);
    };
    bootstrap();
    cluster.wait_for_log(3, "needs the current password");
    cluster.kill(3);
    assert!(!cluster.data(3).join("identity.json").exists(), "it was admitted");
    fs::write(cluster.password_file(), "new\n").expect("the file is writable");
    bootstrap();
    wait_until_caught_up(&cluster, 3);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_empty_server_names_the_right_that_its_password_lacks() {
    let cluster = with_changed_password(3);
    assert_eq!(cluster.client(1).retry("ACL SETUSER default -@dangerous +acl"), "+OK");
    fs::remove_dir_all(cluster.data(3)).expect("a data directory");
    fs::write(cluster.password_file(), "new\n").expect("the file is writable");
    let mut command = cluster.command("serve", 3, &cluster.data(3));
    command.arg("--bootstrap");
    cluster.spawn(3, command);
    let cure = "ACL SETUSER default +backup";
    cluster.wait_for_log(3, cure);
    assert_eq!(cluster.client(1).retry(cure), "+OK");
    wait_for("the server has the keys", 3 * REPLY_TIMEOUT, || {
        cluster.log_text(3).contains("joining as a learner").then_some(())
    });
    assert_eq!(cluster.client(1).retry("ACL SETUSER default +@all"), "+OK");
    wait_until_caught_up(&cluster, 3);
}
