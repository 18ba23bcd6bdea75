//! The report of a run, as a table or as one JSON object:
//!
//! ```text
//! {
//!   "protocol": "resp", "to": "leader", "clients": 64, "pipeline": 1, "reads_percent": 0,
//!   "workload": "set", "rate": null,
//!   "keys": 100000, "value_bytes": 256,      the options
//!   "machine": "2 cores …",                  the load generator's host
//!   "seconds": 10.0,                         length of the measurement
//!   "interrupted": false,                    whether a signal ended it early
//!   "requests": 317430,                      completed, successfully or not
//!   "done": 317430,                          successful
//!   "throughput": 31743.0,                   successful requests per second
//!   "latency_ms": { "count": 317430, "mean": 2.0, "p50": 1.9, "p90": 2.6, "p99": 4.4,
//!                   "p99_9": 7.1, "max": 9.0 },
//!   "writes": { … }, "reads": null,          the same for each kind, null if there was none
//!   "reads_absent": 0,                       reads that found no such key
//!   "errors": { "refused": 0, "unknown": 0, "lost": 0, "wrong": 0, "nonsense": 0 },
//!   "unfinished": 64,                        in flight at the end: possibly executed, not counted
//!   "unsent": 0,                             with a rate: overdue at the end, and never sent
//!   "connections": { "cut": 0, "not_made": 0 },
//!   "examples": { "refused": "…" },          the first message of each kind of failure
//!   "outage": {                              only with --outage
//!     "longest": { "start_s": 3.1, "start_unix_ms": 1790000003100, "length_ms": 15.2 },
//!     "threshold_ms": 50.0,
//!     "gaps": [ … ],                         gaps that reach the threshold, in order
//!     "gaps_unlisted": 0                     further such gaps, only counted
//!   }
//! }
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU64;
use std::time::UNIX_EPOCH;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::gaps::Gap;
use super::options::{BenchOptions, Commands, To};
use super::stats::{FailedConnections, FailedRequests, Stats};
use super::wire::Protocol;
use crate::config::times;

/// The result of a run. `Display` prints the table.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    protocol: Protocol,
    to: To,
    clients: usize,
    pipeline: usize,
    reads_percent: u64,
    workload: Commands,
    rate: Option<NonZeroU64>,
    keys: u64,
    value_bytes: usize,
    machine: String,
    seconds: f64,
    interrupted: bool,
    requests: u64,
    done: u64,
    throughput: f64,
    latency_ms: Latencies,
    writes: Option<Latencies>,
    reads: Option<Latencies>,
    reads_absent: u64,
    errors: FailedRequests,
    unfinished: u64,
    unsent: u64,
    connections: FailedConnections,
    examples: BTreeMap<&'static str, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outage: Option<Outage>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct Latencies {
    count: u64,
    mean: f64,
    p50: f64,
    p90: f64,
    p99: f64,
    p99_9: f64,
    max: f64,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct GapReport {
    start_s: f64,
    start_unix_ms: u64,
    length_ms: f64,
}

#[derive(Clone, Debug, Serialize)]
struct Outage {
    longest: GapReport,
    threshold_ms: f64,
    gaps: Vec<GapReport>,
    gaps_unlisted: u64,
}

impl Report {
    pub(super) fn new(options: &BenchOptions, stats: &Stats, interrupted: bool) -> Report {
        let BenchOptions {
            protocol, to, clients, pipeline, reads_percent, keys, value_bytes, ..
        } = *options;
        let mut all = stats.writes.clone();
        all.add(&stats.reads).expect("both histograms have the same bounds");
        let seconds = stats.elapsed.as_secs_f64();
        let failures = &stats.failures;
        let kind =
            |latencies: &Histogram<u64>| (!latencies.is_empty()).then(|| Latencies::of(latencies));
        Report {
            protocol,
            to,
            clients,
            pipeline,
            reads_percent,
            workload: options.commands,
            rate: options.rate,
            keys,
            value_bytes,
            machine: machine(),
            seconds,
            interrupted,
            requests: stats.completed(),
            done: stats.succeeded(),
            throughput: stats.succeeded() as f64 / seconds,
            latency_ms: Latencies::of(&all),
            writes: kind(&stats.writes),
            reads: kind(&stats.reads),
            reads_absent: stats.reads_absent,
            errors: failures.requests,
            unfinished: stats.unfinished,
            unsent: stats.unsent,
            connections: failures.connections,
            examples: failures.examples.clone(),
            outage: options.outage.then(|| Outage::of(options, stats)),
        }
    }

    /// The number of invalid replies, which no correct store could have sent.
    pub fn nonsense(&self) -> u64 {
        self.errors.nonsense
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("a report serializes to JSON")
    }
}

impl Outage {
    fn of(options: &BenchOptions, stats: &Stats) -> Outage {
        let report = |gap: &Gap| {
            let since_epoch = (stats.started_wall + gap.start).duration_since(UNIX_EPOCH);
            GapReport {
                start_s: gap.start.as_secs_f64(),
                start_unix_ms: since_epoch.unwrap_or_default().as_millis() as u64,
                length_ms: gap.length.as_secs_f64() * 1e3,
            }
        };

        Outage {
            longest: report(&stats.gaps.longest),
            threshold_ms: options.gap.as_secs_f64() * 1e3,
            gaps: stats.gaps.kept.iter().map(report).collect(),
            gaps_unlisted: stats.gaps.overflow,
        }
    }
}

