//! The data directory: everything that one server keeps on disk.
//!
//! ```text
//! LOCK            advisory lock of the running server; holds its process id
//! README          a description of these files
//! identity.json   format, cluster id, server id, initial membership, journal id
//! met.json        the latest incarnation seen of each peer
//! met.json.new    a copy, which reserves space for the next version
//! addresses.json  the servers' ids and addresses, as the cluster last had them
//! backups.json    the newest scheduled backups, to notice if their volume goes missing
//! clock.json      the wall clock minus log time
//! committed.json  how much of the log is known to be committed
//! compacted.json  how much of the log a start need not keep in memory
//! rollback.txt    only after the cluster has lost committed entries: keeps the server stopped
//! token.json      only while `serve --bootstrap` or `--join` waits for a server id
//! founders.json   the directories that founded the cluster, if `serve --bootstrap` did
//! applying.json   only while the recovered log is applied: the current entry
//! skipped.json    the entries that `raft-server skip-entry` has named, if any
//! journal/        term, vote and log
//! snapshots/      the state machine at some index
//! tmp/            cleared at each start
//! ```
//!
//! Raft tolerates servers that crash, but not servers that forget. A server that lost its disk and
//! came back empty could vote twice in one term. So a directory is created by [`init`] or
//! [`restore`], or by a server that the cluster has given an unused id (`empty.rs`).
//! [`DataDirectory::open`] checks that the directory belongs to the configured server, and
//! [`KnownPeers`] detects peers that run on a recreated, stale or cloned one.

mod check;
mod clock;
mod committed;
mod conflicts;
mod create;
mod damaged;
mod empty;
mod error;
mod fatal_entry;
mod format;
mod fs;
mod identity;
mod known_peers;
mod layout;
mod lock;
mod open;
mod replace;
mod small_files;
mod volume;

pub(crate) use check::{Occupancy, check, check_writable, enclosing};
pub(crate) use clock::ClockFile;
pub(crate) use committed::{CommittedFile, check_log_end, read_rollback, write_rollback};
pub(crate) use conflicts::Conflicts;
pub use create::{init, restore, write_files, write_snapshot_and_files};
pub(crate) use damaged::{DamagedDirectory, check_metadata, is_damage};
pub(crate) use empty::{EmptyDirectory, Founders};
pub use error::DirectoryError;
pub(crate) use error::io_error;
pub(crate) use fatal_entry::{Applying, ApplyingFile, read_skipped, write_skipped};
pub(crate) use format::FormatMarker;
pub(crate) use identity::unreleased_version;
pub use identity::{ExpectedIdentity, Identity, Origin, random_id, read_identity};
pub(crate) use known_peers::is_corruption;
pub use known_peers::{KnownPeers, PeerIncarnation};
pub(crate) use layout::DIRECTORY_FORMAT_OF_VERSION_6;
pub(crate) use layout::{ADDRESSES, ADDRESSES_NEW, LAST_BACKUPS, LAST_BACKUPS_NEW};
pub use layout::{DIRECTORY_FORMAT, DIRECTORY_FORMAT_MAX, JOURNAL, SNAPSHOTS};
pub use lock::lock_holder;
pub use open::{DataDirectory, check_layout};
pub use replace::Replacement;
pub(crate) use replace::is_set_aside;
pub(crate) use small_files::replace_for_owner;
pub(crate) use volume::is_volume_entry;
pub use volume::warnings;
