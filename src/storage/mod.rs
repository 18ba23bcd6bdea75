//! What a server keeps on disk, and how it recovers that after a crash.
//!
//! Raft is safe only if a server remembers its term, its vote and every entry that it has
//! acknowledged (Figure 2, "persistent state"). This module makes them durable before the
//! acknowledgement is sent. After a crash it either recovers all of them or refuses to start; it
//! never guesses.
//!
//! | module | contents | depends on |
//! |---|---|---|
//! | [`disk`] | the file system interface: real, and in memory for crash tests | |
//! | [`journal`] | the write-ahead log: term, vote, entries | `disk` |
//! | [`snapshot`] | files that hold the state machine at one index (§7) | `disk` |
//! | [`directory`] | the data directory: identity, lock, known peers | all of the above |
//!
//! The manual's `storage` page gives an overview, and each module describes its file format.

pub(crate) mod archive;
pub mod directory;
pub mod disk;
pub mod journal;
pub mod snapshot;
pub(crate) mod state_file;
