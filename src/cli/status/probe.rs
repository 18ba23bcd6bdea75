//! Queries servers with STATUS, and with a read.

use std::time::Duration;
use std::{io, thread};

use crate::cli::client::{Connector, Rejection};
use crate::protocol::introspect::{RoleName, StatusDetails, StatusReport};
use serde::Serialize;

use crate::cli::client::blocking::{self, Connection};
use crate::cli::client::resp::Received;
use crate::cli::exit;

/// A server that takes longer counts as unreachable.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// One server's report, or the reason why there is none.
#[derive(Clone, Serialize)]
pub struct Probe {
    pub address: String,
    /// The member that should have answered, if it is known and has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<u32>,
    #[serde(flatten)]
    pub report: Option<StatusReport>,
    #[serde(flatten)]
    pub details: Option<StatusDetails>,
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
    pub fn of(address: &str, connector: &Connector) -> Probe {
        let opened = Connection::open(address, connector);
        let is_listening = opened.is_ok();
        match opened.and_then(|mut it| query(&mut it)) {
            Ok((report, details)) => Probe::answered(address, report, details),
            Err(error) => {
                let code = blocking::exit_code(&error);
                let (address, error) = (address.to_owned(), Some(error.to_string()));
                Probe {
                    address,
                    member: None,
                    report: None,
                    details: None,
                    error,
                    code,
                    is_listening,
                }
            }
        }
    }

    pub fn answered(address: &str, report: StatusReport, details: StatusDetails) -> Probe {
        // Such a server refuses every request, and waiting does not change that.
        let is_excluded = matches!(details.health.as_deref(), Some("removed" | "cluster-exists"));
        let code = if is_excluded { exit::REFUSED } else { exit::OK };
        let (address, report, details) = (address.to_owned(), Some(report), Some(details));
        Probe { address, member: None, report, details, error: None, code, is_listening: true }
    }

    /// Queries all at once, so that the reports can be compared.
    pub fn of_all<'a>(
        addresses: impl IntoIterator<Item = &'a str>,
        connector: &Connector,
    ) -> Vec<Probe> {
        in_parallel(addresses, |address| Probe::of(address, connector))
    }

    /// The report, or else a message that names the address.
    pub fn report(&self) -> Result<&StatusReport, String> {
        let error = self.error.as_deref().unwrap_or_default();
        self.report.as_ref().ok_or_else(|| format!("{} {error}", self.address))
    }

    /// Whether the server that has answered is a read replica.
    pub fn is_read_replica(&self) -> bool {
        let mut both = self.report.iter().zip(&self.details);
        both.any(|(report, details)| details.read_replicas.contains(&report.server))
    }

    /// A leader can serve reads and writes once it has committed an entry of its own term (§8).
    pub fn is_serving_leader(&self) -> bool {
        let is_serving =
            |report: &StatusReport| report.role == RoleName::Leader && report.committed_in_term;
        self.report.as_ref().is_some_and(is_serving)
    }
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
pub fn confirm_all<'a>(
    addresses: impl IntoIterator<Item = &'a str>,
    connector: &Connector,
    timeout: Duration,
) -> Result<(), Unready> {
    let confirm = |address: &str| {
        let read = || Connection::open(address, connector)?.call_line("LASTINDEX", timeout);
        let problem = match read() {
            Ok(Received::Integer(_)) => return Ok(()),
            Ok(Received::Error(error)) => error,
            Ok(other) => blocking::unexpected(&format!("{other:?}")).to_string(),
            Err(error) if Rejection::is_denial(&error) => {
                return Err(Unready::Denied(format!("{address} {error}")));
            }
            Err(error) => error.to_string(),
        };
        Err(Unready::NotYet(format!("{address} does not serve reads: {problem}")))
    };
    in_parallel(addresses, confirm).into_iter().collect()
}

fn in_parallel<'a, T: Send>(
    addresses: impl IntoIterator<Item = &'a str>,
    call: impl Fn(&'a str) -> T + Sync,
) -> Vec<T> {
    let call = &call;
    thread::scope(|scope| {
        let threads: Vec<_> =
            addresses.into_iter().map(|it| scope.spawn(move || call(it))).collect();
        threads.into_iter().map(|thread| thread.join().expect("a query does not panic")).collect()
    })
}

/// Sends STATUS.
pub fn query(connection: &mut Connection) -> io::Result<(StatusReport, StatusDetails)> {
    let unexpected = |reply: Received| blocking::unexpected(&format!("{reply:?}"));
    let items = match connection.call_line("STATUS", REPLY_TIMEOUT)? {
        Received::Array(items) => items,
        Received::Error(error) => return Err(Rejection::Refused(error).into()),
        other => return Err(unexpected(other)),
    };
    let lines = items.into_iter().map(|item| match item {
        Received::Text(line) => Ok(line),
        other => Err(unexpected(other)),
    });
    let lines = lines.collect::<io::Result<Vec<String>>>()?;
    let report = StatusReport::parse_lines(&lines).map_err(io::Error::other)?;
    Ok((report, StatusDetails::parse_lines(&lines).map_err(io::Error::other)?))
}
