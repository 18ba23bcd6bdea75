//! Deduplication: a request that is in the log twice executes once (§8; diss. §6.3).
//!
//! Raft applies each *entry* once, but a sender that gets no reply must retry, which can put the
//! same *request* in two entries. There are two kinds of sender, and a table for each:
//!
//! | sender | identifies a request by | table |
//! |---|---|---|
//! | a server's gateway, automatically | server, incarnation, sequence number | [`Sessions`] |
//! | a client that uses ONCE | its own name and sequence number | `OnceTable` |
//!
//! Both tables are part of the replicated state, so every server ignores the same entries.
//! A gateway's session caches no replies, because the gateway applies the entry itself.

mod capacity;
mod evicted;
mod once;
mod session;

pub(super) use capacity::Capacity;
pub(super) use once::OnceTable;
pub use session::Sessions;
