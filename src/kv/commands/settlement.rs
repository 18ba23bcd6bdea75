//! Holds popped elements, and later discards them or returns them to their keys.
//!
//! A pop is settled by the first entry that confirms or returns it. A later entry finds nothing, so
//! any server may repeat a [`Settlement`] whose outcome is unknown.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::channels::subscriptions::{parse_host, unsigned};
use super::list::End;
use super::support::{
    Arguments, Budget, CommandRow, Executed, Failure, Random, Writer, commands, integer,
};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::collections::{CollectionType, List, Set, SortedSet};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Call, Proposal, Statement};
use crate::kv::store::{Databases, EntryContext, HeldPop, Host, PopId, PopOrigin};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    // It is never refused: the store has counted the elements while they were held.
    since V7 in Log;
    "SETTLEPOPS" "CONFIRM|RETURN|RENEW server incarnation number [server incarnation number ...]",
        at_least(4), Shrink(settle),
        [Write Slow] [Keyless],
        "discards held elements, returns them to their keys, or holds them longer";
};

/// The cost of rebuilding a request, for each of its elements.
const VISITS_PER_HELD_ELEMENT: usize = 8;

/// What a server has decided about some held pops.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Settlement {
    /// The clients have received the elements.
    Confirm(Vec<PopId>),
    /// The clients may not have received them. The reply has two numbers: the elements that have
    /// returned, and those whose key has expired or changed its type.
    Return(Vec<PopId>),
    /// The replies wait for slow readers, so the pops must not become overdue.
    Renew(Vec<PopId>),
    /// Changes nothing. Once this server has applied it, it has also applied every pop that was
    /// on its way into the log before.
    Barrier(Host),
}

impl Settlement {
    /// The list of pops must not be empty.
    pub(crate) fn into_proposal(self) -> Proposal {
        let (verb, ids) = match self {
            Settlement::Confirm(ids) => ("CONFIRM", ids),
            Settlement::Return(ids) => ("RETURN", ids),
            Settlement::Renew(ids) => ("RENEW", ids),
            // Pops are numbered from 1.
            Settlement::Barrier(host) => ("CONFIRM", vec![PopId { host, number: 0 }]),
        };
        let numbers = |id: PopId| [id.host.server.into(), id.host.incarnation, id.number];
        let mut words = vec![Bytes::from(verb)];
        words.extend(ids.into_iter().flat_map(numbers).map(|it| Bytes::from(it.to_string())));
        let call = Call::new(b"SETTLEPOPS", words, 0).expect("the call is in the table");
        Proposal::Single(Statement::in_first(Action::Call(call)))
    }
}

impl Writer<'_, '_> {
    /// Keeps the elements that a command is about to pop from `key`. They share their memory with
    /// the reply, which the budget has been charged for.
    pub(super) fn hold<'r>(
        &mut self,
        id: PopId,
        key: &[u8],
        popped: impl Iterator<Item = (PopOrigin, &'r Reply)>,
    ) {
        let element = |(origin, reply): (PopOrigin, &Reply)| match reply {
            Reply::Value(element) => (origin, element.clone()),
            _ => unreachable!("a popped element is a value"),
        };
        let elements: Vec<_> = popped.map(element).collect();
        if elements.is_empty() {
            return;
        }
        let (store, entry) = self.select(self.database);
        let deadline = store.find(key).and_then(|found| found.deadline);
        let index = entry.index;
        let popped_ms = store.clock_ms();
        let pop = HeldPop { index, popped_ms, key: key.into(), deadline, elements };
        store.held_pops.push(id, pop);
    }

    /// Call it before a write that removes every element of `key`, whatever the key holds.
    pub(super) fn discard_all_held(&mut self, key: &[u8]) {
        // Selecting an unused database would create its store.
        if self.reader().store.may_discard_held(self.entry) {
            self.select(self.database).0.held_pops.discard_all(key);
        }
    }

    /// Call it for a write that removes the chosen elements of `key`, once nothing else can fail.
    /// Those are among the `named` ones, if the write names any.
    pub(super) fn discard_held(
        &mut self,
        key: &[u8],
        named: Option<&[Bytes]>,
        is_removed: impl Fn(PopOrigin, &[u8]) -> bool,
    ) -> Result<(), Failure> {
        let store = self.reader().store;
        if store.may_discard_held(self.entry) {
            let (ids, elements) = store.held_pops.affected(key, named);
            self.budget.visit(elements * VISITS_PER_HELD_ELEMENT)?;
            let held = &mut self.select(self.database).0.held_pops;
            ids.into_iter().for_each(|id| held.discard(id, key, &is_removed));
        }
        Ok(())
    }

    /// Like `discard_held`, for SREM and ZREM. Fails if the key does not hold a `C`.
    pub(super) fn discard_held_members<C: CollectionType>(
        &mut self,
        key: &[u8],
        members: &[Bytes],
        is_of_type: fn(PopOrigin) -> bool,
    ) -> Result<(), Failure> {
        if !self.reader().store.may_discard_held(self.entry) {
            return Ok(());
        }
        self.get::<C>(key)?;
        let set = LazyCell::new(|| BTreeSet::from_iter(members.iter().map(|it| &it[..])));
        self.discard_held(key, Some(members), |origin, it| is_of_type(origin) && set.contains(it))
    }
}

