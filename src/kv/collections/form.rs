//! A collection as a snapshot and the state hash see it: a form, and elements in order.

use serde::{Deserialize, Serialize};

use super::list::list_sum;
use super::sequence::{Entry, Iter, digest};
use super::sorted_set::{score_of, score_order};
use super::table::{name_order, pair_hash};
use super::{Collection, StreamPart};
use crate::config::limits::{
    PACKED_HASH_FIELDS_MAX, PACKED_SET_INTEGERS_MAX, PACKED_SET_MEMBERS_MAX,
    PACKED_SORTED_SET_MEMBERS_MAX,
};
use crate::kv::digest::Sum;

/// The type of a collection, and its representation as far as that affects the order of elements.
/// The order decides what SPOP removes, so the form is part of the replicated state. The positions
/// of the variants are part of the snapshot format and of the state hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) enum Form {
    List,
    PackedHash,
    Hash,
    IntegerSet,
    PackedSet,
    Set,
    PackedSortedSet,
    SortedSet,
    Stream,
}

/// An element of a collection of any type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Element<'a> {
    /// An element of a list, or a member of a set.
    Plain(&'a [u8]),
    /// A field of a hash, and its value.
    Field(&'a [u8], &'a [u8]),
    /// A field, its value and its deadline: a log time or, with the top bit set, a time of day.
    ExpiringField(&'a [u8], &'a [u8], u64),
    /// A member of a sorted set, and its score.
    Scored(&'a [u8], f64),
    /// A part of a stream, which may hold several entries or none.
    Stream(StreamPart<'a>),
}

impl Form {
    pub(super) fn has_values(self) -> bool {
        !matches!(self, Form::List | Form::IntegerSet | Form::PackedSet | Form::Set)
    }

    /// The maximum number of elements, if the form is a packed one.
    pub(super) fn packed_len_max(self) -> Option<usize> {
        match self {
            Form::PackedHash => Some(PACKED_HASH_FIELDS_MAX),
            Form::IntegerSet => Some(PACKED_SET_INTEGERS_MAX),
            Form::PackedSet => Some(PACKED_SET_MEMBERS_MAX),
            Form::PackedSortedSet => Some(PACKED_SORTED_SET_MEMBERS_MAX),
            Form::List | Form::Hash | Form::Set | Form::SortedSet | Form::Stream => None,
        }
    }
}

impl Collection {
    /// Calls `each` on every element in order, stopping at the first error.
    pub(in crate::kv) fn each_element<E>(
        &self,
        each: &mut dyn FnMut(Element<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        if let Collection::Set(set) = self {
            return set.iter().try_for_each(|member| each(Element::Plain(&member)));
        }
        if let Collection::Stream(stream) = self {
            return stream.parts().try_for_each(|part| each(Element::Stream(part)));
        }
        self.entries().try_for_each(|entry| {
            each(match self {
                Collection::Hash(_) => Element::Field(entry.name.get(), entry.value.get()),
                Collection::ExpiringHash(hash) => {
                    let name = entry.name.get();
                    let value = entry.value.get();
                    let expiring = |at| Element::ExpiringField(name, value, u64::from(at));
                    hash.deadline(name).map_or(Element::Field(name, value), expiring)
                }
                Collection::SortedSet(_) => Element::Scored(entry.name.get(), score_of(entry)),
                _ => Element::Plain(entry.name.get()),
            })
        })
    }

    /// Like `state_hash`, but recomputed from every byte. It differs if the entries of a sorted
    /// tree are out of order, because a snapshot of them could not be loaded.
    pub(in crate::kv) fn recomputed_hash(&self) -> u64 {
        if let Collection::Stream(stream) = self {
            return self.hash_with(stream.recomputed_sum());
        }
        let form = self.form();
        if form == Form::List {
            return self.hash_with(list_sum(self.entries().map(|it| digest(it.name.get()))));
        }
        let mut sum = Sum::default();
        let mut previous = None;
        if let Collection::ExpiringHash(hash) = self {
            let deadlines = hash.deadlines.entries(0..hash.deadlines.len());
            let hash_of = |it: Entry<'_>| pair_hash(digest(it.name.get()), digest(it.value.get()));
            sum = deadlines.map(hash_of).collect();
        }
        for entry in self.entries() {
            let name = digest(entry.name.get());
            sum.add(pair_hash(name, digest(entry.value.get())));
            let key = match form {
                Form::Hash | Form::Set => (name_order(name), entry.name.get()),
                Form::SortedSet => (score_order(score_of(entry)), entry.name.get()),
                _ => continue,
            };
            sum.add(u64::from(previous.replace(key) >= Some(key)));
        }
        self.hash_with(sum)
    }

    /// Those of its sequence, which a stream does not have.
    pub(super) fn entries(&self) -> Iter<'_> {
        match self {
            Collection::Hash(hash) => hash.0.0.iter(),
            Collection::ExpiringHash(hash) => hash.fields.0.0.iter(),
            Collection::List(list) => list.0.iter(),
            Collection::Set(set) => set.table.0.iter(),
            Collection::SortedSet(set) => set.entries(0..set.len()),
            Collection::Stream(_) => Iter::default(),
        }
    }
}

/// Equal collections behave alike, whatever the shapes of their trees.
impl PartialEq for Collection {
    fn eq(&self, other: &Collection) -> bool {
        fn strings(entry: Entry<'_>) -> [&[u8]; 2] {
            [entry.name.get(), entry.value.get()]
        }
        if let (Collection::Stream(stream), Collection::Stream(other)) = (self, other) {
            return stream.parts().eq(other.parts());
        }
        self.form() == other.form()
            && self.state_hash() == other.state_hash()
            && self.entries().map(strings).eq(other.entries().map(strings))
    }
}

impl Eq for Collection {}

impl std::hash::Hash for Collection {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        state.write_u64(self.state_hash());
    }
}
