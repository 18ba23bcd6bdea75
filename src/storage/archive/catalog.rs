//! Sorts the files of a backup directory into histories, by their headers.
//!
//! A *history* is the log of one cluster. Clusters with different ids have different histories, but
//! so has a cluster that lost all its disks and was founded or restored again under its old id.
//! That shows as a later entry without a higher index.

use std::io;
use std::path::{Path, PathBuf};

use super::Position;
use super::file::{DIRECTORY_SUFFIX, Header};
use super::history::History;
use super::listing::{Base, Listing, LogFile, names_in};
use crate::storage::directory::{JOURNAL, SNAPSHOTS, read_identity};

#[derive(Debug, Default)]
pub(crate) struct Catalog {
    /// Oldest first.
    pub(crate) histories: Vec<History>,
    /// For each file whose header cannot be read, its path and the reason.
    pub(crate) unreadable: Vec<String>,
}

enum Piece {
    Base(Base),
    Log(LogFile),
}

impl Piece {
    /// Its cluster, its first entry and its last entry.
    fn span(&self) -> (&str, Position, Position) {
        match self {
            Piece::Base(base) => (&base.cluster_id, base.position, base.position),
            Piece::Log(LogFile { header, .. }) => (&header.cluster_id, header.first, header.last),
        }
    }

    /// Whether its chain began later than `end`, but at a lower index. That shows even after
    /// retention has removed the chain's first files.
    fn has_restarted_after(&self, end: Position) -> bool {
        let Piece::Log(LogFile { header: Header { chain, .. }, .. }) = self else { return false };
        chain.timestamp_min > end.id.timestamp && chain.previous.last.index < end.index()
    }
}

impl Catalog {
    /// Whether `path` holds backups or an archived log, and is no part of a data directory.
    pub(crate) fn is_backup_directory(path: &Path) -> bool {
        let is_data = |path: &Path| path.join(JOURNAL).exists() || read_identity(path).is_ok();
        let is_snapshots = |it: PathBuf| it.ends_with(SNAPSHOTS) && is_data(&it.join(".."));
        let is_ours = |name: &String| name.ends_with(".snap") || name.ends_with(DIRECTORY_SUFFIX);
        !is_data(path)
            && !path.canonicalize().is_ok_and(is_snapshots)
            && names_in(path).is_ok_and(|names| names.iter().any(is_ours))
    }

    /// Lists a directory. With `only_base`, which is the name of a backup in it, the result has
    /// only the history of that backup, and no other base.
    pub(crate) fn read(directory: &Path, only_base: Option<&str>) -> io::Result<Catalog> {
        let is_wanted = |name: &str| {
            only_base.map_or(name.ends_with(".snap"), |only| only == name)
                || name.ends_with(DIRECTORY_SUFFIX) && directory.join(name).is_dir()
        };
        let Listing { bases, files, unreadable, .. } = Listing::read(directory, &is_wanted)?;
        let mut catalog = Catalog { histories: Vec::new(), unreadable };
        let mut pieces: Vec<Piece> = bases.into_iter().map(Piece::Base).collect();
        pieces.extend(files.into_iter().map(Piece::Log));
        pieces.sort_by_key(|piece| (piece.span().1.id.timestamp, piece.span().1.index()));
        pieces.into_iter().for_each(|piece| catalog.add(piece));
        if only_base.is_some() {
            catalog.histories.retain(|history| !history.bases.is_empty());
        }
        Ok(catalog)
    }

    /// Pieces must be added in the order of their first entries.
    fn add(&mut self, piece: Piece) {
        let (cluster_id, first, last) = piece.span();
        let newest = self.histories.iter().rposition(|it| it.cluster_id == cluster_id);
        let is_continued = |at: &usize| {
            let end = self.histories[*at].end;
            first.id.timestamp <= end.id.timestamp
                || first.index() > end.index()
                    && first.id.last.term >= end.id.last.term
                    && !piece.has_restarted_after(end)
        };
        let at = newest.filter(is_continued).unwrap_or_else(|| {
            self.histories.push(History::new(cluster_id, first));
            self.histories.len() - 1
        });
        let history = &mut self.histories[at];
        if last.index() > history.end.index() {
            history.end = last;
        }
        match piece {
            Piece::Base(base) => history.bases.push(base),
            Piece::Log(file) => history.files.push(file),
        }
    }

    /// The files that could not be used so far, each with the reason.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &String> {
        self.unreadable.iter().chain(self.histories.iter().flat_map(|it| &it.damaged))
    }
}
