//! A reference model of the store, written from the specification and not from `kv`.
//!
//! The state machine keeps only the current state, and needs tombstones and lazy expiry to answer
//! questions about the past. The model simply keeps every version of every key with the index that
//! wrote it, so its rules read like the specification:
//!
//! - A key exists at an index if the last entry that wrote it left a value, and no timestamp up to
//!   that index has reached its deadline.
//! - A watched key has changed if a later entry wrote it, or if it has appeared or expired.
//! - A ONCE is executed if it has the client's next sequence number, and otherwise answered from
//!   the stored results.
//!
//! The model can answer a read at any past index. It omits the limits that no simulated run
//! reaches: the age of a WATCH, the eviction of ONCE clients (see `evicted.rs`), the size of a
//! reply, and the budget of a transaction.

use std::collections::{BTreeMap, BTreeSet};

use super::timeline::{Due, Timeline};
use crate::kv::command::{
    Bytes, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, Operation,
    Outcome, Query, RequestId, SetReply, Watch, Write,
};
use crate::limits::ONCE_REPLIES_MAX;

/// Every state that the store has had, up to some log index.
#[derive(Clone, Debug, Default)]
pub struct ReferenceModel {
    timeline: Timeline,
    /// Each key's versions: the index that wrote it, and the record, or `None` if deleted.
    keys: BTreeMap<Bytes, Vec<(u64, Option<Record>)>>,
    /// The results of each ONCE client, by sequence number.
    once: BTreeMap<Bytes, Vec<Outcome>>,
    /// The requests that were executed.
    executed: BTreeSet<RequestId>,
    /// For each gateway, its newest incarnation and the lowest sequence number still pending.
    low_water_marks: BTreeMap<u32, (u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    value: Bytes,
    /// The index of the last write.
    version: u64,
    due: Option<Due>,
}

impl ReferenceModel {
    /// Appends a log entry with this timestamp.
    pub fn append(&mut self, timestamp_ms: u64) {
        self.timeline.append(timestamp_ms);
    }

    /// Makes the last entry one that sets the time of day to log time plus `offset_ms`.
    pub fn set_time_offset(&mut self, offset_ms: i64) {
        self.timeline.set_offset(offset_ms);
    }

    /// When the key expires, as of `index`. `None` also before the time of day is first set.
    pub(super) fn deadline_in_log_time(&self, key: &Bytes, index: u64) -> Option<i128> {
        let due = self.at(key, index)?.due.filter(|_| self.timeline.has_time_of_day(index))?;
        Some(self.timeline.log_ms(index) + self.timeline.ms_until(due, index))
    }

    /// Whether the last entry's request is to be executed: it is not a duplicate, and not below its
    /// gateway's low-water mark.
    pub fn admit(&mut self, request: RequestId, low_water_mark: u64) -> bool {
        let RequestId { server, incarnation, serial } = request;
        let mark = self.low_water_marks.entry(server).or_default();
        *mark = (*mark).max((incarnation, low_water_mark));
        (incarnation, serial) >= *mark && self.executed.insert(request)
    }

    /// Executes the last entry's write.
    pub fn execute(&mut self, write: &Write) -> Outcome {
        match write {
            Write::Command(command) => self.command(command),
            Write::Transaction { watches, .. } if watches.iter().any(|it| self.has_changed(it)) => {
                Outcome::Aborted
            }
            Write::Transaction { operations, .. } => {
                let each = |operation: &Operation| match operation {
                    Operation::Command(command) => self.command(command),
                    Operation::Query(query) => self.answer(query, self.index()),
                };
                Outcome::List(operations.iter().map(each).collect())
            }
            Write::Once { client, sequence, command } => self.once(client, *sequence, command),
        }
    }

