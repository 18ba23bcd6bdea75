//! The format of a batch, the unit of writing, syncing and checksumming.
//!
//! A segment file is a sequence of batches; zeros or stale batches may follow. All numbers are
//! little-endian.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0  | 4 | magic `RJB1` |
//! | 4  | 2 | format version: 3 is written, 2 and 3 are read |
//! | 6  | 2 | zero |
//! | 8  | 8 | journal id: chosen at random by `init` |
//! | 16 | 8 | segment number, as in the file's name |
//! | 24 | 8 | batch number: consecutive from 1, across segments and restarts |
//! | 32 | 4 | length of the payload |
//! | 36 | 4 | CRC of the previous batch (0 before the first) |
//! | 40 | 4 | CRC-32 of bytes 0–39, seed `HEADER_SEED` |
//! | 44 | 4 | CRC-32 of bytes 0–39 and the payload, seed `BATCH_SEED` |
//! | 48 | … | payload: a sequence of postcard records; empty in a seal |
//!
//! - The header has its own CRC so that it is evidence by itself: the header of batch n+1 proves
//!   that batch n was synced, even if the payload of n+1 is torn.
//! - The seeds are non-zero so that zeros never pass as valid.
//! - The batch CRC skips the header CRC. The CRC of any bytes followed by their own CRC is a
//!   constant, so the chain would prove nothing across empty batches.
//! - The journal id keeps a client from storing a value that looks like a header.
//!
//! Bytes 0–43 keep their meaning in all future formats, so that a binary can report a format that
//! it cannot read.

use crc32fast::Hasher;

use crate::raft::types::NUMBER_MAX;
use crate::storage::snapshot::format::u32_at;

/// The format that is written. Version 3 adds the `Head` and `Base` records to version 2.
pub const FORMAT_VERSION: u16 = 3;
/// The oldest format that can be read.
pub const FORMAT_VERSION_OLDEST: u16 = 2;
/// The first format in which each segment but the first begins with a `Head`.
pub const FORMAT_VERSION_WITH_HEADS: u16 = 3;
/// The length of a batch's header.
pub const HEADER_BYTES: usize = 48;
/// The first bytes of each batch.
pub const MAGIC: [u8; 4] = *b"RJB1";

/// The length of the part of the header that both CRCs cover.
const CHECKED_BYTES: usize = 40;
const HEADER_SEED: u32 = 0x52_41_46_54;
const BATCH_SEED: u32 = 0x4A_4F_55_52;

/// The header of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The format of the batch.
    pub version: u16,
    /// The id of the journal that it belongs to.
    pub journal_id: u64,
    /// The number of the segment it was written to.
    pub segment: u64,
    /// The number of the batch.
    pub batch: u64,
    /// The length of the payload.
    pub payload_bytes: u32,
    /// The CRC of the previous batch.
    pub previous_crc: u32,
    /// The CRC of this batch.
    pub crc: u32,
}

impl Header {
    /// Decodes the header at the start of `bytes`, if its CRC is valid. `payload_of` checks the
    /// payload.
    pub fn decode(bytes: &[u8]) -> Option<Header> {
        let bytes = bytes.first_chunk::<HEADER_BYTES>()?;
        if bytes[..4] != MAGIC
            || u32_at(bytes, 40) != crc(HEADER_SEED, &bytes[..CHECKED_BYTES], &[])
        {
            return None;
        }
        Some(Header {
            version: u16::from_le_bytes([bytes[4], bytes[5]]),
            journal_id: u64_at(bytes, 8),
            segment: u64_at(bytes, 16),
            batch: u64_at(bytes, 24),
            payload_bytes: u32_at(bytes, 32),
            previous_crc: u32_at(bytes, 36),
            crc: u32_at(bytes, 44),
        })
    }

    /// Whether this binary can read the batch's format.
    pub fn is_known(&self) -> bool {
        (FORMAT_VERSION_OLDEST..=FORMAT_VERSION).contains(&self.version)
    }

    /// The length of the whole batch.
    pub fn batch_bytes(&self) -> usize {
        HEADER_BYTES + self.payload_bytes as usize
    }
}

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
            version: FORMAT_VERSION,
            journal_id,
            segment,
            batch: self.next_batch,
            payload_bytes: 0,
            previous_crc: self.previous_crc,
            crc: 0,
        };
        Chain::after(&Header { crc: finish(&header, bytes), ..header })
    }
}

/// The payload of the batch at the start of `bytes`, if it is complete and its CRC is valid.
pub fn payload_of<'a>(header: &Header, bytes: &'a [u8]) -> Option<&'a [u8]> {
    let payload = bytes.get(HEADER_BYTES..header.batch_bytes())?;
    let is_intact = crc(BATCH_SEED, &bytes[..CHECKED_BYTES], payload) == header.crc;
    is_intact.then_some(payload)
}

/// Writes the header into the first `HEADER_BYTES` of `batch`, which already holds the payload, and
/// returns the batch's CRC. The `payload_bytes` and `crc` of `header` are ignored.
pub fn finish(header: &Header, batch: &mut [u8]) -> u32 {
    let payload_bytes =
        u32::try_from(batch.len() - HEADER_BYTES).expect("take_write bounds the size of a write");
    batch[..4].copy_from_slice(&MAGIC);
    batch[4..6].copy_from_slice(&header.version.to_le_bytes());
    batch[6..8].fill(0);
    batch[8..16].copy_from_slice(&header.journal_id.to_le_bytes());
    batch[16..24].copy_from_slice(&header.segment.to_le_bytes());
    batch[24..32].copy_from_slice(&header.batch.to_le_bytes());
    batch[32..36].copy_from_slice(&payload_bytes.to_le_bytes());
    batch[36..40].copy_from_slice(&header.previous_crc.to_le_bytes());
    let header_crc = crc(HEADER_SEED, &batch[..CHECKED_BYTES], &[]);
    batch[40..44].copy_from_slice(&header_crc.to_le_bytes());
    let batch_crc = crc(BATCH_SEED, &batch[..CHECKED_BYTES], &batch[HEADER_BYTES..]);
    batch[44..48].copy_from_slice(&batch_crc.to_le_bytes());
    batch_crc
}

fn crc(seed: u32, header: &[u8], payload: &[u8]) -> u32 {
    let mut hasher = Hasher::new_with_initial(seed);
    hasher.update(header);
    hasher.update(payload);
    hasher.finalize()
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("the slice has eight bytes"))
}
