//! Finds out which entry kills a server at every start.
//!
//! A process that runs out of memory cannot say what it was doing. So while a server applies the
//! log that it has recovered, it first writes each entry's position to a file, which the next start
//! reads. Entries that arrive later are not recorded, and cost nothing.
//!
//! Short entries are many and seldom at fault, so only the first of a series is recorded. If the
//! server dies in such a series, the next start records all of them.

use std::path::Path;
use std::sync::Arc;

use crate::locks::Mutex;
use crate::raft::types::Index;
use crate::server::apply::Task;
use crate::storage::directory::{Applying, ApplyingFile};

/// `None` once the process has begun to exit on request.
type SharedFile = Arc<Mutex<Option<ApplyingFile>>>;

/// The file of this process, which the thread for signals must reach while recovery runs.
static CURRENT_FILE: Mutex<Option<SharedFile>> = Mutex::new(None);

/// The process is about to exit on request, so the entry that it is applying is not at fault.
pub fn withdraw_record() {
    if let Some(file) = CURRENT_FILE.lock().take().and_then(|file| file.lock().take()) {
        file.remove_if_written();
    }
}

/// Records the progress through the recovered log.
#[derive(Debug)]
pub struct ReplayWatch {
    file: SharedFile,
    recorded: Option<Applying>,
    /// The end of the recovered log.
    last_index: Index,
    /// From this index on, short entries are recorded too.
    suspect_index: Option<Index>,
}

impl ReplayWatch {
    /// Logs the entry at which the previous process has ended, if there is one.
    pub fn start(directory: &Path, last_index: Index) -> ReplayWatch {
        let file = ApplyingFile::in_directory(directory);
        let suspect_index = file.read().map(|applying| match applying {
            Applying::Entry(entry) => {
                log::warn!(
                    "the previous process ended while it was applying entry={entry}. If that \
                     happens at every start, see `raft-server skip-entry --help`"
                );
                entry.index
            }
            Applying::From(entry) => {
                log::warn!(
                    "the previous process ended while it was applying entry={entry} or a later \
                     one. If that happens again, the next start names the entry"
                );
                entry.index
            }
        });
        let file = Arc::new(Mutex::new(Some(file)));
        *CURRENT_FILE.lock() = Some(Arc::clone(&file));
        ReplayWatch { file, recorded: None, last_index, suspect_index }
    }

    /// Recovery must not erase the record of an entry that it does not reach.
    pub fn unless_suspect_is_after(&mut self, index: Index) -> Option<&mut ReplayWatch> {
        (self.suspect_index <= Some(index)).then_some(self)
    }

    /// Must be called right before each task runs.
    pub fn before(&mut self, task: &Task) {
        let Task::Apply(committed) = task else { return self.record(None) };
        let entry = committed.entry.id;
        if !task.is_short() || self.suspect_index.is_some_and(|index| entry.index >= index) {
            self.record(Some(Applying::Entry(entry)));
        } else if !matches!(self.recorded, Some(Applying::From(_))) {
            self.record(Some(Applying::From(entry)));
        }
    }

    /// Must be called when the applier pauses. Returns whether the recovered log is applied.
    pub fn pause(&mut self, applied_index: Index) -> bool {
        self.record(None);
        let is_done = applied_index >= self.last_index;
        if is_done && let Some(file) = &*self.file.lock() {
            file.remove();
        }
        is_done
    }

    fn record(&mut self, applying: Option<Applying>) {
        if std::mem::replace(&mut self.recorded, applying) != applying
            && let Some(file) = &mut *self.file.lock()
        {
            file.write(applying);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Entry, EntryId, Payload, Term, Timestamp};

    #[test]
    fn a_death_among_short_entries_is_narrowed_down_at_the_next_start() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let id = |index| EntryId::new(Term(1), Index(index));
        let entry =
            |index| Entry { id: id(index), timestamp: Timestamp(1), payload: Payload::Noop };
        let recorded = || ApplyingFile::in_directory(directory.path()).read();
        let run_until_2 = || {
            let mut watch = ReplayWatch::start(directory.path(), Index(3));
            (1..=2).for_each(|index| watch.before(&Task::Apply(entry(index).into())));
            watch
        };
        run_until_2();
        assert_eq!(recorded(), Some(Applying::From(id(1))));
        let mut watch = run_until_2();
        assert_eq!(recorded(), Some(Applying::Entry(id(2))));
        assert!(!watch.pause(Index(2)));
        assert_eq!(recorded(), None, "an entry that has been applied is not blamed");
        assert!(watch.pause(Index(3)));
        assert_eq!(directory.path().read_dir().expect("a directory").count(), 0);
    }
}
