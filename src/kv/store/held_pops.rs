//! The popped elements of one database that may not have reached their clients yet.
//!
//! With `redeliver_pops`, a pop moves its elements here. No command sees them, and they stay until
//! an entry confirms the pop or returns them. `server/redelivery.rs` decides which of the two
//! happens. The table belongs to a database's store, so a flush empties it and SWAPDB moves it.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use super::{Host, StoredDeadline};
use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind, Sum};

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
}

/// What one command has popped.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct HeldPop {
    /// The index of its entry.
    pub(crate) index: u64,
    /// The log time of its entry.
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
    /// The sum of their hashes.
    sum: Sum,
}

/// The held pops of one database. A clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct HeldPops {
    requests: OrdMap<PopId, Arc<RequestPops>>,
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

    pub(crate) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Adds the next pop of a request.
    pub(in crate::kv) fn push(&mut self, id: PopId, pop: HeldPop) {
        let position = self.requests.get(&id).map_or(0, |request| 1 + request.later.len());
        let hash = pop.hash_at(id, position);
        self.sum.add(hash);
        self.memory_bytes += pop.memory_bytes();
        if position == 0 {
            let sum = Sum::from_iter([hash]);
            self.requests.insert(id, Arc::new(RequestPops { first: pop, later: Vec::new(), sum }));
        } else {
            let request = Arc::make_mut(&mut self.requests[&id]);
            request.later.push(pop);
            request.sum.add(hash);
        }
    }

    /// Removes the pops of a request.
    pub(in crate::kv) fn remove(&mut self, id: PopId) -> Option<Arc<RequestPops>> {
        let request = self.requests.remove(&id)?;
        self.sum.subtract(request.sum.value());
        self.memory_bytes -= request.iter().map(HeldPop::memory_bytes).sum::<u64>();
        Some(request)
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
