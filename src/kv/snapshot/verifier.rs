//! Verifies a snapshot without keeping its keys, so that a tool fits beside a server.
//!
//! Every record is validated as by [`Restore`], and the state hash is recomputed from every byte.
//! Two of its checks need all names at once, and are left out: that no key also has a tombstone,
//! and that no member is twice in a large sorted set. Damage that causes either changes the hash.

use super::keys::Destination;
use super::restore::{Restore, RestoreError};
use crate::kv::rdb::Record;

pub(crate) struct Verifier(Restore);

/// What a file's header also says about a state, and the code of its function libraries.
pub(crate) struct Verified {
    pub(crate) applied_index: u64,
    pub(crate) clock_ms: u64,
    pub(crate) state_hash: u64,
    pub(crate) keys: u64,
    pub(crate) libraries: Vec<Vec<u8>>,
}

impl Verifier {
    /// With `wants_records`, each collection is in memory as a whole for a moment.
    pub(crate) fn new(wants_records: bool) -> Verifier {
        let mut restore = Restore::default();
        restore.keys.destination =
            if wants_records { Destination::Records(Vec::new()) } else { Destination::Nowhere };
        Verifier(restore)
    }

    /// Consumes the next item. If records are wanted, returns the keys that it completes, unless
    /// they have expired at the state's own time. A deadline is what PEXPIRETIME returns.
    pub(crate) fn item(&mut self, item: &[u8]) -> Result<Vec<Record>, RestoreError> {
        self.0.item(item)?;
        Ok(match &mut self.0.keys.destination {
            Destination::Records(records) => std::mem::take(records),
            Destination::Store | Destination::Nowhere => Vec::new(),
        })
    }

    pub(crate) fn finish(self) -> Result<Verified, RestoreError> {
        let keys = self.0.keys.passed;
        let state = self.0.finish()?;
        let applied_index = state.applied_index();
        let clock_ms = state.clock_ms();
        let state_hash = state.state_hash();
        let libraries = state.libraries();
        Ok(Verified { applied_index, clock_ms, state_hash, keys, libraries })
    }
}
