//! What the real-process tests share: clusters, clients, load, and waiting.

mod access;
mod certificates;
mod client;
mod cluster;
mod connection;
mod driver;
mod http;
mod info;
mod load;
mod metrics;
mod ports;
mod release;
mod security;
mod stream;
mod system;
mod tools;
mod turns;
mod workload;

use std::env;
use std::ffi::OsString;
use std::time::{Duration, Instant};

pub use access::{Access, authorize};
pub use certificates::{Authority, Identity, Subject, write_private};
pub use client::{Answer, Client};
pub use cluster::Cluster;
pub use connection::{Connection, Protocol, REPLY_TIMEOUT, connect_socket};
pub use driver::{
    Driver, open_idle_connections, reader_threads, thread_names, wait_until_all_are_polled,
};
pub use http::{HttpResponse, http_exchange, http_get};
pub use info::{info_field, info_number};
pub use load::{Load, StopOnDrop};
pub use metrics::Metrics;
pub use ports::{free_base_port, free_ports};
pub use release::last_release;
pub use security::PASSWORD;
pub use stream::Stream;
#[cfg(target_os = "linux")]
pub use system::build_library;
pub use system::{copy_dir, output_within, text};
pub use tools::{finish, json, run, says, succeed, tool};

/// The binary under test.
pub const BINARY: &str = env!("CARGO_BIN_EXE_raft-server");

/// The longest a cluster may take to elect a leader that has committed an entry of its term.
pub const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// `[limits]` for clusters with small disks or segments. Each new segment is preallocated for the
/// largest request, so with the default limits every rotation would write megabytes of zeros.
pub const SMALL_REQUESTS: &str = "key_bytes = 1024\nvalue_bytes = 4096\nline_bytes = 16384\n\
    request_bytes = 16384\ntransaction_bytes = 16384";

/// The longest that a few password hashes may take while other tests keep the processors busy.
const HASH_TIMEOUT: Duration = Duration::from_secs(30);

/// What a cluster's servers run: [`BINARY`], unless `RAFT_CLUSTER_BINARY` names another build.
fn server_binary() -> OsString {
    env::var_os("RAFT_CLUSTER_BINARY").unwrap_or_else(|| BINARY.into())
}

/// Whether `RAFT_TEST_WIDE=1` asks for more repetitions of each fault.
pub fn wide() -> bool {
    env::var_os("RAFT_TEST_WIDE").is_some_and(|value| value == "1")
}

/// The servers' `[tuning] fast_paths` setting: true unless `RAFT_TEST_FAST_PATHS=false`.
pub fn fast_paths() -> bool {
    env::var("RAFT_TEST_FAST_PATHS")
        .map_or(true, |value| value.parse().expect("RAFT_TEST_FAST_PATHS is true or false"))
}

/// Whether `RAFT_TEST_SECURE=true` gives every cluster TLS on both ports and a password.
pub fn secure() -> bool {
    env::var("RAFT_TEST_SECURE")
        .is_ok_and(|value| value.parse().expect("RAFT_TEST_SECURE is true or false"))
}

/// Polls until `poll` returns a value, and panics with `what` on timeout.
pub fn wait_for<T>(what: &str, timeout: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = poll() {
            return value;
        }
        assert!(start.elapsed() < timeout, "timed out after {timeout:?} waiting for: {what}");
        // Back off, because some polls start a process.
        let backoff = start.elapsed() / 8;
        std::thread::sleep(backoff.clamp(Duration::from_millis(5), Duration::from_millis(50)));
    }
}

/// Runs `attempt` a second time if it misses a time bound, because the whole machine can stall.
/// Correctness is checked by assertions inside `attempt`, which are never retried.
pub fn retry_if_slow(mut attempt: impl FnMut() -> Result<(), String>) {
    let Err(first) = attempt() else { return };
    if let Err(second) = attempt() {
        panic!("too slow twice in a row:\n{first}\n{second}");
    }
}

/// Lets the load run before and between faults. It waits for no particular event.
pub fn let_load_run() {
    std::thread::sleep(Duration::from_millis(if wide() { 2000 } else { 400 }));
}
