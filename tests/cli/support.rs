//! Runs the program and captures its output.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use socket2::{Domain, Socket, Type};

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

/// Binds without listening. A process that another test is starting holds a copy of every socket
/// until its `exec`, and a copy of a listener would keep the server from binding the port.
fn is_free(port: u16) -> bool {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.set_reuse_address(true).expect("a socket option");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()).is_ok()
}
