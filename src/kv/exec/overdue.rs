//! Detects reads that the state is too old for.
//!
//! A key expires when an entry says so. While nothing can commit, it outlives its deadline: it is
//! *overdue*. A linearizable read may not return such a key. Nor may it report the key absent,
//! because an earlier entry that extends the deadline may still commit. The read has to wait.

use super::glob;
use crate::kv::command::{Bytes, DeferredQuery, Outcome, Query, QueryContext};
use crate::kv::store::Store;
use crate::limits::{OVERDUE_KEYS_MAX, OVERDUE_MS};

impl Store {
    /// Whether the result of `query` at log time `now_ms` depends on an entry that is still to
    /// come: one that expires an overdue key, or that sets the time of day for the first time.
    pub(crate) fn is_too_old_for(&self, query: &Query, now_ms: u64) -> bool {
        if query.is_time() {
            return self.clock().offset_ms.is_none();
        }
        let cutoff = self.clock().advanced_to(now_ms.saturating_sub(OVERDUE_MS));
        if cutoff == self.clock() {
            return false;
        }
        let is_overdue = |key: &Bytes| self.get(key).is_some_and(|it| it.is_expired(cutoff));
        let any_overdue = |is_read: &dyn Fn(&Bytes) -> bool| {
            let mut overdue = self.keys_due_until(cutoff).enumerate();
            overdue.any(|(checked, key)| checked == OVERDUE_KEYS_MAX || is_read(key))
        };
        let any_overdue_like = |pattern: &Bytes| {
            let prefix = glob::literal_prefix(pattern);
            any_overdue(&|key| key.starts_with(&prefix))
        };
        match query {
            Query::Get { key }
            | Query::GetVersioned { key }
            | Query::GetRange { key, .. }
            | Query::Type { key }
            | Query::Length { key }
            | Query::TimeToLive { key, .. } => is_overdue(key),
            Query::Exists { keys }
            | Query::GetMany { keys }
            | Query::GetEach { keys }
            | Query::Watch { keys } => keys.iter().any(is_overdue),
            Query::Range { from, to, .. } => {
                any_overdue(&|key| key >= from && to.as_ref().is_none_or(|to| key < to))
            }
            Query::Keys { pattern } | Query::Scan { pattern: Some(pattern), .. } => {
                any_overdue_like(pattern)
            }
            Query::Scan { pattern: None, .. } | Query::Count => any_overdue(&|_| true),
            Query::AppliedIndex | Query::Echo { .. } | Query::Acknowledge => false,
        }
    }
}

impl DeferredQuery {
    /// Marks the outcome of `query` on a state that was too old for it. Only the gateway knows
    /// whether the read must be linearizable.
    pub(crate) fn provisional(query: Query, outcome: Outcome) -> Outcome {
        let context =
            QueryContext { applied_index: 0, now_ms: 0, work_left: 0, reply_bytes_max: 0 };
        let (store, provisional) = (Store::default(), Some(outcome));
        Outcome::Frozen(Box::new(DeferredQuery { store, query, context, provisional }))
    }

    /// The query, if it was deferred because the state was too old for it. Running it then returns
    /// its outcome on that state.
    pub(crate) fn too_early(&self) -> Option<&Query> {
        self.provisional.is_some().then_some(&self.query)
    }

    /// The outcome on the state that was too old, which may itself be deferred.
    pub(crate) fn into_provisional(mut self: Box<Self>) -> Outcome {
        self.provisional.take().unwrap_or(Outcome::Frozen(self))
    }
}
