//! Reads the files of a history in full, and takes out those that a restore must not use.

use std::collections::BTreeMap;
use std::error::Error;
use std::ops::RangeInclusive;
use std::path::Path;

use super::History;
use super::listing::{has_vanished, name_of, unusable};
use crate::kv::request::encoding;
use crate::raft::types::{Entry, Index, Payload};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot;

impl History {
    /// Reads everything. The backups come last, so none counts whose log retention has removed.
    pub(crate) fn verify(&mut self) {
        self.verify_files();
        self.bases.retain(|base| {
            let note = |error| self.damaged.extend(unusable(&base.path, &error));
            verify_backup(&base.path).map_err(note).is_ok()
        });
        self.bases.retain(|base| !has_vanished(&base.path));
    }

    /// Reads every file of entries.
    pub(crate) fn verify_files(&mut self) {
        self.verify_entries(Index::ZERO..=Index(u64::MAX));
    }

    /// Reads the files that have one of these entries. If two files disagree on an entry, nothing
    /// says which the cluster went on with, so all files that have it are taken out.
    pub(crate) fn verify_entries(&mut self, indexes: RangeInclusive<Index>) {
        // The entries that later files may have too, each with the number of its file.
        let mut seen = BTreeMap::<Index, (Entry, usize)>::new();
        let mut disputed = BTreeMap::<Index, String>::new();
        let mut at = 0;
        while let Some(file) = self.files.get(at) {
            let first = file.header.first.index();
            let last = file.header.last.index();
            if first <= *indexes.end() && last >= *indexes.start() {
                let Some(entries) = self.load(at) else {
                    self.files.remove(at);
                    continue;
                };
                seen = seen.split_off(&first);
                for entry in entries.into_iter().filter(|it| indexes.contains(&it.id.index)) {
                    let index = entry.id.index;
                    let (other, other_at) = seen.entry(index).or_insert((entry.clone(), at));
                    if contradicts(&entry, other) {
                        let path = &self.files[at].path;
                        let other_path = &self.files[*other_at].path;
                        disputed.insert(index, dispute(&entry, path, other_path));
                    }
                }
            }
            at += 1;
        }
        self.files.retain(|file| {
            let first = file.header.first.index();
            let last = file.header.last.index();
            !disputed.keys().any(|index| (first..=last).contains(index))
        });
        self.damaged.extend(disputed.into_values());
    }
}

/// Whether both are the same entry of the same log, with different contents. Only `raft-server
/// skip-entry` causes that.
pub(crate) fn contradicts(one: &Entry, other: &Entry) -> bool {
    (one.id, one.timestamp) == (other.id, other.timestamp) && one != other
}

fn dispute(entry: &Entry, path: &Path, other_path: &Path) -> String {
    let is_skipped = matches!(&entry.payload, Payload::Command(command)
        if encoding::failed_in_place_of(&command.0).as_ref() == Some(&command.0));
    let (skipped, executed) = if is_skipped { (path, other_path) } else { (other_path, path) };
    format!(
        "entry {} is skipped in {}, but executed in {}. A server corrects its own file when it \
         starts. Otherwise move away the file that differs from what the cluster did",
        entry.id,
        skipped.display(),
        executed.display()
    )
}

fn verify_backup(path: &Path) -> Result<(), Box<dyn Error>> {
    let disk = RealDisk::open(path.parent().unwrap_or(path))?;
    snapshot::open(&disk, name_of(path))?.verify()?;
    Ok(())
}
