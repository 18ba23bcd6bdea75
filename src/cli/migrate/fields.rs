//! The fields of a hash, whose deadlines may pass while it is copied and compared.

use std::mem;

use crate::kv::rdb::{Field, Value};

/// The name, the value and the deadline.
pub type FieldRef<'a> = (&'a [u8], &'a [u8], Option<i64>);

/// A value of another type has no fields.
pub fn of(value: &Value) -> impl Iterator<Item = FieldRef<'_>> {
    let (plain, expiring): (&[_], &[Field]) = match value {
        Value::Hash(fields) => (fields, &[]),
        Value::ExpiringHash(fields) => (&[], fields),
        _ => (&[], &[]),
    };
    let plain = plain.iter().map(|(name, value)| (&name[..], &value[..], None));
    plain.chain(expiring.iter().map(|it| (&it.name[..], &it.value[..], it.expires_at_ms)))
}

pub fn is_due(expires_at_ms: Option<i64>, now_ms: u64) -> bool {
    expires_at_ms.is_some_and(|at_ms| i128::from(at_ms) <= i128::from(now_ms))
}

/// Removes the fields that have expired, unless `other` has them too. `other` must be sorted. The
/// hash may be left empty.
pub fn remove_expired(value: &mut Value, now_ms: u64, other: Option<&Value>) {
    let Value::ExpiringHash(fields) = value else { return };
    let is_shared = |name: &Vec<u8>| match other {
        Some(Value::ExpiringHash(it)) => it.binary_search_by(|it| it.name.cmp(name)).is_ok(),
        _ => false,
    };
    fields.retain(|it| !is_due(it.expires_at_ms, now_ms) || is_shared(&it.name));
    *value = Value::of_fields(mem::take(fields));
}

/// Names the first thing in which two sorted hashes differ, if there is any.
pub fn difference(one: &Value, other: &Value) -> Option<&'static str> {
    let pairs = |hash| of(hash).map(|(name, value, _)| (name, value));
    match one == other {
        true => None,
        false if pairs(one).eq(pairs(other)) => Some("deadline of a field"),
        false => Some("value"),
    }
}
