//! The progress of a migration, on standard error, and its result.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::source::Batch;
use super::spooled::List;
use crate::cli::exit::{self, Failure};
use crate::cli::output;

const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// One pass.
pub struct Progress {
    verb: &'static str,
    keys_by_database: BTreeMap<u64, usize>,
    shown_at: Instant,
}

impl Progress {
    pub fn start(verb: &'static str) -> Progress {
        Progress { verb, keys_by_database: BTreeMap::new(), shown_at: Instant::now() }
    }

    pub fn advance(&mut self, batch: &Batch<'_>) {
        let database = batch.database;
        let expected = batch.keys_expected;
        let verb = self.verb;
        let keys = self.keys_by_database.entry(database).or_default();
        *keys += batch.keys.len();
        if self.shown_at.elapsed() >= PROGRESS_EVERY {
            self.shown_at = Instant::now();
            let total = if expected > 0 { format!(" of about {expected}") } else { String::new() };
            output::note(&format!("database {database}: {verb}, {keys}{total} keys"));
        }
    }

    pub fn finish(self) {
        for (database, keys) in self.keys_by_database {
            output::note(&format!("database {database}: {}, {keys} keys, done", self.verb));
        }
    }
}

/// Something that keeps the target from counting as equal to the source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remark {
    pub database: Option<u64>,
    /// With bytes other than printable ASCII escaped.
    key: Option<String>,
    reason: String,
}

/// The remarks about a whole source or database come before those about single keys.
impl Ord for Remark {
    fn cmp(&self, other: &Remark) -> Ordering {
        let [own, other] =
            [self, other].map(|it| (it.key.is_some(), it.database, &it.key, &it.reason));
        own.cmp(&other)
    }
}

impl PartialOrd for Remark {
    fn partial_cmp(&self, other: &Remark) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Remark {
    pub fn new(reason: &str) -> Remark {
        // It may be a server's text.
        Remark { database: None, key: None, reason: reason.replace(char::is_control, "?") }
    }

    pub fn on_database(database: u64, reason: &str) -> Remark {
        Remark { database: Some(database), ..Remark::new(reason) }
    }

    pub fn on_key(database: u64, key: &[u8], reason: &str) -> Remark {
        let key = Some(key.escape_ascii().to_string());
        Remark { key, ..Remark::on_database(database, reason) }
    }

    fn line(&self, title: &str) -> String {
        let database = self.database.map_or(String::new(), |it| format!("database {it}: "));
        let key = self.key.as_ref().map_or(String::new(), |key| format!("\"{key}\": "));
        format!("{title}: {database}{key}{}", self.reason)
    }
}

#[derive(Default, Serialize)]
pub struct Report {
    /// The keys that are equal on both sides.
    keys: u64,
    /// The same, by type.
    types: BTreeMap<&'static str, u64>,
    /// What the source holds and the target does not.
    pub not_copied: List<Remark>,
    /// The keys that only the target has.
    pub extra: List<Remark>,
    pub not_checked: List<Remark>,
    /// The keys that `--delete` has removed.
    pub deleted: u64,
    /// The keys of a file or a backup whose deadlines have passed.
    pub expired: u64,
    /// The function libraries that are equal on both sides.
    pub libraries: u64,
}

#[derive(Serialize)]
struct Json<'a> {
    #[serde(flatten)]
    report: &'a Report,
    verified: bool,
}

impl Report {
    pub fn count(&mut self, kind: &'static str, keys: u64) {
        self.keys += keys;
        *self.types.entry(kind).or_default() += keys;
    }

    fn remarks(&self) -> [(&'static str, &List<Remark>); 3] {
        [
            ("not copied", &self.not_copied),
            ("extra", &self.extra),
            ("not checked", &self.not_checked),
        ]
    }

    fn is_verified(&self) -> bool {
        self.remarks().iter().all(|(_, remarks)| remarks.len() == 0)
    }

    /// Returns the exit code.
    pub fn print(&self, json: bool) -> Result<i32, Failure> {
        self.write(json, output::Stdout::default())?;
        Ok(self.exit_code())
    }

    pub fn exit_code(&self) -> i32 {
        if self.is_verified() { exit::OK } else { exit::FALSE }
    }

    pub fn write(&self, json: bool, output: impl Write) -> Result<(), Failure> {
        let mut output = BufWriter::new(output);
        if json {
            let json = Json { report: self, verified: self.is_verified() };
            serde_json::to_writer(&mut output, &json).map_err(io::Error::from)?;
        } else {
            for (title, remarks) in self.remarks() {
                for chunk in remarks.chunks() {
                    chunk?.iter().try_for_each(|it| writeln!(output, "{}", it.line(title)))?;
                }
            }
            write!(output, "{}", self.summary())?;
        }
        writeln!(output)?;
        Ok(output.flush()?)
    }

    fn summary(&self) -> String {
        let types: String =
            self.types.iter().map(|(it, count)| format!(", {count} {it}")).collect();
        let keys = self.keys;
        let listed = self.not_copied.len();
        let mut summary = format!("{keys} keys copied and verified{types}; {listed} not copied");
        let others = [
            (self.extra.len(), "extra"),
            (self.not_checked.len(), "not checked"),
            (self.libraries, "libraries copied"),
            (self.deleted, "deleted"),
            (self.expired, "already expired"),
        ];
        for (count, what) in others.into_iter().filter(|(count, _)| *count > 0) {
            summary += &format!("; {count} {what}");
        }
        if self.extra.len() + self.not_checked.len() > 0 {
            summary += "; the copy as a whole is NOT verified";
        }
        summary
    }
}
