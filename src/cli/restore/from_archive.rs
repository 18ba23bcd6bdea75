//! Restores from the backup directory: loads a backup, and applies the archived log after it.
//!
//! The hosts restore one after another, and the first ones may already be archiving the new
//! cluster's log when the last one looks. So "the newest" is never a reason to choose a history.

use std::collections::BTreeSet;
use std::slice;

use crate::config::naming::configured_cluster;
use crate::raft::types::{EntryId, Index};
use crate::storage::archive::{AmbiguousTime, Catalog, History, Point, Reach, unusable};
use crate::storage::state_file;

use super::source::{self, Check, INDEX_OR_VERSION, Kind, Request, Source};
use crate::cli::exit::{DAMAGED, FALSE, Failure, failure};
use crate::cli::{files, output};

const SEVERAL_CLUSTERS: &str = "the directory has the logs of several clusters. Instead of the \
    directory, name the backup in it to start with, and add --until";

const SEVERAL_HISTORIES: &str = "the directory has the logs of several clusters, for example from \
    before and after a restore. If another host has been restored, run the command that it has \
    printed. Otherwise choose one of the commands below. Run it on all hosts, unless it has \
    --alone";

const OTHER_CLUSTER: &str = "the directory has nothing of the cluster in cluster.toml. Check the \
    path. To replace this cluster's data with another's, name the backup instead of the directory";

/// The request's path is the directory, or the backup in it to start with.
pub fn read(request: Request, check: Check) -> Result<Source, Failure> {
    let mut catalog = files::read_catalog(request.path)?;
    let is_foreign = !keep_own_cluster(&mut catalog, request.cluster);
    let chosen = match is_foreign && request.is_replacing && request.path.is_dir() {
        true if !catalog.histories.is_empty() => Err(OTHER_CLUSTER.to_owned()),
        _ => choose(&catalog, request.until),
    };
    let (at, index) = chosen.map_err(|reason| refusal(&mut catalog, request, &reason))?;
    check(&catalog.histories[at].cluster_id)?;
    if request.until.is_none() {
        check_is_furthest(&catalog, at, request)?;
    }
    let history = &mut catalog.histories[at];
    let Some(mut source) = load_base(history, index) else {
        return Err(refusal(&mut catalog, request, "no intact backup is that old"));
    };
    history.verify_entries(source.position().index().next()..=index);
    let last = history.read(source.position(), index, &mut |entry, _, file| {
        state_file::check_log_versions(file, slice::from_ref(&entry)).map_err(failure)?;
        source.apply(entry);
        Ok::<(), Failure>(())
    })?;
    if last.index() < index {
        history.verify_files();
        let reason = history.gap_after(last.index()).to_string();
        return Err(refusal(&mut catalog, request, &reason));
    }
    for problem in catalog.problems() {
        output::warn(&format!("{problem}; the restore does not need it"));
    }
    source.command = Some(command(&catalog, at, last.id.last, request));
    source.finish(Kind::Point, request.until)
}

/// Fails if the servers have found that another host's backups have more than the history `at`.
fn check_is_furthest(catalog: &Catalog, at: usize, request: Request) -> Result<(), Failure> {
    let History { cluster_id, end, .. } = &catalog.histories[at];
    let cluster = configured_cluster(cluster_id);
    let reason = match Reach::recorded(request.path, cluster) {
        Ok(Some(other)) if other.is_beyond(cluster_id, *end) => format!(
            "this directory ends at {end}, and {other}. Restore on the host of place {}, or copy \
             its backups into this directory",
            other.place
        ),
        Ok(_) => return Ok(()),
        Err(error) => format!(
            "another host may have more, but {} cannot be read: {error}",
            Reach::record_path(request.path, cluster).display()
        ),
    };
    let text = format!(
        "cannot restore the latest state: {reason}; nothing was changed. To do without the later \
         writes, run `{}`",
        command(catalog, at, end.id.last, request)
    );
    Err(Failure::new(FALSE, text))
}

/// Clusters may share a directory. Returns `false`, and keeps all, if `cluster` is not among them.
fn keep_own_cluster(catalog: &mut Catalog, cluster: &str) -> bool {
    let is_own = |history: &History| configured_cluster(&history.cluster_id) == cluster;
    let has_own = catalog.histories.iter().any(is_own);
    if has_own {
        catalog.histories.retain(is_own);
    }
    has_own
}

