//! The id of an entry of a stream.

use std::fmt;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// The id of an entry of a stream, which is displayed as `ms-sequence`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StreamId {
    /// Usually the time of day at which the entry was added.
    pub ms: u64,
    /// Distinguishes the entries of one millisecond.
    pub sequence: u64,
}

impl StreamId {
    /// No entry has this id.
    pub(in crate::kv) const MIN: StreamId = StreamId { ms: 0, sequence: 0 };
    pub(in crate::kv) const MAX: StreamId = StreamId { ms: u64::MAX, sequence: u64::MAX };
    pub(in crate::kv) const ALL: RangeInclusive<StreamId> = StreamId::MIN..=StreamId::MAX;

    pub(in crate::kv) fn next(self) -> Option<StreamId> {
        Some(match self.sequence.checked_add(1) {
            Some(sequence) => StreamId { sequence, ..self },
            None => StreamId { ms: self.ms.checked_add(1)?, sequence: 0 },
        })
    }

    /// All higher ids.
    pub(in crate::kv) fn following(self) -> RangeInclusive<StreamId> {
        self.next().map_or(StreamId::MAX..=StreamId::MIN, |next| next..=StreamId::MAX)
    }

    pub(in crate::kv) fn previous(self) -> Option<StreamId> {
        Some(match self.sequence.checked_sub(1) {
            Some(sequence) => StreamId { sequence, ..self },
            None => StreamId { ms: self.ms.checked_sub(1)?, sequence: u64::MAX },
        })
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.ms, self.sequence)
    }
}
