//! Which keys of the target a run may write a second time, or remove without `--delete`.
//!
//! A run follows the changes of a live source, so it may have to write a key a second time. It
//! remembers what it last saw or wrote under each key of the target. If the target holds anything
//! else by then, another client has written the key, and that write must not be lost. A file never
//! changes, so a claim never leads to a second write of its keys. Their claims need not even be
//! stored, unless they differ from what the file holds.
//!
//! A hash also changes by itself, when fields expire. So the run remembers each *remainder* of a
//! claimed hash too: the fields that are left after each of its deadlines.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::kv::rdb::{Stream, Value};

use super::contents::{Contents, Found, TOLERANCE_MS, unix_ms};
use super::fields::{self, FieldRef, is_due};
use super::spooled::KeyTable;
use crate::cli::exit::Failure;

/// The longest encoding of an `Option<Claim>`.
const CLAIM_BYTES: usize = 23;

#[derive(Default)]
pub struct Claims {
    claims: KeyTable<CLAIM_BYTES>,
    /// From when on a claimed hash has each remainder, by [`remainder_name`].
    remainders: KeyTable<8>,
}

impl Claims {
    pub fn get(&self, database: u64, key: &[u8]) -> Result<Option<Claim>, Failure> {
        self.stored(database, key).map(Option::flatten)
    }

    /// What was last [set](Self::set) for this key, if anything.
    pub fn stored(&self, database: u64, key: &[u8]) -> Result<Option<Option<Claim>>, Failure> {
        Ok(self.claims.get(database, key)?.and_then(|bytes| postcard::from_bytes(&bytes).ok()))
    }

    pub fn set(&mut self, database: u64, key: &[u8], claim: Option<Claim>) -> Result<(), Failure> {
        let mut bytes = [0; CLAIM_BYTES];
        postcard::to_slice(&claim, &mut bytes).expect("a claim fits");
        self.claims.put(database, key, bytes).map(drop)
    }

    /// Remembers what expiry will leave of a value that has been claimed.
    pub fn add_remainders(&mut self, value: &Value) -> Result<(), Failure> {
        let Value::ExpiringHash(_) = value else { return Ok(()) };
        let expiring = fields::of(value).filter_map(|it| Some((it.2?, hash_field(it))));
        let mut expiring = Vec::from_iter(expiring);
        let whole = hash(value);
        expiring.sort_unstable();
        let mut remainder = whole;
        for together in expiring.chunk_by(|one, other| one.0 == other.0) {
            remainder = together.iter().fold(remainder, |sum, (_, it)| sum.wrapping_sub(*it));
            self.remainders.put(
                0,
                &remainder_name(whole, remainder),
                together[0].0.to_le_bytes(),
            )?;
        }
        Ok(())
    }

    /// Whether no other client has changed or deleted the key. It may have expired, or some of its
    /// fields may have.
    pub fn is_intact(&self, claim: Option<Claim>, present: &Found) -> Result<bool, Failure> {
        let Some(Claim { value_hash, expires_at_ms, .. }) = claim else { return Ok(false) };
        // The target's clock may be ahead.
        let now_ms = unix_ms() + TOLERANCE_MS;
        let remainder = match present {
            Found::Key(it) if it.expires_at_ms != expires_at_ms || it.has_member_deadlines => None,
            Found::Key(it) if hash(&it.value) == value_hash => return Ok(true),
            Found::Key(Contents {
                value: it @ (Value::Hash(_) | Value::ExpiringHash(_)), ..
            }) => Some(hash_fields(fields::of(it).filter(|(_, _, at_ms)| !is_due(*at_ms, now_ms)))),
            Found::Absent if is_due(expires_at_ms, now_ms) => return Ok(true),
            Found::Absent => Some(hash_fields([])),
            Found::Key(_) | Found::Unreadable(_) => None,
        };
        let Some(remainder) = remainder else { return Ok(false) };
        let since_ms = self.remainders.get(0, &remainder_name(value_hash, remainder))?;
        Ok(is_due(since_ms.map(i64::from_le_bytes), now_ms))
    }
}

/// Equal values have equal remainders, so the name needs neither the key nor its database.
fn remainder_name(value_hash: u64, remainder_hash: u64) -> [u8; 16] {
    (u128::from(value_hash) << 64 | u128::from(remainder_hash)).to_le_bytes()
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
}

/// Covers what [`Contents::difference`] compares in a value.
fn hash(value: &Value) -> u64 {
    let state = &mut DefaultHasher::new();
    value.type_name().hash(state);
    match value {
        Value::String(string) => string.hash(state),
        Value::List(items) | Value::Set(items) => items.hash(state),
        Value::Hash(_) | Value::ExpiringHash(_) => return hash_fields(fields::of(value)),
        // Adding zero turns -0 into 0, as the target does.
        Value::SortedSet(members) => {
            members.iter().for_each(|(it, score)| (it, (score + 0.0).to_bits()).hash(state));
        }
        Value::Stream(stream) => hash_stream(stream, state),
    }
    state.finish()
}

/// A sum, from which a field that expires can be subtracted.
fn hash_fields<'a>(fields: impl IntoIterator<Item = FieldRef<'a>>) -> u64 {
    fields.into_iter().map(hash_field).fold(0, u64::wrapping_add)
}

fn hash_field(field: FieldRef<'_>) -> u64 {
    let state = &mut DefaultHasher::new();
    field.hash(state);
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
