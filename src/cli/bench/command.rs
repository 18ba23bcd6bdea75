//! `raft-server bench`: the arguments and progress output of the load generator.

use std::io::{self, IsTerminal};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::{BenchError, BenchOptions, Commands, Progress, Protocol, To, Until};
use crate::cli::bench;
use crate::config::parse_duration;
use clap::Args;
use clap::builder::RangedU64ValueParser;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;

use crate::cli::client::Connector;
use crate::cli::client::blocking::Connection;
use crate::cli::client::resp::Received;
use crate::cli::connection::ConnectionArguments;
use crate::cli::exit::{DENIED, FAILED, Failure, OK, failed};
use crate::cli::{output, values};

const CLIENTS: usize = 64;

/// A few steady writers are enough to detect an outage.
const CLIENTS_OUTAGE: usize = 8;

const SECONDS: f64 = 10.0;

/// Leaves time to find the leader's process and kill it.
const SECONDS_OUTAGE: f64 = 30.0;

/// Longer than the server's default deadline of 5 s, so that its UNKNOWN arrives first.
const TIMEOUT_MS: u64 = 10_000;

/// Short, so that the clients of a frozen server soon try another one.
const TIMEOUT_MS_OUTAGE: u64 = 500;

/// Bounds the memory that the values in flight take in this process.
const IN_FLIGHT_BYTES_MAX: usize = 1 << 30;

#[derive(Args)]
#[command(after_help = "\
The keys start with bench:LENGTH: and stay in the store. Every value read is checked to be one that
a benchmark client could have written to that key.

By default the loop is closed: a client sends its next request when a reply arrives. While the
servers stall, no requests are sent or counted (coordinated omission), so percentiles look better
than they would to users. With --rate it is open: requests are due at even intervals, and a latency
runs from that time, even if the request had to wait because --clients times --pipeline were in
flight. A rate that the servers cannot sustain shows as overdue requests and a growing latency.

Errors are counted by class: refused (not executed), wrong (invalid request), unknown (the server
says it may have been executed), lost (no reply before the connection ended or timed out: possibly
executed), nonsense (invalid reply). Requests in in_flight at the end are counted only as unfinished
(possibly executed). Latencies cover successful requests only.

With TLS or a password, the run starts when all clients have connected. The user needs the
workload's commands on bench:*, and STATUS unless the load is spread.

Ctrl-C ends the run early and prints the report; a second Ctrl-C exits immediately.

Exit codes: 0 the report is on stdout; 1 no server, no leader, no request succeeded, stopped before
measuring, or invalid replies; 2 usage error; 3 unusable configuration, certificate or password
file; 9 TLS or authentication failed, or the user lacks a right.")]
pub struct BenchArguments {
    /// Client addresses of the servers, each as host:port
    #[arg(required_unless_present = "config", value_name = "ADDRESS",
        num_args = 1..=bench::ADDRESSES_MAX)]
    addresses: Vec<String>,
    /// Connections [default: 64, with --outage 8]
    #[arg(long, value_name = "N", value_parser = count(20_000))]
    clients: Option<usize>,
    /// Requests that each client keeps in flight
    #[arg(long, value_name = "N", default_value = "1", value_parser = count(10_000))]
    pipeline: usize,
    /// Send this many requests per second in all, however fast the replies come (an open loop)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    rate: Option<u64>,
    /// The commands for writes, and for reads
    #[arg(long, value_enum, default_value_t = Commands::Set)]
    workload: Commands,
    /// Percentage of requests that are reads
    #[arg(long, value_name = "PERCENT", default_value_t = 0,
        value_parser = clap::value_parser!(u64).range(0..=100))]
    reads: u64,
    /// Number of distinct keys; each request picks one at random
    #[arg(long, value_name = "N", default_value_t = 100_000,
        value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    keys: u64,
    /// Length of each value, as in 256 or 4KiB
    #[arg(long, value_name = "N", default_value = "256", value_parser = values::bytes(4 << 20))]
    value_bytes: usize,
    /// Duration of the measurement [default: 10, with --outage 30]
    #[arg(long, value_name = "S", value_parser = seconds)]
    seconds: Option<Duration>,
    /// Stop after this many requests, instead of after a time
    #[arg(long, value_name = "N", conflicts_with = "seconds",
        value_parser = clap::value_parser!(u64).range(1..))]
    requests: Option<u64>,
    /// Time under load before measuring [default: 1, with --requests 0]
    #[arg(long, value_name = "S", value_parser = seconds, conflicts_with = "requests")]
    warmup: Option<Duration>,
    /// Write every key once first, so that reads find a value
    #[arg(long)]
    fill: bool,
    /// Send the load to the leader (following leader changes), or spread it over all servers
    /// [default: leader, with --outage spread]
    #[arg(long, value_enum)]
    to: Option<To>,
    /// RESP, as Redis clients use, or the line protocol
    #[arg(long, value_enum, default_value_t = Protocol::Resp)]
    protocol: Protocol,
    /// Abandon a request and its connection after this time [default: 10000, with --outage 500]
    #[arg(long, value_name = "MS", value_parser = values::milliseconds(120_000))]
    timeout_ms: Option<u64>,
    /// Write continuously while you kill servers, and report the periods without a successful
    /// write: the longest, and all of at least --gap-ms
    #[arg(long, conflicts_with = "reads")]
    outage: bool,
    /// Minimum length of a reported period
    #[arg(long, value_name = "MS", default_value_t = 50, requires = "outage",
        value_parser = values::milliseconds(120_000))]
    gap_ms: u64,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// Print progress to stderr once a second, even if it is not a terminal
    #[arg(long)]
    progress: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

