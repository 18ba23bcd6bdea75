//! Dispatches queries.

use std::convert::identity;

use super::strings::get;
use super::{integer, scan};
use crate::kv::command::QueryContext;
use crate::kv::reply::Reply;
use crate::kv::request::Query;
use crate::kv::store::Store;
use crate::limits::QUERY_WORK_MAX;

impl QueryContext {
    /// Replaces an oversized outcome with an error. An outcome only references its values, so
    /// nothing large has been allocated yet.
    pub(in crate::kv) fn bounded(&self, outcome: Reply) -> Reply {
        match outcome.bytes() > self.reply_bytes_max {
            true => Reply::reply_too_big(self.reply_bytes_max),
            false => outcome,
        }
    }
}

impl Store {
    /// Runs a query, unless it is too slow for the applier.
    pub(in crate::kv) fn query(&mut self, query: &Query, context: &QueryContext) -> Option<Reply> {
        let is_complete = |outcome: &Reply| !outcome.is_too_many_keys();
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
                return Some(self.evaluate(query, &mut context.clone())).filter(is_complete);
            }
            _ => self.evaluate(query, &mut context.clone()),
        };
        Some(context.bounded(outcome)).filter(is_complete)
    }

    /// Evaluates a query. Returns `TooManyKeys` if it exhausts its work budget.
    pub(in crate::kv) fn evaluate(&self, query: &Query, context: &mut QueryContext) -> Reply {
        match query {
            Query::Get { key } => get(self.find(key)),
            Query::GetVersioned { key } => self.get_versioned(key).unwrap_or_else(identity),
            Query::GetRange { key, start, end } => {
                self.get_range(key, *start, *end).unwrap_or_else(identity)
            }
            Query::Exists { keys } => {
                integer(keys.iter().filter(|key| self.find(key).is_some()).count())
            }
            Query::Type { key } => {
                Reply::Text(self.find(key).map_or("none", |found| found.value.type_name()))
            }
            Query::Length { key } => self.length(key).map_or_else(identity, integer),
            Query::GetMany { keys } => self.get_many(keys, context),
            Query::GetEach { keys } => {
                Reply::List(keys.iter().map(|key| get(self.find(key))).collect())
            }
            Query::Time => self.time(context.now_ms),
            Query::Range { from, to, limit } => self.range(from, to.as_ref(), *limit, context),
            Query::Scan { cursor, pattern, count } => {
                scan::page(self.keys_from(*cursor), pattern.as_ref(), *count, context)
            }
            Query::Keys { pattern } => self.keys(pattern, context),
            Query::Count => integer(self.len()),
            Query::TimeToLive { key, format } => self.time_to_live(key, *format, context.now_ms),
            Query::AppliedIndex => {
                let index = i64::try_from(context.applied_index);
                Reply::Integer(index.expect("an index fits into 63 bits"))
            }
            Query::Echo { message: None } => Reply::Text("PONG"),
            Query::Echo { message: Some(message) } => Reply::Value(message.clone()),
            // What a WATCH observes is not part of its reply.
            Query::Acknowledge | Query::Watch { .. } => Reply::Ok,
        }
    }
}
