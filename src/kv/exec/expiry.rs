//! Commands on deadlines: EXPIRE, PERSIST, GETEX, TTL and their variants; and TIME.
//!
//! No server consults its own clock to decide whether a key exists. The leader timestamps each
//! entry, and a relative deadline counts from the highest timestamp applied, including that of its
//! own entry. An absolute one refers to the replicated time of day (`store/clock.rs`). So every
//! server expires the same keys at the same entry, whatever its clock says.

use super::strings::Typed;
use crate::kv::command::{Bytes, Deadline, DeadlineFormat, ExpireCondition, Expiry};
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::store::{Class, EntryContext, Store};

/// A deadline resolved against the current log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// The key does not expire.
    Persistent,
    /// The key expires at this time, in the future.
    Until(u64),
    /// The deadline has passed, so the key must be removed.
    Expired,
}

impl Store {
    /// Resolves a deadline. `None` if it is out of range.
    pub(super) fn lifetime(&self, deadline: Deadline) -> Option<Lifetime> {
        let clock = self.clock();
        let stored = match deadline {
            Deadline::In(span_ms) => {
                let at_ms = i64::try_from(clock.log_ms).ok()?.checked_add(span_ms)?;
                at_ms.max(0).cast_unsigned()
            }
            Deadline::At(at_ms) => clock.deadline_at(at_ms.max(0).cast_unsigned()),
        };
        Some(if clock.has_reached(stored) { Lifetime::Expired } else { Lifetime::Until(stored) })
    }

    /// The lifetime of a key after a SET with this option.
    pub(super) fn lifetime_after_set(&self, key: &Bytes, expiry: Expiry) -> Option<Lifetime> {
        match expiry {
            Expiry::Never => Some(Lifetime::Persistent),
            Expiry::Keep => Some(match self.find(key).and_then(|found| found.deadline_ms) {
                Some(deadline_ms) => Lifetime::Until(deadline_ms),
                None => Lifetime::Persistent,
            }),
            Expiry::Set(deadline) => self.lifetime(deadline),
        }
    }

    pub(super) fn expire(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        deadline: Deadline,
        condition: ExpireCondition,
    ) -> Reply {
        let Some(lifetime) = self.lifetime(deadline) else { return Reply::bad_deadline() };
        let Some(found) = self.find(key) else { return Reply::Integer(0) };
        let current_ms = found.deadline_ms.map_or(u64::MAX, |at| self.clock().ms_until(at));
        // A deadline in the past compares as now, which is earlier than that of any existing key.
        let new_ms = match lifetime {
            Lifetime::Until(deadline_ms) => self.clock().ms_until(deadline_ms),
            Lifetime::Expired | Lifetime::Persistent => 0,
        };
        let holds = match condition {
            ExpireCondition::Always => true,
            ExpireCondition::IfNone => found.deadline_ms.is_none(),
            ExpireCondition::IfSome => found.deadline_ms.is_some(),
            ExpireCondition::IfLater => new_ms > current_ms,
            ExpireCondition::IfSooner => new_ms < current_ms,
            ExpireCondition::IfSomeAndSooner => found.deadline_ms.is_some() && new_ms < current_ms,
        };
        if holds {
            self.set_lifetime(entry, key, lifetime);
        }
        Reply::Integer(i64::from(holds))
    }

    pub(super) fn persist(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) -> Reply {
        let had_one = self.find(key).is_some_and(|found| found.deadline_ms.is_some());
        if had_one {
            self.set_lifetime(entry, key, Lifetime::Persistent);
        }
        Reply::Integer(i64::from(had_one))
    }

    pub(super) fn get_and_expire(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        expiry: Expiry,
    ) -> Typed {
        let Some(lifetime) = self.lifetime_after_set(key, expiry) else {
            return Ok(Reply::bad_deadline());
        };
        let Some(value) = self.string(key)? else { return Ok(Reply::Nothing) };
        let value = value.to_bytes();
        match expiry {
            Expiry::Never => {
                self.persist(entry, key);
            }
            Expiry::Keep => {}
            Expiry::Set(_) => self.set_lifetime(entry, key, lifetime),
        }
        Ok(Reply::Value(value))
    }

    /// TTL and its variants. `now_ms` is this server's estimate of log time and is ignored if it is
    /// behind the store's clock. It affects only the number returned, so an existing key may show
    /// 0.
    pub(super) fn time_to_live(&self, key: &Bytes, format: DeadlineFormat, now_ms: u64) -> Reply {
        let Some(found) = self.find(key) else { return Reply::Integer(-2) };
        let Some(deadline_ms) = found.deadline_ms else { return Reply::Integer(-1) };
        let clock = self.clock().advanced_to(now_ms);
        let left_ms = clock.ms_until(deadline_ms);
        let unix_ms = clock.expire_time_ms(deadline_ms, found.version);
        let seconds = |ms: u64| ms / 1000 + u64::from(ms % 1000 >= 500);
        let number = match format {
            DeadlineFormat::Seconds => seconds(left_ms),
            DeadlineFormat::Milliseconds => left_ms,
            DeadlineFormat::UnixSeconds => seconds(unix_ms),
            DeadlineFormat::UnixMilliseconds => unix_ms,
        };
        Reply::Integer(i64::try_from(number).expect("deadlines are 63-bit numbers"))
    }

    /// TIME. `now_ms` is as for `time_to_live`.
    pub(super) fn time(&self, now_ms: u64) -> Reply {
        let clock = self.clock().advanced_to(now_ms);
        clock
            .offset_ms
            .map_or_else(|| InvalidRequest::NoTimeOfDay.into(), |_| Reply::time(clock.unix_ms()))
    }

    fn set_lifetime(&mut self, entry: &mut EntryContext<'_>, key: &Bytes, lifetime: Lifetime) {
        match lifetime {
            Lifetime::Persistent => {
                self.set_deadline(entry, key, None);
                entry.notify(Class::Generic, "persist", key);
            }
            Lifetime::Until(deadline_ms) => {
                self.set_deadline(entry, key, Some(deadline_ms));
                entry.notify(Class::Generic, "expire", key);
            }
            Lifetime::Expired => self.delete_existing(entry, key),
        }
    }
}

impl Reply {
    pub(in crate::kv) fn time(unix_ms: u64) -> Reply {
        Reply::time_of([unix_ms / 1000, unix_ms % 1000 * 1000])
    }

    fn time_of(parts: [u64; 2]) -> Reply {
        Reply::List(parts.map(|part| Reply::Value(part.to_string().into())).into())
    }

    /// Adds to a reply of TIME a microsecond for each earlier one in its millisecond, up to 999.
    /// Scripts such as rate limiters use the time as an id, and many entries share a timestamp.
    pub(in crate::kv) fn make_time_unique(&mut self, last_us: &mut u64) {
        let number = |part: &Reply| match part {
            Reply::Value(digits) => str::from_utf8(digits).ok()?.parse::<u64>().ok(),
            _ => None,
        };
        let Reply::List(parts) = self else { return };
        let parts: Vec<u64> = parts.iter().filter_map(number).collect();
        let [seconds, micros] = parts[..] else { return };
        let Some(now_us) = seconds.checked_mul(1_000_000).and_then(|it| it.checked_add(micros))
        else {
            return;
        };
        let earlier = last_us.checked_sub(now_us).filter(|earlier| *earlier < 1000);
        let added = earlier.map_or(0, |earlier| (earlier + 1).min(999));
        *last_us = now_us.saturating_add(added);
        *self = Reply::time_of([seconds, micros + added]);
    }
}
