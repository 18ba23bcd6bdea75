//! The users, their password hashes and their rights, as part of the replicated state.
//!
//! A [`UserChange`] is a log entry like a write, so all servers have the same users after the same
//! entries. This module only stores rules, and `kv::rights` evaluates them. The server that a
//! client is connected to checks the client's request before it enters the log.
//!
//! That server may lag, or be cut off, and still allow what a committed entry has forbidden. So
//! each user has a *revision*, like etcd's auth revision: the index of the last entry that took a
//! right away from it, or else of the entry that created it. A write carries the revision under
//! which it was authorized, and is executed only if [a user still has it](Users::has_revision).
//! An entry gives a revision to at most one user, so the write need not name its user.
//!
//! | file | content |
//! |---|---|
//! | `change.rs` | the log entry and its rules |
//! | `user.rs` | one user, and what each rule does to it |
//! | `revocation.rs` | whether a change takes a right away |
//! | `table.rs` | all users |
//! | `history.rs` | the first password and the resets of `default` |
//! | `error.rs` | why a change or a write was not executed |

mod change;
mod error;
mod history;
mod revocation;
mod table;
mod user;

pub use change::{
    CommandRule, Commands, KeyPattern, PasswordHash, PeerSecret, Rule, Secret, UserChange,
};
pub use error::UsersError;
pub(in crate::kv) use history::History;
pub use table::{DEFAULT_USER, Users};
pub use user::User;
