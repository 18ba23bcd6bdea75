//! Prints the journal for `log dump` and `log verify`: every record, and whether the server would
//! start. Read-only, so it needs no lock.

use std::fmt;
use std::io::{self, Write};
use std::path::PathBuf;

use serde::Serialize;

use super::error::JournalError;
use super::reader::{BatchRef, Report};
use super::record::{self, Record};
use super::recovery;
use super::replay::RecoveredState;
use super::segment::segment_name;
use super::writer::Options;
use crate::raft::types::{Command, EntryId, HardState, Payload, SnapshotId};
use crate::storage::disk::Disk;

/// The output format. Each record takes one line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text.
    Text,
    /// A JSON object.
    Json,
}

/// Whether a server would start from a journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
pub enum Verdict {
    /// The server would start.
    Starts {
        /// The newest snapshot, after which the log begins.
        snapshot: SnapshotId,
        /// The last entry of the log.
        last: EntryId,
        /// Term and vote.
        hard_state: HardState,
        /// Statistics, including the size of a torn tail.
        report: Report,
    },
    /// The server would refuse to start.
    Refuses {
        /// The error message.
        reason: String,
        /// The file concerned, if there is one.
        file: Option<PathBuf>,
        /// The offset of the first byte in it that cannot be trusted.
        offset_bytes: Option<u64>,
    },
}

/// One line: a record and its location.
#[derive(Serialize)]
struct Line {
    file: String,
    offset_bytes: u64,
    batch: u64,
    crc: String,
    #[serde(flatten)]
    view: RecordView,
}

#[derive(Serialize)]
#[serde(tag = "record", rename_all = "snake_case")]
enum RecordView {
    Start {
        incarnation: u64,
        run_id: String,
    },
    State {
        term: u64,
        vote: Option<u32>,
    },
    /// A no-op has no command.
    Entry {
        index: u64,
        term: u64,
        command: Option<String>,
    },
    Head {
        incarnation: u64,
        run_id: String,
        term: u64,
        vote: Option<u32>,
        last_index: u64,
        last_term: u64,
    },
    Base {
        index: u64,
        term: u64,
        stamp: u64,
    },
    Seal,
    Unreadable {
        reason: &'static str,
    },
}

/// Prints every record, and returns whether a server would start from the journal and `snapshot`.
pub fn dump<D: Disk>(
    disk: &D,
    options: &Options,
    snapshot: SnapshotId,
    render: &dyn Fn(&Command) -> String,
    format: Format,
    output: &mut dyn Write,
) -> io::Result<Verdict> {
    let mut printed = Ok(());
    let (log, report) = recovery::outline(disk, options, snapshot, &mut |batch| {
        if printed.is_ok() {
            printed = print_batch(batch, render, format, output);
        }
    });
    printed?;
    Ok(verdict(&log.state, snapshot, report))
}

fn print_batch(
    batch: &BatchRef,
    render: &dyn Fn(&Command) -> String,
    format: Format,
    output: &mut dyn Write,
) -> io::Result<()> {
    let mut print = |view| {
        let line = Line {
            file: segment_name(batch.segment),
            offset_bytes: batch.offset_bytes,
            batch: batch.header.batch,
            crc: format!("{:08x}", batch.header.crc),
            view,
        };
        match format {
            Format::Text => writeln!(output, "{line}"),
            Format::Json => {
                let text = serde_json::to_string(&line).expect("a line serializes to JSON");
                writeln!(output, "{text}")
            }
        }
    };
    if batch.payload.is_empty() {
        return print(RecordView::Seal);
    }
    for record in record::records(batch.payload) {
        print(match record {
            Ok(record) => view_of(&record, render),
            Err(reason) => RecordView::Unreadable { reason },
        })?;
    }
    Ok(())
}

fn view_of(record: &Record, render: &dyn Fn(&Command) -> String) -> RecordView {
    match record {
        Record::Start { incarnation, run_id } => {
            RecordView::Start { incarnation: *incarnation, run_id: format!("{run_id:016x}") }
        }
        Record::HardState(state) => RecordView::State {
            term: state.current_term.0,
            vote: state.voted_for.map(|server| server.0),
        },
        Record::Head { incarnation, run_id, hard_state, last } => RecordView::Head {
            incarnation: *incarnation,
            run_id: format!("{run_id:016x}"),
            term: hard_state.current_term.0,
            vote: hard_state.voted_for.map(|server| server.0),
            last_index: last.index.0,
            last_term: last.term.0,
        },
        Record::Base(SnapshotId { last, timestamp }) => {
            RecordView::Base { index: last.index.0, term: last.term.0, stamp: timestamp.0 }
        }
        Record::Entry(entry) => RecordView::Entry {
            index: entry.id.index.0,
            term: entry.id.term.0,
            command: match &entry.payload {
                Payload::Noop => None,
                Payload::Membership(members) => Some(format!("members {members}")),
                Payload::Command(command) => Some(render(command)),
            },
        },
    }
}

impl fmt::Display for Line {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Line { file, offset_bytes, batch, crc, view } = self;
        write!(formatter, "{file} {offset_bytes:>10} batch={batch} crc={crc} {view}")
    }
}

impl fmt::Display for RecordView {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordView::Start { incarnation, run_id } => {
                write!(formatter, "start incarnation={incarnation} run={run_id}")
            }
            RecordView::State { term, vote } => {
                write!(formatter, "state term=T{term} vote={}", vote_text(*vote))
            }
            RecordView::Head { incarnation, run_id, term, vote, last_index, last_term } => write!(
                formatter,
                "head incarnation={incarnation} run={run_id} term=T{term} vote={} \
                 last={last_index}@T{last_term}",
                vote_text(*vote)
            ),
            RecordView::Base { index, term, .. } => {
                write!(formatter, "base {index}@T{term}: earlier entries are discarded")
            }
            RecordView::Entry { index, term, command: Some(command) } => {
                write!(formatter, "entry {index}@T{term} {command}")
            }
            RecordView::Entry { index, term, command: None } => {
                write!(formatter, "entry {index}@T{term} noop")
            }
            RecordView::Seal => write!(formatter, "seal"),
            RecordView::Unreadable { reason } => write!(formatter, "cannot be read: {reason}"),
        }
    }
}

fn vote_text(vote: Option<u32>) -> String {
    vote.map_or("none".to_owned(), |server| format!("n{server}"))
}

fn verdict(
    state: &RecoveredState,
    snapshot: SnapshotId,
    report: Result<Report, JournalError>,
) -> Verdict {
    match report {
        Ok(report) => {
            Verdict::Starts { snapshot, last: state.last(), hard_state: state.hard_state, report }
        }
        Err(error) => {
            let reason = error.to_string();
            let (file, offset_bytes) = match error {
                JournalError::Damaged { file, offset_bytes, .. } => {
                    (Some(file), Some(offset_bytes))
                }
                JournalError::UnknownFormat { file, .. } | JournalError::Io { file, .. } => {
                    (Some(file), None)
                }
                JournalError::NoSpace { .. } | JournalError::Poisoned => (None, None),
            };
            Verdict::Refuses { reason, file, offset_bytes }
        }
    }
}
