//! The popped elements of one database that may not have reached their clients yet.
//!
//! A pop moves its elements here. No command sees them, and they stay until an entry confirms the
//! pop or returns them. `server/pop_ledger.rs` decides which of the two happens. A write that would
//! have removed an element from its key discards it here, so that a return cannot undo that write.
//! The table belongs to a database's store, so a flush empties it and SWAPDB moves it.

use std::collections::BTreeSet;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use super::{EntryContext, Host, Store, StoredDeadline};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::digest::{Digest, Kind, Sum};

/// A write that names an element reaches only the requests that hold at most this many. Each of
/// their elements is indexed, which takes longer than popping it. Part of the log format.
const EDITED_ELEMENTS_MAX: usize = 16;

/// Discarding an element rebuilds its request, and one entry may discard thousands. So a deletion
/// does not reach a transaction with more pops from other keys. Part of the log format.
const OTHER_POPS_MAX: usize = 100;

/// A write that removes a range examines the held elements only if its key has at most this many.
const EXAMINED_ELEMENTS_MAX: usize = 256;

/// The hash of a key, the hash of one of its elements, and their request. Beyond a request's first
/// [`EDITED_ELEMENTS_MAX`] elements, the second is `None`.
type Posting = (u32, Option<u32>, PopId);

/// Identifies a request that pops. A transaction has one id for all its pops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct PopId {
    /// The server that the client is connected to.
    pub(crate) host: Host,
    pub(crate) number: u64,
}

/// Where an element was in its key. Postcard encodes by position: add variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::kv) enum PopOrigin {
    Left,
    Right,
    /// In a sorted set. These are the bits of the score, little-endian.
    Score([u8; 8]),
    /// In a set.
    Member,
}

/// What one command has popped.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct HeldPop {
    /// The index of its entry.
    pub(crate) index: u64,
    /// The log time of its entry, or of its last renewal.
    pub(crate) popped_ms: u64,
    pub(in crate::kv) key: Bytes,
    /// The deadline that the key had.
    pub(in crate::kv) deadline: Option<StoredDeadline>,
    /// A list's are in the order in which they were popped. Each has a snapshot record of its own.
    #[serde(skip)]
    pub(in crate::kv) elements: Vec<(PopOrigin, Bytes)>,
}

/// What one request has popped in one database. Only a transaction has later pops.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct RequestPops {
    first: HeldPop,
    later: Vec<HeldPop>,
    elements: usize,
    /// The sum of their hashes.
    sum: Sum,
}

/// The held pops of one database. A clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct HeldPops {
    requests: OrdMap<PopId, Arc<RequestPops>>,
    index: OrdSet<Posting>,
    sum: Sum,
    pub(super) memory_bytes: u64,
}

impl HeldPop {
    /// Its memory apart from its key and elements.
    pub(crate) const OVERHEAD_BYTES: usize = 256;

    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    pub(crate) fn elements(&self) -> impl Iterator<Item = &[u8]> {
        self.elements.iter().map(|(_, element)| &element[..])
    }

    pub(crate) fn element_count(&self) -> usize {
        self.elements.len()
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        let elements = self.elements.iter().map(|it| size_of_val(it) + it.1.len());
        (HeldPop::OVERHEAD_BYTES + self.key.len() + elements.sum::<usize>()) as u64
    }

    /// `earlier` is the number of elements before it in its request.
    fn postings(&self, id: PopId, earlier: usize) -> impl Iterator<Item = Posting> {
        let key = crc32fast::hash(&self.key);
        let is_small = earlier + self.elements.len() <= EDITED_ELEMENTS_MAX;
        let elements = self.elements().take_while(move |_| is_small).map(crc32fast::hash);
        elements.map(Some).chain((!is_small).then_some(None)).map(move |it| (key, it, id))
    }

    fn hash_at(&self, PopId { host, number }: PopId, position: usize) -> u64 {
        let id = [host.server.into(), host.incarnation, number, position as u64];
        let numbers =
            id.into_iter().chain([self.index, self.popped_ms]).chain(self.deadline.map(u64::from));
        let mut digest = numbers.fold(Digest::of(Kind::Element), Digest::number).bytes(&self.key);
        for (origin, element) in &self.elements {
            digest = match origin {
                PopOrigin::Left => digest.number(0),
                PopOrigin::Right => digest.number(1),
                PopOrigin::Score(bits) => digest.number(2).number(u64::from_le_bytes(*bits)),
                PopOrigin::Member => digest.number(3),
            };
            digest = digest.bytes(element);
        }
        digest.value()
    }
}

impl RequestPops {
    /// In the order of their execution.
    pub(in crate::kv) fn iter(&self) -> impl DoubleEndedIterator<Item = &HeldPop> {
        std::iter::once(&self.first).chain(&self.later)
    }
}

