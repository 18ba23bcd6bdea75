//! Tests of the Raft core, without threads, sockets or disks.
//!
//! `tests/core` runs the same modules without building the server, so list a new one there too.

mod explore;
mod paper;
mod render;
mod scripts;
mod support;

/// The project's top directory, below which the scripts and the lessons are.
const ROOT: &str = env!("CARGO_MANIFEST_DIR");
