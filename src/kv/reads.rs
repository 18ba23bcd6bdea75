//! Runs the reads that do not go through the log.
//!
//! Every other request waits while the applier runs a read, so its work is bounded. Replies are
//! measured before they are built, and a read that would visit many keys or elements is *deferred*:
//! it is returned with a copy-on-write view of its database, for another thread to run.

use super::cluster::ClusterVersion;
use super::commands::{Budget, Executed, Random, finished};
use super::database::Database;
use super::digest::mix;
use super::machine::StateMachine;
use super::read_context::{QueryContext, ReadClock};
use super::reply::{ReadResult, Reply, SlowQuery};
use super::request::{Action, Call, KeySubset, Query, Statement};
use super::store::{Databases, Store};
use crate::config::limits::{DEFERRED_WORK_MAX, QUERY_WORK_MAX};

impl StateMachine {
    /// Runs a statement that only reads, and marks a result that depends on an entry still to
    /// come. The caller must ensure that the state is recent enough (diss. §6.4). `reply_bytes_max`
    /// limits the size of the keys and values in the reply.
    pub(crate) fn read(
        &mut self,
        statement: Statement,
        clock: ReadClock,
        reply_bytes_max: usize,
    ) -> ReadResult {
        let result = self.read_as_is(&statement, clock.now_ms, reply_bytes_max);
        let store = self.databases.get(statement.database);
        let is_key_overdue = clock.now_ms > store.clock_ms()
            && store.next_deadline_ms().is_some_and(|deadline_ms| deadline_ms <= clock.now_ms);
        let may_be_too_old = is_key_overdue
            || self.applied_index < clock.correction_index
            || matches!(statement.action, Action::Query(Query::Time));
        if may_be_too_old {
            // ext::overdue
            return store.mark_if_too_old(statement, result, clock, self.applied_index);
        }
        result
    }

    /// Runs a fast read and defers a slow one, however old the state is. `now_ms` is the caller's
    /// estimate of log time, and affects only what TTL and TIME return.
    pub(crate) fn read_as_is(
        &mut self,
        statement: &Statement,
        now_ms: u64,
        reply_bytes_max: usize,
    ) -> ReadResult {
        let (database, read) = (statement.database, &statement.action);
        let context = QueryContext {
            applied_index: self.visible_index(),
            now_ms,
            work_left: QUERY_WORK_MAX,
            reply_bytes_max,
            version: ClusterVersion::LATEST,
        };
        let (action, seed) = match read {
            Action::Query(query) => match self.databases.for_query(database).query(query, &context)
            {
                Some(reply) => return ReadResult::Reply(reply),
                None => (Action::Query(query.clone()), 0),
            },
            Action::Call(call) => {
                let seed = mix(mix(self.applied_index) ^ now_ms) ^ self.databases.next_read();
                match finished(read_call(call, &self.databases, database, &context, seed)) {
                    Some(reply) => return ReadResult::Reply(reply),
                    None => (Action::Call(call.clone()), seed),
                }
            }
            Action::Command(_) | Action::Script(_) => unreachable!("a write goes through the log"),
        };
        let store = self.databases.get(database).clone();
        let inspects = matches!(read, Action::Call(call) if call.inspects());
        let databases = inspects.then(|| self.databases.clone());
        let seed = seed ^ mix(self.databases.next_read() ^ now_ms << 20);
        let context = QueryContext { work_left: DEFERRED_WORK_MAX, ..context };
        ReadResult::Slow(Box::new(SlowQuery { store, databases, action, context, seed }))
    }
}

fn read_call(
    call: &Call,
    databases: &Databases,
    database: Database,
    context: &QueryContext,
    seed: u64,
) -> Executed {
    if !call.inspects() {
        return evaluate(call, databases.get(database), None, context, seed);
    }
    let budget = Budget::new(context.work_left, context.reply_bytes_max, 0);
    call.read(context.version, databases, database, &budget, &Random::new(seed))
}

fn evaluate(
    call: &Call,
    store: &Store,
    subset: Option<&KeySubset<'_>>,
    context: &QueryContext,
    seed: u64,
) -> Executed {
    let budget = Budget::new(context.work_left, context.reply_bytes_max, 0);
    call.evaluate_at(context.now_ms, context.version, store, subset, &budget, &Random::new(seed))
}

impl ReadResult {
    /// The reply, however old the state is. Runs a slow query.
    pub(crate) fn into_reply(self) -> Reply {
        match self {
            ReadResult::Reply(reply) => reply,
            ReadResult::Slow(query) => query.run(),
            ReadResult::TooOld(too_old) => too_old.result.into_reply(),
        }
    }
}

impl SlowQuery {
    /// Runs the query to completion.
    pub(crate) fn run(&self) -> Reply {
        let SlowQuery { store, databases, action, context, seed } = self;
        let executed = match (action, databases) {
            (Action::Query(query), _) => {
                store.evaluate(query, &mut context.clone()).map(|it| context.bounded(it))
            }
            (Action::Call(call), Some(databases)) => {
                read_call(call, databases, Database::FIRST, context, *seed)
            }
            (Action::Call(call), None) => evaluate(call, store, None, context, *seed),
            _ => unreachable!("only reads are deferred"),
        };
        executed.unwrap_or_else(Reply::from)
    }

    /// Runs a SCAN, KEYS or RANDOMKEY on a subset of the keys, in place of the KEYS that was
    /// deferred, on its view.
    pub(crate) fn list(&self, listing: &Action, subset: &KeySubset<'_>) -> Reply {
        let SlowQuery { store, context, seed, .. } = self;
        let executed = match listing {
            Action::Query(query) => {
                store.list(query, subset, &mut context.clone()).map(|it| context.bounded(it))
            }
            Action::Call(call) => evaluate(call, store, Some(subset), context, *seed),
            Action::Command(_) | Action::Script(_) => unreachable!("a listing only reads"),
        };
        executed.unwrap_or_else(Reply::from)
    }
}
