//! Translates the plain requests of a history for the linearizability checker.

use std::ops::Range;

use super::HistoryChecker;
use crate::kv::database::Database;
use crate::kv::request::{self, Command, Proposal, Query, Statement};
use crate::sim::base::Violation;
use crate::sim::linearizability::{self, Action, Operation, Verdict};
use crate::sim::workload::{ClientRequest, HistoryEntry, is_stateful_key};

/// The search's bound for one key, small enough to keep a run fast.
const CONFIGURATIONS_MAX: usize = 50_000;

/// The subdivisions of a step under [`Timing::Commit`]. No step commits more entries than this.
const INSTANTS_PER_STEP: u64 = 1 << 24;

/// When a write may have taken effect. A correct history is linearizable under both.
#[derive(Clone, Copy)]
enum Timing {
    /// At any time between its call and its return. This is the guarantee that clients have, and it
    /// assumes nothing about the server. But many concurrent writes can allow too many orders.
    Client,
    /// At the instant it was committed. This is stricter and leaves only one order of the writes.
    Commit,
}

impl Timing {
    fn instant(self, step: u64) -> u64 {
        match self {
            Timing::Client => step,
            Timing::Commit => step * INSTANTS_PER_STEP,
        }
    }
}

impl HistoryChecker<'_> {
    /// Checks linearizability. `Ok(false)` means that the search exceeded its bound undecided.
    pub(crate) fn check_linearizable(&self) -> Result<bool, Violation> {
        for timing in [Timing::Client, Timing::Commit] {
            match self.verdict(timing) {
                Verdict::Linearizable => return Ok(true),
                Verdict::Undecided { .. } => {}
                Verdict::Violation(found) => {
                    return Err(Violation {
                        property: "Linearizability",
                        detail: found.to_string(),
                    });
                }
            }
        }
        Ok(false)
    }

    /// The operation id of the request with whose result the history stops being linearizable.
    pub(super) fn first_unexplained(&self) -> Option<usize> {
        [Timing::Client, Timing::Commit].into_iter().find_map(|timing| {
            let Verdict::Violation(found) = self.verdict(timing) else { return None };
            let stuck = found.stuck.iter().map(|(position, _)| *position);
            // Of the results that end the prefix, prefer one that the register contradicts.
            let positions = (0..found.prefix.len()).chain(stuck);
            let last = positions.map(|position| &found.prefix[position]).max_by_key(|it| it.ret)?;
            (0..self.history.len()).find(|at| self.operations(*at..at + 1, timing).contains(last))
        })
    }

    fn verdict(&self, timing: Timing) -> Verdict {
        linearizability::check_within(
            &self.operations(0..self.history.len(), timing),
            CONFIGURATIONS_MAX,
        )
    }

    fn operations(&self, op_ids: Range<usize>, timing: Timing) -> Vec<Operation> {
        let mut operations = Vec::with_capacity(op_ids.len());
        for op_id in op_ids.filter(|op_id| !self.history[*op_id].refused) {
            let entry = &self.history[op_id];
            match &entry.asked {
                ClientRequest::Write(Proposal::Single(Statement {
                    database: Database::FIRST,
                    action: request::Action::Command(command),
                })) => {
                    let Some(interval) = self.interval(op_id, timing) else { continue };
                    // The second key of a DEL only makes the write unique.
                    let command = match command {
                        Command::Delete { keys } => &Command::Delete { keys: keys[..1].to_vec() },
                        other => other,
                    };
                    let outcome = entry.outcome.clone().map(Into::into);
                    operations.extend(Operation::per_key(
                        entry.client,
                        command,
                        interval,
                        outcome.as_ref(),
                    ));
                }
                ClientRequest::Read(Statement {
                    database: Database::FIRST,
                    action: request::Action::Query(query),
                }) => operations.extend(read(entry, query, timing)),
                _ => {}
            }
        }
        operations.retain(|operation| !is_stateful_key(&operation.key));
        operations
    }

    /// The interval in which a write took effect, or `None` if it never did.
    ///
    /// For the client, a write with an unknown outcome may take effect at any time or never, which
    /// doubles the search. The simulator knows more: a write that is not in the log never happened,
    /// and one that is had happened once it was committed. That leaves fewer explanations for the
    /// other replies, so the check becomes both stricter and faster.
    fn interval(&self, op_id: usize, timing: Timing) -> Option<(u64, Option<u64>)> {
        let entry = &self.history[op_id];
        let index = self.executed.get(&op_id).copied();
        let committed = index.map(|index| self.log.committed_at(index));
        match timing {
            Timing::Client => {
                let latest = entry.ret.into_iter().chain(committed).min()?;
                Some((entry.call, Some(latest.max(entry.call))))
            }
            Timing::Commit => {
                // Entries committed in the same step are ordered by their index.
                let instant = timing.instant(committed?) + index?.0 % INSTANTS_PER_STEP;
                Some((instant, Some(instant)))
            }
        }
    }
}

/// A read as a register operation. A read without a result constrains nothing and is left out.
fn read(entry: &HistoryEntry, query: &Query, timing: Timing) -> Option<Operation> {
    let ret = entry.ret?;
    let (key, action) = match query {
        Query::Get { key } => (key, Action::Get),
        Query::Length { key } => (key, Action::Length),
        Query::Exists { keys } => (keys.first()?, Action::Exists),
        _ => return None,
    };
    Some(Operation {
        client: entry.client,
        key: key.clone(),
        call: timing.instant(entry.call),
        ret: Some(timing.instant(ret + 1) - 1),
        action,
        outcome: entry.outcome.clone().map(Into::into),
    })
}
