//! Checks what a client that pipelines its requests may rely on.
//!
//! Pipelined requests overlap in time, so linearizability allows any order among them, and it says
//! nothing about stale reads or refusals.

use std::collections::BTreeMap;

use super::HistoryChecker;
use super::replay::Replay;
use crate::kv::reply::Reply;
use crate::sim::base::{CheckResult, Violation, ensure};
use crate::sim::workload::ClientRequest;

impl HistoryChecker<'_> {
    /// After a refusal that invites a retry, no request of that pipeline has a result, and none is
    /// in the log.
    pub(crate) fn check_refused_pipelines(&self) -> CheckResult {
        self.history.iter().enumerate().try_for_each(|(op_id, entry)| {
            let was_executed = entry.outcome.is_some() || self.executed.contains_key(&op_id);
            ensure(
                !(entry.follows_refusal && was_executed),
                "Nothing is executed after a refusal",
                || format!("{entry:?} was executed"),
            )
        })
    }

    /// Each connection's replies are explained by log indexes that never decrease. The lowest index
    /// that explains a reply leaves the most choice for the next, so no search is needed.
    pub(super) fn check_monotonic(&self, replay: &Replay) -> CheckResult {
        let mut seen_by_connection: BTreeMap<u64, (u64, bool)> = BTreeMap::new();
        for (op_id, entry) in self.history.iter().enumerate() {
            let (Some(ret), Some(outcome)) = (entry.ret, &entry.outcome) else { continue };
            let (seen, was_write) = seen_by_connection.entry(entry.connection).or_default();
            let follows_write = std::mem::replace(was_write, entry.asked.proposal().is_some());
            let called_at = replay.committed_by(entry.call.saturating_sub(1));
            let current = (*seen).max(called_at);
            let until = replay.committed_by(ret);
            let lowest = |query, from| (from..=until).find(|at| replay.allows(query, *at, entry));
            let index = match (&entry.asked, outcome) {
                (ClientRequest::Write(_), _) => {
                    let first = *seen + u64::from(!follows_write);
                    replay.find_entry(op_id, &entry.asked, outcome, (first, called_at, until)).ok()
                }
                (ClientRequest::Read(query), _) => lowest(query, current),
                (ClientRequest::Stale(query), _) => lowest(query, *seen),
                (ClientRequest::Wait { .. }, Reply::Integer(index)) => {
                    u64::try_from(*index).ok().filter(|index| index >= seen)
                }
                (ClientRequest::Wait { .. }, _) => None,
            };
            *seen = index.ok_or_else(|| Violation {
                property: "A connection's replies never go back in time",
                detail: format!("{entry:?}\n    an earlier reply has already shown index {seen}"),
            })?;
        }
        Ok(())
    }
}
