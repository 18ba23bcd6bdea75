//! Commands and queries on string values.
//!
//! Those that read a key's string fail with WRONGTYPE if it holds a collection. SET and MSET
//! replace a value of any type.

use super::expiry::Lifetime;
use super::integer;
use crate::kv::bytes::Slice;
use crate::kv::command::coalesce::COALESCED_KEYS_MAX;
use crate::kv::command::{Bytes, Condition, Expiry, QueryContext, SetReply, parse_integer};
use crate::kv::reply::Reply;
use crate::kv::store::{Class, EntryContext, Found, Store, Value};

/// The outcome of a command or query. The error is WRONGTYPE.
pub(super) type Typed = Result<Reply, Reply>;

impl Store {
    pub(super) fn set(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        condition: &Condition,
        expiry: Expiry,
        answer: SetReply,
    ) -> Typed {
        let Some(lifetime) = self.lifetime_after_set(&key, expiry) else {
            return Ok(Reply::bad_deadline());
        };
        // Most SETs do not depend on the old value, so skip the lookup.
        let is_plain = *condition == Condition::Always && answer != SetReply::Old;
        let found = if is_plain { None } else { self.find(&key) };
        let holds = match condition {
            Condition::Always => true,
            Condition::IfAbsent => found.is_none(),
            Condition::IfPresent => found.is_some(),
            Condition::IfEqual(old) => string_of(found)?.is_some_and(|it| *it == **old),
            Condition::IfVersion(version) => found.map_or(0, |found| found.version) == *version,
        };
        let outcome = match (answer, holds) {
            (SetReply::Done, true) => Reply::Ok,
            (SetReply::Done, false) => Reply::Nothing,
            (SetReply::Flag, _) => Reply::Integer(i64::from(holds)),
            (SetReply::Old, _) => value_or_nothing(string_of(found)?),
        };
        if holds {
            self.replace_string(entry, key, value, lifetime, matches!(expiry, Expiry::Set(_)));
        }
        Ok(outcome)
    }

    /// The write of SET and MSET. `sets_expiry` says that the command has given a deadline.
    #[inline]
    fn replace_string(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        lifetime: Lifetime,
        sets_expiry: bool,
    ) {
        let notified = entry.is_notifying().then(|| key.clone());
        match lifetime {
            Lifetime::Persistent => self.put_copy(entry, key, value, None),
            Lifetime::Until(deadline_ms) => self.put_copy(entry, key, value, Some(deadline_ms)),
            Lifetime::Expired => {
                let is_new = self.find(&key).is_none();
                // Copy the key, so that the reported change does not keep the whole entry alive.
                self.remove(entry, &Bytes::from(&key[..]));
                if is_new {
                    entry.notify(Class::New, "new", &key);
                }
            }
        }
        let Some(key) = notified else { return };
        entry.notify(Class::String, "set", &key);
        if sets_expiry {
            entry.notify(Class::Generic, "expire", &key);
        }
        if lifetime == Lifetime::Expired {
            entry.notify(Class::Expired, "expired", &key);
        }
    }

    pub(super) fn set_many(
        &mut self,
        entry: &mut EntryContext<'_>,
        pairs: Vec<(Bytes, Bytes)>,
        if_absent: bool,
    ) -> Reply {
        if if_absent && pairs.iter().any(|(key, _)| self.find(key).is_some()) {
            return Reply::Integer(0);
        }
        let mut pairs = pairs.into_iter();
        while !pairs.as_slice().is_empty() {
            let next = pairs.as_slice().iter().take(COALESCED_KEYS_MAX);
            self.prefetch_sets(&next.map(|(key, _)| &key[..]).collect::<Vec<_>>());
            for (key, value) in pairs.by_ref().take(COALESCED_KEYS_MAX) {
                self.replace_string(entry, key, value, Lifetime::Persistent, false);
            }
        }
        if if_absent { Reply::Integer(1) } else { Reply::Ok }
    }

    pub(super) fn append(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        addition: &[u8],
        value_bytes_max: u64,
    ) -> Typed {
        let length = self.length(key)?;
        Ok(self.write_at(entry, key, length, (length, addition), value_bytes_max, "append"))
    }

    pub(super) fn set_range(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        offset: u64,
        part: &[u8],
        value_bytes_max: u64,
    ) -> Typed {
        let length = self.length(key)?;
        if part.is_empty() {
            return Ok(integer(length));
        }
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        Ok(self.write_at(entry, key, length, (start, part), value_bytes_max, "setrange"))
    }

    /// Writes `part` at `start` into a string of `length` bytes, and returns its new length.
    fn write_at(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        length: usize,
        (start, part): (usize, &[u8]),
        value_bytes_max: u64,
        event: &str,
    ) -> Reply {
        let end = start.saturating_add(part.len());
        let bytes = length.max(end);
        if bytes as u64 > value_bytes_max {
            let bytes_max =
                usize::try_from(value_bytes_max).expect("the limit is below a length in memory");
            return Reply::value_too_big(bytes, bytes_max);
        }
        self.edit_string(entry, key, bytes, &mut |value| value[start..end].copy_from_slice(part));
        entry.notify(Class::String, event, key);
        integer(bytes)
    }

