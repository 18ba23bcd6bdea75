//! The Raft core, for the programs in this folder. The full server runs the very same files.

#[allow(dead_code, unused_imports, reason = "only the full server uses some of the core's items")]
#[path = "../raft/mod.rs"]
pub mod raft;

/// For the simulator, which checks that a new term resets this private field.
#[doc(hidden)]
pub fn verified_index(raft: &raft::Raft) -> raft::types::Index {
    raft.verified_index()
}
