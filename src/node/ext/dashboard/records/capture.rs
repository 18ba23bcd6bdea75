//! The latest copy of the Raft state, with the contents of the last entries.
//!
//! Under the server mutex the entries are only cloned, which copies no long command. They are put
//! into words outside it, and each only once.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use serde_json::Value;

use super::tail::{self, Item};
use crate::dashboard::{EntrySummary, ServerState};
use crate::kv::request::encoding;
use crate::locks::Mutex;
use crate::raft::types::{Entry, EntryId};
use crate::server::Server;

/// The characters of one entry's contents.
const REPORT_ENTRY_CHARS_MAX: usize = 160;

/// A larger entry is shown only by its size. It is above the default size of a value.
const REPORT_ENTRY_BYTES_MAX: usize = 2 * 1024 * 1024;

/// A report stops decoding new entries after this many bytes. The next report continues.
const REPORT_DECODED_BYTES_MAX: usize = 256 * 1024;

/// What is copied under the server mutex.
pub struct Capture {
    at: Instant,
    state: ServerState,
    entries: Vec<Item>,
}

/// A capture, ready to be reported.
pub struct Described {
    pub at: Instant,
    pub state: Value,
    pub why: Vec<String>,
}

#[derive(Default)]
pub struct Captures {
    latest: Mutex<Option<Arc<Described>>>,
    /// The entries of the latest capture that have been decoded.
    summaries: Mutex<HashMap<EntryId, EntrySummary>>,
}

impl Capture {
    pub fn of(server: &Server) -> Capture {
        let entries = tail::newest_first(server.raft().log());
        Capture { at: Instant::now(), state: ServerState::of(server.raft()), entries }
    }
}

impl Captures {
    pub fn latest(&self) -> Option<Arc<Described>> {
        self.latest.lock().clone()
    }

    /// Makes this the latest capture, unless another thread has stored a later one.
    pub fn store(&self, Capture { at, mut state, entries }: Capture, why: Vec<String>) {
        state.entries = self.summarize(&entries);
        let state = serde_json::to_value(state).expect("a state serializes to JSON");
        let mut latest = self.latest.lock();
        if latest.as_ref().is_none_or(|it| it.at <= at) {
            *latest = Some(Arc::new(Described { at, state, why }));
        }
    }

    /// Decodes the newest entries first.
    fn summarize(&self, entries: &[Item]) -> Vec<EntrySummary> {
        let mut known = self.summaries.lock();
        let mut earlier = std::mem::take(&mut *known);
        let mut decoded_bytes = 0;
        let mut summarize = |entry: &Entry| {
            let may_decode =
                decoded_bytes < REPORT_DECODED_BYTES_MAX && entry.bytes() <= REPORT_ENTRY_BYTES_MAX;
            let summary = match earlier.remove(&entry.id) {
                Some(summary) => summary,
                None if may_decode => {
                    decoded_bytes += entry.bytes();
                    EntrySummary::of(entry, &describe)
                }
                None => return EntrySummary::of(entry, &describe_size),
            };
            known.insert(entry.id, summary.clone());
            summary
        };
        let mut summaries = Vec::from_iter(entries.iter().map(|item| match item {
            Item::Entry(entry) => summarize(entry),
            Item::TimeRun { first, last, name } => EntrySummary::of_time_run(*first, *last, name),
        }));
        summaries.reverse();
        summaries
    }
}

/// The words of LOG, which show no password and no hash of one.
fn describe(command: &[u8]) -> String {
    let text = match encoding::decode_control(command) {
        Some(control) => format!("({control})"),
        None => encoding::describe(command).unwrap_or_else(|error| format!("({error})")),
    };
    match text.char_indices().nth(REPORT_ENTRY_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn describe_size(command: &[u8]) -> String {
    format!("(a command of {} bytes)", command.len())
}
