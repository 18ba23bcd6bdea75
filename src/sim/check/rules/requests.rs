//! Follows each request from its submission, through the applier, to its answer.
//!
//! A request that has timed out, or whose client has hung up, may be passed by later ones. So an
//! execution is only noted, and is judged once its result is passed on to the client.

use std::collections::BTreeMap;

use super::Rules;
use super::reads::Arrival;
use crate::kv::ReadClock;
use crate::kv::database::DatabaseSet;
use crate::kv::reply::{ReadResult, Reply};
use crate::kv::request::Growth;
use crate::raft::types::Index;
use crate::server::apply::Task;
use crate::server::gateway::{Answer, Answered, ClientId, Refusal, Request, RequestKind, Slot};

#[derive(Debug, Default)]
pub(super) struct Requests {
    unanswered: BTreeMap<(ClientId, Slot), Unanswered>,
    /// The index that the state machine reaches with the tasks taken so far.
    pub(super) applied: Index,
    /// After the previous step, there was no space for writes that grow the store.
    pub(super) was_full: bool,
    /// The same for single databases.
    pub(super) were_full: DatabaseSet,
    pub(super) ticks: u64,
}

#[derive(Debug, Default)]
struct Unanswered {
    is_write: bool,
    /// It only asks for a read index.
    wants_index: bool,
    /// Only for a linearizable read.
    arrival: Option<Arrival>,
    must_be_refused: bool,
    /// The databases that it can add to.
    databases: DatabaseSet,
    is_sent: bool,
    is_executed: bool,
    submitted_at: u64,
    /// An earlier request of its connection has failed, and may take this request with it.
    follows_failure: bool,
    /// It may have piggybacked on a write, whose timestamp then counts as its time.
    follows_write: bool,
    /// The earliest clock of any of its executions.
    clock: Option<ReadClock>,
    /// Its last execution lacked an entry that was due by that clock.
    is_overdue: bool,
    /// The property that its execution has violated.
    violated: Option<&'static str>,
}

impl Requests {
    pub(super) fn mark_sent(&mut self, origin: (ClientId, Slot)) {
        self.unanswered.entry(origin).and_modify(|it| it.is_sent = true);
    }

    fn mark_executed(&mut self, (client, slot): (ClientId, Slot)) {
        for (&(_, other), request) in self.unanswered.range_mut((client, Slot(0))..=(client, slot))
        {
            if other == slot {
                request.is_executed = true;
            } else if !request.is_executed {
                request.violated = Some("No request overtakes an earlier one of its connection");
            }
        }
    }
}

