//! Queries one server with STATUS.

use std::io;
use std::time::Duration;

use raft_server::protocol::introspect::{RoleName, StatusDetails, StatusReport};
use serde::Serialize;
use thiserror::Error;

use crate::cli::client::{self, Connection, Reply};
use crate::cli::exit;

/// A server that takes longer counts as unreachable.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// One server's report, or the reason why there is none.
#[derive(Serialize)]
pub struct Probe<'a> {
    pub address: &'a str,
    #[serde(flatten)]
    pub report: Option<StatusReport>,
    #[serde(flatten)]
    pub details: Option<StatusDetails>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The exit code that this result calls for.
    #[serde(skip)]
    pub code: i32,
}

#[derive(Debug, Error)]
enum ProbeError {
    #[error("{0}")]
    Failed(#[from] io::Error),
    #[error("refused: {0}")]
    Refused(String),
}

impl<'a> Probe<'a> {
    pub fn of(address: &'a str) -> Probe<'a> {
        match query(address) {
            Ok((report, details)) => Probe::answered(address, report, details),
            Err(error) => {
                let refused = matches!(error, ProbeError::Refused(_));
                let code = if refused { exit::REFUSED } else { exit::FAILED };
                Probe { address, report: None, details: None, error: Some(error.to_string()), code }
            }
        }
    }

    pub fn answered(address: &'a str, report: StatusReport, details: StatusDetails) -> Probe<'a> {
        Probe { address, report: Some(report), details: Some(details), error: None, code: exit::OK }
    }

    /// A leader can serve reads and writes once it has committed an entry of its own term (§8).
    pub fn is_serving_leader(&self) -> bool {
        let is_serving =
            |report: &StatusReport| report.role == RoleName::Leader && report.committed_in_term;
        self.report.as_ref().is_some_and(is_serving)
    }
}

fn query(address: &str) -> Result<(StatusReport, StatusDetails), ProbeError> {
    let unexpected = |reply: Reply| client::unexpected(&format!("{reply:?}"));
    let items = match Connection::open(address)?.call_line("STATUS", REPLY_TIMEOUT)? {
        Reply::Array(items) => items,
        Reply::Error(error) => return Err(ProbeError::Refused(error)),
        other => return Err(unexpected(other).into()),
    };
    let lines = items.into_iter().map(|item| match item {
        Reply::Text(line) => Ok(line),
        other => Err(unexpected(other)),
    });
    let lines = lines.collect::<io::Result<Vec<String>>>()?;
    let report = StatusReport::parse_lines(&lines).map_err(io::Error::other)?;
    Ok((report, StatusDetails::parse_lines(&lines).map_err(io::Error::other)?))
}
