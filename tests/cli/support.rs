//! Runs the program and captures its output.

#[path = "../cluster/support/ports.rs"]
#[expect(dead_code, reason = "these tests need only blocks of ports")]
mod ports;

use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use ports::is_free;

pub const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster.toml");

pub const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/run_cluster.sh");

/// The program, without any `RAFT_SERVER_*` variables of the test's environment.
pub fn raft_server(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-server"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("RAFT_SERVER_") {
            command.env_remove(name);
        }
    }
    command.env_remove("RAFT_PASSWORD").env_remove("REDISCLI_AUTH");
    command.args(arguments).stdin(Stdio::null());
    command
}

pub fn run(command: &mut Command) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = command.output().expect("start the program");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (status.code(), text(stdout), text(stderr))
}

/// Returns a base port for three servers. Their ports are free and below the ephemeral range, and
/// no other test of this process gets them.
pub fn free_base_port() -> u16 {
    const BLOCKS: u32 = 52;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    // The process id keeps concurrent test processes apart.
    let (block, shift) = (std::process::id() % BLOCKS, std::process::id() % 19 * 5);
    let next = |_| 10_000 + (block + NEXT.fetch_add(1, Ordering::Relaxed)) % BLOCKS * 400 + shift;
    let mut bases = (0..BLOCKS).map(next).map(|base| u16::try_from(base).expect("a port"));
    let offsets = [1, 2, 3, 101, 102, 103, 201, 202, 203, 301, 302, 303];
    bases.find(|base| offsets.iter().all(|offset| is_free(base + offset))).expect("free ports")
}
