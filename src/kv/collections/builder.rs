//! Rebuilds a collection from its elements in a snapshot, which are untrusted input.

use triomphe::Arc;

use super::sequence::{Entry, INLINE_BYTES_MAX, Layout, Packed, Sequence, Text, Tree};
use super::set::{decode_integer, encode_integer};
use super::sorted_set::{INLINE_MEMBER_BYTES_MAX, Members, Trees, encode_score, score_order};
use super::table::{Table, entry_hash, named, sorted_by_name};
use super::{Collection, Element, ExpiringHash, Form, Hash, List, Set, SortedSet, expiring_hash};
use crate::config::limits::PACKED_ELEMENT_BYTES_MAX;
use crate::kv::bytes::parse_integer;
use crate::kv::digest::Sum;
use crate::kv::validate::{Validation, ensure};

/// [`Builder::discard`] waits until the elements have this size.
const DISCARDED_CHUNK_BYTES: usize = 32 * 1024;

/// A collection under construction. Elements are appended, so the leaves end up full.
#[derive(Clone, Debug)]
pub(in crate::kv) struct Builder {
    form: Form,
    tree: Tree,
    /// Those of the fields in `tree`, in the same order, as the entries of a sorted set.
    deadlines: Option<Tree>,
    /// What the discarded elements add to the sum of the hashes.
    discarded: Sum,
}

impl Builder {
    pub(in crate::kv) fn new(form: Form) -> Builder {
        let has_orders = !matches!(form, Form::List | Form::IntegerSet);
        let tree = Tree::new(Layout { has_orders, has_values: form.has_values() });
        Builder { form, tree, deadlines: None, discarded: Sum::default() }
    }

    /// Validates and adds the next element, in the order of [`Collection::each_element`].
    pub(in crate::kv) fn push(&mut self, element: Element<'_>) -> Validation {
        use Form::{IntegerSet, PackedHash, PackedSet, PackedSortedSet};
        let mut long_name = None;
        let mut long_value = None;
        let mut bytes = [0; 8];
        let entry = match (self.form, element) {
            (Form::List, Element::Plain(element)) => Entry {
                order: 0,
                name: Text::new(element, INLINE_BYTES_MAX, &mut long_name),
                value: Text::EMPTY,
            },
            (IntegerSet, Element::Plain(member)) => {
                let integer = parse_integer(member).ok_or("a member is not an integer")?;
                let name = Text::Inline(encode_integer(integer, &mut bytes));
                Entry { order: 0, name, value: Text::EMPTY }
            }
            (PackedSet | Form::Set, Element::Plain(member)) => {
                named(Text::new(member, INLINE_BYTES_MAX, &mut long_name), Text::EMPTY)
            }
            (
                PackedHash | Form::Hash,
                Element::Field(field, value) | Element::ExpiringField(field, value, _),
            ) => named(
                Text::new(field, INLINE_BYTES_MAX, &mut long_name),
                Text::new(value, INLINE_BYTES_MAX, &mut long_value),
            ),
            (PackedSortedSet | Form::SortedSet, Element::Scored(member, score)) => {
                ensure(!score.is_nan(), "a score is not a number")?;
                let name = Text::new(member, INLINE_MEMBER_BYTES_MAX, &mut long_name);
                Entry { order: score_order(score), name, value: encode_score(score, &mut bytes) }
            }
            _ => return Err("an element does not match the type of its collection"),
        };
        if let Some(len_max) = self.form.packed_len_max() {
            let longest = entry.name.get().len().max(entry.value.get().len());
            let fits = self.tree.len() < len_max && longest <= PACKED_ELEMENT_BYTES_MAX;
            ensure(fits, "a packed collection is too large")?;
        }
        ensure(self.may_follow(entry), "elements are not in order")?;
        self.tree.push(entry);
        if let Element::ExpiringField(field, _, deadline) = element {
            let mut long = None;
            let mut bytes = [0; 8];
            let name = Text::new(field, INLINE_MEMBER_BYTES_MAX, &mut long);
            let value = encode_score(expiring_hash::score_of(deadline.into()), &mut bytes);
            let deadlines = self.deadlines.get_or_insert_with(|| Tree::new(Trees::LAYOUT));
            deadlines.push(Entry { order: entry.order, name, value });
        }
        Ok(())
    }

    fn may_follow(&self, entry: Entry<'_>) -> bool {
        let last = || self.tree.len().checked_sub(1).map(|last| self.tree.nth(last));
        match self.form {
            Form::List | Form::PackedHash | Form::PackedSet => true,
            Form::IntegerSet => last().is_none_or(|last| {
                decode_integer(last.name.get()) < decode_integer(entry.name.get())
            }),
            _ => last().is_none_or(|last| last.key() < entry.key()),
        }
    }

    /// Frees the elements so far, for a caller that needs only [`Builder::into_hash`].
    ///
    /// The last element stays, because the next must follow it, and a list hashes each pair of
    /// neighbours. It is therefore in two chunks, and its own sum is subtracted once.
    pub(in crate::kv) fn discard(&mut self) -> Validation {
        if self.tree.bytes() < DISCARDED_CHUNK_BYTES || self.form.packed_len_max().is_some() {
            return Ok(());
        }
        let mut next = Builder::new(self.form);
        next.tree.push(self.tree.nth(self.tree.len() - 1));
        let overlap = next.clone().into_sum()?;
        self.discarded = std::mem::replace(self, next).into_sum()?;
        self.discarded.subtract(overlap.value());
        Ok(())
    }

    /// The hash of the collection of all `len` elements, including the discarded ones.
    pub(in crate::kv) fn into_hash(self, len: u64) -> Result<u64, &'static str> {
        Ok(super::collection_hash(self.form, len, self.into_sum()?))
    }

    fn into_sum(self) -> Result<Sum, &'static str> {
        Ok(Sum::from_iter([self.discarded.value(), self.finish()?.sum().value()]))
    }

    pub(in crate::kv) fn finish(self) -> Result<Collection, &'static str> {
        let Builder { form, tree, deadlines, .. } = self;
        ensure(tree.len() > 0, "a collection is empty")?;
        let sum = || tree.iter().map(entry_hash).collect::<Sum>();
        let packed = || Packed::collect(form.has_values(), sum(), tree.iter());
        let table = || match form.packed_len_max() {
            Some(_) => Table(Sequence::Packed(packed())),
            None => Table(Sequence::of_tree(tree.clone(), sum())),
        };
        if matches!(form, Form::PackedHash | Form::PackedSet | Form::PackedSortedSet) {
            sorted_by_name(&tree)?;
        }
        Ok(match form {
            Form::Stream => return Err("a stream has a builder of its own"),
            Form::List => List::of_tree(tree).into(),
            Form::PackedHash | Form::Hash => {
                let deadlines = match deadlines {
                    None => SortedSet::default(),
                    Some(by_name) if form == Form::Hash => SortedSet::of_table(by_name),
                    Some(unordered) => SortedSet::of_entries(&unordered),
                };
                ExpiringHash { fields: Hash(table()), deadlines }.into()
            }
            Form::IntegerSet | Form::PackedSet | Form::Set => {
                Set { table: table(), is_binary: form == Form::IntegerSet }.into()
            }
            Form::PackedSortedSet => SortedSet(Members::Packed(packed())).into(),
            Form::SortedSet => SortedSet(Members::Trees(Arc::new(Trees::of(tree)?))).into(),
        })
    }
}