impl HeldPops {
    /// In the order of their ids, and of their execution within one request.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (PopId, &HeldPop)> {
        self.requests.iter().flat_map(|(id, request)| request.iter().map(|pop| (*id, pop)))
    }

    /// The pops of one request.
    pub(crate) fn get(&self, id: PopId) -> impl Iterator<Item = &HeldPop> {
        self.requests.get(&id).into_iter().flat_map(|request| request.iter())
    }

    pub(crate) fn request_count(&self) -> usize {
        self.requests.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Adds the next pop of a request.
    pub(in crate::kv) fn push(&mut self, id: PopId, pop: HeldPop) {
        let (position, earlier) =
            self.requests.get(&id).map_or((0, 0), |it| (1 + it.later.len(), it.elements));
        let hash = pop.hash_at(id, position);
        let elements = earlier + pop.element_count();
        self.sum.add(hash);
        self.memory_bytes += pop.memory_bytes();
        self.index.extend(pop.postings(id, earlier));
        if position == 0 {
            let later = Vec::new();
            let sum = Sum::from_iter([hash]);
            self.requests.insert(id, Arc::new(RequestPops { first: pop, later, elements, sum }));
        } else {
            let request = Arc::make_mut(&mut self.requests[&id]);
            request.later.push(pop);
            request.elements = elements;
            request.sum.add(hash);
        }
    }

    /// Removes the pops of a request.
    pub(in crate::kv) fn remove(&mut self, id: PopId) -> Option<Arc<RequestPops>> {
        let request = self.requests.remove(&id)?;
        let mut earlier = 0;
        self.sum.subtract(request.sum.value());
        for pop in request.iter() {
            self.memory_bytes -= pop.memory_bytes();
            pop.postings(id, earlier).for_each(|posting| _ = self.index.remove(&posting));
            earlier += pop.element_count();
        }
        Some(request)
    }

    /// Changes each pop of a request. A pop that is left without elements is removed.
    pub(in crate::kv) fn edit(&mut self, id: PopId, mut edit: impl FnMut(&mut HeldPop)) {
        let Some(request) = self.remove(id) else { return };
        for mut pop in request.iter().cloned() {
            edit(&mut pop);
            if pop.element_count() > 0 {
                self.push(id, pop);
            }
        }
    }

    /// The requests that may hold any element of `key`, or this one. An id can occur several times.
    fn candidates(&self, key: &[u8], element: Option<&[u8]>) -> impl Iterator<Item = PopId> {
        let key = crc32fast::hash(key);
        let element = element.map(crc32fast::hash);
        let lowest = PopId { host: Host { server: 0, incarnation: 0 }, number: 0 };
        let is_match = move |it: &&Posting| it.0 == key && (element.is_none() || it.1 == element);
        self.index.range((key, element, lowest)..).take_while(is_match).map(|it| it.2)
    }

    /// The requests that a write to `key` must examine: for these elements, or else for a range.
    /// Also returns the number of their elements.
    pub(in crate::kv) fn affected(
        &self,
        key: &[u8],
        named: Option<&[Bytes]>,
    ) -> (BTreeSet<PopId>, usize) {
        let mut ids: BTreeSet<PopId> = match named {
            Some(named) => named.iter().flat_map(|it| self.candidates(key, Some(it))).collect(),
            None if self.candidates(key, None).nth(EXAMINED_ELEMENTS_MAX).is_some() => {
                BTreeSet::new()
            }
            None => self.candidates(key, None).collect(),
        };
        ids.retain(|id| self.requests[id].elements <= EDITED_ELEMENTS_MAX);
        let elements = ids.iter().map(|id| self.requests[id].elements).sum();
        (ids, elements)
    }

    /// Discards the chosen elements that a request has popped from `key`.
    pub(in crate::kv) fn discard(
        &mut self,
        id: PopId,
        key: &[u8],
        is_removed: impl Fn(PopOrigin, &[u8]) -> bool,
    ) {
        let is_removed = |(origin, element): &(PopOrigin, Bytes)| is_removed(*origin, element);
        if self.get(id).any(|pop| pop.key() == key && pop.elements.iter().any(is_removed)) {
            self.edit(id, |pop| pop.elements.retain(|it| *pop.key != *key || !is_removed(it)));
        }
    }

    pub(in crate::kv) fn discard_all(&mut self, key: &[u8]) {
        for id in BTreeSet::from_iter(self.candidates(key, None)) {
            if self.get(id).filter(|pop| pop.key() != key).nth(OTHER_POPS_MAX).is_none() {
                self.discard(id, key, |_, _| true);
            }
        }
    }

    /// An empty table leaves the digest unchanged, as earlier cluster versions require.
    pub(super) fn add_to(&self, digest: Digest) -> Digest {
        if self.is_empty() { digest } else { digest.number(self.sum.value()) }
    }

    pub(super) fn recompute_sum(&mut self) {
        let hashes = self.requests.iter().flat_map(|(id, request)| {
            request.iter().enumerate().map(|(position, pop)| pop.hash_at(*id, position))
        });
        self.sum = hashes.collect();
    }
}

impl Store {
    /// Whether a write of this entry must look for held elements to discard.
    #[inline]
    pub(in crate::kv) fn may_discard_held(&self, entry: &EntryContext<'_>) -> bool {
        !self.held_pops.is_empty() && entry.version >= since::DISCARDED_POPS
    }

    /// The key is deleted or overwritten. Call it even if the key is absent, because a pop may have
    /// taken its last element.
    #[inline]
    pub(in crate::kv) fn discard_held(&mut self, entry: &EntryContext<'_>, key: &[u8]) {
        if self.may_discard_held(entry) {
            self.held_pops.discard_all(key);
        }
    }

    /// Whether the key has expired, and has not been removed yet.
    pub(in crate::kv) fn awaits_removal(&self, key: &[u8]) -> bool {
        self.table.row_of(key).is_some_and(|row| self.row(row).1.is_none())
    }
}
