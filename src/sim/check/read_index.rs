//! A read index must cover every entry that was committed, on any server, when it was requested.
//! Otherwise a client could read stale data (diss. §6.4).

use std::collections::BTreeMap;

use super::SafetyChecker;
use crate::raft::types::Index;
use crate::server::gateway::message::{PeerMessage, ReadRequestId};
use crate::sim::base::{CheckResult, HostId, ensure, id_of};
use crate::sim::workload::{ClientRequest, HistoryEntry};

const COVERS_COMMITS: &str = "A read index covers all earlier commits";

/// Matches ReadIndex replies with their requests.
#[derive(Debug, Default)]
pub(crate) struct ReadIndexChecker {
    /// For each unanswered request, the number of committed entries when it was sent.
    committed_at_request: BTreeMap<(HostId, ReadRequestId), usize>,
}

impl ReadIndexChecker {
    /// Observes a gateway message that is sent while `committed` entries are committed.
    pub(crate) fn on_send(
        &mut self,
        (from, to): (HostId, HostId),
        message: &PeerMessage,
        committed: usize,
    ) -> CheckResult {
        match *message {
            PeerMessage::ReadIndexRequest { request } => {
                self.committed_at_request.insert((from, request), committed);
                Ok(())
            }
            PeerMessage::ReadIndexReply { request, read_index } => {
                let required = self.committed_at_request.remove(&(to, request)).unwrap_or(0);
                let covers = read_index.0 >= required as u64;
                ensure(covers, COVERS_COMMITS, || {
                    let from = id_of(from);
                    let to = id_of(to);
                    format!("{from} sends {to} read index {read_index}; {required} was committed")
                })
            }
            _ => Ok(()),
        }
    }
}

/// Checks a client's read that executes on the state at index `applied`. The history shows a stale
/// read only if its key has changed, while this shows every one.
pub(crate) fn check_read(read: &HistoryEntry, applied: u64, log: &SafetyChecker) -> CheckResult {
    let next = Index(applied + 1);
    let is_stale = matches!(read.asked, ClientRequest::Read(_))
        && next.0 <= log.committed_count() as u64
        && log.committed_at(next) <= read.call;
    ensure(!is_stale, COVERS_COMMITS, || {
        format!("{read:?} executes at index {applied}, but {next} was committed before its call")
    })
}
