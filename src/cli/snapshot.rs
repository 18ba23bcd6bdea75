//! `raft-server snapshot`: prints and verifies the snapshots of a data directory, or one file. It
//! only reads, and takes no lock.

mod keys;

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::config::is_standard_stream;
use crate::config::naming;
use crate::kv::roster::{Addresses, Record};
use crate::kv::snapshot::{RestoreError, UserCount, contents, roster_in};
use crate::storage::directory;
use crate::storage::disk::DiskReader;
use crate::storage::snapshot::{self, Reader, SnapshotError, Summary, file_name};
use crate::storage::state_file::StateFileError;
use clap::{Args, Subcommand};
use serde::Serialize;

use self::keys::KeyPrinter;
use super::backup::spool::Spool;
use super::exit::{DAMAGED, DIRECTORY, Failure, OK, failure};
use super::output::{self, write_json};
use super::{files, values};

pub const EXIT_CODES: &str = "\
Exit codes: 0 all snapshots are intact, 2 usage error, 4 no such data directory or file, 5 a
snapshot is damaged, 7 the disk cannot be read.";

#[derive(Subcommand)]
pub enum SnapshotCommand {
    /// Print each snapshot's header and roster, and the length of each item
    #[command(after_help = EXIT_CODES)]
    Dump {
        #[command(flatten)]
        of: SnapshotArguments,
        /// Print the keys instead, each with its contents, version and deadline in log time
        #[arg(long)]
        state: bool,
    },
    /// Check every byte of every snapshot; for a single file, also check the state's hash
    #[command(after_help = EXIT_CODES)]
    Verify(SnapshotArguments),
}

#[derive(Args)]
pub struct SnapshotArguments {
    /// A server's data directory, or a single backup or snapshot file; - is standard input
    #[arg(value_parser = values::path())]
    path: PathBuf,
    /// Print JSON, one object per line
    #[arg(long)]
    json: bool,
}

/// The JSON line for a damaged snapshot.
#[derive(Serialize)]
struct Damaged {
    file: String,
    damaged: String,
}

/// The JSON line for an intact snapshot.
#[derive(Serialize)]
struct Intact<'a> {
    file: String,
    #[serde(flatten)]
    summary: &'a Summary,
    #[serde(skip_serializing_if = "Option::is_none")]
    users: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    roster: Vec<Place<'a>>,
}

/// One record of the roster in JSON.
#[derive(Serialize)]
struct Place<'a> {
    server: u32,
    state: &'static str,
    #[serde(flatten)]
    addresses: &'a Addresses,
    pinned: bool,
}

#[derive(Serialize)]
struct Item {
    file: String,
    item: u64,
    bytes: usize,
}

#[derive(Clone, Copy, Debug)]
struct Format {
    json: bool,
    detail: Detail,
}

/// What to print of a snapshot before its summary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Detail {
    Nothing,
    /// The length of each item.
    Lengths,
    /// Every key. Streams, so only one block of the file is in memory.
    Keys,
}

pub fn run(command: SnapshotCommand) -> Result<i32, Failure> {
    let (SnapshotArguments { path, json }, detail) = match command {
        SnapshotCommand::Dump { of, state: false } => (of, Detail::Lengths),
        SnapshotCommand::Dump { of, state: true } => (of, Detail::Keys),
        SnapshotCommand::Verify(of) => (of, Detail::Nothing),
    };
    if is_standard_stream(&path) {
        output::require_reader();
    }
    let mut stdout = BufWriter::new(output::Stdout::default());
    let code = print(&path, Format { json, detail }, &mut stdout)?;
    stdout.flush()?;
    Ok(code)
}

/// Prints and verifies the snapshots of a data directory, newest first, or a single file.
fn print(path: &Path, format: Format, output: &mut impl Write) -> Result<i32, Failure> {
    if is_standard_stream(path) || path.exists() && !path.is_dir() {
        let spool = Spool::open(path)?;
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        return print_one(|| spool.reader(), &file, format, || verify_file(&spool), output);
    }
    if !path.try_exists().unwrap_or(true) {
        let text = format!("there is no file or directory {}", path.display());
        return Err(Failure::new(DIRECTORY, text));
    }
    let owner = directory::read_identity(path).map_err(failure)?;
    let mut codes = Vec::new();
    if let Some(disk) = files::open_snapshots(path)? {
        for last in snapshot::list(&disk).map_err(failure)?.snapshots {
            let verify = || Ok(snapshot::verify(&disk, last, &owner.cluster_id)?);
            let file = file_name(last);
            codes.push(print_one(|| snapshot::open(&disk, &file), &file, format, verify, output)?);
        }
    }
    if codes.is_empty() && !format.json {
        writeln!(output, "there is no snapshot")?;
    }
    Ok(codes.into_iter().max().unwrap_or(OK))
}

