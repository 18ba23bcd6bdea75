//! The model's held pops. Each is kept as the command that undoes it.

use std::collections::BTreeMap;

use super::super::timeline::Due;
use super::calls::{Typed, number};
use super::choice::values_in;
use super::{ReferenceModel, count};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Annotations, RequestId};
use crate::kv::store::{Host, PopId};

/// Removing a member does not reach a request that holds more elements than this in its database.
const EDITED_ELEMENTS_MAX: usize = 16;

#[derive(Clone, Debug)]
pub(super) struct Held {
    id: PopId,
    pub(super) database: Database,
    key: Bytes,
    due: Option<Due>,
    undo: (&'static str, Vec<Bytes>),
}

impl Held {
    fn element_count(&self) -> usize {
        let (command, words) = &self.undo;
        if *command == "ZADD" { words.len() / 2 } else { words.len() }
    }
}

impl ReferenceModel {
    /// Call it before the last entry is executed.
    pub(in crate::sim::check::history) fn begin_annotated(
        &mut self,
        request: RequestId,
        annotations: &Annotations,
    ) {
        let host = Host { server: request.server, incarnation: request.incarnation };
        let id = |number: &u64| PopId { host, number: *number };
        self.confirm(&annotations.confirmed.iter().map(id).collect::<Vec<_>>());
        self.pop_id = annotations.hold.as_ref().map(id);
    }

    /// LPOP or the like. Its elements are held if the entry says so.
    pub(super) fn pop(
        &mut self,
        pop: &str,
        key: &Bytes,
        count: &[Bytes],
        seen: &Reply,
    ) -> Typed<Reply> {
        let due = self.get(key).and_then(|record| record.due);
        let popped = self.write(pop, key, count, seen)?;
        let mut arguments: Vec<Bytes> = values_in(&popped).cloned().collect();
        let Some(id) = self.pop_id.filter(|_| !arguments.is_empty()) else { return Ok(popped) };
        arguments.reverse();
        let undo = match pop {
            "LPOP" => ("LPUSH", arguments),
            "RPOP" => ("RPUSH", arguments),
            "SPOP" => ("SADD", arguments),
            _ => ("ZADD", [vec!["NX".into()], arguments].concat()),
        };
        self.held.push(Held { id, database: self.selected, key: key.clone(), due, undo });
        Ok(popped)
    }

    /// SETTLEPOPS
    pub(super) fn settle(&mut self, verb: &[u8], words: &[Bytes]) -> Reply {
        let id = |words: &[Bytes]| {
            let [server, incarnation, number] = [0, 1, 2].map(|at| number(&words[at]) as u64);
            PopId { host: Host { server: server as u32, incarnation }, number }
        };
        let ids: Vec<PopId> = words.chunks(3).map(id).collect();
        if verb == b"CONFIRM" {
            self.confirm(&ids);
        }
        if verb != b"RETURN" {
            return Reply::Ok;
        }
        let pops: Vec<Held> = self.held.extract_if(.., |it| ids.contains(&it.id)).collect();
        let mut returned = 0;
        let mut dropped = 0;
        for pop in pops.iter().rev() {
            *(if self.undo(pop) { &mut returned } else { &mut dropped }) += pop.element_count();
        }
        Reply::List(vec![count(returned), count(dropped)])
    }

    /// Discards the held elements of `key` that the command `undo` would put back, if chosen.
    fn discard(&mut self, key: &Bytes, is_removed: impl Fn(&str, &Bytes) -> bool) {
        self.discard_within(EDITED_ELEMENTS_MAX, key, is_removed);
    }

    /// Spares the requests that hold more than `elements_max` elements.
    fn discard_within(
        &mut self,
        elements_max: usize,
        key: &Bytes,
        is_removed: impl Fn(&str, &Bytes) -> bool,
    ) {
        let mut elements: BTreeMap<PopId, usize> = BTreeMap::new();
        for pop in self.held.iter().filter(|it| it.database == self.selected) {
            *elements.entry(pop.id).or_default() += pop.element_count();
        }
        let is_reached = |pop: &&mut Held| {
            pop.database == self.selected && pop.key == *key && elements[&pop.id] <= elements_max
        };
        for pop in self.held.iter_mut().filter(is_reached) {
            let (undo, words) = &mut pop.undo;
            // ZADD has an option, and then a score before each member.
            let (options, width) = if *undo == "ZADD" { (1, 2) } else { (0, 1) };
            let elements = words.split_off(options);
            let kept = elements.chunks(width).filter(|it| !is_removed(undo, &it[width - 1]));
            words.extend(kept.flatten().cloned());
            if words.len() == options {
                words.clear();
            }
        }
        self.held.retain(|pop| !pop.undo.1.is_empty());
    }

    /// The key is deleted or overwritten.
    pub(super) fn discard_all(&mut self, key: &Bytes) {
        self.discard_within(usize::MAX, key, |_, _| true);
    }

    /// Call it after a command on one collection.
    pub(super) fn discard_removed(
        &mut self,
        name: &str,
        key: &Bytes,
        words: &[Bytes],
        got: &Reply,
    ) {
        match (name, words) {
            ("SREM", _) => self.discard(key, |undo, it| undo == "SADD" && words.contains(it)),
            ("ZREM", _) => self.discard(key, |undo, it| undo == "ZADD" && words.contains(it)),
            ("LREM", [limit, element])
                if number(limit) == 0 || *got != Reply::Integer(number(limit).abs()) =>
            {
                self.discard(key, |undo, it| undo.ends_with("PUSH") && it == element);
            }
            ("ZREMRANGEBYRANK", [start, stop]) if (number(start), number(stop)) == (0, -1) => {
                self.discard(key, |undo, _| undo == "ZADD");
            }
            _ => {}
        }
    }

    /// A key that expires takes its held elements with it.
    pub(super) fn discard_expired(&mut self) {
        let mut held = std::mem::take(&mut self.held);
        held.retain(|pop| {
            let view = self.view(pop.database, self.index());
            let was_left = view.versions(&pop.key).last().is_some_and(|it| it.1.is_some());
            !was_left || view.get(&pop.key).is_some()
        });
        self.held = held;
    }

    fn confirm(&mut self, ids: &[PopId]) {
        let pops = self.held.extract_if(.., |it| ids.contains(&it.id));
        self.confirmed_pops.extend(pops.map(|it| it.id));
    }

    fn undo(&mut self, Held { database, key, due, undo, .. }: &Held) -> bool {
        self.selected = *database;
        let was_absent = self.get(key).is_none();
        let is_due = due.is_some_and(|due| self.timeline.ms_until(due, self.index()) <= 0);
        if was_absent && is_due || self.write(undo.0, key, &undo.1, &Reply::Nothing).is_err() {
            return false;
        }
        if was_absent {
            self.touch(key, self.get(key).map(|record| (record.value, *due)));
        }
        true
    }

    /// The ids of the held pops, in ascending order.
    pub(in crate::sim::check::history) fn held_ids(&self) -> Vec<PopId> {
        let mut ids: Vec<PopId> = self.held.iter().map(|it| it.id).collect();
        ids.sort();
        ids
    }
}
