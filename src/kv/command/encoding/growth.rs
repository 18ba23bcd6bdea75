//! How much a write can grow the store, estimated before it executes.

use std::ops::{Add, AddAssign, SubAssign};

use super::inspect::{DELETE, Head, SET, SET_MANY, any_action};
use super::{body, is_user_change};
use crate::kv::command::{Action, Call, Command, Cost, parse_integer};
use crate::limits::{ENTRY_CREATED_BYTES_MAX, SMALL_SCRIPT_ARGUMENT_BYTES_MAX};

/// The per-key overhead in memory, rounded up: the header of the key's row, its entries in four
/// indexes, and allocator rounding.
pub(crate) const MEMORY_KEY_BYTES: u64 = 100;

/// The approximate overhead in memory of each argument that a call adds to a large collection.
const MEMORY_ARGUMENT_BYTES: u64 = 48;

/// The number that postcard gives to `Condition::IfEqual`.
const IF_EQUAL: u8 = 3;

const CREATED_BYTES_MAX: u64 = ENTRY_CREATED_BYTES_MAX as u64;

/// A copy counts at least this much, because its source may be written through another server.
const COPY_BYTES_MIN: u64 = 4 * 1024 * 1024;

/// An estimate of the most that some writes can add to the memory of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Growth {
    /// What their text tells.
    bytes: u64,
    /// The number of values that they make from stored ones, as COPY and SUNIONSTORE do.
    copies: u64,
}

impl Growth {
    pub(crate) const NONE: Growth = Growth { bytes: 0, copies: 0 };

    /// That of an encoded command: `NONE` unless it [needs space](super::needs_space). Single
    /// statements are the hot path, and few are decoded.
    pub(crate) fn of(command: &[u8]) -> Growth {
        let text_bytes = body(command).len() as u64;
        let extra = match Head::of(command) {
            Some(Head::Command { variant: SET, fields }) if !may_renew_lock(fields) => {
                Growth::keys(1, 0)
            }
            Some(Head::Command { variant: SET_MANY, fields }) => {
                let keys = postcard::take_from_bytes::<u32>(fields).map_or(0, |(count, _)| count);
                Growth::keys(keys.into(), 0)
            }
            Some(Head::Command { variant: DELETE, .. } | Head::Call { may_grow: false, .. }) => {
                return Growth::NONE;
            }
            Some(Head::Script) if command.len() <= SMALL_SCRIPT_ARGUMENT_BYTES_MAX => {
                return Growth::NONE;
            }
            Some(Head::Call { cost, arguments, .. }) if cost < Cost::Unbounded => {
                Growth::keys(1, arguments.min(command.len()) as u64 * MEMORY_ARGUMENT_BYTES)
            }
            _ if is_user_change(command) => return Growth::NONE,
            _ => match Growth::of_actions(command) {
                Growth::NONE => return Growth::NONE,
                growth => growth,
            },
        };
        Growth { bytes: text_bytes + extra.bytes, ..extra }
    }

    /// The growth in bytes of a store that takes `store_bytes`. No value in it is larger than that.
    pub(crate) fn bytes_in(self, store_bytes: u64) -> u64 {
        let copy_bytes = store_bytes.saturating_add(self.bytes);
        self.bytes + self.copies * copy_bytes.clamp(COPY_BYTES_MIN, CREATED_BYTES_MAX)
    }

    fn keys(keys: u64, more_bytes: u64) -> Growth {
        Growth { bytes: keys * MEMORY_KEY_BYTES + more_bytes.min(CREATED_BYTES_MAX), copies: 0 }
    }

    fn copy() -> Growth {
        Growth { bytes: MEMORY_KEY_BYTES, copies: 1 }
    }

    fn of_actions(command: &[u8]) -> Growth {
        let mut sum = Growth::NONE;
        any_action(command, &mut |action| {
            sum += match action {
                _ if !action.needs_space() => Growth::NONE,
                Action::Command(Command::SetMany { pairs, .. }) => {
                    Growth::keys(pairs.len().max(1) as u64, 0)
                }
                Action::Command(Command::SetRange { offset, value_bytes_max, .. }) => {
                    Growth::keys(1, *offset.min(value_bytes_max))
                }
                Action::Command(Command::Copy { .. }) => Growth::copy(),
                Action::Call(call) => Growth::of_call(call),
                _ => Growth::keys(1, 0),
            };
            false
        });
        Growth { bytes: sum.bytes.min(CREATED_BYTES_MAX), ..sum }
    }

    fn of_call(call: &Call) -> Growth {
        let arguments = call.arguments();
        let has = |word: &str| arguments.iter().any(|it| it.eq_ignore_ascii_case(word.as_bytes()));
        match call.name() {
            // Any number may be an offset: in bits or, after `#`, in fields of up to 8 bytes.
            "SETBIT" | "BITFIELD" => {
                let offsets = arguments[1..].iter().map(|it| match it.strip_prefix(b"#") {
                    Some(fields) => parse_integer(fields).unwrap_or(0).saturating_mul(8),
                    None => parse_integer(it).unwrap_or(0) / 8,
                });
                let bytes = offsets.max().unwrap_or(0).max(0).unsigned_abs();
                Growth::keys(1, bytes.min(call.value_bytes_max))
            }
            "INCRBYFLOAT" | "HINCRBYFLOAT" | "MOVE" => Growth::keys(1, 0),
            "SORT" if !has("STORE") => Growth::keys(1, 0),
            // Each GET can repeat one stored value for every element.
            "SORT" if has("GET") => Growth::keys(1, CREATED_BYTES_MAX),
            name if Cost::of_call(name, arguments.len()) == Cost::Unbounded => Growth::copy(),
            _ => Growth::keys(1, arguments.len() as u64 * MEMORY_ARGUMENT_BYTES),
        }
    }
}

/// Whether the fields of a SET have the condition IFEQ.
fn may_renew_lock(fields: &[u8]) -> bool {
    postcard::from_bytes(fields).is_ok_and(|(_, _, it): (&[u8], &[u8], u8)| it == IF_EQUAL)
}

impl Add for Growth {
    type Output = Growth;

    fn add(self, other: Growth) -> Growth {
        Growth { bytes: self.bytes + other.bytes, copies: self.copies + other.copies }
    }
}

impl AddAssign for Growth {
    fn add_assign(&mut self, other: Growth) {
        *self = *self + other;
    }
}

impl SubAssign for Growth {
    fn sub_assign(&mut self, other: Growth) {
        *self = Growth { bytes: self.bytes - other.bytes, copies: self.copies - other.copies };
    }
}
