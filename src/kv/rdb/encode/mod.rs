//! Encodes one value. Equal values give equal bytes.
//!
//! Collections are written element by element and strings are not compressed. Every version of
//! Redis loads that, and chooses its own representation in memory.

mod stream;

use super::Value;
use super::format::{Dialect, VERSION_9, VERSION_10, VERSION_11, kind};

/// The type byte of a value, and the oldest version that is written for it.
pub(super) fn kind_and_version(value: &Value, dialect: Dialect) -> (u8, u16) {
    let kind = match value {
        Value::String(_) => kind::STRING,
        Value::List(_) => kind::LIST,
        Value::Set(_) => kind::SET,
        Value::SortedSet(_) => kind::SORTED_SET,
        Value::Hash(_) => kind::HASH,
        Value::ExpiringHash(_) if dialect == Dialect::Valkey => kind::VALKEY_EXPIRING_HASH,
        Value::ExpiringHash(_) => kind::EXPIRING_HASH,
        Value::Stream(it) => stream::oldest_kind(it),
    };
    match kind {
        kind::EXPIRING_HASH | kind::VALKEY_EXPIRING_HASH => {
            (kind, dialect.version_of_field_deadlines())
        }
        kind::STREAM_3 => (kind, VERSION_11),
        kind::STREAM_2 => (kind, VERSION_10),
        _ => (kind, VERSION_9),
    }
}

/// Appends what follows the type byte.
pub(super) fn value(out: &mut Vec<u8>, value: &Value, dialect: Dialect) {
    match value {
        Value::String(bytes) => string(out, bytes),
        Value::List(elements) | Value::Set(elements) => {
            sequence(out, elements, |out, element| string(out, element));
        }
        Value::SortedSet(members) => sequence(out, members, |out, (member, score)| {
            string(out, member);
            out.extend(score.to_le_bytes());
        }),
        Value::Hash(fields) => sequence(out, fields, |out, (field, value)| {
            string(out, field);
            string(out, value);
        }),
        Value::ExpiringHash(fields) if dialect == Dialect::Valkey => {
            sequence(out, fields, |out, field| {
                string(out, &field.name);
                string(out, &field.value);
                out.extend(field.expires_at_ms.unwrap_or(-1).to_le_bytes());
            });
        }
        Value::ExpiringHash(fields) => {
            let earliest_ms = fields.iter().filter_map(|it| it.expires_at_ms).min().unwrap_or(0);
            out.extend(earliest_ms.to_le_bytes());
            sequence(out, fields, |out, field| {
                let later_ms = |at: i64| at.abs_diff(earliest_ms).saturating_add(1);
                length(out, field.expires_at_ms.map_or(0, later_ms));
                string(out, &field.name);
                string(out, &field.value);
            });
        }
        Value::Stream(it) => stream::write(out, it),
    }
}

pub(super) fn length(out: &mut Vec<u8>, length: u64) {
    match length {
        0..0x40 => out.push(length as u8),
        0x40..0x4000 => out.extend((0x4000 | length as u16).to_be_bytes()),
        0x4000..=0xffff_ffff => {
            out.push(0x80);
            out.extend((length as u32).to_be_bytes());
        }
        _ => {
            out.push(0x81);
            out.extend(length.to_be_bytes());
        }
    }
}

pub(super) fn string(out: &mut Vec<u8>, bytes: &[u8]) {
    length(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

fn sequence<T>(out: &mut Vec<u8>, items: &[T], mut item: impl FnMut(&mut Vec<u8>, &T)) {
    length(out, items.len() as u64);
    items.iter().for_each(|it| item(out, it));
}
