//! A table and a list in temporary files, for all that a migration remembers about each key.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader};
use std::marker::PhantomData;
use std::sync::LazyLock;

use serde::de::DeserializeOwned;
use serde::ser::{Error, SerializeSeq};
use serde::{Serialize, Serializer};

use crate::cli::backup::spool::{Spool, TEMPORARY_NAME};
use crate::cli::exit::Failure;
use crate::storage::disk::DiskReader;

/// A random hash of this length stands for a key. It is long enough that no two keys share one.
const FINGERPRINT_BYTES: usize = 16;

/// The slots that are read at once.
const BUCKET_SLOTS: usize = 8;

/// About how much of a list is in memory while it is read.
const CHUNK_BYTES: usize = 1 << 20;

/// Its first byte is not zero.
pub fn fingerprint(database: u64, key: &[u8]) -> [u8; FINGERPRINT_BYTES] {
    static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    let [low, high] = [0, 1].map(|it| u128::from(HASHER.hash_one((it, database, key))));
    (high << 64 | low | 1).to_le_bytes()
}

/// A hash table from a database and a key to a value of `BYTES` bytes. A slot holds a fingerprint
/// and a value, or zeros. If a bucket is full, the search continues in the next.
pub struct KeyTable<const BYTES: usize> {
    file: Spool,
    buckets: u64,
    len: u64,
}

impl<const BYTES: usize> Default for KeyTable<BYTES> {
    fn default() -> Self {
        KeyTable { file: Spool::temporary(TEMPORARY_NAME), buckets: 0, len: 0 }
    }
}

impl<const BYTES: usize> KeyTable<BYTES> {
    const SLOT_BYTES: usize = FINGERPRINT_BYTES + BYTES;
    const BUCKET_BYTES: usize = BUCKET_SLOTS * Self::SLOT_BYTES;

    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn get(&self, database: u64, key: &[u8]) -> Result<Option<[u8; BYTES]>, Failure> {
        if self.len == 0 {
            return Ok(None);
        }
        let found = self.find(&fingerprint(database, key));
        Ok(found.map_err(|error| self.file.failed("reading", error))?.1)
    }

    /// Returns whether the key is new.
    pub fn put(&mut self, database: u64, key: &[u8], value: [u8; BYTES]) -> Result<bool, Failure> {
        let slot = [&fingerprint(database, key)[..], &value].concat();
        let is_new = self.reserve().and_then(|()| self.write(&slot));
        is_new.map_err(|error| self.file.failed("writing", error))
    }

    /// The offset of the fingerprint's slot, or of the free slot for it, and its value.
    fn find(&self, fingerprint: &[u8]) -> io::Result<(u64, Option<[u8; BYTES]>)> {
        let mut number = fingerprint.last_chunk().map_or(0, |it| u64::from_le_bytes(*it));
        loop {
            number %= self.buckets;
            for (position, slot) in self.bucket(number)?.chunks(Self::SLOT_BYTES).enumerate() {
                if slot[0] == 0 || slot.starts_with(fingerprint) {
                    let start = number * Self::BUCKET_BYTES as u64;
                    let value = slot.last_chunk().copied().filter(|_| slot[0] != 0);
                    return Ok((start + (position * Self::SLOT_BYTES) as u64, value));
                }
            }
            number += 1;
        }
    }

    fn bucket(&self, number: u64) -> io::Result<Vec<u8>> {
        let mut bucket = vec![0; Self::BUCKET_BYTES];
        (&self.file).read_at(number * Self::BUCKET_BYTES as u64, &mut bucket).map(|()| bucket)
    }

    fn write(&mut self, slot: &[u8]) -> io::Result<bool> {
        let (offset_bytes, old) = self.find(&slot[..FINGERPRINT_BYTES])?;
        self.len += u64::from(old.is_none());
        self.file.write(offset_bytes, slot).map(|()| old.is_none())
    }

