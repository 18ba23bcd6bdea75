//! A feature that is off or unused has no thread.

use std::fs;

use rustix::process::{Resource, Rlimit, prlimit};

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, thread_names, wait_for};

/// The threads that start when they are first needed, as far as Linux keeps their names.
const LAZY: [&str; 10] = [
    "authenticator",
    "client-memory",
    "client-poller",
    "client-timer",
    "feed-views",
    "default-passwor",
    "password-hasher",
    "pop-settler",
    "publisher",
    "subscription-re",
];

fn lazy_threads(cluster: &Cluster, id: usize) -> Vec<&'static str> {
    let names = thread_names(cluster, id).expect("Linux has /proc");
    LAZY.into_iter().filter(|lazy| names.iter().any(|name| name == lazy)).collect()
}

#[test]
fn an_idle_server_has_at_most_twenty_threads() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.start_all();
    cluster.wait_until_settled();
    for id in 1..=3 {
        assert_eq!(lazy_threads(&cluster, id), [""; 0], "server {id}");
        // The threads of the start and of the test's own connections end by themselves.
        wait_for("at most 20 threads", REPLY_TIMEOUT, || (cluster.threads(id) <= 20).then_some(()));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feature_starts_its_threads_only_where_it_is_used() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut subscriber = Connection::open(&cluster.address(follower));
    assert!(subscriber.request("SUBSCRIBE news").contains(&"+news".to_owned()));
    assert_eq!(Connection::open(&cluster.address(leader)).call("PUBLISH news hello"), ":1");
    assert!(lazy_threads(&cluster, follower).contains(&"publisher"));
    // The leader only watches whether the subscriber's server goes silent.
    wait_for("the leader follows the subscriptions", REPLY_TIMEOUT, || {
        (lazy_threads(&cluster, leader) == ["subscription-re"]).then_some(())
    });
}

/// Starts one server, and connects to it. Its stacks are too large for the C library to reuse.
fn start_with_large_stacks() -> (Cluster, Connection) {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let mut command = cluster.command("serve", 1, &cluster.data(1));
    command.env("RUST_MIN_STACK", (64 << 20).to_string());
    cluster.spawn(1, command);
    cluster.wait_until_settled();
    // The library frees the stack of the last thread that has ended only when another one ends.
    cluster.status(1).expect("it answers");
    let mut client = Connection::open(&cluster.address(1));
    assert_eq!(client.call("PING"), "+PONG");
    // The reader can answer before the writer has mapped what a new thread needs. The writer has no
    // name until then, and an earlier connection's may still exist.
    wait_for("all threads sleep", REPLY_TIMEOUT, || {
        let tasks = fs::read_dir(format!("/proc/{}/task", cluster.pid(1).as_raw_nonzero())).ok()?;
        let mut states = tasks.flatten().flat_map(|it| fs::read_to_string(it.path().join("stat")));
        states.all(|it| it.contains(") S ")).then_some(())
    });
    (cluster, client)
}

#[test]
fn a_wait_times_out_although_the_system_refuses_further_threads() {
    let (cluster, mut client) = start_with_large_stacks();
    // Leaves no address space for another stack. A limit on processes would not apply to root.
    let none = Rlimit { current: Some(1), maximum: None };
    prlimit(Some(cluster.pid(1)), Resource::As, none).expect("prlimit");
    assert_eq!(client.call("BLPOP nothing 0.1"), "_");
    cluster.wait_for_log(1, "cannot start the thread client-timer");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_server_is_ready_for_logins_once_there_is_a_password() {
    let cluster = Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut client = Connection::open(&cluster.address(leader));
    assert_eq!(client.call("ACL SETUSER default >a-long-password"), "+OK");
    wait_for("the follower starts the threads", REPLY_TIMEOUT, || {
        (lazy_threads(&cluster, follower) == ["authenticator", "password-hasher"]).then_some(())
    });
}
