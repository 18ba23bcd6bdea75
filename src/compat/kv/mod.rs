//! Released names and module paths that have been replaced.

pub mod command;
pub mod encoding;
pub(super) mod replies;
mod requests;

use byteview::ByteView;

use self::command::{Outcome, Query};
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::RequestId;
use crate::kv::request::encoding::{EntryBody, decode, decode_committed};
use crate::kv::store::{Change, Event, Store};

pub use self::command::{DeferredQuery, DeferredQuery as FrozenQuery};

pub mod types {
    pub use crate::kv::commands::*;
}

pub mod outcome {
    pub use super::command::Outcome;
    pub use crate::kv::store::Change;
}

pub mod query {
    pub use super::command::Query;
    pub use crate::kv::request::DeadlineFormat;
}

pub mod run {
    #[deprecated(note = "use `command::coalesce::COALESCED_KEYS_MAX`")]
    pub const KEYS_MAX: usize = super::command::coalesce::COALESCED_KEYS_MAX;
}

pub mod session {
    pub use crate::kv::dedup::Sessions;
}

/// No release ran at these versions. A server that supports one of them stays at version 1.
#[doc(hidden)]
impl ClusterVersion {
    pub const V2: ClusterVersion = ClusterVersion(2);
    pub const V3: ClusterVersion = ClusterVersion(3);
    pub const V4: ClusterVersion = ClusterVersion(4);
    pub const V5: ClusterVersion = ClusterVersion(5);
}

/// The result of applying the command in one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The request that the entry carries. A control entry has none, and all fields are zero.
    pub request: RequestId,
    /// The command's outcome, or `None` if the entry was ignored because the request is a duplicate
    /// or was abandoned by its gateway. `None` is *not* a reply: whether the request executed was
    /// decided by another entry.
    pub outcome: Option<Outcome>,
}

#[doc(hidden)]
impl StateMachine {
    /// Like [`apply_entry`](Self::apply_entry), but reports only the strings of database 0, and
    /// nothing of a flush or a swap that is too large to list.
    pub fn apply(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        command: &ByteView,
        changes: &mut Vec<Change>,
    ) -> Applied {
        as_changes(changes, |events| self.apply_entry(index, timestamp_ms, command, events))
    }

    /// Applies the write in the log entry at `index`, and appends the resulting events.
    pub fn apply_entry(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        command: &ByteView,
        events: &mut Vec<Event>,
    ) -> Applied {
        let body = decode_committed(index, command);
        let earlier = events.len();
        let applied = self.apply_body(index, timestamp_ms, body, events);
        events[earlier..].iter_mut().for_each(Event::join_string);
        match applied {
            Some(it) => Applied { request: it.request, outcome: it.reply.map(Outcome::from) },
            None => Applied {
                request: RequestId { server: 0, incarnation: 0, serial: 0 },
                outcome: None,
            },
        }
    }

    /// Applies an entry that the leader has appended on its own behalf.
    pub fn apply_control(
        &mut self,
        index: u64,
        timestamp_ms: u64,
        control: &Control,
        changes: &mut Vec<Change>,
    ) {
        let control = Some(control);
        as_changes(changes, |events| self.apply_leader_entry(index, timestamp_ms, control, events));
    }

    /// Prefetches the memory that the SETs among the next commands will touch.
    pub fn prefetch_sets<'a>(&mut self, commands: impl Iterator<Item = &'a [u8]>) {
        let bodies: Vec<_> = commands.filter_map(|it| decode(&it.into()).ok()).collect();
        self.prefetch_set_keys(bodies.iter().filter_map(EntryBody::key_to_set));
    }

    /// Runs a query against the state at `applied_index`.
    pub fn query(&mut self, query: &Query, now_ms: u64, reply_bytes_max: usize) -> Outcome {
        self.read_as_is(&query.clone().into(), now_ms, reply_bytes_max).into()
    }

    deprecated!(
        fn apply_nothing(&mut self, index: u64, stamp_ms: u64, changes: &mut Vec<Change>)
            => apply_noop
    );

    #[deprecated(note = "use `prefetch_gets`")]
    #[doc(hidden)]
    pub fn fetch_to_get<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        self.prefetch_gets(keys)
    }

    #[deprecated(note = "use `prefetch_sets`")]
    #[doc(hidden)]
    pub fn fetch_to_set<'a>(&mut self, commands: impl Iterator<Item = &'a [u8]>) {
        self.prefetch_sets(commands)
    }

    deprecated!(fn begin_cluster(&mut self) => reset_for_new_cluster);
}

fn as_changes<T>(changes: &mut Vec<Change>, apply: impl FnOnce(&mut Vec<Event>) -> T) -> T {
    let mut events = Vec::new();
    let applied = apply(&mut events);
    changes.extend(events.into_iter().filter_map(Event::into_change));
    applied
}

impl Bytes {
    #[deprecated(note = "use `prefetch_ref_counts`")]
    #[doc(hidden)]
    pub fn fetch_owners<'a>(all: impl Iterator<Item = &'a Bytes>) {
        Bytes::prefetch_ref_counts(all);
    }
}

impl Store {
    deprecated!(fn held(&self) -> usize => len_with_expired);
}

impl DeferredQuery {
    deprecated!(fn answer(&self) -> Outcome => run);
}
