//! The model's commands on one hash, and the deadlines of its fields.
//!
//! The first entry that reaches a field's deadline deletes the field, and so writes the key. The
//! workload never has more fields due than one entry of the state machine removes.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::timeline::{Due, Timeline};
use super::calls::{Written, number, optional, parse, size, values};
use super::choice::{item, sample, values_in};
use super::{ReferenceModel, Value, count, flag, integer};
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Reply, in_pairs};

pub(super) type Hash = BTreeMap<Bytes, Field>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Field {
    value: Bytes,
    pub(super) due: Option<Due>,
}

/// The clocks at one index.
#[derive(Clone, Copy)]
pub(super) struct Now<'a>(pub(super) &'a Timeline, pub(super) u64);

impl Now<'_> {
    fn ms_until(self, due: Due) -> i128 {
        self.0.ms_until(due, self.1)
    }

    /// The deadline for an option such as PX, or for a command such as HPEXPIRE.
    fn due(self, word: &str, time: &Bytes) -> Due {
        let is_in_ms = word.starts_with("PX") || word.starts_with("HP");
        let ms = i128::from(number(time)) * if is_in_ms { 1 } else { 1000 };
        match word.ends_with("AT") {
            true if self.0.has_time_of_day(self.1) => Due::TimeOfDay(ms),
            true => Due::LogTime(ms),
            false => Due::LogTime(self.0.log_ms(self.1) + ms),
        }
    }
}

impl ReferenceModel {
    /// Deletes the fields whose deadlines the last entry has reached.
    pub(super) fn expire_fields(&mut self) {
        let index = self.index();
        let mut written = Vec::new();
        let is_due = |it: &Field| it.due.is_some_and(|due| self.timeline.ms_until(due, index) <= 0);
        for view in self.databases.keys().map(|database| self.view(*database, index)) {
            for key in view.all_keys() {
                if let Some(hash) = view.hash(key).filter(|it| it.values().any(is_due)) {
                    let mut left = hash.clone();
                    left.retain(|_, field| !is_due(field));
                    written.push((view.database, key.clone(), left));
                }
            }
        }
        for (database, key, left) in written {
            self.selected = database;
            match left.is_empty() {
                true => drop(self.delete(&key)),
                false => self.replace(&key, Value::Hash(Arc::new(left))),
            }
        }
    }
}

fn value_of(hash: &Hash, field: &Bytes) -> Reply {
    optional(hash.get(field).map(|it| &it.value))
}

/// The words before `FIELDS count`, and those after it.
fn split(arguments: &[Bytes]) -> (&[Bytes], &[Bytes]) {
    let at = arguments.iter().position(|it| **it == *b"FIELDS").expect("the workload sends it");
    (&arguments[..at], &arguments[at + 2..])
}

