//! Leases and locks on real servers. `src/kv/tests/types/leases.rs` has the rules in detail.

mod counter;
mod leases;
mod lock_command;
mod locks;
mod manual;

use std::time::Duration;

use crate::support::{Cluster, Connection, info_number, wait_for};

/// Far longer than any event takes.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The TTL of a lease that must not run out during a test.
const HOUR_MS: u64 = 3_600_000;

fn connect(cluster: &Cluster, id: usize) -> Connection {
    Connection::open(&cluster.address(id))
}

fn number(reply: &str) -> i64 {
    let number = reply.strip_prefix(':').and_then(|digits| digits.parse().ok());
    number.unwrap_or_else(|| panic!("expected an integer, got {reply:?}"))
}

fn grant(cluster: &Cluster, id: usize, ttl_ms: u64) -> i64 {
    number(&cluster.client(id).retry(&format!("LEASE GRANT {ttl_ms}")))
}

/// Takes the free lock `job` under a new lease, and returns the lease and the token.
fn hold(cluster: &Cluster, id: usize) -> (i64, i64) {
    let lease = grant(cluster, id, HOUR_MS);
    (lease, number(&cluster.client(id).retry(&format!("LOCK job first LEASE {lease}"))))
}

/// A client in LOCK counts as blocked once its place is committed.
fn blocked_clients(cluster: &Cluster, id: usize) -> usize {
    info_number(&cluster.client(id).retry("INFO clients"), "blocked_clients")
}

fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(what, TIMEOUT, || condition().then_some(()));
}
