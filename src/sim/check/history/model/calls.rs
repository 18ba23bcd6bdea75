//! The model's calls: the rules that all collections share, and the commands on several keys.
//!
//! The commands on one key are in the file of their type. They see an absent key as an empty
//! collection. No file parses more syntax than the workload sends.

use std::mem::discriminant;
use std::ops::Range;
use std::sync::Arc;

use super::choice::{error_like, values_in};
use super::queries::View;
use super::{ReferenceModel, Value, count, flag, hash, list, set, sorted_set, stream};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::Call;

/// The error is WRONGTYPE.
pub(super) type Typed<T> = Result<T, Reply>;

/// The outcome of a write to one collection, and whether WATCH counts it as a change.
pub(super) type Written = (Reply, bool);

impl Value {
    /// An empty collection of the type that the command works on.
    fn empty_for(command: &str) -> Value {
        match command.as_bytes()[0] {
            b'H' => Value::Hash(Arc::default()),
            b'S' => Value::Set(Arc::default()),
            b'Z' => Value::SortedSet(Arc::default()),
            b'X' => Value::Stream(Arc::default()),
            _ => Value::List(Arc::default()),
        }
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Value::String(_) => unreachable!("calls work on collections"),
            Value::Hash(hash) => hash.len(),
            Value::List(list) => list.len(),
            Value::Set(set) => set.len(),
            Value::SortedSet(set) => set.len(),
            Value::Stream(stream) => stream.len(),
        }
    }
}

impl View<'_> {
    pub(super) fn call(self, call: &Call, seen: &Reply) -> Typed<Reply> {
        let (name, [key, arguments @ ..]) = (call.name(), call.arguments()) else {
            unreachable!("every read names a key")
        };
        if name == "OBJECT" {
            // Any encoding is possible, but it must be the same on every server.
            let encoding = values_in(seen).next().cloned().unwrap_or_default();
            return Ok(optional(self.get(&arguments[0]).and(Some(&encoding))));
        }
        if let "SUNION" | "SINTER" | "SDIFF" = name {
            return Ok(set::members(&self.combine(name, key, &arguments[0])?, seen));
        }
        Ok(match self.collection(name, key)? {
            value if matches!(name, "HLEN" | "LLEN" | "SCARD" | "ZCARD" | "XLEN") => {
                count(value.len())
            }
            Value::Hash(hash) => hash::read(&hash, name, arguments, self.now(), seen),
            Value::List(list) => list::read(&list, name, arguments),
            Value::Set(set) => set::read(&set, name, arguments, seen),
            Value::SortedSet(set) => sorted_set::read(&set, name, arguments),
            Value::Stream(it) => stream::read(&it, name, arguments, self.unix_ms(), seen),
            Value::String(_) => unreachable!("the type was checked"),
        })
    }

    /// The collection at `key`, if it has the type that the command works on.
    pub(super) fn collection(self, command: &str, key: &Bytes) -> Typed<Value> {
        let empty = Value::empty_for(command);
        match self.get(key).map(|record| &record.value) {
            None => Ok(empty),
            Some(value) if discriminant(value) == discriminant(&empty) => Ok(value.clone()),
            Some(_) => Err(Reply::wrong_type()),
        }
    }

    fn combine(self, name: &str, one: &Bytes, other: &Bytes) -> Typed<set::Set> {
        match (self.collection(name, one)?, self.collection(name, other)?) {
            (Value::Set(one), Value::Set(other)) => Ok(set::combine(name, &one, &other)),
            _ => unreachable!("the types were checked"),
        }
    }

    /// An operand of ZUNIONSTORE. The members of a set have the score 1.
    fn scored(self, key: &Bytes) -> Typed<sorted_set::SortedSet> {
        match self.get(key).map(|record| &record.value) {
            None => Ok(sorted_set::SortedSet::new()),
            Some(Value::Set(set)) => Ok(set.iter().map(|member| (member.clone(), 1)).collect()),
            Some(Value::SortedSet(set)) => Ok(sorted_set::SortedSet::clone(set)),
            Some(_) => Err(Reply::wrong_type()),
        }
    }
}