pub(super) fn read(hash: &Hash, name: &str, arguments: &[Bytes], now: Now, seen: &Reply) -> Reply {
    match (name, arguments) {
        ("HGET", [field]) => value_of(hash, field),
        ("HMGET", _) => Reply::List(arguments.iter().map(|it| value_of(hash, it)).collect()),
        ("HRANDFIELD", [wanted]) => values(sample(hash.keys(), size(wanted), values_in(seen))),
        ("HGETALL", []) => {
            let fields = sample(hash.keys(), hash.len(), values_in(seen).step_by(2));
            let pairs = fields.iter().flat_map(|field| [field, &hash[field].value]);
            Reply::Map(in_pairs(pairs.cloned().map(Reply::Value)))
        }
        ("HTTL" | "HPTTL" | "HEXPIRETIME" | "HPEXPIRETIME", _) => {
            let unit_ms = if name.starts_with("HP") { 1 } else { 1000 };
            let round_up = |ms: i128| (ms + unit_ms - 1) / unit_ms;
            let time = |(position, field)| match hash.get(field).map(|it: &Field| it.due) {
                None => -2,
                Some(None) => -1,
                Some(Some(due)) if name.ends_with("TIME") => round_up(now.0.unix_ms_of(due, now.1)),
                // The server may estimate a later log time.
                Some(Some(due)) => match item(seen, position) {
                    Reply::Integer(left) => i128::from(*left).clamp(0, round_up(now.ms_until(due))),
                    _ => round_up(now.ms_until(due)),
                },
            };
            Reply::List(split(arguments).1.iter().enumerate().map(time).map(integer).collect())
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}

pub(super) fn write(hash: &mut Hash, name: &str, arguments: &[Bytes], now: Now) -> Written {
    let before = hash.len();
    let field_of = |value: &Bytes| Field { value: value.clone(), due: None };
    match (name, arguments) {
        ("HSET", _) => {
            hash.extend(arguments.chunks(2).map(|pair| (pair[0].clone(), field_of(&pair[1]))));
            (count(hash.len() - before), true)
        }
        ("HSETNX", [field, value]) => {
            hash.entry(field.clone()).or_insert_with(|| field_of(value));
            (flag(hash.len() > before), hash.len() > before)
        }
        ("HDEL", _) => {
            arguments.iter().for_each(|field| drop(hash.remove(field)));
            (count(before - hash.len()), hash.len() < before)
        }
        ("HINCRBY", [field, delta]) => {
            let Some(old) = hash.get(field).map_or(Some(0), |it| parse(&it.value)) else {
                return (Reply::error("ERR hash value is not an integer"), false);
            };
            let sum = old + number(delta);
            let due = hash.get(field).and_then(|it| it.due);
            hash.insert(field.clone(), Field { value: sum.to_string().into(), due });
            (Reply::Integer(sum), true)
        }
        _ => write_deadlines(hash, name, split(arguments), now),
    }
}

fn write_deadlines(
    hash: &mut Hash,
    name: &str,
    (options, words): (&[Bytes], &[Bytes]),
    now: Now,
) -> Written {
    let has = |option: &str| options.iter().any(|it| **it == *option.as_bytes());
    let unit = ["EX", "PX", "EXAT", "PXAT"].into_iter().find(|it| has(it));
    let new = match name {
        "HGETDEL" => Some(Due::LogTime(0)),
        _ if name.contains("EXPIRE") => Some(now.due(name, &options[0])),
        _ => unit.map(|unit| now.due(unit, &options[options.len() - 1])),
    };
    let is_past = new.is_some_and(|due| now.ms_until(due) <= 0);
    let set_deadline = |hash: &mut Hash, field: &Bytes, due| match is_past {
        true => drop(hash.remove(field)),
        false => hash.get_mut(field).expect("the field exists").due = due,
    };
    if name == "HSETEX" {
        let exists = |pair: &[Bytes]| hash.contains_key(&pair[0]);
        if has("FNX") && words.chunks(2).any(exists) || has("FXX") && !words.chunks(2).all(exists) {
            return (flag(false), false);
        }
        for pair in words.chunks(2) {
            let kept = hash.get(&pair[0]).filter(|_| has("KEEPTTL")).and_then(|it| it.due);
            hash.insert(pair[0].clone(), Field { value: pair[1].clone(), due: None });
            set_deadline(hash, &pair[0], new.or(kept));
        }
        return (flag(true), true);
    }
    let mut replies = Vec::new();
    let mut is_written = false;
    let ms_until = |due: Option<Due>| due.map_or(i128::MAX, |due| now.ms_until(due));
    for field in words {
        let value = value_of(hash, field);
        let old = hash.get(field).map(|it| it.due);
        let changes = old.is_some_and(|old| match new {
            None => old.is_some() && (name == "HPERSIST" || has("PERSIST")),
            _ if has("NX") => old.is_none(),
            _ if has("XX") => old.is_some(),
            _ if has("GT") => ms_until(new) > ms_until(old),
            _ if has("LT") => ms_until(new) < ms_until(old),
            _ => true,
        });
        if changes {
            set_deadline(hash, field, new);
            is_written = true;
        }
        replies.push(match (name, old, changes) {
            ("HGETEX" | "HGETDEL", ..) => value,
            (_, None, _) => integer(-2),
            (_, _, true) => integer(1 + i128::from(is_past)),
            ("HPERSIST", ..) => integer(-1),
            _ => integer(0),
        });
    }
    (Reply::List(replies), is_written)
}
