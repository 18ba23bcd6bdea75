//! The Raft core, for the programs in this folder. These are the very files that the product runs.

#[allow(dead_code, unused_imports, reason = "only the product uses some of the core's items")]
#[path = "../raft/mod.rs"]
pub mod raft;

/// The product adds the names of its earlier releases to the core. These programs need none.
mod compat {
    pub mod raft {
        pub mod membership {}
        pub mod message {}
        pub mod read_index {}
        pub mod types {}
    }
}
