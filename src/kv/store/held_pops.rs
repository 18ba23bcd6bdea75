//! The popped elements of one database that may not have reached their clients yet.
//!
//! With `redeliver_pops`, a pop moves its elements here. No command sees them, and they stay until
//! an entry confirms the pop or returns them. `server/redelivery.rs` decides which of the two
//! happens. The table belongs to a database's store, so a flush empties it and SWAPDB moves it.

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use super::Host;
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
    pub(in crate::kv) deadline_ms: Option<u64>,
    /// A list's are in the order in which they were popped. Each has a snapshot record of its own.
    #[serde(skip)]
    pub(in crate::kv) elements: Vec<(PopOrigin, Bytes)>,
}

/// The held pops of one database. A clone is cheap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct HeldPops {
    /// By request and by position within the request, each with its hash.
    pops: OrdMap<(PopId, u32), (Arc<HeldPop>, u64)>,
    sum: Sum,
    pub(super) memory_bytes: u64,
}

impl HeldPop {
    /// Its memory apart from its key and elements.
    pub(crate) const OVERHEAD_BYTES: usize = 256;

    pub(crate) fn element_count(&self) -> usize {
        self.elements.len()
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        let elements = self.elements.iter().map(|it| size_of_val(it) + it.1.len());
        (HeldPop::OVERHEAD_BYTES + self.key.len() + elements.sum::<usize>()) as u64
    }

    fn hash_at(&self, (PopId { host, number }, position): (PopId, u32)) -> u64 {
        let id = [host.server.into(), host.incarnation, number, position.into()];
        let numbers = id.into_iter().chain([self.index, self.popped_ms]).chain(self.deadline_ms);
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

impl HeldPops {
    /// In the order of their ids, and of their execution within one request.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (PopId, &HeldPop)> {
        self.pops.iter().map(|((id, _), (pop, _))| (*id, &**pop))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.pops.is_empty()
    }

    /// Adds the next pop of a request.
    pub(in crate::kv) fn push(&mut self, id: PopId, pop: HeldPop) {
        let key = (id, self.last_position(id).map_or(0, |last| last + 1));
        let hash = pop.hash_at(key);
        self.sum.add(hash);
        self.memory_bytes += pop.memory_bytes();
        self.pops.insert(key, (Arc::new(pop), hash));
    }

    /// Removes the last pop of a request.
    pub(in crate::kv) fn take_last(&mut self, id: PopId) -> Option<Arc<HeldPop>> {
        let (pop, hash) = self.pops.remove(&(id, self.last_position(id)?))?;
        self.sum.subtract(hash);
        self.memory_bytes -= pop.memory_bytes();
        Some(pop)
    }

    fn last_position(&self, id: PopId) -> Option<u32> {
        let ((found, position), _) = self.pops.get_prev(&(id, u32::MAX))?;
        (*found == id).then_some(*position)
    }

    /// An empty table leaves the digest unchanged, as earlier cluster versions require.
    pub(super) fn add_to(&self, digest: Digest) -> Digest {
        if self.is_empty() { digest } else { digest.number(self.sum.value()) }
    }

    pub(super) fn recompute_sum(&mut self) {
        self.sum = self.pops.iter().map(|(key, (pop, _))| pop.hash_at(*key)).collect();
    }
}
