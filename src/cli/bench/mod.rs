//! The load generator behind `raft-server bench`.
//!
//! Each client is one connection with a fixed number of requests in flight, and sends a new request
//! for each reply (a *closed loop*). So clients × pipeline = throughput × mean latency (Little's
//! law), and a stalled server is not flooded. One polling thread drives all clients, because the
//! same machine often runs the servers, and a thread per client would compete with them for CPU.
//! For more load, run two processes. Latency runs from creating a request to reading its reply.
//!
//! With a `rate` the loop is *open*: requests are due at fixed times, whatever the servers do. A
//! request waits if no client is free, and its latency counts from when it was due. So a stall
//! shows in the latency of every request that it has held up (no *coordinated omission*).
//!
//! - **Failures are counted, not fatal.** A client that loses its connection tries the next server.
//!   Every request is counted exactly once: done, refused, unknown, invalid or lost. With
//!   `outage`, the report also lists the periods in which no write succeeded.
//! - **Replies are validated.** Every value can be recomputed from its header, so a value that no
//!   client wrote is detected. A stale value is not detected; the simulator and the tests check
//!   for those.
//! - **It is an ordinary client.** It sends only its [`Commands`], AUTH and, to find the leader,
//!   STATUS. With [`To::Spread`] it can load any server that speaks RESP.
//! - **Connecting is not measured.** With TLS or a password, the clock starts when all clients are
//!   ready. A denial ends the run, because every retry would fail too.

mod client;
pub(crate) mod command;
mod driver;
mod error;
mod gaps;
mod options;
mod report;
mod schedule;
mod stats;
mod targets;
mod wire;
mod workload;

use std::sync::atomic::{AtomicBool, Ordering};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

pub use driver::Progress;
pub use error::BenchError;
pub(crate) use options::BenchOptions;
pub use options::{Commands, FILL_PIPELINE_MIN, To, Until};
pub use report::Report;
pub use targets::ADDRESSES_MAX;
pub use wire::Protocol;

use crate::cli::client::Connector;
use driver::{Driver, Phase};
use targets::Targets;

/// File descriptors needed besides the clients' sockets: the poller, the connections for STATUS
/// and the standard streams.
const OWN_DESCRIPTORS: usize = 16;

/// Runs the benchmark, calling `on_progress` once a second. Setting `stop` ends the run early, with
/// a report of what was measured so far.
pub(crate) fn measure(
    options: &BenchOptions,
    connector: &Connector,
    stop: &AtomicBool,
    on_progress: &mut dyn FnMut(&Progress),
) -> Result<Report, BenchError> {
    raise_descriptor_limit(options.clients)?;
    let targets = Targets::resolve(&options.addresses, connector, options.to)?;
    let mut run_phase = |options: &BenchOptions, phase: Phase| {
        let stats = Driver::new(options, phase, &targets, stop)?.run(on_progress)?;
        if stats.succeeded() == 0 {
            let trouble = stats.failures.to_string();
            return Err(BenchError::NothingDone { trouble });
        }
        Ok(stats)
    };
    targets.with_leader_tracking(stop, || {
        if options.fill {
            run_phase(&options.for_fill(), Phase::Fill)?;
        }
        let stats = run_phase(options, Phase::Measure)?;
        Ok(Report::new(options, &stats, stop.load(Ordering::Relaxed)))
    })
}

/// Fails unless every client can have a socket: with fewer, the run would measure a different load.
fn raise_descriptor_limit(clients: usize) -> Result<(), BenchError> {
    let needed = (clients + OWN_DESCRIPTORS) as u64;
    let shortfall = || getrlimit(Resource::Nofile).current.filter(|allowed| *allowed < needed);
    let hard = getrlimit(Resource::Nofile).maximum;
    let set_soft = |current| setrlimit(Resource::Nofile, Rlimit { current, maximum: hard });
    // macOS may reject its own hard limit, which is usually "unlimited", as a soft limit.
    if set_soft(hard).is_err() && shortfall().is_some() {
        let _ = set_soft(Some(needed));
    }
    match shortfall() {
        Some(allowed) => Err(BenchError::Descriptors { clients, allowed }),
        None => Ok(()),
    }
}
