//! Commands on deadlines: EXPIRE, PERSIST, TTL and their variants; and TIME.
//!
//! No server consults its own clock to decide whether a key exists. The leader timestamps each
//! entry, and a relative deadline counts from the highest timestamp applied, including that of its
//! own entry. An absolute one refers to the replicated time of day (`clock.rs`). So every
//! server expires the same keys at the same entry, whatever its clock says.
//!
//! Seconds become milliseconds when a command is parsed, but a relative time stays relative.

use super::support::{Arguments, Class, CommandRow, ParseLimits, Parsed, commands, excerpt, is};
use crate::kv::bytes::Bytes;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::{
    Action, Command, Deadline, DeadlineFormat, ExpireCondition, Expiry, Query,
};
use crate::kv::store::{EntryContext, Store, StoredDeadline};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V1 in Expiry;
    "TTL" "key", exactly(1), ParseRead(|l, a| parse_time_to_live(l, a, DeadlineFormat::Seconds)),
        [Keyspace Read Fast] [At(0): Read],
        "returns the seconds until the key expires; -1 never, -2 no such key";
    "PTTL" "key", exactly(1),
        ParseRead(|l, a| parse_time_to_live(l, a, DeadlineFormat::Milliseconds)),
        [Keyspace Read Fast] [At(0): Read],
        "returns the milliseconds until the key expires; -1 never, -2 no such key";
    "EXPIRE" "key seconds [NX|XX|GT|LT]", at_least(2),
        ParseWrite(|l, a| parse_expire(l, a, 1000, false)),
        [Keyspace Write Fast] [At(0): Write],
        "sets the key's time to live in seconds: 1 if set, otherwise 0",
        help: EXPIRE_HELP;
    "PEXPIRE" "key milliseconds [NX|XX|GT|LT]", at_least(2),
        ParseWrite(|l, a| parse_expire(l, a, 1, false)),
        [Keyspace Write Fast] [At(0): Write],
        "sets the key's time to live in milliseconds: 1 if set, otherwise 0",
        help: EXPIRE_HELP;
    "EXPIREAT" "key seconds [NX|XX|GT|LT]", at_least(2),
        ParseWrite(|l, a| parse_expire(l, a, 1000, true)),
        [Keyspace Write Fast] [At(0): Write],
        "sets the key's expiry as a Unix time in seconds",
        help: EXPIRE_HELP;
    "PEXPIREAT" "key milliseconds [NX|XX|GT|LT]", at_least(2),
        ParseWrite(|l, a| parse_expire(l, a, 1, true)),
        [Keyspace Write Fast] [At(0): Write],
        "sets the key's expiry as a Unix time in milliseconds",
        help: EXPIRE_HELP;
    "EXPIRETIME" "key", exactly(1),
        ParseRead(|l, a| parse_time_to_live(l, a, DeadlineFormat::UnixSeconds)),
        [Keyspace Read Fast] [At(0): Read],
        "returns the expiry as a Unix time in seconds; -1 never, -2 no such key";
    "PEXPIRETIME" "key", exactly(1),
        ParseRead(|l, a| parse_time_to_live(l, a, DeadlineFormat::UnixMilliseconds)),
        [Keyspace Read Fast] [At(0): Read],
        "returns the expiry as a Unix time in milliseconds; -1 never, -2 no such key";
    "PERSIST" "key", exactly(1),
        ParseWrite(|l, mut a| Ok(Action::Command(Command::Persist { key: a.key(l)? }))),
        [Keyspace Write Fast] [At(0): Write],
        "removes the key's expiry: 1 if removed, 0 if there was none";
    "TIME" "", exactly(0), ParseRead(|_, _| Ok(Action::Query(Query::Time))),
        [Fast] [Keyless],
        "returns the leader's time of day: Unix seconds, and microseconds";
};

const EXPIRE_HELP: &[&str] = &[
    "NX: only if the key has no expiry. XX: only if it has one. GT: only if the new one",
    "is later. LT: only if it is earlier. A time in the past deletes the key.",
    "Example: EXPIRE color 60",
];

/// A larger relative time could overflow `i64` when added to a timestamp. (2^43 ms after 1970 is
/// the year 2248.)
const RELATIVE_MS_MAX: i64 = i64::MAX - (1 << 43);

/// A deadline resolved against the current log time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kv::commands) enum Lifetime {
    Persistent,
    /// The key expires at this time, in the future.
    Until(StoredDeadline),
    /// The deadline has passed, so the key must be removed.
    Expired,
}

/// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT: key number [NX|XX|GT|LT]
fn parse_expire(
    limits: ParseLimits,
    mut arguments: Arguments<'_>,
    unit_ms: i64,
    is_absolute: bool,
) -> Parsed {
    let key = arguments.key(limits)?;
    let number = arguments.integer()?;
    let command = arguments.command();
    let condition = expire_condition(arguments)?;
    let deadline = deadline(command, number, unit_ms, is_absolute)?;
    Ok(Action::Command(Command::Expire { key, deadline, condition }))
}

