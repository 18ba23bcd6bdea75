//! A reference model of the store, written from the specification and not from `kv`.
//!
//! The state machine keeps only the current state, and needs tombstones and lazy expiry to answer
//! questions about the past. The model simply keeps every version of every key with the index that
//! wrote it, so its rules read like the specification:
//!
//! - A key exists at an index if the last entry that wrote it left a value, and no timestamp up to
//!   that index has reached its deadline.
//! - A watched key has changed if a later entry wrote it or swapped its database, or if it has
//!   appeared or expired.
//! - A ONCE is executed if it has the client's next sequence number, and otherwise answered from
//!   the stored results.
//! - The entry that reaches the deadline of a field deletes the field, which writes its key.
//! - A collection other than a stream is never empty, and a key has one type.
//!
//! Where the specification leaves a choice, such as the members that SPOP removes, the model is
//! given the outcome that a server has produced. It makes the same choice if that is a possible
//! one. Otherwise it makes another, and so the two outcomes differ.
//!
//! `kv/tests/model_agrees.rs` also compares it with the state machine alone, on extreme arguments.
//!
//! The model can answer a read at any past index. It omits the limits that no simulated run
//! reaches: the age of a WATCH, the eviction of ONCE clients (see `evicted.rs`), the size of a
//! reply, and the budget of a transaction, other than that of its scripts.

mod blocking;
mod calls;
mod channels;
mod choice;
mod hash;
mod keys;
mod list;
mod queries;
mod redelivery;
mod scripts;
mod set;
mod sorted_set;
mod stream;
mod strings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::timeline::{Due, Timeline};
use crate::config::limits::ONCE_REPLIES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::{InvalidRequest, Reply, Unknown};
use crate::kv::request::{Action, Proposal, RequestId, Statement, Watch};
use crate::kv::store::PopId;
use crate::sim::check::outcomes::Messages;
use crate::sim::workload::is_not_executed;
use choice::{error_like, is_error, item};
use queries::View;

/// Each version of a key: the index that wrote it, and the record, or `None` if deleted.
type Versions = Vec<(u64, Option<Record>)>;

/// Every state that the store has had, up to some log index.
#[derive(Clone, Debug, Default)]
pub struct ReferenceModel {
    timeline: Timeline,
    databases: BTreeMap<Database, BTreeMap<Bytes, Versions>>,
    /// The index of each database's last SWAPDB.
    swapped_at: BTreeMap<Database, u64>,
    /// The database of the statement that is being executed.
    selected: Database,
    scripts: scripts::Table,
    /// A script has run in a store that may have been too full to keep its text.
    has_doubtful_scripts: bool,
    channels: channels::Channels,
    /// The held pops, oldest first.
    held: Vec<redelivery::Held>,
    /// The id under which the last entry's pop is held, if it is.
    pop_id: Option<PopId>,
    /// The pops whose elements a confirmation has discarded.
    pub(super) confirmed_pops: Vec<PopId>,
    /// The results of each ONCE client, by sequence number.
    once: BTreeMap<Bytes, Vec<Reply>>,
    /// The requests that were executed.
    executed: BTreeSet<RequestId>,
    /// For each gateway, its newest incarnation and the lowest sequence number still pending.
    low_water_marks: BTreeMap<u32, (u64, u64)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    value: Value,
    /// The index of the last write.
    version: u64,
    due: Option<Due>,
}

/// Collections are shared between versions until they are written.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Value {
    String(Bytes),
    Hash(Arc<hash::Hash>),
    List(Arc<list::List>),
    Set(Arc<set::Set>),
    SortedSet(Arc<sorted_set::SortedSet>),
    Stream(Arc<stream::Stream>),
}

impl Record {
    /// Panics unless the type has been checked.
    fn string(&self) -> &Bytes {
        let Value::String(string) = &self.value else { unreachable!("the type was checked") };
        string
    }

    fn is_string(&self) -> bool {
        matches!(self.value, Value::String(_))
    }
}

impl ReferenceModel {
    /// Appends a log entry with this timestamp.
    pub fn append(&mut self, timestamp_ms: u64) {
        self.timeline.append(timestamp_ms);
        self.channels.published.clear();
        self.pop_id = None;
        self.discard_expired();
        self.expire_fields();
    }

    /// What the last entry has published.
    pub(super) fn published(&self) -> &Messages {
        &self.channels.published
    }

    /// Makes the last entry one that sets the time of day to log time plus `offset_ms`.
    pub fn set_time_offset(&mut self, offset_ms: i64) {
        self.timeline.set_offset(offset_ms);
        self.discard_expired();
        self.expire_fields();
    }

    /// Whether the last entry's request is to be executed: it is not a duplicate, and not below its
    /// gateway's low-water mark.
    pub fn admit(&mut self, request: RequestId, low_water_mark: u64) -> bool {
        let RequestId { server, incarnation, sequence } = request;
        let mark = self.low_water_marks.entry(server).or_default();
        *mark = (*mark).max((incarnation, low_water_mark));
        (incarnation, sequence) >= *mark && self.executed.insert(request)
    }

