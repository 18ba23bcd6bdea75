//! The keys that a request reads, for CLIENT TRACKING. None of this affects the replicated state.

use std::collections::BTreeSet;

use super::access::AclCategory;
use super::bytes::Bytes;
use super::request::{Action, Query};
use crate::config::limits::{ENTRY_TRACKING_BYTES_MAX, TRACKED_KEY_OVERHEAD_BYTES};

impl Action {
    /// Visits the keys that the action names, if it is a command that only reads.
    pub(crate) fn for_each_read_key(&self, visit: impl FnMut(&Bytes)) {
        match self {
            Action::Query(Query::Watch { .. }) => {}
            Action::Query(query) => query.keys().iter().for_each(visit),
            Action::Call(call) if !call.spec().is_in(AclCategory::Write) => {
                call.keys().map(|(key, _)| key).for_each(visit);
            }
            _ => {}
        }
    }
}

/// The keys that the scripts of one entry have read, whether or not they were declared.
#[derive(Clone, Debug, Default)]
pub(crate) struct ScriptReads {
    keys: BTreeSet<Bytes>,
    bytes: usize,
}

impl ScriptReads {
    pub(super) fn add(&mut self, action: &Action) {
        action.for_each_read_key(|key| {
            if self.bytes <= ENTRY_TRACKING_BYTES_MAX && self.keys.insert(key.clone()) {
                self.bytes += TRACKED_KEY_OVERHEAD_BYTES + key.len();
            }
        });
    }

    /// `None` if there were too many to list.
    pub(crate) fn into_keys(self) -> Option<BTreeSet<Bytes>> {
        (self.bytes <= ENTRY_TRACKING_BYTES_MAX).then_some(self.keys)
    }
}
