//! Snapshot files: the whole state machine at one log index (§7).
//!
//! The state machine decides what a snapshot contains. Here a file is a header and a sequence of
//! opaque *items*. Once a snapshot exists, the journal segments that it covers are removed, and it
//! is the only copy of their data. Hence two invariants:
//!
//! - A file gets a snapshot's name only after it has been synced and read back in full.
//! - No part of a file is used before its checksum has been verified.
//!
//! [`Snapshots`] is the directory. It creates a [`Writer`] for the server's own state or a
//! [`Receiver`] for the leader's, and both finish as a [`SnapshotFile`]. A [`Reader`] decodes the
//! [`format`](mod@format).

mod error;
mod file;
pub mod format;
mod names;
pub mod reader;
mod receiver;
mod snapshots;
mod temporary;
mod writer;

pub use error::SnapshotError;
pub use file::{SnapshotFile, open, verify};
pub use format::Header;
pub use names::{entry_of_name, file_name, is_being_written, is_temporary};
pub use reader::{Reader, Summary};
pub use receiver::Receiver;
pub use snapshots::{Discovered, Options, Snapshots, discover, list};
pub use writer::Writer;
