//! Finds the request that a violation of the history is about, so that a replay can show it.

use super::HistoryChecker;
use crate::sim::base::Violation;

/// A request whose outcome is wrong.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Offender {
    pub(crate) op_id: usize,
    /// The step of its result or, if it has none, of its call.
    pub(crate) step: u64,
}

impl HistoryChecker<'_> {
    /// `violation` must be the result of one of this checker's checks.
    pub(crate) fn offender(&self, violation: &Violation) -> Option<Offender> {
        // Each check but that of linearizability starts its report with the request.
        let mut requests = self.history.iter();
        let op_id = requests.position(|it| violation.detail.starts_with(&format!("{it:?}")));
        let op_id = op_id.or_else(|| self.first_unexplained())?;
        let entry = &self.history[op_id];
        Some(Offender { op_id, step: entry.ret.unwrap_or(entry.call) })
    }
}
