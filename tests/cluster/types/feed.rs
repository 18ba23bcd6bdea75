//! FEED with collections, databases and large values.

use crate::support::{Cluster, Connection};

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_feed_reports_every_type_in_its_own_database() {
    let cluster = Cluster::start(1);
    let open = || Connection::open(&cluster.address(1));
    cluster.client(1).retry("SADD started yes");
    let mut writer = open();
    let mut first = open();
    let mut ninth = open();
    let mut resp = open();
    assert_eq!(ninth.call("SELECT 9"), "+OK");
    let from = first.integer("FEED k");
    ninth.integer("FEED k");

    writer.send("MULTI\nRPUSH \"k 1\" a\nRPUSH \"k 1\" b\nSELECT 9\nHSET k2 f v\nEXEC\n");
    while writer.line() != "*4" {}
    (0..4).for_each(|_| drop(writer.line()));
    let large = "x".repeat(16 * 1024 * 1024);
    for request in ["MOVE k2 0", &format!("SET k3 {large}"), "FLUSHDB", "SELECT 0", "SET k4 v"] {
        assert!(!writer.call(request).starts_with('-'));
    }
    let next = |feed: &mut Connection| {
        feed.line().split_once(' ').expect("an index comes first").1.replace(&large, "LARGE")
    };
    let lines = [(); 3].map(|()| next(&mut first));
    assert_eq!(lines, ["MODIFIED \"k 1\" list", "MODIFIED k2 hash", "SET k4 v"]);
    let lines = [(); 4].map(|()| next(&mut ninth));
    assert_eq!(lines, ["MODIFIED k2 hash", "DEL k2", "SET k3 LARGE", "DEL k3"]);

    let request = |text: &str| crate::support::Protocol::Resp.encode(text);
    resp.send(&(request("HELLO 3") + &request(&format!("FEED k2 FROM {from}"))));
    while resp.line().trim_end() != ">4" {}
    let push = [(); 7].map(|()| resp.line().trim_end().to_owned());
    assert_eq!(push[..2], ["$8", "modified"]);
    assert_eq!(push[3..], ["$2", "k2", "$4", "hash"]);
}

#[test]
fn a_feed_reports_each_version_of_a_long_string_that_is_edited() {
    let cluster = Cluster::start(1);
    let mut value = "x".repeat(100_000);
    cluster.client(1).retry(&format!("SET k {value}"));
    let mut client = Connection::open(&cluster.address(1));
    let from = client.integer("LASTINDEX") + 1;
    for digit in 0..5 {
        client.integer(&format!("APPEND k {digit}"));
    }
    client.integer(&format!("FEED k FROM {from}"));
    for digit in 0..5 {
        value += &digit.to_string();
        assert!(client.line().ends_with(&format!(" SET k {value}")), "version {digit}");
    }
}

#[test]
fn edits_of_a_large_bitmap_end_only_the_feeds_that_want_it() {
    let cluster = Cluster::start(1);
    cluster.client(1).retry("SETBIT bitmap 100000000 1");
    let [mut client, mut other] = [(); 2].map(|()| Connection::open(&cluster.address(1)));
    let from = client.integer("LASTINDEX") + 1;
    assert_eq!(client.call("SET k before"), "+OK");
    (0..50).for_each(|bit| assert_eq!(client.integer(&format!("SETBIT bitmap {bit} 1")), 0));
    assert_eq!(client.call("SET k after"), "+OK");

    client.integer(&format!("FEED k FROM {from}"));
    assert!(client.line().ends_with(" SET k before") && client.line().ends_with(" SET k after"));
    other.integer(&format!("FEED bitmap FROM {from}"));
    let line = other.line();
    assert!(line.contains("are no longer kept here"), "{line:.200}");
}
