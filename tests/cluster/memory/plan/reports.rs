//! A server shows how its memory is divided, and says when the memory is not enough.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::MIB;
use super::cap::Cap;
use super::client::Outcome;
use super::dataset::{FILLER_BYTES, set_filler};
use super::servers::{Servers, TIMEOUT};

const POOLS: &str = "store log changes clients entry slow_reads garbage pops tracking monitors
    subscribers once tombstones snapshots";

#[derive(Debug)]
pub struct Pool {
    pub used_bytes: usize,
    limit_bytes: usize,
}

pub fn pools(servers: &Servers) -> BTreeMap<String, Pool> {
    let parse = |line: &str| {
        let (name, rest) = line.split_once(":used=")?;
        let (used, rest) = rest.split_once(",limit=")?;
        let (limit, when_full) = rest.split_once(",when_full=")?;
        let pool = Pool { used_bytes: used.parse().ok()?, limit_bytes: limit.parse().ok()? };
        ["wait", "drop", "refuse"].contains(&when_full).then(|| (name.to_owned(), pool))
    };
    let info = servers.call(1, "INFO memory").text();
    let lines = info.lines().filter_map(|line| line.strip_prefix("pool_"));
    lines.map(|line| parse(line).unwrap_or_else(|| panic!("not a pool: {line}"))).collect()
}

/// Waits until the snapshots and the defragmentation that earlier writes have caused are over.
pub fn wait_until_idle(servers: &Servers) {
    /// Longer than the interval at which the server decides on that work.
    const IDLE: Duration = Duration::from_secs(2);
    let mut busy_at = Instant::now();
    servers.wait_for("the server is idle", || {
        let pools = pools(servers);
        if pools["snapshots"].used_bytes + pools["garbage"].used_bytes > 0 {
            busy_at = Instant::now();
        }
        (busy_at.elapsed() > IDLE).then_some(())
    });
}

#[test]
fn info_and_the_metrics_show_pools_that_add_up_to_less_than_the_memory() {
    // The stacks and tables of unoptimized code exceed the smallest server's share for the process.
    for cap_mib in cfg!(full_tests).then_some(128).into_iter().chain([256, 2048]) {
        let servers = Servers::start(1, cap_mib, &[]);
        assert_eq!(servers.pipeline(1, (0..10).map(set_filler).collect()), Outcome::Done);
        assert_eq!(servers.info(1, "memory_limit"), cap_mib * MIB);
        let pools = pools(&servers);
        let metrics = servers.cluster.metrics(1);
        for name in POOLS.split_whitespace() {
            assert!(pools.get(name).is_some_and(|it| it.limit_bytes > 0), "{name}: {pools:#?}");
        }
        let total_bytes: usize = pools.values().map(|pool| pool.limit_bytes).sum();
        assert!(total_bytes < cap_mib * MIB, "{total_bytes} bytes of {cap_mib} MiB: {pools:#?}");
        assert!(pools["store"].used_bytes >= 10 * FILLER_BYTES, "{pools:#?}");

        let metric =
            |series, name: &str| metrics.get(&format!("{series}{{pool=\"{name}\"}}")) as usize;
        for (name, pool) in &pools {
            assert_eq!(metric("memory_pool_limit_bytes", name), pool.limit_bytes, "{name}");
            assert!(metric("memory_pool_bytes", name) <= pool.limit_bytes, "{name}");
        }
        assert!(metric("memory_pool_bytes", "store") >= 10 * FILLER_BYTES);
        assert!(!servers.cluster.log_text(1).contains("add up to"), "a warning about defaults");
    }
}

#[test]
fn settings_that_add_up_to_too_much_apply_with_a_warning() {
    let limits = "client_memory_bytes = '120MiB'\nfeed_history_bytes = '120MiB'";
    let servers = Servers::start(1, 256, &[("limits", limits)]);
    servers.cluster.wait_for_log(1, "add up to");
    let log = servers.cluster.log_text(1);
    assert!(log.lines().any(|line| line.contains("add up to") && line.contains("WARN")));
    let pools = pools(&servers);
    assert_eq!([&pools["clients"], &pools["changes"]].map(|it| it.limit_bytes), [120 * MIB; 2]);
}

/// The checksum of every file below `directory`, except the lock, which names the last process.
fn checksums(directory: &Path) -> BTreeMap<PathBuf, u32> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("list the directory") {
        let path = entry.expect("list the directory").path();
        if path.is_dir() {
            found.extend(checksums(&path));
        } else if !path.ends_with("LOCK") {
            let checksum = crc32fast::hash(&fs::read(&path).expect("read the file"));
            found.insert(path, checksum);
        }
    }
    found
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_whose_snapshot_cannot_fit_says_so_and_changes_nothing() {
    const KEYS: usize = 140 * MIB / FILLER_BYTES;
    // Created first, so that it outlives the server if the test fails.
    let small_cap = Cap::new(128 * MIB);
    let servers = Servers::start(1, 512, &[]);
    let cluster = &servers.cluster;
    assert_eq!(servers.pipeline(1, (0..KEYS).map(set_filler).collect()), Outcome::Done);
    let commit = servers.wait_for("a status", || cluster.status(1)).commit;
    servers.wait_for("a snapshot of all keys", || {
        servers.call(1, "RAFT SNAPSHOT");
        cluster.status(1).filter(|status| status.snapshot >= commit)
    });
    servers.kill(1);

    let files = checksums(&cluster.data(1));
    let old_log_bytes = cluster.log_text(1).len();
    cluster.serve_after(1, &small_cap.shell_command());
    let status = cluster.wait_exit(1, TIMEOUT);
    assert!(status.code().is_some_and(|code| code != 0), "the server has ended with {status}");
    let log = cluster.log_text(1).split_off(old_log_bytes);
    let needed = log.split_once("needs about ").and_then(|(_, rest)| rest.split_once(" MiB"));
    let needed_mib = needed.and_then(|(number, _)| number.parse::<usize>().ok());
    assert!(needed_mib.is_some_and(|mib| (140..=512).contains(&mib)), "{log}");
    assert!(log.contains("has 128 MiB"), "{log}");
    assert_eq!(checksums(&cluster.data(1)), files);

    servers.bring_back(1);
    assert_eq!(servers.call(1, "DBSIZE").number(), KEYS);
}