    /// The result of `query` on the state at `index`.
    pub fn answer(&self, query: &Query, index: u64) -> Outcome {
        let get = |key: &Bytes| self.at(key, index);
        let value = |key: &Bytes| value_of(get(key));
        match query {
            Query::Get { key } => value(key),
            Query::GetVersioned { key } => match get(key) {
                None => Outcome::Nothing,
                Some(record) => Outcome::List(vec![
                    Outcome::Value(record.value.clone()),
                    Outcome::Integer(record.version.cast_signed()),
                ]),
            },
            Query::Exists { keys } => count(keys.iter().filter(|key| get(key).is_some()).count()),
            Query::Length { key } => count(get(key).map_or(0, |record| record.value.len())),
            Query::GetMany { keys } | Query::GetEach { keys } => {
                Outcome::List(keys.iter().map(value).collect())
            }
            Query::Range { from, to, pairs_max } => {
                let range = self.keys.range(from.clone()..).map(|(key, _)| key);
                let range = range.take_while(|key| to.as_ref().is_none_or(|to| *key < to));
                let pairs = range.filter_map(|key| Some((key, get(key)?))).take(*pairs_max);
                let both = |(key, record): (&Bytes, &Record)| [key.clone(), record.value.clone()];
                Outcome::List(pairs.flat_map(both).map(Outcome::Value).collect())
            }
            Query::Count => count(self.keys.keys().filter(|key| get(key).is_some()).count()),
            Query::TimeToLive { key, format } => {
                let Some(record) = get(key) else { return Outcome::Integer(-2) };
                let Some(due) = record.due else { return Outcome::Integer(-1) };
                integer(match format {
                    DeadlineFormat::Milliseconds => self.timeline.ms_until(due, index),
                    DeadlineFormat::UnixMilliseconds => {
                        let has_offset = self.timeline.has_time_of_day(record.version);
                        self.timeline.unix_ms_of(due, if has_offset { index } else { 0 })
                    }
                    _ => unreachable!("the workload never requests seconds"),
                })
            }
            Query::Watch { keys } => Outcome::Watched {
                seen_at: index,
                existed: keys.iter().map(|key| get(key).is_some()).collect(),
            },
            _ => unreachable!("the workload never sends {query}"),
        }
    }

    /// The index of the last entry.
    fn index(&self) -> u64 {
        self.timeline.last_index()
    }

    /// The key as it was after the entry at `index`, if it existed.
    fn at(&self, key: &Bytes, index: u64) -> Option<&Record> {
        let versions = self.keys.get(key)?;
        let touches = versions.partition_point(|(touched, _)| *touched <= index);
        let record = versions[..touches].last()?.1.as_ref()?;
        let has_come = |due| self.timeline.has_come(due, record.version, index);
        (!record.due.is_some_and(has_come)).then_some(record)
    }

    fn get(&self, key: &Bytes) -> Option<Record> {
        self.at(key, self.index()).cloned()
    }

    /// Records that the last entry wrote this value and deadline, or deleted the key.
    fn touch(&mut self, key: &Bytes, left: Option<(Bytes, Option<Due>)>) {
        let version = self.index();
        let record = left.map(|(value, due)| Record { value, version, due });
        self.keys.entry(key.clone()).or_default().push((version, record));
    }

    fn has_changed(&self, watch: &Watch) -> bool {
        let versions = self.keys.get(&watch.key);
        let last_touch =
            versions.and_then(|versions| versions.last()).map_or(0, |(index, _)| *index);
        last_touch > watch.seen_at || self.get(&watch.key).is_some() != watch.existed
    }

    fn once(&mut self, client: &Bytes, sequence: u64, command: &Command) -> Outcome {
        let results = self.once.get(client).map_or(&[][..], Vec::as_slice);
        let last = results.len() as u64;
        if sequence == last + 1 {
            let outcome = self.command(command);
            self.once.entry(client.clone()).or_default().push(outcome.clone());
            outcome
        } else if last == 0 {
            Outcome::OnceUnknownClient
        } else if sequence > last {
            Outcome::OnceGap { expected: last + 1 }
        } else if last - sequence >= ONCE_REPLIES_MAX as u64 {
            Outcome::OnceForgotten { last }
        } else {
            results[usize::try_from(sequence - 1).expect("it indexes a Vec")].clone()
        }
    }

    fn command(&mut self, command: &Command) -> Outcome {
        match command {
            Command::Set { key, value, condition, expiry, answer } => {
                self.set(key, value, condition, expiry, answer)
            }
            Command::SetMany { pairs, if_absent } => {
                if *if_absent && pairs.iter().any(|(key, _)| self.get(key).is_some()) {
                    return flag(false);
                }
                pairs.iter().for_each(|(key, value)| self.touch(key, Some((value.clone(), None))));
                if *if_absent { flag(true) } else { Outcome::Done }
            }
            Command::Append { key, value, value_bytes_max } => {
                self.append_value(key, value, *value_bytes_max)
            }
            Command::SetRange { .. } | Command::Rename { .. } | Command::Copy { .. } => {
                unreachable!("the workload never sends {command}")
            }
            Command::CompareAndSet { key, old, new } => match self.get(key) {
                None => Outcome::Nothing,
                Some(record) if record.value != *old => flag(false),
                Some(_) => {
                    self.replace(key, new.clone());
                    flag(true)
                }
            },
            Command::Increment { key, delta } => self.increment(key, *delta),
            Command::Delete { keys } => {
                count(keys.iter().filter(|key| self.delete(key).is_some()).count())
            }
            Command::GetAndDelete { key } => value_of(self.delete(key).as_ref()),
            Command::DeleteIfEqual { key, old } => {
                let is_equal = self.get(key).is_some_and(|record| record.value == *old);
                flag(is_equal && self.delete(key).is_some())
            }
            Command::Flush => {
                for key in self.keys.keys().cloned().collect::<Vec<_>>() {
                    self.delete(&key);
                }
                Outcome::Done
            }
            Command::Expire { key, deadline, condition } => self.expire(key, deadline, condition),
            Command::Persist { key } => {
                let record = self.get(key).filter(|record| record.due.is_some());
                let had_one = record.is_some();
                record.into_iter().for_each(|record| self.touch(key, Some((record.value, None))));
                flag(had_one)
            }
            Command::GetAndExpire { key, expiry } => self.get_and_expire(key, expiry),
        }
    }

