//! The values of the changes that have edited a long string.
//!
//! Each counts with its whole length, because a subscriber gets all of it. A few SETBITs on a large
//! bitmap could therefore fill the buffer. So these values are kept apart and can be dropped before
//! their changes, which ends only the feeds that want them.

use std::collections::VecDeque;

use crate::kv::store::PatchedString;

#[derive(Default)]
pub struct StringVersions {
    /// Each with the position of its change, in ascending order.
    values: VecDeque<(u64, PatchedString)>,
    /// Their total length.
    pub bytes: usize,
}

impl StringVersions {
    pub fn push(&mut self, position: u64, value: PatchedString) {
        self.bytes += value.len();
        self.values.push_back((position, value));
    }

    /// The value of the change at this position, unless it has been dropped.
    pub fn get(&self, position: u64) -> Option<&PatchedString> {
        let at = self.values.binary_search_by_key(&position, |(position, _)| *position).ok()?;
        Some(&self.values[at].1)
    }

    /// Drops the values before a position, and then the oldest until the rest fits in `bytes_max`.
    pub fn trim(&mut self, start: u64, bytes_max: usize) {
        while let Some((_, value)) =
            self.values.pop_front_if(|(position, _)| *position < start || self.bytes > bytes_max)
        {
            self.bytes -= value.len();
        }
    }
}