/// For example `312.4 ms from 03:12:44.120Z, second 3.402`. The time is UTC, as in a server's log.
impl fmt::Display for GapReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GapReport { start_s, start_unix_ms, length_ms } = self;
        let start = times::format_unix_ms(*start_unix_ms);
        let (_date, time) = start.split_once('T').unwrap_or_default();
        write!(f, "{length_ms:.1} ms from {time}, second {start_s:.3}")
    }
}

impl fmt::Display for Outage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Outage { longest, threshold_ms, gaps, gaps_unlisted } = self;
        let count = gaps.len() as u64 + gaps_unlisted;
        write!(f, "outage     no write succeeded for {longest}")?;
        write!(f, "\n           gaps of {threshold_ms} ms or more: {count}")?;
        if count <= 1 {
            return Ok(()); // a single gap is the longest, shown above
        }
        for gap in gaps {
            write!(f, "\n             {gap}")?;
        }
        if *gaps_unlisted > 0 {
            write!(f, "\n             and {gaps_unlisted} more")?;
        }
        Ok(())
    }
}

impl Latencies {
    fn of(nanos: &Histogram<u64>) -> Latencies {
        let ms = |nanos: u64| nanos as f64 / 1e6;
        let percentile = |percent| ms(nanos.value_at_percentile(percent));
        Latencies {
            count: nanos.len(),
            mean: nanos.mean() / 1e6,
            p50: percentile(50.0),
            p90: percentile(90.0),
            p99: percentile(99.0),
            p99_9: percentile(99.9),
            max: ms(nanos.max()),
        }
    }

    fn row(&self, name: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Latencies { count, mean, p50, p90, p99, p99_9, max } = self;
        writeln!(
            f,
            "{name:10} {count:>10} {mean:>9.3} {p50:>9.3} {p90:>9.3} {p99:>9.3} {p99_9:>9.3} \
             {max:>9.3}"
        )
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Report { clients, pipeline, reads_percent, keys, value_bytes, .. } = self;
        let to = match self.to {
            To::Leader => "the leader",
            To::Spread => "all servers",
        };
        let protocol = if self.protocol == Protocol::Resp { "RESP" } else { "lines" };
        writeln!(
            f,
            "load       {clients} clients, {pipeline} in flight each, {reads_percent} % reads, \
             {keys} keys, {value_bytes}-byte values, {protocol}, to {to}"
        )?;
        match self.workload {
            Commands::Set => {}
            Commands::Queue => writeln!(f, "workload   queue: RPUSH and LPOP; LINDEX")?,
            Commands::Hash => writeln!(f, "workload   hash: HSET; HGET")?,
            Commands::Script => writeln!(f, "workload   script: EVALSHA")?,
        }
        if let Some(rate) = self.rate {
            writeln!(
                f,
                "open loop  {rate} requests/s are due, and latency counts from then; {} were \
                 overdue at the end",
                self.unsent
            )?;
        }
        writeln!(f, "machine    {}", self.machine)?;
        writeln!(
            f,
            "throughput {:.0} requests/s: {} in {:.2} s{}",
            self.throughput,
            self.done,
            self.seconds,
            if self.interrupted { ", then stopped" } else { "" }
        )?;
        write!(f, "latency ms {:>10}", "count")?;
        for heading in ["mean", "p50", "p90", "p99", "p99.9", "max"] {
            write!(f, " {heading:>9}")?;
        }
        writeln!(f)?;
        for (name, latencies) in [("  writes", self.writes), ("  reads", self.reads)] {
            if let Some(latencies) = latencies {
                latencies.row(name, f)?;
            }
        }
        if self.reads_absent > 0 {
            writeln!(f, "           {} reads found no such key", self.reads_absent)?;
        }
        let FailedRequests { refused, unknown, lost, wrong, nonsense } = self.errors;
        let FailedConnections { cut, not_made } = self.connections;
        write!(
            f,
            "errors     refused {refused}, wrong {wrong}: not executed; unknown {unknown}, lost \
             {lost}, unfinished {}: possibly executed\n           nonsense {nonsense}; connections \
             cut {cut}, not made {not_made}",
            self.unfinished
        )?;
        for (kind, text) in &self.examples {
            write!(f, "\n           first {kind}: {text}")?;
        }
        match &self.outage {
            Some(outage) => write!(f, "\n{outage}"),
            None => Ok(()),
        }
    }
}

/// A one-line description of the machine that generates the load. Without `/proc`, it falls back to
/// the architecture and the name of the system.
fn machine() -> String {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let read = |file| std::fs::read_to_string(file).unwrap_or_default();
    let cpus = read("/proc/cpuinfo");
    let model = cpus.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let model = model.map_or(std::env::consts::ARCH, |(_, model)| model);
    let release = read("/proc/sys/kernel/osrelease");
    format!("{cores} cores, {model}, {} {}", std::env::consts::OS, release.trim())
        .trim_end()
        .to_owned()
}
