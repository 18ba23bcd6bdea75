//! Serializes the state machine for a snapshot, and restores it (§7).
//!
//! A snapshot is taken from a clone, a copy-on-write view that stays unchanged while the server
//! keeps applying entries. [`write()`] streams it as a sequence of *items*, so that only one is in
//! memory at a time, and [`Restore`] consumes them in the same order. To the files that store
//! items and the messages that carry them, they are opaque byte strings.
//!
//! An item is a concatenation of postcard-encoded *records*, without a count. Records are packed
//! into items of up to 32 KiB, and a larger record gets an item of its own. The records are:
//!
//! 1. `Encoding`: the format version. Nothing else is interpreted before it is known.
//! 2. `Header`: the applied index, the log time and the tombstone horizon.
//!    From cluster version 6 on, these follow: `Cluster`, which is the
//!    [`ClusterState`](super::cluster::ClusterState); `Roster`, with its records in the order of
//!    their places; `Users`, a `User` per user in name order, and a `UsersHistory` unless it is
//!    empty; and `HasHadLease`, `IndexOffset`, `Notifications`, `ScriptTime` and `Budgets` or
//!    `Limits`, if used. From version 8 on, `Leases` records have the leases and their waiters.
//! 3. A `Leases` record for each key that is under a lease.
//!    A `Pair` per key, in key order: value, version and deadline. Expired keys that are not yet
//!    removed are included, because they are part of the state.
//!    From version 6 on, a key can instead be a `Collection`, followed by an `Element`, `Field` or
//!    `Scored` for each of its elements, in order, or by a `Stream` for each [`StreamPart`].
//!    A large collection therefore spans many items. From version 7 on, a long string that has
//!    been edited or moved is a `PatchedPair`.
//! 4. A `Tombstone` per tombstone, in key order; a `HeldPop` per held pop, in the order of their
//!    ids, each followed by its `HeldElement`s; and `Swapped` if SWAPDB has involved the database.
//!    For each further database that has been used, `Database` follows, and 3 and 4 again.
//!    Then a `Script` per stored script follows, in the order of the digests, and from version 9
//!    on a `Library` per function library, in name order.
//! 5. A `Server` per session, in server order, each followed by its `Range`s, ascending.
//! 6. A `Client` per ONCE client, in name order, each followed by its cached `Reply`s, oldest
//!    first. From cluster version 6 on, an `EvictedClient` follows for each that is remembered,
//!    by generation and fingerprint.
//! 7. `End`: marks the snapshot complete and holds the state hash.
//!
//! Secondary indexes, sums and counts are derived from these. Content determines every order, so
//! equal states produce equal bytes. The deduplication tables must be included: without them, a
//! command retried after a snapshot would execute twice (S72).
//!
//! **Input is untrusted** (S98). Bytes from a disk or a peer may be corrupt or crafted, so every
//! invariant that the tables rely on is validated: order, bounds and mutual exclusion. A length in
//! an item never allocates more than the item holds. Finally, the restored state must match the
//! recorded hash.

mod byte_slice;
mod inspect;
mod keys;
pub(super) mod record;
pub(super) mod reply;
mod restore;
mod verifier;
mod writer;

pub use super::collections::{Delivery, Element, StreamEntry, StreamId, StreamPart};
pub(crate) use inspect::split_records;
pub use inspect::{CollectionKey, Content, Pair, UserCount, contents, roster_in};
pub use restore::{Restore, RestoreError};
pub(crate) use verifier::{Verified, Verifier};
pub use writer::write;
