//! Checks the clients' history at the end of a run, in seven independent ways.
//!
//! 1. Outcomes (this file): a refused write is not in the log, an acknowledged one is, and the
//!    writes of one connection are in the order in which they were sent.
//! 2. `linearizable`: one register per key explains the replies to plain requests.
//! 3. `replay`: a reference model that executes the committed log produces the same replies.
//! 4. `pipelines`: nothing is executed after a refusal, and replies never go back in time.
//! 5. `lateness`: no read lags behind the true time.
//! 6. `states`: in runs with typed statements, every server ends with the model's keys.
//! 7. `waits`: blocking pops lose no element, miss none, and make no needless attempt.

mod evicted;
mod lateness;
mod linearizable;
mod model;
mod offender;
mod pipelines;
mod replay;
mod states;
mod timeline;
mod waits;

use std::collections::BTreeMap;

pub use model::ReferenceModel;
pub(crate) use offender::Offender;

use super::SafetyChecker;
use crate::kv::request::encoding::{self, EntryBody};
use crate::raft::types::{Command, Index, Payload};
use crate::sim::base::{CheckResult, ensure};
use crate::sim::workload::{HistoryEntry, op_id_of};

/// Compares the clients' history with the committed log.
#[derive(Debug)]
pub(crate) struct HistoryChecker<'a> {
    /// The source of the committed log and of the step at which each entry was committed.
    log: &'a SafetyChecker,
    history: &'a [HistoryEntry],
    /// The log index at which each write was executed, by operation id.
    executed: BTreeMap<usize, Index>,
}

impl<'a> HistoryChecker<'a> {
    pub(crate) fn new(log: &'a SafetyChecker, history: &'a [HistoryEntry]) -> HistoryChecker<'a> {
        let mut executed = BTreeMap::new();
        for entry in log.committed() {
            let Payload::Command(bytes) = &entry.payload else { continue };
            let Ok(EntryBody::Proposal(header, write)) = encoding::decode(&bytes.0) else {
                continue;
            };
            let executed_here = log.executed_at(&header.request) == Some(entry.id.index.0);
            if executed_here && let Some(op_id) = op_id_of(&write) {
                executed.insert(op_id, entry.id.index);
            }
        }
        HistoryChecker { log, history, executed }
    }

    /// Checks that no write was refused that had left its gateway. Whether such a write commits
    /// after all is a matter of luck.
    pub(crate) fn check_sent_writes(&self, sent: &[Command]) -> CheckResult {
        if !self.history.iter().any(|entry| entry.refused) {
            return Ok(());
        }
        for command in sent {
            let Ok(EntryBody::Proposal(_, write)) = encoding::decode(&command.0) else { continue };
            let Some(entry) = op_id_of(&write).and_then(|it| self.history.get(it)) else {
                continue;
            };
            let is_refused = entry.refused && entry.asked.proposal().and_then(op_id_of).is_some();
            ensure(!is_refused, "A write that was sent is never refused", || {
                format!("{entry:?} had been forwarded or appended")
            })?;
        }
        Ok(())
    }

    /// Checks what "refused" and "done" guarantee, and that retries do not reorder a pipeline.
    pub(crate) fn check_outcomes(&self) -> CheckResult {
        let mut last_index_by_connection: BTreeMap<u64, Index> = BTreeMap::new();
        for (op_id, entry) in self.history.iter().enumerate() {
            if entry.asked.proposal().and_then(op_id_of).is_none() {
                continue;
            }
            let index = self.executed.get(&op_id);
            ensure(!entry.refused || index.is_none(), "A refused write is never executed", || {
                format!("{entry:?} was executed")
            })?;
            ensure(
                entry.ret.is_none() || index.is_some(),
                "An acknowledged write is committed",
                || format!("{entry:?} is not in the committed log"),
            )?;
            let Some(&index) = index else { continue };
            let step = self.log.committed_at(index);
            let during_call = entry.call <= step && entry.ret.is_none_or(|ret| step <= ret);
            ensure(during_call, "An acknowledged write is committed", || {
                format!("{entry:?} was committed at step {step}")
            })?;
            let previous = last_index_by_connection.insert(entry.connection, index);
            let in_order = previous.is_none_or(|previous| previous < index);
            ensure(in_order, "A connection's requests are executed in order", || {
                format!("{entry:?} is at index {index}, an earlier request at {previous:?}")
            })?;
        }
        Ok(())
    }
}
