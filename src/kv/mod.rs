//! The replicated state machine (§2): a key-value store and the commands that run on it.
//!
//! Every server feeds the committed log entries, in order, into its own [`StateMachine`]. For each
//! entry it decodes the write, checks that the request is not a duplicate, and executes it. Raft
//! guarantees that all servers apply the same entries, and execution is deterministic, so they all
//! go through the same states. The module is pure: it has no clock, socket, disk, thread or lock.
//!
//! The state is one plain value. Cloning it for a snapshot is cheap, and an incrementally
//! maintained hash lets servers compare their states.
//!
//! Each module uses only those below it in this table:
//!
//! | module | content |
//! |---|---|
//! | `snapshot` | the whole state as bytes, and back (§7) |
//! | `restore_index` | the first index of a cluster that is restored from a backup |
//! | `search` | whether an entry has a command or names a key, for `log dump` |
//! | `preview` | a few keys and values, for the dashboard |
//! | `shown` | a key or a value as text for a person |
//! | `records` | every key as plain data, for an export |
//! | `reads` | reads outside the log, and how slow ones leave the applier |
//! | `lease_reports` | what a server needs to know about leases and locks |
//! | `state_hash` | the hash by which servers compare their states |
//! | `compound` | scripts, transactions and ONCE, as the proposal of an entry |
//! | `machine` | [`StateMachine`]: start reading here |
//! | `transaction` | MULTI … EXEC |
//! | `scripting` | EVAL and SCRIPT, and the commands of a running script |
//! | `scripting::lua` | a deterministic Lua interpreter, which knows nothing of the store |
//! | `execution` | runs a statement within the budget of its entry |
//! | `user_entries` | applies the entries that change users |
//! | `dedup` | detection of retried requests (§8) |
//! | `read_keys` | the keys that a request reads, for CLIENT TRACKING |
//! | `rights` | whether a user may run a command |
//! | `overdue` | detects the reads that the state is too old for |
//! | `commands` | the command table, and one file for each data type: syntax and execution |
//! | `glob` | the patterns of KEYS, SCAN and users' rights |
//! | `reply` | what a request gets back |
//! | `request` | statements and proposals, their cost, and their encoding in the log |
//! | `cluster` | the cluster version, the rules that depend on it, and the leader's own entries |
//! | `budget` | the time and the memory that one entry may take |
//! | `roster` | the server in each place, and its addresses |
//! | `users` | users, their rights, and the entries that change them |
//! | `store` | the databases: keys, values, deadlines and their indexes |
//! | `collections` | the data structures of hashes, lists, sets, sorted sets and streams |
//! | `rdb` | Redis' serialization format, for DUMP, RESTORE, `import` and `export` |
//! | `clock` | the two replicated clocks that deadlines refer to |
//! | `redis_version` | the version of Redis that the server reports |
//! | `numeral` | reads floating-point numbers alike on every host |
//! | `library` | a function library, and the functions that it has registered |
//! | `bytes`, `database`, `digest`, `validate` | basic types, stable hashes, checks on loading |
//! | `access`, `arity`, `command_flags` | a command's rights, arguments and other properties |
//! | `read_context` | the clock and the limits of a read |

pub(crate) mod access;
pub(crate) mod arity;
pub(crate) mod budget;
pub(crate) mod bytes;
mod clock;
pub mod cluster;
mod collections;
mod command_flags;
pub(crate) mod commands;
mod compound;
pub(crate) mod database;
pub mod dedup;
mod digest;
mod execution;
pub mod glob;
mod lease_reports;
mod library;
pub(crate) mod machine;
pub(crate) mod numeral;
mod overdue;
pub(crate) mod preview;
pub(crate) mod rdb;
pub(crate) mod read_context;
mod read_keys;
mod reads;
mod redis_version;
pub(crate) mod reply;
pub(crate) mod request;
pub(crate) mod restore_index;
pub(crate) mod rights;
pub mod roster;
mod scripting;
pub(crate) mod search;
pub(crate) mod shown;
pub mod snapshot;
mod state_hash;
pub mod store;
mod transaction;
mod user_entries;
pub mod users;
mod validate;

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

pub use machine::StateMachine;
pub(crate) use scripting::lua::{limit_script_cache, script_cache_bytes};
pub(crate) use scripting::{StopReason, library_name, needs_valkey};
pub use {read_context::ReadClock, request::encoding::DecodeError, restore_index::restore_index};
