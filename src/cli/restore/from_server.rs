//! Restores from the data directory of a stopped server.

use std::path::Path;

use crate::raft::types::{Entry, Index, SnapshotId};
use crate::storage::archive::{Point, Position, Range, index_at};
use crate::storage::directory::{self, DIRECTORY_FORMAT_MAX, Identity};
use crate::storage::journal::RecoveredState;
use crate::storage::state_file;

use super::source::{Check, INDEX_OR_VERSION, Kind, Request, Source, unreachable};
use crate::cli::exit::{DAMAGED, FAILED, Failure, failure};
use crate::cli::{files, output, stored_log};

/// Reads the server's newest snapshot, and applies its log.
///
/// Without a point to stop at, the whole log is applied: there is no way to tell which of its last
/// entries a lost majority had committed. The last acknowledged writes may still be missing. They
/// are on some majority, which need not include this server.
pub fn read(request: Request, check: Check) -> Result<Source, Failure> {
    let directory = request.path;
    files::check_has_data(directory)?;
    let owner = directory::read_identity(directory).map_err(failure)?;
    check(&owner.cluster_id)?;
    files::check_stopped(directory)?;
    if owner.format > DIRECTORY_FORMAT_MAX {
        let (directory, format) = (directory.display(), owner.format);
        let text = format!("{directory} has format {format}, written by a newer version");
        return Err(Failure::new(DAMAGED, text));
    }
    let mut source = newest_snapshot(directory, &owner)?;
    let (mut log, error) = stored_log::read(directory, &owner, source.header.id)?;
    error.map_or(Ok(()), Err).map_err(failure)?;
    if source.header.id == SnapshotId::NONE && log.entries.is_empty() {
        let text = format!("{} has no log entries and no snapshot", directory.display());
        return Err(Failure::new(FAILED, text));
    }
    if let Some(point) = request.until {
        (source, log) = cut(request, point, &owner, source, log)?;
    }
    state_file::check_log_versions(directory, &log.entries).map_err(failure)?;
    state_file::replace_skipped(directory, &mut log.entries).map_err(failure)?;
    log.entries.into_iter().for_each(|entry| source.apply(entry));
    source.finish(request.until.map_or(Kind::Directory, |_| Kind::Point), request.until)
}

fn newest_snapshot(directory: &Path, owner: &Identity) -> Result<Source, Failure> {
    let found = files::newest_snapshot(directory, &owner.cluster_id)?;
    for error in &found.damaged {
        // Recovery fails later if the journal does not cover the damaged snapshot.
        output::note(&format!("raft-server: {error}; skipping it"));
    }
    let Some(file) = found.newest else {
        return Ok(Source::empty(&owner.cluster_id, owner.membership.clone()));
    };
    let state = state_file::load(&file).map_err(failure)?;
    Ok(Source { header: file.header().clone(), state, kind: Kind::Directory, command: None })
}

/// Returns the state to start from, and the log from there up to `point`.
fn cut(
    request: Request,
    point: Point,
    owner: &Identity,
    snapshot: Source,
    log: RecoveredState,
) -> Result<(Source, RecoveredState), Failure> {
    let (directory, snapshot_id) = (request.path, snapshot.header.id);
    // A journal that has not lost its first segment yet also reaches the points before a snapshot.
    let whole = match snapshot_id == SnapshotId::NONE {
        true => None,
        false => match stored_log::read(directory, owner, SnapshotId::NONE)? {
            (whole, None) if whole.contains(snapshot_id.last) => Some(whole),
            _ => None,
        },
    };
    let (start, reach) =
        whole.as_ref().map_or((snapshot.position(), &log), |it| (Position::default(), it));
    let committed = match request.assume_committed {
        true => reach.last().index,
        false => stored_log::committed_index(directory, owner, reach, snapshot_id),
    };
    let index = find(point, &positions(start, &reach.entries), committed, directory)?;
    let (source, mut log) = match whole {
        Some(whole) if index < snapshot_id.last.index => {
            (Source::empty(&owner.cluster_id, owner.membership.clone()), whole)
        }
        _ => (snapshot, log),
    };
    log.entries.retain(|entry| entry.id.index <= index);
    Ok((source, log))
}

/// Every position that the log reaches. The empty state before its first entry is none of them.
fn positions(start: Position, entries: &[Entry]) -> Vec<Position> {
    let mut position = start;
    let later = entries.iter().map(|entry| {
        position = position.then(entry);
        position
    });
    [start].into_iter().filter(|it| it.id != SnapshotId::NONE).chain(later).collect()
}

/// The index of the last entry that `point` includes.
fn find(
    point: Point,
    positions: &[Position],
    committed: Index,
    directory: &Path,
) -> Result<Index, Failure> {
    let (first, end) = (positions[0], positions[positions.len() - 1]);
    let refusal = |reason: &str| {
        let last = positions.iter().rfind(|it| it.index() <= committed);
        let range = last.map(|&last| Range { first, last, base: None });
        let line = range.map(|it| format!("{} can be restored {it}", directory.display()));
        unreachable(point, reason, line.as_slice())
    };
    let mut found = Vec::new();
    for meaning in point.meanings(&end) {
        found.extend(match meaning {
            Point::Entry(index, _) => {
                Some(index).filter(|it| (first.index()..=end.index()).contains(it))
            }
            Point::Time { unix_ms } => {
                index_at(positions, unix_ms).map_err(|reason| refusal(&reason.to_string()))?
            }
        });
    }
    match found[..] {
        [index] if index <= committed => Ok(index),
        [index] => Err(refusal(&format!(
            "this server did not know whether entry {index} was committed. Use another server's \
             directory or the backup directory. If clients have seen the effect of this entry or \
             of a later one in this log, add --assume-committed"
        ))),
        [] if point.meanings(&end).any(|it| it.is_before(&first)) => Err(refusal(
            "this server no longer has its log from that point. The backup directory may have it",
        )),
        [] => Err(refusal("this server's log ends before that")),
        _ => Err(refusal(INDEX_OR_VERSION)),
    }
}
