//! The model's commands on keys of any type, and on databases.

use std::collections::BTreeMap;

use super::super::timeline::Due;
use super::{Record, ReferenceModel, flag};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Deadline, ExpireCondition, Expiry};

impl ReferenceModel {
    pub(super) fn rename(&mut self, key: &Bytes, new_key: &Bytes, if_absent: bool) -> Reply {
        if self.get(key).is_none() {
            return Reply::no_such_key();
        }
        let is_moved = key != new_key && self.move_key(key, (self.selected, new_key), !if_absent);
        if if_absent { flag(is_moved) } else { Reply::Ok }
    }

    /// Like `copy`, and deletes the original.
    pub(super) fn move_key(&mut self, key: &Bytes, to: (Database, &Bytes), replace: bool) -> bool {
        self.copy(key, to, replace) && self.delete(key).is_some()
    }

    /// Copies the value and the deadline. Returns whether it has.
    pub(super) fn copy(&mut self, key: &Bytes, to: (Database, &Bytes), replace: bool) -> bool {
        let Some(record) = self.get(key) else { return false };
        let (database, new_key) = to;
        let source = std::mem::replace(&mut self.selected, database);
        let is_free = replace || self.get(new_key).is_none();
        if is_free {
            self.discard_all(new_key);
            self.touch(new_key, Some((record.value, record.due)));
        }
        self.selected = source;
        is_free
    }

    /// Deletes the keys of the selected database.
    pub(super) fn flush(&mut self) -> Reply {
        self.held.retain(|pop| pop.database != self.selected);
        for key in self.current().all_keys().cloned().collect::<Vec<_>>() {
            self.delete(&key);
        }
        Reply::Ok
    }

    pub(super) fn flush_all(&mut self) -> Reply {
        for database in self.databases.keys().copied().collect::<Vec<_>>() {
            self.selected = database;
            self.flush();
        }
        Reply::Ok
    }

    /// Each key keeps its version.
    pub(super) fn swap(&mut self, one: Database, other: Database) -> Reply {
        let index = self.index();
        let [left, right] = [one, other].map(|database| self.view(database, index));
        let both = |key: &Bytes| (key.clone(), [right.get(key).cloned(), left.get(key).cloned()]);
        let swapped: BTreeMap<_, _> = left.all_keys().chain(right.all_keys()).map(both).collect();
        for (key, records) in swapped {
            for (database, record) in [one, other].into_iter().zip(records) {
                let keys = self.databases.entry(database).or_default();
                keys.entry(key.clone()).or_default().push((index, record));
            }
        }
        for pop in self.held.iter_mut().filter(|pop| [one, other].contains(&pop.database)) {
            pop.database = if pop.database == one { other } else { one };
        }
        self.swapped_at.extend([(one, index), (other, index)]);
        Reply::Ok
    }

    pub(super) fn persist(&mut self, key: &Bytes) -> Reply {
        let record = self.get(key).filter(|record| record.due.is_some());
        let had_one = record.is_some();
        record.into_iter().for_each(|record| self.touch(key, Some((record.value, None))));
        flag(had_one)
    }

    pub(super) fn expire(
        &mut self,
        key: &Bytes,
        deadline: &Deadline,
        condition: &ExpireCondition,
    ) -> Reply {
        let Some(record) = self.get(key) else { return flag(false) };
        let due = self.time(deadline);
        let ms_until = |due| self.timeline.ms_until(due, self.index());
        let new_ms = ms_until(due);
        let old_ms = record.due.map(ms_until);
        let holds = match condition {
            ExpireCondition::Always => true,
            ExpireCondition::IfNone => old_ms.is_none(),
            ExpireCondition::IfSome => old_ms.is_some(),
            // A key without a deadline counts as expiring last.
            ExpireCondition::IfLater => old_ms.is_some_and(|old_ms| new_ms > old_ms),
            ExpireCondition::IfSomeAndSooner => old_ms.is_some_and(|old_ms| new_ms < old_ms),
            ExpireCondition::IfSooner => old_ms.is_none_or(|old_ms| new_ms < old_ms),
        };
        if holds {
            self.touch(key, Some((record.value, Some(due))));
            self.discard_expired();
        }
        flag(holds)
    }

    pub(super) fn is_out_of_range(&self, deadline: &Deadline) -> bool {
        let (Due::LogTime(ms) | Due::TimeOfDay(ms)) = self.time(deadline);
        ms > i64::MAX.into()
    }

    fn time(&self, deadline: &Deadline) -> Due {
        let index = self.index();
        match *deadline {
            Deadline::In(span_ms) => {
                Due::LogTime(self.timeline.log_ms(index) + i128::from(span_ms))
            }
            Deadline::At(at_ms) if self.timeline.has_time_of_day(index) => {
                Due::TimeOfDay(at_ms.into())
            }
            Deadline::At(at_ms) => Due::LogTime(at_ms.into()),
        }
    }

    pub(super) fn deadline_after(&self, expiry: &Expiry, old: Option<&Record>) -> Option<Due> {
        match expiry {
            Expiry::Never => None,
            Expiry::Keep => old.and_then(|record| record.due),
            Expiry::Set(deadline) => Some(self.time(deadline)),
        }
    }
}
