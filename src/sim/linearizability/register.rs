//! The sequential specification of one key. It shares no code with `kv`, so a bug in the store
//! shows up as a result that no order explains.

use super::Outcome;
use crate::config::limits::V1_VALUE_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::request::{Command, Condition};

/// An operation on one key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// GET → the value, or nothing.
    Get,
    /// EXISTS → 1 or 0.
    Exists,
    /// STRLEN → the length, 0 if absent.
    Length,
    /// SET value, under a condition → done, or nothing if the condition does not hold.
    Set {
        /// The new value.
        value: Bytes,
        /// The condition under which it is set.
        condition: Condition,
    },
    /// DEL → 1 or 0: how many existed.
    Delete,
    /// DELEX IFEQ old → 1 if the key had this value and was deleted, else 0. This also models the
    /// expiry of a key, with the value that was given the deadline.
    DeleteIfEqual {
        /// The value it must have.
        old: Bytes,
    },
    /// APPEND value → the new length.
    Append {
        /// What is added.
        value: Bytes,
    },
    /// CAS old new → 1, 0 if not equal, nothing if absent.
    CompareAndSet {
        /// The value it must have.
        old: Bytes,
        /// The value it gets.
        new: Bytes,
    },
    /// INCR, DECR, INCRBY or DECRBY → the new value.
    Increment {
        /// What is added.
        delta: i64,
    },
}

impl Action {
    /// Splits a command into one action per key, in the command's order.
    pub(crate) fn per_key(command: &Command) -> Vec<(Bytes, Action)> {
        let set =
            |value: &Bytes| Action::Set { value: value.clone(), condition: Condition::Always };
        match command {
            Command::Set { key, value, condition, .. } => {
                let value = value.clone();
                let condition = condition.clone();
                vec![(key.clone(), Action::Set { value, condition })]
            }
            Command::Delete { keys } => keys.iter().map(|k| (k.clone(), Action::Delete)).collect(),
            Command::DeleteIfEqual { key, old } => {
                vec![(key.clone(), Action::DeleteIfEqual { old: old.clone() })]
            }
            Command::Append { key, value, .. } => {
                vec![(key.clone(), Action::Append { value: value.clone() })]
            }
            Command::CompareAndSet { key, old, new } => {
                let old = old.clone();
                let new = new.clone();
                vec![(key.clone(), Action::CompareAndSet { old, new })]
            }
            Command::Increment { key, delta } => {
                vec![(key.clone(), Action::Increment { delta: *delta })]
            }
            Command::SetMany { pairs, .. } => {
                pairs.iter().map(|(key, value)| (key.clone(), set(value))).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Whether it may change the key at all.
    pub(super) fn is_write(&self) -> bool {
        !matches!(self, Action::Get | Action::Exists | Action::Length)
    }

    /// Whether its result and the value that it leaves are independent of the previous value.
    pub(super) fn is_blind(&self) -> bool {
        matches!(self, Action::Set { condition: Condition::Always, .. })
    }

    /// Whether `outcome` implies that the key was not changed, whatever its value was.
    pub(super) fn left_unchanged(&self, outcome: &Outcome) -> bool {
        match self {
            Action::Get | Action::Exists | Action::Length => true,
            Action::Set { .. } => *outcome == Outcome::Nothing,
            Action::Delete | Action::DeleteIfEqual { .. } => *outcome == Outcome::Integer(0),
            Action::Append { .. } => matches!(outcome, Outcome::TooBig { .. }),
            Action::CompareAndSet { .. } => *outcome != Outcome::Integer(1),
            Action::Increment { .. } => *outcome == Outcome::NotInteger,
        }
    }

    /// Returns the new value (outer `None`: unchanged; inner `None`: deleted) and the result.
    pub(super) fn execute(&self, value: Option<&[u8]>) -> (Option<Option<Vec<u8>>>, Outcome) {
        match self {
            Action::Get => (None, value.map_or(Outcome::Nothing, text)),
            Action::Exists => (None, Outcome::Integer(i64::from(value.is_some()))),
            Action::Length => (None, Outcome::Integer(length(value.unwrap_or_default()))),
            Action::Set { value: new, condition } => {
                let holds = match condition {
                    Condition::Always => true,
                    Condition::IfAbsent => value.is_none(),
                    Condition::IfPresent => value.is_some(),
                    Condition::IfEqual(old) => value == Some(old.as_ref()),
                    Condition::IfVersion(_) => false,
                };
                match holds {
                    true => (Some(Some(new.to_vec())), Outcome::Done),
                    false => (None, Outcome::Nothing),
                }
            }
            Action::Delete => match value {
                Some(_) => (Some(None), Outcome::Integer(1)),
                None => (None, Outcome::Integer(0)),
            },
            Action::DeleteIfEqual { old } => match value == Some(old.as_ref()) {
                true => (Some(None), Outcome::Integer(1)),
                false => (None, Outcome::Integer(0)),
            },
            Action::Append { value: more } => {
                let whole = [value.unwrap_or_default(), more.as_ref()].concat();
                match whole.len() <= V1_VALUE_BYTES_MAX {
                    true => {
                        let result = Outcome::Integer(length(&whole));
                        (Some(Some(whole)), result)
                    }
                    false => (
                        None,
                        Outcome::TooBig { bytes: whole.len(), bytes_max: V1_VALUE_BYTES_MAX },
                    ),
                }
            }
            Action::CompareAndSet { old, new } => match value {
                None => (None, Outcome::Nothing),
                Some(value) if *value == **old => (Some(Some(new.to_vec())), Outcome::Integer(1)),
                Some(_) => (None, Outcome::Integer(0)),
            },
            Action::Increment { delta } => {
                match integer(value).and_then(|number| number.checked_add(*delta)) {
                    Some(sum) => (Some(Some(sum.to_string().into_bytes())), Outcome::Integer(sum)),
                    None => (None, Outcome::NotInteger),
                }
            }
        }
    }
}

fn text(value: &[u8]) -> Outcome {
    Outcome::Value(Bytes::from(value.to_vec()))
}

fn length(value: &[u8]) -> i64 {
    i64::try_from(value.len()).expect("values are far shorter than 2^63 bytes")
}

/// Parses a value as an integer. Only the canonical decimal form is accepted.
fn integer(value: Option<&[u8]>) -> Option<i64> {
    let Some(value) = value else { return Some(0) };
    let number: i64 = str::from_utf8(value).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == value).then_some(number)
}
