//! The commands of strings.
//!
//! Most of them belong to cluster version 1, so the log holds them in parsed form. Each `parse_`
//! function is followed by the method of [`Store`] that executes its result.
//!
//! A command that reads a key's string fails with WRONGTYPE if the key holds a collection. SET and
//! MSET replace a value of any type.

mod bounded;
mod many;
mod subsequence;

use core::fmt::NumBuffer;

use super::expiry::{Lifetime, positive_expiry};
use super::support::float::Extended;
use super::support::{
    Arguments, Class, CommandRow, Executed, Failure, ParseLimits, Parsed, Writer, commands, flag,
    form, index_range, integer, is,
};
use crate::kv::arity::Arity;
use crate::kv::bytes::{Bytes, Slice, parse_integer};
use crate::kv::cluster::since;
use crate::kv::read_context::QueryContext;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::coalesce::COALESCED_KEYS_MAX;
use crate::kv::request::{Action, Call, Command, Condition, Deadline, Expiry, Query, SetReply};
use crate::kv::store::leases::LeaseId;
use crate::kv::store::{EntryContext, Found, Store, StoredString, Value};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V1 in Data;
    "GET" "key [STALE]", between(1, 2), ParseRead(parse_get),
        [Read String Fast] [At(0): Read] + AcceptsStale,
        "returns the key's value, or _ if there is none",
        help: &[
            "The read is linearizable: it reflects every write acknowledged by any server.",
            "GET key STALE returns this server's current value immediately, which may be stale.",
        ];
    "SET" "key value [NX|XX|IFEQ old|IFNE old|IFVER version] [GET] \
        [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|KEEPTTL|LEASE id]", at_least(2),
        ParseWrite(parse_set),
        [Write String Slow] [At(0): Write],
        "sets the key to the value if the conditions hold",
        help: &[
            "Options may come in any order. If the condition does not hold, the reply is _.",
            "  NX  only if the key does not exist     XX  only if it exists",
            "  IFEQ old  only if the value equals old     IFNE old  unless it does",
            "  IFVER version  only if last changed at that log index (see GETV); 0: no such key",
            "  GET  returns the previous value instead of OK",
            "  EX seconds, PX milliseconds  expires after that time",
            "  EXAT seconds, PXAT milliseconds  expires at that Unix time",
            "  KEEPTTL  keeps the current expiry; without an expiry option the key never expires",
            "  LEASE id  is deleted when this lease ends (see HELP LEASE)",
            "Example: SET lock me NX EX 10",
        ];
    "INCR" "key", exactly(1), ParseWrite(|l, a| parse_increment_by_one(l, a, 1)),
        [Write String Fast] [At(0): ReadAndWrite],
        "adds 1 to the key's integer value and returns the result";
    "DECR" "key", exactly(1), ParseWrite(|l, a| parse_increment_by_one(l, a, -1)),
        [Write String Fast] [At(0): ReadAndWrite],
        "subtracts 1 from the key's integer value and returns the result";
    "INCRBY" "key increment", exactly(2), ParseWrite(parse_increment),
        [Write String Fast] [At(0): ReadAndWrite],
        "adds to the key's integer value and returns the result";
    "DECRBY" "key decrement", exactly(2), ParseWrite(parse_decrement),
        [Write String Fast] [At(0): ReadAndWrite],
        "subtracts from the key's integer value and returns the result";
    "APPEND" "key value", exactly(2), ParseWrite(parse_append),
        [Write String Fast] [At(0): Write],
        "appends to the key's value and returns the new length";
    "STRLEN" "key", exactly(1),
        ParseRead(|l, mut a| Ok(Action::Query(Query::Length { key: a.key(l)? }))),
        [Read String Fast] [At(0): ReadOrWrite],
        "returns the length of the key's value in bytes, or 0 if there is none";
    "GETRANGE" "key start end", exactly(3), ParseRead(parse_get_range),
        [Read String Slow] [At(0): Read],
        "returns the bytes of the value from start to end; -1 is the last byte";
    "SUBSTR" "key start end", exactly(3), ParseRead(parse_get_range),
        [Read String Slow] [At(0): Read],
        "the same as GETRANGE";
    "SETRANGE" "key offset value", exactly(3), ParseWrite(parse_set_range),
        [Write String Slow] [At(0): Write],
        "overwrites the value starting at offset and returns the new length",
        help: &[
            "The offset counts from 0. A shorter value is first padded with zero bytes.",
            "Example: SETRANGE color 5 dark",
        ];
    "GETV" "key", exactly(1),
        ParseRead(|l, mut a| Ok(Action::Query(Query::GetVersioned { key: a.key(l)? }))),
        [Read String Fast] [At(0): Read],
        "returns the value and its version, the log index of its last write",
        help: &[
            "Returns a list of two: the value, and the log index at which it was last changed.",
            "Changing the expiry counts as a change.",
            "Example: GETV color, then SET color green IFVER 12",
        ];
    "MGET" "key [key ...]", at_least(1), ParseRead(parse_get_many),
        [Read String Fast] [From(0): Read],
        "returns the values of the keys, with _ for each missing key";
    "MSET" "key value [key value ...]", at_least(2), ParseWrite(|l, a| parse_set_many(l, a, false)),
        [Write String Slow] [EveryOther(0): Write],
        "sets all the keys atomically";
    "MSETNX" "key value [key value ...]", at_least(2),
        ParseWrite(|l, a| parse_set_many(l, a, true)),
        [Write String Slow] [EveryOther(0): Write],
        "sets all the keys if none of them exists: 1 if set, otherwise 0";
    "SETNX" "key value", exactly(2), ParseWrite(parse_set_if_absent),
        [Write String Fast] [At(0): Write],
        "sets the key if it does not exist: 1 if set, otherwise 0";
    "GETSET" "key value", exactly(2), ParseWrite(parse_get_and_set),
        [Write String Fast] [At(0): ReadAndWrite],
        "sets the key and returns its previous value";
    "GETDEL" "key", exactly(1),
        ParseWrite(|l, mut a| Ok(Action::Command(Command::GetAndDelete { key: a.key(l)? }))),
        [Write String Fast] [At(0): ReadAndWrite],
        "deletes the key and returns its value";

    since V1 in Transactions;
    "CAS" "key old new", exactly(3), ParseWrite(parse_compare_and_set),
        [Write String Fast] [At(0): ReadAndWrite],
        "sets the key if its value equals old: 1 if set, 0 if not, _ if no such key",
        help: &["The key keeps its time to live.", "Example: CAS color blue green"];
    "DELEX" "key [IFEQ old|IFNE old]", at_least(1), ParseWrite(parse_delete_if),
        [Write String Fast] [At(0): Write],
        "deletes the key if its value equals old, or differs: 1 if deleted, otherwise 0";

    since V1 in Expiry;
    "SETEX" "key seconds value", exactly(3), ParseWrite(|l, a| parse_set_for(l, a, 1000)),
        [Write String Slow] [At(0): Write],
        "the same as SET key value EX seconds";
    "PSETEX" "key milliseconds value", exactly(3), ParseWrite(|l, a| parse_set_for(l, a, 1)),
        [Write String Slow] [At(0): Write],
        "the same as SET key value PX milliseconds";
    "GETEX" "key [PERSIST|EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds]", at_least(1),
        ParseWrite(parse_get_and_expire),
        [Write String Fast] [At(0): ReadAndWrite],
        "returns the key's value and changes its expiry";

    since V6 in Data;
    "INCRBYFLOAT" "key increment", exactly(2), Grow(increment_by_float),
        [Write String Fast] [At(0): ReadAndWrite] + AddsLittle + ComputesFloat,
        "adds to the key's floating-point value and returns the result";
    "LCS" "key1 key2 [LEN] [IDX] [MINMATCHLEN n] [WITHMATCHLEN]", at_least(2),
        Read(subsequence::describe),
        [Read String Slow] [At(0): Read, At(1): Read],
        "returns the longest common subsequence of two values, or its length or place";

    since V9 in Data;
    "DELIFEQ" "key old", exactly(2), Shrink(delete_if_same),
        [Write String Fast] [At(0): Write] Arguments,
        "deletes the key if its value equals old: 1 if deleted, otherwise 0";

    since V9 in Expiry;
    "MSETEX" "numkeys key value [key value ...] [NX|XX] \
        [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|KEEPTTL]", at_least(3),
        Grow(many::set_with_expiry),
        [Write String Slow] [CountedPairs(0): Write] Arguments + SetsDeadline,
        "sets all the keys with one expiry, or none of them: 1 if set, otherwise 0";

    since V10 in Data;
    "INCREX" "key [BYINT increment|BYFLOAT increment] [LBOUND min] [UBOUND max] [SATURATE] [NX|XX] \
        [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|PERSIST] [ENX]", at_least(1),
        Grow(bounded::increment),
        [Write String Fast] [At(0): ReadAndWrite] + AddsLittle + ComputesFloat + SetsDeadline,
        "adds to the key's value within bounds; returns the value and what was added",
        help: &[
            "Beyond a bound, nothing is added, or with SATURATE as much as fits.",
            "ENX sets the expiry only if the key has none.",
            "Example: INCREX requests:ana UBOUND 100 EX 60 ENX",
        ];

    since V6 in Log;
    "SET" "key value IFNE old [GET] [PX milliseconds|PXAT milliseconds|KEEPTTL]", between(4, 7),
        Grow(set_if_different),
        [Write String Slow] [At(0): ReadAndWrite] Element + SetsDeadline,
        "sets the key unless its value equals old";
    "DELEX" "key IFEQ|IFNE old", exactly(3), Shrink(delete_if),
        [Write String Fast] [At(0): ReadAndWrite] Arguments,
        "deletes the key if its value equals old, or differs from it";
};

