//! A place in the log: as the archive records it, and as a user names it.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::config::times::{format_unix_ms, parse_unix_ms};
use crate::kv::cluster::{ClusterState, Control};
use crate::kv::request::encoding;
use crate::raft::types::{Entry, Index, Payload, SnapshotId, Term};

/// An entry, with the two offsets of the replicated state that give it a time of day and a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    pub(crate) id: SnapshotId,
    /// The time of day minus log time. It is 0 until a leader has set it, because log time begins
    /// as the first leader's Unix time.
    pub(super) time_offset_ms: i64,
    pub(crate) index_offset: u64,
}

impl Position {
    /// `cluster` is the state after the entry `id`.
    pub(crate) fn new(id: SnapshotId, cluster: &ClusterState) -> Position {
        let time_offset_ms = cluster.time_offset_ms().unwrap_or(0);
        Position { id, time_offset_ms, index_offset: cluster.index_offset() }
    }

    /// The position of the next entry.
    pub(crate) fn then(mut self, entry: &Entry) -> Position {
        self.id = SnapshotId { last: entry.id, timestamp: entry.timestamp };
        if let Payload::Command(command) = &entry.payload {
            match encoding::decode_control(&command.0) {
                Some(Control::SetTimeOffset(offset_ms)) => self.time_offset_ms = offset_ms,
                Some(Control::SetIndexOffset(offset)) => self.index_offset = offset,
                _ => {}
            }
        }
        self
    }

    pub(crate) fn index(&self) -> Index {
        self.id.last.index
    }

    /// The leader's wall clock when it appended the entry.
    pub(crate) fn unix_ms(&self) -> u64 {
        self.id.timestamp.0.saturating_add_signed(self.time_offset_ms)
    }

    /// The index as clients see it.
    pub(crate) fn version(&self) -> u64 {
        self.index().0.saturating_add(self.index_offset)
    }
}

/// For example `18342@T3 (2026-03-14T09:26:53.123Z)`.
impl fmt::Display for Position {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.id == SnapshotId::NONE {
            true => out.write_str("the start of the log"),
            false => write!(out, "{} ({})", self.id, format_unix_ms(self.unix_ms())),
        }
    }
}

/// The value of `--until` or `--since`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Point {
    /// A log index. With a term, the entry there must have that term.
    Entry(Index, Option<Term>),
    Time {
        unix_ms: u64,
    },
}

impl Point {
    pub(crate) fn is_before(self, position: &Position) -> bool {
        match self {
            Point::Entry(index, _) => index < position.index(),
            Point::Time { unix_ms } => unix_ms < position.unix_ms(),
        }
    }

    pub(crate) fn is_after(self, position: &Position) -> bool {
        match self {
            Point::Entry(index, _) => index > position.index(),
            Point::Time { unix_ms } => unix_ms > position.unix_ms(),
        }
    }

    /// What the point may mean in a log that has reached `end`. In a restored cluster, a plain
    /// number may also be an index as clients see it.
    pub(crate) fn meanings(self, end: &Position) -> impl Iterator<Item = Point> + use<> {
        let index = match self {
            Point::Entry(version, None) if end.index_offset > 0 => {
                version.0.checked_sub(end.index_offset)
            }
            _ => None,
        };
        [self].into_iter().chain(index.map(|index| Point::Entry(Index(index), None)))
    }
}

impl FromStr for Point {
    type Err = String;

    fn from_str(text: &str) -> Result<Point, String> {
        let text = text.trim();
        let entry = || {
            let Some((index, term)) = text.split_once('@') else {
                return Some(Point::Entry(Index(text.parse().ok()?), None));
            };
            let term = term.strip_prefix(['T', 't']).unwrap_or(term);
            Some(Point::Entry(Index(index.parse().ok()?), Some(Term(term.parse().ok()?))))
        };
        let time = || parse_unix_ms(text).map(|unix_ms| Point::Time { unix_ms });
        entry().or_else(time).ok_or_else(|| {
            "give a log index such as 1234 or 1234@T7, or a time after 1970 with its zone, such as \
             2026-03-14T09:26:53Z or 2026-03-14T10:26:53.250+01:00"
                .to_owned()
        })
    }
}

impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Point::Entry(index, None) => write!(out, "index {index}"),
            Point::Entry(index, Some(term)) => write!(out, "entry {index}@{term}"),
            Point::Time { unix_ms } => out.write_str(&format_unix_ms(unix_ms)),
        }
    }
}
