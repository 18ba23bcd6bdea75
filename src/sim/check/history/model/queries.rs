//! The model's queries on strings and keys, at any index.

use super::super::timeline::Due;
use super::hash::{Hash, Now};
use super::{Record, ReferenceModel, Value, count, integer, value_of};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::glob;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, DeadlineFormat, Query};

/// One database, as it was after the entry at `index`.
#[derive(Clone, Copy)]
pub(in crate::sim::check::history) struct View<'a> {
    pub(super) model: &'a ReferenceModel,
    pub(super) database: Database,
    pub(super) index: u64,
}

impl<'a> View<'a> {
    /// Every key that the database has ever had, in order.
    pub(in crate::sim::check::history) fn all_keys(self) -> impl Iterator<Item = &'a Bytes> {
        self.model.databases.get(&self.database).into_iter().flat_map(|keys| keys.keys())
    }

    /// When the key expires. `None` also before the time of day is first set.
    pub(in crate::sim::check::history) fn deadline_in_log_time(self, key: &Bytes) -> Option<i128> {
        let timeline = &self.model.timeline;
        let index = self.index;
        let due = self.get(key)?.due.filter(|_| timeline.has_time_of_day(index))?;
        Some(timeline.log_ms(index) + timeline.ms_until(due, index))
    }

    /// Like `deadline_in_log_time`, for the first to expire of the fields that `read` depends on.
    pub(in crate::sim::check::history) fn first_field_deadline(
        self,
        key: &Bytes,
        read: &Action,
    ) -> Option<i128> {
        let timeline = &self.model.timeline;
        let index = self.index;
        const NAMING_FIELDS: [&str; 6] =
            ["HGET", "HMGET", "HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME"];
        let is_read = |name: &Bytes| match read {
            Action::Call(call) if NAMING_FIELDS.contains(&call.name()) => {
                call.arguments().contains(name)
            }
            _ => true,
        };
        let deadlines = self.hash(key)?.iter().filter(|it| is_read(it.0)).filter_map(|it| it.1.due);
        let left_ms = deadlines.map(|due| timeline.ms_until(due, index)).min()?;
        timeline.has_time_of_day(index).then(|| timeline.log_ms(index) + left_ms)
    }

    pub(super) fn hash(self, key: &Bytes) -> Option<&'a Hash> {
        if let Value::Hash(hash) = &self.get(key)?.value { Some(hash) } else { None }
    }

    pub(super) fn now(self) -> Now<'a> {
        Now(&self.model.timeline, self.index)
    }

    /// Includes those that were written later.
    pub(super) fn versions(self, key: &Bytes) -> &'a [(u64, Option<Record>)] {
        let keys = self.model.databases.get(&self.database);
        keys.and_then(|keys| keys.get(key)).map_or(&[], Vec::as_slice)
    }

    pub(super) fn get(self, key: &Bytes) -> Option<&'a Record> {
        let versions = self.versions(key);
        let touches = versions.partition_point(|(touched, _)| *touched <= self.index);
        let record = versions[..touches].last()?.1.as_ref()?;
        let has_come = |due| self.model.timeline.has_come(due, record.version, self.index);
        (!record.due.is_some_and(has_come)).then_some(record)
    }

    /// The time of day.
    pub(super) fn unix_ms(self) -> i128 {
        let timeline = &self.model.timeline;
        timeline.unix_ms_of(Due::LogTime(timeline.log_ms(self.index)), self.index)
    }

    pub(super) fn has_collection(self, key: &Bytes) -> bool {
        self.get(key).is_some_and(|record| !record.is_string())
    }

    pub(super) fn query(self, query: &Query) -> Reply {
        let get = |key: &Bytes| self.get(key);
        let string = |key: &Bytes| get(key).filter(|record| record.is_string());
        match query {
            Query::Get { key }
            | Query::GetVersioned { key }
            | Query::Length { key }
            | Query::GetRange { key, .. }
                if self.has_collection(key) =>
            {
                Reply::wrong_type()
            }
            Query::Get { key } => value_of(get(key)),
            Query::Type { key } => Reply::Text(match get(key).map(|record| &record.value) {
                None => "none",
                Some(Value::String(_)) => "string",
                Some(Value::Hash(_)) => "hash",
                Some(Value::List(_)) => "list",
                Some(Value::Set(_)) => "set",
                Some(Value::SortedSet(_)) => "zset",
                Some(Value::Stream(_)) => "stream",
            }),
            Query::GetVersioned { key } => match get(key) {
                None => Reply::Nothing,
                Some(record) => Reply::List(vec![
                    Reply::Value(record.string().clone()),
                    Reply::Integer(record.version.cast_signed()),
                ]),
            },
            Query::Exists { keys } => count(keys.iter().filter(|key| get(key).is_some()).count()),
            Query::Length { key } => count(get(key).map_or(0, |record| record.string().len())),
            Query::GetMany { keys } => Reply::List(keys.iter().map(string).map(value_of).collect()),
            Query::GetEach { keys } => {
                let each = |key: &Bytes| self.query(&Query::Get { key: key.clone() });
                Reply::List(keys.iter().map(each).collect())
            }
            Query::Range { from, to, limit } => {
                let range = self.all_keys().skip_while(|key| *key < from);
                let range = range.take_while(|key| to.as_ref().is_none_or(|to| *key < to));
                let pairs =
                    range.filter_map(|key| Some((key, string(key)?))).take(limit.returned_max());
                let both =
                    |(key, record): (&Bytes, &Record)| [key.clone(), record.string().clone()];
                Reply::List(pairs.flat_map(both).map(Reply::Value).collect())
            }
            Query::Count => count(self.all_keys().filter(|key| get(key).is_some()).count()),
            Query::TimeToLive { key, format } => self.time_to_live(key, *format),
            Query::Watch { keys } => Reply::Watched {
                seen_at: self.index,
                existed: keys.iter().map(|key| get(key).is_some()).collect(),
            },
            Query::GetRange { key, start, end } => {
                let value = get(key).map_or(&[][..], |record| record.string());
                let from_left = |at: i64| if at < 0 { at + value.len() as i64 } else { at };
                let range = from_left(*start)..=from_left(*end);
                let bytes = (0..).zip(value).filter(|(at, _)| range.contains(at));
                Reply::Value(bytes.map(|(_, byte)| *byte).collect::<Vec<u8>>().into())
            }
            Query::Keys { pattern } => {
                let glob = glob::Pattern::new(pattern);
                let keys = self.all_keys().filter(|key| get(key).is_some() && glob.matches(key));
                Reply::List(keys.cloned().map(Reply::Value).collect())
            }
            Query::AppliedIndex => integer(self.index.into()),
            Query::Echo { message: Some(message) } => Reply::Value(message.clone()),
            Query::Echo { message: None } => Reply::Text("PONG"),
            Query::Acknowledge => Reply::Ok,
            _ => unreachable!("the model has no order for {query}"),
        }
    }

    fn time_to_live(self, key: &Bytes, format: DeadlineFormat) -> Reply {
        let timeline = &self.model.timeline;
        let index = self.index;
        let Some(record) = self.get(key) else { return Reply::Integer(-2) };
        let Some(due) = record.due else { return Reply::Integer(-1) };
        let has_offset = timeline.has_time_of_day(record.version);
        let unix_ms = timeline.unix_ms_of(due, if has_offset { index } else { 0 });
        integer(match format {
            DeadlineFormat::Milliseconds => timeline.ms_until(due, index),
            DeadlineFormat::Seconds => (timeline.ms_until(due, index) + 500) / 1000,
            DeadlineFormat::UnixMilliseconds => unix_ms,
            DeadlineFormat::UnixSeconds => (unix_ms + 500) / 1000,
        })
    }
}
