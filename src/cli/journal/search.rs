//! `log dump` as a list of entries with their times, and the flags that select among them.
//!
//! Unlike the list of a journal's records, it has no entry that a later leader has replaced.

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::ffi::OsStringExt;
use std::path::Path;

use clap::Args;
use serde::Serialize;

use super::authors::Authors;
use super::render_with;
use crate::cli::exit::{Failure, failure};
use crate::cli::{files, output, stored_log};
use crate::config::times::format_unix_ms;
use crate::kv::request::encoding;
use crate::kv::search::Search;
use crate::raft::types::{Entry, Index, Payload, SnapshotId};
use crate::storage::archive::{Point, Position};
use crate::storage::directory;
use crate::storage::state_file;

#[derive(Args)]
#[command(next_help_heading = "Search")]
pub struct SearchArguments {
    /// Only entries with this command, also inside a transaction; may be repeated
    #[arg(long, value_name = "NAME")]
    command: Vec<String>,
    /// Only entries that name this key, or a key that matches this glob; may be repeated
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    key: Vec<OsString>,
    /// Only entries from this index, version or time on, such as 1234 or 2026-03-14T09:26:53Z
    #[arg(long, value_name = "INDEX|TIME")]
    since: Option<Point>,
    /// Only entries up to and including this index, version or time
    #[arg(long, value_name = "INDEX|TIME")]
    until: Option<Point>,
    /// Only the entry with this index or version
    #[arg(long, value_name = "INDEX", conflicts_with_all = ["since", "until"])]
    index: Option<Point>,
    /// Truncate no key, value or list of arguments
    #[arg(long)]
    full: bool,
}

impl SearchArguments {
    pub fn is_empty(&self) -> bool {
        let SearchArguments { command, key, since, until, index, full } = self;
        command.is_empty() && key.is_empty() && since.or(*until).or(*index).is_none() && !full
    }
}

/// Prints the entries that were asked for.
pub struct Printer {
    search: Search,
    since: Option<Point>,
    until: Option<Point>,
    is_full: bool,
    is_json: bool,
}

/// The log that an entry is from.
pub struct Log<'a> {
    pub cluster: &'a str,
    pub end: Position,
    pub committed: Index,
    pub authors: Authors,
}

/// One entry in JSON.
#[derive(Serialize)]
struct Line<'a> {
    record: &'static str,
    cluster: &'a str,
    index: u64,
    term: u64,
    version: u64,
    time: String,
    /// False if that is not known.
    committed: bool,
    /// A no-op has no command.
    command: Option<String>,
    /// Who has sent the command, if that is known.
    user: Option<String>,
}

impl Printer {
    pub fn new(arguments: SearchArguments, is_json: bool) -> Printer {
        let SearchArguments { command, key, since, until, index, full } = arguments;
        let search = Search::new(&command, key.into_iter().map(OsString::into_vec).collect());
        Printer { search, since: since.or(index), until: until.or(index), is_full: full, is_json }
    }

    /// Prints from the journal of a data directory, as far as it is intact. It may still have
    /// entries that a snapshot covers.
    pub fn print_journal(&self, directory: &Path, output: &mut impl Write) -> Result<(), Failure> {
        let owner = directory::read_identity(directory).map_err(failure)?;
        let (journal, _) = stored_log::read(directory, &owner, SnapshotId::NONE)?;
        let snapshot = newest_snapshot(directory, &owner.cluster_id)?.unwrap_or_default();
        // Of the offsets before the journal's first entry, only the snapshot has a trace.
        let mut position = if journal.outline.base().index == Index::ZERO {
            Position::default()
        } else {
            snapshot
        };
        let mut end = position;
        journal.for_each(|entry| end = end.then(&entry))?;
        let log = Log {
            cluster: &owner.cluster_id,
            end,
            committed: journal.committed_index(snapshot.id)?,
            authors: Authors::in_snapshot(directory, &owner.cluster_id),
        };
        journal.try_for_each(|entry| {
            position = position.then(&entry);
            Ok(self.print(&log, &entry, position, output)?)
        })
    }

    /// Prints the entry if it is selected. It must be called with each entry, in order.
    pub fn print(
        &self,
        log: &Log,
        entry: &Entry,
        position: Position,
        output: &mut impl Write,
    ) -> io::Result<()> {
        log.authors.add_entry(entry);
        if !self.selects(log, entry, position) {
            return Ok(());
        }
        let describe = if self.is_full { encoding::describe_in_full } else { encoding::describe };
        let (command, request) = match &entry.payload {
            Payload::Noop => (None, None),
            Payload::Membership(members) => (Some(format!("members {members}")), None),
            Payload::Command(command) => (Some(render_with(command, describe)), Some(command)),
        };
        let index = entry.id.index.0;
        let term = entry.id.term.0;
        let version = position.version();
        let time = format_unix_ms(position.unix_ms());
        let committed = entry.id.index <= log.committed;
        if self.is_json {
            let record = "entry";
            let cluster = log.cluster;
            let user = request.and_then(|it| log.authors.name(it));
            let line =
                Line { record, cluster, index, term, version, time, committed, command, user };
            return output::write_json(&line, output);
        }
        let version = if version == index { String::new() } else { format!(" version={version}") };
        let doubt = if committed { "" } else { " committed=unknown" };
        let command = command.as_deref().unwrap_or("noop");
        let user = request.map_or(String::new(), |it| log.authors.suffix(it));
        writeln!(output, "{time}{version}{doubt} entry {} {command}{user}", entry.id)
    }

    fn selects(&self, log: &Log, entry: &Entry, position: Position) -> bool {
        // A number beyond the last index may be a version.
        let meaning = |point: Point| match point.is_after(&log.end) {
            true => point.meanings(&log.end).last().unwrap_or(point),
            false => point,
        };
        self.since.is_none_or(|since| !meaning(since).is_after(&position))
            && self.until.is_none_or(|until| !meaning(until).is_before(&position))
            && (self.search.is_empty()
                || matches!(&entry.payload, Payload::Command(it) if self.search.matches(&it.0)))
    }
}

fn newest_snapshot(directory: &Path, cluster: &str) -> Result<Option<Position>, Failure> {
    let Some(file) = files::newest_snapshot(directory, cluster)?.newest else { return Ok(None) };
    let state = state_file::read_cluster(file.read().map_err(failure)?).map_err(failure)?;
    Ok(Some(Position::new(file.id(), &state)))
}
