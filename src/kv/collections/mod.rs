//! The data structures of hashes, lists, sets, sorted sets and streams. They know nothing of
//! commands.
//!
//! A clone takes constant time and shares memory with the original. An operation on one element
//! takes logarithmic time at most. Every order is the same on all servers, and after a restart.
//!
//! All types but the [`stream`] are built from one structure, the [`sequence`]: a single allocation
//! while it is small, and a copy-on-write B+ tree when it is large.
//!
//! | type | order while packed | order as a tree |
//! |---|---|---|
//! | [`List`] | position | position |
//! | [`Hash`](struct@Hash) | insertion | hash of the field |
//! | [`Set`] | numeric if all are integers, otherwise insertion | hash of the member |
//! | [`SortedSet`] | score | score, and a second tree by hash of the member |

mod builder;
mod convert;
mod expiring_hash;
mod form;
mod list;
mod sequence;
mod set;
mod sorted_set;
mod stream;
mod table;
#[cfg(test)]
mod tests;

pub(super) use builder::Builder;
pub(super) use expiring_hash::{ExpiringHash, FIELD_DEADLINE_MS_MAX, Fields, FieldsMut};
pub use form::Element;
pub(super) use form::Form;
pub(super) use list::List;
pub(super) use set::{Member, Set};
pub(super) use sorted_set::SortedSet;
pub(super) use stream::{
    Consumer, Cursor, Group, Keep, PENDING_MEMORY_BYTES, Stream, StreamBuilder,
};
pub use stream::{Delivery, StreamCounters, StreamEntry, StreamId, StreamPart};
pub(super) use table::Hash;

use triomphe::Arc;

use super::digest::{Digest, Kind, Sum};
use sorted_set::Members;

/// The size up to which Redis packs a list.
const LISTPACK_BYTES_MAX: usize = 8192;

/// The memory of an [`ExpiringHash`] and of its entry in the store's index, and what a deadline
/// takes beyond the name of its field. Both are part of the log format.
const EXPIRING_HASH_BYTES: usize = 192;
const FIELD_DEADLINE_BYTES: usize = 48;

/// A value that is not a string.
#[derive(Clone, Debug)]
pub(super) enum Collection {
    Hash(Hash),
    ExpiringHash(Arc<ExpiringHash>),
    List(List),
    Set(Set),
    SortedSet(SortedSet),
    Stream(Stream),
}

/// How far a collection has been defragmented. It is safe to use with any other collection.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress {
    position: usize,
    last_block: Option<StreamId>,
}

/// One of the types in a [`Collection`].
pub(super) trait CollectionType: Default + Into<Collection> {
    fn of(collection: &Collection) -> Option<&Self>;
    fn of_mut(collection: &mut Collection) -> Option<&mut Self>;
}

macro_rules! collection_types {
    ($($name:ident),*) => {$(
        impl CollectionType for $name {
            fn of(collection: &Collection) -> Option<&Self> {
                if let Collection::$name(it) = collection { Some(it) } else { None }
            }

            fn of_mut(collection: &mut Collection) -> Option<&mut Self> {
                if let Collection::$name(it) = collection { Some(it) } else { None }
            }
        }

        impl From<$name> for Collection {
            fn from(it: $name) -> Collection {
                Collection::$name(it)
            }
        }
    )*};
}

collection_types!(Hash, List, Set, SortedSet, Stream);

impl Form {
    /// What TYPE returns.
    pub(super) fn type_name(self) -> &'static str {
        match self {
            Form::List => "list",
            Form::PackedHash | Form::Hash => "hash",
            Form::IntegerSet | Form::PackedSet | Form::Set => "set",
            Form::PackedSortedSet | Form::SortedSet => "zset",
            Form::Stream => "stream",
        }
    }
}

fn collection_hash(form: Form, len: u64, sum: Sum) -> u64 {
    Digest::of(Kind::Element).number(form as u64).number(len).number(sum.value()).value()
}

