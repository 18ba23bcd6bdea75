//! What a server does when it cannot name or deliver every invalidation.

use super::{ALL, Client, invalidations};
use crate::support::{Cluster, LEADER_TIMEOUT, REPLY_TIMEOUT, wait_for};

fn long_key(number: usize) -> String {
    format!("{number:060000}")
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_table_and_the_unread_invalidations_are_bounded() {
    let cluster = Cluster::prepare(1);
    // On a busy machine, the pipeline of scripts can take longer than the usual deadline.
    cluster.limit("client_memory_bytes = 4000000\nrequest_deadline_ms = 60000");
    cluster.start_all();
    let mut reader = Client::tracking(&cluster, 1, "");
    reader.run("GET oldest");
    (0..34).for_each(|number| reader.run(&format!("GET {}", long_key(number))));
    assert!(reader.pushes() == invalidations(&format!("oldest {}", long_key(0))));
    assert!(reader.call("INFO stats").contains("tracking_total_keys:33\r"));

    reader.run("CLIENT TRACKING OFF");
    let prefixes: String = (0..5).map(|it| format!(" PREFIX {}", long_key(it))).collect();
    assert!(reader.call(&format!("CLIENT TRACKING ON BCAST{prefixes}")).starts_with("-TOOBIG"));

    reader.run("CLIENT TRACKING ON BCAST");
    let mut writer = Client::resp2(&cluster, 1);
    // One entry overflows the connection at once, before the memory budget can evict it.
    let script = "for\ti=1,100\tdo\tredis.call('SET',('k'):rep(60000)..i,1)end";
    writer.run(&vec![format!("EVAL {script} 0"); 4].join("; "));
    cluster.wait_for_log(1, "it does not read its invalidations");
    wait_for("an empty table", REPLY_TIMEOUT, || {
        writer.call("INFO stats").contains("tracking_total_prefixes:0").then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_script_that_reads_too_many_keys_invalidates_the_whole_cache() {
    // On a busy machine, the script can take longer than the usual deadline.
    let cluster = Cluster::prepare(1);
    cluster.limit("request_deadline_ms = 60000");
    cluster.start_all();
    let mut reader = Client::tracking(&cluster, 1, "");
    reader.0.socket().set_read_timeout(Some(4 * REPLY_TIMEOUT)).expect("set the timeout");
    reader
        .run(&format!("EVAL for\ti=1,600\tdo\tredis.call('GET',ARGV[1]..i)end 0 {}", long_key(0)));
    assert_eq!(reader.pushes(), ALL);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_installs_a_snapshot_invalidates_everything() {
    let cluster = Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.set("storage", "segment_bytes = 4096\nsnapshot_entries = 40\nlog_tail_bytes = 0");
    cluster.limit("request_deadline_ms = 60000"); // the follower must not count as cut off
    cluster.start_all();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut writer = Client::resp2(&cluster, leader);
    let mut reader = Client::tracking(&cluster, follower, "");
    reader.run(&format!("GET a; FAULT PARTITION {follower}"));
    writer.run("SET a 1");
    let written: u64 = writer.call("LASTINDEX").parse().expect("an index");
    wait_for("compaction", LEADER_TIMEOUT, || {
        writer.run(&["INCR n"; 50].join("; "));
        cluster.status(leader).filter(|status| status.first_index > written)
    });
    writer.run("FAULT HEAL");
    assert_eq!(reader.read(), ALL);
    assert_eq!(reader.call("GET a STALE"), "1");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_is_cut_off_empties_the_caches_and_closes_their_connections() {
    let cluster = Cluster::prepare(3);
    cluster.limit("request_deadline_ms = 1500");
    cluster.start_all();
    let mut readers = [(); 2].map(|()| Client::tracking(&cluster, 1, ""));
    readers[1].run("STATUS"); // without tracking, an operator's connection would stay open
    cluster.kill(2);
    cluster.kill(3);
    for reader in &mut readers {
        assert_eq!(reader.read(), ALL);
        let repetition = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
        assert_eq!(reader.0.read_to_end().replace(repetition, ""), "");
    }
    assert!(Client::resp2(&cluster, 1).0.call("CLIENT TRACKING ON").contains("cut off"));
}

#[test]
fn a_read_of_too_many_keys_invalidates_everything() {
    let (cluster, _writer) = super::single_server();
    let mut reader = Client::tracking(&cluster, 1, "");
    let keys: String = (0..=10_000).map(|it| format!(" {it}")).collect();
    assert_eq!(reader.call(&format!("EXISTS{keys}")), "0");
    assert_eq!(reader.pushes(), ALL);
}

#[test]
fn a_redirected_cache_is_emptied_once_its_connections_have_different_users() {
    let (cluster, mut writer) = super::single_server();
    let [mut target, mut reader] = [(); 2].map(|()| Client::resp2(&cluster, 1));
    let id = target.call("CLIENT ID");
    target.run("SUBSCRIBE __redis__:invalidate");
    writer.run("ACL SETUSER ann on nopass ~* +@all");
    reader.run(&format!("CLIENT TRACKING ON REDIRECT {id}; GET a; AUTH ann any"));
    writer.run("SET a 1");
    assert_eq!(target.read(), "[message __redis__:invalidate _]");
}
