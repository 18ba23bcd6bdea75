//! The search for a linearization of one key's operations. The parent module explains the ideas.
//!
//! It is a depth-first search over *configurations*: the set of placed operations and the
//! register's value. Unplaced operations are kept in doubly linked lists. Placing one unlinks it,
//! and backtracking relinks it, both in constant time (Knuth's "dancing links").

use std::collections::{HashMap, HashSet};

use super::Operation;
use super::Outcome;
use crate::kv::bytes::Bytes;
use crate::sim::base::Random;

pub(super) enum SearchResult {
    /// All operations that returned can be ordered.
    Linearizable,
    /// No order exists. See `Violation` for the fields.
    NoOrder { explained: Vec<usize>, value: Option<Bytes>, stuck: Vec<(usize, Outcome)> },
    /// The search needed more configurations than allowed.
    BoundExceeded,
}

/// A circular doubly linked list of some of the numbers `0..count`, with `count` as its sentinel.
struct LinkedList {
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl LinkedList {
    fn new(count: usize, members: impl Iterator<Item = usize>) -> LinkedList {
        let mut list =
            LinkedList { next: vec![count; count + 1], previous: vec![count; count + 1] };
        for member in members {
            let last = list.previous[count];
            list.next[last] = member;
            list.previous[member] = last;
            list.next[member] = count;
            list.previous[count] = member;
        }
        list
    }

    fn remove(&mut self, member: usize) {
        let previous = self.previous[member];
        let next = self.next[member];
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    /// Undoes the most recent `remove`. A removed member keeps its links, so no search is needed.
    fn restore(&mut self, member: usize) {
        let previous = self.previous[member];
        let next = self.next[member];
        self.next[previous] = member;
        self.previous[next] = member;
    }
}

/// Interns the register's values, so that configurations can compare them as numbers.
struct Values {
    numbers: HashMap<Option<Vec<u8>>, usize>,
    all: Vec<Option<Vec<u8>>>,
}

/// The interned value of a missing key, which is every key's initial state.
const ABSENT: usize = 0;

impl Values {
    fn new() -> Values {
        Values { numbers: HashMap::from([(None, ABSENT)]), all: vec![None] }
    }

    fn number(&mut self, value: Option<Vec<u8>>) -> usize {
        *self.numbers.entry(value).or_insert_with_key(|value| {
            self.all.push(value.clone());
            self.all.len() - 1
        })
    }
}

/// A node of the search tree.
#[derive(Clone, Copy)]
struct Configuration {
    /// The set of placed operations, as the XOR of their 128-bit hashes. A collision is negligibly
    /// likely, and could only raise a false alarm, never hide a violation.
    placed: u128,
    /// The register's value, interned in `Values`.
    value: usize,
    /// The last placed operation had an unknown outcome. A blind write need not be tried next,
    /// since the same order without the unknown operation explains just as much.
    after_unknown: bool,
}

/// An operation that could come next.
struct Candidate {
    operation: usize,
    /// The value it leaves.
    value: usize,
    /// No alternative needs to be tried at this position.
    forced: bool,
}

/// One step down the tree.
struct Step {
    operation: usize,
    before: Configuration,
    /// See `Candidate`.
    forced: bool,
}

/// The state of the search over one key's operations.
pub(super) struct Search<'a> {
    /// Sorted by call time.
    operations: &'a [&'a Operation],
    /// The unplaced operations that returned, by call time.
    by_call: LinkedList,
    /// The same, by return time. The first must be placed before anything called after it returned.
    by_return: LinkedList,
    /// The unplaced writes with an unknown outcome, by call time.
    open: LinkedList,
    /// For each write with an unknown outcome, the previous such write with the same action.
    same_action: Vec<Option<usize>>,
    is_placed: Vec<bool>,
    /// The number of unplaced operations that returned.
    waiting: usize,
    current: Configuration,
    values: Values,
    order: Vec<Step>,
    seen: HashSet<(u128, usize, bool)>,
    /// The best attempt so far: its `waiting` count, its order, and the value that it leaves.
    best: (usize, Vec<usize>, usize),
}

