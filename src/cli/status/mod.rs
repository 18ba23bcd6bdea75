//! `raft-server status`: queries servers on their client ports, and optionally waits for them.

mod probe;
mod readiness;
mod render;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;

use super::exit::{self, Failure};
use super::{client, output};
use probe::Probe;
use readiness::are_ready;
use render::{to_json, to_table};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 all servers replied, 1 some cannot be reached, 2 usage error, 10 some refused,
12 --wait-leader or --wait-ready timed out.")]
pub struct StatusArguments {
    /// Client addresses of the servers, each as host:port
    #[arg(required = true, value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Print JSON: an object for one address, an array for several
    #[arg(long)]
    json: bool,
    /// Wait up to this long for one of them to be the leader and commit an entry of its term;
    /// otherwise exit 12
    #[arg(long, value_name = "SECONDS")]
    wait_leader: Option<u64>,
    /// Wait up to this long until the next server may be restarted: all are voters that the leader
    /// reaches, have disk space, and lag by at most 0.2 s; otherwise exit 12
    #[arg(long, value_name = "SECONDS", conflicts_with = "wait_leader")]
    wait_ready: Option<u64>,
}

pub fn run(arguments: &StatusArguments) -> Result<i32, Failure> {
    let StatusArguments { addresses, json, wait_leader, wait_ready } = arguments;
    client::check_addresses(addresses)?;
    let start = Instant::now();
    let limit = wait_leader.or(*wait_ready).map(Duration::from_secs);
    let mut committed = VecDeque::new();
    let (probes, is_satisfied) = loop {
        let probes: Vec<Probe> = addresses.iter().map(|address| Probe::of(address)).collect();
        let is_satisfied = match wait_ready {
            Some(_) => are_ready(&probes, &mut committed, start.elapsed()),
            None => probes.iter().any(Probe::is_serving_leader),
        };
        if is_satisfied || limit.is_none_or(|limit| start.elapsed() >= limit) {
            break (probes, is_satisfied);
        }
        thread::sleep(POLL_INTERVAL);
    };
    let lines = if *json { to_json(&probes) } else { to_table(&probes) };
    output::print_lines(&lines)?;
    let message = match (wait_leader, wait_ready) {
        (None, None) => {
            return Ok(probes.iter().map(|probe| probe.code).max().unwrap_or(exit::OK));
        }
        _ if is_satisfied => return Ok(exit::OK),
        (Some(seconds), _) => {
            format!("no leader with a committed entry within {seconds} s")
        }
        (_, Some(seconds)) => format!("not all servers were ready within {seconds} s"),
    };
    Err(Failure::new(exit::FALSE, message))
}
