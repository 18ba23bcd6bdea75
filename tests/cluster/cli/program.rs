//! Runs the program and captures its output.

use std::process::{Command, Output, Stdio};

pub use crate::support::free_base_port;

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
