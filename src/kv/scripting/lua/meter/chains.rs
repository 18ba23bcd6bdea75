//! A model of Lua's hash tables, which predicts how many entries a lookup compares.
//!
//! Lua 5.1's hash functions have no seed, and read at most 32 bytes of a string. Thousands of keys
//! can thus share one chain, by malice or by accident, and make a single instruction slow.

use std::collections::BTreeMap;

use foldhash::HashSet;

/// Up to this many keys, no chain is long enough to matter.
const KEYS_UNCOUNTED: usize = 16;

/// The memory of one key in this model, at the moment when the set of keys is doubled.
pub(super) const KEY_BYTES: usize = 88;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Key {
    /// Lua stores each string once, so equal strings have equal addresses until one is freed. The
    /// `epoch` tells apart addresses from before and after a collection.
    String {
        hash: u32,
        epoch: u32,
        address: usize,
    },
    Number {
        bits: u64,
    },
}

/// Lua's hash of a string.
pub(super) fn hash(bytes: &[u8]) -> u32 {
    let mut hash = bytes.len() as u32;
    let mut end = bytes.len();
    let step = (bytes.len() >> 5) + 1;
    while end >= step {
        hash ^= (hash << 5).wrapping_add(hash >> 2).wrapping_add(bytes[end - 1].into());
        end -= step;
    }
    hash
}

impl Key {
    pub(super) fn string(bytes: &[u8], epoch: u32, address: usize) -> Key {
        Key::String { hash: hash(bytes), epoch, address }
    }

    fn bucket(self, size: usize) -> usize {
        match self {
            Key::String { hash, .. } => hash as usize & (size - 1),
            Key::Number { bits } => {
                (bits as u32).wrapping_add((bits >> 32) as u32) as usize % (size - 1)
            }
        }
    }
}

#[derive(Default)]
pub(in crate::kv::scripting::lua) struct Chains {
    /// Its order is never exposed: the keys are only counted.
    keys: HashSet<Key>,
    /// The length of each chain. Like Lua's table, it doubles when it is full.
    lengths: Vec<u32>,
    pub(super) longest: u32,
    /// Stands in for the addresses of strings that are not in an interpreter.
    texts: BTreeMap<Vec<u8>, usize>,
}

impl Chains {
    pub(super) fn reserve(&mut self, keys: usize) {
        self.keys.reserve(keys);
    }

    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    pub(in crate::kv::scripting::lua) fn insert_text(&mut self, text: &[u8]) -> u32 {
        let count = self.texts.len();
        let address = *self.texts.entry(text.to_vec()).or_insert(count);
        self.insert(Key::string(text, 0, address))
    }

    pub(in crate::kv::scripting::lua) fn insert_number(&mut self, number: f64) -> u32 {
        self.insert(Key::Number { bits: number.to_bits() })
    }

    /// Adds a key unless it is known, and returns the length of its chain.
    pub(super) fn insert(&mut self, key: Key) -> u32 {
        let is_new = self.keys.insert(key);
        if self.keys.len() <= KEYS_UNCOUNTED {
            return 0;
        }
        let size = self.keys.len().next_power_of_two();
        if self.lengths.len() < size {
            self.lengths = vec![0; size];
            for known in &self.keys {
                self.lengths[known.bucket(size)] += 1;
            }
            self.longest = self.lengths.iter().copied().max().unwrap_or(0);
        } else if is_new {
            self.lengths[key.bucket(size)] += 1;
        }
        let length = self.lengths[key.bucket(size)];
        self.longest = self.longest.max(length);
        length
    }
}
