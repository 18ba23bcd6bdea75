//! The commands on data. Each type has one file, with a row and a function for each command. To add
//! a command, add both to its type's file.
//!
//! | file | content |
//! |---|---|
//! | `string`, `hash`, `list`, `set`, `sorted_set`, `stream` | the data types |
//! | `bits`, `hyperloglog` | structures within a string |
//! | `geo` | positions within a sorted set |
//! | `keys`, `expiry`, `scan`, `range`, `sort`, `dump` | the commands on keys of any type |
//! | `blocking_pops`, `channels`, `settings` | pops that wait, PUBLISH, and replicated settings |
//! | `settlement` | popped elements that are held until their client has them |
//! | `leases` | leases and locks |
//! | `table` | all rows, and their index by name |
//! | `execute` | from an action to its function |
//! | `support` | the row, the argument cursor, the budget and the errors |
//!
//! The log holds a command as a [`Call`](super::request::Call): its name and arguments. Only those
//! of cluster version 1 are parsed first. A script's commands are parsed while its entry is
//! applied. **The syntax, the rules, the error texts and the ACL categories of every command are
//! therefore part of the log format.** A new command or option, or a new result for an old one,
//! needs a new cluster version: put a new row `since` that version, and choose between old and new
//! results by a rule in [`since`](super::cluster::since).
//!
//! Every function follows the same rules:
//!
//! - It checks its arguments and the types of its keys in the order in which Redis does, and before
//!   it changes anything. An error leaves the store unchanged.
//! - It publishes the keyspace notification that Redis does, mostly through `Writer::update_as`.
//! - It never panics, whatever its arguments: every server would, at every start.
//! - It charges the `Budget` before work or allocation that its arguments do not bound.

mod bits;
mod blocking_pops;
mod channels;
mod dump;
mod execute;
mod expiry;
mod geo;
mod hash;
mod hyperloglog;
mod keys;
mod leases;
mod list;
mod range;
mod scan;
mod set;
mod settings;
mod settlement;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod support;
mod table;

pub(crate) use super::store::SubscriptionKind;
pub(crate) use blocking_pops::effects::Removal;
pub(crate) use blocking_pops::{BlockingCall, Demand, Supply};
pub(crate) use channels::{
    SENTINEL_CHANNELS, SubscriptionEdit, SubscriptionUpdate, is_sentinel_channel,
};
pub(crate) use keys::sampled_key;
pub(crate) use leases::{LockAttempt, LockRequest};
pub(crate) use range::after_prefix;
pub(crate) use settlement::Settlement;
pub(super) use stream::StreamRead;
pub(super) use support::float::{format_double, parse_double};
pub(crate) use support::{
    Arguments, CommandRow, Flag, FlagSet, Keys, ParseLimits, Parsed, Positions, Run, Secrets,
    Subcommand, check_length, commands, is,
};
pub(super) use support::{
    BLOCK_BYTES, Budget, Failure, READ_COPY_BYTES_MAX, Random, Step, VISITS_PER_MS, finished,
};
pub use support::{Section, Spec, excerpt};
pub(crate) use table::{TABLE, find, form, parse, parse_local_read};
