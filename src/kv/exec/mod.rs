//! Executes commands and queries against the store.
//!
//! Execution is deterministic: equal stores that apply equal entries stay equal and return equal
//! outcomes. Together with a log that all servers agree on, that makes a replicated state machine
//! (§2). Nothing here may read a clock or a setting, or depend on the order of a hash table.
//!
//! A command is atomic: an error such as `TooBig` leaves the store unchanged.
//!
//! | file | content |
//! |---|---|
//! | `mod.rs`, `query.rs` | dispatch of commands and of queries |
//! | `strings.rs` | strings; the other data types are in [`types`](super::types) |
//! | `keys.rs`, `expiry.rs` | commands on keys of any type, and on their deadlines |
//! | `overdue.rs` | reads that the state is too old for |
//! | `range.rs`, `scan.rs`, `glob.rs` | queries over many keys, and their patterns |
//! | `subset.rs` | SCAN and KEYS for a user who cannot read all keys |

mod expiry;
pub mod glob;
mod keys;
mod overdue;
mod query;
mod range;
mod scan;
mod strings;
mod subset;

pub(super) use keys::Detached;
pub(super) use overdue::Read;
pub(super) use scan::{PageCharge, collect_page};

use super::request::Command;
use super::store::{EntryContext, Store};
use crate::kv::reply::Reply;

impl Store {
    /// Executes a command as part of `entry`.
    pub(super) fn execute(&mut self, entry: &mut EntryContext<'_>, command: Command) -> Reply {
        let typed = match command {
            Command::Set { key, value, condition, expiry, answer } => {
                self.set(entry, key, value, &condition, expiry, answer)
            }
            Command::Delete { keys } => {
                Ok(integer(keys.iter().filter(|key| self.delete(entry, key)).count()))
            }
            Command::DeleteIfEqual { key, old } => self.delete_if_equal(entry, &key, &old),
            Command::GetAndDelete { key } => self.get_and_delete(entry, &key),
            Command::GetAndExpire { key, expiry } => self.get_and_expire(entry, &key, expiry),
            Command::Append { key, value, value_bytes_max } => {
                self.append(entry, &key, &value, value_bytes_max)
            }
            Command::CompareAndSet { key, old, new } => self.compare_and_set(entry, key, &old, new),
            Command::Increment { key, delta } => self.increment(entry, key, delta),
            Command::SetMany { pairs, if_absent } => Ok(self.set_many(entry, pairs, if_absent)),
            Command::Expire { key, deadline, condition } => {
                Ok(self.expire(entry, &key, deadline, condition))
            }
            Command::Persist { key } => Ok(self.persist(entry, &key)),
            Command::SetRange { key, offset, value, value_bytes_max } => {
                self.set_range(entry, &key, offset, &value, value_bytes_max)
            }
            Command::Rename { key, new_key, if_absent } => {
                Ok(self.rename(entry, &key, new_key, if_absent))
            }
            Command::Copy { key, new_key, replace } => Ok(self.copy(entry, &key, new_key, replace)),
            Command::Flush => Ok(self.flush(entry)),
        };
        typed.unwrap_or_else(|wrong_type| wrong_type)
    }
}

/// A count or a length as an outcome.
pub(super) fn integer(count: usize) -> Reply {
    Reply::Integer(i64::try_from(count).unwrap_or(i64::MAX))
}
