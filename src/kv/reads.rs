//! Runs the reads that do not go through the log.
//!
//! Every other request waits while the applier runs a read, so its work is bounded. Replies are
//! measured before they are built, and a read that would visit many keys or elements is *deferred*:
//! it is returned with a copy-on-write view of its database, for another thread to run.

use super::cluster::ClusterVersion;
use super::command::{Call, Database, KeySubset, QueryContext, ReadClock};
use super::digest::mix;
use super::machine::StateMachine;
use super::overdue::Read;
use super::reply::{ReadResult, Reply, SlowQuery};
use super::request::{Action, Query, Statement};
use super::store::{Databases, Store};
use super::types::{Budget, Random};
use crate::limits::{DEFERRED_WORK_MAX, QUERY_WORK_MAX};

impl StateMachine {
    /// Runs a statement that only reads, and marks an outcome that depends on an entry still to
    /// come. The caller must ensure that the state is recent enough (diss. §6.4). `reply_bytes_max`
    /// limits the size of the keys and values in the outcome.
    pub(crate) fn read(
        &mut self,
        statement: Statement,
        clock: ReadClock,
        reply_bytes_max: usize,
    ) -> ReadResult {
        let outcome = self.read_as_is(&statement, clock.now_ms, reply_bytes_max);
        let store = self.databases.get(statement.database);
        match store.staleness(Read::of(&statement.action), &outcome, clock, self.applied_index) {
            None => outcome,
            Some(staleness) => staleness.mark(statement, outcome),
        }
    }

    /// Runs a fast read and defers a slow one, however old the state is. `now_ms` is the caller's
    /// estimate of log time, and affects only what TTL and TIME return.
    pub(crate) fn read_as_is(
        &mut self,
        statement: &Statement,
        now_ms: u64,
        reply_bytes_max: usize,
    ) -> ReadResult {
        let (database, read) = (statement.database, Read::of(&statement.action));
        let context = QueryContext {
            applied_index: self.applied_index,
            now_ms,
            work_left: QUERY_WORK_MAX,
            reply_bytes_max,
            version: ClusterVersion::LATEST,
        };
        let (action, seed) = match read {
            Read::Query(Query::Watch { keys }) => {
                let store = self.databases.for_query(database);
                let existed = keys.iter().map(|key| store.find(key).is_some()).collect();
                return ReadResult::Watched { seen_at: self.applied_index, existed };
            }
            Read::Query(query) => match self.databases.for_query(database).query(query, &context) {
                Some(reply) => return ReadResult::Reply(reply),
                None => (Action::Query(query.clone()), 0),
            },
            Read::Call(call) => {
                let seed = mix(mix(self.applied_index) ^ now_ms) ^ self.databases.next_read();
                match read_call(call, &self.databases, database, &context, seed) {
                    reply if reply.is_too_many_keys() => (Action::Call(call.clone()), seed),
                    reply => return ReadResult::Reply(reply),
                }
            }
        };
        let store = self.databases.get(database).clone();
        let inspects = matches!(read, Read::Call(call) if call.inspects());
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
) -> Reply {
    if !call.inspects() {
        return evaluate(call, databases.get(database), None, context, seed);
    }
    let budget = Budget::new(context.work_left, context.reply_bytes_max, 0);
    call.read(databases, database, &budget, &Random::new(seed))
}

fn evaluate(
    call: &Call,
    store: &Store,
    subset: Option<&KeySubset<'_>>,
    context: &QueryContext,
    seed: u64,
) -> Reply {
    let budget = Budget::new(context.work_left, context.reply_bytes_max, 0);
    call.evaluate_at(context.now_ms, store, subset, &budget, &Random::new(seed))
}

impl SlowQuery {
    /// Runs the query to completion.
    pub(crate) fn run(&self) -> Reply {
        let SlowQuery { store, databases, action, context, seed } = self;
        match (action, databases) {
            (Action::Query(query), _) => {
                context.bounded(store.evaluate(query, &mut context.clone()))
            }
            (Action::Call(call), Some(databases)) => {
                read_call(call, databases, Database::FIRST, context, *seed)
            }
            (Action::Call(call), None) => evaluate(call, store, None, context, *seed),
            _ => unreachable!("only reads are deferred"),
        }
    }

    /// Runs a SCAN, KEYS or RANDOMKEY on a subset of the keys, in place of the KEYS that was
    /// deferred, on its view.
    pub(crate) fn list(&self, listing: &Action, subset: &KeySubset<'_>) -> Reply {
        let SlowQuery { store, context, seed, .. } = self;
        match Read::of(listing) {
            Read::Query(query) => context.bounded(store.list(query, subset, &mut context.clone())),
            Read::Call(call) => evaluate(call, store, Some(subset), context, *seed),
        }
    }
}
