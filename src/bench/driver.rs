//! The event loop that drives all clients. It polls their sockets, and sweeps over them every few
//! milliseconds to handle reconnects, timeouts and leader changes.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mio::event::Event;
use mio::{Events, Interest, Poll, Token};

use super::client::{Client, Closed, Shared, State};
use super::error::{BenchError, STALL_TIMEOUT};
use super::gaps::Gap;
use super::options::{FILL_PIPELINE_MIN, Options, Until};
use super::servers::{Leadership, Servers};
use super::stats::Stats;
use super::workload::Workload;

const SWEEP_INTERVAL: Duration = Duration::from_millis(5);

const POLL_TIMEOUT: Duration = Duration::from_millis(5);

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Delay before reconnecting. A dead server refuses connections instantly, so retrying without a
/// delay would take CPU from the servers being measured.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(5);

/// Delay after a failed connection attempt.
const CONNECT_FAILED_BACKOFF: Duration = Duration::from_millis(20);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const READ_BYTES_MAX: usize = 256 * 1024;

const EVENTS_MAX: usize = 1024;

/// A phase of a run: the optional fill, or the measurement with its warm-up.
pub struct Phase {
    until: Until,
    warmup: Duration,
    pipeline: usize,
    reads_percent: u64,
    is_fill: bool,
}

impl Phase {
    /// Writes every key once.
    pub fn fill(options: &Options) -> Phase {
        Phase {
            until: Until::Requests(options.keys),
            warmup: Duration::ZERO,
            pipeline: options.pipeline.max(FILL_PIPELINE_MIN),
            reads_percent: 0,
            is_fill: true,
        }
    }

    /// Runs the workload that the options describe.
    pub fn measure(options: &Options) -> Phase {
        Phase {
            until: options.until,
            warmup: options.warmup,
            pipeline: options.pipeline,
            reads_percent: options.reads_percent,
            is_fill: false,
        }
    }
}

/// A progress report, issued once a second.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// Whether this is the fill phase.
    pub filling: bool,
    /// Whether the warm-up is over.
    pub measuring: bool,
    /// Time since the phase, or its measurement, started.
    pub elapsed: Duration,
    /// Successful requests per second since the last report.
    pub per_second: f64,
    /// Requests that failed so far.
    pub failed: u64,
    /// Clients that are connected.
    pub connected: usize,
    /// The longest write outage since the last report, if one reached [`Options::gap`].
    pub gap: Option<Gap>,
    /// The length of the current write outage, if it has reached [`Options::gap`].
    pub silent: Option<Duration>,
}

/// Runs one phase.
pub struct Driver<'a> {
    phase: Phase,
    servers: &'a Servers,
    options: &'a Options,
    stop: &'a AtomicBool,
    clients: Vec<Client>,
    shared: Shared,
    poll: Poll,
    /// The result of the leader search as of the last sweep.
    leadership: Leadership,
    start: Instant,
    measuring: bool,
    /// Time of the last progress report, and the successful requests until then.
    last_report: (Instant, u64),
    /// When the count of completed requests last grew, and that count.
    last_completion: (Instant, u64),
}