impl Databases {
    /// Discards what a request has popped.
    pub(in crate::kv) fn confirm_pop(&mut self, id: PopId) {
        for store in self.stores_mut() {
            store.held_pops.remove(id);
        }
    }

    /// Returns every held element to its key.
    pub(in crate::kv) fn return_all_pops(&mut self, entry: &mut EntryContext<'_>) {
        let held = self.iter().flat_map(|(_, store)| store.held_pops.iter());
        let ids: Vec<PopId> = held.map(|(id, _)| id).collect();
        let budget = &Budget::of_entry(entry.budget);
        let random = &Random::new(0);
        let database = Database::FIRST;
        let mut writer =
            Writer { databases: self, database, entry, budget, random, value_bytes_max: 0 };
        return_pops(&mut writer, &ids);
    }
}

fn settle(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let verb = arguments.word()?;
    let mut ids = Vec::new();
    while !arguments.rest().is_empty() {
        ids.push(PopId { host: parse_host(&mut arguments)?, number: unsigned(&mut arguments)? });
    }
    match &verb[..] {
        b"CONFIRM" => {
            ids.into_iter().for_each(|id| writer.databases.confirm_pop(id));
            Ok(Reply::Ok)
        }
        b"RETURN" => Ok(return_pops(writer, &ids)),
        b"RENEW" if writer.entry.version >= since::RENEWED_POPS => {
            for store in writer.databases.stores_mut() {
                let now_ms = store.clock_ms();
                ids.iter().for_each(|id| store.held_pops.edit(*id, |pop| pop.popped_ms = now_ms));
            }
            Ok(Reply::Ok)
        }
        _ => Err(Failure::syntax()),
    }
}

/// Undoes the latest pop first, so that a list gets its former order back.
fn return_pops(writer: &mut Writer<'_, '_>, ids: &[PopId]) -> Reply {
    let mut requests = Vec::new();
    for database in writer.databases.iter().map(|(database, _)| database).collect::<Vec<_>>() {
        let held = &mut writer.select(database).0.held_pops;
        requests.extend(ids.iter().filter_map(|id| Some((database, held.remove(*id)?))));
    }
    let mut pops = Vec::new();
    for (database, request) in &requests {
        pops.extend(request.iter().rev().map(|pop| (*database, pop)));
    }
    pops.sort_by_key(|(_, pop)| Reverse(pop.index));
    let mut returned = 0;
    let mut dropped = 0;
    for (database, pop) in pops {
        writer.database = database;
        if writer.entry.version >= since::DISCARDED_POPS
            && writer.reader().store.awaits_removal(&pop.key)
        {
            continue; // the removal would have discarded it
        }
        let count = if put_back(writer, pop) { &mut returned } else { &mut dropped };
        *count += pop.element_count();
    }
    Reply::List(vec![integer(returned), integer(dropped)])
}

/// Returns `false` if the key has expired or has another type. A key that is merely absent is
/// created again, because popping the last element deletes a key.
fn put_back(writer: &mut Writer<'_, '_>, pop: &HeldPop) -> bool {
    let store = writer.reader().store;
    let lost_deadline = pop.deadline.filter(|_| store.find(&pop.key).is_none());
    if lost_deadline.is_some_and(|it| store.clock().has_reached(it)) {
        return false;
    }
    let written = match pop.elements[0].0 {
        PopOrigin::Left => push_elements(writer, pop, End::Left),
        PopOrigin::Right => push_elements(writer, pop, End::Right),
        PopOrigin::Score(_) => add_scored_members(writer, pop),
        PopOrigin::Member => add_members(writer, pop),
    };
    if lost_deadline.is_some() {
        let (store, entry) = writer.select(writer.database);
        store.set_deadline(entry, &pop.key, lost_deadline);
    }
    written.is_ok()
}

fn push_elements(writer: &mut Writer<'_, '_>, pop: &HeldPop, end: End) -> Result<(), Failure> {
    writer.write_as(end.push_event(), &pop.key, |list: &mut List| {
        pop.elements.iter().rev().for_each(|(_, element)| end.push(list, element))
    })
}

fn add_members(writer: &mut Writer<'_, '_>, pop: &HeldPop) -> Result<(), Failure> {
    let add = |set: &mut Set| pop.elements().filter(|member| set.insert(member)).count();
    writer.update_as("sadd", &pop.key, add).map(drop)
}

/// A member that was added again in the meantime keeps its newer score.
fn add_scored_members(writer: &mut Writer<'_, '_>, pop: &HeldPop) -> Result<(), Failure> {
    writer
        .update_as("zadd", &pop.key, |set: &mut SortedSet| {
            let len_before = set.len();
            for (origin, member) in &pop.elements {
                if let (PopOrigin::Score(bits), None) = (origin, set.score(member)) {
                    set.insert(member, f64::from_le_bytes(*bits));
                }
            }
            set.len() - len_before
        })
        .map(drop)
}
