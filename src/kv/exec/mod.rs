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
//! | `strings.rs` | the string type; each data type has one file |
//! | `keys.rs`, `expiry.rs` | commands on keys of any type, and on their deadlines |
//! | `overdue.rs` | reads that the state is too old for |
//! | `range.rs`, `scan.rs`, `glob.rs` | queries over many keys, and their patterns |
//! | `subset.rs` | SCAN and KEYS for a user who cannot read all keys |
//! | `transaction.rs`, `budget.rs` | MULTI, EXEC and WATCH, and what a transaction may cost |

mod budget;
mod expiry;
pub mod glob;
mod keys;
mod overdue;
mod query;
mod range;
mod scan;
mod strings;
mod subset;
mod transaction;

pub(super) use overdue::Read;

use super::command::{Command, Outcome};
use super::store::{EntryContext, Store};

impl Store {
    /// Executes a command as part of `entry`.
    pub(super) fn execute(&mut self, entry: &mut EntryContext<'_>, command: Command) -> Outcome {
        match command {
            Command::Set { key, value, condition, expiry, answer } => {
                match self.lifetime_after_set(&key, expiry) {
                    None => Outcome::BadDeadline,
                    Some(lifetime) => self.set(entry, key, value, &condition, lifetime, answer),
                }
            }
            Command::Delete { keys } => {
                integer(keys.iter().filter(|key| self.delete(entry, key).is_some()).count())
            }
            Command::DeleteIfEqual { key, old } => self.delete_if_equal(entry, &key, &old),
            Command::GetAndDelete { key } => match self.delete(entry, &key) {
                Some(found) => Outcome::Value(found.value),
                None => Outcome::Nothing,
            },
            Command::GetAndExpire { key, expiry } => self.get_and_expire(entry, &key, expiry),
            Command::Append { key, value, value_bytes_max } => {
                self.append(entry, key, value, value_bytes_max)
            }
            Command::CompareAndSet { key, old, new } => self.compare_and_set(entry, key, &old, new),
            Command::Increment { key, delta } => self.increment(entry, key, delta),
            Command::SetMany { pairs, if_absent } => self.set_many(entry, pairs, if_absent),
            Command::Expire { key, deadline, condition } => {
                self.expire(entry, &key, deadline, condition)
            }
            Command::Persist { key } => self.persist(entry, &key),
            Command::SetRange { key, offset, value, value_bytes_max } => {
                self.set_range(entry, key, offset, &value, value_bytes_max)
            }
            Command::Rename { key, new_key, if_absent } => {
                self.rename(entry, &key, new_key, if_absent)
            }
            Command::Copy { key, new_key, replace } => self.copy(entry, &key, new_key, replace),
            Command::Flush => self.flush(entry),
        }
    }
}

fn integer(count: usize) -> Outcome {
    Outcome::Integer(i64::try_from(count).expect("lengths in memory fit into 63 bits"))
}
