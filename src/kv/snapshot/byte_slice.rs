//! Byte strings in records.

use serde::{Deserialize, Serialize, Serializer};

/// A byte string that is serialized in one piece and borrowed from its item when deserialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(in crate::kv) struct ByteSlice<'a>(pub(in crate::kv) &'a [u8]);

impl Serialize for ByteSlice<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}
