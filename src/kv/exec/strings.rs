//! Commands and queries on string values.

use byteview::ByteView;

use super::expiry::Lifetime;
use super::integer;
use crate::kv::command::coalesce::COALESCED_KEYS_MAX;
use crate::kv::command::{Bytes, Condition, Outcome, QueryContext, SetReply, parse_integer};
use crate::kv::store::{EntryContext, Store, Versioned};

impl Store {
    pub(super) fn set(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        condition: &Condition,
        lifetime: Lifetime,
        answer: SetReply,
    ) -> Outcome {
        // Most SETs do not depend on the old value, so skip the lookup.
        let is_plain = *condition == Condition::Always && answer != SetReply::Old;
        let found = if is_plain { None } else { self.get(&key) };
        let holds = match condition {
            Condition::Always => true,
            Condition::IfAbsent => found.is_none(),
            Condition::IfPresent => found.is_some(),
            Condition::IfEqual(old) => found.is_some_and(|found| found.value == *old),
            Condition::IfVersion(version) => found.map_or(0, |found| found.version) == *version,
        };
        let outcome = match (answer, holds) {
            (SetReply::Done, true) => Outcome::Done,
            (SetReply::Done, false) => Outcome::Nothing,
            (SetReply::Flag, _) => Outcome::Integer(i64::from(holds)),
            (SetReply::Old, _) => {
                found.map_or(Outcome::Nothing, |found| Outcome::Value(found.value.clone()))
            }
        };
        if holds {
            match lifetime {
                Lifetime::Persistent => self.put_copy(entry, key, value, None),
                Lifetime::Until(deadline_ms) => {
                    self.put_copy(entry, key, value, Some(deadline_ms));
                }
                Lifetime::Expired => {
                    // Copy the key, so that the reported change does not keep the whole entry
                    // alive.
                    self.remove(entry, &Bytes::from(&key[..]));
                }
            }
        }
        outcome
    }

    pub(super) fn set_many(
        &mut self,
        entry: &mut EntryContext<'_>,
        pairs: Vec<(Bytes, Bytes)>,
        if_absent: bool,
    ) -> Outcome {
        if if_absent && pairs.iter().any(|(key, _)| self.get(key).is_some()) {
            return Outcome::Integer(0);
        }
        let mut pairs = pairs.into_iter();
        while !pairs.as_slice().is_empty() {
            let next = pairs.as_slice().iter().take(COALESCED_KEYS_MAX);
            self.prefetch_sets(&next.map(|(key, _)| &key[..]).collect::<Vec<_>>());
            for (key, value) in pairs.by_ref().take(COALESCED_KEYS_MAX) {
                self.put_copy(entry, key, value, None);
            }
        }
        if if_absent { Outcome::Integer(1) } else { Outcome::Done }
    }

    pub(super) fn append(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        addition: Bytes,
        value_bytes_max: u64,
    ) -> Outcome {
        let current_bytes = self.get(&key).map(|found| found.value.len());
        let bytes = current_bytes.unwrap_or(0) + addition.len();
        if bytes as u64 > value_bytes_max {
            let bytes_max =
                usize::try_from(value_bytes_max).expect("the limit is below a length in memory");
            return Outcome::TooBig { bytes, bytes_max };
        }
        if current_bytes.is_none() {
            self.put(entry, key, addition, None);
        } else {
            self.modify(entry, key, |current| ByteView::fused(current, &addition).into());
        }
        integer(bytes)
    }

    pub(super) fn set_range(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        offset: u64,
        part: &Bytes,
        value_bytes_max: u64,
    ) -> Outcome {
        let found = self.get(&key);
        let current = found.map_or(Bytes::default(), |found| found.value.clone());
        if part.is_empty() {
            return integer(current.len());
        }
        let start = usize::try_from(offset).unwrap_or(usize::MAX);
        let end = start.saturating_add(part.len());
        let bytes = current.len().max(end);
        if bytes as u64 > value_bytes_max {
            let bytes_max =
                usize::try_from(value_bytes_max).expect("the limit is below a length in memory");
            return Outcome::TooBig { bytes, bytes_max };
        }
        let mut value = ByteView::with_size(bytes);
        let mut buffer = value.get_mut().expect("the buffer is not shared yet");
        buffer[..current.len()].copy_from_slice(&current);
        buffer[start..end].copy_from_slice(part);
        drop(buffer);
        let value = Bytes::from(value);
        match found {
            Some(_) => self.modify(entry, key, |_| value),
            None => self.put(entry, key, value, None),
        }
        integer(bytes)
    }

    pub(super) fn increment(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        delta: i64,
    ) -> Outcome {
        let current = self.get(&key).map(|found| parse_integer(&found.value));
        let Some(number) = current.unwrap_or(Some(0)) else { return Outcome::NotInteger };
        let Some(sum) = number.checked_add(delta) else { return Outcome::Overflow };
        let value = Bytes::from(sum.to_string());
        match current {
            Some(_) => self.modify(entry, key, |_| value),
            None => self.put(entry, key, value, None),
        }
        Outcome::Integer(sum)
    }

    pub(super) fn compare_and_set(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        old: &Bytes,
        new: Bytes,
    ) -> Outcome {
        match self.get(&key) {
            None => Outcome::Nothing,
            Some(found) if found.value != *old => Outcome::Integer(0),
            Some(_) => {
                self.modify(entry, key, |_| new);
                Outcome::Integer(1)
            }
        }
    }

    pub(super) fn delete_if_equal(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        old: &Bytes,
    ) -> Outcome {
        let is_equal = self.get(key).is_some_and(|found| found.value == *old);
        if is_equal {
            self.remove(entry, key);
        }
        Outcome::Integer(i64::from(is_equal))
    }

    pub(super) fn get_versioned(&self, key: &Bytes) -> Outcome {
        let Some(found) = self.get(key) else { return Outcome::Nothing };
        let version = i64::try_from(found.version).expect("an index fits into 63 bits");
        Outcome::List(vec![Outcome::Value(found.value.clone()), Outcome::Integer(version)])
    }

    pub(super) fn get_each(&mut self, keys: &[Bytes], context: &QueryContext) -> Outcome {
        self.prefetch_gets(&keys.iter().map(|key| &key[..]).collect::<Vec<_>>());
        let get = |key: &Bytes| context.bounded(value_or_nothing(self.get_prefetched(key)));
        Outcome::List(keys.iter().map(get).collect())
    }

    /// GETRANGE copies a substring. If it shared the value's memory, one byte could keep a megabyte
    /// alive without counting against any limit.
    pub(super) fn get_range(&self, key: &Bytes, start: i64, end: i64) -> Outcome {
        let Some(found) = self.get(key) else { return Outcome::Value(Bytes::default()) };
        let value = &found.value;
        let length = i64::try_from(value.len()).expect("lengths in memory fit into 63 bits");
        let from_left = |at: i64| if at < 0 { at.saturating_add(length) } else { at };
        let (start, end) = (from_left(start).max(0), from_left(end).min(length - 1));
        if start > end {
            return Outcome::Value(Bytes::default());
        }
        let at = |at: i64| usize::try_from(at).expect("the offset is within the value");
        let is_all = start == 0 && end == length - 1;
        Outcome::Value(if is_all { value.clone() } else { value[at(start)..=at(end)].into() })
    }
}

pub(super) fn value_or_nothing(found: Option<&Versioned>) -> Outcome {
    found.map_or(Outcome::Nothing, |found| Outcome::Value(found.value.clone()))
}
