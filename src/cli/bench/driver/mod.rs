//! The event loop that drives all clients. It polls their sockets, and sweeps over them every few
//! milliseconds to handle reconnects, timeouts and leader changes.

mod connections;
mod open_loop;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mio::{Events, Poll};

use super::client::{Client, Shared, State};
use super::error::{BenchError, STALL_TIMEOUT};
use super::gaps::Gap;
use super::options::{BenchOptions, Until};
use super::schedule::Schedule;
use super::stats::Stats;
use super::targets::{Leadership, Targets};
use super::workload::Workload;
use crate::cli::client::AUTH_TIMEOUT;

const SWEEP_INTERVAL: Duration = Duration::from_millis(5);

const POLL_TIMEOUT: Duration = Duration::from_millis(5);

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// If no further client has connected for this long, the phase starts without the missing ones. It
/// is long enough for a client to give up on one server and to reach the next.
const PREPARE_TIMEOUT: Duration = AUTH_TIMEOUT.saturating_add(Duration::from_secs(2));

const READ_BYTES_MAX: usize = 256 * 1024;

const EVENTS_MAX: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Writes every key once, in order.
    Fill,
    /// The warm-up, and then the measurement.
    Measure,
}

/// A progress report, issued once a second.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub filling: bool,
    /// Whether the warm-up is over.
    pub measuring: bool,
    /// Time since the phase, or its measurement, started.
    pub elapsed: Duration,
    /// Successful requests per second since the last report.
    pub per_second: f64,
    /// Requests that failed so far.
    pub failed: u64,
    pub connected: usize,
    /// The longest write outage since the last report, if one reached `gap`.
    pub gap: Option<Gap>,
    /// The length of the current write outage, if it has reached `gap`.
    pub silent: Option<Duration>,
}

/// Runs one phase.
pub struct Driver<'a> {
    phase: Phase,
    targets: &'a Targets,
    options: &'a BenchOptions,
    stop: &'a AtomicBool,
    clients: Vec<Client>,
    shared: Shared,
    /// For reads from any socket.
    buffer: Vec<u8>,
    poll: Poll,
    /// Present in an open loop, once the clients are connected.
    schedule: Option<Schedule>,
    /// In an open loop, the clients take turns, and this one was tried last.
    last_client: usize,
    /// The result of the leader search as of the last sweep.
    leadership: Leadership,
    start: Instant,
    measuring: bool,
    /// Time of the last progress report, and the successful requests until then.
    last_report: (Instant, u64),
    /// When the count of completed requests last grew, and that count.
    last_completion: (Instant, u64),
    /// The clients are still connecting, and send no requests yet.
    is_preparing: bool,
    /// Set when a server denies a client, which ends the run.
    denial: Option<String>,
}

