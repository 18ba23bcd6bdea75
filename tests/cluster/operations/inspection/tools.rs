//! The commands and fields that tools for Redis take for granted.

use super::{expect, info, number};
use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

#[test]
fn saving_takes_a_snapshot_and_info_reports_it() {
    let cluster = Cluster::start(1);
    let client = &mut Connection::open(&cluster.address(1));
    let started = client.integer("LASTSAVE");
    assert!(
        number(client, "server_time_usec").abs_diff(started.unsigned_abs() * 1_000_000)
            < 600_000_000
    );
    expect(client, &[("SET k 1", "+OK")]);
    assert!(number(client, "rdb_changes_since_last_save") > 0);
    for (command, reply) in [("SAVE", "+OK"), ("BGSAVE SCHEDULE", "+Background saving started")] {
        expect(client, &[("INCR k", ":")]);
        let index = client.integer("LASTINDEX").unsigned_abs();
        expect(client, &[(command, reply)]);
        wait_for(command, REPLY_TIMEOUT, || {
            (number(client, "raft_snapshot_index") >= index).then_some(())
        });
    }
    let saved = client.integer("LASTSAVE");
    wait_for("a save without changes advances LASTSAVE", REPLY_TIMEOUT, || {
        expect(client, &[("SAVE", "+OK")]);
        let is_clean = number(client, "rdb_changes_since_last_save") == 0;
        (is_clean && client.integer("LASTSAVE") > saved).then_some(())
    });
    assert_eq!(number(client, "rdb_last_save_time"), client.integer("LASTSAVE").unsigned_abs());
    assert_eq!(info(client, "rdb_last_bgsave_status").as_deref(), Some("ok"));
}

#[test]
fn latencies_modules_and_commands_are_listed_as_in_redis() {
    let cluster = Cluster::start(1);
    let client = &mut Connection::open(&cluster.address(1));
    expect(
        client,
        &[
            ("ECHO a", "+a"),
            ("CONFIG RESETSTAT", "+OK"),
            ("LATENCY HISTOGRAM echo", "*0"),
            ("ECHO b", "+b"),
            ("ECHO c", "+c"),
        ],
    );
    let histogram = client.request("LATENCY HISTOGRAM ECHO echo nothing").join(" ");
    assert!(histogram.starts_with("*2 +echo *4 +calls :2 +histogram_usec "), "{histogram}");
    assert!(histogram.ends_with(" :2"), "{histogram}");
    expect(
        client,
        &[
            ("LATENCY HISTOGRAM config", "*2 +config|resetstat"),
            ("LATENCY LATEST", "*0"),
            ("MODULE LIST", "*0"),
            ("COMMAND LIST FILTERBY PATTERN SLOWLOG|G*", "*1 +slowlog|get"),
            ("COMMAND LIST FILTERBY ACLCAT bitmap", "*7"),
            ("COMMAND LIST FILTERBY MODULE json", "*0"),
            ("COMMAND LIST FILTERBY COLOR red", "-ERR syntax error"),
        ],
    );
}
