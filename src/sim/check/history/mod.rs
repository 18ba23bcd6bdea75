//! Checks the clients' history at the end of a run, in eight independent ways.
//!
//! 1. Outcomes (this file): a refused write is not in the log, an acknowledged one is, and the
//!    writes of one connection are in the order in which they were sent.
//! 2. `linearizable`: one register per key explains the replies to plain requests.
//! 3. `replay`: a reference model that executes the committed log produces the same replies. For
//!    the commands that it lacks, a `reference` state machine does.
//! 4. `pipelines`: nothing is executed after a refusal, and replies never go back in time.
//! 5. `lateness`: no read lags behind the true time.
//! 6. `states`: in runs with typed statements, every server ends with the model's keys.
//! 7. `waits`: blocking pops lose no element, miss none, and make no needless attempt.
//! 8. `finality`: a transaction is executed whole, and nothing but a blocking pop can be undone.

mod evicted;
mod finality;
mod lateness;
mod linearizable;
mod model;
mod offender;
mod pipelines;
mod reference;
mod replay;
mod states;
mod timeline;
mod waits;

use std::collections::BTreeMap;

pub use model::ReferenceModel;
pub(crate) use offender::Offender;

use super::SafetyChecker;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::request::{self, Action, Condition, Proposal, RequestId, Statement, encoding};
use crate::raft::types::{Command, Index, Payload};
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{CheckResult, ensure};
use crate::sim::workload::HistoryEntry;

/// A request as its client knows it: the connection in the history, and the position on it.
pub(crate) type Origin = (ClientId, Slot);

/// The origin of each write that has left its gateway. For merged SETs it is that of the first.
pub(crate) type Origins = BTreeMap<RequestId, Origin>;

/// Compares the clients' history with the committed log.
#[derive(Debug)]
pub(crate) struct HistoryChecker<'a> {
    /// The source of the committed log and of the step at which each entry was committed.
    log: &'a SafetyChecker,
    history: &'a [HistoryEntry],
    origins: &'a Origins,
    /// The operation ids of each connection, by slot.
    op_ids: BTreeMap<u64, Vec<usize>>,
    /// The log index at which each write was executed, by operation id.
    executed: BTreeMap<usize, Index>,
}

impl<'a> HistoryChecker<'a> {
    pub(crate) fn new(
        log: &'a SafetyChecker,
        history: &'a [HistoryEntry],
        origins: &'a Origins,
    ) -> HistoryChecker<'a> {
        let mut op_ids: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
        for (op_id, entry) in history.iter().enumerate() {
            op_ids.entry(entry.connection).or_default().push(op_id);
        }
        let mut checker =
            HistoryChecker { log, history, origins, op_ids, executed: BTreeMap::new() };
        for entry in log.committed() {
            if let Payload::Command(command) = &entry.payload
                && let Ok(request) = encoding::request_id(&command.0)
                && log.executed_at(&request) == Some(entry.id.index.0)
            {
                let op_ids = checker.op_ids_of(command);
                checker.executed.extend(op_ids.into_iter().map(|op_id| (op_id, entry.id.index)));
            }
        }
        checker
    }

    /// The operations that a command in the log stands for. The server has named the first, so they
    /// are compared: a server that confuses its requests then seems to have lost one.
    fn op_ids_of(&self, command: &Command) -> Vec<usize> {
        let origin = encoding::request_id(&command.0).ok().and_then(|it| self.origins.get(&it));
        let op_ids = origin.and_then(|(id, slot)| self.op_ids.get(&id.0)?.get(slot.0 as usize..));
        let (Some(op_ids), Some(logged)) = (op_ids, encoding::decode_untagged(&command.0)) else {
            return Vec::new();
        };
        if self.history[op_ids[0]].asked.is_logged_as(&logged) {
            return vec![op_ids[0]];
        }
        // Consecutive SETs may have become one MSET.
        let wanted = plain_writes(&logged);
        let mut merged = Vec::new();
        for (position, op_id) in op_ids.iter().enumerate() {
            let next = self.history[*op_id].asked.proposal().map(plain_writes).unwrap_or_default();
            if next.is_empty() {
                break;
            }
            merged.extend(next);
            if merged == wanted {
                return op_ids[..=position].to_vec();
            }
        }
        Vec::new()
    }

    /// Checks that no write was refused that had left its gateway. Whether such a write commits
    /// after all is a matter of luck.
    pub(crate) fn check_sent_writes(&self, sent: &[Command]) -> CheckResult {
        if !self.history.iter().any(|entry| entry.refused) {
            return Ok(());
        }
        for op_id in sent.iter().flat_map(|command| self.op_ids_of(command)) {
            let entry = &self.history[op_id];
            ensure(!entry.refused, "A write that was sent is never refused", || {
                format!("{entry:?} had been forwarded or appended")
            })?;
        }
        Ok(())
    }

    /// Checks what "refused" and "done" guarantee, and that retries do not reorder a pipeline.
    pub(crate) fn check_outcomes(&self) -> CheckResult {
        let mut last_index_by_connection: BTreeMap<u64, Index> = BTreeMap::new();
        for (op_id, entry) in self.history.iter().enumerate() {
            if entry.asked.proposal().is_none() {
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
            let in_order = previous.is_none_or(|previous| previous <= index);
            ensure(in_order, "A connection's requests are executed in order", || {
                format!("{entry:?} is at index {index}, an earlier request at {previous:?}")
            })?;
        }
        Ok(())
    }
}

/// What a SET or MSET without options writes. Empty for any other proposal.
fn plain_writes(proposal: &Proposal) -> Vec<(Database, &Bytes, &Bytes)> {
    let Proposal::Single(Statement { database, action: Action::Command(command) }) = proposal
    else {
        return Vec::new();
    };
    match command {
        request::Command::SetMany { pairs, if_absent: false } => {
            pairs.iter().map(|(key, value)| (*database, key, value)).collect()
        }
        request::Command::Set { key, value, .. }
            if *command == request::Command::set(key.clone(), value.clone(), Condition::Always) =>
        {
            vec![(*database, key, value)]
        }
        _ => Vec::new(),
    }
}
