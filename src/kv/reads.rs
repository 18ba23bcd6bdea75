//! Runs the reads that do not go through the log.
//!
//! Every other request waits while the applier runs a read, so its work is bounded. Replies are
//! measured before they are built, and a read that would visit many keys or elements is *deferred*:
//! it is returned with a copy-on-write view of its database, for another thread to run.

use std::rc::Rc;

use super::cluster::ClusterVersion;
use super::commands::{Budget, Failure, READ_COPY_BYTES_MAX, Random, finished};
use super::digest::mix;
use super::machine::StateMachine;
use super::read_context::{QueryContext, ReadClock};
use super::reply::{ReadResult, Reply, SlowQuery, Supervisor};
use super::request::{Action, KeySubset, Query, Statement};
use crate::config::limits::{DEFERRED_WORK_MAX, QUERY_WORK_MAX};

/// Short keys and values exist as the reply and as its encoding, whose buffer doubles as it grows.
const MEMORY_PER_REPLY_BYTE: usize = 3;

/// The limit on the reply of a query in its first attempt.
const FIRST_REPLY_BYTES: usize = 256 * 1024;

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
        let database = statement.database;
        let read = &statement.action;
        let context = QueryContext {
            applied_index: self.visible_index(),
            now_ms,
            work_left: self.query_work_max.unwrap_or(QUERY_WORK_MAX),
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
                let budget = Budget::new(context.work_left, context.reply_bytes_max, 0);
                let databases = &self.databases;
                let random = &Random::new(seed);
                let store = databases.get(database);
                let executed = match call.inspects() {
                    true => call.read(context.version, databases, database, &budget, random),
                    false => {
                        call.evaluate_at(now_ms, context.version, store, None, &budget, random)
                    }
                };
                match finished(executed) {
                    Some(reply) => return ReadResult::Reply(reply),
                    None => (Action::Call(call.clone()), seed),
                }
            }
            Action::Command(_) | Action::Script(_) => unreachable!("a write goes through the log"),
        };
        let store = self.databases.get(database).clone();
        let inspects = matches!(read, Action::Call(call) if call.inspects());
        let databases = inspects.then(|| (self.databases.clone(), database));
        let seed = seed ^ mix(self.databases.next_read() ^ now_ms << 20);
        let context = QueryContext { work_left: DEFERRED_WORK_MAX, ..context };
        let query = SlowQuery { store, databases, action, context, seed };
        ReadResult::Slow(Box::new(query))
    }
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
        self.execute(None, None)
    }

    /// A `listing` is a SCAN, KEYS or RANDOMKEY on a subset of the keys. It runs in place of the
    /// KEYS that was deferred, on its view.
    pub(crate) fn execute(
        &self,
        listing: Option<(&Action, &KeySubset<'_>)>,
        supervisor: Option<Rc<dyn Supervisor>>,
    ) -> Reply {
        let QueryContext { now_ms, work_left, reply_bytes_max, version, .. } = self.context;
        let budget = &mut Budget::of_read(work_left, reply_bytes_max, usize::MAX);
        budget.supervisor = supervisor;
        let (action, subset) = listing.unzip();
        let random = &Random::new(self.seed);
        let executed = match (action.unwrap_or(&self.action), &self.databases) {
            (Action::Query(query), _) => self.query(query, subset, budget),
            (Action::Call(call), Some((databases, selected))) => {
                call.read(version, databases, *selected, budget, random)
            }
            (Action::Call(call), None) => {
                call.evaluate_at(now_ms, version, &self.store, subset, budget, random)
            }
            (Action::Command(_) | Action::Script(_), _) => unreachable!("only reads are deferred"),
        };
        executed.unwrap_or_else(Reply::from)
    }

    /// Only KEYS charges the budget as it goes. For the other queries, which are shorter, the limit
    /// on the reply stands in for a limit on their memory, and doubles until it is enough.
    fn query(
        &self,
        query: &Query,
        subset: Option<&KeySubset<'_>>,
        budget: &Budget,
    ) -> Result<Reply, Failure> {
        let copied_bytes_max = match query {
            Query::Keys { .. } => 0,
            Query::GetMany { keys } => {
                budget.keep(keys.len() * 2 * size_of::<Reply>())?;
                keys.len() * READ_COPY_BYTES_MAX
            }
            _ => usize::MAX,
        };
        let mut bytes = FIRST_REPLY_BYTES;
        loop {
            budget.check_memory(bytes.min(copied_bytes_max) * MEMORY_PER_REPLY_BYTE)?;
            let mut context = self.context.clone();
            let is_lowered = bytes < copied_bytes_max.min(context.reply_bytes_max);
            if is_lowered {
                context.reply_bytes_max = bytes;
            }
            let executed = self.store.evaluate_slowly(query, subset, &mut context, budget);
            let reply = executed.map_or_else(Reply::from, |it| context.bounded(it));
            if !is_lowered || reply != Reply::reply_too_big(bytes) {
                return Ok(reply);
            }
            bytes *= 2;
        }
    }
}
