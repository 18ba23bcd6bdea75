//! How much a write can grow the store, estimated before it executes.

use super::{SET_MANY_VARIANTS, SET_VARIANTS, body, decode_body};
use crate::kv::command::{Command, Operation, Write};
use crate::limits::{TRANSACTION_CREATED_BYTES_MAX, V4_VALUE_BYTES_MAX};

/// The approximate per-key overhead in memory: the key's row, its entries in the hash table and in
/// two ordered indexes, and allocator rounding.
pub(crate) const MEMORY_KEY_BYTES: u64 = 300;

/// An estimate of the most that an encoded command can add to the memory of the store. SET and MSET
/// are the hot path, and are not decoded.
pub(crate) fn growth_bytes(bytes: &[u8]) -> u64 {
    let body = body(bytes);
    let extra_bytes = if body.starts_with(&SET_VARIANTS) {
        MEMORY_KEY_BYTES
    } else if let Some(fields) = body.strip_prefix(&SET_MANY_VARIANTS) {
        let keys = postcard::take_from_bytes::<u32>(fields).map_or(0, |(count, _)| count);
        u64::from(keys) * MEMORY_KEY_BYTES
    } else {
        let Some(write) = decode_body(bytes).filter(Write::needs_space) else { return 0 };
        write.extra_growth_bytes()
    };
    body.len() as u64 + extra_bytes
}

impl Write {
    /// The memory that the write can add to the store beyond its own keys and values.
    fn extra_growth_bytes(&self) -> u64 {
        let (keys, created_bytes) = match self {
            Write::Command(command) | Write::Once { command, .. } => command.growth(),
            Write::Transaction { operations, .. } => {
                operations.iter().fold((0, 0), |(keys, bytes), operation| match operation {
                    Operation::Command(command) => {
                        let (more_keys, more_bytes) = command.growth();
                        (keys + more_keys, more_bytes.saturating_add(bytes))
                    }
                    Operation::Query(_) => (keys, bytes),
                })
            }
        };
        keys * MEMORY_KEY_BYTES + created_bytes.min(TRANSACTION_CREATED_BYTES_MAX as u64)
    }
}

impl Command {
    /// The number of keys that the command can add, and the bytes that are not in its text.
    fn growth(&self) -> (u64, u64) {
        match self {
            Command::SetMany { pairs, .. } => (pairs.len() as u64, 0),
            Command::SetRange { offset, value_bytes_max, .. } => (1, *offset.min(value_bytes_max)),
            // The value is not known yet. Few are longer than this.
            Command::Copy { .. } => (1, V4_VALUE_BYTES_MAX as u64),
            _ => (1, 0),
        }
    }
}