impl ReferenceModel {
    pub(super) fn call(&mut self, call: &Call, seen: &Reply) -> Typed<Reply> {
        let database = |word| Database::new(number(word)).expect("the workload names a database");
        match (call.name(), call.arguments()) {
            ("PUBLISH", [channel, message]) => Ok(self.channels.publish(channel, message)),
            ("SUBSCRIPTIONS", words) => Ok(self.channels.update(words, seen)),
            ("SETTLEPOPS", [verb, ids @ ..]) => Ok(self.settle(verb, ids)),
            ("FLUSHDB", []) => Ok(self.flush()),
            ("FLUSHALL", []) => Ok(self.flush_all()),
            ("SWAPDB", [one, other]) => Ok(self.swap(database(one), database(other))),
            ("MOVE", [key, to]) => Ok(flag(self.move_key(key, (database(to), key), false))),
            ("COPY", [key, new_key, _db, to, replace @ ..]) => {
                Ok(flag(self.copy(key, (database(to), new_key), !replace.is_empty())))
            }
            ("LMOVE" | "BLMOVE", [source, target, from, to, ..]) => {
                self.move_element((source, from), (target, to))
            }
            ("DELEX", [key, _if_equal, old]) => Ok(match self.get(key).map(|it| it.value) {
                None => flag(false),
                Some(Value::String(value)) => flag(value == *old && self.delete(key).is_some()),
                Some(_) => error_like("ERR Key should be of string type", seen),
            }),
            ("SMOVE", [source, target, member]) => self.move_member(source, target, member),
            (name @ ("SUNIONSTORE" | "SINTERSTORE" | "SDIFFSTORE"), [target, one, other]) => {
                let result = self.current().combine(name, one, other)?;
                Ok(self.store(target, Value::Set(result.into())))
            }
            ("ZUNIONSTORE", [target, _two, one, other, _aggregate, _max]) => {
                let one = self.current().scored(one)?;
                let other = self.current().scored(other)?;
                Ok(self.store(target, Value::SortedSet(sorted_set::union(one, other).into())))
            }
            (name, arguments) if name.starts_with('B') => self.pop_first(name, arguments),
            (name, arguments) if name.starts_with('X') => self.stream_call(name, arguments, seen),
            (name @ ("LPOP" | "RPOP" | "SPOP" | "ZPOPMIN" | "ZPOPMAX"), [key, count @ ..]) => {
                self.pop(name, key, count, seen)
            }
            (name, [key, arguments @ ..]) => {
                let outcome = self.write(name, key, arguments, seen)?;
                self.discard_removed(name, key, arguments, &outcome);
                Ok(outcome)
            }
            (name, []) => unreachable!("the workload never sends {name}"),
        }
    }

    /// A command on one collection. One that it leaves empty is deleted.
    pub(super) fn write(
        &mut self,
        name: &str,
        key: &Bytes,
        arguments: &[Bytes],
        seen: &Reply,
    ) -> Typed<Reply> {
        let mut value = self.current().collection(name, key)?;
        let (outcome, is_written) = match &mut value {
            Value::Hash(hash) => {
                hash::write(Arc::make_mut(hash), name, arguments, self.current().now())
            }
            Value::List(list) => list::write(Arc::make_mut(list), name, arguments),
            Value::Set(set) => set::write(Arc::make_mut(set), name, arguments, seen),
            Value::SortedSet(set) => sorted_set::write(Arc::make_mut(set), name, arguments),
            Value::String(_) | Value::Stream(_) => unreachable!("the type was checked"),
        };
        if value.len() == 0 {
            self.delete(key);
        } else if is_written {
            self.replace(key, value);
        }
        Ok(outcome)
    }

    /// Overwrites a key of any type, and its deadline.
    fn store(&mut self, key: &Bytes, value: Value) -> Reply {
        self.discard_all(key);
        let len = value.len();
        if len == 0 {
            self.delete(key);
        } else {
            self.touch(key, Some((value, None)));
        }
        count(len)
    }

    /// Pushes before it pops, so that a list of one element keeps its deadline when it is rotated.
    fn move_element(
        &mut self,
        (source, from): (&Bytes, &Bytes),
        (target, to): (&Bytes, &Bytes),
    ) -> Typed<Reply> {
        let (pop, end) = if **from == *b"LEFT" { ("LPOP", "0") } else { ("RPOP", "-1") };
        let Value::List(list) = self.current().collection(pop, source)? else {
            unreachable!("the type was checked")
        };
        let outcome = list::read(&list, "LINDEX", &[end.into()]);
        if let Reply::Value(element) = &outcome {
            let push = if **to == *b"LEFT" { "LPUSH" } else { "RPUSH" };
            self.write(push, target, std::slice::from_ref(element), &Reply::Nothing)?;
            self.write(pop, source, &[], &Reply::Nothing)?;
        }
        Ok(outcome)
    }

    fn move_member(&mut self, source: &Bytes, target: &Bytes, member: &Bytes) -> Typed<Reply> {
        let Value::Set(set) = self.current().collection("SMOVE", source)? else {
            unreachable!("the type was checked")
        };
        if !set.is_empty() {
            self.current().collection("SMOVE", target)?;
        }
        if set.contains(member) && source != target {
            self.write("SREM", source, std::slice::from_ref(member), &Reply::Nothing)?;
            self.write("SADD", target, std::slice::from_ref(member), &Reply::Nothing)?;
        }
        Ok(flag(set.contains(member)))
    }
}

pub(super) fn number(word: &Bytes) -> i64 {
    parse(word).expect("the workload sends a number")
}

pub(super) fn size(word: &Bytes) -> usize {
    usize::try_from(number(word)).expect("the workload sends no negative count")
}

pub(super) fn parse(word: &Bytes) -> Option<i64> {
    str::from_utf8(word).ok()?.parse().ok()
}

/// The positions from `start` to `stop` inclusive. Negative ones count from the end.
pub(super) fn positions(start: &Bytes, stop: &Bytes, len: usize) -> Range<usize> {
    let from_start = |index: i64| if index < 0 { index + len as i64 } else { index };
    let clamp = |index: i64| usize::try_from(index).unwrap_or(0).min(len);
    let start = clamp(from_start(number(start)));
    start..clamp(from_start(number(stop)) + 1).max(start)
}

pub(super) fn optional(value: Option<&Bytes>) -> Reply {
    value.cloned().map_or(Reply::Nothing, Reply::Value)
}

pub(super) fn values(values: impl IntoIterator<Item = Bytes>) -> Reply {
    Reply::List(values.into_iter().map(Reply::Value).collect())
}
