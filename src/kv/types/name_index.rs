//! A hash table from command names to rows, built at compile time, so that the cost of a lookup
//! does not grow with the number of commands.

/// Several times the number of commands, so that collisions are rare.
const BUCKETS: usize = 1024;

/// Only this much of a name is hashed.
const HASHED_BYTES_MAX: usize = 16;

/// Open addressing with linear probing. A bucket holds one more than a row, or 0 if it is empty.
pub(crate) struct NameIndex([u16; BUCKETS]);

impl NameIndex {
    pub(crate) const EMPTY: NameIndex = NameIndex([0; BUCKETS]);

    pub(crate) const fn insert(&mut self, name: &str, row: usize) {
        assert!(row < BUCKETS / 2, "the index needs more buckets");
        let mut bucket = first_bucket(name.as_bytes());
        while self.0[bucket] != 0 {
            bucket = (bucket + 1) % BUCKETS;
        }
        self.0[bucket] = row as u16 + 1;
    }

    /// The rows that may have this name, in upper or lower case. The caller compares the names.
    pub(crate) fn candidates(&self, name: &[u8]) -> impl Iterator<Item = usize> {
        (first_bucket(name)..).map_while(|at| usize::from(self.0[at % BUCKETS]).checked_sub(1))
    }
}

const fn first_bucket(name: &[u8]) -> usize {
    let (mut hash, mut at) = (0usize, 0);
    while at < name.len() && at < HASHED_BYTES_MAX {
        hash = hash.wrapping_mul(31).wrapping_add(name[at].to_ascii_uppercase() as usize);
        at += 1;
    }
    hash % BUCKETS
}
