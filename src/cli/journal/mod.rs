//! `raft-server log`: reads a data directory's journal, and reports what startup would do with it.
//! It reads the archived log of a backup directory too, and searches both.

mod archive;
mod authors;
mod search;

use std::io::{self, Write};
use std::path::{Path, PathBuf};

use crate::config::is_standard_stream;
use crate::kv::DecodeError;
use crate::kv::request::encoding;
use crate::raft::types::Command;
use crate::storage::archive::Catalog;
use crate::storage::directory::{self, DirectoryError};
use crate::storage::disk::RealDisk;
use crate::storage::journal::dump::{self, Format, Verdict};
use clap::{Args, Subcommand};
use serde::Serialize;

use self::authors::Authors;
use self::search::{Printer, SearchArguments};
use super::exit::{DAMAGED, DIRECTORY, Failure, OK, failure, serve_exit_code};
use super::{files, output, values};

pub const EXIT_CODES: &str = "\
Exit codes: 0 the server would start, 2 usage error, 4 not a data directory, 5 the data is damaged
and the server would not start, 7 the disk cannot be read. For a backup directory: 5 a file is
damaged, or `verify` has found a gap.";

#[derive(Subcommand)]
pub enum LogCommand {
    /// Print every record: offset, checksum, index, term, command. Or search for entries
    #[command(after_help = EXIT_CODES)]
    Dump {
        #[command(flatten)]
        of: LogArguments,
        #[command(flatten)]
        search: SearchArguments,
    },
    /// Check every record, and report whether the server would start or what can be restored
    #[command(after_help = EXIT_CODES)]
    Verify(LogArguments),
}

#[derive(Args)]
pub struct LogArguments {
    /// A server's data directory, as set by `data` or --data, or the backup directory
    #[arg(value_parser = values::path())]
    directory: PathBuf,
    /// Print JSON, one object per line
    #[arg(long)]
    json: bool,
}

/// The conclusion, and the last line of `--json`.
#[derive(Serialize)]
struct Summary {
    #[serde(flatten)]
    verdict: Verdict,
    in_use_by: Option<String>,
    #[serde(rename = "snapshots_left_aside")]
    damaged_snapshots: Vec<String>,
    /// The entries that `skip-entry` has named, such as `1234@T7`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skipped_entries: Vec<String>,
}

pub fn run(command: LogCommand) -> Result<i32, Failure> {
    let (LogArguments { directory, json }, search) = match command {
        LogCommand::Dump { of, search } => (of, Some(search)),
        LogCommand::Verify(of) => (of, None),
    };
    if is_standard_stream(&directory) {
        return Err(Failure::usage(
            "a journal cannot be read from standard input: give a directory",
        ));
    }
    let stdout = &mut io::BufWriter::new(output::Stdout::default());
    if Catalog::is_backup_directory(&directory) {
        let printer = search.map(|search| Printer::new(search, json));
        return archive::run(&directory, printer, json, stdout);
    }
    files::check_has_data(&directory).map_err(|failure| {
        let text = format!("{failure} Do not run `init` for a server that has lost its data");
        Failure::new(DIRECTORY, text)
    })?;
    let format = if json { Format::Json } else { Format::Text };
    let (summary, code) = match search {
        Some(search) if search.is_empty() && json => inspect(&directory, format, &render, stdout)?,
        Some(search) if search.is_empty() => {
            // `inspect` reports whatever is wrong with the directory.
            let authors = Authors::in_data_directory(&directory).unwrap_or_default();
            inspect(&directory, format, &|it| render(it) + &authors.suffix(it), stdout)?
        }
        Some(search) => {
            let inspected = inspect(&directory, format, &render, &mut io::sink())?;
            Printer::new(search, json).print_journal(&directory, stdout)?;
            inspected
        }
        None => inspect(&directory, format, &render, &mut io::sink())?,
    };
    if json {
        output::write_json(&summary, stdout)?;
    } else {
        write_summary(&summary, stdout)?;
    }
    stdout.flush()?;
    Ok(code)
}

