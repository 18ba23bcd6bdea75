//! Passes each command, query and call to the function that executes it.
//!
//! Execution is deterministic: equal stores that apply equal entries stay equal and return equal
//! outcomes. Together with a log that all servers agree on, that makes a replicated state machine
//! (§2). No function may read a clock or a setting, or depend on the order of a hash table.

use super::scan;
use super::string::get;
use super::support::{Arguments, Budget, Executed, Failure, Random, Reader, Run, Writer, finished};
use crate::config::limits::QUERY_WORK_MAX;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::read_context::QueryContext;
use crate::kv::reply::{Reply, integer};
use crate::kv::request::{Call, Command, KeySubset, Query};
use crate::kv::store::{Databases, EntryContext, Store};

impl Store {
    pub(in crate::kv) fn execute(
        &mut self,
        entry: &mut EntryContext<'_>,
        command: Command,
    ) -> Reply {
        let typed = match command {
            Command::Set { key, value, condition, expiry, answer } => {
                self.set(entry, key, value, &condition, expiry, answer)
            }
            Command::Delete { keys } => Ok(integer(self.delete_each(entry, &keys))),
            Command::DeleteIfEqual { key, old } => self.delete_if_equal(entry, &key, &old),
            Command::GetAndDelete { key } => self.get_and_delete(entry, &key),
            Command::GetAndExpire { key, expiry } => self.get_and_expire(entry, &key, expiry),
            Command::Append { key, value, value_bytes_max } => {
                self.append(entry, &key, &value, value_bytes_max)
            }
            Command::CompareAndSet { key, old, new } => self.compare_and_set(entry, key, &old, new),
            Command::Increment { key, delta } => self.increment(entry, key, delta),
            Command::SetMany { pairs, if_absent } => Ok(self.set_many(entry, pairs, if_absent)),
            Command::Expire { key, deadline, condition } => {
                Ok(self.expire(entry, &key, deadline, condition))
            }
            Command::Persist { key } => Ok(self.persist(entry, &key)),
            Command::SetRange { key, offset, value, value_bytes_max } => {
                self.set_range(entry, &key, offset, &value, value_bytes_max)
            }
            Command::Rename { key, new_key, if_absent } => {
                Ok(self.rename(entry, &key, new_key, if_absent))
            }
            Command::Copy { key, new_key, replace } => Ok(self.copy(entry, &key, new_key, replace)),
            Command::Flush => Ok(self.flush(entry)),
        };
        typed.unwrap_or_else(Reply::from)
    }

    /// Runs a query, unless it is too slow for the applier.
    pub(in crate::kv) fn query(&mut self, query: &Query, context: &QueryContext) -> Option<Reply> {
        let outcome = match query {
            Query::Get { key } => get(self.find_prefetched(key)),
            // The reply limit applies to each GET separately.
            Query::GetEach { keys } => return Some(self.get_each(keys, context)),
            Query::Keys { .. } => return None,
            Query::Scan { count, .. } if self.len_with_expired().min(*count) > QUERY_WORK_MAX => {
                return None;
            }
            Query::Exists { keys } | Query::GetMany { keys } if keys.len() > QUERY_WORK_MAX => {
                return None;
            }
            // A RANGE applies the reply limit itself, but not to the cursor, or a pair that just
            // fits could never be paged past.
            Query::Range { .. } | Query::Time => {
                return finished(self.evaluate(query, &mut context.clone()));
            }
            _ => finished(self.evaluate(query, &mut context.clone()))?,
        };
        Some(context.bounded(outcome))
    }

