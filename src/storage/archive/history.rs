//! The backups and archived entries of one cluster: what they reach, and the entries in order.

use std::fmt;
use std::path::{Path, PathBuf};

use super::file::{self, Header};
use super::listing::{Base, LogFile, unusable};
use super::place::kept_entries;
use super::{AmbiguousTime, Point, Position, index_at};
use crate::raft::types::{Entry, Index, SnapshotId};

/// All that a backup directory has of one cluster's log. There may be gaps in it.
#[derive(Debug, Default)]
pub(crate) struct History {
    pub(crate) cluster_id: String,
    /// In log order.
    pub(crate) bases: Vec<Base>,
    /// In the order of their first entries. A file that turns out to be damaged is taken out.
    pub(super) files: Vec<LogFile>,
    /// The path of each such file, with the reason.
    pub(crate) damaged: Vec<String>,
    /// The first and the last entry that any file has.
    start: Position,
    pub(crate) end: Position,
}

/// A stretch of the log without a gap, to any point of which a cluster can be restored.
#[derive(Debug)]
pub(crate) struct Range {
    pub(crate) first: Position,
    pub(crate) last: Position,
    /// The backup at `first`. The log's first entry needs none.
    pub(crate) base: Option<PathBuf>,
}

/// Entries that no intact file has.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Gap {
    pub(crate) first: Index,
    pub(crate) last: Index,
}

/// A callback that gets an entry, its position and its file.
type Visit<'a, E> = &'a mut dyn FnMut(Entry, Position, &Path) -> Result<(), E>;

impl History {
    pub(super) fn new(cluster_id: &str, start: Position) -> History {
        History { cluster_id: cluster_id.to_owned(), start, end: start, ..History::default() }
    }

    /// The index of a point, if that is between the first and the last entry. It may be in a gap.
    pub(crate) fn find(&self, point: Point) -> Result<Option<Index>, AmbiguousTime> {
        match point {
            Point::Entry(index, _) => {
                Ok((self.start.index()..=self.end.index()).contains(&index).then_some(index))
            }
            Point::Time { unix_ms } => index_at(&self.positions_around(unix_ms), unix_ms),
        }
    }

    /// The ends of all files, and the entries on both sides of a time or of a step of the clock.
    fn positions_around(&self, unix_ms: u64) -> Vec<Position> {
        let differ = |one: Position, other: Position| {
            one.time_offset_ms != other.time_offset_ms
                || (one.unix_ms() > unix_ms) != (other.unix_ms() > unix_ms)
        };
        let mut positions: Vec<Position> = self.bases.iter().map(|base| base.position).collect();
        for LogFile { path, header } in &self.files {
            let Header { mut previous, first, last, unix_ms_max, .. } = *header;
            positions.extend([previous, first, last]);
            if differ(previous, last) || (previous.unix_ms()..unix_ms_max).contains(&unix_ms) {
                // A damaged file is a gap, which `read` reports.
                for entry in file::read(path).map(|(_, entries)| entries).unwrap_or_default() {
                    let next = previous.then(&entry);
                    if differ(previous, next) {
                        positions.extend([previous, next]);
                    }
                    previous = next;
                }
            }
        }
        positions.retain(|it| it.index() >= self.start.index());
        positions.sort_by_key(Position::index);
        positions.dedup_by_key(|it| it.index());
        positions
    }

    /// Whether the archive begins with the log's first entry, and so needs no backup.
    pub(crate) fn starts_empty(&self) -> bool {
        self.files.first().is_some_and(|file| file.header.previous.id == SnapshotId::NONE)
    }

    /// Visits the entries after `from`, up to `until` or the first gap. Returns the last position.
    pub(crate) fn read<E>(
        &mut self,
        from: Position,
        until: Index,
        visit: Visit<E>,
    ) -> Result<Position, E> {
        let mut position = from;
        let mut at = 0;
        while position.index() < until
            && let Some(LogFile { header, .. }) = self.files.get(at)
            && header.previous.index() <= position.index()
        {
            let previous = header.previous;
            if header.last.index() > position.index() {
                let Some(entries) = self.load(at) else {
                    self.files.remove(at);
                    continue;
                };
                for entry in entries_after(position.id, previous.id, entries) {
                    if entry.id.index <= until {
                        position = position.then(&entry);
                        visit(entry, position, &self.files[at].path)?;
                    }
                }
            }
            at += 1;
        }
        Ok(position)
    }

