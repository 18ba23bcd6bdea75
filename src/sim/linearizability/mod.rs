//! A linearizability checker for histories of single-key operations.
//!
//! # The property
//!
//! A history is *linearizable* if each operation can be assigned one instant between its call and
//! its return, such that a single register that executes the operations in that order returns the
//! results that the clients received. Three clients on one key:
//!
//! ```text
//!   time   0    1    2    3    4    5    6
//!   A      |--- SET x ----------|              returns OK
//!   B           |-GET-|                        returns x
//!   C                      |-GET-|             returns nothing
//! ```
//!
//! B saw x, so the SET precedes B's GET. C called after B returned, so C's GET follows B's, and
//! therefore the SET. But C saw nothing, so no order explains all three. Had C seen x, the order
//! SET, B, C would. Had C called at time 1, the order C, SET, B would.
//!
//! # The search (Wing and Gong; Lowe)
//!
//! Build the order from the front. An operation may come next if no other unplaced operation
//! returned before it was called. Execute it on the register, and backtrack if the result differs
//! from the recorded one. Three ideas make this fast:
//!
//! - **One key at a time.** Linearizability is compositional: a history is linearizable exactly if
//!   the history of each key is.
//! - **Memoization.** What may follow depends only on the *set* of placed operations and on the
//!   register's value, not on their order. Such a *configuration* is explored only once.
//! - **Read-only operations first.** An operation whose result shows that it changed nothing (a
//!   GET, a failed CAS) is placed as soon as its result matches, since it blocks no other there.
//!
//! # Unknown outcomes
//!
//! An operation that timed out or got `UNKNOWN` has no return: it may take effect at any later
//! time, or never. Each one doubles the search space, so they are pruned. One that changes nothing,
//! or whose effect is overwritten unobserved, is skipped; of two with the same action, the earlier
//! is placed first. A *refused* operation must be left out of the history. If it took effect
//! anyway, some other result will have no explanation.
//!
//! # Limits
//!
//! Multi-key commands are checked key by key, so a non-atomic MSET goes
//! unnoticed here. The problem is NP-complete: a search that exceeds its bound returns
//! [`Verdict::Undecided`], never a guess.

mod display;
mod outcome;
mod register;
mod search;

use std::collections::BTreeMap;

pub use outcome::Outcome;
pub use register::Action;

use crate::kv::bytes::Bytes;
use crate::kv::request::Command;
use search::{Search, SearchResult};

/// The default bound on memoized configurations per key. Each takes about 50 bytes, and a correct
/// history needs little more than one per operation.
const CONFIGURATIONS_MAX: usize = 4_000_000;

/// One operation on one key: its call time, return time and result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// The client. Used only in counterexamples.
    pub client: u64,
    /// The key.
    pub key: Bytes,
    /// The call time, in any monotonic unit such as microseconds or simulation steps.
    pub call: u64,
    /// The return time, or `None` if the outcome is unknown. An operation that returns at the very
    /// time another is called is concurrent with it.
    pub ret: Option<u64>,
    /// The request.
    pub action: Action,
    /// The result. `None` with a `ret` means that the operation took effect but its result is not
    /// known. Ignored without a `ret`.
    pub outcome: Option<Outcome>,
}

impl Operation {
    /// Splits a command into one operation per key.
    ///
    /// A DEL of several keys returns a sum, so its parts have a result only if the sum determines
    /// it.
    pub fn per_key(
        client: u64,
        command: &Command,
        (call, ret): (u64, Option<u64>),
        outcome: Option<&Outcome>,
    ) -> Vec<Operation> {
        let mut actions: BTreeMap<Bytes, Action> = BTreeMap::new();
        for (key, action) in Action::per_key(command) {
            // If a key is repeated, the last action wins, which is right for MSET and DEL.
            actions.insert(key, action);
        }
        let parts = actions.len();
        let outcome = match outcome {
            Some(Outcome::Integer(sum)) if parts > 1 => match usize::try_from(*sum) {
                Ok(0) => Some(Outcome::Integer(0)),
                Ok(sum) if sum == parts => Some(Outcome::Integer(1)),
                _ => None,
            },
            other => other.cloned(),
        };
        let part = |(key, action)| {
            let outcome = outcome.clone();
            Operation { client, key, call, ret, action, outcome }
        };
        actions.into_iter().map(part).collect()
    }
}

