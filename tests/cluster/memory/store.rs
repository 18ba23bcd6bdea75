//! The resident memory of a server with many keys, and after they are deleted.

use std::time::Duration;

use crate::support::{Cluster, Connection, wait_for};

const KEYS: usize = 1_000_000;
const KEYS_PER_PIPELINE: usize = 1000;
const TAIL_BYTES: usize = 4 * 1024 * 1024;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Sends a command for each key, in scattered order, with `value` as its last argument.
///
/// Commands with many keys would count as slow entries. They cause a snapshot at a point that
/// depends on the machine's speed, and what it copies would add to the resident memory.
fn for_all_keys(client: &mut Connection, command: &str, value: &str, keys: usize) {
    for first in (0..keys).step_by(KEYS_PER_PIPELINE) {
        let numbers = (first..first + KEYS_PER_PIPELINE).map(|number| number * 7919 % KEYS);
        client
            .send(&String::from_iter(numbers.map(|it| format!("{command} key:{it:07} {value}\n"))));
        for _ in 0..KEYS_PER_PIPELINE {
            let reply = client.line();
            assert!(reply == "+OK" || reply == ":1", "{reply}");
        }
    }
}

#[test]
#[ignore = "slow: writes two million keys"]
fn a_million_keys_take_little_memory() {
    for (value_bytes, key_bytes_max) in [(16, 130), (256, 420)] {
        let cluster = Cluster::prepare(1);
        cluster.set("storage", &format!("log_tail_bytes = {TAIL_BYTES}"));
        cluster.start_all();
        let client = &mut Connection::open(&cluster.address(1));
        let idle_bytes = cluster.resident_bytes(1);
        let growth = || cluster.resident_bytes(1).saturating_sub(idle_bytes);
        let wait_until_below = |what: &str, bytes_max: usize| {
            wait_for(what, TIMEOUT, || (growth() <= bytes_max).then_some(()));
            println!("{value_bytes}-byte values, {what}: {} bytes", growth());
        };

        for_all_keys(client, "SET", &"v".repeat(value_bytes), KEYS);
        wait_until_below("the keys take little memory", KEYS * key_bytes_max);
        let dataset_bytes = client.info("used_memory_dataset");
        assert!(dataset_bytes <= growth() * 6 / 5, "{dataset_bytes} bytes are reported");
        wait_until_below("little is not reported", dataset_bytes * 6 / 5 + 4 * TAIL_BYTES);
        let resident_bytes = client.info("used_memory_rss");
        assert!(resident_bytes.abs_diff(cluster.resident_bytes(1)) <= resident_bytes / 5);
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_memory_of_deleted_keys_returns_to_the_system() {
    const KEYS: usize = 30_000;
    let cluster = Cluster::prepare(1);
    cluster.set("storage", &format!("log_tail_bytes = {TAIL_BYTES}"));
    cluster.start_all();
    cluster.client(1).retry("SET started yes");
    let client = &mut Connection::open(&cluster.address(1));
    let idle_bytes = cluster.resident_bytes(1);
    let growth = || cluster.resident_bytes(1).saturating_sub(idle_bytes);

    for_all_keys(client, "SET", &"v".repeat(3000), KEYS);
    assert!(growth() > 3000 * KEYS);
    for_all_keys(client, "DEL", "", KEYS);
    wait_for("the memory has been returned", TIMEOUT, || (growth() < 1000 * KEYS).then_some(()));
}

#[cfg(target_os = "linux")]
#[test]
fn the_allocator_leaves_space_for_stacks_under_a_resource_limit() {
    for limit in ["-d 160000", "-d 1070000", "-v 524288"] {
        let cluster = Cluster::prepare(1);
        cluster.init(1);
        cluster.serve_after(1, &format!("ulimit {limit}"));
        assert_eq!(cluster.client(1).retry("SET k v"), "+OK", "ulimit {limit}");
    }
}