impl Rules<'_> {
    /// Call right before or after the gateway gets the request.
    pub(crate) fn on_submit(&mut self, client: ClientId, slot: Slot, request: &Request) {
        let is_write = matches!(request.kind, RequestKind::Write(_));
        let grows_store = is_write && request.cost.growth != Growth::NONE;
        let wants_index = request.kind == RequestKind::ReadIndex;
        let is_read = wants_index || matches!(request.kind, RequestKind::Read(_));
        let databases = request.cost.growing_databases;
        let full_databases = self.own.requests.were_full & self.full_databases();
        let unanswered = Unanswered {
            is_write,
            wants_index,
            arrival: is_read.then(|| self.arrival()),
            must_be_refused: grows_store && self.own.requests.was_full && self.is_full()
                || !(databases & full_databases).is_empty(),
            databases,
            submitted_at: self.own.requests.ticks,
            ..Unanswered::default()
        };
        self.own.requests.unanswered.insert((client, slot), unanswered);
    }

    /// Call with every list of tasks, before the results of any of them are reported.
    pub(crate) fn on_tasks(&mut self, tasks: &[Task]) {
        let mut last_write = None;
        for task in tasks {
            match task {
                Task::Restore(snapshot) => self.own.requests.applied = snapshot.last.index,
                Task::Freeze(_) => {}
                Task::Apply(it) => {
                    self.own.requests.applied = it.entry.id.index;
                    last_write = self.own_write(&it.entry);
                    if let Some((_, origin)) = last_write {
                        self.own.requests.mark_executed(origin);
                    }
                }
                Task::Query(read) => {
                    let origin = (read.client, read.slot);
                    self.own.requests.mark_executed(origin);
                    let after = last_write.filter(|(_, (client, _))| *client == read.client);
                    self.note_read(origin, after.map(|(sequence, _)| sequence));
                }
            }
        }
    }

    fn note_read(&mut self, origin: (ClientId, Slot), after_write: Option<u64>) {
        self.own
            .requests
            .unanswered
            .entry(origin)
            .and_modify(|it| it.follows_write = after_write.is_some());
        let requests = &self.own.requests;
        let Some(arrival) = requests.unanswered.get(&origin).and_then(|it| it.arrival) else {
            return;
        };
        if let Some(property) = self.violated_by_read(arrival, requests.applied, after_write) {
            self.own
                .requests
                .unanswered
                .entry(origin)
                .and_modify(|it| it.violated = Some(property));
        }
    }

    pub(crate) fn on_read_result(&mut self, origin: (ClientId, Slot), result: &ReadResult) {
        let Some(request) = self.own.requests.unanswered.get_mut(&origin) else { return };
        let too_old = if let ReadResult::TooOld(it) = result { Some(it) } else { None };
        let clock = request.clock.get_or_insert(self.server.read_clock());
        if let Some(it) = too_old {
            clock.now_ms = clock.now_ms.min(it.clock.now_ms);
            clock.correction_index = clock.correction_index.min(it.clock.correction_index);
        }
        request.is_overdue = request.arrival.is_some()
            && !request.follows_write
            && too_old.is_some_and(|it| !it.lacks_time_of_day && !it.suffices_at(*clock));
    }

    pub(crate) fn on_answer(&mut self, answered: &Answered) {
        let Answered { client, slot, answer } = answered;
        let Some(request) = self.own.requests.unanswered.remove(&(*client, *slot)) else { return };
        let detail = || format!("returns {answered:?} for {request:?}");
        let ticks = self.own.requests.ticks - request.submitted_at;
        let may_give_up =
            request.follows_failure || ticks >= self.server.gateway().options().deadline_ticks / 4;
        let has_waited = !request.is_overdue || !answer.is_done() && may_give_up;
        self.require(has_waited, "An overdue read waits for a newer state", detail);
        if !answer.is_done() {
            let later = (*client, *slot)..=(*client, Slot(u64::MAX));
            self.own
                .requests
                .unanswered
                .range_mut(later)
                .for_each(|(_, it)| it.follows_failure = true);
        }
        if let Answer::Refused(refusal) = answer {
            self.require(!request.is_sent, "A write that was sent is never refused", detail);
            let lacks_space =
                matches!(refusal, Refusal::NoSpace { .. } | Refusal::StoreFull { .. });
            self.require(request.is_write || !lacks_space, "Reads need no space", detail);
            if let Refusal::StoreFull { database: Some(full), .. } = refusal {
                let is_own = request.databases.contains(*full);
                self.require(is_own, "A full database refuses only its own writes", detail);
            }
            return;
        }
        self.require(!request.must_be_refused, "A full cluster refuses to grow", detail);
        if let (true, Some(arrival), Answer::Done(Reply::Integer(index))) =
            (request.wants_index, request.arrival, answer)
        {
            let violated = self.violated_by_read(arrival, Index(index.cast_unsigned()), None);
            self.require(violated.is_none(), "A subscription gets no earlier message", detail);
        } else if answer.is_done() {
            self.require(request.is_executed, "A result comes from the state machine", detail);
            if let Some(property) = request.violated {
                self.require(false, property, detail);
            }
        }
    }

    pub(super) fn full_databases(&self) -> DatabaseSet {
        let bytes = self.server.store().database_bytes;
        let limits = self.server.gateway().options().database_bytes_max.iter();
        limits.filter(|(it, limit)| bytes[it.position()] >= **limit).map(|(it, _)| *it).collect()
    }

    pub(super) fn is_full(&self) -> bool {
        let gateway = self.server.gateway();
        gateway.store_is_full() || gateway.full_server().is_some()
    }
}
