//! Moves rows and their values to new allocations, so that the allocator can free sparse pages.
//!
//! That also folds the overlays of the row groups.
//!
//! No content or counted size changes. Shared memory is skipped, because the original would remain
//! beside the copy. The table may change between two steps, and a pass then misses some values.

use triomphe::Arc;

use super::{BRANCH_GROUPS, GROUP_ROWS, Large, Table};
use crate::kv::collections::Progress;

/// Finding a value takes about as long as copying this much.
const VISIT_BYTES: usize = 256;

/// How far a pass over all databases has come.
#[derive(Default)]
pub(crate) struct DefragmentCursor {
    /// The bytes copied so far, plus a charge for each visit.
    pub(crate) work_bytes: usize,
    pub(in crate::kv) store: usize,
    group: usize,
    large: usize,
    collection: Progress,
}

impl Table {
    /// Moves one row group, long string or part of a collection, and advances the cursor.
    pub(in crate::kv::store) fn defragment(&mut self, cursor: &mut DefragmentCursor) {
        cursor.work_bytes += VISIT_BYTES;
        if cursor.group * GROUP_ROWS >= self.len() {
            cursor.store += 1;
            cursor.group = 0;
            cursor.large = 0;
        } else if self.defragment_group(cursor).is_none() {
            cursor.group += 1;
            cursor.large = 0;
        }
    }

    /// Returns `None` if the row group is complete or shared.
    fn defragment_group(&mut self, cursor: &mut DefragmentCursor) -> Option<()> {
        let progress = std::mem::take(&mut cursor.collection);
        let branch = Arc::get_mut(&mut self.rows.branches[cursor.group / BRANCH_GROUPS])?;
        let group = branch[cursor.group % BRANCH_GROUPS].as_mut()?;
        match Arc::get_mut(group)?.large.get_mut(cursor.large) {
            Some(Large::String(string)) => cursor.work_bytes += string.defragment(1),
            Some(Large::Patched(string)) => cursor.work_bytes += string.defragment(),
            Some(Large::Collection(collection)) => {
                if let Some(next) = collection.defragment(progress, &mut cursor.work_bytes) {
                    cursor.collection = next;
                    return Some(());
                }
            }
            None => {
                let (copy, bytes) = (!group.is_shared()).then(|| group.reallocated())?;
                cursor.work_bytes += bytes;
                *group = Arc::new(copy);
                return None;
            }
        }
        cursor.large += 1;
        Some(())
    }
}
