//! The tests of the Raft core, for whoever is editing it: `cargo test -p core-tests`.
//!
//! `cargo test --test raft` first rebuilds the whole server. This package compiles only the core
//! and what its tests need, from the same files and without optimization. It runs the unit tests in
//! `src/raft`, and all of `tests/raft` but the exhaustive search, which is too slow unoptimized.

#![cfg(test)]
#![allow(dead_code, unused_imports, reason = "the server and the search use the other items")]

// The tests name the core as the users of the full server do.
extern crate self as raft_server;

#[path = "../../src/raft/mod.rs"]
pub mod raft;

#[path = "../raft/paper/mod.rs"]
mod paper;
#[path = "../raft/render.rs"]
mod render;
#[path = "../raft/scripts/mod.rs"]
mod scripts;
#[path = "../raft/support.rs"]
mod support;

/// The project's top directory, below which the scripts and the lessons are.
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The scripts also record the dashboard's lessons.
#[path = "../../src/dashboard"]
mod dashboard {
    mod assets;
    mod message;
    mod narration;
    mod page;
    mod recording;
    mod state;

    pub use self::{message::*, narration::*, page::*, recording::*, state::*};
}

#[path = "../../src/config"]
mod config {
    pub mod naming;
}

mod internals {
    pub(crate) use crate::dashboard;
}
