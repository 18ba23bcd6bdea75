//! The progress of an import, on standard error, and its result.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::Serialize;

use crate::cli::exit::{self, Failure};
use crate::cli::output;

const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// One pass over one database.
pub struct Progress {
    title: String,
    keys_expected: u64,
    keys: usize,
    shown_at: Instant,
}

impl Progress {
    pub fn start(database: u64, verb: &str, keys_expected: u64) -> Progress {
        let title = format!("database {database}: {verb}");
        Progress { title, keys_expected, keys: 0, shown_at: Instant::now() }
    }

    pub fn advance(&mut self, keys: usize) {
        self.keys = keys;
        if self.shown_at.elapsed() >= PROGRESS_EVERY {
            self.shown_at = Instant::now();
            output::note(&format!("{}, {keys} of about {} keys", self.title, self.keys_expected));
        }
    }

    pub fn finish(self) {
        output::note(&format!("{}, {} keys, done", self.title, self.keys));
    }
}

#[derive(Default, Serialize)]
pub struct Report {
    /// The keys that are equal on both sides.
    keys: u64,
    /// The same, by type.
    types: BTreeMap<&'static str, u64>,
    not_copied: Vec<Omission>,
}

#[derive(Serialize)]
struct Omission {
    database: Option<u64>,
    /// With bytes other than printable ASCII escaped.
    key: Option<String>,
    reason: String,
}

impl Report {
    pub fn count(&mut self, kind: &'static str) {
        self.keys += 1;
        *self.types.entry(kind).or_default() += 1;
    }

    pub fn omit(&mut self, database: Option<u64>, key: Option<&[u8]>, reason: &str) {
        let key = key.map(|key| key.escape_ascii().to_string());
        // It may be a server's text.
        let reason = reason.replace(char::is_control, "?");
        self.not_copied.push(Omission { database, key, reason });
    }

    /// Returns the exit code.
    pub fn print(self, json: bool) -> Result<i32, Failure> {
        let code = if self.not_copied.is_empty() { exit::OK } else { exit::FALSE };
        if json {
            output::write_json(&self, &mut output::Stdout::default())?;
            return Ok(code);
        }
        let describe = |Omission { database, key, reason }: &Omission| {
            let database = database.map_or(String::new(), |it| format!("database {it}: "));
            let key = key.as_ref().map_or(String::new(), |key| format!("\"{key}\": "));
            format!("not copied: {database}{key}{reason}")
        };
        let mut lines: Vec<String> = self.not_copied.iter().map(describe).collect();
        let types: String =
            self.types.iter().map(|(it, count)| format!(", {count} {it}")).collect();
        let (keys, listed) = (self.keys, self.not_copied.len());
        lines.push(format!("{keys} keys copied and verified{types}; {listed} not copied"));
        output::print_lines(&lines)?;
        Ok(code)
    }
}
