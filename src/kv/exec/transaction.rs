//! MULTI … EXEC: several operations in one entry, with optimistic concurrency control.
//!
//! An entry is applied as a whole, so isolation is free. That leaves WATCH: the client has read
//! some keys and wants its operations executed only if they have not changed since. For each
//! watched key the entry carries the log index at which WATCH ran and whether the key existed.
//! Every server aborts the transaction if any of these holds:
//!
//! - A key was written or deleted after that index, according to its version or tombstone. Deleting
//!   and recreating a key does not bring back the old version.
//! - A key's existence differs. Expiry is caused by no entry and leaves the version alone, so this
//!   is checked separately. Removing a key that had already expired at WATCH is not a change.
//! - WATCH is older than the tombstone horizon, so a deletion could have been missed.

use super::budget::Usage;
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Command, Operation, Outcome, Query, QueryContext, SetReply, Watch};
use crate::kv::store::{EntryContext, Store};
use crate::limits::{TRANSACTION_WORK_MAX, V4_REPLY_BYTES_MAX};

impl Store {
    /// Executes the operations in order, unless a watched key has changed.
    pub(in crate::kv) fn execute_transaction(
        &mut self,
        entry: &mut EntryContext<'_>,
        watches: &[Watch],
        operations: Vec<Operation>,
    ) -> Outcome {
        if watches.iter().any(|watch| self.has_changed(watch)) {
            return Outcome::Aborted;
        }
        if entry.version >= ClusterVersion::V2 && self.may_exceed_budget(&operations) {
            let mut events = Vec::new();
            let mut trial = EntryContext::new(entry.index, entry.version, &mut events);
            let usage = Some(Usage::default());
            let outcome = self.clone().run_operations(&mut trial, operations.clone(), usage);
            if matches!(outcome, Outcome::TooBig { .. }) {
                return outcome;
            }
        }
        self.run_operations(entry, operations, None)
    }

    /// Returns the `List` of outcomes. With `usage`, it stops with `TooBig` at the first operation
    /// that is over the budget.
    fn run_operations(
        &mut self,
        entry: &mut EntryContext<'_>,
        operations: Vec<Operation>,
        mut usage: Option<Usage>,
    ) -> Outcome {
        entry.merge_events();
        let applied_index = entry.index;
        let now_ms = self.clock_ms();
        // Not the configured limit: this decides which operations execute, so servers must agree.
        let reply_bytes_max = V4_REPLY_BYTES_MAX;
        let work_left = TRANSACTION_WORK_MAX;
        let version = entry.version;
        let mut context =
            QueryContext { applied_index, now_ms, work_left, reply_bytes_max, version };
        let mut bytes_left = reply_bytes_max;
        let mut outcomes = Vec::with_capacity(operations.len());
        for operation in operations {
            let charge = usage.as_mut().map(|usage| (usage, self.charge_for(&operation)));
            let mut reply_bytes = None;
            let outcome = match operation {
                // Check before executing, because GETDEL deletes the only copy of the value.
                Operation::Command(command) if self.returned_bytes(&command) > bytes_left => {
                    Outcome::ReplyTooBig { bytes_max: reply_bytes_max }
                }
                Operation::Command(command) => self.execute(entry, command),
                Operation::Query(ref query @ Query::Range { ref from, ref to, pairs_max })
                    if entry.version == ClusterVersion::V1 =>
                {
                    let (outcome, bytes) =
                        self.range_at_version_1(from, to.as_ref(), pairs_max, &mut context);
                    reply_bytes = Some(bytes);
                    if query.is_time() { Outcome::NO_TIME_OF_DAY } else { outcome }
                }
                Operation::Query(query) => self.evaluate(&query, &mut context),
            };
            if let Some((usage, charge)) = charge
                && let Err(too_big) = usage.add(charge, self, &outcome)
            {
                return too_big;
            }
            // The outcome only references its values, so nothing large has been allocated yet.
            outcomes.push(match bytes_left.checked_sub(reply_bytes.unwrap_or(outcome.bytes())) {
                Some(left) => {
                    bytes_left = left;
                    outcome
                }
                None => Outcome::ReplyTooBig { bytes_max: reply_bytes_max },
            });
        }
        Outcome::List(outcomes)
    }

    fn has_changed(&self, watch: &Watch) -> bool {
        let exists = self.get(&watch.key).is_some();
        self.last_modified(&watch.key) > watch.seen_at || exists != watch.existed
    }

    /// The size of the value that the command would return if executed now.
    fn returned_bytes(&self, command: &Command) -> usize {
        match command {
            Command::Set { key, answer: SetReply::Old, .. }
            | Command::GetAndDelete { key }
            | Command::GetAndExpire { key, .. } => {
                self.get(key).map_or(0, |found| found.value.len())
            }
            _ => 0,
        }
    }
}
