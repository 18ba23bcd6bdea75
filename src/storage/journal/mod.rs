//! The journal: the write-ahead log that holds Raft's persistent state (Figure 2).
//!
//! Everything the core wants durable at one time (term, vote, entries) goes into one *batch*, which
//! takes one write and one sync. Batches are numbered, checksummed, and appended to *segment* files
//! named `00000001.seg`, `00000002.seg`, … Nothing is changed in place: an entry whose index is
//! already in the log replaces that entry and all after it when the journal is replayed.
//!
//! # Invariants
//!
//! - Batch n+1 is written only after batch n is synced. So any trace of n+1 proves that n was once
//!   complete, which is how recovery tells corruption from a torn write. When writes pause, an
//!   empty batch, the *seal*, provides this proof for the last real one.
//! - A new segment's name is synced before its first batch is acknowledged, so the directory itself
//!   is the list of segments.
//! - Each segment but the first begins with a `Head` record that summarizes all earlier ones. Old
//!   segments can therefore be removed once a snapshot covers their entries (§7).
//! - After a failed write or sync, nothing more is written until the process restarts.
//!
//! # Reading order
//!
//! | part | modules |
//! |---|---|
//! | format | [`batch`], [`record`] |
//! | writing | [`Journal`]; [`reserve`] preallocates; [`maintenance`] recycles segments |
//! | reading | [`scan`] within a segment, [`reader`] across segments; [`RecoveredState`] |
//! | startup | [`recovery`] with `outline`; [`dump`] prints what it would find |
//! | while running | `scrub` reads the segments again |

pub mod batch;
pub mod dump;
mod error;
pub mod maintenance;
pub(crate) mod outline;
pub mod reader;
pub mod record;
pub mod recovery;
mod replay;
pub mod reserve;
pub mod scan;
pub(crate) mod scrub;
pub(super) mod segment;
mod spare;
mod writer;

pub use error::{Damage, JournalError, REPLACEMENT_ADVICE};
pub use replay::RecoveredState;
pub use segment::{is_spare, segment_name, segment_number};
pub use writer::{Journal, Options};
