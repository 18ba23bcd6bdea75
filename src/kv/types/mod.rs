//! The commands of the data types. Each type has one file, with a table and a function per command
//! that reads the arguments and executes it. To add a command, add both to its type's file.
//!
//! The log holds such a command as a [`Call`](super::command::Call): its name and arguments. Its
//! syntax and its rules are therefore part of the log format. A new command or option, or a new
//! result for an old one, needs a new cluster version: raise `ClusterVersion::LATEST`, put a new
//! command in a table `since` that version, and choose between old and new results by
//! `entry.version`.
//!
//! A cheap command takes the fast paths once it is listed in `request/cost.rs`.
//!
//! Every function follows the same rules:
//!
//! - It checks its arguments and the types of its keys in the order in which Redis does, and before
//!   it changes anything. An error leaves the store unchanged.
//! - It publishes the keyspace notification that Redis does, mostly through `Writer::update_as`.
//! - It never panics, whatever its arguments: every server would, at every start.
//! - It charges the `Budget` before work or allocation that its arguments do not bound.

mod bits;
mod blocking;
mod channels;
mod hash;
mod keys;
mod list;
mod name_index;
mod set;
mod settings;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod support;
mod table;

pub(crate) use super::store::SubscriptionKind;
pub(crate) use blocking::{BlockingCall, Demand, Supply};
pub(crate) use channels::{
    SENTINEL_CHANNELS, SubscriptionEdit, SubscriptionUpdate, is_sentinel_channel,
};
pub(crate) use name_index::NameIndex;
pub(super) use stream::StreamRead;
pub(crate) use stream::subcommand_arity;
pub(super) use support::float::{format_double, parse_double};
pub(super) use support::{Budget, Random};
pub(crate) use support::{Positions, Spec};
pub(crate) use table::{LISTED, TABLE};
