//! A counter, or another record of what has happened, that is not part of the replicated state.

use std::hash::{Hash, Hasher};

/// It starts empty in a store that is loaded from a snapshot, so it differs between equal stores.
/// All values therefore compare and hash as equal.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Tally<T = u64>(pub T);

impl<T> PartialEq for Tally<T> {
    fn eq(&self, _: &Tally<T>) -> bool {
        true
    }
}

impl<T> Eq for Tally<T> {}

impl<T> Hash for Tally<T> {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}