    /// Evaluates a query, and deducts the keys that it visits from `context.work_left`.
    pub(in crate::kv) fn evaluate(&self, query: &Query, context: &mut QueryContext) -> Executed {
        Ok(match query {
            Query::Get { key } => get(self.find(key)),
            Query::GetVersioned { key } => self.get_versioned(key)?,
            Query::GetRange { key, start, end } => self.get_range(key, *start, *end)?,
            Query::Exists { keys } => {
                integer(keys.iter().filter(|key| self.find(key).is_some()).count())
            }
            Query::Type { key } => {
                Reply::Text(self.find(key).map_or("none", |found| found.value.type_name()))
            }
            Query::Length { key } => integer(self.length(key)?),
            Query::GetMany { keys } => self.get_many(keys, context),
            Query::GetEach { keys } => {
                Reply::List(keys.iter().map(|key| get(self.find(key))).collect())
            }
            Query::Time => self.time(context.now_ms),
            Query::Range { from, to, limit } => self.range(from, to.as_ref(), *limit, context)?,
            Query::Scan { cursor, pattern, count } => {
                scan::page(self.keys_from(*cursor), pattern.as_ref(), *count, context)?
            }
            Query::Keys { pattern } => self.keys(pattern, context)?,
            Query::Count => integer(self.len()),
            Query::TimeToLive { key, format } => self.time_to_live(key, *format, context.now_ms),
            Query::AppliedIndex => {
                let index = i64::try_from(context.applied_index);
                Reply::Integer(index.expect("an index fits into 63 bits"))
            }
            Query::Echo { message: None } => Reply::Text("PONG"),
            Query::Echo { message: Some(message) } => Reply::Value(message.clone()),
            Query::Watch { keys } => Reply::Watched {
                seen_at: context.applied_index,
                existed: keys.iter().map(|key| self.find(key).is_some()).collect(),
            },
            Query::Acknowledge => Reply::Ok,
        })
    }
}

impl QueryContext {
    /// Replaces an oversized reply with an error. Building the reply first is cheap, because it
    /// shares its long values with the store.
    pub(in crate::kv) fn bounded(&self, outcome: Reply) -> Reply {
        match outcome.bytes() > self.reply_bytes_max {
            true => Reply::reply_too_big(self.reply_bytes_max),
            false => outcome,
        }
    }
}

impl Call {
    pub(in crate::kv) fn execute(
        &self,
        databases: &mut Databases,
        database: Database,
        entry: &mut EntryContext<'_>,
        budget: &Budget,
        random: &Random,
    ) -> Executed {
        let (Run::Grow(run) | Run::Shrink(run)) = self.run() else {
            return self.read(entry.version, databases, database, budget, random);
        };
        let value_bytes_max = usize::try_from(self.value_bytes_max).unwrap_or(usize::MAX);
        let mut writer = Writer { databases, database, entry, budget, random, value_bytes_max };
        run(&mut writer, Arguments::new(self.spec(), &self.arguments))
    }

    /// Evaluates a call that does not write.
    pub(in crate::kv) fn read(
        &self,
        version: ClusterVersion,
        databases: &Databases,
        database: Database,
        budget: &Budget,
        random: &Random,
    ) -> Executed {
        let Run::Inspect(run) = self.run() else {
            let store = databases.get(database);
            return self.evaluate_at(store.clock_ms(), version, store, None, budget, random);
        };
        run(databases, database, budget, Arguments::new(self.spec(), &self.arguments))
    }

    /// Evaluates a call that only reads keys, at a log time that may be ahead of the store's. A
    /// call that lists keys lists only those in `subset`.
    pub(in crate::kv) fn evaluate_at(
        &self,
        now_ms: u64,
        version: ClusterVersion,
        store: &Store,
        subset: Option<&KeySubset<'_>>,
        budget: &Budget,
        random: &Random,
    ) -> Executed {
        let Run::Read(run) = self.run() else {
            return Err(Failure::new("a write must go through the log"));
        };
        let reader = Reader { store, subset, budget, random, now_ms, version };
        run(reader, Arguments::new(self.spec(), &self.arguments))
    }
}

pub(super) fn flag(holds: bool) -> Reply {
    Reply::Integer(i64::from(holds))
}