impl<'a> Search<'a> {
    /// `operations` must be on one key and sorted by call time.
    pub(super) fn new(operations: &'a [&'a Operation]) -> Search<'a> {
        assert!(operations.is_sorted_by_key(|operation| operation.call), "sorted by call");
        let count = operations.len();
        let known = |&i: &usize| operations[i].ret.is_some();
        let open = |&i: &usize| operations[i].ret.is_none() && operations[i].action.is_write();
        let mut by_return: Vec<usize> = (0..count).filter(known).collect();
        by_return.sort_by_key(|&i| operations[i].ret);
        let waiting = by_return.len();

        let mut same_action = vec![None; count];
        let mut latest = HashMap::new();
        for i in (0..count).filter(open) {
            same_action[i] = latest.insert(&operations[i].action, i);
        }
        Search {
            operations,
            by_call: LinkedList::new(count, (0..count).filter(known)),
            by_return: LinkedList::new(count, by_return.into_iter()),
            open: LinkedList::new(count, (0..count).filter(open)),
            same_action,
            is_placed: vec![false; count],
            waiting,
            current: Configuration { placed: 0, value: ABSENT, after_unknown: false },
            values: Values::new(),
            order: Vec::new(),
            seen: HashSet::new(),
            best: (usize::MAX, Vec::new(), ABSENT),
        }
    }

    /// Searches depth first, memoizing at most `configurations_max` configurations.
    pub(super) fn run(mut self, configurations_max: usize) -> SearchResult {
        let mut tried = None; // the last operation tried in the current configuration
        while self.waiting > 0 {
            if self.seen.len() > configurations_max {
                return SearchResult::BoundExceeded;
            }
            tried = match self.candidate(tried) {
                Some(candidate) if self.place(&candidate) => None,
                Some(candidate) if !candidate.forced => Some(candidate.operation),
                _ => match self.backtrack() {
                    Some(operation) => Some(operation),
                    None => return self.counterexample(),
                },
            };
        }
        SearchResult::Linearizable
    }

    /// The next operation after `tried` that can be placed here.
    fn candidate(&mut self, mut tried: Option<usize>) -> Option<Candidate> {
        let first = self.by_return.next[self.operations.len()];
        let deadline =
            self.operations[first].ret.expect("`by_return` holds only returned operations");
        if tried.is_none()
            && let Some(operation) = self.read_only_candidate(deadline)
        {
            return Some(Candidate { operation, value: self.current.value, forced: true });
        }
        loop {
            let operation = self.next_waiting(tried, deadline)?;
            if let Some(value) = self.try_execute(operation) {
                return Some(Candidate { operation, value, forced: false });
            }
            tried = Some(operation);
        }
    }

    /// The next unplaced operation that was called by `deadline`. Those that returned come first;
    /// those with an unknown outcome are a last resort.
    fn next_waiting(&self, tried: Option<usize>, deadline: u64) -> Option<usize> {
        let end = self.operations.len();
        let in_time = |i: &usize| *i != end && self.operations[*i].call <= deadline;
        let returned = |i: usize| self.operations[i].ret.is_some();
        let in_open = match tried {
            Some(operation) if !returned(operation) => operation,
            _ => {
                let next = self.by_call.next[tried.unwrap_or(end)];
                if in_time(&next) {
                    return Some(next);
                }
                end
            }
        };
        Some(self.open.next[in_open]).filter(in_time)
    }

    /// An operation that can come next and whose result shows that it changed nothing. Moving it to
    /// the front keeps any valid order valid, so no alternative needs to be tried.
    fn read_only_candidate(&mut self, deadline: u64) -> Option<usize> {
        let mut operation = self.by_call.next[self.operations.len()];
        while let Some(&candidate) = self.operations.get(operation) {
            if candidate.call > deadline {
                return None;
            }
            let unchanged = |outcome: &Outcome| candidate.action.left_unchanged(outcome);
            if candidate.outcome.as_ref().is_some_and(unchanged)
                && self.try_execute(operation).is_some()
            {
                return Some(operation);
            }
            operation = self.by_call.next[operation];
        }
        None
    }

    /// The value that an operation leaves, unless it is pruned here or its result does not match.
    fn try_execute(&mut self, operation: usize) -> Option<usize> {
        let Operation { action, ret, outcome, .. } = self.operations[operation];
        if self.current.after_unknown && action.is_blind() {
            return None;
        }
        if self.same_action[operation].is_some_and(|same_action| !self.is_placed[same_action]) {
            return None;
        }
        let (new, result) = action.execute(self.values.all[self.current.value].as_deref());
        if ret.is_some() && outcome.as_ref().is_some_and(|outcome| *outcome != result) {
            return None;
        }
        let value = new.map_or(self.current.value, |new| self.values.number(new));
        (ret.is_some() || value != self.current.value).then_some(value)
    }

    /// Appends an operation to the order, unless that leads to a configuration seen before.
    fn place(&mut self, candidate: &Candidate) -> bool {
        let &Candidate { operation, value, forced } = candidate;
        let known = self.operations[operation].ret.is_some();
        let placed = self.current.placed ^ operation_hash(operation);
        let next = Configuration { placed, value, after_unknown: !known };
        if !self.seen.insert((next.placed, next.value, next.after_unknown)) {
            return false;
        }
        if known {
            self.by_call.remove(operation);
            self.by_return.remove(operation);
            self.waiting -= 1;
        } else {
            self.open.remove(operation);
        }
        self.is_placed[operation] = true;
        self.order.push(Step { operation, before: self.current, forced });
        self.current = next;
        true
    }

    /// Undoes operations until it reaches one that has alternatives, and returns that one.
    fn backtrack(&mut self) -> Option<usize> {
        if self.waiting < self.best.0 {
            let order = self.order.iter().map(|step| step.operation).collect();
            self.best = (self.waiting, order, self.current.value);
        }
        while let Some(Step { operation, before, forced }) = self.order.pop() {
            if self.operations[operation].ret.is_some() {
                self.by_return.restore(operation);
                self.by_call.restore(operation);
                self.waiting += 1;
            } else {
                self.open.restore(operation);
            }
            self.is_placed[operation] = false;
            self.current = before;
            if !forced {
                return Some(operation);
            }
        }
        None
    }

    /// Describes the best attempt, and the operations that could not follow it.
    fn counterexample(self) -> SearchResult {
        let (_, explained, value) = self.best;
        let value = &self.values.all[value];
        let placed: HashSet<usize> = explained.iter().copied().collect();
        let waits = |i: &usize| self.operations[*i].ret.is_some() && !placed.contains(i);
        let waiting: Vec<usize> = (0..self.operations.len()).filter(waits).collect();
        let deadline = waiting.iter().filter_map(|&i| self.operations[i].ret).min();
        let may_be_next = |i: &usize| Some(self.operations[*i].call) <= deadline;
        let result = |i: usize| (i, self.operations[i].action.execute(value.as_deref()).1);
        let stuck = waiting.into_iter().filter(may_be_next).map(result).collect();
        SearchResult::NoOrder { explained, value: value.clone().map(Bytes::from), stuck }
    }
}

/// A 128-bit hash of an operation's position, from two SplitMix64 outputs.
fn operation_hash(operation: usize) -> u128 {
    let mut random = Random::new(operation as u64);
    u128::from(random.bits()) << 64 | u128::from(random.bits())
}
