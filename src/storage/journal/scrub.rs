//! Verifies the journal of a running server, a little at a time.
//!
//! Recovery has to guess where the journal ends. The scrub is told by the writer, so it never takes
//! a write in progress for damage, and it notices a truncated segment. Every batch of the
//! [`Extent`] must be intact and continue the chain of checksums.
//!
//! A segment may be retired and overwritten while it is read. So the caller must publish the extent
//! before each segment task, and a [`Flaw`] counts only if its segment is still in the extent
//! *after* it was read.

use std::io;

use super::batch::{Chain, HEADER_BYTES, Header};
use super::scan::batch_at;
use super::segment::segment_name;
use super::writer::Journal;
use crate::config::limits::THROTTLE_CHUNK_BYTES;
use crate::storage::disk::{Disk, DiskReader};

/// The part of a journal that is durable, and that a start would need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) journal_id: u64,
    /// No segment from this one on is being retired.
    pub(crate) oldest: u64,
    pub(crate) newest: u64,
    /// The end of the last batch in the newest segment.
    pub(crate) newest_bytes: u64,
}

impl<D: Disk> Journal<D> {
    pub(crate) fn extent(&self) -> Extent {
        let needed = self.closed.iter().find(|closed| closed.last_index > self.snapshot_index);
        Extent {
            journal_id: self.options.journal_id,
            oldest: needed.map_or(self.active.number, |closed| closed.number),
            newest: self.active.number,
            newest_bytes: self.active.length_bytes,
        }
    }
}

/// The first place at which a segment cannot be trusted.
#[derive(Debug)]
pub(crate) struct Flaw {
    pub(crate) segment: u64,
    pub(crate) offset_bytes: u64,
    /// `InvalidData` if the bytes are wrong.
    pub(crate) source: io::Error,
}

/// Reads the extent up to its first flaw. `open` gets a file's name, and how much of it is needed.
pub(crate) fn verify<R: DiskReader>(
    extent: Extent,
    open: impl Fn(&str, u64) -> io::Result<R>,
) -> Result<(), Flaw> {
    let mut chain = None;
    let mut previous_end = None;
    for segment in extent.oldest..=extent.newest {
        let is_newest = segment == extent.newest;
        let limit_bytes = if is_newest { extent.newest_bytes } else { u64::MAX };
        let mut scan = Scan { journal_id: extent.journal_id, segment, chain, end_bytes: 0 };
        let read = open(&segment_name(segment), limit_bytes);
        let stop = read.and_then(|file| scan.run(&file, limit_bytes));
        let offset_bytes = scan.end_bytes;
        let invalid = |text| io::Error::new(io::ErrorKind::InvalidData, text);
        let stop = stop.map_err(|source| Flaw { segment, offset_bytes, source })?;
        // A closed segment does not say where it ends. The first batch of its successor does.
        if let (0, Stop::OutOfOrder, Some(offset_bytes)) = (offset_bytes, stop, previous_end) {
            let source = invalid("a batch is invalid or missing before the next segment");
            return Err(Flaw { segment: segment - 1, offset_bytes, source });
        }
        if offset_bytes == 0 || is_newest && offset_bytes < limit_bytes {
            let source = invalid("a batch is invalid or missing");
            return Err(Flaw { segment, offset_bytes, source });
        }
        chain = scan.chain;
        previous_end = Some(offset_bytes);
    }
    Ok(())
}

/// What follows the last valid batch of a segment.
#[derive(Clone, Copy)]
enum Stop {
    /// The header of a batch that does not continue the chain.
    OutOfOrder,
    Other,
}

struct Scan {
    journal_id: u64,
    segment: u64,
    /// `None` before the first batch of the oldest segment.
    chain: Option<Chain>,
    /// The end of the valid batches so far.
    end_bytes: u64,
}

