//! What a server keeps on disk, and how it finds out after a crash what it really kept.
//!
//! Raft's promises (Figure 2, "persistent state") hold as far as the disk remembers them. This room
//! has one idea, the *batch*: all that the core wants durable goes into one write and one sync,
//! framed so that a later start can tell an interrupted write from damage. Reading order:
//!
//! - [`disk`]: the few things we ask of a file system; [`memory_disk`] is a disk that fails on
//!   request, [`recording_disk`] one that tries every crash.
//! - [`batch`]: the bytes of a batch; [`record`]: the records inside it.
//! - [`scan`]: finding the batches in a segment, and evidence behind the last one.
//! - [`journal`]: writing batches; [`reserve`]: reserving space for them; [`chores`]: work on other
//!   files meanwhile; [`walk`]: reading, and telling a torn write from damage; [`recovery`]: the
//!   state that a start finds, and making it durable.
//! - [`snapshot`]: the whole state machine at one index, in a file of its own; [`pace`]: writing it
//!   so that entries do not wait.
//! - [`identity`]: which server owns a data directory; [`init`]: making one; [`peers_met`]: the
//!   peers that this server has met; [`dump`]: the journal for people.

pub mod batch;
pub mod chores;
pub mod disk;
pub mod dump;
pub mod error;
pub mod identity;
pub mod init;
pub mod journal;
pub mod peers_met;
pub mod record;
pub mod recovery;
pub mod reserve;
pub mod scan;
pub mod snapshot;
pub mod walk;

mod compat;
#[doc(hidden)]
pub use compat::*;
