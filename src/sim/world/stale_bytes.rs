//! Checks that recovery ignores an old batch that lies exactly where the next one would start.
//!
//! A recycled segment can hold such a batch, but a run rarely happens to produce one.

use super::files::Directory;
use crate::sim::base::{CheckResult, ensure};
use crate::storage::disk::{Disk, DiskFile};
use crate::storage::journal::batch::HEADER_BYTES;
use crate::storage::journal::reader::{self, BatchRef};
use crate::storage::journal::segment_name;

/// Repeats the last batch behind itself in a copy of `journal`, and reads that copy.
pub(super) fn check_stale_batch_is_ignored(journal: &Directory, journal_id: u64) -> CheckResult {
    let copy = journal.copy();
    let mut last = None;
    let intact = reader::read_batches(&copy, journal_id, &mut |batch: &BatchRef| {
        let start = usize::try_from(batch.offset_bytes).expect("the segment is in memory");
        last = Some((batch.segment, start..start + HEADER_BYTES + batch.payload.len()));
        Ok(())
    });
    let (Ok(intact), Some((segment, batch))) = (intact, last) else { return Ok(()) };
    let name = segment_name(segment);
    let repeated = copy
        .read(&name)
        .and_then(|bytes| copy.reopen(&name)?.write_at(batch.end as u64, &bytes[batch]));
    repeated.expect("a copy has no faults");
    let mut visited = 0;
    let stale = reader::read_batches(&copy, journal_id, &mut |_: &BatchRef| {
        visited += 1;
        Ok(())
    });
    let is_replayed = stale.is_ok() && visited > intact.report.batches;
    ensure(!is_replayed, "Stale bytes are not replayed", || {
        format!("recovery accepts a second copy of the last batch of segment {segment}")
    })
}
