//! A server without a password listens beyond loopback only if the operator has said so.

use std::process::Command;
use std::time::Duration;

use crate::support::{Cluster, output_within, text};

/// `serve` with the client port on every address.
fn exposed(cluster: &Cluster, options: &[&str]) -> Command {
    let mut command = cluster.command("serve", 1, &cluster.data(1));
    let address = cluster.address(1).replace("127.0.0.1", "0.0.0.0");
    command.args(["--bootstrap", "--client-listen", &address]).args(options);
    command
}

fn assert_refused(cluster: &Cluster) {
    for options in [&[][..], &["--check-config"]] {
        let output = output_within(exposed(cluster, options), Duration::from_secs(30));
        let code = output.status.code();
        let text = text(&output);
        let names_both = text.contains("password_file") && text.contains("RAFT_NO_PASSWORD=yes");
        assert!(code == Some(3) && names_both, "{code:?}: {text}");
    }
}

fn assert_serves(cluster: &Cluster, command: Command) {
    cluster.spawn(1, command);
    cluster.leader();
    assert_eq!(cluster.client(1).retry("SET a 1"), "+OK");
}

#[test]
fn without_a_password_it_takes_a_setting_or_a_variable() {
    let cluster = Cluster::prepare_open(1);
    assert_refused(&cluster);
    assert!(!cluster.data(1).join("identity.json").exists(), "it has founded a cluster");
    let mut command = exposed(&cluster, &[]);
    command.env("RAFT_NO_PASSWORD", "yes");
    assert_serves(&cluster, command);
    cluster.kill(1);
    assert_refused(&cluster);
    cluster.set("auth", "no_password = true");
    assert_serves(&cluster, exposed(&cluster, &[]));
}

#[test]
fn a_password_from_acl_setuser_counts() {
    let cluster = Cluster::prepare_open(1);
    cluster.start_all();
    assert_eq!(cluster.client(1).retry("ACL SETUSER default >secret"), "+OK");
    cluster.kill(1);
    cluster.log_in_as("default", "secret");
    let output = output_within(exposed(&cluster, &["--check-config"]), Duration::from_secs(30));
    assert!(output.status.success(), "{}", text(&output));
    assert_serves(&cluster, exposed(&cluster, &[]));
}

#[test]
fn nopass_opens_no_running_server_to_other_hosts() {
    let cluster = Cluster::prepare_open(2);
    cluster.enable_password("");
    cluster.spawn(1, exposed(&cluster, &[]));
    let mut on_loopback = cluster.command("serve", 2, &cluster.data(2));
    on_loopback.arg("--bootstrap");
    cluster.spawn(2, on_loopback);
    cluster.wait_until_settled();
    assert_eq!(cluster.client(1).retry("SET card 4111"), "+OK");
    let reply = cluster.client(1).retry("ACL SETUSER default on nopass ~* +@all");
    assert!(reply.starts_with("-ERR") && reply.contains("no_password"), "{reply}");

    // The other server cannot know that the first is exposed.
    assert_eq!(cluster.client(2).retry("ACL SETUSER default nopass"), "+OK");
    cluster.wait_for_log(1, "default-locked");
    let mut stranger = cluster.connect_unauthenticated(1);
    assert!(stranger.call("GET card").starts_with("-NOAUTH"));
    assert!(stranger.call("AUTH default anything").starts_with("-WRONGPASS"));
    assert_eq!(cluster.connect_unauthenticated(2).call("GET card"), "+4111");

    assert_eq!(cluster.connect_unauthenticated(2).call("ACL SETUSER default >again"), "+OK");
    cluster.log_in_as("default", "again");
    assert_eq!(cluster.client(1).retry("GET card"), "+4111");
}