fn print_one<R: DiskReader>(
    open: impl Fn() -> Result<Reader<R>, SnapshotError>,
    file: &str,
    Format { json, detail }: Format,
    verify: impl FnOnce() -> Result<Summary, StateFileError>,
    output: &mut impl Write,
) -> Result<i32, Failure> {
    // If the file is damaged, `verify` reports it below.
    let reader = open().ok().filter(|_| detail != Detail::Nothing);
    let shown = match (reader, detail) {
        (Some(reader), Detail::Keys) => print_keys(reader, json, output),
        (Some(reader), _) => print_lengths(file, reader, json, output).map_err(PrintError::from),
        (None, _) => Ok(()),
    };
    let verified = match shown {
        Err(PrintError::Output(error)) => return Err(error.into()),
        Err(PrintError::State(error)) => verify().and_then(|summary| {
            Err(StateFileError::State { id: summary.header.id, source: error })
        }),
        Ok(()) => verify(),
    };
    match verified {
        Ok(summary) => {
            let (users, roster) = open().map(read_users_and_roster).unwrap_or_default();
            for record in roster.iter().filter(|_| detail == Detail::Lengths && !json) {
                writeln!(output, "{file} roster {record}")?;
            }
            print_summary(file, &summary, users, &roster, json, output)?;
            Ok(OK)
        }
        Err(error @ StateFileError::File(SnapshotError::Io { .. })) => Err(failure(error)),
        Err(error) => {
            let file = file.to_owned();
            let damaged = error.to_string();
            match json {
                true => write_json(&Damaged { file, damaged }, output)?,
                false => writeln!(output, "{damaged}")?,
            }
            Ok(DAMAGED)
        }
    }
}

/// Verifies a standalone file, whose name says nothing about its content: its checksums, and the
/// hash of its state.
fn verify_file(spool: &Spool) -> Result<Summary, StateFileError> {
    let summary = spool.reader()?.verify()?;
    super::backup::verify::verify(spool)?;
    Ok(summary)
}

fn read_users_and_roster(mut reader: Reader<impl DiskReader>) -> (Option<usize>, Vec<Record>) {
    let mut count = UserCount::default();
    let mut roster = None;
    while let Ok(Some(item)) = reader.next_item() {
        roster = roster.or_else(|| roster_in(item));
        if !count.item(item) {
            break;
        }
    }
    (count.finish(), roster.unwrap_or_default())
}

/// Why printing a snapshot's contents stopped.
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
enum PrintError {
    Output(#[from] io::Error),
    State(#[from] RestoreError),
}

fn print_lengths(
    file: &str,
    mut reader: Reader<impl DiskReader>,
    json: bool,
    output: &mut impl Write,
) -> io::Result<()> {
    let mut item = 0;
    while let Ok(Some(bytes)) = reader.next_item() {
        item += 1;
        let bytes = bytes.len();
        if json {
            write_json(&Item { file: file.to_owned(), item, bytes }, output)?;
        } else {
            writeln!(output, "{file} item={item} bytes={bytes}")?;
        }
    }
    Ok(())
}

fn print_keys(
    mut reader: Reader<impl DiskReader>,
    json: bool,
    output: &mut impl Write,
) -> Result<(), PrintError> {
    let mut number = 0;
    let mut printer = KeyPrinter::new(json);
    let mut printed = Ok(());
    while printed.is_ok()
        && let Ok(Some(item)) = reader.next_item()
    {
        number += 1;
        printed = contents(number, item, &mut |content| Ok(printer.print(content, output)?));
    }
    printer.end_collection(output)?;
    printed
}

fn print_summary(
    file: &str,
    summary: &Summary,
    users: Option<usize>,
    roster: &[Record],
    json: bool,
    output: &mut impl Write,
) -> io::Result<()> {
    if json {
        let places = roster.iter().map(|record| Place {
            server: record.server,
            state: record.state.name(),
            addresses: &record.addresses,
            pinned: record.is_pinned,
        });
        let roster = places.collect();
        return write_json(&Intact { file: file.to_owned(), summary, users, roster }, output);
    }
    let Summary { header, file_bytes, items, item_bytes, longest_item_bytes } = summary;
    let users = users.map_or(String::new(), |count| format!(" users={count}"));
    writeln!(
        output,
        "{file} covers all entries up to {}: cluster={} members={} stamp={} state={:016x} keys={} \
         items={items} item_bytes={item_bytes} longest_item_bytes={longest_item_bytes} \
         file_bytes={file_bytes}{users}, verified",
        header.id,
        header.cluster_id,
        naming::list(header.membership.iter(), ","),
        header.id.timestamp.0,
        header.state_hash,
        header.keys,
    )
}
