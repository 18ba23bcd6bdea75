//! Queries servers with STATUS, and with a read.

use std::time::Duration;
use std::{slice, thread};

use serde::Serialize;

use crate::cli::client::blocking::{self, Connection};
use crate::cli::client::resp::Received;
use crate::cli::client::servers::{Query, Server, Servers};
use crate::cli::client::{Connector, Rejection};
use crate::cli::exit;
use crate::protocol::introspect::{ServerStatus, StatusReport};

/// One server's status, or the reason why there is none.
#[derive(Clone, Default, Serialize)]
pub struct Probe {
    pub address: String,
    /// The member that should have answered, if it is known and has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<u32>,
    #[serde(flatten)]
    pub status: Option<ServerStatus>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The exit code that this result calls for.
    #[serde(skip)]
    pub code: i32,
    /// Whether a process has accepted the connection.
    #[serde(skip)]
    pub is_listening: bool,
}

impl Probe {
    pub fn of(address: &String, connector: &Connector) -> Probe {
        Probe::of_all(slice::from_ref(address), connector).remove(0)
    }

    /// Queries all at once, so that the reports can be compared.
    pub fn of_all(addresses: &[String], connector: &Connector) -> Vec<Probe> {
        let mut servers = Servers::new(addresses, connector, Query::Status);
        servers.poll_for(Duration::MAX);
        servers.all.into_iter().map(Probe::of_server).collect()
    }

    fn of_server(Server { address, link, error, is_listening, .. }: Server) -> Probe {
        let status = link.and_then(|link| link.status);
        let code = match (&error, status.as_ref().and_then(ServerStatus::health_problem)) {
            (Some(error), _) => blocking::exit_code(error),
            // Such a server refuses every request, and waiting does not change that.
            (None, Some("removed" | "cluster-exists")) => exit::REFUSED,
            (None, _) => exit::OK,
        };
        let error = error.map(|error| error.to_string());
        Probe { address, member: None, status, error, code, is_listening }
    }

    /// The status, or else a message that names the address.
    pub fn status(&self) -> Result<&ServerStatus, String> {
        let error = self.error.as_deref().unwrap_or_default();
        self.status.as_ref().ok_or_else(|| format!("{} {error}", self.address))
    }

    pub fn is_damaged(&self) -> bool {
        self.status.as_ref().is_some_and(ServerStatus::is_damaged)
    }

    pub fn report(&self) -> Option<&StatusReport> {
        self.status.as_ref().map(|status| &status.report)
    }
}

/// The status of each server that has answered.
pub fn statuses(probes: &[Probe]) -> impl Iterator<Item = &ServerStatus> {
    probes.iter().flat_map(|probe| &probe.status)
}

/// Why the condition that `status` waits for does not hold.
pub enum Unready {
    NotYet(String),
    /// Waiting cannot help, and repeating a wrong password would get this host throttled.
    Denied(String),
}

/// Runs a linearizable read on each server. Its success proves that the server and a leader reach
/// each other, that this leader has a majority, and that the server has applied every write that
/// was acknowledged before.
pub fn confirm_all(
    addresses: &[String],
    connector: &Connector,
    timeout: Duration,
) -> Result<(), Unready> {
    let confirm = |address: &str| {
        let read = || Connection::open(address, connector)?.call_line("LASTINDEX", timeout);
        let problem = match read() {
            Ok(Received::Integer(_)) => return Ok(()),
            Ok(Received::Error(error)) => error,
            Ok(other) => blocking::unexpected(&other).to_string(),
            Err(error) if Rejection::is_denial(&error) => {
                return Err(Unready::Denied(format!("{address} {error}")));
            }
            Err(error) => error.to_string(),
        };
        Err(Unready::NotYet(format!("{address} does not serve reads: {problem}")))
    };
    thread::scope(|scope| {
        let reads: Vec<_> = addresses.iter().map(|it| scope.spawn(|| confirm(it))).collect();
        reads.into_iter().try_for_each(|read| read.join().expect("a read does not panic"))
    })
}
