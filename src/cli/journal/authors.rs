//! Finds the user who has sent a write.
//!
//! A write carries only its user's [revision](crate::kv::users), which is the index of an entry
//! that changed that user. So the name is in that entry, and in every snapshot that was taken while
//! the user had the revision.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;

use crate::cli::backup::spool::Spool;
use crate::cli::exit::{Failure, failure};
use crate::cli::{files, stored_log};
use crate::kv::bytes::Bytes;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::users::{DEFAULT_USER, UserChange, Users};
use crate::raft::types::{Command, Entry, Payload, SnapshotId};
use crate::storage::{directory, state_file};

/// The names of the users of one log, by revision.
#[derive(Default)]
pub struct Authors(RefCell<BTreeMap<u64, Bytes>>);

impl Authors {
    /// Skips a backup that cannot be read, which `log verify` reports.
    pub fn in_backups(paths: impl Iterator<Item = impl AsRef<Path>>) -> Authors {
        let read =
            |path: &Path| state_file::read_users(Spool::open(path).ok()?.reader().ok()?).ok();
        Authors::of(&Vec::from_iter(paths.filter_map(|it| read(it.as_ref()))))
    }

    /// From the newest snapshot of a data directory, if it can be read.
    pub fn in_snapshot(directory: &Path, cluster: &str) -> Authors {
        let newest = || files::newest_snapshot(directory, cluster).ok()?.newest;
        let read = || state_file::read_users(newest()?.read().ok()?).ok();
        // A running server may replace the snapshot while it is being read.
        Authors::of(read().or_else(read).as_slice())
    }

    /// From that snapshot and the whole journal, without entries that a later leader has replaced.
    pub fn in_data_directory(directory: &Path) -> Result<Authors, Failure> {
        let owner = directory::read_identity(directory).map_err(failure)?;
        let authors = Authors::in_snapshot(directory, &owner.cluster_id);
        let (journal, _) = stored_log::read(directory, &owner, SnapshotId::NONE)?;
        // A running server may remove segments meanwhile. Some names are then unknown.
        let _ = journal.for_each(|entry| authors.add_entry(&entry));
        Ok(authors)
    }

    fn of(snapshots: &[Users]) -> Authors {
        let users = snapshots.iter().flat_map(Users::iter);
        Authors(RefCell::new(users.map(|(name, user)| (user.revision(), name.clone())).collect()))
    }

    /// If the change has not given its user a new revision, no write refers to its index.
    pub fn add_entry(&self, entry: &Entry) {
        if let Payload::Command(command) = &entry.payload
            && encoding::is_user_change(&command.0)
            && let Ok(EntryBody::UserChange(_, change)) = encoding::decode(&command.0)
        {
            let name = match change {
                UserChange::Set { name, .. } => name,
                UserChange::FirstPassword(_) | UserChange::ResetDefault(_) => DEFAULT_USER.into(),
                UserChange::Delete { .. }
                | UserChange::PeerSecret(_)
                | UserChange::DemandPeerSecret => return,
            };
            self.0.borrow_mut().insert(entry.id.index.0, name);
        }
    }

    /// `None` if the command is no request, or if neither the log nor a snapshot has its revision.
    pub fn name(&self, command: &Command) -> Option<String> {
        encoding::request_id(&command.0).ok()?;
        match encoding::revision(&command.0) {
            0 => Some(DEFAULT_USER.escape_ascii().to_string()),
            revision => self.0.borrow().get(&revision).map(|it| it.escape_ascii().to_string()),
        }
    }

    /// The end of a line of text. It is empty for a request that needed no password.
    pub fn suffix(&self, command: &Command) -> String {
        let name = self.name(command).filter(|_| encoding::revision(&command.0) > 0);
        name.map_or(String::new(), |name| format!(" user={name}"))
    }
}
