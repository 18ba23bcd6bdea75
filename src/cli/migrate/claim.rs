//! Which keys of the target a run may write a second time, or remove without `--delete`.
//!
//! A run follows the changes of a live source, so it may have to write a key a second time. It
//! remembers what it last saw or wrote under each key of the target. If the target holds anything
//! else by then, another client has written the key, and that write must not be lost. A file never
//! changes, so a claim never leads to a second write of its keys.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::kv::rdb::{Stream, Value};

use super::contents::{Contents, Found, TOLERANCE_MS, unix_ms};
use super::spooled::KeyTable;
use crate::cli::exit::Failure;

/// The longest encoding of an `Option<Claim>`.
const CLAIM_BYTES: usize = 23;

#[derive(Default)]
pub struct Claims(KeyTable<CLAIM_BYTES>);

impl Claims {
    pub fn get(&self, database: u64, key: &[u8]) -> Result<Option<Claim>, Failure> {
        Ok(self.0.get(database, key)?.and_then(|bytes| postcard::from_bytes(&bytes).ok()?))
    }

    pub fn set(&mut self, database: u64, key: &[u8], claim: Option<Claim>) -> Result<(), Failure> {
        let mut bytes = [0; CLAIM_BYTES];
        postcard::to_slice(&claim, &mut bytes).expect("a claim fits");
        self.0.put(database, key, bytes).map(drop)
    }
}

/// What this run last saw or wrote under a key of the target.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Claim {
    /// The target did not have the key before, so deleting it only undoes this run's own write.
    pub is_created: bool,
    value_hash: u64,
    expires_at_ms: Option<i64>,
}

impl Claim {
    pub fn new(contents: &Contents, is_created: bool) -> Claim {
        let Contents { value, expires_at_ms, .. } = contents;
        Claim { is_created, value_hash: hash(value), expires_at_ms: *expires_at_ms }
    }

    /// Whether no other client has changed or deleted the key. It may have expired.
    pub fn is_intact(&self, present: &Found) -> bool {
        match present {
            Found::Key(it) => {
                (self.value_hash, self.expires_at_ms) == (hash(&it.value), it.expires_at_ms)
                    && !it.has_member_deadlines
            }
            // The target's clock may be ahead.
            Found::Absent => self
                .expires_at_ms
                .is_some_and(|at_ms| i128::from(at_ms) <= i128::from(unix_ms() + TOLERANCE_MS)),
            Found::Unreadable(_) => false,
        }
    }
}

/// Covers what [`Contents::difference`] compares in a value.
fn hash(value: &Value) -> u64 {
    let state = &mut DefaultHasher::new();
    value.type_name().hash(state);
    match value {
        Value::String(string) => string.hash(state),
        Value::List(items) | Value::Set(items) => items.hash(state),
        Value::Hash(fields) => fields.hash(state),
        Value::ExpiringHash(fields) => fields.hash(state),
        // Adding zero turns -0 into 0, as the target does.
        Value::SortedSet(members) => {
            members.iter().for_each(|(it, score)| (it, (score + 0.0).to_bits()).hash(state));
        }
        Value::Stream(stream) => hash_stream(stream, state),
    }
    state.finish()
}

fn hash_stream(stream: &Stream, state: &mut DefaultHasher) {
    let Stream { entries, last_id, entries_added, max_deleted_id, groups } = stream;
    (last_id, entries_added, max_deleted_id, entries.len()).hash(state);
    entries.iter().for_each(|it| (it.id, &it.fields).hash(state));
    for group in groups {
        (&group.name, group.last_id, group.entries_read).hash(state);
        (group.consumers.len(), group.pending.len()).hash(state);
        group.consumers.iter().for_each(|it| it.name.hash(state));
        group.pending.iter().for_each(|it| (it.id, &it.consumer, it.deliveries).hash(state));
    }
}
