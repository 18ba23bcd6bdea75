//! Detects reads that the state is too old for.
//!
//! A key expires when an entry says so. From its deadline until that entry is applied, it is
//! *overdue*. A linearizable read may not return such a key. Nor may it report the key absent,
//! because an earlier entry that extends the deadline may still commit. The read has to wait.
//!
//! So does a read that depends on the time of day, if the leader has appended a correction of it.

use super::glob;
use crate::config::limits::{OVERDUE_KEYS_MAX, OVERDUE_WORK_MAX};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::clock::Clock;
use crate::kv::cluster::ClusterVersion;
use crate::kv::collections::ExpiringHash;
use crate::kv::command_flags::Flag;
use crate::kv::read_context::{QueryContext, ReadClock};
use crate::kv::reply::{ReadResult, Reply, TooOld};
use crate::kv::request::{Action, DeadlineFormat, Query, Statement};
use crate::kv::store::{Store, StoredDeadline};

/// The fields of a hash on which the outcome of a read depends. In a large hash of sessions, some
/// field is nearly always overdue, so a read must not wait for the fields that it does not use.
#[derive(Clone, Copy)]
enum UsedFields<'a> {
    All,
    /// It depends only on whether the key exists, which any one field proves.
    Any,
    Named(&'a [Bytes]),
    /// It may choose its fields, and has returned these.
    Returned(&'a Reply),
}

impl<'a> UsedFields<'a> {
    fn of(read: &'a Action, outcome: &'a ReadResult) -> UsedFields<'a> {
        match (read, outcome) {
            // The expiry of a field after WATCH would abort the transaction.
            (Action::Query(Query::Watch { .. }), _) => UsedFields::All,
            (Action::Query(_), _) => UsedFields::Any,
            (Action::Call(call), _) if call.spec().has(Flag::ReadsNamedFields) => {
                UsedFields::Named(&call.arguments()[1..])
            }
            (Action::Call(call), ReadResult::Reply(reply))
                if call.spec().has(Flag::ChoosesFields) && !matches!(reply, Reply::Error(_)) =>
            {
                UsedFields::Returned(reply)
            }
            _ => UsedFields::All,
        }
    }

    /// Whether a field has a deadline that `clock` has not reached, and that `is_affected`.
    fn has_deadline(
        self,
        hash: &ExpiringHash,
        clock: Clock,
        is_affected: &dyn Fn(StoredDeadline) -> bool,
    ) -> bool {
        let is_field_affected = |field: &[u8]| {
            hash.deadline(field).is_some_and(|at| !clock.has_reached(at) && is_affected(at))
        };
        match self {
            UsedFields::All => hash.next_deadlines(clock).any(is_affected),
            UsedFields::Any => hash.last_deadline(clock).is_some_and(is_affected),
            UsedFields::Named(fields) => fields.iter().any(|field| is_field_affected(field)),
            UsedFields::Returned(reply) => {
                UsedFields::Any.has_deadline(hash, clock, is_affected)
                    || has_string(reply, &is_field_affected)
            }
        }
    }
}

/// Whether any string in a reply satisfies the condition. Fields and values are not told apart,
/// because a value that equals the name of an overdue field costs no more than a wait.
fn has_string(reply: &Reply, condition: &dyn Fn(&[u8]) -> bool) -> bool {
    match reply {
        Reply::Value(string) => condition(string),
        Reply::List(items) => items.iter().any(|item| has_string(item, condition)),
        Reply::Pairs(pairs) => pairs.iter().any(|[field, _]| has_string(field, condition)),
        _ => false,
    }
}

impl Store {
    /// Wraps the result in [`TooOld`] if it depends on an entry that is still to come. Only the
    /// gateway knows whether the read must be linearizable.
    pub(in crate::kv) fn mark_if_too_old(
        &self,
        statement: Statement,
        result: ReadResult,
        clock: ReadClock,
        applied_index: u64,
    ) -> ReadResult {
        let read = &statement.action;
        let is_overdue = self.reads_overdue_key(read, &result, clock.now_ms);
        let lacks_correction =
            applied_index < clock.correction_index && self.reads_time_of_day(read, &result);
        let is_time = matches!(read, Action::Query(Query::Time));
        let lacks_time_of_day = is_time && self.clock().offset_ms.is_none();
        if !(is_overdue || lacks_correction || lacks_time_of_day) {
            return result;
        }
        ReadResult::TooOld(Box::new(TooOld {
            statement,
            result,
            clock,
            applied_index,
            overdue_at_ms: is_overdue.then(|| self.clock_ms()),
            lacks_correction,
            lacks_time_of_day,
        }))
    }