fn expire_condition(mut arguments: Arguments<'_>) -> Parsed<ExpireCondition> {
    let mut nx = false;
    let mut xx = false;
    let mut gt = false;
    let mut lt = false;
    while let Some(option) = arguments.optional() {
        let names = [("NX", &mut nx), ("XX", &mut xx), ("GT", &mut gt), ("LT", &mut lt)];
        match names.into_iter().find(|(name, _)| is(option, name)) {
            Some((_, flag)) => *flag = true,
            None => {
                return Err(InvalidRequest::Other(format!(
                    "Unsupported option {}",
                    excerpt(option)
                )));
            }
        }
    }
    match (nx, xx, gt, lt) {
        (true, true, _, _) | (true, _, true, _) | (true, _, _, true) => {
            let text = "NX and XX, GT or LT options at the same time are not compatible";
            Err(InvalidRequest::other(text))
        }
        (_, _, true, true) => Err(InvalidRequest::Other(
            "GT and LT options at the same time are not compatible".to_owned(),
        )),
        (_, true, _, true) => Ok(ExpireCondition::IfSomeAndSooner),
        // GT never holds for a key without a deadline, so XX adds nothing to it.
        (_, _, true, _) => Ok(ExpireCondition::IfLater),
        (_, _, _, true) => Ok(ExpireCondition::IfSooner),
        (_, true, _, _) => Ok(ExpireCondition::IfSome),
        (true, ..) => Ok(ExpireCondition::IfNone),
        _ => Ok(ExpireCondition::Always),
    }
}

/// An expiry from a time that must be positive, given in units of `unit_ms` milliseconds.
pub(crate) fn positive_expiry(
    command: &'static str,
    number: i64,
    unit_ms: i64,
    is_absolute: bool,
) -> Parsed<Expiry> {
    if number <= 0 {
        return Err(InvalidRequest::ExpireTime { command: Some(command) });
    }
    deadline(command, number, unit_ms, is_absolute).map(Expiry::Set)
}

fn deadline(
    command: &'static str,
    number: i64,
    unit_ms: i64,
    is_absolute: bool,
) -> Parsed<Deadline> {
    let invalid = InvalidRequest::ExpireTime { command: Some(command) };
    match number.checked_mul(unit_ms) {
        None => Err(invalid),
        Some(ms) if is_absolute => Ok(Deadline::At(ms)),
        Some(ms) if ms > RELATIVE_MS_MAX => Err(invalid),
        Some(ms) => Ok(Deadline::In(ms)),
    }
}

impl Store {
    /// Resolves a deadline. `None` if it is out of range.
    pub(super) fn lifetime(&self, deadline: Deadline) -> Option<Lifetime> {
        let clock = self.clock();
        let stored = match deadline {
            Deadline::In(span_ms) => {
                let at_ms = i64::try_from(clock.log_ms).ok()?.checked_add(span_ms)?;
                StoredDeadline::LogTime(at_ms.max(0).cast_unsigned())
            }
            Deadline::At(at_ms) => clock.deadline_at(at_ms.max(0).cast_unsigned()),
        };
        Some(if clock.has_reached(stored) { Lifetime::Expired } else { Lifetime::Until(stored) })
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
        let current_ms = found.deadline.map_or(u64::MAX, |at| self.clock().ms_until(at));
        // A deadline in the past compares as now, which is earlier than that of any existing key.
        let new_ms = match lifetime {
            Lifetime::Until(deadline) => self.clock().ms_until(deadline),
            Lifetime::Expired | Lifetime::Persistent => 0,
        };
        let holds = match condition {
            ExpireCondition::Always => true,
            ExpireCondition::IfNone => found.deadline.is_none(),
            ExpireCondition::IfSome => found.deadline.is_some(),
            ExpireCondition::IfLater => new_ms > current_ms,
            ExpireCondition::IfSooner => new_ms < current_ms,
            ExpireCondition::IfSomeAndSooner => found.deadline.is_some() && new_ms < current_ms,
        };
        if holds {
            self.set_lifetime(entry, key, lifetime);
        }
        Reply::Integer(i64::from(holds))
    }

    pub(super) fn persist(&mut self, entry: &mut EntryContext<'_>, key: &Bytes) -> Reply {
        let had_one = self.find(key).is_some_and(|found| found.deadline.is_some());
        if had_one {
            self.set_lifetime(entry, key, Lifetime::Persistent);
        }
        Reply::Integer(i64::from(had_one))
    }

    pub(super) fn set_lifetime(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        lifetime: Lifetime,
    ) {
        match lifetime {
            Lifetime::Persistent => {
                self.set_deadline(entry, key, None);
                entry.notify(Class::Generic, "persist", key);
            }
            Lifetime::Until(deadline) => {
                self.set_deadline(entry, key, Some(deadline));
                entry.notify(Class::Generic, "expire", key);
            }
            Lifetime::Expired => _ = self.delete(entry, key),
        }
    }
}

/// TTL, PTTL, EXPIRETIME, PEXPIRETIME: key
fn parse_time_to_live(
    limits: ParseLimits,
    mut arguments: Arguments<'_>,
    format: DeadlineFormat,
) -> Parsed {
    Ok(Action::Query(Query::TimeToLive { key: arguments.key(limits)?, format }))
}

impl Store {
    /// TTL and its variants. `now_ms` is this server's estimate of log time and is ignored if it is
    /// behind the store's clock. It affects only the number returned, so an existing key may show
    /// 0.
    pub(super) fn time_to_live(&self, key: &Bytes, format: DeadlineFormat, now_ms: u64) -> Reply {
        let Some(found) = self.find(key) else { return Reply::Integer(-2) };
        let Some(deadline) = found.deadline else { return Reply::Integer(-1) };
        let clock = self.clock().advanced_to(now_ms);
        let left_ms = clock.ms_until(deadline);
        let unix_ms = clock.expire_time_ms(deadline, found.version);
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
}

impl Reply {
    pub(in crate::kv) fn time(unix_ms: u64) -> Reply {
        Reply::time_of([unix_ms / 1000, unix_ms % 1000 * 1000])
    }

    fn time_of(parts: [u64; 2]) -> Reply {
        Reply::List(parts.map(|part| Reply::Value(part.to_string().into())).into())
    }

    /// Adds a microsecond to a reply of TIME for each earlier reply in the same millisecond, up to
    /// 999. Scripts such as rate limiters use the time as an id, and many entries share a
    /// timestamp.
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
