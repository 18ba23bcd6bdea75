//! The results of commands and queries.
//!
//! An outcome is independent of the client's protocol: the same value is formatted as a line of
//! text or as RESP.

use super::{Action, Bytes, Query};
use crate::kv::cluster::ClusterVersion;
use crate::kv::digest::{Digest, Kind};
use crate::kv::store::{Databases, Store};
use crate::limits::OVERDUE_MS;

/// The result of a command or a query.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// Success without a value.
    Done,
    /// The key does not exist, or a condition did not hold.
    Nothing,
    /// A number.
    Integer(i64),
    /// A value.
    Value(Bytes),
    /// A constant string, or an error without a variant of its own: see [`Outcome::as_error`].
    Text(&'static str),
    /// A list of outcomes.
    List(Vec<Outcome>),
    /// A transaction was not executed because a watched key changed.
    Aborted,
    /// The state observed by WATCH.
    Watched {
        /// The index of the last entry applied.
        seen_at: u64,
        /// Whether each key existed, in argument order.
        existed: Vec<bool>,
    },
    /// Not a result yet: a slow query, deferred so that another thread can call
    /// [`DeferredQuery::run`]. On its way from the applier to the gateway, it can also be an
    /// outcome on a state that is too old for a linearizable read.
    Frozen(Box<DeferredQuery>),
    /// Not executed: RENAME of a key that does not exist.
    NoSuchKey,
    /// Not executed: the value is not a 64-bit integer.
    NotInteger,
    /// Not executed: the result would overflow a 64-bit integer.
    Overflow,
    /// Not executed: the deadline is out of range.
    BadDeadline,
    /// Not executed: the value would become too long.
    TooBig {
        /// The length it would have.
        bytes: usize,
        /// The maximum length.
        bytes_max: usize,
    },
    /// Refused: the reply would be too large.
    ReplyTooBig {
        /// The maximum size of the keys and values in a reply.
        bytes_max: usize,
    },
    /// Refused: the request involves too many keys.
    TooMany {
        /// The maximum number of keys.
        keys_max: usize,
    },
    /// Not executed: ONCE with a sequence number other than 1 from an unknown client.
    OnceUnknownClient,
    /// Not executed: the sequence number of ONCE skips ahead.
    OnceGap {
        /// The client's next sequence number.
        expected: u64,
    },
    /// Executed earlier, but the reply is no longer cached.
    OnceForgotten {
        /// The client's last executed sequence number.
        last: u64,
    },
}

impl Outcome {
    /// Total size of the keys and values in the outcome.
    pub fn bytes(&self) -> usize {
        match self {
            Outcome::Value(value) => value.len(),
            Outcome::List(list) => list.iter().map(Outcome::bytes).sum(),
            _ => 0,
        }
    }

    /// The number of items in the outcome, at any depth.
    pub(crate) fn items(&self) -> usize {
        match self {
            Outcome::List(list) => list.iter().map(|item| 1 + item.items()).sum(),
            _ => 0,
        }
    }

    /// Hashes an outcome for the ONCE table.
    pub(in crate::kv) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Reply);
        let digest = match self {
            Outcome::Done => digest.number(0),
            Outcome::Nothing => digest.number(1),
            Outcome::Integer(number) => digest.number(2).number(number.cast_unsigned()),
            Outcome::Value(value) => digest.number(3).bytes(value),
            Outcome::NotInteger => digest.number(4),
            Outcome::Overflow => digest.number(5),
            Outcome::BadDeadline => digest.number(6),
            Outcome::TooBig { bytes, bytes_max } => {
                digest.number(7).number(*bytes as u64).number(*bytes_max as u64)
            }
            Outcome::TooMany { keys_max } => digest.number(8).number(*keys_max as u64),
            Outcome::NoSuchKey => digest.number(9),
            Outcome::List(list) => {
                list.iter().fold(digest.number(10), |digest, item| digest.number(item.hash()))
            }
            Outcome::Text(text) => digest.number(11).bytes(text.as_bytes()),
            Outcome::Aborted => digest.number(12),
            Outcome::ReplyTooBig { bytes_max } => digest.number(13).number(*bytes_max as u64),
            // The table holds none of these.
            Outcome::Watched { .. }
            | Outcome::Frozen(_)
            | Outcome::OnceUnknownClient
            | Outcome::OnceGap { .. }
            | Outcome::OnceForgotten { .. } => digest.number(14),
        };
        digest.value()
    }
}

/// A query whose outcome cannot be sent to the client yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeferredQuery(pub(in crate::kv) Deferral);

/// Why a query is deferred. The reasons are unrelated, and share [`Outcome::Frozen`] only because
/// `Outcome` cannot get new variants. `Outcome::unless_too_old` tells them apart.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) enum Deferral {
    /// It has not run, because it would block the applier. The client's thread runs it.
    Slow(Box<SlowQuery>),
    /// It has run, but may have to run again. The gateway decides, and never passes this on.
    TooOld(Box<TooOld>),
}

/// A query together with a copy-on-write view of the store as of its arrival.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct SlowQuery {
    pub(in crate::kv) store: Store,
    /// A view of the whole state, for a call that inspects a shared table.
    pub(in crate::kv) databases: Option<Databases>,
    pub(in crate::kv) action: Action,
    pub(in crate::kv) context: QueryContext,
    /// The seed of its random choices.
    pub(in crate::kv) seed: u64,
}

/// The inputs of a query other than the store, and its limits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct QueryContext {
    pub(in crate::kv) applied_index: u64,
    /// The estimated current log time, for TTL.
    pub(in crate::kv) now_ms: u64,
    /// How many more keys the query may visit.
    pub(in crate::kv) work_left: usize,
    /// Maximum size of the keys and values in the outcome.
    pub(in crate::kv) reply_bytes_max: usize,
    /// The version whose rules apply: that of the entry, or the latest outside the log.
    pub(in crate::kv) version: ClusterVersion,
}

/// What a server knows about the time beyond the entries that it has applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ReadClock {
    /// The estimated log time.
    pub(crate) now_ms: u64,
    /// The index of the leader's latest correction of the time of day, or 0.
    pub(crate) correction_index: u64,
}

/// The execution of a query on a state that is too old for a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct TooOld {
    pub(crate) query: Query,
    /// The outcome on that state. It may be a slow query that has yet to run.
    pub(crate) outcome: Outcome,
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
        let cutoff_ms = earlier.now_ms.saturating_sub(OVERDUE_MS);
        !self.lacks_time_of_day
            && self.overdue_at_ms.is_none_or(|log_ms| log_ms >= cutoff_ms)
            && (!self.lacks_correction || self.applied_index >= earlier.correction_index)
    }
}

impl Outcome {
    /// Tells the two meanings of [`Outcome::Frozen`] apart. Returns an error if the state was too
    /// old for the query. A query that is only slow counts as executed.
    pub(crate) fn unless_too_old(self) -> Result<Outcome, Box<TooOld>> {
        let Outcome::Frozen(deferred) = self else { return Ok(self) };
        match deferred.0 {
            Deferral::TooOld(too_old) => Err(too_old),
            Deferral::Slow(_) => Ok(Outcome::Frozen(deferred)),
        }
    }
}