impl Scan {
    /// Follows the chain, with about one batch in memory.
    fn run(&mut self, file: &impl DiskReader, limit_bytes: u64) -> io::Result<Stop> {
        let limit_bytes = limit_bytes.min(file.length_bytes()?);
        let mut window = Vec::new();
        let mut wanted_bytes = HEADER_BYTES;
        while self.end_bytes + wanted_bytes as u64 <= limit_bytes {
            // Growing by doubling would take up to four times the size of a large batch.
            window.reserve_exact(wanted_bytes + THROTTLE_CHUNK_BYTES as usize - window.len());
            while window.len() < wanted_bytes {
                let filled = window.len();
                let from = self.end_bytes + window.len() as u64;
                window.resize(filled + THROTTLE_CHUNK_BYTES.min(limit_bytes - from) as usize, 0);
                file.read_at(from, &mut window[filled..])?;
            }
            self.chain = self.chain.or(Chain::before(&window, self.journal_id, self.segment));
            let Some(mut chain) = self.chain else { break };
            let mut at = 0;
            while let Some((header, _)) =
                batch_at(&window, at, self.journal_id, self.segment, &chain)
            {
                at += header.batch_bytes();
                chain = Chain::after(&header);
            }
            self.chain = Some(chain);
            self.end_bytes += at as u64;
            window.drain(..at);
            wanted_bytes = match Header::decode(&window) {
                None if window.len() < HEADER_BYTES => HEADER_BYTES,
                Some(header) if header.batch != chain.next_batch => return Ok(Stop::OutOfOrder),
                Some(header) if window.len() < header.batch_bytes() => header.batch_bytes(),
                _ => break,
            };
        }
        Ok(Stop::Other)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Options, recovery};
    use super::*;
    use crate::raft::durability::{Write, WriteTicket};
    use crate::raft::types::{
        Command, Entry, EntryId, HardState, Index, Payload, SnapshotId, Term, Timestamp,
    };
    use crate::storage::disk::MemoryDisk;

    /// A journal with one entry of each size.
    fn journal(segment_bytes: u64, sizes: &[usize]) -> (MemoryDisk, Journal<MemoryDisk>) {
        let disk = MemoryDisk::new();
        recovery::create(&disk, 7).expect("memory");
        let options = Options { segment_bytes, ..Options::new(7, 1) };
        let (mut journal, _) =
            recovery::open(disk.clone(), options, SnapshotId::NONE).expect("new");
        for (index, size) in (1..).zip(sizes) {
            let payload = Payload::Command(Command(vec![1; *size].into()));
            let entry =
                Entry { id: EntryId::new(Term(1), Index(index)), timestamp: Timestamp(0), payload };
            let hard_state = Some(HardState { current_term: Term(1), voted_for: None });
            let write =
                Write { ticket: WriteTicket(index), hard_state, base: None, entries: vec![entry] };
            journal.append_and_sync(&write).expect("memory");
        }
        (disk, journal)
    }

    fn flawed_segment(disk: &MemoryDisk, extent: Extent) -> Option<u64> {
        verify(extent, |name, _| disk.open(name)).err().map(|flaw| flaw.segment)
    }

    #[test]
    fn every_flipped_bit_truncation_and_missing_segment_is_found_in_its_segment() {
        let (disk, journal) = journal(300, &[40; 8]);
        let extent = journal.extent();
        assert!(extent.newest >= extent.oldest + 2, "{extent:?}");
        for segment in extent.oldest..=extent.newest {
            let name = segment_name(segment);
            let intact = disk.read(&name).expect("memory");
            for at in 0..intact.len() {
                let mut flipped = intact.clone();
                flipped[at] ^= 1;
                for bytes in [flipped, intact[..at].to_vec()] {
                    disk.file_system_mut().insert(&name, bytes);
                    assert_eq!(flawed_segment(&disk, extent), Some(segment), "byte {at}");
                }
            }
            disk.remove(&name).expect("memory");
            assert_eq!(flawed_segment(&disk, extent), Some(segment));
            disk.file_system_mut().insert(&name, intact);
            assert_eq!(flawed_segment(&disk, extent), None);
        }
    }

    #[test]
    fn batches_may_span_chunks() {
        let (disk, journal) = journal(1 << 20, &[200_000, 100_000, 600_000, 10, 300_000]);
        assert_eq!(flawed_segment(&disk, journal.extent()), None);
    }

    #[test]
    fn a_segment_leaves_the_extent_before_it_is_retired() {
        let (disk, mut journal) = journal(300, &[40; 8]);
        let last = EntryId::new(Term(1), Index(6));
        journal.snapshot_published(SnapshotId { last, ..SnapshotId::NONE });
        let extent = journal.extent();
        while journal.run_next_task().expect("memory") {}
        assert!(extent.oldest > 1 && disk.open(&segment_name(extent.oldest - 1)).is_err());
        assert_eq!(flawed_segment(&disk, extent), None);
    }
}
