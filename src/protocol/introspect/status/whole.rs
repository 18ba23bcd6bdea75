//! The whole reply to STATUS, as the tools use it.

use serde::Serialize;

use super::{RoleName, StatusDetails, StatusError, StatusReport};
use crate::protocol::introspect::MembersReport;

/// In JSON, the fields of both parts are in one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ServerStatus {
    #[serde(flatten)]
    pub report: StatusReport,
    #[serde(flatten)]
    pub details: StatusDetails,
}

impl ServerStatus {
    pub fn parse_lines(lines: &[String]) -> Result<ServerStatus, StatusError> {
        let report = StatusReport::parse_lines(lines)?;
        Ok(ServerStatus { report, details: StatusDetails::parse_lines(lines)? })
    }

    pub fn members(&self) -> MembersReport {
        MembersReport::from_status(&self.report, &self.details)
    }

    pub fn is_read_replica(&self) -> bool {
        self.details.read_replicas.contains(&self.report.server)
    }

    /// A leader can serve reads and writes once it has committed an entry of its own term (§8).
    pub fn is_serving_leader(&self) -> bool {
        self.report.role == RoleName::Leader && self.report.committed_in_term
    }

    /// Why clients should use another server, if they should.
    pub fn health_problem(&self) -> Option<&str> {
        self.details.health.as_deref().filter(|health| *health != "ok")
    }
}
