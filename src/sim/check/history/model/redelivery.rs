//! The model's held pops. Each is kept as the command that undoes it.

use super::super::timeline::Due;
use super::calls::{Typed, number};
use super::choice::values_in;
use super::{ReferenceModel, count};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{PopHold, RequestId};
use crate::kv::store::{Host, PopId};

#[derive(Clone, Debug)]
pub(super) struct Held {
    id: PopId,
    pub(super) database: Database,
    key: Bytes,
    due: Option<Due>,
    undo: (&'static str, Vec<Bytes>),
}

impl ReferenceModel {
    /// Call it before the last entry is executed.
    pub(in crate::sim::check::history) fn begin_hold(
        &mut self,
        request: RequestId,
        hold: &PopHold,
    ) {
        let host = Host { server: request.server, incarnation: request.incarnation };
        let id = |number: &u64| PopId { host, number: *number };
        self.confirm(&hold.confirmed.iter().map(id).collect::<Vec<_>>());
        self.pop_id = Some(id(&hold.number));
    }

    /// LPOP or the like. Its elements are held if the entry says so.
    pub(super) fn pop(&mut self, pop: &str, key: &Bytes, count: &[Bytes]) -> Typed<Reply> {
        let due = self.get(key).and_then(|record| record.due);
        let popped = self.write(pop, key, count, &Reply::Nothing)?;
        let mut arguments: Vec<Bytes> = values_in(&popped).cloned().collect();
        let Some(id) = self.pop_id.filter(|_| !arguments.is_empty()) else { return Ok(popped) };
        arguments.reverse();
        let undo = match pop {
            "LPOP" => ("LPUSH", arguments),
            "RPOP" => ("RPUSH", arguments),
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
            return Reply::Ok;
        }
        let pops: Vec<Held> = self.held.extract_if(.., |it| ids.contains(&it.id)).collect();
        let (mut returned, mut dropped) = (0, 0);
        for pop in pops.iter().rev() {
            let elements =
                if pop.undo.0 == "ZADD" { pop.undo.1.len() / 2 } else { pop.undo.1.len() };
            *(if self.undo(pop) { &mut returned } else { &mut dropped }) += elements;
        }
        Reply::List(vec![count(returned), count(dropped)])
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