    pub(super) fn increment(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        delta: i64,
    ) -> Typed {
        let current = self.string(&key)?.map(|string| parse_integer(&string));
        let Some(number) = current.unwrap_or(Some(0)) else { return Ok(Reply::not_integer()) };
        let Some(sum) = number.checked_add(delta) else { return Ok(Reply::overflow()) };
        let value = Bytes::from(sum.to_string());
        match current {
            Some(_) => self.modify(entry, key.clone(), |_| value),
            None => self.put(entry, key.clone(), value, None),
        }
        entry.notify(Class::String, "incrby", &key);
        Ok(Reply::Integer(sum))
    }

    pub(super) fn compare_and_set(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        old: &[u8],
        new: Bytes,
    ) -> Typed {
        Ok(match self.string(&key)? {
            None => Reply::Nothing,
            Some(current) if *current != *old => Reply::Integer(0),
            Some(_) => {
                self.modify(entry, key.clone(), |_| new);
                entry.notify(Class::String, "set", &key);
                Reply::Integer(1)
            }
        })
    }

    pub(super) fn delete_if_equal(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        old: &[u8],
    ) -> Typed {
        let is_equal = self.string(key)?.is_some_and(|current| *current == *old);
        if is_equal {
            self.delete_existing(entry, key);
        }
        Ok(Reply::Integer(i64::from(is_equal)))
    }

    pub(super) fn get_and_delete(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) -> Typed {
        let Some(value) = self.string(key)?.map(Slice::to_bytes) else {
            return Ok(Reply::Nothing);
        };
        self.delete_existing(entry, key);
        Ok(Reply::Value(value))
    }

    pub(super) fn get_versioned(&self, key: &Bytes) -> Typed {
        let Some(found) = self.find(key) else { return Ok(Reply::Nothing) };
        let version = i64::try_from(found.version).expect("an index fits into 63 bits");
        let value = value_or_nothing(string_of(Some(found))?);
        Ok(Reply::List(vec![value, Reply::Integer(version)]))
    }

    pub(super) fn get_each(&mut self, keys: &[Bytes], context: &QueryContext) -> Reply {
        let strings: Vec<_> = self.find_each(keys).map(string_of).collect();
        let mut values = Slice::to_bytes_together(strings.iter().flatten().flatten().copied());
        let outcomes = strings.iter().map(|string| match string {
            Ok(Some(_)) => Reply::Value(values.next().expect("each string has a value")),
            Ok(None) => Reply::Nothing,
            Err(wrong_type) => wrong_type.clone(),
        });
        Reply::List(outcomes.map(|outcome| context.bounded(outcome)).collect())
    }

    /// MGET, for which a key of another type is absent.
    /// Short values are copied, so the reply is measured first.
    pub(super) fn get_many(&self, keys: &[Bytes], context: &QueryContext) -> Reply {
        let strings: Vec<_> = keys.iter().map(|key| self.string(key).unwrap_or(None)).collect();
        let bytes: usize = strings.iter().flatten().map(|string| string.len()).sum();
        match bytes > context.reply_bytes_max {
            true => Reply::reply_too_big(context.reply_bytes_max),
            false => Reply::List(strings.into_iter().map(value_or_nothing).collect()),
        }
    }

    /// GETRANGE copies a substring. If it shared the value's memory, one byte could keep a megabyte
    /// alive without counting against any limit.
    pub(super) fn get_range(&self, key: &Bytes, start: i64, end: i64) -> Typed {
        let empty = Ok(Reply::Value(Bytes::default()));
        let Some(value) = self.string(key)? else { return empty };
        let length = i64::try_from(value.len()).expect("lengths in memory fit into 63 bits");
        let from_left = |at: i64| if at < 0 { at.saturating_add(length) } else { at };
        let (start, end) = (from_left(start).max(0), from_left(end).min(length - 1));
        if start > end {
            return empty;
        }
        let at = |at: i64| usize::try_from(at).expect("the offset is within the value");
        let is_all = start == 0 && end == length - 1;
        let range = if is_all { value.to_bytes() } else { value[at(start)..=at(end)].into() };
        Ok(Reply::Value(range))
    }

    /// The length of a key's string, or 0 if the key is absent.
    pub(super) fn length(&self, key: &[u8]) -> Result<usize, Reply> {
        Ok(self.string(key)?.map_or(0, |string| string.len()))
    }

    /// A key's string, if the key exists.
    pub(super) fn string(&self, key: &[u8]) -> Result<Option<Slice<'_>>, Reply> {
        string_of(self.find(key))
    }
}

/// The outcome of a GET that has found this.
#[inline]
pub(super) fn get(found: Option<Found<'_>>) -> Reply {
    string_of(found).map_or_else(|wrong_type| wrong_type, value_or_nothing)
}

#[inline]
fn string_of(found: Option<Found<'_>>) -> Result<Option<Slice<'_>>, Reply> {
    match found.map(|found| found.value) {
        None => Ok(None),
        Some(Value::String(string)) => Ok(Some(string)),
        Some(Value::Collection(_)) => Err(Reply::wrong_type()),
    }
}

fn value_or_nothing(string: Option<Slice<'_>>) -> Reply {
    string.map_or(Reply::Nothing, |string| Reply::Value(string.to_bytes()))
}
