//! A server's report, as JSON for both peers and browsers. `web/live/protocol.js` describes it.
//!
//! Events, messages and samples have sequence numbers, and a reader gets only those after its
//! [`Position`]. Servers of different versions exchange reports, so a new field needs a default.

use std::collections::VecDeque;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::store::{Selection, StoreView};
use crate::config::limits::REPORT_EVENTS_PER_RULE_MAX;
use crate::node::ext::faults::FaultState;
use crate::node::services::memory::PoolReport;
use crate::node::services::problems::Problem;
use crate::node::services::stats::measurements::Timing;

const REPORT_EVENTS_MAX: usize = 512;

const REPORT_MESSAGES_MAX: usize = 1024;

const REPORT_MESSAGE_MS_MAX: f64 = 3000.0;

/// The samples that are kept: ten minutes, at one a second.
const REPORT_SAMPLES_MAX: usize = 600;

/// What one server says about itself.
#[derive(Clone, Serialize, Deserialize)]
pub struct Report {
    pub time_ms: f64,
    pub incarnation: u64,
    /// How old `state` is.
    pub age_ms: u64,
    pub tick_ms: u64,
    /// A [`ServerState`](crate::dashboard::ServerState).
    pub state: Value,
    /// For a browser: the keys that it has selected.
    #[serde(skip_deserializing)]
    pub store: Option<StoreView>,
    /// For a peer: the keys that its viewers have selected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stores: Vec<(Selection, StoreView)>,
    pub is_teaching: bool,
    pub faults: FaultState,
    pub why: Vec<String>,
    pub problems: Vec<Problem>,
    pub events: VecDeque<ReportedEvent>,
    pub messages: VecDeque<ReportedMessage>,
    pub messages_skipped: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<VecDeque<Sample>>,
    pub timings: Vec<Timing>,
    pub pools: Vec<PoolReport>,
    /// Where the reader is after this report.
    pub position: Position,
}

/// The last sequence numbers that a reader has seen of one process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub run: u32,
    pub event: u64,
    /// Messages that were received and not recorded have numbers too.
    pub message: u64,
    pub sample: u64,
}

/// A [`Narration`](crate::dashboard::Narration), and when it happened.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReportedEvent {
    pub sequence: u64,
    pub time_ms: f64,
    pub server: Option<u32>,
    pub topic: String,
    pub text: String,
    pub tag: Option<String>,
    pub section: Option<String>,
}

/// A [`MessageSummary`](crate::dashboard::MessageSummary), and how the message has fared.
#[derive(Clone, Serialize, Deserialize)]
pub struct ReportedMessage {
    pub sequence: u64,
    pub time_ms: f64,
    pub from: u32,
    pub arrives_in_ms: u64,
    pub is_lost: bool,
    pub kind: String,
    pub term: Option<u64>,
    pub entries: usize,
    pub is_refusal: bool,
    pub text: String,
}

/// The measurements of one second. `web/panels/charts-sample.js` describes the fields.
#[derive(Clone, Serialize, Deserialize)]
pub struct Sample {
    pub sequence: u64,
    pub time_ms: u64,
    pub reads_per_s: u64,
    pub writes_per_s: u64,
    pub request_p50_us: Option<u64>,
    pub request_p99_us: Option<u64>,
    pub commit_p50_us: Option<u64>,
    pub commit_p99_us: Option<u64>,
    pub fsync_p50_us: Option<u64>,
    pub fsync_p99_us: Option<u64>,
    pub replication_lag: Option<u64>,
    pub apply_lag: Option<u64>,
    pub store_bytes: Option<u64>,
    pub store_limit_bytes: Option<u64>,
    pub process_bytes: Option<u64>,
    pub disk_bytes: u64,
    pub disk_limit_bytes: Option<u64>,
}

impl Position {
    /// This position if it is in the process `run`, and otherwise the start of that process.
    pub fn within(self, run: u32) -> Position {
        if self.run == run { self } else { Position { run, ..Position::default() } }
    }
}

impl Report {
    /// Sets `position` and `messages_skipped` for a reader at `after`. The lists must hold just
    /// what is new to that reader, and `position.message` the number of messages received.
    pub fn advance(&mut self, after: Position) {
        let missed = self.position.message.saturating_sub(after.message);
        let is_new_reader = after.run != self.position.run;
        self.messages_skipped =
            if is_new_reader { 0 } else { missed.saturating_sub(self.messages.len() as u64) };
        let after = after.within(self.position.run);
        let last_sample = self.samples.as_ref().and_then(VecDeque::back);
        self.position = Position {
            run: after.run,
            event: self.events.back().map_or(after.event, |it| it.sequence),
            message: self.position.message.max(after.message),
            sample: last_sample.map_or(after.sample, |it| it.sequence),
        };
    }
}

/// Copies the items whose sequence number is above `after`.
pub fn newer<T: Clone>(items: &VecDeque<T>, after: u64, sequence: fn(&T) -> u64) -> VecDeque<T> {
    items.range(items.partition_point(|item| sequence(item) <= after)..).cloned().collect()
}

/// Appends an event. At a limit it displaces the oldest one of its own rule, if it can.
pub fn push_event(events: &mut VecDeque<ReportedEvent>, event: ReportedEvent) {
    let is_alike = |other: &ReportedEvent| {
        (&other.topic, &other.tag, &other.section) == (&event.topic, &event.tag, &event.section)
    };
    if events.iter().filter(|it| is_alike(it)).count() >= REPORT_EVENTS_PER_RULE_MAX {
        events.remove(events.iter().position(is_alike).unwrap_or(0));
    } else if events.len() >= REPORT_EVENTS_MAX {
        events.pop_front();
    }
    events.push_back(event);
}

/// Drops the messages that are too old or too many.
pub fn trim_messages(messages: &mut VecDeque<ReportedMessage>, now_ms: f64) {
    messages.drain(..messages.len().saturating_sub(REPORT_MESSAGES_MAX));
    while messages.pop_front_if(|it| now_ms - it.time_ms > REPORT_MESSAGE_MS_MAX).is_some() {}
}

/// Appends a sample, and drops the oldest one at the limit.
pub fn push_sample(samples: &mut VecDeque<Sample>, sample: Sample) {
    if samples.len() >= REPORT_SAMPLES_MAX {
        samples.pop_front();
    }
    samples.push_back(sample);
}

/// The Unix time. Its microseconds order the events of servers that share a host.
pub fn unix_time_ms() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as f64 / 1000.0
}
