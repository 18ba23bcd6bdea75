//! Restores from the data directory of a stopped server.

use std::path::Path;
use std::slice;

use crate::raft::types::{Index, SnapshotId};
use crate::storage::archive::{Point, Position, Range, index_at};
use crate::storage::directory::{self, DIRECTORY_FORMAT_MAX, Identity};
use crate::storage::state_file;

use super::source::{Check, INDEX_OR_VERSION, Kind, Request, Source, unreachable};
use crate::cli::exit::{DAMAGED, FAILED, Failure, failure};
use crate::cli::stored_log::StoredLog;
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
        let directory = directory.display();
        let format = owner.format;
        let text = format!("{directory} has format {format}, written by a newer version");
        return Err(Failure::new(DAMAGED, text));
    }
    let mut source = newest_snapshot(directory, &owner)?;
    let (mut log, error) = stored_log::read(directory, &owner, source.header.id)?;
    error.map_or(Ok(()), Err).map_err(failure)?;
    if source.header.id == SnapshotId::NONE && log.outline.last().index == Index::ZERO {
        let text = format!("{} has no log entries and no snapshot", directory.display());
        return Err(Failure::new(FAILED, text));
    }
    let mut last = log.outline.last().index;
    if let Some(point) = request.until {
        (source, log, last) = cut(request, point, &owner, source, log)?;
    }
    let skipped = directory::read_skipped(directory).map_err(failure)?;
    log.try_for_each(|mut entry| {
        if entry.id.index <= last {
            state_file::check_log_versions(directory, slice::from_ref(&entry)).map_err(failure)?;
            state_file::replace_if_skipped(&skipped, &mut entry);
            source.apply(entry);
        }
        Ok(())
    })?;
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

/// Returns the state to start from, the log from there on, and the index of `point`.
fn cut<'a>(
    request: Request<'a>,
    point: Point,
    owner: &'a Identity,
    snapshot: Source,
    log: StoredLog<'a>,
) -> Result<(Source, StoredLog<'a>, Index), Failure> {
    let directory = request.path;
    let snapshot_id = snapshot.header.id;
    // A journal that has not lost its first segment yet also reaches the points before a snapshot.
    let whole = match snapshot_id == SnapshotId::NONE {
        true => None,
        false => match stored_log::read(directory, owner, SnapshotId::NONE)? {
            (whole, None) if whole.outline.contains(snapshot_id.last) => Some(whole),
            _ => None,
        },
    };
    let (start, reach) =
        whole.as_ref().map_or((snapshot.position(), &log), |it| (Position::default(), it));
    let committed = match request.assume_committed {
        true => reach.outline.last().index,
        false => reach.committed_index(snapshot_id)?,
    };
    let index = find(point, &positions(start, reach)?, committed, directory)?;
    Ok(match whole {
        Some(whole) if index < snapshot_id.last.index => {
            (Source::empty(&owner.cluster_id, owner.membership.clone()), whole, index)
        }
        _ => (snapshot, log, index),
    })
}

/// Every position that the log reaches. The empty state before its first entry is none of them.
fn positions(start: Position, log: &StoredLog) -> Result<Vec<Position>, Failure> {
    let mut positions = Vec::from_iter(Some(start).filter(|it| it.id != SnapshotId::NONE));
    log.for_each(|entry| positions.push(positions.last().unwrap_or(&start).then(&entry)))?;
    Ok(positions)
}

/// The index of the last entry that `point` includes.
fn find(
    point: Point,
    positions: &[Position],
    committed: Index,
    directory: &Path,
) -> Result<Index, Failure> {
    let first = positions[0];
    let end = positions[positions.len() - 1];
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
