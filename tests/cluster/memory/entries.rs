//! One request cannot kill small servers, whose memory the kernel limits with `ulimit -d`.

use std::process::Command;
use std::time::Duration;

use crate::support::{BINARY, Cluster, Connection, authorize, text, wait_for};

/// Far more than an unoptimized server needs for one entry.
const TIMEOUT: Duration = Duration::from_secs(300);

fn serve_with_mib(cluster: &Cluster, id: usize, mib: u64) {
    cluster.serve_after(id, &format!("ulimit -c 0 -d {}", mib << 10));
}

fn wait_for_budget(cluster: &Cluster, id: usize, mib: u64) {
    let expected = format!("+entry_memory_bytes: {}", mib << 20);
    wait_for(&expected, TIMEOUT, || {
        cluster.status(id)?;
        Connection::open(&cluster.address(id)).request("STATUS").contains(&expected).then_some(())
    });
}

#[test]
fn the_budget_follows_the_smallest_server_and_is_part_of_a_snapshot() {
    let cluster = Cluster::prepare(3);
    cluster.limit("entry_time_ms = 700");
    (1..=3).for_each(|id| cluster.init(id));
    (1..).zip([512, 512, 256]).for_each(|(id, mib)| serve_with_mib(&cluster, id, mib));
    wait_for_budget(&cluster, 1, 64);
    let status = authorize(Command::new(BINARY).args(["status", &cluster.address(1)])).output();
    let status = text(&status.expect("start the binary"));
    assert!(status.contains("700 ms and 64 MiB; the memory is limited by n3\n"), "{status}");
    let mut client = Connection::open(&cluster.address(1));
    assert!(client.request("INFO raft").concat().contains("raft_entry_memory_bytes:67108864"));
    assert!(client.request("CONFIG GET entry-time-ms").concat().contains("700"));

    client.call("RAFT SNAPSHOT");
    wait_for("a snapshot", TIMEOUT, || cluster.status(1).filter(|it| it.snapshot > 0));
    (1..=3).for_each(|id| cluster.kill(id));
    serve_with_mib(&cluster, 1, 512);
    wait_for_budget(&cluster, 1, 64); // without a leader, it has applied only the snapshot
    serve_with_mib(&cluster, 3, 384);
    wait_for_budget(&cluster, 1, 96);
}
