//! The counters of INFO, and MEMORY USAGE.

use std::collections::BTreeSet;

use super::{expect, info, number};
use crate::support::{Cluster, Connection, Protocol, REPLY_TIMEOUT, wait_for};

#[test]
fn info_and_memory_usage_report_what_has_happened() {
    let cluster = Cluster::prepare(1);
    cluster.limit("connections = 8");
    cluster.start_all();
    let client = &mut Connection::open(&cluster.address(1));
    memory_usage_is_what_the_store_counts(client);
    counters_count_from_the_last_reset(client);

    refused_connections_are_counted(&cluster, client);

    let has = |lines: &[String], header: &str| lines.iter().any(|line| line == header);
    let [default, all] = ["INFO", "INFO everything"].map(|request| client.request(request));
    assert!(has(&default, "+# Errorstats") && !has(&default, "+# Commandstats"), "{default:?}");
    assert!(has(&all, "+# Commandstats") && has(&all, "+maxmemory_policy:noeviction"), "{all:?}");
    let mut names = BTreeSet::new();
    for (name, _) in all.iter().filter_map(|line| line.split_once(':')) {
        assert!(names.insert(name), "a client would keep only the last value of {name}");
    }
    if cfg!(target_os = "linux") {
        assert!(number(client, "used_memory_rss") > 1 << 20);
        assert!(info(client, "used_cpu_user").is_some_and(|it| it.parse::<f64>().is_ok()));
    }
}

fn memory_usage_is_what_the_store_counts(client: &mut Connection) {
    expect(client, &[("SETRANGE big 999999 x", ":1000000"), ("SET empty \"\"", "+OK")]);
    let [big, empty] = ["big", "empty SAMPLES 0"].map(|it| format!("MEMORY USAGE {it}"));
    let [big, empty] = [big, empty].map(|request| client.integer(&request));
    // A long string is counted up to the end of its last page.
    assert!((1_000_000..1_005_000).contains(&(big - empty)), "{big} and {empty} bytes");
    assert_eq!((big + empty).unsigned_abs(), number(client, "used_memory_dataset"));
    expect(client, &[("MEMORY USAGE none", "_"), ("MEMORY USAGE big SAMPLES -1", "-ERR")]);

    // Together the values are larger than a reply may be.
    let steps = "MEMORY USAGE big\n".repeat(8);
    client.send(&format!(
        "MULTI\n{steps}STRLEN big\nMEMORY USAGE empty\nDEL big\nMEMORY USAGE big\nEXEC\n"
    ));
    (0..13).for_each(|_| drop(client.line()));
    let expected = format!("*12 {}:1000000 :{empty} :1 _", format!(":{big} ").repeat(8));
    assert_eq!(client.reply().join(" "), expected);
}

fn refused_connections_are_counted(cluster: &Cluster, client: &mut Connection) {
    let open = || Connection::try_open(&cluster.address(1), Protocol::Line, REPLY_TIMEOUT);
    let _surplus: Vec<_> = (0..10).map(|_| open()).collect();
    wait_for("three of eleven connections are refused", REPLY_TIMEOUT, || {
        (number(client, "rejected_connections") >= 3).then_some(())
    });
}

fn counters_count_from_the_last_reset(client: &mut Connection) {
    expect(client, &[("NOSUCH", "-ERR"), ("CONFIG RESETSTAT", "+OK")]);
    let input = "SET a x\nSET b y PX 1\nGET a\nGET none\nMGET a a none\nINCR a\n";
    client.send(input);
    (0..6).for_each(|_| drop(client.reply()));
    let received = input.len() + "INFO all\n".len();
    assert_eq!(number(client, "total_net_input_bytes"), received as u64);
    for (name, expected) in [
        ("keyspace_hits", "3"),
        ("keyspace_misses", "2"),
        ("total_error_replies", "1"),
        ("errorstat_ERR", "count=1"),
        ("cmdstat_get", "calls=2,usec="),
    ] {
        let value = info(client, name).unwrap_or_default();
        let is_start = expected.ends_with('=') && value.starts_with(expected);
        assert!(value == expected || is_start, "{name}: {value}");
    }
    assert!(info(client, "cmdstat_incr").is_some_and(|it| it.ends_with("=0,failed_calls=1")));
    assert_eq!(info(client, "cmdstat_setrange"), None);
    assert!(number(client, "total_net_output_bytes") > 1000);
    wait_for("the key expires, and a rate is sampled", REPLY_TIMEOUT, || {
        let has_rate = number(client, "instantaneous_ops_per_sec") > 0;
        (has_rate && number(client, "expired_keys") == 1).then_some(())
    });
}

#[test]
fn used_memory_follows_the_store_and_not_the_process() {
    let cluster = Cluster::start(1);
    assert_eq!(cluster.client(1).retry("SET big x"), "+OK");
    let client = &mut Connection::open(&cluster.address(1));
    for offset in (1..=10).map(|it| it * 100_000 - 1) {
        assert!(client.integer(&format!("SETRANGE big {offset} x")) > 0);
    }
    let used = client.info("used_memory");
    let stored = client.info("used_memory_dataset");
    assert!((stored..stored + 500_000).contains(&used), "{used} bytes for {stored}");
    let ratio = info(client, "mem_fragmentation_ratio").and_then(|it| it.parse::<f64>().ok());
    assert!(ratio > Some(2.0) || !cfg!(target_os = "linux"), "{ratio:?}");
    assert_eq!(client.call("DEL big"), ":1");
    assert!(client.info("used_memory") < used / 2 && client.info("used_memory_peak") >= used);
}