/// The key holds a collection, and the command needs a string.
#[derive(Clone, Copy, Debug)]
pub(super) struct WrongType;

impl From<WrongType> for Reply {
    fn from(_: WrongType) -> Reply {
        Reply::wrong_type()
    }
}

impl From<WrongType> for Failure {
    fn from(_: WrongType) -> Failure {
        Failure::wrong_type()
    }
}

/// GET key. The protocol removes STALE, which has no meaning in the log.
fn parse_get(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    match arguments.optional() {
        None => Ok(Action::Query(Query::Get { key })),
        // An extra word here most likely means that the client forgot quotes.
        Some(_) => Err(InvalidRequest::Arity { command: "GET", arity: Arity::exactly(1), got: 2 }),
    }
}

/// The reply to a GET that has found this value.
#[inline]
pub(super) fn get(found: Option<Found<'_>>) -> Reply {
    string_of(found).map_or_else(Reply::from, value_or_nothing)
}

#[inline]
fn string_of(found: Option<Found<'_>>) -> Result<Option<StoredString<'_>>, WrongType> {
    match found.map(|found| found.value) {
        None => Ok(None),
        Some(Value::String(string)) => Ok(Some(string)),
        Some(Value::Collection(_)) => Err(WrongType),
    }
}

fn value_or_nothing(string: Option<StoredString<'_>>) -> Reply {
    string.map_or(Reply::Nothing, |string| Reply::Value(string.to_bytes()))
}

/// The options of SET.
pub(super) struct SetOptions {
    condition: SetIf,
    expiry: Expiry,
    answer: SetReply,
    pub(super) lease: Option<LeaseId>,
}

impl SetOptions {
    /// As in Redis, options may come in any order, and conflicting ones are an error.
    #[inline]
    pub(super) fn parse(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed<SetOptions> {
        const ONE_CONDITION: &str = "SET takes only one of NX, XX, IFEQ, IFNE and IFVER";
        const ONE_EXPIRY: &str = "SET takes only one of EX, PX, EXAT, PXAT and KEEPTTL";
        let mut condition = None;
        let mut expiry = None;
        let mut lease = None;
        let mut answer = SetReply::Done;
        while let Some(option) = arguments.optional() {
            if is(option, "GET") {
                answer = SetReply::Old;
            } else if let Some(found) = condition_option(option, limits, &mut arguments)? {
                set_once(&mut condition, option, found, ONE_CONDITION)?;
            } else if let Some(found) =
                expiry_option(option, &mut arguments, ("KEEPTTL", Expiry::Keep))?
            {
                set_once(&mut expiry, option, found, ONE_EXPIRY)?;
            } else if is(option, "LEASE") {
                lease = Some(lease_option(limits, &mut arguments)?);
            } else {
                let expected = "quotes around a value with spaces, or an option (NX, XX, IFEQ old, \
                                IFNE old, IFVER n, GET, EX s, PX ms, EXAT s, PXAT ms or KEEPTTL)";
                return Err(arguments.unexpected(expected, option));
            }
        }
        if lease.is_some() && expiry.is_some() {
            return Err(InvalidRequest::Syntax("SET takes a lease or an expiry, not both".into()));
        }
        let condition = condition.map_or(SetIf::Holds(Condition::Always), |(_, it)| it);
        let expiry = expiry.map_or(Expiry::Never, |(_, expiry)| expiry);
        Ok(SetOptions { condition, expiry, answer, lease })
    }
}

fn lease_option(limits: ParseLimits, arguments: &mut Arguments<'_>) -> Parsed<LeaseId> {
    if limits.cluster_version < since::CLIENT_LEASES {
        let text = "SET: LEASE needs cluster version 8; upgrade every server";
        return Err(InvalidRequest::Syntax(text.into()));
    }
    arguments.position(0).map(LeaseId)
}

/// SET key value [options]
fn parse_set(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let words = arguments.rest();
    let key = arguments.key(limits)?;
    let value = arguments.value(limits)?;
    let SetOptions { condition, expiry, answer, lease } = SetOptions::parse(limits, arguments)?;
    if lease.is_some() {
        let call = Call::new(b"SETLEASED", words.to_vec(), 0);
        return Ok(Action::Call(call.expect("the call is in the table")));
    }
    match condition {
        SetIf::Holds(condition) => {
            Ok(Action::Command(Command::Set { key, value, condition, expiry, answer }))
        }
        // `Condition` has no variant for IFNE, so this form is a call.
        SetIf::Differs(old) => {
            let mut words = vec![key, value, "IFNE".into(), old];
            words.extend((answer == SetReply::Old).then(|| "GET".into()));
            words.extend(expiry_words(expiry));
            form(limits, arguments, words)
        }
    }
}

enum SetIf {
    Holds(Condition),
    /// IFNE old
    Differs(Bytes),
}

fn condition_option(
    option: &[u8],
    limits: ParseLimits,
    arguments: &mut Arguments<'_>,
) -> Parsed<Option<SetIf>> {
    refuse_digest(option)?;
    Ok(if is(option, "NX") {
        Some(SetIf::Holds(Condition::IfAbsent))
    } else if is(option, "XX") {
        Some(SetIf::Holds(Condition::IfPresent))
    } else if is(option, "IFEQ") {
        require_argument(arguments, "SET: IFEQ takes the old value")?;
        Some(SetIf::Holds(Condition::IfEqual(arguments.value(limits)?)))
    } else if is(option, "IFNE") {
        require_argument(arguments, "SET: IFNE takes the old value")?;
        Some(SetIf::Differs(arguments.value(limits)?))
    } else if is(option, "IFVER") {
        require_argument(arguments, "SET: IFVER takes the version, as returned by GETV")?;
        Some(SetIf::Holds(Condition::IfVersion(arguments.position(0)?)))
    } else {
        None
    })
}

/// `bare` is the command's one option that takes no time, with its meaning.
fn expiry_option(
    option: &[u8],
    arguments: &mut Arguments<'_>,
    (bare, expiry): (&str, Expiry),
) -> Parsed<Option<Expiry>> {
    if is(option, bare) {
        return Ok(Some(expiry));
    }
    for (name, unit_ms, is_absolute) in
        [("EX", 1000, false), ("PX", 1, false), ("EXAT", 1000, true), ("PXAT", 1, true)]
    {
        if is(option, name) {
            let number = arguments.integer_of(name)?;
            return positive_expiry(arguments.command(), number, unit_ms, is_absolute).map(Some);
        }
    }
    Ok(None)
}

/// Sets one of several mutually exclusive options. Repeating the same option is allowed, and the
/// last value wins.
fn set_once<'a, T>(
    chosen: &mut Option<(&'a Bytes, T)>,
    option: &'a Bytes,
    found: T,
    conflict: &str,
) -> Parsed<()> {
    if chosen.as_ref().is_some_and(|(before, _)| !before.eq_ignore_ascii_case(option)) {
        return Err(InvalidRequest::Syntax(conflict.to_owned()));
    }
    *chosen = Some((option, found));
    Ok(())
}

fn require_argument(arguments: &Arguments<'_>, text: &str) -> Parsed<()> {
    if arguments.is_empty() { Err(InvalidRequest::Syntax(text.to_owned())) } else { Ok(()) }
}

fn expiry_words(expiry: Expiry) -> Vec<Bytes> {
    match expiry {
        Expiry::Never => Vec::new(),
        Expiry::Keep => vec!["KEEPTTL".into()],
        Expiry::Set(Deadline::In(ms)) => vec!["PX".into(), ms.to_string().into()],
        Expiry::Set(Deadline::At(ms)) => vec!["PXAT".into(), ms.to_string().into()],
    }
}

/// Refuses the conditions of Redis 8.4 that compare a hash of the value.
fn refuse_digest(option: &[u8]) -> Parsed<()> {
    if is(option, "IFDEQ") || is(option, "IFDNE") {
        let text = "IFDEQ and IFDNE are not supported: compare the value with IFEQ or IFNE";
        return Err(InvalidRequest::other(text));
    }
    Ok(())
}

/// SETNX key value
fn parse_set_if_absent(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let value = arguments.value(limits)?;
    let condition = Condition::IfAbsent;
    let expiry = Expiry::Never;
    Ok(Action::Command(Command::Set { key, value, condition, expiry, answer: SetReply::Flag }))
}

/// SETEX key seconds value, PSETEX key milliseconds value
fn parse_set_for(limits: ParseLimits, mut arguments: Arguments<'_>, unit_ms: i64) -> Parsed {
    let key = arguments.key(limits)?;
    let number = arguments.integer()?;
    let expiry = positive_expiry(arguments.command(), number, unit_ms, false)?;
    let condition = Condition::Always;
    let answer = SetReply::Done;
    let value = arguments.value(limits)?;
    Ok(Action::Command(Command::Set { key, value, condition, expiry, answer }))
}

/// GETSET key value
fn parse_get_and_set(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let value = arguments.value(limits)?;
    let condition = Condition::Always;
    let expiry = Expiry::Never;
    Ok(Action::Command(Command::Set { key, value, condition, expiry, answer: SetReply::Old }))
}

impl Store {
    pub(super) fn set(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        value: Bytes,
        condition: &Condition,
        expiry: Expiry,
        answer: SetReply,
    ) -> Result<Reply, WrongType> {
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
            Condition::IfEqual(old) => string_of(found)?.is_some_and(|it| it.equals(old)),
            Condition::IfVersion(version) => found.map_or(0, |found| found.version) == *version,
        };
        let outcome = match (answer, holds) {
            (SetReply::Done, true) => Reply::Ok,
            (SetReply::Done, false) => Reply::Nothing,
            (SetReply::Flag, _) => Reply::Integer(i64::from(holds)),
            (SetReply::Old, _) => value_or_nothing(string_of(found)?),
        };
        if holds
            && expiry == Expiry::Keep
            && let Some(lease) = self.lease_of(&key)
        {
            self.replace_string(entry, key.clone(), value, lifetime, false);
            self.leased.attach(&key, lease);
        } else if holds {
            self.replace_string(entry, key, value, lifetime, matches!(expiry, Expiry::Set(_)));
        }
        Ok(outcome)
    }

    /// The lifetime of a key after a SET with this option.
    fn lifetime_after_set(&self, key: &Bytes, expiry: Expiry) -> Option<Lifetime> {
        match expiry {
            Expiry::Never => Some(Lifetime::Persistent),
            Expiry::Keep => Some(match self.find(key).and_then(|found| found.deadline) {
                Some(deadline) => Lifetime::Until(deadline),
                None => Lifetime::Persistent,
            }),
            Expiry::Set(deadline) => self.lifetime(deadline),
        }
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
            Lifetime::Until(deadline) => self.put_copy(entry, key, value, Some(deadline)),
            Lifetime::Expired => {
                let is_new = self.find(&key).is_none();
                self.discard_held(entry, &key);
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
}

/// SET key value IFNE old [GET] [expiry]
fn set_if_different(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let value = arguments.word()?;
    arguments.require("IFNE")?;
    let condition = SetIf::Differs(arguments.word()?.clone());
    let answer = if arguments.keyword("GET") { SetReply::Old } else { SetReply::Done };
    let options = SetOptions { condition, expiry: logged_expiry(arguments)?, answer, lease: None };
    Ok(set_with_options(writer, key, value, options)?.0)
}

/// Executes a SET that is a call, apart from its lease. Also returns whether it has set the key.
pub(super) fn set_with_options(
    writer: &mut Writer<'_, '_>,
    key: &Bytes,
    value: &Bytes,
    SetOptions { condition, expiry, answer, .. }: SetOptions,
) -> Result<(Reply, bool), Failure> {
    let returns_old = answer == SetReply::Old;
    let needs_old = returns_old || matches!(condition, SetIf::Differs(_));
    let old = if needs_old { writer.reader().string(key)? } else { None };
    let returned = writer.budget.optional(old.filter(|_| returns_old).map(StoredString::joined))?;
    let condition = match condition {
        SetIf::Holds(condition) => condition,
        SetIf::Differs(it) if old.is_some_and(|old| old.equals(&it)) => {
            return Ok((returned, false));
        }
        SetIf::Differs(_) => Condition::Always,
    };
    let (store, entry) = writer.select(writer.database);
    let reply = store.set(entry, key.clone(), value.clone(), &condition, expiry, SetReply::Done)?;
    let is_written = reply == Reply::Ok;
    Ok((if returns_old && reply.as_error().is_none() { returned } else { reply }, is_written))
}

/// Reads what `expiry_words` has written.
fn logged_expiry(mut arguments: Arguments<'_>) -> Result<Expiry, Failure> {
    let expiry = if arguments.keyword("PX") {
        Expiry::Set(Deadline::In(arguments.integer()?))
    } else if arguments.keyword("PXAT") {
        Expiry::Set(Deadline::At(arguments.integer()?))
    } else if arguments.keyword("KEEPTTL") {
        Expiry::Keep
    } else {
        Expiry::Never
    };
    arguments.finish()?;
    Ok(expiry)
}

/// MSET, MSETNX: key value…
fn parse_set_many(limits: ParseLimits, mut arguments: Arguments<'_>, if_absent: bool) -> Parsed {
    let count = arguments.len();
    if !count.is_multiple_of(2) {
        return Err(InvalidRequest::Pairs { command: arguments.command(), got: count });
    }
    let pairs = (0..count / 2).map(|_| Ok((arguments.key(limits)?, arguments.value(limits)?)));
    let pairs = pairs.collect::<Result<_, InvalidRequest>>()?;
    Ok(Action::Command(Command::SetMany { pairs, if_absent }))
}

/// MGET key…
fn parse_get_many(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    Ok(Action::Query(Query::GetMany { keys: arguments.keys(limits)? }))
}

impl Store {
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

    /// MGET, for which a key of another type is absent.
    /// Short values are copied, so the reply is measured first.
    pub(super) fn get_many(&self, keys: &[Bytes], context: &QueryContext) -> Reply {
        let strings: Vec<_> =
            self.find_each(keys).map(|it| string_of(it).unwrap_or(None)).collect();
        let bytes: usize = strings.iter().flatten().map(|string| string.len()).sum();
        match bytes > context.reply_bytes_max {
            true => Reply::reply_too_big(context.reply_bytes_max),
            false => Reply::List(strings.into_iter().map(value_or_nothing).collect()),
        }
    }

    pub(super) fn get_each(&self, keys: &[Bytes], context: &QueryContext) -> Reply {
        let strings: Vec<_> = self.find_each(keys).map(string_of).collect();
        let mut values =
            Slice::to_bytes_together(strings.iter().flatten().flatten().map(|it| it.joined()));
        let outcomes = strings.iter().map(|string| match string {
            Ok(Some(_)) => Reply::Value(values.next().expect("each string has a value")),
            Ok(None) => Reply::Nothing,
            Err(WrongType) => Reply::wrong_type(),
        });
        Reply::List(outcomes.map(|outcome| context.bounded(outcome)).collect())
    }
}

/// APPEND key value
fn parse_append(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let value = arguments.value(limits)?;
    let value_bytes_max = limits.value_bytes as u64;
    Ok(Action::Command(Command::Append { key, value, value_bytes_max }))
}

/// SETRANGE key offset value
fn parse_set_range(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let offset = u64::try_from(arguments.integer()?);
    let offset = offset.map_err(|_negative| InvalidRequest::other("offset is out of range"))?;
    let value = arguments.value(limits)?;
    let value_bytes_max = limits.value_bytes as u64;
    Ok(Action::Command(Command::SetRange { key, offset, value, value_bytes_max }))
}

/// GETRANGE key start end
fn parse_get_range(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let start = arguments.integer()?;
    let end = arguments.integer()?;
    Ok(Action::Query(Query::GetRange { key, start, end }))
}

impl Store {
    pub(super) fn append(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        addition: &[u8],
        value_bytes_max: u64,
    ) -> Result<Reply, WrongType> {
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
    ) -> Result<Reply, WrongType> {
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
        self.edit_string(entry, key, bytes, &[(start, part)]);
        entry.notify(Class::String, event, key);
        integer(bytes)
    }

    pub(super) fn get_range(&self, key: &Bytes, start: i64, end: i64) -> Result<Reply, WrongType> {
        let string = self.string(key)?.unwrap_or(StoredString::EMPTY);
        Ok(Reply::Value(string.substring(index_range(start, end, string.len()))))
    }

    /// The length of the substring that GETRANGE would return.
    pub(in crate::kv) fn range_bytes(&self, key: &[u8], start: i64, end: i64) -> usize {
        index_range(start, end, self.string_bytes(key)).len()
    }

    /// The length of a key's string, or 0 if the key is absent.
    pub(super) fn length(&self, key: &[u8]) -> Result<usize, WrongType> {
        Ok(self.string(key)?.map_or(0, |string| string.len()))
    }
}

/// INCR, DECR: key
fn parse_increment_by_one(limits: ParseLimits, mut arguments: Arguments<'_>, delta: i64) -> Parsed {
    Ok(Action::Command(Command::Increment { key: arguments.key(limits)?, delta }))
}

/// INCRBY key number
fn parse_increment(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let delta = arguments.integer()?;
    Ok(Action::Command(Command::Increment { key, delta }))
}

/// DECRBY key number
fn parse_decrement(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let number = arguments.integer()?;
    let delta = number.checked_neg().ok_or(InvalidRequest::Overflow)?;
    Ok(Action::Command(Command::Increment { key, delta }))
}

impl Store {
    pub(super) fn increment(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        delta: i64,
    ) -> Result<Reply, WrongType> {
        let current = self.string(&key)?.map(|string| match string {
            StoredString::Plain(string) => parse_integer(&string),
            StoredString::Patched(_) => None, // far too long
        });
        let Some(number) = current.unwrap_or(Some(0)) else { return Ok(Reply::not_integer()) };
        let Some(sum) = number.checked_add(delta) else { return Ok(Reply::overflow()) };
        let value = Bytes::from(sum.format_into(&mut NumBuffer::new()));
        match current {
            Some(_) => self.modify(entry, key.clone(), value),
            None => self.put(entry, key.clone(), value, None),
        }
        entry.notify(Class::String, "incrby", &key);
        Ok(Reply::Integer(sum))
    }
}

fn increment_by_float(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let parse = |text: &[u8]| {
        Extended::parse_within(text, writer.budget)?
            .ok_or_else(|| Failure::new("value is not a valid float"))
    };
    let key = arguments.word()?;
    let current = writer.reader().joined_string(key)?.map(|text| parse(&text)).transpose()?;
    let sum = parse(arguments.word()?)?.add_to(current, writer.budget)?;
    if sum.len() > writer.value_bytes_max {
        let bytes = sum.len();
        let bytes_max = writer.value_bytes_max;
        return Err(Failure::Error(Reply::value_too_big(bytes, bytes_max)));
    }
    writer.update_string(key, sum.clone());
    writer.notify(Class::String, "incrbyfloat", key);
    Ok(Reply::Value(sum))
}

/// CAS key old new
fn parse_compare_and_set(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let old = arguments.value(limits)?;
    let new = arguments.value(limits)?;
    Ok(Action::Command(Command::CompareAndSet { key, old, new }))
}

/// DELEX key [IFEQ old|IFNE old]
fn parse_delete_if(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let got = arguments.len() + 1;
    let Some(option) = arguments.optional() else {
        return Ok(Action::Command(Command::Delete { keys: vec![key] }));
    };
    Arity::exactly(3).check("DELEX", got)?;
    refuse_digest(option)?;
    if !is(option, "IFEQ") && !is(option, "IFNE") {
        return Err(InvalidRequest::other("Invalid condition. Use IFEQ or IFNE"));
    }
    let old = arguments.value(limits)?;
    form(limits, arguments, vec![key, option.clone(), old])
}

impl Store {
    pub(super) fn compare_and_set(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: Bytes,
        old: &[u8],
        new: Bytes,
    ) -> Result<Reply, WrongType> {
        Ok(match self.string(&key)? {
            None => Reply::Nothing,
            Some(current) if !current.equals(old) => Reply::Integer(0),
            Some(_) => {
                self.modify(entry, key.clone(), new);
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
    ) -> Result<Reply, WrongType> {
        let is_equal = self.string(key)?.is_some_and(|current| current.equals(old));
        if is_equal {
            self.delete_existing(entry, key);
        }
        Ok(Reply::Integer(i64::from(is_equal)))
    }
}

fn delete_if(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let condition = arguments.word()?;
    let old = arguments.word()?;
    let not_string = |_| Failure::new("Key should be of string type if conditions are specified");
    let Some(current) = writer.reader().string(key).map_err(not_string)? else {
        return Ok(flag(false));
    };
    let is_equal = current.equals(old);
    let holds = if is(condition, "IFEQ") { is_equal } else { is(condition, "IFNE") && !is_equal };
    Ok(flag(holds && writer.delete(key)))
}

/// DELIFEQ key old
fn delete_if_same(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let old = arguments.word()?;
    let is_equal = writer.reader().string(key)?.is_some_and(|current| current.equals(old));
    Ok(flag(is_equal && writer.delete(key)))
}

/// GETEX key [PERSIST|EX s|PX ms|EXAT s|PXAT ms]
fn parse_get_and_expire(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let key = arguments.key(limits)?;
    let mut expiry = None;
    while let Some(option) = arguments.optional() {
        match expiry_option(option, &mut arguments, ("PERSIST", Expiry::Never))? {
            Some(found) => set_once(&mut expiry, option, found, "GETEX takes only one option")?,
            None => {
                let expected = "PERSIST, EX s, PX ms, EXAT s or PXAT ms";
                return Err(arguments.unexpected(expected, option));
            }
        }
    }
    match expiry {
        None => Ok(Action::Query(Query::Get { key })), // changes nothing
        Some((_, expiry)) => Ok(Action::Command(Command::GetAndExpire { key, expiry })),
    }
}

impl Store {
    pub(super) fn get_and_expire(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
        expiry: Expiry,
    ) -> Result<Reply, WrongType> {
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

    pub(super) fn get_and_delete(
        &mut self,
        entry: &mut EntryContext<'_>,
        key: &Bytes,
    ) -> Result<Reply, WrongType> {
        let Some(value) = self.string(key)?.map(StoredString::to_bytes) else {
            return Ok(Reply::Nothing);
        };
        self.delete_existing(entry, key);
        Ok(Reply::Value(value))
    }

    pub(super) fn get_versioned(&self, key: &Bytes) -> Result<Reply, WrongType> {
        let Some(found) = self.find(key) else { return Ok(Reply::Nothing) };
        let version = i64::try_from(found.version).expect("an index fits into 63 bits");
        let value = value_or_nothing(string_of(Some(found))?);
        Ok(Reply::List(vec![value, Reply::Integer(version)]))
    }

    /// A key's string, if the key exists.
    pub(super) fn string(&self, key: &[u8]) -> Result<Option<StoredString<'_>>, WrongType> {
        string_of(self.find(key))
    }
}
