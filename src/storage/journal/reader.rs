//! Reads all batches in order, and tells a torn write from corruption.
//!
//! Both look the same at first: a batch that fails its checksum. But a torn write must be
//! discarded, and corrupt data must never be. The reader decides by searching everything after the
//! invalid batch, in the same segment and in later ones:
//!
//! | found | meaning | action |
//! |---|---|---|
//! | a header with a higher number | the batch was synced, perhaps acknowledged | refuse to start |
//! | only lower numbers | stale bytes of a recycled file | ignore them |
//! | no header | a crash interrupted the write; it was never acknowledged | truncate |
//!
//! The journal begins with segment 1, or with a later segment whose head summarizes its
//! predecessors.

use super::batch::{self, FORMAT_VERSION, Header};
use super::error::{Damage, JournalError, io_error};
use super::scan::{self, Chain};
use super::segment::{Listing, list_segments, segment_name};
use crate::storage::disk::Disk;

/// The largest file that is read into memory. Real segments are far smaller.
pub const SEGMENT_FILE_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Statistics of one pass over the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Report {
    /// The number of segments.
    pub segments: u64,
    /// The oldest segment. Earlier ones have been removed.
    pub oldest_segment: u64,
    /// The number of valid batches.
    pub batches: u64,
    /// The newest segment, which recovery rewrites.
    pub newest_segment: u64,
    /// The length of its valid part.
    pub valid_bytes: u64,
    /// The bytes discarded after that: a torn write, or stale bytes of a recycled segment. Trailing
    /// zeros are preallocated space and are not counted.
    pub cut_bytes: u64,
    /// Files that the journal did not create. They are left alone.
    pub unrecognised: Vec<String>,
}

/// A valid batch and its location.
#[derive(Clone, Copy, Debug)]
pub struct BatchRef<'a> {
    /// The number of its segment.
    pub segment: u64,
    /// Its offset in the segment.
    pub offset_bytes: u64,
    /// Its header.
    pub header: &'a Header,
    /// Its encoded records.
    pub payload: &'a [u8],
}

/// The result of [`read_batches`].
#[derive(Debug)]
pub struct ReadOutcome {
    /// Statistics.
    pub report: Report,
    /// The valid part of the newest segment.
    pub newest_bytes: Vec<u8>,
    /// Segments before a gap in the numbering. They were not read.
    pub leftovers: Vec<u64>,
    /// The position after the last valid batch.
    pub chain: Chain,
}

/// Visits all batches in order, and fails if the journal is corrupt. Changes nothing.
pub fn read_batches<D: Disk>(
    disk: &D,
    journal_id: u64,
    visit: &mut dyn FnMut(&BatchRef) -> Result<(), JournalError>,
) -> Result<ReadOutcome, JournalError> {
    let Listing { leftovers, segments, unrecognised } = list_segments(disk)?;
    let (Some(&oldest), Some(&newest)) = (segments.first(), segments.last()) else {
        return Err(no_beginning(disk, 1));
    };
    let mut reader = Reader { disk, journal_id, newest, chain: Chain::BEGINNING };
    let mut segment = reader.load(oldest)?;
    if oldest > 1 {
        reader.chain = Chain::before(&segment.bytes, journal_id, oldest).unwrap_or(reader.chain);
    }
    let first_batch = reader.chain.next_batch;
    reader.scan(&mut segment, visit)?;
    if segment.valid_end == 0 {
        reader.check_no_later_batch(oldest, 0)?;
        return Err(no_beginning(disk, oldest));
    }
    while segment.number < newest {
        segment = reader.scan_next(segment, visit)?;
    }
    reader.check_tail(&segment)?;
    let report = Report {
        segments: segments.len() as u64,
        oldest_segment: oldest,
        newest_segment: newest,
        batches: reader.chain.next_batch - first_batch,
        valid_bytes: segment.valid_end as u64,
        cut_bytes: segment.tail().iter().rposition(|&byte| byte != 0).map_or(0, |at| at as u64 + 1),
        unrecognised,
    };
    segment.bytes.truncate(segment.valid_end);
    Ok(ReadOutcome { report, newest_bytes: segment.bytes, leftovers, chain: reader.chain })
}

/// A segment in memory.
struct Segment {
    number: u64,
    bytes: Vec<u8>,
    /// The end of the valid batches found so far.
    valid_end: usize,
}

impl Segment {
    /// The bytes after the last valid batch.
    fn tail(&self) -> &[u8] {
        &self.bytes[self.valid_end..]
    }
}

struct Reader<'a, D> {
    disk: &'a D,
    journal_id: u64,
    newest: u64,
    chain: Chain,
}