    /// Executes the last entry's proposal, if possible with the choices of the outcome `seen`.
    pub(crate) fn execute_like(&mut self, proposal: &Proposal, seen: &Reply) -> Reply {
        if let Some(refusal) = self.refusal_for_lost_text(proposal, seen) {
            return refusal;
        }
        let runs_script =
            proposal.statements().iter().any(|it| matches!(it.action, Action::Script(_)));
        self.has_doubtful_scripts |= proposal.statements().iter().any(scripts::has_small_store);
        match proposal {
            // The state machine refuses these itself, by a size that the model lacks.
            _ if (runs_script || proposal.drains()) && is_error(seen, "NOSPACE") => seen.clone(),
            Proposal::Single(statement) => self.statement(statement, seen),
            Proposal::Transaction { watches, .. }
                if watches.iter().any(|(database, watch)| self.has_changed(*database, watch)) =>
            {
                Reply::NullList
            }
            Proposal::Transaction { statements, .. } => self.transaction(statements, seen),
            Proposal::Once { client, sequence, statement } => {
                self.cached_result(client, *sequence).unwrap_or_else(|| {
                    let outcome = self.statement(statement, seen);
                    if !is_not_executed(&outcome) {
                        self.once.entry(client.clone()).or_default().push(outcome.clone());
                    }
                    outcome
                })
            }
        }
    }

    /// The result of a statement that only reads, if possible with the choices of `seen`.
    pub(crate) fn answer_like(&self, statement: &Statement, index: u64, seen: &Reply) -> Reply {
        let view = self.view(statement.database, index);
        match &statement.action {
            Action::Query(query) => view.query(query),
            Action::Call(call) => view.call(call, seen).unwrap_or_else(|error| error),
            Action::Command(_) | Action::Script(_) => unreachable!("{statement} is not a read"),
        }
    }

    /// A database as it was after the entry at `index`.
    pub(super) fn view(&self, database: Database, index: u64) -> View<'_> {
        View { model: self, database, index }
    }

    /// A script that reaches a limit undoes the whole transaction.
    fn transaction(&mut self, statements: &[Statement], seen: &Reply) -> Reply {
        let before = (self.swapped_at.clone(), self.scripts.clone(), self.channels.clone());
        let held_before = self.held.clone();
        let mut outcomes = Vec::new();
        for (position, statement) in statements.iter().enumerate() {
            let outcome = self.statement(statement, item(seen, position));
            if is_error(&outcome, scripts::LIMIT_REACHED) {
                (self.swapped_at, self.scripts, self.channels) = before;
                self.held = held_before;
                let index = self.index();
                let keys = self.databases.values_mut().flat_map(BTreeMap::values_mut);
                keys.for_each(|versions| versions.retain(|(written, _)| *written < index));
                self.expire_fields(); // that was not the transaction's doing
                return error_like(scripts::LIMIT_REACHED, seen);
            }
            outcomes.push(outcome);
        }
        Reply::List(outcomes)
    }

    fn statement(&mut self, statement: &Statement, seen: &Reply) -> Reply {
        self.selected = statement.database;
        match &statement.action {
            Action::Command(command) => self.command(command),
            Action::Call(call) if call.writes() => self.call(call, seen).unwrap_or_else(|it| it),
            Action::Script(action) => self.script(action, seen),
            _ => self.answer_like(statement, self.index(), seen),
        }
    }

    /// The index of the last entry.
    pub(super) fn index(&self) -> u64 {
        self.timeline.last_index()
    }

    /// The selected database, as it is now.
    fn current(&self) -> View<'_> {
        self.view(self.selected, self.index())
    }

    fn get(&self, key: &Bytes) -> Option<Record> {
        self.current().get(key).cloned()
    }

    /// Records that the last entry wrote this value and deadline, or deleted the key.
    fn touch(&mut self, key: &Bytes, left: Option<(Value, Option<Due>)>) {
        if left.as_ref().is_some_and(|(value, _)| matches!(value, Value::String(_))) {
            self.discard_all(key);
        }
        let version = self.index();
        let record = left.map(|(value, due)| Record { value, version, due });
        let keys = self.databases.entry(self.selected).or_default();
        keys.entry(key.clone()).or_default().push((version, record));
    }

    fn delete(&mut self, key: &Bytes) -> Option<Record> {
        let record = self.get(key)?;
        self.touch(key, None);
        Some(record)
    }

    /// Replaces the value; the deadline stays.
    fn replace(&mut self, key: &Bytes, value: Value) {
        let due = self.get(key).and_then(|record| record.due);
        self.touch(key, Some((value, due)));
    }

    fn has_changed(&self, database: Database, watch: &Watch) -> bool {
        let view = self.view(database, self.index());
        let last_touch = view.versions(&watch.key).last().map_or(0, |(index, _)| *index);
        let last_touch = last_touch.max(self.swapped_at.get(&database).copied().unwrap_or(0));
        last_touch > watch.seen_at || view.get(&watch.key).is_some() != watch.existed
    }

    /// The result of a ONCE that is not to be executed.
    fn cached_result(&self, client: &Bytes, sequence: u64) -> Option<Reply> {
        let results = self.once.get(client).map_or(&[][..], Vec::as_slice);
        let last = results.len() as u64;
        (sequence != last + 1).then(|| {
            if last == 0 {
                Unknown::OnceUnknownClient.into()
            } else if sequence > last {
                InvalidRequest::OnceGap { expected: last + 1 }.into()
            } else if sequence == 0 || last - sequence >= ONCE_REPLIES_MAX as u64 {
                Unknown::OnceForgotten { last }.into()
            } else {
                results[usize::try_from(sequence - 1).expect("it indexes a Vec")].clone()
            }
        })
    }
}

fn value_of(record: Option<&Record>) -> Reply {
    record.map_or(Reply::Nothing, |record| Reply::Value(record.string().clone()))
}

fn flag(holds: bool) -> Reply {
    Reply::Integer(i64::from(holds))
}

fn integer(number: i128) -> Reply {
    Reply::Integer(i64::try_from(number).expect("the workload's times fit into an i64"))
}

fn count(number: usize) -> Reply {
    integer(number as i128)
}
