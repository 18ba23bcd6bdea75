//! Keys that are stored instead of served: an RDB file, JSON lines, or a backup.
//!
//! | file | content |
//! |---|---|
//! | `source` | a file as the source of a migration |
//! | `reader` | the keys of a file in either format |
//! | `objects`, `json` | JSON text, and the format of one key in it |
//! | `append_only` | when Redis' append-only data can be imported |
//! | `auxiliary` | which auxiliary fields of an RDB file hold data |

mod append_only;
mod auxiliary;
mod json;
mod objects;
mod reader;
mod source;

use std::io::{self, BufWriter, Write};

use crate::kv::rdb::{self, Dialect, Item, Record, Value};
use crate::kv::{library_name, needs_valkey};
use clap::ValueEnum;

use super::contents::Contents;
use super::report::{Remark, Report};
use super::scope::Scope;
use crate::cli::backup::spool::Spool;
use crate::cli::backup::verify::Records;
use crate::cli::exit::{DAMAGED, Failure, failure};
use crate::cli::output;
use reader::Reader;
pub use source::FileSource;

#[derive(Clone, Copy, PartialEq, ValueEnum)]
pub enum Format {
    /// What Redis loads as dump.rdb
    Rdb,
    /// What Valkey loads as dump.rdb; the same as rdb, unless hash fields expire
    Valkey,
    /// One JSON object for each key, each on a line
    Json,
}

/// The keys of a backup, and then its libraries. It is verified when the last key has been read.
fn items(backup: &Spool) -> Result<impl Iterator<Item = Result<Item, Failure>>, Failure> {
    let mut records = Records::of(backup).map_err(failure)?;
    Ok(std::iter::from_fn(move || match records.next_record() {
        Ok(None) => records.libraries.next().map(Item::Library).map(Ok),
        result => result.map(|it| it.map(Item::Record)).map_err(failure).transpose(),
    }))
}

/// Writes the keys within the scope, then reads them back and compares them.
pub fn write(
    backup: &Spool,
    scope: &Scope,
    format: Format,
    file: &Spool,
) -> Result<Report, Failure> {
    let is_wanted = |item: &Result<Item, Failure>| match item {
        Ok(Item::Record(it)) => scope.contains(it.database, &it.key),
        Ok(_) => !scope.has_pattern(),
        Err(_) => true,
    };
    file.clear()?;
    let mut report = Report::default();
    encode(items(backup)?.filter(is_wanted), format, file, &mut report)?;
    let mut reader = Reader::new(file, format)?;
    let mut records = items(backup)?.filter(is_wanted);
    loop {
        let (written, read) = match (records.next().transpose()?, reader.next_item()?) {
            (None, None) => return Ok(report),
            (None, Some(_)) => return Err(differs(file, "it has more keys")),
            (Some(Item::Record(written)), read) => (written, read),
            (library, read) if library == read => {
                report.libraries += 1;
                continue;
            }
            _ => return Err(differs(file, "a library differs")),
        };
        let database = written.database;
        let key = written.key.clone();
        let kind = written.value.type_name();
        if let Some(what) = difference(written, read) {
            let key = key.escape_ascii();
            return Err(differs(file, &format!("database {database}: \"{key}\" differs ({what})")));
        }
        report.count(kind, 1);
    }
}

fn differs(file: &Spool, how: &str) -> Failure {
    let name = file.name().display();
    Failure::new(DAMAGED, format!("{name} does not hold what was written to it: {how}"))
}

fn encode(
    mut records: impl Iterator<Item = Result<Item, Failure>>,
    format: Format,
    file: &Spool,
    report: &mut Report,
) -> Result<(), Failure> {
    let failed = |error: io::Error| file.failed("writing", error);
    let mut output = BufWriter::with_capacity(reader::BUFFER_BYTES, file.cursor());
    if format == Format::Json {
        records.try_for_each(|item| match item? {
            Item::Record(record) => json::write(record, &mut output).map_err(failed),
            Item::Library(code) => json::write_library(code, &mut output).map_err(failed),
            _ => unreachable!("a backup has only keys and libraries"),
        })?;
        return output.flush().map_err(failed);
    }
    let dialect = if format == Format::Valkey { Dialect::Valkey } else { Dialect::Redis };
    let mut writer = rdb::Writer::new(output, dialect).map_err(failed)?;
    for record in records {
        let mut record = match record? {
            Item::Record(record) => record,
            Item::Library(code) => {
                if dialect == Dialect::Redis && needs_valkey(&code) {
                    report.not_checked.push(&refused_by_redis(&code))?;
                }
                writer.write_library(&code).map_err(failed)?;
                continue;
            }
            _ => unreachable!("a backup has only keys and libraries"),
        };
        drop_activity(&mut record.value);
        if record.value.suits_only_older_servers() {
            let reason = "Redis 8.8 and Valkey 9.1 misread the length of a string in this stream, \
                          in this RDB version; export to such a server directly";
            report.not_checked.push(&Remark::on_key(record.database, &record.key, reason))?;
        }
        writer.write(&record).map_err(failed)?;
    }
    if writer.has_field_deadlines() {
        output::warn(match dialect {
            Dialect::Redis => {
                "the file needs Redis 7.4 or later, because hash fields expire; for Valkey, add \
                 --format valkey"
            }
            Dialect::Valkey => "the file needs Valkey 9 or later, because hash fields expire",
        });
    } else if !writer.suits_redis_6() {
        output::warn(
            "the file needs Redis 7.0 or later, because it holds the counters of a stream or a \
             function library; export to Redis 6.2 directly, with --to redis://HOST:PORT",
        );
    }
    writer.finish().map(drop).map_err(failed)
}

fn refused_by_redis(library: &[u8]) -> Remark {
    let name = library_name(library).unwrap_or_default();
    Remark::new(&format!(
        "Redis refuses the whole file, because the library {} calls `server` instead of `redis`. \
         Change that, or leave the libraries out with --match '*'. For Valkey, add --format valkey",
        name.escape_ascii()
    ))
}

/// No migration copies the time at which a consumer last received an entry. In an RDB file it would
/// need version 11, and Redis 7.0 does not start from such a file.
fn drop_activity(value: &mut Value) {
    let Value::Stream(stream) = value else { return };
    for consumer in stream.groups.iter_mut().flat_map(|group| &mut group.consumers) {
        consumer.active_ms = Some(consumer.seen_ms);
    }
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
