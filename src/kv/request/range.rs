//! The three forms of RANGE and PREFIX, and the cursor of the paged one.

use crate::config::limits::UNPAGED_RANGE_PAIRS_MAX;
use crate::kv::bytes::{Bytes, from_hex};

/// The cursor that starts an iteration, and that is returned when it is complete, as with SCAN.
const END_CURSOR: &str = "0";

/// Every other cursor is this, followed by the last key visited in hexadecimal.
const CURSOR_PREFIX: &str = "k";

/// How many pairs a RANGE or PREFIX returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RangeLimit {
    /// The first `n` pairs. Fewer are returned only if there are no more.
    First(usize),
    /// Every pair.
    All,
    /// A cursor, and as many pairs as fit in one page, at most `n`.
    Page(usize),
}

impl RangeLimit {
    /// The most pairs that the reply can hold.
    pub(crate) fn returned_max(self) -> usize {
        match self {
            RangeLimit::First(pairs) | RangeLimit::Page(pairs) => pairs,
            RangeLimit::All => UNPAGED_RANGE_PAIRS_MAX,
        }
    }
}

/// The cursor that continues after `key`, or the one that marks the end.
pub(crate) fn cursor_after(key: Option<&Bytes>) -> Bytes {
    let Some(key) = key else { return Bytes::from(END_CURSOR) };
    let digits = key.iter().flat_map(|byte| [byte >> 4, byte & 0xf]);
    let digits = digits.map(|digit| b"0123456789abcdef"[usize::from(digit)]);
    Bytes::from(CURSOR_PREFIX.bytes().chain(digits).collect::<Vec<u8>>())
}

/// The lowest key that the page at `cursor` may hold. `None` if it is not a cursor.
pub(crate) fn cursor_start(cursor: &[u8]) -> Option<Bytes> {
    if cursor == END_CURSOR.as_bytes() {
        return Some(Bytes::default());
    }
    let mut key = from_hex(cursor.strip_prefix(CURSOR_PREFIX.as_bytes())?)?;
    key.push(0);
    Some(key.into())
}