/// Writes each record to `records`. Returns the summary and the exit code.
fn inspect(
    directory: &Path,
    format: Format,
    render: &dyn Fn(&Command) -> String,
    records: &mut dyn Write,
) -> Result<(Summary, i32), Failure> {
    let owner = directory::read_identity(directory).map_err(failure)?;
    let journal = directory.join(directory::JOURNAL);
    let in_use_by = directory::lock_holder(directory).map_err(failure)?;
    // A running server creates and removes files, so this check would raise false alarms.
    let layout_error = match in_use_by {
        None => directory::check_layout(directory, &owner).err(),
        Some(_) => None,
    };
    let skipped = directory::read_skipped(directory);
    let skipped_entries = skipped.iter().flatten().map(ToString::to_string).collect();
    let directory_error = layout_error.or(skipped.err());
    let disk = match RealDisk::open(&journal) {
        Ok(disk) => disk,
        Err(source) => {
            let error = DirectoryError::Io { doing: "opening", path: journal, source };
            return Err(failure(directory_error.unwrap_or(error)));
        }
    };
    let snapshots = files::newest_snapshot(directory, &owner.cluster_id)?;
    let damaged_snapshots = snapshots.damaged.iter().map(ToString::to_string).collect();
    let options = owner.journal_options(0);
    let mut verdict = dump::dump(&disk, &options, snapshots.id(), render, format, records)?;
    let mut code = if matches!(verdict, Verdict::Starts { .. }) { OK } else { DAMAGED };
    let short_log = match &verdict {
        Verdict::Starts { last, .. } if in_use_by.is_none() => {
            let committed = directory::CommittedFile::in_directory(directory).read_index();
            directory::check_log_end(directory, committed, last.index).err()
        }
        _ => None,
    };
    if let Some((file, evidence)) = directory::read_rollback(directory).map_err(failure)? {
        let reason = format!("{} exists, because {evidence}", file.display());
        verdict = Verdict::Refuses { reason, file: None, offset_bytes: None };
        code = DAMAGED;
    }
    // Startup checks the directory before the journal, so that error takes precedence.
    if let Some(error) = directory_error.or(short_log) {
        verdict = Verdict::Refuses { reason: error.to_string(), file: None, offset_bytes: None };
        code = serve_exit_code(&error.into());
    }
    Ok((Summary { verdict, in_use_by, damaged_snapshots, skipped_entries }, code))
}

fn write_summary(summary: &Summary, output: &mut impl Write) -> io::Result<()> {
    if let Some(process) = &summary.in_use_by {
        writeln!(
            output,
            "the directory is in use by process {process}: its files may be changing, and a torn \
             write may be a write in progress"
        )?;
    }
    for damaged in &summary.damaged_snapshots {
        writeln!(output, "a start would skip: {damaged}")?;
    }
    for entry in &summary.skipped_entries {
        writeln!(output, "entry {entry} is skipped: it is applied as a request that failed")?;
    }
    match &summary.verdict {
        Verdict::Starts { snapshot, last, hard_state, report } => {
            if report.cut_bytes > 0 {
                writeln!(
                    output,
                    "a start would truncate a torn write of {} bytes, at byte {} of segment {}",
                    report.cut_bytes, report.valid_bytes, report.newest_segment
                )?;
            }
            let vote = hard_state.voted_for.map_or("none".to_owned(), |vote| vote.to_string());
            writeln!(
                output,
                "a start would succeed: {} segments, {} batches, snapshot {snapshot}, last entry \
                 {last}, term {}, vote {vote}",
                report.segments, report.batches, hard_state.current_term
            )
        }
        Verdict::Refuses { reason, .. } => writeln!(output, "a start would refuse: {reason}"),
    }
}

/// Formats a command as a user would type it, after the request id that deduplicates it.
pub(super) fn render(command: &Command) -> String {
    render_with(command, encoding::describe)
}

fn render_with(command: &Command, describe: fn(&[u8]) -> Result<String, DecodeError>) -> String {
    if let Some(control) = encoding::decode_control(&command.0) {
        return control.to_string();
    }
    let request = encoding::request_id(&command.0);
    match request.and_then(|request| Ok((request, describe(&command.0)?))) {
        Ok((request, text)) => {
            format!(
                "request=n{}.{}.{} {text}",
                request.server, request.incarnation, request.sequence
            )
        }
        // Its bytes may hold a password hash.
        Err(error) if encoding::is_user_change(&command.0) => {
            format!("unreadable change to the users ({error})")
        }
        Err(error) => format!("unreadable command ({error}): {command:?}"),
    }
}
