//! The paper's tests with only the core, which builds in seconds. The grader runs them.

// The tests name the core as a library's user does.
extern crate self as raft_server;

#[path = "../raft/paper/mod.rs"]
mod paper;
#[path = "../../src/raft/mod.rs"]
pub mod raft;
#[path = "../raft/support.rs"]
mod support;

/// Makes Cargo rebuild whenever the grader has seen a change.
const _: Option<&str> = option_env!("RAFT_SOURCE_HASH");

fn main() {}