fn count(max: u64) -> RangedU64ValueParser<usize> {
    RangedU64ValueParser::new().range(1..=max)
}

fn seconds(text: &str) -> Result<Duration, String> {
    let time = match text.trim().replace('_', "").parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).map_err(|error| error.to_string())?,
        Err(_) => Duration::from_micros(parse_duration(text, Duration::from_micros(1))?),
    };
    if time > Duration::from_secs(7 * 24 * 3600) {
        return Err("longer than a week".to_owned());
    }
    Ok(time)
}

pub fn run(arguments: &BenchArguments) -> Result<i32, Failure> {
    let (addresses, connector) = arguments.connection.resolve(&arguments.addresses)?;
    let options = options(arguments, addresses)?;
    let stop = stop_on_signal().map_err(failed("handle Ctrl-C"))?;
    let shows_progress = arguments.progress || io::stderr().is_terminal();
    let mut on_progress = |progress: &Progress| {
        if shows_progress {
            output::note(&progress_line(progress, &options));
        }
    };
    let report =
        bench::measure(&options, &connector, &stop, &mut on_progress).map_err(|error| {
            let code = if matches!(error, BenchError::Denied(_)) { DENIED } else { FAILED };
            Failure::new(code, error.to_string())
        })?;
    let text = if arguments.json { report.to_json() } else { report.to_string() };
    output::print_lines(&[text])?;
    let mut addresses = options.addresses.iter();
    if addresses.find_map(|address| is_unoptimized(address, &connector)) == Some(true) {
        output::warn(
            "the server is an unoptimized build, which is several times slower than a release. \
             Start it with ./run_cluster.sh --release",
        );
    }
    match report.nonsense() {
        0 => Ok(OK),
        count => Err(Failure::new(FAILED, format!("{count} replies were invalid"))),
    }
}

/// `None` if the server is down, or the user may not ask.
fn is_unoptimized(address: &str, connector: &Connector) -> Option<bool> {
    let mut connection = Connection::open(address, connector).ok()?;
    let reply = connection.call(&["INFO", "server"], Duration::from_secs(1));
    let Ok(Received::Bulk(info)) = reply else { return None };
    Some(String::from_utf8_lossy(&info).contains("raft_server_optimized:0"))
}

/// Returns a flag that the first SIGINT or SIGTERM sets. The second signal ends the process.
fn stop_on_signal() -> io::Result<Arc<AtomicBool>> {
    let stop = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        // Order matters: the first handler must see the flag before the second one sets it.
        flag::register_conditional_default(signal, Arc::clone(&stop))?;
        flag::register(signal, Arc::clone(&stop))?;
    }
    Ok(stop)
}

fn options(arguments: &BenchArguments, addresses: Vec<String>) -> Result<BenchOptions, Failure> {
    let outage = arguments.outage;
    let default_time = Duration::from_secs_f64(if outage { SECONDS_OUTAGE } else { SECONDS });
    let (until, warmup) = match arguments.requests {
        Some(requests) => (Until::Requests(requests), Duration::ZERO),
        None => (
            Until::Elapsed(arguments.seconds.unwrap_or(default_time)),
            arguments.warmup.unwrap_or(Duration::from_secs(1)),
        ),
    };
    let clients = arguments.clients.unwrap_or(if outage { CLIENTS_OUTAGE } else { CLIENTS });
    let pipeline_min = if arguments.fill { bench::FILL_PIPELINE_MIN } else { 1 };
    let in_flight = clients * arguments.pipeline.max(pipeline_min);
    if in_flight * arguments.value_bytes > IN_FLIGHT_BYTES_MAX {
        let message = format!(
            "{in_flight} requests in flight with values of {} bytes exceed 1 GiB",
            arguments.value_bytes
        );
        return Err(Failure::usage(message));
    }
    if until == Until::Elapsed(Duration::ZERO) {
        return Err(Failure::usage("--seconds 0 measures nothing"));
    }
    let default_timeout = if outage { TIMEOUT_MS_OUTAGE } else { TIMEOUT_MS };
    Ok(BenchOptions {
        addresses,
        clients,
        pipeline: arguments.pipeline,
        reads_percent: arguments.reads,
        keys: arguments.keys,
        value_bytes: arguments.value_bytes,
        until,
        warmup,
        fill: arguments.fill,
        to: arguments.to.unwrap_or(if outage { To::Spread } else { To::Leader }),
        protocol: arguments.protocol,
        timeout: Duration::from_millis(arguments.timeout_ms.unwrap_or(default_timeout)),
        outage,
        gap: Duration::from_millis(arguments.gap_ms),
        rate: arguments.rate.and_then(NonZeroU64::new),
        commands: arguments.workload,
    })
}

/// For example `    3 s     31743 requests/s, 64 connected`, followed by any failures.
fn progress_line(progress: &Progress, options: &BenchOptions) -> String {
    let Progress { filling, measuring, elapsed, per_second, failed, connected, gap, silent } =
        progress;
    let phase = match (filling, measuring) {
        (true, _) => " (writing every key)",
        (false, false) => " (warming up)",
        (false, true) => "",
    };
    let mut line = format!(
        "{:>5.0} s{phase} {per_second:>9.0} requests/s, {connected} connected",
        elapsed.as_secs_f64()
    );
    if *failed > 0 {
        line += &format!(", {failed} failed");
    }
    if let Some(gap) = gap.filter(|_| options.outage) {
        let start = gap.start.as_secs_f64();
        let length = gap.length.as_secs_f64() * 1e3;
        line += &format!(", no write succeeded for {length:.0} ms from second {start:.3}");
    }
    if let Some(silent) = silent.filter(|_| options.outage) {
        line += &format!(", no write for {:.1} s so far", silent.as_secs_f64());
    }
    line
}