impl<'a> Driver<'a> {
    pub fn new(
        options: &'a Options,
        phase: Phase,
        servers: &'a Servers,
        stop: &'a AtomicBool,
    ) -> Result<Driver<'a>, BenchError> {
        let Options { protocol, keys, value_bytes, clients, .. } = *options;
        let mut workload = Workload::new(protocol, keys, value_bytes, phase.reads_percent);
        if let Until::Requests(requests) = phase.until {
            workload = workload.with_budget(requests);
        }
        if phase.is_fill {
            workload = workload.sequential();
        }
        let now = Instant::now();
        let shared = Shared {
            workload,
            stats: Stats::new(now, options.gap),
            protocol,
            pipeline: phase.pipeline,
            buffer: vec![0; READ_BYTES_MAX],
        };
        Ok(Driver {
            measuring: phase.warmup.is_zero(),
            phase,
            servers,
            options,
            stop,
            clients: (0..clients).map(|_| Client::new(now)).collect(),
            shared,
            poll: Poll::new()?,
            leadership: servers.leadership(),
            start: now,
            last_report: (now, 0),
            last_completion: (now, 0),
        })
    }

    pub fn run(mut self, on_progress: &mut dyn FnMut(&Progress)) -> Result<Stats, BenchError> {
        let mut events = Events::with_capacity(EVENTS_MAX);
        let mut swept_at = self.start;
        self.sweep(self.start);
        loop {
            self.wait(&mut events)?;
            for event in &events {
                self.handle(event);
            }
            let now = Instant::now();
            if now - swept_at >= SWEEP_INTERVAL {
                swept_at = now;
                self.sweep(now);
            }
            if !self.measuring && now - self.start >= self.phase.warmup {
                self.measuring = true;
                self.shared.stats = Stats::new(now, self.options.gap);
                self.last_report = (now, 0);
                self.last_completion = (now, 0);
            }
            if now - self.last_report.0 >= PROGRESS_INTERVAL {
                on_progress(&self.progress(now));
            }
            if self.is_over(now)? {
                let unfinished = self.clients.iter().map(Client::in_flight_count).sum();
                self.shared.stats.finish(now, unfinished);
                return Ok(self.shared.stats);
            }
        }
    }

    fn wait(&mut self, events: &mut Events) -> Result<(), BenchError> {
        match self.poll.poll(events, Some(POLL_TIMEOUT)) {
            Err(error) if error.kind() != io::ErrorKind::Interrupted => {
                Err(BenchError::Poll(error))
            }
            _ => Ok(()),
        }
    }

    fn is_over(&mut self, now: Instant) -> Result<bool, BenchError> {
        if self.stop.load(Ordering::Relaxed) {
            let nothing_yet = !self.measuring || self.phase.is_fill;
            return if nothing_yet { Err(BenchError::Stopped) } else { Ok(true) };
        }
        match self.phase.until {
            Until::Elapsed(time) => {
                Ok(self.measuring && now - self.shared.stats.started_at >= time)
            }
            Until::Requests(requests) => {
                let completed = self.shared.stats.completed();
                if completed > self.last_completion.1 {
                    self.last_completion = (now, completed);
                }
                if now - self.last_completion.0 > STALL_TIMEOUT {
                    let summary = self.shared.stats.failures.to_string();
                    return Err(BenchError::Silence {
                        ended: completed,
                        requests,
                        trouble: summary,
                    });
                }
                Ok(completed >= requests)
            }
        }
    }

    /// Events are edge-triggered, so the client must do all the I/O that it can.
    fn handle(&mut self, event: &Event) {
        let index = event.token().0;
        if let State::Connecting(stream, _) = &self.clients[index].state {
            match stream.take_error().unwrap_or_else(Some) {
                None if !event.is_writable() => return,
                None => self.on_connected(index),
                Some(error) => return self.on_connect_failed(index, &error.to_string()),
            }
        }
        let client = &mut self.clients[index];
        // Both calls do nothing if the connection was closed after the event was queued.
        let sent = if event.is_writable() { client.send() } else { Ok(()) };
        let received = sent.and_then(|()| {
            if event.is_readable() || event.is_read_closed() || event.is_error() {
                client.receive(event.is_read_closed(), &mut self.shared)
            } else {
                Ok(())
            }
        });
        if let Err(closed) = received {
            self.on_closed(index, &closed);
        }
    }

    fn on_connected(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let state = std::mem::replace(&mut client.state, State::Backoff(self.start));
        if let State::Connecting(stream, _) = state {
            client.state = State::Connected(stream);
        }
        if let Err(closed) = client.fill_pipeline(&mut self.shared) {
            self.on_closed(index, &closed);
        }
    }

    fn on_connect_failed(&mut self, index: usize, reason: &str) {
        let address = self.servers.address(self.clients[index].server);
        let failures = &mut self.shared.stats.failures;
        failures.not_connected += 1;
        failures.keep_example("not connected", || format!("{address}: {reason}"));
        self.back_off(index, CONNECT_FAILED_BACKOFF);
    }

    fn on_closed(&mut self, index: usize, closed: &Closed) {
        if let Closed::Failed(reason) = closed {
            let address = self.servers.address(self.clients[index].server);
            let failures = &mut self.shared.stats.failures;
            failures.cut += 1;
            failures.keep_example("cut", || format!("{address}: {reason}"));
        }
        self.back_off(index, RECONNECT_BACKOFF);
    }

    fn back_off(&mut self, index: usize, time: Duration) {
        let client = &mut self.clients[index];
        // A client that left to follow the leader has not tried its new server yet, so it must not
        // skip that one.
        if client.server == self.servers.target(index, client.failures) {
            client.failures += 1;
        }
        let now = Instant::now();
        client.disconnect(&mut self.shared.stats, now, now + time);
    }

    /// Reconnects clients whose backoff is over, enforces timeouts and follows the leader.
    fn sweep(&mut self, now: Instant) {
        let leadership = self.servers.leadership();
        let leader_found = leadership != self.leadership;
        self.leadership = leadership;
        for index in 0..self.clients.len() {
            let client = &mut self.clients[index];
            if leader_found {
                client.failures = 0;
                let is_preferred = client.server == self.servers.target(index, 0);
                client.draining |= !is_preferred && !matches!(client.state, State::Backoff(_));
            }
            match client.state {
                State::Backoff(until) if now >= until => self.connect(index, now),
                State::Connecting(_, since) if now - since > CONNECT_TIMEOUT => {
                    self.on_connect_failed(index, "connection timed out");
                }
                State::Connected(_) if client.has_timed_out(now, self.options.timeout) => {
                    let reason = format!("no reply within {} ms", self.options.timeout.as_millis());
                    self.on_closed(index, &Closed::Failed(reason));
                }
                State::Connected(_) if client.draining && client.in_flight_count() == 0 => {
                    self.on_closed(index, &Closed::Drained);
                }
                _ => {}
            }
        }
    }

    fn connect(&mut self, index: usize, now: Instant) {
        let client = &mut self.clients[index];
        client.server = self.servers.target(index, client.failures);
        let both = Interest::READABLE | Interest::WRITABLE;
        let stream = Client::connect(self.servers.address(client.server)).and_then(|mut stream| {
            self.poll.registry().register(&mut stream, Token(index), both)?;
            Ok(stream)
        });
        match stream {
            Ok(stream) => client.state = State::Connecting(stream, now),
            Err(error) => self.on_connect_failed(index, &error.to_string()),
        }
    }

    fn progress(&mut self, now: Instant) -> Progress {
        let done = self.shared.stats.succeeded();
        let (before, done_before) = std::mem::replace(&mut self.last_report, (now, done));
        let is_connected = |client: &&Client| matches!(client.state, State::Connected(_));
        Progress {
            filling: self.phase.is_fill,
            measuring: self.measuring,
            elapsed: now - self.shared.stats.started_at,
            per_second: (done - done_before) as f64 / (now - before).as_secs_f64(),
            failed: self.shared.stats.failures.failed_requests(),
            connected: self.clients.iter().filter(is_connected).count(),
            gap: self.shared.stats.gaps.take_recent(),
            silent: self.shared.stats.gaps.current(now),
        }
    }
}
