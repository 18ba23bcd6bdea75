//! Lists the keys of a snapshot, its roster and the number of its users, without building the
//! state. Only one item is in memory at a time.
//!
//! Items are only decoded. Validating their order and the hash is left to
//! [`Restore`](super::Restore).

use super::record::Record;
use super::restore::{RestoreError, take_record};
use crate::kv::collections::Element;
use crate::kv::database::Database;
use crate::kv::roster;
use crate::kv::store::StoredDeadline;

/// The bytes of each record in an item that [`write()`](super::write()) has produced.
pub(crate) fn split_records(mut item: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (_, rest) = postcard::take_from_bytes::<Record<'_>>(item).ok()?;
        item.split_off(..item.len() - rest.len())
    })
}

/// A key-value pair, borrowed from its item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pair<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
    /// The log index of its last write.
    pub version: u64,
    /// When it expires, if ever: a time of day if it was given as one, and otherwise a log time.
    pub deadline_ms: Option<u64>,
}

/// A key that holds a collection, borrowed from its item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CollectionKey<'a> {
    /// The key.
    pub key: &'a [u8],
    /// What TYPE returns for it.
    pub type_name: &'static str,
    /// The number of its elements.
    pub len: u64,
    /// See [`Pair::version`].
    pub version: u64,
    /// See [`Pair::deadline_ms`].
    pub deadline_ms: Option<u64>,
}

/// A part of the contents of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Content<'a> {
    /// The keys that follow are in this database. Those before the first are in database 0.
    Database(Database),
    /// A key that holds a string.
    Pair(Pair<'a>),
    /// A key that holds a collection. Its elements follow, and may continue in later items.
    Collection(CollectionKey<'a>),
    /// An element of the last collection. A field's deadline is like [`Pair::deadline_ms`].
    Element(Element<'a>),
}

/// Calls `each` on the contents of `item`, stopping at the first error. `number` is the position of
/// the item in the snapshot, for error messages.
pub fn contents<E: From<RestoreError>>(
    number: u64,
    item: &[u8],
    each: &mut dyn FnMut(Content<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let mut rest = item;
    while !rest.is_empty() {
        content_of(take_record(number, &mut rest)?).map_or(Ok(()), &mut *each)?;
    }
    Ok(())
}

fn content_of(record: Record<'_>) -> Option<Content<'_>> {
    Some(match record {
        Record::Database { database, .. } => Content::Database(database),
        Record::Pair { key, value, version, deadline }
        | Record::PatchedPair { key, value, version, deadline } => {
            let deadline_ms = deadline.map(StoredDeadline::ms);
            Content::Pair(Pair { key: key.0, value: value.0, version, deadline_ms })
        }
        Record::Collection(head) => Content::Collection(CollectionKey {
            key: head.key.0,
            type_name: head.form.type_name(),
            len: head.len,
            version: head.version,
            deadline_ms: head.deadline.map(StoredDeadline::ms),
        }),
        Record::ExpiringField { name, value, deadline } => {
            let deadline_ms = StoredDeadline::from(deadline).ms();
            Content::Element(Element::ExpiringField(name.0, value.0, deadline_ms))
        }
        other => Content::Element(other.as_element()?),
    })
}

/// The records of the roster, if they are in this item. They precede the users and the keys.
pub fn roster_in(item: &[u8]) -> Option<Vec<roster::Record>> {
    let mut rest = item;
    loop {
        match postcard::take_from_bytes(rest).ok()? {
            (Record::Roster { records, .. }, _) => return Some(records),
            (_, after) => rest = after,
        }
    }
}

/// Counts the users of a snapshot, which precede its keys.
#[derive(Clone, Copy, Debug, Default)]
pub struct UserCount {
    users: usize,
    was_ever_protected: bool,
}

impl UserCount {
    /// Consumes the next item. Returns whether later items may hold more users.
    pub fn item(&mut self, item: &[u8]) -> bool {
        let mut rest = item;
        while let Ok((record, after)) = postcard::take_from_bytes(rest) {
            match record {
                Record::Encoding(_) | Record::Header { .. } | Record::Cluster(_) => {}
                Record::Roster { .. } => {}
                Record::Users { was_ever_protected } => {
                    self.was_ever_protected = was_ever_protected;
                }
                Record::User { .. } | Record::ConfinedUser { .. } => self.users += 1,
                _ => return false,
            }
            rest = after;
        }
        rest.is_empty()
    }

    /// The number of users, including `default`. `None` if that is the only one, and has always
    /// been open to everyone.
    pub fn finish(self) -> Option<usize> {
        (self.users > 1 || self.was_ever_protected).then_some(self.users)
    }
}