    fn reads_overdue_key(&self, read: &Action, outcome: &ReadResult, now_ms: u64) -> bool {
        let cutoff = self.clock().advanced_to(now_ms);
        let is_overdue = |deadline| cutoff.has_reached(deadline);
        cutoff != self.clock() && self.reads_any(read, outcome, self.due_until(cutoff), is_overdue)
    }

    fn reads_time_of_day(&self, read: &Action, outcome: &ReadResult) -> bool {
        match read {
            Action::Query(Query::TimeToLive {
                key,
                format: DeadlineFormat::UnixSeconds | DeadlineFormat::UnixMilliseconds,
            }) => self.find(key).is_some_and(|found| found.deadline.is_some()),
            Action::Query(Query::Time) => true,
            // These show the deadlines of fields as times of day, also those in log time.
            Action::Call(call)
                if matches!(call.name(), "HEXPIRETIME" | "HPEXPIRETIME" | "DUMP")
                    && let Some(found) = self.find(&call.arguments()[0])
                    && found.value.expiring_hash().is_some() =>
            {
                true
            }
            _ => self.reads_any(
                read,
                outcome,
                self.due_by_time_of_day(),
                StoredDeadline::is_time_of_day,
            ),
        }
    }

    /// Whether the outcome depends on one of the `affected` keys, which are those whose deadline,
    /// or that of a field, satisfies `is_affected`.
    fn reads_any<'a>(
        &self,
        read: &Action,
        outcome: &ReadResult,
        mut affected: impl Iterator<Item = Slice<'a>>,
        is_affected: impl Fn(StoredDeadline) -> bool,
    ) -> bool {
        let used = UsedFields::of(read, outcome);
        let is_affected = |key: &[u8]| {
            let Some(found) = self.find(key) else { return false };
            found.deadline.is_some_and(&is_affected)
                || found
                    .value
                    .expiring_hash()
                    .is_some_and(|hash| used.has_deadline(hash, self.clock(), &is_affected))
        };
        let query = match read {
            Action::Query(query) => query,
            Action::Call(call) if call.reads_unnamed_keys() => return affected.next().is_some(),
            Action::Call(call) => return call.keys().any(|(key, _)| is_affected(key)),
            Action::Command(_) | Action::Script(_) => return false,
        };
        // A few affected keys are quicker to rule out than the keys that a scan returns.
        let scans = |is_in_range: &dyn Fn(&[u8]) -> bool| {
            affected.enumerate().any(|(seen, key)| seen == OVERDUE_KEYS_MAX || is_in_range(&key))
        };
        match query {
            Query::Range { from, to, .. } => {
                scans(&|key| *key >= **from && to.as_ref().is_none_or(|to| *key < **to))
                    && self.may_return(query, outcome, &is_affected)
            }
            Query::Keys { pattern } | Query::Scan { pattern: Some(pattern), .. } => {
                let prefix = glob::literal_prefix(pattern);
                scans(&|key| key.starts_with(&prefix))
                    && self.may_return(query, outcome, &is_affected)
            }
            Query::Scan { pattern: None, .. } => {
                scans(&|_| true) && self.may_return(query, outcome, &is_affected)
            }
            Query::Count => scans(&is_affected),
            _ => query.keys().iter().any(|key| is_affected(key)),
        }
    }

    /// Whether a RANGE, SCAN or KEYS returns an affected key. Assumes so after an error, because
    /// the reply might fit without those keys, and if finding out takes too long.
    fn may_return(
        &self,
        query: &Query,
        outcome: &ReadResult,
        is_affected: &dyn Fn(&[u8]) -> bool,
    ) -> bool {
        let returned = match outcome {
            ReadResult::Slow(_) => {
                let work_left = OVERDUE_WORK_MAX;
                let reply_bytes_max = usize::MAX;
                let version = ClusterVersion::LATEST;
                let mut context = QueryContext {
                    applied_index: 0,
                    now_ms: 0,
                    work_left,
                    reply_bytes_max,
                    version,
                };
                let Ok(reply) = self.evaluate(query, &mut context) else { return true };
                let outcome = ReadResult::Reply(reply);
                return context.work_left == 0 || self.may_return(query, &outcome, is_affected);
            }
            ReadResult::Reply(Reply::List(list)) => match &list[..] {
                [_cursor, Reply::List(page)] => page,
                _ => list,
            },
            _ => return true,
        };
        let items_per_key = if matches!(query, Query::Range { .. }) { 2 } else { 1 };
        let mut keys = returned.iter().step_by(items_per_key);
        keys.any(|key| matches!(key, Reply::Value(key) if is_affected(key)))
    }
}
