//! A read index must cover every entry that was committed, on any server, when it was requested.
//! Otherwise a client could read stale data (diss. §6.4).

use std::collections::BTreeMap;

use crate::gateway::message::{PeerMessage, ReadRequestId};
use crate::sim::base::{CheckResult, HostId, ensure, id_of};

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
            PeerMessage::ReadQuestion { question } => {
                self.committed_at_request.insert((from, question), committed);
                Ok(())
            }
            PeerMessage::ReadAnswer { question, read_index } => {
                let required = self.committed_at_request.remove(&(to, question)).unwrap_or(0);
                let covers = read_index.0 >= required as u64;
                ensure(covers, "A read index covers all earlier commits", || {
                    let (from, to) = (id_of(from), id_of(to));
                    format!("{from} sends {to} read index {read_index}; {required} was committed")
                })
            }
            _ => Ok(()),
        }
    }
}
