//! The format of a snapshot file.
//!
//! A file is a sequence of frames: one header, any number of blocks, and one end frame. All numbers
//! are little-endian.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0  | 4 | kind: `RSH1` header, `RSB1` block, `RSE1` end |
//! | 4  | 4 | length of the payload |
//! | 8  | 4 | CRC-32 of: the previous frame's CRC (0 for the header), bytes 0–7, the payload |
//! | 12 | … | payload |
//!
//! - The header's payload: format version (2 bytes, 1), then a [`Header`] in postcard.
//! - A block's payload: one or more items, each prefixed with its length (4 bytes).
//! - The end frame's payload: the number of items (8 bytes).
//!
//! Each CRC covers the previous one, so a missing, duplicated or foreign frame breaks the chain. A
//! truncated file has no end frame, and an extended one has bytes after it. The encoding is
//! deterministic: the same header and items give the same bytes on every server.
//!
//! The first frame's kind, length, CRC and version keep their meaning in all future formats, so
//! that a binary can report a format that it cannot read.

use crc32fast::Hasher;
use serde::{Deserialize, Serialize, Serializer};

use crate::config::limits::SNAPSHOT_ITEM_BYTES_MAX;
use crate::raft::types::{Index, NUMBER_MAX, ServerId, SnapshotId, Term};

/// The format that is written and read.
pub const FORMAT_VERSION: u16 = 1;
/// The length of a frame's prefix: kind, length and CRC.
pub const FRAME_HEAD_BYTES: usize = 12;
/// The length of an item's prefix.
pub const ITEM_HEAD_BYTES: usize = 4;
/// The largest payload: a block with one item of the maximum size.
pub const PAYLOAD_BYTES_MAX: usize = ITEM_HEAD_BYTES + SNAPSHOT_ITEM_BYTES_MAX;

/// Non-zero, so that zeros never pass as valid.
const SEED: u32 = 0x53_4E_41_50;
/// Only a crafted header exceeds these limits.
const MEMBERS_MAX: usize = 255;
const CLUSTER_ID_BYTES_MAX: usize = 255;

/// A snapshot's metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The cluster's unique id.
    pub cluster_id: String,
    /// The cluster's servers at this index.
    pub membership: Vec<ServerId>,
    /// The last entry that the snapshot covers.
    pub id: SnapshotId,
    /// The state machine's hash of its state at this index.
    #[serde(serialize_with = "write_hash")]
    pub state_hash: u64,
    /// The number of keys, for display.
    pub keys: u64,
}

/// Writes the hash to JSON as sixteen hex digits, as in the log. Most JSON parsers would round a
/// 64-bit number.
fn write_hash<S: Serializer>(hash: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    match serializer.is_human_readable() {
        true => serializer.collect_str(&format_args!("{hash:016x}")),
        false => serializer.serialize_u64(*hash),
    }
}

impl Header {
    /// Validates the fields, so that a crafted file cannot break the core later (S98).
    pub fn check(&self) -> Result<(), &'static str> {
        let last = self.id.last;
        if last.index == Index::ZERO || last.term == Term::ZERO {
            return Err("it covers no entry");
        }
        if last.index.0 > NUMBER_MAX || last.term.0 > NUMBER_MAX {
            return Err("its index or term is out of range");
        }
        if self.membership.is_empty() || self.membership.len() > MEMBERS_MAX {
            return Err("its membership is empty or too large");
        }
        if self.cluster_id.len() > CLUSTER_ID_BYTES_MAX {
            return Err("its cluster id is too long");
        }
        Ok(())
    }
}

/// The kind of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The first frame.
    Header,
    /// A frame of items.
    Block,
    /// The last frame.
    End,
}

impl Kind {
    const ALL: [Kind; 3] = [Kind::Header, Kind::Block, Kind::End];

    fn magic(self) -> [u8; 4] {
        match self {
            Kind::Header => *b"RSH1",
            Kind::Block => *b"RSB1",
            Kind::End => *b"RSE1",
        }
    }
}

/// A frame's prefix, not yet verified.
#[derive(Clone, Copy, Debug)]
pub struct FrameHead {
    /// The frame's kind.
    pub kind: Kind,
    /// The claimed length of the payload.
    pub payload_bytes: u32,
    /// The claimed CRC.
    pub crc: u32,
}

impl FrameHead {
    /// Decodes a prefix; `None` if the kind is unknown.
    pub fn decode(bytes: &[u8; FRAME_HEAD_BYTES]) -> Option<FrameHead> {
        let kind = Kind::ALL.into_iter().find(|kind| kind.magic() == bytes[..4])?;
        Some(FrameHead { kind, payload_bytes: u32_at(bytes, 4), crc: u32_at(bytes, 8) })
    }
}

/// The CRC of a frame with this payload, after the frame whose CRC is `previous_crc`.
pub fn crc(previous_crc: u32, kind: Kind, payload: &[u8]) -> u32 {
    let length = u32::try_from(payload.len()).expect("payloads are bounded");
    let mut hasher = Hasher::new_with_initial(SEED);
    hasher.update(&previous_crc.to_le_bytes());
    hasher.update(&kind.magic());
    hasher.update(&length.to_le_bytes());
    hasher.update(payload);
    hasher.finalize()
}

/// Writes the prefix of a frame that already holds its payload, and returns the frame's CRC.
pub fn finish(previous_crc: u32, kind: Kind, frame: &mut [u8]) -> u32 {
    let (head, payload) = frame.split_at_mut(FRAME_HEAD_BYTES);
    let crc = crc(previous_crc, kind, payload);
    let length = u32::try_from(payload.len()).expect("payloads are bounded");
    head[..4].copy_from_slice(&kind.magic());
    head[4..8].copy_from_slice(&length.to_le_bytes());
    head[8..].copy_from_slice(&crc.to_le_bytes());
    crc
}

/// Encodes a header frame, leaving its prefix for [`finish`].
pub fn header_frame(header: &Header) -> Vec<u8> {
    let mut frame = vec![0; FRAME_HEAD_BYTES];
    frame.extend(FORMAT_VERSION.to_le_bytes());
    postcard::serialize_with_flavor(header, frame).expect("writing to memory cannot fail")
}

/// Splits a header frame's payload into the version and the rest; `None` if it is too short.
pub fn split_version(payload: &[u8]) -> Option<(u16, &[u8])> {
    let (version, rest) = payload.split_first_chunk()?;
    Some((u16::from_le_bytes(*version), rest))
}

/// Decodes and validates the header that follows the version.
pub fn decode_header(bytes: &[u8]) -> Result<Header, &'static str> {
    let (header, rest) =
        postcard::take_from_bytes::<Header>(bytes).map_err(|_| "its header cannot be decoded")?;
    if !rest.is_empty() {
        return Err("its header has trailing bytes");
    }
    header.check()?;
    Ok(header)
}

/// The little-endian `u32` at an offset.
pub fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("the slice has four bytes"))
}
