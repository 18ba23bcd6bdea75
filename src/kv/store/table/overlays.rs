//! Remembers which [row groups](super::row_group) have an overlay, so that the overlays can be
//! folded once the clone of the table is gone.
//!
//! No memory limit counts an overlay. A script that writes many keys clones the table, so without
//! this list, scripts alone would leave an overlay in most row groups.

use triomphe::Arc;

use super::{BRANCH_GROUPS, Rows, Table};

/// Each log entry folds the overlays that the entry before it has made, and this many older ones.
const OLD_OVERLAYS_PER_ENTRY: usize = 64;

/// The row groups that may have an overlay. The defragmenter finds any others.
#[derive(Debug, Default)]
pub(super) struct OverlaidGroups {
    /// The newest is last.
    numbers: Vec<u32>,
    /// How many of them were left when the current entry began.
    old_count: usize,
}

impl OverlaidGroups {
    /// While clones overlap, nothing is folded, and a row group can be added many times.
    pub(super) fn add(&mut self, number: usize, group_count: usize) {
        if self.numbers.len() < group_count {
            self.numbers.push(number as u32);
        }
    }
}

/// Copying the list would make a clone slow.
impl Clone for OverlaidGroups {
    fn clone(&self) -> OverlaidGroups {
        OverlaidGroups::default()
    }
}

impl Table {
    /// To be called between entries. It changes no content.
    #[inline]
    pub(in crate::kv::store) fn fold_overlays(&mut self) {
        if !self.rows.overlaid.numbers.is_empty() {
            self.rows.fold_overlays();
        }
    }
}

impl Rows {
    fn fold_overlays(&mut self) {
        let kept = self.overlaid.old_count.saturating_sub(OLD_OVERLAYS_PER_ENTRY);
        while let Some(&number) = self.overlaid.numbers[kept..].last()
            && self.fold_group(number as usize).is_some()
        {
            self.overlaid.numbers.pop();
        }
        self.overlaid.old_count = self.overlaid.numbers.len();
    }

    /// Returns `None` if a clone still uses the row group. The row group may no longer exist.
    fn fold_group(&mut self, number: usize) -> Option<()> {
        if let Some(branch) = self.branches.get_mut(number / BRANCH_GROUPS)
            && let Some(group) = &mut Arc::get_mut(branch)?[number % BRANCH_GROUPS]
        {
            Arc::get_mut(group).filter(|group| !group.is_shared())?.fold();
        }
        Some(())
    }
}
