//! Finds batches in the bytes of one segment. No I/O.
//!
//! Batches form a chain: each has the next number and contains the CRC of its predecessor. A scan
//! stops at the first bytes that do not continue the chain. [`find_later`] then looks beyond that
//! point for the evidence that tells corruption from a torn write.

use super::batch::{self, Header};
use crate::raft::types::NUMBER_MAX;

/// A position in the chain of batches: what the next header must contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chain {
    /// The number of the next batch.
    pub next_batch: u64,
    /// The CRC of the previous batch.
    pub previous_crc: u32,
}

impl Chain {
    /// The position before a journal's first batch.
    pub const BEGINNING: Chain = Chain { next_batch: 1, previous_crc: 0 };

    /// The position before a segment's first batch, taken from that batch's header. For the oldest
    /// segment, whose predecessors have been removed.
    pub fn before(bytes: &[u8], journal_id: u64, segment: u64) -> Option<Chain> {
        let header = Header::decode(bytes)?;
        let is_ours = header.journal_id == journal_id && header.segment == segment;
        let chain = Chain { next_batch: header.batch, previous_crc: header.previous_crc };
        (is_ours && header.batch <= NUMBER_MAX).then_some(chain)
    }

    /// The position after a batch.
    pub fn after(header: &Header) -> Chain {
        let next_batch = header.batch.checked_add(1).expect("fewer than 2^64 batches");
        Chain { next_batch, previous_crc: header.crc }
    }

    /// Fills in the header of `bytes` as the next batch, and returns the position after it.
    pub(super) fn append(self, journal_id: u64, segment: u64, bytes: &mut [u8]) -> Chain {
        let header = Header {
            version: batch::FORMAT_VERSION,
            journal_id,
            segment,
            batch: self.next_batch,
            payload_bytes: 0,
            previous_crc: self.previous_crc,
            crc: 0,
        };
        Chain::after(&Header { crc: batch::finish(&header, bytes), ..header })
    }
}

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
