//! Lists a backup directory, and sorts its files into histories. It reads only their headers.
//!
//! A *history* is the log of one cluster. Clusters with different ids have different histories, but
//! so has a cluster that lost all its disks and was founded or restored again under its old id.
//! That shows as a later entry without a higher index.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::Position;
use super::file::{self, DIRECTORY_SUFFIX};
use super::history::{Base, History, LogFile};
use crate::storage::directory::{JOURNAL, SNAPSHOTS, read_identity};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot;
use crate::storage::state_file::{self, StateFileError};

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
        let (mut pieces, mut catalog) = (Vec::new(), Catalog::default());
        let disk = RealDisk::open(directory)?;
        for name in names_in(directory)? {
            let path = directory.join(&name);
            if only_base.map_or(name.ends_with(".snap"), |only| only == name) {
                match read_base(&disk, &name, &path) {
                    Ok(base) => pieces.push(Piece::Base(base)),
                    Err(error) => catalog.note_unreadable(&path, &error),
                }
            } else if name.ends_with(DIRECTORY_SUFFIX) && path.is_dir() {
                for path in file::list(&path)?.iter().map(|name| name.path_in(&path)) {
                    match file::read_header(&path) {
                        Ok(header) => pieces.push(Piece::Log(LogFile { path, header })),
                        Err(error) if error.kind() == io::ErrorKind::NotFound => {} // by retention
                        Err(error) => catalog.note_unreadable(&path, &error),
                    }
                }
            }
        }
        pieces.sort_by_key(|piece| (piece.span().1.id.stamp, piece.span().1.index()));
        pieces.into_iter().for_each(|piece| catalog.add(piece));
        if only_base.is_some() {
            catalog.histories.retain(|history| !history.bases.is_empty());
        }
        Ok(catalog)
    }

    fn note_unreadable(&mut self, path: &Path, error: &dyn std::error::Error) {
        self.unreadable.push(format!("cannot use {}: {error}", path.display()));
    }

    /// Pieces must be added in the order of their first entries.
    fn add(&mut self, piece: Piece) {
        let (cluster_id, first, last) = piece.span();
        let newest = self.histories.iter().rposition(|it| it.cluster_id == cluster_id);
        let is_continued = |at: &usize| {
            let end = self.histories[*at].end;
            first.id.stamp <= end.id.stamp
                || first.index() > end.index() && first.id.last.term >= end.id.last.term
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

/// Leaves out hidden files, and thereby unfinished ones.
fn names_in(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().into_string().ok().filter(|it| !it.starts_with('.')));
    }
    names.sort_unstable();
    Ok(names)
}

fn read_base(disk: &RealDisk, name: &str, path: &Path) -> Result<Base, StateFileError> {
    let reader = snapshot::open(disk, name)?;
    let (cluster_id, id) = (reader.header().cluster_id.clone(), reader.header().id);
    let position = Position::new(id, &state_file::read_cluster(reader)?);
    Ok(Base { path: path.to_owned(), cluster_id, position })
}
