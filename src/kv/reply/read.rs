//! The result of a read outside the log, which is not always a reply yet.

use super::Reply;
use crate::kv::database::Database;
use crate::kv::read_context::{QueryContext, ReadClock};
use crate::kv::request::{Action, Statement};
use crate::kv::store::{Databases, Store};

/// What the applier has made of a read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ReadResult {
    Reply(Reply),
    /// The read has not run, because it would block the applier. The client's thread runs it.
    Slow(Box<SlowQuery>),
    /// The read has run, but may have to run again. The gateway decides.
    TooOld(Box<TooOld>),
}

/// A query together with a copy-on-write view of the store as of its arrival.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SlowQuery {
    pub(in crate::kv) store: Store,
    /// A view of the whole state and the selected database, for a call that reads a shared table.
    pub(in crate::kv) databases: Option<(Databases, Database)>,
    pub(in crate::kv) action: Action,
    pub(in crate::kv) context: QueryContext,
    /// The seed of its random choices.
    pub(in crate::kv) seed: u64,
}

/// Follows a slow read while it runs, and may stop it. The reply of a stopped read means nothing.
pub(crate) trait Supervisor {
    /// The read is about to have visited this many keys or elements in all.
    fn allows_work(&self, visits: usize) -> bool;

    /// It is about to need this much in all, including the encoding of its reply. For its
    /// work so far, it may still allocate `later_bytes` without asking again.
    fn allows_memory(&self, bytes: usize, later_bytes: usize) -> bool;

    /// It will never allocate this much of what it has just asked for.
    fn will_not_use(&self, _bytes: usize) {}
}

/// The execution of a query on a state that is too old for a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TooOld {
    pub(crate) statement: Statement,
    /// The result on that state. It may be a slow query that has yet to run.
    pub(crate) result: ReadResult,
    /// The clock at the execution.
    pub(crate) clock: ReadClock,
    /// The last entry in that state.
    pub(crate) applied_index: u64,
    /// The log time of that state, if the query has read an overdue key.
    pub(in crate::kv) overdue_at_ms: Option<u64>,
    /// The query depends on the time of day, of which that state lacks a correction.
    pub(in crate::kv) lacks_correction: bool,
    /// The query is TIME, and no entry has set the time of day yet.
    pub(crate) lacks_time_of_day: bool,
}

impl TooOld {
    /// Whether the state is recent enough for a read that arrived by the `earlier` clock reading.
    pub(crate) fn suffices_at(&self, earlier: ReadClock) -> bool {
        !self.lacks_time_of_day
            && self.overdue_at_ms.is_none_or(|log_ms| log_ms >= earlier.now_ms)
            && (!self.lacks_correction || self.applied_index >= earlier.correction_index)
    }
}