    fn set(
        &mut self,
        key: &Bytes,
        value: &Bytes,
        condition: &Condition,
        expiry: &Expiry,
        answer: &SetReply,
    ) -> Outcome {
        let old = self.get(key);
        let holds = match condition {
            Condition::Always => true,
            Condition::IfAbsent => old.is_none(),
            Condition::IfPresent => old.is_some(),
            Condition::IfEqual(value) => old.as_ref().is_some_and(|it| it.value == *value),
            Condition::IfVersion(version) => old.as_ref().map_or(0, |it| it.version) == *version,
        };
        if holds {
            let due = self.deadline_after(expiry, old.as_ref());
            self.touch(key, Some((value.clone(), due)));
        }
        match answer {
            SetReply::Done if holds => Outcome::Done,
            SetReply::Done => Outcome::Nothing,
            SetReply::Old => value_of(old.as_ref()),
            SetReply::Flag => flag(holds),
        }
    }

    fn append_value(&mut self, key: &Bytes, value: &Bytes, value_bytes_max: u64) -> Outcome {
        let old = self.get(key).map_or(Bytes::default(), |record| record.value);
        let whole = [&old[..], value].concat();
        let bytes_max = usize::try_from(value_bytes_max).unwrap_or(usize::MAX);
        if whole.len() > bytes_max {
            return Outcome::TooBig { bytes: whole.len(), bytes_max };
        }
        let length = count(whole.len());
        self.replace(key, whole.into());
        length
    }

    fn increment(&mut self, key: &Bytes, delta: i64) -> Outcome {
        let text = self.get(key).map_or(Bytes::from("0"), |record| record.value);
        let number = str::from_utf8(&text).ok().and_then(|text| text.parse::<i64>().ok());
        // Only the canonical decimal form is a number.
        let Some(number) = number.filter(|number| *number.to_string().as_bytes() == *text) else {
            return Outcome::NotInteger;
        };
        let Some(sum) = number.checked_add(delta) else { return Outcome::Overflow };
        self.replace(key, sum.to_string().into());
        Outcome::Integer(sum)
    }

    fn expire(&mut self, key: &Bytes, deadline: &Deadline, condition: &ExpireCondition) -> Outcome {
        let Some(record) = self.get(key) else { return flag(false) };
        let due = self.time(deadline);
        let ms_until = |due| self.timeline.ms_until(due, self.index());
        let (new_ms, old_ms) = (ms_until(due), record.due.map(ms_until));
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
        }
        flag(holds)
    }

    fn get_and_expire(&mut self, key: &Bytes, expiry: &Expiry) -> Outcome {
        let record = self.get(key);
        if let Some(record) = &record {
            let due = self.deadline_after(expiry, Some(record));
            // PERSIST is a change only if there was a deadline.
            if matches!(expiry, Expiry::Set(_)) || due != record.due {
                self.touch(key, Some((record.value.clone(), due)));
            }
        }
        value_of(record.as_ref())
    }

    fn delete(&mut self, key: &Bytes) -> Option<Record> {
        let record = self.get(key)?;
        self.touch(key, None);
        Some(record)
    }

    /// Replaces the value; the deadline stays.
    fn replace(&mut self, key: &Bytes, value: Bytes) {
        let due = self.get(key).and_then(|record| record.due);
        self.touch(key, Some((value, due)));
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

    fn deadline_after(&self, expiry: &Expiry, old: Option<&Record>) -> Option<Due> {
        match expiry {
            Expiry::Never => None,
            Expiry::Keep => old.and_then(|record| record.due),
            Expiry::Set(deadline) => Some(self.time(deadline)),
        }
    }
}

fn value_of(record: Option<&Record>) -> Outcome {
    record.map_or(Outcome::Nothing, |record| Outcome::Value(record.value.clone()))
}

fn flag(holds: bool) -> Outcome {
    Outcome::Integer(i64::from(holds))
}

fn integer(number: i128) -> Outcome {
    Outcome::Integer(i64::try_from(number).expect("the workload's times fit into an i64"))
}

fn count(number: usize) -> Outcome {
    integer(number as i128)
}
