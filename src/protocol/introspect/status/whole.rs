//! The whole reply to STATUS, as the tools use it.

use serde::Serialize;

use super::{RoleName, StatusDetails, StatusError, StatusReport};
use crate::protocol::introspect::{MembersReport, Problem};

/// In JSON, the fields of all parts are in one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ServerStatus {
    #[serde(flatten)]
    pub report: StatusReport,
    #[serde(flatten)]
    pub details: StatusDetails,
    pub problems: Vec<Problem>,
}

impl ServerStatus {
    pub fn parse_lines(lines: &[String]) -> Result<ServerStatus, StatusError> {
        let report = StatusReport::parse_lines(lines)?;
        let mut problems = Problem::parse_lines(lines);
        // A server updates its list only once a second.
        for (is_full, kind) in
            [(report.disk_full, "disk-full"), (report.memory_full, "memory-full")]
        {
            if is_full && problems.iter().all(|problem| problem.kind != kind) {
                problems
                    .insert(0, Problem::error(kind, "writes are refused", "read the server's log"));
            }
        }
        Ok(ServerStatus { report, details: StatusDetails::parse_lines(lines)?, problems })
    }

    pub fn is_damaged(&self) -> bool {
        self.problems.iter().any(Problem::is_damage)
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
