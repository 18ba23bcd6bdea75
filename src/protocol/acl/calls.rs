//! Whether a [`Call`] is within a user's rights to keys.
//!
//! Its row lists the keys among its arguments. Some calls also reach keys that they do not name,
//! and need access to all keys. So does a call whose row lists none: a forgotten case is denied.

use super::denial::Forbidden;
use super::rights::Rights;
use crate::kv::command::{Call, KeyAccess};
use crate::protocol::commands::permission::{CommandId, Keys};

impl Rights {
    /// `is_queued` says that the call is a step of a transaction.
    pub(super) fn check_call(
        &self,
        id: CommandId,
        call: &Call,
        is_queued: bool,
    ) -> Result<(), Forbidden> {
        call.keys().try_for_each(|(key, access)| self.check_each([key], access))?;
        match access_to_all_keys(id, call) {
            Some(access) if !self.keys.allows_all(access) => match lists_keys(call) {
                true if is_queued => Err(Forbidden::QueuedListing(id)),
                true => Ok(()),
                false => Err(Forbidden::AllKeys(id)),
            },
            _ => Ok(()),
        }
    }
}

/// Whether the call returns only names of keys, and can skip those that its user cannot read.
pub(super) fn lists_keys(call: &Call) -> bool {
    matches!(call.name(), "SCAN" | "RANDOMKEY")
}

fn access_to_all_keys(id: CommandId, call: &Call) -> Option<KeyAccess> {
    match id.keys() {
        Keys::All(access) => Some(access),
        _ if call.spec().keys.is_empty() && call.writes() => Some(KeyAccess::ReadAndWrite),
        _ if call.spec().keys.is_empty() || call.has_key_pattern() => Some(KeyAccess::Read),
        _ => None,
    }
}
