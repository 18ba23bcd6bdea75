//! What the state remembers about the passwords of `default` that came from servers' files.

use serde::{Deserialize, Serialize};

use super::PasswordHash;
use crate::config::limits::{FIRST_PASSWORD_GRACE_MS, RESETS_REMEMBERED};
use crate::kv::digest::Digest;
use crate::kv::validate::{Validation, ensure};

/// Its fields, in order, are part of the snapshot format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::kv) struct History {
    /// The index and the timestamp of the entry that stored the first password.
    first_password: Option<(u64, u64)>,
    /// The salts of the last resets, oldest first. Each reset has a new random one.
    reset_salts: Vec<[u8; 16]>,
}

impl History {
    pub(super) fn record_first_password(&mut self, index: u64, timestamp_ms: u64) {
        self.first_password = Some((index, timestamp_ms));
    }

    pub(super) fn first_password_index(&self) -> Option<u64> {
        self.first_password.map(|(index, _)| index)
    }

    /// Whether an entry with this timestamp follows the first password closely.
    pub(super) fn is_in_grace_period(&self, timestamp_ms: u64) -> bool {
        self.first_password
            .is_some_and(|(_, at_ms)| timestamp_ms.abs_diff(at_ms) < FIRST_PASSWORD_GRACE_MS)
    }

    pub(super) fn record_reset(&mut self, hash: &PasswordHash) {
        if self.reset_salts.len() == RESETS_REMEMBERED {
            self.reset_salts.remove(0);
        }
        self.reset_salts.push(hash.salt);
    }

    pub(super) fn has_reset(&self, hash: &PasswordHash) -> bool {
        self.reset_salts.contains(&hash.salt)
    }

    /// An empty history is in neither the state hash nor the snapshot.
    pub(in crate::kv) fn is_empty(&self) -> bool {
        *self == History::default()
    }

    pub(super) fn add_to(&self, digest: Digest) -> Digest {
        if self.is_empty() {
            return digest;
        }
        digest.bytes(&postcard::to_vec(self).expect("writing to memory cannot fail"))
    }

    pub(super) fn validate(&self) -> Validation {
        ensure(self.reset_salts.len() <= RESETS_REMEMBERED, "there are too many resets")
    }
}
