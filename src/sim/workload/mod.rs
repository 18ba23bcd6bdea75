//! Simulated clients: what they send, to which server, and the history that they record.
//!
//! A client knows nothing about terms or leaders. It connects to a random server, pipelines
//! requests, and reconnects elsewhere after a timeout. Every request is appended to the history
//! with its call time, return time and outcome, which `check` examines at the end of the run.
//!
//! There are two kinds of request. `plain` ones are single commands that a register can model.
//! `stateful` ones involve expiry, transactions, ONCE and stale reads. In some runs, many of
//! those are `typed`: they work on collections. Those from the command `table` have no model.
//! Some runs also have `users`, whose requests are
//! checked in the log and are not part of the history. Neither are blocking pops, which the world
//! sends on connections of their own, nor the requests for leases and `locks`.
//!
//! Invariant: a request's position in the history is its *operation id*. A checker finds a write in
//! the log by the request id that its gateway has given it. Most writes also have the operation id
//! in a value or a key, so that no two are equal and the gateway cannot confuse them unnoticed.

mod clients;
mod history;
mod locks;
mod plain;
mod profile;
mod stateful;
mod table;
mod typed;
mod users;
mod words;

pub(crate) use clients::{ClientAction, Clients};
pub use history::Counts;
pub(crate) use history::{ClientRequest, HistoryEntry, Outcome};
pub(super) use history::{is_not_executed, parse_call};
pub(super) use locks::{LEASED_KEYS, LOCKS, LockClient, LockReply, TTL_MS_MAX, lock_database};
pub use profile::ClientProfile;
pub(super) use stateful::is_stateful_key;
pub(super) use table::{PAGED_OFFSET, database_limits, is_for_table, is_outside_model};
pub(super) use typed::{BlockingPop, Emphasis, GROUPS, Script, TypedProfile, client_of, wait_of};
pub(super) use users::{Claim, Rights, UserRequests, password_hash};
pub(super) use words::{line_of, words_of};
