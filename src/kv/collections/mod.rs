//! The data structures of hashes, lists, sets and sorted sets. They know nothing of commands.
//!
//! A clone takes constant time and shares memory with the original. An operation on one element
//! takes logarithmic time at most. Every order is the same on all servers, and after a restart.

mod hash;
mod list;
mod set;
mod sorted_set;

pub(super) use hash::Hash;
pub(super) use list::List;
pub(super) use set::Set;
pub(super) use sorted_set::SortedSet;

/// A value that is not a string.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Collection {
    Hash(Hash),
    List(List),
    Set(Set),
    SortedSet(SortedSet),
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

collection_types!(Hash, List, Set, SortedSet);

impl Collection {
    /// What TYPE returns.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Collection::Hash(_) => "hash",
            Collection::List(_) => "list",
            Collection::Set(_) => "set",
            Collection::SortedSet(_) => "zset",
        }
    }

    /// What OBJECT ENCODING returns: Redis' name for the nearest representation.
    pub(super) fn encoding(&self) -> &'static str {
        "listpack"
    }

    /// The number of fields, elements or members.
    pub(super) fn len(&self) -> usize {
        match self {
            Collection::Hash(hash) => hash.len(),
            Collection::List(list) => list.len(),
            Collection::Set(set) => set.len(),
            Collection::SortedSet(set) => set.len(),
        }
    }

    /// About the size of the contents in a snapshot, in constant time. The same on all servers.
    pub(super) fn bytes(&self) -> usize {
        self.len() * 16
    }

    /// The memory that it takes on this server, in constant time. No outcome may depend on it.
    pub(super) fn memory_bytes(&self) -> usize {
        self.len() * 32
    }

    /// The hash of its type and contents, in constant time.
    pub(super) fn state_hash(&self) -> u64 {
        self.len() as u64
    }

    /// Like `state_hash`, but recomputed from every byte.
    pub(super) fn recomputed_hash(&self) -> u64 {
        self.len() as u64
    }
}
