//! `raft-server status`: queries servers on their client ports, and optionally waits for them.

pub mod members;
pub mod probe;
mod readiness;
mod render;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;

use super::connection::{ConnectionArguments, Target};
use super::exit::{self, Failure};
use super::output;
use crate::config::{ClusterConfig, is_standard_stream};
use crate::protocol::introspect::ServerStatus;
use members::Survey;
use probe::{Probe, Unready, statuses};
use readiness::{Readiness, Scope};
use render::{to_json, to_table};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How often `--wait-ready` says what it is waiting for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 all servers replied, 1 some cannot be reached, 2 usage error, 3 unusable
configuration, certificate or password file, 9 TLS or authentication failed, or the user lacks a
right, 10 some refused or are not part of the cluster, 12 --wait-leader or --wait-ready timed
out.")]
pub struct StatusArguments {
    /// Client addresses of the servers, each as host:port [default: the current members of the
    /// cluster in --config, RAFT_SERVER_CONFIG or ./cluster.toml]
    #[arg(value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Print JSON: an object for one address, an array for several
    #[arg(long)]
    json: bool,
    /// Wait up to this long for one of them to be the leader and commit an entry of its term;
    /// otherwise exit 12
    #[arg(long, value_name = "SECONDS", value_parser = seconds)]
    wait_leader: Option<u64>,
    /// Wait up to this long until each of them serves reads, has disk space, and has caught up;
    /// otherwise exit 12. Give one address for a readiness probe. Give none, or all, to learn that
    /// the next server may be stopped: a majority without damaged files would remain,
    /// and no member is being added or replaced
    #[arg(long, value_name = "SECONDS", value_parser = seconds, conflicts_with = "wait_leader")]
    wait_ready: Option<u64>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

/// Accepts `30`, `30s` or `2m`.
fn seconds(text: &str) -> Result<u64, String> {
    crate::config::parse_duration(text, Duration::from_secs(1))
}

pub fn run(arguments: &StatusArguments) -> Result<i32, Failure> {
    let StatusArguments { addresses, json, wait_leader, wait_ready, connection } = arguments;
    let Target { addresses, mut connector, file, is_tls_optional } =
        connection.target(addresses, "an ADDRESS")?;
    connector.is_tls_optional = is_tls_optional;
    let start = Instant::now();
    let limit = wait_leader.or(*wait_ready).map(Duration::from_secs);
    let mut readiness = Readiness::new(match (&file, addresses.len()) {
        (Some(_), _) => Scope::Members,
        (None, 2) if wait_ready.is_some() => Scope::Given { listed: listed_places(connection) },
        (None, _) => Scope::Given { listed: None },
    });
    let mut reported_at = start;
    let (probes, result) = loop {
        let survey = match &file {
            Some(file) => members::survey(file, &connector),
            None => {
                let members = Probe::of_all(&addresses, &connector);
                Survey { members, places: Vec::new() }
            }
        };
        let probes = &survey.members;
        let result = match (wait_leader, wait_ready, denial(probes)) {
            (None, None, _) => Ok(()),
            (Some(_), ..) if statuses(probes).any(ServerStatus::is_serving_leader) => Ok(()),
            (.., Some(denial)) => Err(denial),
            (Some(seconds), ..) => {
                Err(Unready::NotYet(format!("no leader with a committed entry within {seconds} s")))
            }
            (_, Some(seconds), _) => match readiness.poll(&survey, &connector, start.elapsed()) {
                Err(Unready::NotYet(why)) => {
                    report_progress(&why, &mut reported_at);
                    let text = format!("not all servers were ready within {seconds} s: {why}");
                    Err(Unready::NotYet(text))
                }
                result => result,
            },
        };
        let is_final = !matches!(result, Err(Unready::NotYet(_)));
        if is_final || limit.is_none_or(|limit| start.elapsed() >= limit) {
            break (survey.members, result);
        }
        thread::sleep(POLL_INTERVAL);
    };
    let lines = if *json { to_json(&probes) } else { to_table(&probes) };
    output::print_lines(&lines)?;
    for note in readiness.notes.iter().filter(|_| result.is_ok()) {
        output::note(&format!("raft-server: note: {note}"));
    }
    match result {
        _ if limit.is_none() => Ok(probes.iter().map(|it| it.code).max().unwrap_or(exit::OK)),
        Ok(()) => Ok(exit::OK),
        Err(Unready::NotYet(why)) => Err(Failure::new(exit::FALSE, why)),
        Err(Unready::Denied(why)) => Err(Failure::new(exit::DENIED, why)),
    }
}

fn report_progress(why: &str, reported_at: &mut Instant) {
    if reported_at.elapsed() >= PROGRESS_INTERVAL {
        output::note(&format!("raft-server: waiting: {why}"));
        *reported_at = Instant::now();
    }
}

/// The places in the configuration file, if there is one that can be read.
fn listed_places(connection: &ConnectionArguments) -> Option<BTreeSet<u32>> {
    let path = connection.config_path().ok()?.filter(|path| !is_standard_stream(path))?;
    Some(ClusterConfig::load(&path).ok()?.servers.iter().map(|server| server.id).collect())
}

fn denial(probes: &[Probe]) -> Option<Unready> {
    let denied = probes.iter().find(|probe| probe.code == exit::DENIED)?;
    denied.status().err().map(Unready::Denied)
}
