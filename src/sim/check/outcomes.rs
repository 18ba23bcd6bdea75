//! Checks that an entry has the same outcome on every server, and each time that it is replayed.
//!
//! Some commands may choose: SPOP picks members, and HGETALL an order. The reference model cannot
//! predict a choice, so it follows the one recorded here, even if no client received the reply.

use std::collections::BTreeMap;

use crate::kv::command::Outcome;
use crate::sim::base::{CheckResult, HostId, ensure, id_of};

/// The outcomes of the entries that were executed, in runs with typed statements.
#[derive(Debug, Default)]
pub(crate) struct OutcomeChecker {
    /// By log index: the first server that applied the entry, and its outcome.
    first: BTreeMap<u64, (HostId, Outcome)>,
}

impl OutcomeChecker {
    pub(crate) fn on_outcome(
        &mut self,
        host: HostId,
        index: u64,
        outcome: &Outcome,
    ) -> CheckResult {
        let (other, first) = self.first.entry(index).or_insert_with(|| (host, outcome.clone()));
        ensure(first == outcome, "An entry has the same outcome everywhere", || {
            let (id, other) = (id_of(host), id_of(*other));
            format!("entry {index} returns {outcome:?} on {id}\n    and {first:?} on {other}")
        })
    }

    pub(crate) fn at(&self, index: u64) -> Option<&Outcome> {
        self.first.get(&index).map(|(_, outcome)| outcome)
    }
}
