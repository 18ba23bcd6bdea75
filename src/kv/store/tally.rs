//! A counter for statistics that is not part of the replicated state.

use std::hash::{Hash, Hasher};

/// It starts at 0 in a store that is loaded from a snapshot, so it differs between equal stores.
/// All values therefore compare and hash as equal.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally(pub u64);

impl PartialEq for Tally {
    fn eq(&self, _: &Tally) -> bool {
        true
    }
}

impl Eq for Tally {}

impl Hash for Tally {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
