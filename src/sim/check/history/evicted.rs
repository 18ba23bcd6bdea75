//! Checks that a ONCE is not executed again after its client has been evicted.
//!
//! No run lasts the day after which a client is evicted. So the check continues the run: a state
//! machine applies the committed log, lets a day pass, and is restored from its snapshot. Then the
//! clients repeat every ONCE that they know was executed.

use super::HistoryChecker;
use crate::config::limits::ONCE_IDLE_MS_MAX;
use crate::kv::StateMachine;
use crate::kv::reply::{Error, InvalidRequest, Reply, Unknown};
use crate::kv::request::{Proposal, RequestId, encoding};
use crate::kv::snapshot::{self, Restore};
use crate::sim::base::{CheckResult, ensure};
use crate::sim::workload::{HistoryEntry, is_not_executed};

impl HistoryChecker<'_> {
    /// `machine` has applied the committed log.
    pub(super) fn check_evicted_clients(&self, machine: StateMachine) -> CheckResult {
        let mut executed = self.history.iter().filter_map(executed_once).peekable();
        if executed.peek().is_none() {
            return Ok(());
        }
        let mut machine = a_day_later(machine);
        for (sequence, write) in (1..).zip(executed) {
            let mut command = encoding::encode(&write, 0);
            let request = RequestId { server: u32::MAX, incarnation: 1, sequence };
            encoding::tag(&mut command, request, sequence);
            let index = machine.applied_index() + 1;
            let now_ms = machine.clock_ms();
            let body = encoding::decode(&command).expect("it was just encoded");
            let applied = machine.apply_body(index, now_ms, body, &mut Vec::new());
            let outcome = applied.and_then(|it| it.reply);
            let is_unknown = matches!(
                outcome.as_ref().and_then(Reply::as_error),
                Some(Error::Unknown(Unknown::OnceForgotten { .. }))
            );
            ensure(is_unknown, "ONCE is executed once", || {
                format!("repeated after its client was evicted, {write} returns {outcome:?}")
            })?;
        }
        Ok(())
    }
}

fn a_day_later(mut machine: StateMachine) -> StateMachine {
    let later_ms = machine.clock_ms() + ONCE_IDLE_MS_MAX;
    machine.apply_leader_entry(machine.applied_index() + 1, later_ms, None, &mut Vec::new());
    let mut restore = Restore::default();
    let written = snapshot::write(&machine, &mut |item| restore.item(item));
    written.and_then(|()| restore.finish()).expect("a state is restored from its snapshot")
}

/// The request, if it is a ONCE whose reply shows that it was executed.
fn executed_once(entry: &HistoryEntry) -> Option<Proposal> {
    let write = entry.asked.proposal().filter(|it| matches!(it, Proposal::Once { .. }))?.clone();
    let outcome = entry.outcome.as_ref()?;
    let is_rejected = matches!(
        outcome.as_error(),
        Some(
            Error::Unknown(Unknown::OnceUnknownClient)
                | Error::Invalid(InvalidRequest::OnceGap { .. })
        )
    );
    (!is_rejected && !is_not_executed(outcome)).then_some(write)
}