impl<'a> Driver<'a> {
    pub fn new(
        options: &'a BenchOptions,
        phase: Phase,
        targets: &'a Targets,
        stop: &'a AtomicBool,
    ) -> Result<Driver<'a>, BenchError> {
        let BenchOptions { protocol, keys, value_bytes, clients, .. } = *options;
        let mut workload = Workload::new(protocol, keys, value_bytes, options.reads_percent)
            .with_commands(options.commands);
        if let Until::Requests(requests) = options.until {
            workload.budget = requests;
        }
        workload.sequential = phase == Phase::Fill;
        let now = Instant::now();
        let shared = Shared {
            workload,
            stats: Stats::new(now, options.gap),
            protocol,
            pipeline: options.pipeline,
            is_open_loop: options.rate.is_some(),
        };
        Ok(Driver {
            measuring: options.warmup.is_zero(),
            is_preparing: !targets.connector.is_plain() || shared.is_open_loop,
            phase,
            targets,
            options,
            stop,
            clients: (0..clients).map(|_| Client::new(now)).collect(),
            shared,
            buffer: vec![0; READ_BYTES_MAX],
            poll: Poll::new()?,
            leadership: targets.leadership(),
            start: now,
            last_report: (now, 0),
            last_completion: (now, 0),
            schedule: None,
            last_client: 0,
            denial: None,
        })
    }

    pub fn run(mut self, on_progress: &mut dyn FnMut(&Progress)) -> Result<Stats, BenchError> {
        let mut events = Events::with_capacity(EVENTS_MAX);
        if self.is_preparing {
            self.connect_all(&mut events)?;
            self.begin();
        }
        let mut swept_at = self.start;
        self.sweep(self.start);
        loop {
            let timeout = self.send_due_requests();
            self.handle_events(&mut events, timeout)?;
            let now = Instant::now();
            if now - swept_at >= SWEEP_INTERVAL {
                swept_at = now;
                self.sweep(now);
            }
            if !self.measuring && now - self.start >= self.options.warmup {
                self.measuring = true;
                self.reset_stats(now);
            }
            if now - self.last_report.0 >= PROGRESS_INTERVAL {
                on_progress(&self.progress(now));
            }
            if self.is_over(now)? {
                let unfinished = self.clients.iter().map(Client::in_flight_count).sum();
                self.shared.stats.finish(now, unfinished);
                let overdue = self.schedule.map_or(0, |schedule| schedule.overdue(now));
                self.shared.stats.unsent = overdue.min(self.shared.workload.budget);
                return Ok(self.shared.stats);
            }
        }
    }

    /// Runs until all clients are connected, or until [`PREPARE_TIMEOUT`] passes without progress.
    fn connect_all(&mut self, events: &mut Events) -> Result<(), BenchError> {
        let mut most = 0;
        let mut grew_at = self.start;
        while most < self.clients.len() && grew_at.elapsed() < PREPARE_TIMEOUT {
            if self.stop.load(Ordering::Relaxed) {
                return Err(BenchError::Stopped);
            }
            self.sweep(Instant::now());
            self.handle_events(events, POLL_TIMEOUT)?;
            if self.connected_count() > most {
                most = self.connected_count();
                grew_at = Instant::now();
            }
        }
        if most == 0 {
            let trouble = self.shared.stats.failures.to_string();
            return Err(BenchError::NothingDone { trouble });
        }
        Ok(())
    }

    /// Starts the clock, and lets the connected clients send their first requests.
    fn begin(&mut self) {
        self.is_preparing = false;
        self.start = Instant::now();
        self.reset_stats(self.start);
        self.schedule = self.options.rate.map(|rate| Schedule::new(rate, self.start));
        for index in 0..self.clients.len() {
            if matches!(self.clients[index].state, State::Connected(_)) {
                self.on_ready(index);
            }
        }
    }

    fn reset_stats(&mut self, now: Instant) {
        self.shared.stats = Stats::new(now, self.options.gap);
        self.last_report = (now, 0);
        self.last_completion = (now, 0);
    }

    fn handle_events(&mut self, events: &mut Events, timeout: Duration) -> Result<(), BenchError> {
        match self.poll.poll(events, Some(timeout)) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => {
                return Err(BenchError::Poll(error));
            }
            _ => events.iter().for_each(|event| self.handle(event)),
        }
        self.denial.take().map_or(Ok(()), |text| Err(BenchError::Denied(text)))
    }

    fn is_over(&mut self, now: Instant) -> Result<bool, BenchError> {
        if self.stop.load(Ordering::Relaxed) {
            let nothing_yet = !self.measuring || self.phase == Phase::Fill;
            return if nothing_yet { Err(BenchError::Stopped) } else { Ok(true) };
        }
        match self.options.until {
            Until::Elapsed(time) => {
                Ok(self.measuring && now - self.shared.stats.started_at >= time)
            }
            Until::Requests(requests) => {
                let completed = self.shared.stats.completed();
                if completed > self.last_completion.1 {
                    self.last_completion = (now, completed);
                }
                if now - self.last_completion.0 > STALL_TIMEOUT {
                    let trouble = self.shared.stats.failures.to_string();
                    return Err(BenchError::Silence { ended: completed, requests, trouble });
                }
                Ok(completed >= requests)
            }
        }
    }

    fn progress(&mut self, now: Instant) -> Progress {
        let done = self.shared.stats.succeeded();
        let (before, done_before) = std::mem::replace(&mut self.last_report, (now, done));
        Progress {
            filling: self.phase == Phase::Fill,
            measuring: self.measuring,
            elapsed: now - self.shared.stats.started_at,
            per_second: (done - done_before) as f64 / (now - before).as_secs_f64(),
            failed: self.shared.stats.failures.failed_requests(),
            connected: self.connected_count(),
            gap: self.shared.stats.gaps.recent.take(),
            silent: self.shared.stats.gaps.current(now),
        }
    }
}
