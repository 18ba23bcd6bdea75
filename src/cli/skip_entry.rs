//! `raft-server skip-entry`: the way past a log entry that kills every server.
//!
//! The command only records the decision. [`crate::storage::state_file::replace_if_skipped`]
//! carries it out, and the server then corrects its archived log.

use std::path::{Path, PathBuf};

use clap::Args;

use super::exit::{FALSE, Failure, OK, failure};
use super::{files, journal, output, stored_log, values};
use crate::kv::request::encoding;
use crate::raft::types::{EntryId, Index, Payload, Term};
use crate::storage::directory::{self, Applying, ApplyingFile, CommittedFile, Identity};

#[derive(Args)]
pub struct SkipEntryArguments {
    /// A stopped server's data directory, as set by `data` or --data
    #[arg(value_parser = values::path())]
    directory: PathBuf,
    /// The entry's index and term as the server logs them, such as 1234@T7
    #[arg(value_parser = parse_entry)]
    entry: EntryId,
    /// Skip the entry although this server has not died while applying it, or confirm --undo
    #[arg(long)]
    force: bool,
    /// Execute the entry again from the next start on, if only this server has skipped it
    #[arg(long)]
    undo: bool,
}

pub fn run(arguments: &SkipEntryArguments) -> Result<i32, Failure> {
    let &SkipEntryArguments { ref directory, entry, force, undo } = arguments;
    let owner = directory::read_identity(directory).map_err(failure)?;
    files::check_stopped(directory)?;
    let server = owner.server_id;
    let mut skipped = directory::read_skipped(directory).map_err(failure)?;
    if skipped.contains(&entry) != undo {
        let state = if undo { "does not skip" } else { "already skips" };
        output::confirm(&format!("{server} {state} entry {entry}; nothing was changed"));
        return Ok(OK);
    }
    let (request, previous) = find_request(directory, &owner, entry)?;
    let done = if undo {
        if !force {
            return Err(refusal(format!(
                "if the cluster has served clients without entry {entry}, executing it now changes \
                 the results of later writes, and the servers can diverge. Send the request again \
                 instead. If {server} alone has skipped it and the others have executed it, add \
                 --force"
            )));
        }
        skipped.remove(&entry);
        format!("{server} will execute entry {entry} again: {request}")
    } else {
        if !force && ApplyingFile::in_directory(directory).read() != Some(Applying::Entry(entry)) {
            return Err(refusal(format!(
                "{server} did not end while applying entry {entry}, which is {request}. A client \
                 may have been told that it succeeded. If the other servers die at this entry, \
                 add --force"
            )));
        }
        if !force && entry.index <= CommittedFile::of_compaction(directory).read_index() {
            return Err(refusal(format!(
                "{server} has executed entry {entry} before, which is {request}. A client may have \
                 been told that it succeeded. If the server now dies there at every start, and \
                 more memory does not help, add --force"
            )));
        }
        skipped.insert(entry);
        format!(
            "{server} will apply entry {entry} as a request that failed: {request}. Do the same \
             on every other server before you start any"
        )
    };
    // The archiver can correct only the entries that the next start keeps in memory.
    CommittedFile::of_compaction(directory).lower_to(previous).map_err(failure)?;
    directory::write_skipped(directory, &skipped).map_err(failure)?;
    output::confirm(&done);
    Ok(OK)
}

/// Describes the entry, if it is a client's request that the next start would apply. Also returns
/// the entry before it.
fn find_request(
    directory: &Path,
    owner: &Identity,
    id: EntryId,
) -> Result<(String, EntryId), Failure> {
    let server = owner.server_id;
    let snapshot = files::newest_snapshot(directory, &owner.cluster_id)?.id();
    if id.index <= snapshot.last.index {
        return Err(refusal(format!(
            "{server} is past entry {id}: its snapshot {snapshot} includes the result. Replace \
             the servers that cannot get past the entry, or restore from this directory"
        )));
    }
    let (log, error) = stored_log::read(directory, owner, snapshot)?;
    error.map_or(Ok(()), Err).map_err(failure)?;
    let mut found = None;
    log.for_each(|entry| found = found.take().or((entry.id == id).then_some(entry)))?;
    let Some(entry) = found else {
        let last = log.outline.last();
        return Err(refusal(format!(
            "the log of {server}, which ends at {last}, has no entry {id}. If the index and the \
             term are right, this server needs no change: it gets the failed request from the \
             leader"
        )));
    };
    match &entry.payload {
        Payload::Command(command) if encoding::failed_in_place_of(&command.0).is_some() => {
            Ok((journal::render(command), log.outline.id_at(id.index.previous())))
        }
        _ => Err(refusal(format!(
            "entry {id} is not a client's request, and the cluster depends on its own entries. \
             `raft-server log dump` shows the entries"
        ))),
    }
}

fn refusal(reason: String) -> Failure {
    Failure::new(FALSE, format!("nothing was changed: {reason}"))
}

fn parse_entry(text: &str) -> Result<EntryId, String> {
    let parse = || {
        let (index, term) = text.trim().trim_start_matches("entry=").split_once('@')?;
        let term = term.strip_prefix(['T', 't']).unwrap_or(term);
        Some(EntryId::new(Term(term.parse().ok()?), Index(index.parse().ok()?)))
    };
    parse().ok_or_else(|| "write the index and the term as in 1234@T7".to_owned())
}