    /// Visits every entry, also those after a gap.
    pub(crate) fn read_all<E>(&mut self, visit: Visit<E>) -> Result<(), E> {
        let mut next = self.resumption_after(None);
        while let Some(from) = next {
            let last = self.read(from, Index(u64::MAX), visit)?;
            next = self.resumption_after(Some(last.index()));
        }
        Ok(())
    }

    /// Returns `None`, and notes why, if the file cannot be used.
    pub(super) fn load(&mut self, at: usize) -> Option<Vec<Entry>> {
        let LogFile { path, header } = &self.files[at];
        // A running server may have replaced the file by a longer one since it was listed.
        let reason = match file::read(path) {
            Ok((now, entries)) if now.previous == header.previous => return Some(entries),
            Ok(_) => "it has been replaced by another file".to_owned(),
            Err(error) => error.to_string(),
        };
        self.damaged.extend(unusable(path, &reason));
        None
    }

    /// The start of the next file that has entries after `index`.
    fn resumption_after(&self, index: Option<Index>) -> Option<Position> {
        let mut starts = self.files.iter().map(|file| file.header.previous);
        starts.find(|previous| Some(previous.index()) > index)
    }

    /// What is missing after `index`, where reading has stopped.
    pub(crate) fn gap_after(&self, index: Index) -> Gap {
        let bases = self.bases.iter().map(|base| base.position).filter(|it| it.index() > index);
        let resumptions = bases.chain(self.resumption_after(Some(index))).map(|it| it.index());
        Gap { first: index.next(), last: resumptions.min().unwrap_or(self.end.index()) }
    }

    /// The gaps in the log that retention keeps, as far as the headers show.
    pub(crate) fn gaps(&self) -> Vec<Gap> {
        let kept = kept_entries(&self.bases, &self.files);
        let is_missed =
            |gap: &Gap| kept.iter().any(|it| gap.first.max(*it.start()) <= gap.last.min(*it.end()));
        let ends = self.ranges().into_iter().map(|range| range.last.index());
        let gaps = ends.filter(|end| *end < self.end.index()).map(|end| self.gap_after(end));
        gaps.filter(is_missed).collect()
    }

    /// What can be restored, as far as the headers show.
    pub(crate) fn ranges(&self) -> Vec<Range> {
        let empty = self.starts_empty().then(|| (self.files[0].header.first, None));
        let bases = self.bases.iter().map(|base| (base.position, Some(base.path.clone())));
        let mut files = self.files.iter().map(|file| &file.header).peekable();
        let mut ranges: Vec<Range> = Vec::new();
        for (first, base) in empty.into_iter().chain(bases) {
            if ranges.last().is_some_and(|range| first.index() <= range.last.index()) {
                continue;
            }
            let mut last = first;
            while let Some(header) = files.next_if(|it| it.previous.index() <= last.index()) {
                let is_foreign =
                    header.previous.index() == last.index() && header.previous.id != last.id;
                if header.last.index() > last.index() && !is_foreign {
                    last = header.last;
                }
            }
            ranges.push(Range { first, last, base });
        }
        ranges
    }

    /// One line for each range.
    pub(crate) fn describe(&self) -> Vec<String> {
        let cluster = &self.cluster_id;
        let ranges = self.ranges();
        if ranges.is_empty() {
            return vec![format!("cluster {cluster} has no backup that its log could follow")];
        }
        ranges.iter().map(|range| format!("cluster {cluster} can be restored {range}")).collect()
    }
}

/// The `entries` of a file that follow the entry `id`. There are none if the file has another entry
/// at that index.
fn entries_after(id: SnapshotId, previous: SnapshotId, mut entries: Vec<Entry>) -> Vec<Entry> {
    let is_it = |entry: &Entry| (entry.id, entry.timestamp) == (id.last, id.timestamp);
    match entries.iter().position(is_it) {
        Some(at) => entries.split_off(at + 1),
        None if previous == id => entries,
        None => Vec::new(),
    }
}

impl fmt::Display for Range {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "from {} to {}", self.first, self.last)?;
        self.base.iter().try_for_each(|base| write!(out, ", starting with {}", base.display()))
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the archive has a gap: entries {} to {} are missing", self.first, self.last)
    }
}
