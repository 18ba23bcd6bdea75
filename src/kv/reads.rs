//! Runs the reads that do not go through the log.
//!
//! Every other request waits while the applier runs a read, so its work is bounded. Replies are
//! measured before they are built, and a read that would visit many keys or elements is *deferred*:
//! it is returned with a copy-on-write view of its database, for another thread to run.

use super::cluster::ClusterVersion;
use super::command::{
    Action, Call, Database, KeySubset, Query, QueryContext, ReadClock, Statement,
};
use super::digest::mix;
use super::exec::Read;
use super::machine::StateMachine;
use super::reply::{ReadResult, Reply, SlowQuery};
use super::store::{Databases, Store};
use super::types::{Budget, Random};
use crate::limits::{DEFERRED_WORK_MAX, QUERY_WORK_MAX};

impl StateMachine {
    /// Runs a query against the state at `applied_index`. The caller must ensure that this is
    /// recent enough (diss. §6.4). `now_ms` is the caller's estimate of log time and affects only
    /// what TTL returns. `reply_bytes_max` limits the size of the keys and values in the reply.
    pub(crate) fn query_now(
        &mut self,
        query: &Query,
        now_ms: u64,
        reply_bytes_max: usize,
    ) -> ReadResult {
        let carried = query.carried();
        let (database, read) = unwrap(query, carried.as_ref());
        self.run_read(database, read, now_ms, reply_bytes_max)
    }

    /// Like `query_now`, but marks a result that depends on an entry still to come.
    pub(crate) fn query_at(
        &mut self,
        query: Query,
        clock: ReadClock,
        reply_bytes_max: usize,
    ) -> ReadResult {
        let carried = query.carried();
        let (database, read) = unwrap(&query, carried.as_ref());
        let outcome = self.run_read(database, read, clock.now_ms, reply_bytes_max);
        let store = self.databases.get(database);
        match store.staleness(read, &outcome, clock, self.applied_index) {
            None => outcome,
            Some(staleness) => staleness.mark(query, outcome),
        }
    }

    /// Runs a fast read and defers a slow one.
    fn run_read(
        &mut self,
        database: Database,
        read: Read<'_>,
        now_ms: u64,
        reply_bytes_max: usize,
    ) -> ReadResult {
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

/// What a query stands for: the statement that it carries, or else itself in database 0.
fn unwrap<'a>(query: &'a Query, carried: Option<&'a Statement>) -> (Database, Read<'a>) {
    match carried {
        Some(Statement { database, action: Action::Query(it) }) => (*database, Read::Query(it)),
        Some(Statement { database, action: Action::Call(it) }) => (*database, Read::Call(it)),
        _ => (Database::FIRST, Read::Query(query)),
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
    /// deferred, on its view. `listing` may carry a statement, whose database is ignored.
    pub(crate) fn list(&self, listing: &Query, subset: &KeySubset<'_>) -> Reply {
        let SlowQuery { store, context, seed, .. } = self;
        match unwrap(listing, listing.carried().as_ref()).1 {
            Read::Query(query) => context.bounded(store.list(query, subset, &mut context.clone())),
            Read::Call(call) => evaluate(call, store, Some(subset), context, *seed),
        }
    }
}
