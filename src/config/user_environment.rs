//! Runs other programs in the environment that the user gave to this one.
//!
//! Under a memory limit, `main` restarts the binary with variables for its allocators. Other
//! programs obey some of them too, and would become much slower.

use std::env;
use std::ffi::OsStr;
use std::process::Command;

/// Marks the restarted program, and lists the variables that were added, separated by spaces. A
/// name that starts with `RAFT_SERVER_` would be a setting.
pub const ADDED_VARIABLES: &str = "RAFT_RESTARTED_UNDER_LIMIT";

/// Like [`Command::new`], without the added variables.
pub(crate) fn user_command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    let added = env::var(ADDED_VARIABLES).unwrap_or_default();
    for name in added.split_whitespace().chain([ADDED_VARIABLES]) {
        command.env_remove(name);
    }
    command
}