/// The command to restore the history `at` up to `last`, whatever is archived in the meantime.
/// It names a backup if the directory would not do.
fn command(catalog: &Catalog, at: usize, last: EntryId, request: Request) -> String {
    let history = &catalog.histories[at];
    let is_clear = configured_cluster(&history.cluster_id) == request.cluster
        && choose(catalog, Some(Point::Entry(last.index, Some(last.term)))).is_ok();
    let base = history.bases.iter().rfind(|base| base.position.index() <= last.index);
    let path = base.filter(|_| !is_clear).map_or(request.path, |base| base.path.as_path());
    let path = crate::config::shell_word(path);
    let EntryId { index, term } = last;
    format!("raft-server restore {path} --until {index}@{term}{}", request.options)
}

/// The history to restore, and the index of `until` in it. It never guesses between two.
fn choose(catalog: &Catalog, until: Option<Point>) -> Result<(usize, Index), String> {
    let histories = &catalog.histories;
    let clusters: BTreeSet<_> =
        histories.iter().map(|it| configured_cluster(&it.cluster_id)).collect();
    let reason = match (&histories[..], until) {
        ([], _) => "there is no intact backup",
        _ if clusters.len() > 1 => SEVERAL_CLUSTERS,
        ([only], None) if catalog.unreadable.is_empty() => return Ok((0, only.end.index())),
        ([_], None) => {
            "a file that cannot be read may have later entries. Choose a point with --until"
        }
        (_, None) => SEVERAL_HISTORIES,
        (_, Some(until)) => match find(histories, until).map_err(|it| it.to_string())?[..] {
            [only] => return Ok(only),
            [] => "the backups and the archived log do not reach that point",
            [(one, _), (other, _)] if one == other => INDEX_OR_VERSION,
            _ => SEVERAL_CLUSTERS,
        },
    };
    Err(reason.to_owned())
}

/// Each history and index that `until` may mean.
fn find(histories: &[History], until: Point) -> Result<Vec<(usize, Index)>, AmbiguousTime> {
    let mut found = Vec::new();
    for (at, history) in histories.iter().enumerate().filter(|(_, it)| !it.ranges().is_empty()) {
        for point in until.meanings(&history.end) {
            found.extend(history.find(point)?.map(|index| (at, index)));
        }
    }
    Ok(found)
}

/// The state of the last intact backup up to `index`, or the empty state if the log begins there.
fn load_base(history: &mut History, index: Index) -> Option<Source> {
    while let Some(at) = history.bases.iter().rposition(|base| base.position.index() <= index) {
        let path = &history.bases[at].path;
        match source::read_backup(path, &|_| Ok(())) {
            Ok(source) => return Some(source),
            Err(error) => history.damaged.extend(unusable(path, &error)),
        }
        history.bases.remove(at);
    }
    let has_entry = history.starts_empty() && index > Index::ZERO;
    has_entry.then(|| Source::empty(&history.cluster_id, Vec::new()))
}

/// Says what can be restored instead. It reads every archived file, so that this is true.
fn refusal(catalog: &mut Catalog, request: Request, reason: &str) -> Failure {
    catalog.histories.iter_mut().for_each(History::verify_files);
    let point =
        request.until.map_or("the end of the archive".to_owned(), |point| point.to_string());
    let mut lines = vec![format!("cannot restore to {point}: {reason}; nothing was changed")];
    lines.extend(catalog.problems().cloned());
    let code = if lines.len() > 1 { DAMAGED } else { FALSE };
    for (at, history) in catalog.histories.iter().enumerate() {
        lines.extend(history.describe());
        if let Some(range) = history.ranges().pop().filter(|_| reason == SEVERAL_HISTORIES) {
            lines.push(format!("  `{}`", command(catalog, at, range.last.id.last, request)));
        }
    }
    // The commands above have --until, with which nothing else would say this.
    if reason == SEVERAL_HISTORIES
        && let Ok(Some(other)) = Reach::recorded(request.path, request.cluster)
        && catalog.histories.iter().all(|it| other.is_beyond(&it.cluster_id, it.end))
    {
        lines.push(format!(
            "None of these is the latest state: {other}. Restore on the host of place {} instead",
            other.place
        ));
    }
    Failure::new(code, lines.join("\n  "))
}
