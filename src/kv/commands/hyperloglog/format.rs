//! A HyperLogLog as a string in Redis' format. A client can SET any string, so none is trusted.
//!
//! ```text
//! header   "HYLL" encoding:u8 unused:[u8; 3] count:i64    little-endian; negative if unknown
//! dense    six bits for each register, starting with the lowest bits of the first byte
//! sparse   runs of equal registers:   00nnnnnn            n + 1 are empty
//!                                     01nnnnnn nnnnnnnn   the same, big-endian
//!                                     1rrrrrnn            n + 1 have the rank r + 1
//! ```

use super::registers::{Observation, RANK_MAX, REGISTERS, Registers};

const MAGIC: &[u8] = b"HYLL";
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const HEADER_BYTES: usize = 16;

/// A *group* of four dense registers fills three bytes.
type Group = [u8; 3];
const GROUP_REGISTERS: usize = 4;
pub(super) const DENSE_BYTES: usize =
    HEADER_BYTES + REGISTERS / GROUP_REGISTERS * size_of::<Group>();

/// The default of Redis' `hll-sparse-max-bytes`. Part of the log format.
const SPARSE_BYTES_MAX: usize = 3000;

const LONG_EMPTY_RUN: u8 = 0x40;
const RANKED_RUN: u8 = 0x80;
const SHORT_EMPTY_RUN_MAX: usize = 64;
const RANKED_RUN_MAX: usize = 4;
const SPARSE_RANK_MAX: u8 = 32;

/// Decoding this many bytes counts as one visit. Both are part of the log format.
const DENSE_BYTES_PER_VISIT: usize = 12;
const SPARSE_BYTES_PER_VISIT: usize = 4;

/// The error for a string with too many or too few registers, or with an impossible rank.
pub(super) struct Corrupt;

/// A string with a valid header and, if it is dense, the right length.
#[derive(Clone, Copy)]
pub(super) struct Encoded<'a> {
    header: &'a [u8; HEADER_BYTES],
    body: &'a [u8],
}

impl<'a> Encoded<'a> {
    pub(super) fn new(string: &'a [u8]) -> Option<Encoded<'a>> {
        let (header, body) = string.split_first_chunk()?;
        match (string.strip_prefix(MAGIC)?, string.len()) {
            ([DENSE, ..], DENSE_BYTES) | ([SPARSE, ..], _) => Some(Encoded { header, body }),
            _ => None,
        }
    }

    pub(super) fn is_dense(self) -> bool {
        self.header[MAGIC.len()] == DENSE
    }

    /// The count in the header. Only a value that was written by Redis has one.
    pub(super) fn cached_count(self) -> Option<i64> {
        Some(i64::from_le_bytes(*self.header.last_chunk()?)).filter(|count| *count >= 0)
    }

    /// The work of `merge_into`.
    pub(super) fn visits(self) -> usize {
        self.body.len()
            / if self.is_dense() { DENSE_BYTES_PER_VISIT } else { SPARSE_BYTES_PER_VISIT }
    }

    pub(super) fn merge_into(self, registers: &mut Registers) -> Result<(), Corrupt> {
        if self.is_dense() {
            merge_dense(self.body, registers)
        } else {
            merge_sparse(self.body, registers)
        }
    }

    /// The dense string after these observations, or `None` if they change nothing. `self` must be
    /// dense. Most elements of a large set change nothing, so this reads only their own registers.
    pub(super) fn dense_with(
        self,
        observations: impl Iterator<Item = Observation>,
    ) -> Option<Vec<u8>> {
        let mut changed = None;
        for Observation { index, rank } in observations {
            let at = index / GROUP_REGISTERS;
            let place = index % GROUP_REGISTERS;
            if rank > unpack(self.body.as_chunks().0[at])[place] {
                let string = changed.get_or_insert_with(|| [&header(DENSE), self.body].concat());
                let group = &mut string[HEADER_BYTES..].as_chunks_mut().0[at];
                let mut ranks = unpack(*group);
                ranks[place] = ranks[place].max(rank);
                *group = pack(ranks);
            }
        }
        changed
    }
}

fn unpack([a, b, c]: Group) -> [u8; GROUP_REGISTERS] {
    [a & 0x3f, (a >> 6 | b << 2) & 0x3f, (b >> 4 | c << 4) & 0x3f, c >> 2]
}

fn pack([a, b, c, d]: [u8; GROUP_REGISTERS]) -> Group {
    [a | b << 6, b >> 2 | c << 4, c >> 4 | d << 2]
}

fn merge_dense(body: &[u8], registers: &mut Registers) -> Result<(), Corrupt> {
    for (at, group) in body.as_chunks().0.iter().enumerate() {
        for (place, rank) in unpack(*group).into_iter().enumerate() {
            if rank > RANK_MAX {
                return Err(Corrupt);
            }
            registers.observe(Observation { index: at * GROUP_REGISTERS + place, rank });
        }
    }
    Ok(())
}

fn merge_sparse(body: &[u8], registers: &mut Registers) -> Result<(), Corrupt> {
    let mut bytes = body.iter().copied();
    let mut start = 0;
    while let Some(byte) = bytes.next() {
        let (rank, extra) = match byte {
            ..LONG_EMPTY_RUN => (0, byte.into()),
            LONG_EMPTY_RUN..RANKED_RUN => {
                (0, u16::from_be_bytes([byte - LONG_EMPTY_RUN, bytes.next().ok_or(Corrupt)?]))
            }
            RANKED_RUN.. => (((byte - RANKED_RUN) >> 2) + 1, (byte & 0b11).into()),
        };
        let end = start + 1 + usize::from(extra);
        if end > REGISTERS {
            return Err(Corrupt);
        }
        if rank > 0 {
            (start..end).for_each(|index| _ = registers.observe(Observation { index, rank }));
        }
        start = end;
    }
    if start == REGISTERS { Ok(()) } else { Err(Corrupt) }
}

/// A header that marks the count as unknown.
fn header(encoding: u8) -> Vec<u8> {
    [MAGIC, &[encoding, 0, 0, 0], &i64::MIN.to_le_bytes()].concat()
}

pub(super) fn dense(registers: &Registers) -> Vec<u8> {
    let mut string = header(DENSE);
    string.extend(registers.ranks().as_chunks().0.iter().flat_map(|ranks| pack(*ranks)));
    string
}

/// The string is dense if a rank is too high for a run, or if the runs are too many.
pub(super) fn sparse_if_possible(registers: &Registers) -> Vec<u8> {
    let mut string = header(SPARSE);
    for run in registers.ranks().chunk_by(u8::eq) {
        let [high, low] = (run.len() as u16 - 1).to_be_bytes();
        match run[0] {
            0 if run.len() <= SHORT_EMPTY_RUN_MAX => string.push(low),
            0 => string.extend([LONG_EMPTY_RUN | high, low]),
            rank @ 1..=SPARSE_RANK_MAX => {
                let byte = |part: &[u8]| RANKED_RUN | (rank - 1) << 2 | (part.len() as u8 - 1);
                string.extend(run.chunks(RANKED_RUN_MAX).map(byte));
            }
            _ => return dense(registers),
        }
        if string.len() > SPARSE_BYTES_MAX {
            return dense(registers);
        }
    }
    string
}