    /// Doubles the table if three quarters of it are full.
    fn reserve(&mut self) -> io::Result<()> {
        if 4 * self.len < 3 * self.buckets * BUCKET_SLOTS as u64 {
            return Ok(());
        }
        let buckets = (2 * self.buckets).max(1);
        let old = std::mem::replace(self, KeyTable { buckets, ..KeyTable::default() });
        self.file.resize(buckets * Self::BUCKET_BYTES as u64)?;
        for number in 0..old.buckets {
            for slot in old.bucket(number)?.chunks(Self::SLOT_BYTES).filter(|it| it[0] != 0) {
                self.write(slot)?;
            }
        }
        Ok(())
    }
}

/// A list with one line of JSON for each item.
pub struct List<T> {
    file: Spool,
    len: u64,
    length_bytes: u64,
    item: PhantomData<T>,
}

impl<T> Default for List<T> {
    fn default() -> List<T> {
        List { file: Spool::temporary(TEMPORARY_NAME), len: 0, length_bytes: 0, item: PhantomData }
    }
}

impl<T: Serialize + DeserializeOwned + Ord> List<T> {
    pub fn len(&self) -> u64 {
        self.len
    }

    pub fn push(&mut self, item: &T) -> Result<(), Failure> {
        let mut line = serde_json::to_vec(item).expect("an item serializes to JSON");
        line.push(b'\n');
        self.file.append(self.length_bytes, &line)?;
        self.len += 1;
        self.length_bytes += line.len() as u64;
        Ok(())
    }

    pub fn extend(&mut self, items: impl IntoIterator<Item = T>) -> Result<(), Failure> {
        items.into_iter().try_for_each(|item| self.push(&item))
    }

    /// The items in chunks, each of which is sorted. A short list has only one.
    pub fn chunks(&self) -> impl Iterator<Item = Result<Vec<T>, Failure>> {
        let mut lines = BufReader::new(self.file.cursor()).lines();
        let mut next = move || -> io::Result<Option<Vec<T>>> {
            let mut items = Vec::new();
            let mut bytes = 0;
            while bytes < CHUNK_BYTES
                && let Some(line) = lines.next().transpose()?
            {
                bytes += size_of::<T>() + line.len();
                items.push(serde_json::from_str(&line)?);
            }
            items.sort();
            Ok(Some(items).filter(|it| !it.is_empty()))
        };
        std::iter::from_fn(move || next().map_err(|it| self.file.failed("reading", it)).transpose())
    }
}

impl<T: Serialize + DeserializeOwned + Ord> Serialize for List<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut sequence = serializer.serialize_seq(None)?;
        for chunk in self.chunks() {
            let chunk = chunk.map_err(S::Error::custom)?;
            chunk.iter().try_for_each(|item| sequence.serialize_element(item))?;
        }
        sequence.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Enough for both to move to a file.
    const COUNT: u32 = 60_000;

    #[test]
    fn a_table_keeps_the_last_value_of_each_key_as_it_grows() -> Result<(), Failure> {
        let mut table = KeyTable::<4>::default();
        for key in (0..COUNT).map(u32::to_le_bytes) {
            assert!(table.put(1, &key, [0; 4])? && !table.put(1, &key, key)?);
        }
        for key in (0..COUNT).map(u32::to_le_bytes) {
            assert_eq!((table.get(1, &key)?, table.get(0, &key)?), (Some(key), None));
        }
        assert_eq!(table.len(), u64::from(COUNT));
        Ok(())
    }

    #[test]
    fn a_list_returns_every_item_in_bounded_chunks() -> Result<(), Failure> {
        let items = Vec::from_iter((0..COUNT).map(|number| format!("{number:020}\n")));
        let mut list = List::default();
        items.iter().try_for_each(|item| list.push(item))?;
        let chunks: Vec<Vec<String>> = list.chunks().collect::<Result<_, _>>()?;
        assert!(chunks.len() > 1 && chunks.concat() == items);
        Ok(())
    }
}
