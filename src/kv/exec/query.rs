//! Dispatches queries.
//!
//! Every other request waits while the applier runs a query, so its work is bounded. Replies are
//! measured before they are built, and a query that would visit many keys is *deferred*: it is
//! returned with a copy-on-write view of the store, for another thread to run.

use super::strings::value_or_nothing;
use super::{integer, scan};
use crate::kv::command::{
    Deferral, DeferredQuery, Outcome, Query, QueryContext, RangeLimit, SlowQuery,
};
use crate::kv::store::Store;

impl DeferredQuery {
    /// Runs the query to completion. Never returns [`Outcome::Frozen`].
    pub fn run(&self) -> Outcome {
        match &self.0 {
            Deferral::Slow(slow) => {
                let mut context = slow.context.clone();
                let outcome = slow.store.evaluate(&slow.query, &mut context);
                context.bounded(outcome)
            }
            Deferral::TooOld(too_old) => match &too_old.outcome {
                Outcome::Frozen(slow) => slow.run(),
                outcome => outcome.clone(),
            },
        }
    }
}

impl QueryContext {
    /// Replaces an oversized outcome with an error. An outcome only references its values, so
    /// nothing large has been allocated yet.
    pub(super) fn bounded(&self, outcome: Outcome) -> Outcome {
        match outcome.bytes() > self.reply_bytes_max {
            true => Outcome::ReplyTooBig { bytes_max: self.reply_bytes_max },
            false => outcome,
        }
    }
}

impl Store {
    /// Runs a fast query now and defers a slow one.
    pub(in crate::kv) fn query(&mut self, query: &Query, mut context: QueryContext) -> Outcome {
        let outcome = match query {
            Query::Get { key } => Some(value_or_nothing(self.get_prefetched(key))),
            // The reply limit applies to each GET separately.
            Query::GetEach { keys } => return self.get_each(keys, &context),
            Query::Keys { .. } => None,
            // A RANGE is slow if it visits many keys. It applies the reply limit itself, but not to
            // the cursor, or a pair that just fits could never be paged past.
            Query::Range { .. } => match self.evaluate(query, &mut context) {
                Outcome::TooMany { .. } => None,
                outcome => return outcome,
            },
            _ => Some(self.evaluate(query, &mut context)),
        };
        if let Some(outcome) = outcome {
            return context.bounded(outcome);
        }
        context.work_left = usize::MAX;
        let slow = Box::new(SlowQuery { store: self.clone(), query: query.clone(), context });
        Outcome::Frozen(Box::new(DeferredQuery(Deferral::Slow(slow))))
    }

    /// Evaluates a query. Returns `TooMany` if it exhausts its work budget.
    pub(super) fn evaluate(&self, query: &Query, context: &mut QueryContext) -> Outcome {
        match query {
            Query::Get { key } => value_or_nothing(self.get(key)),
            Query::GetVersioned { key } => self.get_versioned(key),
            Query::GetRange { key, start, end } => self.get_range(key, *start, *end),
            Query::Exists { keys } => {
                integer(keys.iter().filter(|key| self.get(key).is_some()).count())
            }
            Query::Type { key } => {
                Outcome::Text(if self.get(key).is_some() { "string" } else { "none" })
            }
            Query::Length { key } => integer(self.get(key).map_or(0, |found| found.value.len())),
            Query::GetMany { keys } | Query::GetEach { keys } => {
                Outcome::List(keys.iter().map(|key| value_or_nothing(self.get(key))).collect())
            }
            Query::Range { .. } if query.is_time() => self.time(context.now_ms),
            Query::Range { from, to, pairs_max } => {
                self.range(from, to.as_ref(), RangeLimit::of(*pairs_max), context)
            }
            Query::Scan { cursor, pattern, count } => {
                scan::page(self.scan_from(*cursor), pattern.as_ref(), *count, context)
            }
            Query::Keys { pattern } => self.keys(pattern, context),
            Query::Count => integer(self.len()),
            Query::TimeToLive { key, format } => self.time_to_live(key, *format, context.now_ms),
            Query::Watch { keys } => Outcome::Watched {
                seen_at: context.applied_index,
                existed: keys.iter().map(|key| self.get(key).is_some()).collect(),
            },
            Query::AppliedIndex => {
                let index = i64::try_from(context.applied_index);
                Outcome::Integer(index.expect("an index fits into 63 bits"))
            }
            Query::Echo { message: None } => Outcome::Text("PONG"),
            Query::Echo { message: Some(message) } => Outcome::Value(message.clone()),
            Query::Acknowledge => Outcome::Done,
        }
    }
}
