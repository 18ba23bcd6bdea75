//! What colliding strings cost, from cluster version 7 on.
//!
//! Lua hashes at most 32 bytes of a string, so jobs of equal length that differ only in an id often
//! have the same hash. Lua compares each new string with all of those, up to the first byte that
//! differs. To predict that work, this model counts the strings with each hash and length, and
//! among them those with each prefix, at lengths that grow by a quarter.

use std::collections::BTreeMap;

/// How many links or bytes Lua handles in one step. Comparing is slower once the strings exceed the
/// caches.
const LINKS_PER_STEP: u64 = 4;
const CACHED_BYTES_PER_STEP: u64 = 1024;
const UNCACHED_BYTES_PER_STEP: u64 = 384;
const CACHE_BYTES: usize = 12 << 20;

/// Each link is a cache line. Beyond this many, a chain has left the cache by the time that a
/// script returns to it from other chains, and each link takes a whole step.
const CACHED_LINKS: usize = 16 * 1024;
const LINK_BYTES: usize = 64;

/// A string is ignored while its chain and its length are below these.
const LONG_CHAIN: u32 = 16;
const LONG_STRING_BYTES: usize = 4096;

/// Comparing a shorter prefix costs no more than following the link.
const PREFIX_BYTES_MIN: usize = 128;

/// The cost of looking up a prefix here, and the memory of its entry.
const PREFIX_STEPS: u64 = 6;
const PREFIX_ENTRY_BYTES: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Prefix {
    /// The hash of the whole string.
    hash: u32,
    string_len: usize,
    len: usize,
    checksum: u32,
}

#[derive(Default)]
pub(super) struct Similar {
    /// For each prefix, an upper bound on the strings in Lua that have it.
    counts: BTreeMap<Prefix, u32>,
    /// The strings that have joined a long chain of other hashes since the last collection, and
    /// before it. Their chains are unknown after a collection, so every string pays for them.
    recent_in_long_chains: u32,
    old_in_long_chains: u32,
    /// What collisions have cost since the last collection.
    pub(super) recent_steps: u64,
    pub(super) charges_cache_misses: bool,
    /// An upper bound on the strings that collide with another, and the hash of the last one.
    colliding: usize,
    last_hash: u32,
}

impl Similar {
    pub(super) fn bytes(&self) -> usize {
        self.counts.len() * PREFIX_ENTRY_BYTES
    }

    /// The steps of looking up a string. `chain` counts the strings since the last collection that
    /// are in the same chain, and `is_new` is false if it is one of them.
    pub(super) fn steps(&mut self, bytes: &[u8], hash: u32, chain: u32, is_new: bool) -> u64 {
        let empty = Prefix { hash, string_len: bytes.len(), len: 0, checksum: 0 };
        let is_long = chain > LONG_CHAIN || bytes.len() >= LONG_STRING_BYTES;
        if !is_long && !self.counts.contains_key(&empty) {
            return u64::from(chain + self.old_in_long_chains) / LINKS_PER_STEP;
        }
        let colliding = self.count(empty, is_new);
        self.recent_in_long_chains += u32::from(is_new && colliding == 0 && chain > LONG_CHAIN);
        let mut prefix = empty;
        let mut others = colliding;
        let mut steps = PREFIX_STEPS;
        let mut compared_bytes = 0;
        let mut checksum = crc32fast::Hasher::new();
        while others > 0
            && let len = prefix.len + PREFIX_BYTES_MIN.max(prefix.len / 4)
            && let Some(part) = bytes.get(prefix.len..len)
        {
            checksum.update(part);
            prefix = Prefix { len, checksum: checksum.clone().finalize(), ..empty };
            others = self.count(prefix, is_new);
            compared_bytes += u64::from(others) * part.len() as u64;
            steps += PREFIX_STEPS + part.len() as u64 / 256;
        }
        let is_cached = (colliding as usize).saturating_mul(bytes.len()) <= CACHE_BYTES;
        let bytes_per_step =
            if is_cached { CACHED_BYTES_PER_STEP } else { UNCACHED_BYTES_PER_STEP };
        let links = u64::from(chain.max(colliding) + self.old_in_long_chains);
        self.colliding += usize::from(is_new && colliding > 0);
        let is_other_chain = std::mem::replace(&mut self.last_hash, hash) != hash;
        let is_cold = self.charges_cache_misses && is_other_chain && self.colliding > CACHED_LINKS;
        let link_steps = (links / LINKS_PER_STEP).max(if is_cold { colliding.into() } else { 0 });
        let collision_steps = link_steps + compared_bytes / bytes_per_step;
        self.recent_steps += collision_steps;
        steps + collision_steps
    }

    /// Adds a string if it is new, and returns how many others have the prefix.
    fn count(&mut self, prefix: Prefix, is_new: bool) -> u32 {
        if !is_new {
            return self.counts.get(&prefix).map_or(0, |count| count - 1);
        }
        let count = self.counts.entry(prefix).or_default();
        *count += 1;
        *count - 1
    }

    /// Which strings a collection has freed is unknown, but the others fit in `live_bytes`.
    pub(super) fn forget_garbage(&mut self, live_bytes: usize) {
        self.counts.retain(|prefix, count| {
            *count = (*count as usize).min(live_bytes / prefix.string_len.max(1)) as u32;
            *count > 1
        });
        self.old_in_long_chains += std::mem::take(&mut self.recent_in_long_chains);
        self.colliding = self.colliding.min(live_bytes / LINK_BYTES);
        self.recent_steps = 0;
    }
}