impl<D: Disk> Reader<'_, D> {
    /// Reads a segment. One from another journal must not be mistaken for a torn write.
    fn load(&self, number: u64) -> Result<Segment, JournalError> {
        let bytes = read_segment(self.disk, number)?;
        if let Some(header) = Header::decode(&bytes)
            && header.journal_id != self.journal_id
        {
            let damage = Damage::Foreign { found: header.journal_id, expected: self.journal_id };
            return Err(damaged(self.disk, number, 0, damage));
        }
        Ok(Segment { number, bytes, valid_end: 0 })
    }

    /// Visits a segment's batches for as long as they continue the chain.
    fn scan(
        &mut self,
        segment: &mut Segment,
        visit: &mut dyn FnMut(&BatchRef) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let Segment { number, bytes, valid_end } = segment;
        while let Some((header, payload)) =
            scan::batch_at(bytes, *valid_end, self.journal_id, *number, &self.chain)
        {
            let offset_bytes = *valid_end as u64;
            visit(&BatchRef { segment: *number, offset_bytes, header: &header, payload })?;
            self.chain = Chain::after(&header);
            *valid_end += header.batch_bytes();
        }
        // A batch of a newer format must not be mistaken for a torn write.
        match Header::decode(segment.tail()) {
            Some(header) if !header.is_known() => Err(JournalError::UnknownFormat {
                file: self.disk.path(&segment_name(segment.number)),
                found: header.version,
                known: FORMAT_VERSION,
            }),
            _ => Ok(()),
        }
    }

    /// Loads and scans the segment after `previous`.
    fn scan_next(
        &mut self,
        previous: Segment,
        visit: &mut dyn FnMut(&BatchRef) -> Result<(), JournalError>,
    ) -> Result<Segment, JournalError> {
        let number = previous.number;
        let valid_end = previous.valid_end;
        let has_tail = !previous.tail().is_empty();
        drop(previous);
        let mut next = self.load(number + 1)?;
        self.scan(&mut next, visit)?;
        // A segment is created only after its predecessor's last batch is synced, so the
        // predecessor cannot end in a torn write. If the chain continues here, its tail was zeros
        // or stale bytes. Otherwise the tail was once a batch.
        if has_tail && next.valid_end == 0 {
            self.check_no_later_batch(number, valid_end)?;
            let damage = Damage::BeforeSegment { batch: self.chain.next_batch };
            return Err(damaged(self.disk, number, valid_end as u64, damage));
        }
        Ok(next)
    }

    /// Checks that the tail of the newest segment may be discarded.
    fn check_tail(&self, segment: &Segment) -> Result<(), JournalError> {
        // An intact batch with the expected number is neither torn nor stale. If the scan rejected
        // it, it comes from another copy of the directory.
        if let Some(header) = Header::decode(segment.tail())
            && header.journal_id == self.journal_id
            && header.batch == self.chain.next_batch
            && batch::payload_of(&header, segment.tail()).is_some()
        {
            let damage = Damage::Mixed { batch: header.batch };
            return Err(damaged(self.disk, segment.number, segment.valid_end as u64, damage));
        }
        if segment.tail().is_empty() {
            return Ok(());
        }
        self.check_no_later_batch(segment.number, segment.valid_end)
    }

    /// Fails if anything after the invalid batch at `offset` proves that it was once valid.
    fn check_no_later_batch(&self, segment: u64, offset: usize) -> Result<(), JournalError> {
        let batch = self.chain.next_batch;
        for later in segment..=self.newest {
            let bytes = read_segment(self.disk, later)?;
            let from = if later == segment { offset } else { 0 };
            if let Some((at, header)) = scan::find_later(&bytes, from, self.journal_id, batch) {
                let damage = Damage::BeforeBatch {
                    batch,
                    later: header.batch,
                    later_file: self.disk.path(&segment_name(later)),
                    later_offset_bytes: at as u64,
                };
                return Err(damaged(self.disk, segment, offset as u64, damage));
            }
        }
        Ok(())
    }
}

fn read_segment<D: Disk>(disk: &D, segment: u64) -> Result<Vec<u8>, JournalError> {
    let name = segment_name(segment);
    let length = disk.length_bytes(&name).map_err(io_error(disk, "getting the size of", &name))?;
    if length > SEGMENT_FILE_BYTES_MAX {
        return Err(damaged(disk, segment, SEGMENT_FILE_BYTES_MAX, Damage::TooLong(length)));
    }
    disk.read(&name).map_err(io_error(disk, "reading", &name))
}

pub(super) fn no_beginning<D: Disk>(disk: &D, oldest: u64) -> JournalError {
    damaged(disk, oldest, 0, Damage::NoBeginning)
}

pub(super) fn damaged<D: Disk>(
    disk: &D,
    segment: u64,
    offset_bytes: u64,
    damage: Damage,
) -> JournalError {
    JournalError::Damaged { file: disk.path(&segment_name(segment)), offset_bytes, damage }
}