impl Collection {
    /// What TYPE returns.
    pub(super) fn type_name(&self) -> &'static str {
        self.form().type_name()
    }

    pub(super) fn form(&self) -> Form {
        match self {
            Collection::List(_) => Form::List,
            Collection::Stream(_) => Form::Stream,
            Collection::Hash(hash) => hash.form(),
            Collection::ExpiringHash(hash) => hash.fields.form(),
            Collection::Set(set) if set.is_binary => Form::IntegerSet,
            Collection::Set(set) if set.table.0.tree().is_some() => Form::Set,
            Collection::Set(_) => Form::PackedSet,
            Collection::SortedSet(set) => match set.0 {
                Members::Packed(_) => Form::PackedSortedSet,
                Members::Trees(_) => Form::SortedSet,
            },
        }
    }

    /// The hash of its form and contents, in constant time.
    pub(super) fn state_hash(&self) -> u64 {
        self.hash_with(self.sum())
    }

    fn sum(&self) -> Sum {
        match self {
            Collection::Hash(hash) => hash.0.0.sum(),
            Collection::List(list) => list.0.sum(),
            Collection::Stream(stream) => stream.sum(),
            Collection::Set(set) => set.table.0.sum(),
            Collection::SortedSet(set) => set.sum(),
            Collection::ExpiringHash(hash) => {
                Sum::from_iter([hash.fields.0.0.sum().value(), hash.deadlines.sum().value()])
            }
        }
    }

    fn hash_with(&self, sum: Sum) -> u64 {
        collection_hash(self.form(), self.len() as u64, sum)
    }

    /// What OBJECT ENCODING returns: Redis' name for the nearest representation.
    pub(super) fn encoding(&self) -> &'static str {
        match self.form() {
            Form::PackedHash if matches!(self, Collection::ExpiringHash(_)) => "listpackex",
            // An element of a listpack has a second length, at its end.
            Form::List if self.bytes() + self.len() > LISTPACK_BYTES_MAX => "quicklist",
            Form::List | Form::PackedHash | Form::PackedSet | Form::PackedSortedSet => "listpack",
            Form::IntegerSet => "intset",
            Form::Hash | Form::Set => "hashtable",
            Form::SortedSet => "skiplist",
            Form::Stream => "stream",
        }
    }

    /// The number of fields, elements, members or entries. It includes expired fields.
    pub(super) fn len(&self) -> usize {
        match self {
            Collection::Hash(hash) => hash.len(),
            Collection::ExpiringHash(hash) => hash.fields.len(),
            Collection::List(list) => list.len(),
            Collection::Set(set) => set.len(),
            Collection::SortedSet(set) => set.len(),
            Collection::Stream(stream) => stream.len(),
        }
    }

    /// Whether no key may hold it: it is empty, and not a stream.
    pub(super) fn is_void(&self) -> bool {
        self.len() == 0 && !matches!(self, Collection::Stream(_))
    }

    /// About the size of the contents in a snapshot, in constant time. The same on all servers.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Collection::Hash(hash) => hash.0.0.bytes(),
            Collection::List(list) => list.0.bytes(),
            Collection::Set(set) => set.table.0.bytes(),
            Collection::SortedSet(set) => set.bytes(),
            Collection::ExpiringHash(hash) => hash.fields.0.0.bytes() + hash.deadlines.bytes(),
            Collection::Stream(stream) => stream.bytes(),
        }
    }

    /// What a stream or the deadlines of fields take in memory beyond `bytes`, or else 0. The same
    /// on all servers.
    pub(super) fn overhead_bytes(&self) -> usize {
        match self {
            Collection::Stream(it) => it.memory_bytes() - it.bytes(),
            Collection::ExpiringHash(it) => {
                EXPIRING_HASH_BYTES + it.deadlines.len() * FIELD_DEADLINE_BYTES
            }
            _ => 0,
        }
    }

    /// The memory that it takes on this server, in constant time. No outcome may depend on it.
    pub(super) fn memory_bytes(&self) -> usize {
        match self {
            Collection::Hash(hash) => hash.0.0.memory_bytes(),
            Collection::List(list) => list.0.memory_bytes(),
            Collection::Set(set) => set.table.0.memory_bytes(),
            Collection::SortedSet(set) => set.memory_bytes(),
            Collection::ExpiringHash(hash) => {
                EXPIRING_HASH_BYTES + hash.fields.0.0.memory_bytes() + hash.deadlines.memory_bytes()
            }
            Collection::Stream(stream) => stream.memory_bytes(),
        }
    }

    #[cfg(test)]
    pub(super) fn addresses(&self) -> Vec<*const u8> {
        match self {
            Collection::Stream(stream) => stream.addresses(),
            _ => self.entries().map(|entry| entry.name.get().as_ptr()).collect(),
        }
    }

    /// Moves a small part to new allocations. Returns where to continue, or `None` at the end.
    pub(super) fn defragment(
        &mut self,
        from: Progress,
        work_bytes: &mut usize,
    ) -> Option<Progress> {
        let position = match self {
            Collection::Hash(hash) => hash.0.0.defragment(from.position, work_bytes),
            Collection::List(list) => list.0.defragment(from.position, work_bytes),
            Collection::Set(set) => set.table.0.defragment(from.position, work_bytes),
            Collection::SortedSet(set) => set.defragment(from.position, work_bytes),
            // The positions after those of the fields are in the deadlines.
            Collection::ExpiringHash(hash) => {
                let ExpiringHash { fields, deadlines } = Arc::get_mut(hash)?;
                match from.position.checked_sub(fields.len()) {
                    None => fields.0.0.defragment(from.position, work_bytes).or(Some(fields.len())),
                    Some(at) => Some(fields.len() + deadlines.defragment(at, work_bytes)?),
                }
            }
            Collection::Stream(stream) => {
                let last_block = Some(stream.defragment(from.last_block, work_bytes)?);
                return Some(Progress { last_block, ..from });
            }
        }?;
        Some(Progress { position, ..from })
    }
}

/// The first position below `len` for which `is_before` is false, or `len`, by binary search. The
/// positions that it asks about depend only on `len` and the answers.
fn partition_point(len: usize, is_before: &dyn Fn(usize) -> bool) -> usize {
    let mut low = 0_usize;
    let mut high = len;
    while low < high {
        let middle = low.midpoint(high);
        if is_before(middle) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}
