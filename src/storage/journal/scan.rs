//! Finds batches in the bytes of one segment. No I/O.
//!
//! Batches form a chain: each has the next number and contains the CRC of its predecessor. A scan
//! stops at the first bytes that do not continue the chain. [`find_later`] then looks beyond that
//! point for the evidence that tells corruption from a torn write.

pub use super::batch::Chain;
use super::batch::{self, Header};

/// The header and payload of the batch at `offset`, if it is intact and continues the chain.
pub fn batch_at<'a>(
    bytes: &'a [u8],
    offset: usize,
    journal_id: u64,
    segment: u64,
    chain: &Chain,
) -> Option<(Header, &'a [u8])> {
    let header = Header::decode(&bytes[offset..])?;
    let continues_chain = header.journal_id == journal_id
        && header.is_known()
        && header.segment == segment
        && header.batch == chain.next_batch
        && header.previous_crc == chain.previous_crc;
    if !continues_chain {
        return None;
    }
    Some((header, batch::payload_of(&header, &bytes[offset..])?))
}

/// The first valid header of this journal, at or after `from`, with a number above `batch`. It
/// proves that `batch` was synced. Lower numbers are stale bytes of a recycled segment, and an
/// equal number may be the torn batch itself.
pub fn find_later(
    bytes: &[u8],
    from: usize,
    journal_id: u64,
    batch: u64,
) -> Option<(usize, Header)> {
    headers(bytes, from).find(|(_, found)| found.journal_id == journal_id && found.batch > batch)
}

/// All headers with a valid header CRC, at any offset from `from` on.
fn headers(bytes: &[u8], from: usize) -> impl Iterator<Item = (usize, Header)> {
    let candidates = bytes.get(from..).unwrap_or_default().windows(batch::MAGIC.len()).enumerate();
    candidates
        .filter(|(_, window)| *window == batch::MAGIC)
        .filter_map(move |(at, _)| Some((from + at, Header::decode(&bytes[from + at..])?)))
}
