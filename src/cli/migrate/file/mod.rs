//! Keys that are stored instead of served: an RDB file, JSON lines, or a backup.
//!
//! | file | content |
//! |---|---|
//! | `source` | a file as the source of a migration |
//! | `reader` | the keys of a file in either format |
//! | `json` | the format of one JSON line |

mod json;
mod reader;
mod source;

use std::io::{self, BufWriter, Write};

use crate::kv::StateMachine;
use crate::kv::rdb::{self, Item, Record};
use crate::storage::state_file;
use clap::ValueEnum;

use super::contents::Contents;
use super::report::Report;
use super::scope::Scope;
use crate::cli::backup::spool::Spool;
use crate::cli::exit::{DAMAGED, Failure, failure};
use crate::cli::output;
use reader::Reader;
pub use source::FileSource;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Format {
    /// What Redis loads as dump.rdb
    Rdb,
    /// One JSON object for each key, each on a line
    #[value(alias = "jsonl")]
    Json,
}

/// Loads and verifies a backup.
pub fn read_state(backup: &Spool) -> Result<StateMachine, Failure> {
    state_file::build(backup.reader().map_err(failure)?).map_err(failure)
}

/// Writes the keys within the scope, then reads them back and compares them.
pub fn write(
    state: &StateMachine,
    scope: &Scope,
    format: Format,
    file: &Spool,
) -> Result<Report, Failure> {
    let records = || state.records().filter(|it| scope.contains(it.database, &it.key));
    file.clear()?;
    encode(records(), format, file).map_err(|error| file.failed("writing", error))?;
    let (mut reader, mut report) = (Reader::new(file, format)?, Report::default());
    let mut records = records();
    loop {
        let (written, read) = match (records.next(), reader.next_item()?) {
            (None, None) => return Ok(report),
            (None, Some(_)) => return Err(differs(file, "it has more keys")),
            (Some(written), read) => (written, read),
        };
        let (database, key, kind) =
            (written.database, written.key.clone(), written.value.type_name());
        if let Some(what) = difference(written, read) {
            let key = key.escape_ascii();
            return Err(differs(file, &format!("database {database}: \"{key}\" differs ({what})")));
        }
        report.count(kind);
    }
}

fn differs(file: &Spool, how: &str) -> Failure {
    let name = file.name().display();
    Failure::new(DAMAGED, format!("{name} does not hold what was written to it: {how}"))
}

fn encode(
    mut records: impl Iterator<Item = Record>,
    format: Format,
    file: &Spool,
) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(reader::BUFFER_BYTES, file.cursor());
    if format == Format::Json {
        records.try_for_each(|record| json::write(record, &mut output))?;
        return output.flush();
    }
    let mut writer = rdb::Writer::new(output)?;
    for record in records {
        if record.value.suits_only_older_servers() {
            output::note(&format!(
                "warning: database {}: the stream \"{}\" has a string whose length Redis 8.8 and \
                 Valkey 9.1 misread in this RDB version; export to such a server directly",
                record.database,
                record.key.escape_ascii()
            ));
        }
        writer.write(&record)?;
    }
    writer.finish().map(drop)
}

fn difference(written: Record, read: Option<Item>) -> Option<&'static str> {
    let contents = |it: Record| Contents::new(it.value, it.expires_at_ms);
    match read {
        Some(Item::Record(read))
            if (read.database, &read.key) == (written.database, &written.key) =>
        {
            contents(written).difference(&contents(read))
        }
        _ => Some("missing"),
    }
}