/// The result of checking a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Some order explains every result.
    Linearizable,
    /// No order does.
    Violation(Box<Violation>),
    /// The search exceeded its bound. Use fewer clients per key, or fewer unknown outcomes.
    Undecided {
        /// The key on which the search gave up.
        key: Bytes,
    },
}

impl Verdict {
    /// Panics with the counterexample unless the history is linearizable.
    pub fn expect_linearizable(&self) {
        assert!(matches!(self, Verdict::Linearizable), "Linearizability: {self}");
    }
}

/// A minimized counterexample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The key whose operations cannot be ordered.
    pub key: Bytes,
    /// The shortest non-linearizable prefix of the key's history, sorted by call. Operations that
    /// return after its end have no outcome.
    pub prefix: Vec<Operation>,
    /// The longest valid order, as positions in `prefix`.
    pub explained: Vec<usize>,
    /// The register's value after `explained`.
    pub value: Option<Bytes>,
    /// The operations (positions in `prefix`) of which one must come next, each with the result
    /// that the register would return.
    pub stuck: Vec<(usize, Outcome)>,
}

/// Checks a history. It may contain any number of keys and clients, in any order.
pub fn check(history: &[Operation]) -> Verdict {
    check_within(history, CONFIGURATIONS_MAX)
}

/// Like [`check`], with a custom bound on the memoized configurations per key.
pub fn check_within(history: &[Operation], configurations_max: usize) -> Verdict {
    let mut keys: BTreeMap<&Bytes, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        let in_order = operation.ret.is_none_or(|ret| operation.call <= ret);
        assert!(in_order, "an operation returns after its call: {operation}");
        keys.entry(&operation.key).or_default().push(operation);
    }
    for (key, mut operations) in keys {
        operations.sort_by_key(|operation| operation.call);
        match Search::new(&operations).run(configurations_max) {
            SearchResult::Linearizable => {}
            SearchResult::NoOrder { .. } => {
                return shortest_violation(key, &operations, configurations_max);
            }
            SearchResult::BoundExceeded => return Verdict::Undecided { key: key.clone() },
        }
    }
    Verdict::Linearizable
}

/// Finds the shortest non-linearizable prefix. Every prefix of a linearizable history is
/// linearizable, so binary search over the return times works.
fn shortest_violation(
    key: &Bytes,
    operations: &[&Operation],
    configurations_max: usize,
) -> Verdict {
    let mut returns: Vec<u64> = operations.iter().filter_map(|operation| operation.ret).collect();
    returns.sort_unstable();
    let cut = |time: u64| -> Vec<Operation> {
        let called = operations.iter().filter(|operation| operation.call <= time);
        let as_seen = |operation: &&Operation| {
            let returned = operation.ret.is_some_and(|ret| ret <= time);
            let mut operation = Operation::clone(operation);
            if !returned {
                operation.ret = None;
                operation.outcome = None;
            }
            operation
        };
        called.map(as_seen).collect()
    };
    let run = |prefix: &[Operation]| {
        Search::new(&prefix.iter().collect::<Vec<_>>()).run(configurations_max)
    };
    let is_linearizable = |time: &u64| !matches!(run(&cut(*time)), SearchResult::NoOrder { .. });
    let first = returns.partition_point(is_linearizable).min(returns.len().saturating_sub(1));
    let time = *returns.get(first).expect("a history without returns is always linearizable");
    let prefix = cut(time);
    match run(&prefix) {
        SearchResult::NoOrder { explained, value, stuck } => {
            let key = key.clone();
            Verdict::Violation(Box::new(Violation { key, prefix, explained, value, stuck }))
        }
        // Happens only if a prefix needs more configurations than the whole history.
        SearchResult::Linearizable | SearchResult::BoundExceeded => {
            Verdict::Undecided { key: key.clone() }
        }
    }
}
