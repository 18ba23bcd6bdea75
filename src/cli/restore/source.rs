//! Reads and verifies what is to be restored: a backup, the data directory of a stopped server, or
//! the backup directory with its archived log.

use std::path::{Path, PathBuf};

use crate::config::is_standard_stream;
use crate::kv::StateMachine;
use crate::raft::types::{Entry, Payload, ServerId, SnapshotId};
use crate::storage::archive::{Catalog, Point, Position};
use crate::storage::directory::{self, SNAPSHOTS};
use crate::storage::snapshot::Header;
use crate::storage::state_file;

use super::{from_archive, from_server};
use crate::cli::backup::spool::Spool;
use crate::cli::exit::{FALSE, Failure, failure};

/// What the operator has asked for.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    pub path: &'a Path,
    pub until: Option<Point>,
    pub assume_committed: bool,
    /// The `[cluster] id` in the configuration.
    pub cluster: &'a str,
    pub is_replacing: bool,
    /// The options that a suggested command must repeat, each after a space.
    pub options: &'a str,
}

/// A verified state, and where it is from.
pub struct Source {
    pub header: Header,
    pub state: StateMachine,
    pub kind: Kind,
    /// For a backup directory, which changes: the command that gives this state on every host.
    pub command: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    File,
    Directory,
    /// A point in a log. Every copy of that log gives the same state.
    Point,
}

/// Examines the source's cluster id, before the state is loaded.
pub type Check<'a> = &'a dyn Fn(&str) -> Result<(), Failure>;

pub fn read(request: Request, check: Check) -> Result<Source, Failure> {
    let Request { path, until, .. } = request;
    let is_stream = is_standard_stream(path);
    if is_stream && until.is_some() {
        let text = "--until needs a log: give the backup directory or a server's data directory";
        Err(Failure::usage(text))
    } else if !is_stream && path.is_dir() {
        match Catalog::is_backup_directory(path) {
            true => from_archive::read(request, check),
            false => from_server::read(request, check),
        }
    } else if until.is_some() && path.is_file() && directory_of(path).is_none() {
        from_archive::read(request, check)
    } else if until.is_some() && path.exists() && !path.is_file() {
        Err(Failure::usage("--until needs a log, which a pipe does not have: give a directory"))
    } else {
        read_backup(path, check)
    }
}

pub fn read_backup(file: &Path, check: Check) -> Result<Source, Failure> {
    // etcd users expect to restore from a snapshot file, but that would lose the log after it.
    if let Some(directory) = directory_of(file).filter(|_| !is_standard_stream(file)) {
        let text = format!(
            "{} is part of the data directory {}, whose log has later writes: restore from that \
             directory; only if its journal is damaged, restore a copy of this file instead",
            file.display(),
            directory.display()
        );
        return Err(Failure::usage(text));
    }
    let spool = Spool::open(file)?;
    let reader = spool.reader().map_err(failure)?;
    check(&reader.header().cluster_id)?;
    let (header, state) = state_file::read_backup(reader).map_err(failure)?;
    Ok(Source { header, state, kind: Kind::File, command: None })
}

/// The data directory that `file` is a snapshot of, if any.
fn directory_of(file: &Path) -> Option<PathBuf> {
    let file = file.canonicalize().ok()?;
    let snapshots = file.parent().filter(|it| it.ends_with(SNAPSHOTS))?;
    let directory = snapshots.parent()?;
    directory::read_identity(directory).is_ok().then(|| directory.to_owned())
}

impl Source {
    /// The state before a log's first entry.
    pub fn empty(cluster_id: &str, membership: Vec<ServerId>) -> Source {
        let cluster_id = cluster_id.to_owned();
        let state = StateMachine::default();
        let id = SnapshotId::NONE;
        let state_hash = state.state_hash();
        let header = Header { cluster_id, membership, id, state_hash, keys: 0 };
        Source { header, state, kind: Kind::Directory, command: None }
    }

    pub fn position(&self) -> Position {
        Position::new(self.header.id, self.state.cluster())
    }

    /// Applies the next entry. Call [`finish`](Self::finish) after the last one.
    pub fn apply(&mut self, entry: Entry) {
        if let Payload::Membership(voters) = &entry.payload {
            self.header.membership = voters.servers().collect();
        }
        state_file::replay(&mut self.state, &entry);
        drop(self.state.take_garbage());
        self.header.id = SnapshotId { last: entry.id, timestamp: entry.timestamp };
    }

    /// Brings the header up to date, and checks the term if `until` has one.
    pub fn finish(mut self, kind: Kind, until: Option<Point>) -> Result<Source, Failure> {
        if let Some(point @ Point::Entry(_, Some(term))) = until
            && term != self.header.id.last.term
        {
            return Err(unreachable(point, &format!("the log has {}", self.position()), &[]));
        }
        self.header.state_hash = self.state.state_hash();
        self.header.keys = self.state.key_count() as u64;
        Ok(Source { kind, ..self })
    }
}

/// The error for a point that the source does not have. `lines` say what it has instead.
pub fn unreachable(point: Point, reason: &str, lines: &[String]) -> Failure {
    let first = format!("cannot restore to {point}: {reason}; nothing was changed");
    Failure::new(FALSE, [&[first], lines].concat().join("\n  "))
}

/// The reason for refusing a number that has two [meanings](Point::meanings).
pub const INDEX_OR_VERSION: &str = "that is a log index, and also the version of another entry. \
    Name the entry with its term, as `raft-server log dump` shows it, such as 1234@T7";
