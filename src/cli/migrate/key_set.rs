//! The names of keys in a temporary file, to be compared with those of another such set.
//!
//! A lookup in a file would take a system call for each key. So keys are only appended, to the
//! partition that their checksum selects, and a comparison loads one partition at a time.

use std::io;

use foldhash::HashMap;
use serde::{Deserialize, Serialize};

use super::spooled::fingerprint;
use crate::cli::backup::spool::{Spool, TEMPORARY_NAME};
use crate::cli::exit::Failure;
use crate::storage::disk::DiskReader;

/// A comparison needs about 1 MiB of memory for every 6 million keys.
const PARTITIONS: usize = 256;

const CHUNK_BYTES: usize = 4096;

pub struct KeySet {
    file: Spool,
    length_bytes: u64,
    /// The newest chunk of each partition. A chunk is an `Option<Place>`, where the previous one
    /// is in the file, followed by records.
    newest: Vec<Vec<u8>>,
}

#[derive(Serialize, Deserialize)]
struct Place {
    offset_bytes: u64,
    length_bytes: usize,
}

/// The bytes of the key follow it.
#[derive(Serialize, Deserialize)]
struct Record {
    #[serde(with = "postcard::fixint::le")]
    fingerprint: u128,
    database: u64,
    key_bytes: usize,
}

/// What a comparison says about a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Occurrence {
    OnlyHere,
    InBoth,
    /// It was inserted more than once, and has already been visited.
    Repeated,
}

impl Default for KeySet {
    fn default() -> KeySet {
        let newest = vec![new_chunk(None); PARTITIONS];
        KeySet { file: Spool::temporary(TEMPORARY_NAME), length_bytes: 0, newest }
    }
}

fn new_chunk(previous: Option<Place>) -> Vec<u8> {
    postcard::to_vec(&previous).expect("a place can be encoded")
}

impl KeySet {
    pub fn insert(&mut self, database: u64, key: &[u8]) -> Result<(), Failure> {
        let fingerprint = u128::from_le_bytes(fingerprint(database, key));
        let record = Record { fingerprint, database, key_bytes: key.len() };
        // Unlike the fingerprint it is not random, so two runs list their keys in the same order.
        let partition = crc32fast::hash(key) as usize % PARTITIONS;
        let chunk = &mut self.newest[partition];
        let mut buffer = [0; 40];
        chunk.extend_from_slice(postcard::to_slice(&record, &mut buffer).expect("a record fits"));
        chunk.extend_from_slice(key);
        if chunk.len() >= CHUNK_BYTES {
            let place = Place { offset_bytes: self.length_bytes, length_bytes: chunk.len() };
            self.file.append(self.length_bytes, chunk)?;
            self.length_bytes += chunk.len() as u64;
            chunk.clear();
            chunk.extend(new_chunk(Some(place)));
        }
        Ok(())
    }

    /// Visits each insertion, in an order that depends only on the insertions.
    pub fn compare(
        &self,
        other: &KeySet,
        mut visit: impl FnMut(u64, &[u8], Occurrence) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        // What the next visit of each key will say.
        let mut next = HashMap::<u128, Occurrence>::default();
        for partition in 0..PARTITIONS {
            next.clear();
            other.read(partition, |record, _| {
                next.insert(record.fingerprint, Occurrence::InBoth);
                Ok(())
            })?;
            self.read(partition, |record, key| {
                let occurrence = next.insert(record.fingerprint, Occurrence::Repeated);
                visit(record.database, key, occurrence.unwrap_or(Occurrence::OnlyHere))
            })?;
        }
        Ok(())
    }

    fn read(
        &self,
        partition: usize,
        mut visit: impl FnMut(Record, &[u8]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let failed = |error| self.file.failed("reading", error);
        let malformed = |_| failed(io::Error::other("a record cannot be decoded"));
        let mut chunk = self.newest[partition].clone();
        loop {
            let (previous, mut rest) = postcard::take_from_bytes(&chunk).map_err(malformed)?;
            while !rest.is_empty() {
                let record;
                let key;
                (record, rest) = postcard::take_from_bytes::<Record>(rest).map_err(malformed)?;
                (key, rest) = rest.split_at(record.key_bytes);
                visit(record, key)?;
            }
            let Some(Place { offset_bytes, length_bytes }) = previous else { return Ok(()) };
            chunk.resize(length_bytes, 0);
            (&self.file).read_at(offset_bytes, &mut chunk).map_err(failed)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comparison_visits_every_insertion_once() -> Result<(), Failure> {
        // Enough to move to a file, with several chunks in each partition.
        let key = |number: u32| format!("{number:0100}").into_bytes();
        let mut set = KeySet::default();
        let mut other = KeySet::default();
        let mut expected = vec![];
        for number in 0..30_000 {
            set.insert(1, &key(number))?;
            other.insert(u64::from(number % 3), &key(number))?;
            let first = if number % 3 == 1 { Occurrence::InBoth } else { Occurrence::OnlyHere };
            expected.push((1, key(number), first));
            if number % 7 == 0 {
                set.insert(1, &key(number))?;
                expected.push((1, key(number), Occurrence::Repeated));
            }
        }
        let mut visited = Vec::new();
        set.compare(&other, |database, key, occurrence| {
            visited.push((database, key.to_vec(), occurrence));
            Ok(())
        })?;
        visited.sort();
        assert!(visited == expected);
        Ok(())
    }
}
