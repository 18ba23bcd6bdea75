//! The commands on the deadlines of fields: HEXPIRE, HTTL, HSETEX and their relatives.
//!
//! The deadlines follow the clocks of keys (`expiry.rs`). Each command checks the type of its key
//! and its arguments in the order that Redis does, which decides between two errors.

use super::event_if;
use crate::kv::bytes::Bytes;
use crate::kv::collections::{FIELD_DEADLINE_MS_MAX, Fields, FieldsMut};
use crate::kv::commands::expiry::Lifetime;
use crate::kv::commands::support::{
    Arguments, CommandRow, Executed, Failure, Reader, Step, Writer, commands, flag, integer,
};
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::Deadline;

pub(in crate::kv::commands) const COMMANDS: &[CommandRow] = commands! {
    since V9 in Hash;
    "HEXPIRE" "key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]", at_least(5),
        Grow(|writer, arguments| expire(writer, arguments, EX)),
        [Write Hash Fast] [At(0): Write] Arguments + SetsDeadline + AddsOnlyDeadlines,
        "sets the fields' time to live in seconds",
        help: EXPIRE_HELP;
    "HPEXPIRE" "key milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]", at_least(5),
        Grow(|writer, arguments| expire(writer, arguments, PX)),
        [Write Hash Fast] [At(0): Write] Arguments + SetsDeadline + AddsOnlyDeadlines,
        "sets the fields' time to live in milliseconds",
        help: EXPIRE_HELP;
    "HEXPIREAT" "key seconds [NX|XX|GT|LT] FIELDS numfields field [field ...]", at_least(5),
        Grow(|writer, arguments| expire(writer, arguments, EXAT)),
        [Write Hash Fast] [At(0): Write] Arguments + SetsDeadline + AddsOnlyDeadlines,
        "sets the fields' expiry as a Unix time in seconds",
        help: EXPIRE_HELP;
    "HPEXPIREAT" "key milliseconds [NX|XX|GT|LT] FIELDS numfields field [field ...]", at_least(5),
        Grow(|writer, arguments| expire(writer, arguments, PXAT)),
        [Write Hash Fast] [At(0): Write] Arguments + SetsDeadline + AddsOnlyDeadlines,
        "sets the fields' expiry as a Unix time in milliseconds",
        help: EXPIRE_HELP;
    "HTTL" "key FIELDS numfields field [field ...]", at_least(4),
        Read(|reader, arguments| time_to_live(reader, arguments, EX)),
        [Read Hash Fast] [At(0): Read] Arguments + ReadsNamedFields,
        "returns the seconds until each field expires; -1 never, -2 no such field";
    "HPTTL" "key FIELDS numfields field [field ...]", at_least(4),
        Read(|reader, arguments| time_to_live(reader, arguments, PX)),
        [Read Hash Fast] [At(0): Read] Arguments + ReadsNamedFields,
        "like HTTL, in milliseconds";
    "HEXPIRETIME" "key FIELDS numfields field [field ...]", at_least(4),
        Read(|reader, arguments| time_to_live(reader, arguments, EXAT)),
        [Read Hash Fast] [At(0): Read] Arguments + ReadsNamedFields,
        "like HTTL, as a Unix time in seconds";
    "HPEXPIRETIME" "key FIELDS numfields field [field ...]", at_least(4),
        Read(|reader, arguments| time_to_live(reader, arguments, PXAT)),
        [Read Hash Fast] [At(0): Read] Arguments + ReadsNamedFields,
        "like HTTL, as a Unix time in milliseconds";
    "HPERSIST" "key FIELDS numfields field [field ...]", at_least(4), Shrink(persist),
        [Write Hash Fast] [At(0): Write] Arguments,
        "removes each field's expiry: 1 if removed, -1 if none, -2 no such field";
    "HGETDEL" "key FIELDS numfields field [field ...]", at_least(4), Shrink(get_and_delete),
        [Write Hash Fast] [At(0): ReadAndWrite] Element,
        "returns the values of the fields, and deletes them";
    "HGETEX" "key [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|PERSIST] \
        FIELDS numfields field [field ...]", at_least(4), Grow(get_and_expire),
        [Write Hash Fast] [At(0): ReadAndWrite] Element + SetsDeadline + RepeatsValues
        + AddsOnlyDeadlines,
        "returns the values of the fields, and changes their expiry";
    "HSETEX" "key [NX|XX] [FNX|FXX] \
        [EX seconds|PX milliseconds|EXAT seconds|PXAT milliseconds|KEEPTTL] \
        FIELDS numfields field value [field value ...]", at_least(5), Grow(set_and_expire),
        [Write Hash Fast] [At(0): Write] Arguments + SetsDeadline,
        "sets the fields and their expiry: 1 if set, otherwise 0",
        help: &[
            "NX, XX: only if the key is absent, or exists.",
            "FNX, FXX: only if none of the fields exists, or all do.",
        ];
};

const EXPIRE_HELP: &[&str] = &[
    "For each field: 1 if set, 0 if the condition fails, 2 if deleted, -2 if absent.",
    "The conditions are those of EXPIRE. Example: HEXPIRE session 60 FIELDS 1 token",
];

const NO_FIELD: i64 = -2;
const NO_DEADLINE: i64 = -1;

/// How a time is given.
#[derive(Clone, Copy)]
struct Unit {
    keyword: &'static str,
    ms: u64,
    is_absolute: bool,
}

const EX: Unit = Unit { keyword: "EX", ms: 1000, is_absolute: false };
const PX: Unit = Unit { keyword: "PX", ms: 1, is_absolute: false };
const EXAT: Unit = Unit { keyword: "EXAT", ms: 1000, is_absolute: true };
const PXAT: Unit = Unit { keyword: "PXAT", ms: 1, is_absolute: true };

/// Reads a time.
fn lifetime(
    reader: Reader<'_>,
    arguments: &mut Arguments<'_>,
    unit: Unit,
) -> Result<Lifetime, Failure> {
    let number = u64::try_from(arguments.integer()?);
    let number = number.map_err(|_| Failure::new("invalid expire time, must be >= 0"))?;
    let now_ms = if unit.is_absolute { 0 } else { reader.store.clock().unix_ms() };
    let ms = number.checked_mul(unit.ms);
    let ms = ms.filter(|ms| ms.saturating_add(now_ms) <= FIELD_DEADLINE_MS_MAX);
    let deadline = if unit.is_absolute { Deadline::At } else { Deadline::In };
    let lifetime = ms.and_then(|ms| reader.store.lifetime(deadline(ms.cast_signed())));
    Ok(lifetime.ok_or(InvalidRequest::ExpireTime { command: Some(arguments.command()) })?)
}

/// Reads `FIELDS numfields field...`, which must be all that is left.
fn only_fields(mut arguments: Arguments<'_>) -> Result<&[Bytes], Failure> {
    if !arguments.keyword("FIELDS") {
        let text = "Mandatory argument FIELDS is missing or not at the right position";
        return Err(Failure::new(text));
    }
    if arguments.count(1, "Number of fields must be a positive integer")? != arguments.len() {
        return Err(Failure::new("The `numfields` parameter must match the number of arguments"));
    }
    Ok(arguments.rest())
}

/// Reads `FIELDS numfields` and `width` arguments for each field, with options on either side.
/// `option` consumes one option, or returns `false`.
fn fields_among_options<'a>(
    mut arguments: Arguments<'a>,
    width: usize,
    count_error: &str,
    mut option: impl FnMut(&mut Arguments<'a>) -> Result<bool, Failure>,
) -> Result<&'a [Bytes], Failure> {
    let mut fields = None;
    while let Some(word) = arguments.rest().first() {
        if arguments.keyword("FIELDS") {
            if fields.is_some() {
                return Err(Failure::new("FIELDS keyword specified multiple times"));
            }
            let is_expire = arguments.command().contains("EXPIRE");
            if arguments.len() < 2 && is_expire {
                let text = "FIELDS requires at least numfields and one field argument";
                return Err(Failure::new(text));
            } else if arguments.is_empty() {
                return Err(Failure::arity(arguments.command()));
            }
            let words = arguments.count(1, count_error)?.saturating_mul(width);
            let too_few = |_| Failure::new("wrong number of arguments");
            fields = Some(arguments.words(words).map_err(too_few)?);
        } else if !option(&mut arguments)? {
            let word = String::from_utf8_lossy(&word[..word.len().min(128)]);
            return Err(Failure::new(&format!("unknown argument: {word}")));
        }
    }
    fields.ok_or_else(|| Failure::new("missing FIELDS argument"))
}

/// Reads an option of HGETEX or HSETEX that chooses the expiry. `other` is the one without a time.
/// It gives `Some(None)`.
fn expiry_option(
    reader: Reader<'_>,
    arguments: &mut Arguments<'_>,
    other: &str,
    chosen: &mut Option<Option<Lifetime>>,
) -> Result<bool, Failure> {
    let unit = [EX, PX, EXAT, PXAT].into_iter().find(|it| arguments.keyword(it.keyword));
    if unit.is_none() && !arguments.keyword(other) {
        return Ok(false);
    }
    if chosen.is_some() {
        let text = format!("Only one of EX, PX, EXAT, PXAT or {other} arguments can be specified");
        return Err(Failure::new(&text));
    }
    if unit.is_some() && arguments.is_empty() {
        return Err(Failure::new("missing expire time"));
    }
    *chosen = Some(unit.map(|unit| lifetime(reader, arguments, unit)).transpose()?);
    Ok(true)
}

/// Gives a field that exists this lifetime. Returns whether that has changed anything.
fn set_lifetime(hash: &mut FieldsMut<'_>, field: &[u8], lifetime: Lifetime) -> bool {
    match lifetime {
        Lifetime::Expired => return hash.remove(field),
        Lifetime::Persistent if hash.view().deadline(field).is_none() => return false,
        Lifetime::Persistent => hash.set_deadline(field, None),
        Lifetime::Until(deadline) => hash.set_deadline(field, Some(deadline)),
    };
    true
}

/// Gives the lifetime to each existing field that `may_change`. Returns `None` for each absent
/// field, and otherwise whether the field has changed.
fn set_lifetimes(
    writer: &mut Writer<'_, '_>,
    (key, fields): (&Bytes, &[Bytes]),
    lifetime: Lifetime,
    may_change: impl Fn(Fields<'_>, &[u8]) -> bool,
) -> Result<Vec<Option<bool>>, Failure> {
    writer.budget.charge(Step::AddToSortedSet, fields.len())?;
    writer.budget.reply_items(fields.len())?;
    let mut outcomes = Vec::with_capacity(fields.len());
    writer.update_hash(key, |hash| {
        outcomes.extend(fields.iter().map(|field| {
            hash.view().get(field)?;
            Some(may_change(hash.view(), field) && set_lifetime(hash, field, lifetime))
        }));
        let events: &[&str] = match lifetime {
            Lifetime::Persistent => &["hpersist"],
            Lifetime::Until(_) => &["hexpire"],
            Lifetime::Expired => &["hdel"],
        };
        event_if(outcomes.contains(&Some(true)), events)
    })?;
    Ok(outcomes)
}

/// A number for each outcome of [`set_lifetimes`].
fn numbers(outcomes: Vec<Option<bool>>, [unchanged, changed]: [i64; 2]) -> Reply {
    let number = |it: Option<bool>| it.map_or(NO_FIELD, |it| if it { changed } else { unchanged });
    Reply::List(outcomes.into_iter().map(number).map(Reply::Integer).collect())
}

fn expire(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>, unit: Unit) -> Executed {
    let key = arguments.word()?;
    let reader = writer.reader();
    reader.hash(key)?;
    let lifetime = lifetime(reader, &mut arguments, unit)?;
    let clock = reader.store.clock();
    let mut conditions = [false; 4];
    let count_error = "Parameter `numFields` should be greater than 0";
    let fields = fields_among_options(arguments, 1, count_error, |arguments| {
        let found = ["NX", "XX", "GT", "LT"].iter().position(|it| arguments.keyword(it));
        found.inspect(|at| conditions[*at] = true);
        match conditions {
            // Valkey allows XX with GT or LT, as EXPIRE does.
            [false, _, false, _] | [false, _, _, false] | [_, false, false, false] => {
                Ok(found.is_some())
            }
            _ => Err(Failure::new("Multiple condition flags specified")),
        }
    })?;
    // A deadline in the past compares as now, which is earlier than that of any existing field.
    let new_ms = if let Lifetime::Until(at) = lifetime { clock.ms_until(at) } else { 0 };
    let outcomes = set_lifetimes(writer, (key, fields), lifetime, |hash, field| {
        let old_ms = hash.deadline(field).map_or(u64::MAX, |at| clock.ms_until(at));
        let holds = [old_ms == u64::MAX, old_ms < u64::MAX, new_ms > old_ms, new_ms < old_ms];
        conditions.iter().zip(holds).all(|(is_given, holds)| holds || !is_given)
    })?;
    Ok(numbers(outcomes, [0, if lifetime == Lifetime::Expired { 2 } else { 1 }]))
}

fn persist(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    writer.reader().hash(key)?;
    let fields = only_fields(arguments)?;
    let outcomes = set_lifetimes(writer, (key, fields), Lifetime::Persistent, |_, _| true)?;
    Ok(numbers(outcomes, [NO_DEADLINE, 1]))
}

/// Unlike TTL, these commands round up.
fn time_to_live(reader: Reader<'_>, mut arguments: Arguments<'_>, unit: Unit) -> Executed {
    let hash = reader.hash(arguments.word()?)?;
    let fields = only_fields(arguments)?;
    reader.budget.charge(Step::LookUp, 2 * fields.len())?;
    reader.budget.reply_items(fields.len())?;
    let clock = reader.store.clock().advanced_to(reader.now_ms);
    let number = |field: &Bytes| {
        let Some(hash) = hash.filter(|it| it.get(field).is_some()) else {
            return Reply::Integer(NO_FIELD);
        };
        hash.deadline(field).map_or(Reply::Integer(NO_DEADLINE), |at| {
            let ms = if unit.is_absolute { clock.to_unix_ms(at) } else { clock.ms_until(at) };
            integer(ms.div_ceil(unit.ms))
        })
    };
    Ok(Reply::List(fields.iter().map(number).collect()))
}

/// Replies with the values of the fields, and then gives them the lifetime, if there is one.
fn get_then(
    writer: &mut Writer<'_, '_>,
    (key, fields): (&Bytes, &[Bytes]),
    lifetime: Option<Lifetime>,
) -> Executed {
    let reader = writer.reader();
    let hash = reader.hash(key)?;
    let get = |field: &Bytes| reader.budget.optional(hash.and_then(|hash| hash.get(field)));
    let mut values: Vec<Reply> = fields.iter().map(get).collect::<Result<_, _>>()?;
    if let Some(lifetime) = lifetime {
        let outcomes = set_lifetimes(writer, (key, fields), lifetime, |_, _| true)?;
        // A field that is named twice may be gone the second time.
        let absent = values.iter_mut().zip(outcomes).filter(|(_, outcome)| outcome.is_none());
        absent.for_each(|(value, _)| *value = Reply::Nothing);
    }
    Ok(Reply::List(values))
}

fn get_and_delete(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    writer.reader().hash(key)?;
    get_then(writer, (key, only_fields(arguments)?), Some(Lifetime::Expired))
}

fn get_and_expire(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let reader = writer.reader();
    let mut expiry = None;
    reader.hash(key)?;
    let fields = fields_among_options(arguments, 1, "invalid number of fields", |arguments| {
        expiry_option(reader, arguments, "PERSIST", &mut expiry)
    })?;
    get_then(writer, (key, fields), expiry.map(|it| it.unwrap_or(Lifetime::Persistent)))
}

fn set_and_expire(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let reader = writer.reader();
    // Whether the key must exist, and whether each field must.
    let mut expiry = None;
    let mut key_exists = None;
    let mut fields_exist = None;
    let words = fields_among_options(arguments, 2, "invalid number of fields", |arguments| {
        for (names, condition) in
            [(["NX", "XX"], &mut key_exists), (["FNX", "FXX"], &mut fields_exist)]
        {
            let Some(at) = names.iter().position(|it| arguments.keyword(it)) else { continue };
            let [absent, present] = names;
            let text = || format!("Only one of {present} or {absent} arguments can be specified");
            return condition.replace(at == 1).map_or(Ok(true), |_| Err(Failure::new(&text())));
        }
        expiry_option(reader, arguments, "KEEPTTL", &mut expiry)
    })?;
    let pairs = words.as_chunks::<2>().0;
    let hash = reader.hash(key)?;
    writer.budget.charge(Step::AddToSortedSet, pairs.len())?;
    let exists = |[field, _]: &[Bytes; 2]| hash.is_some_and(|it| it.get(field).is_some());
    if key_exists.is_some_and(|wanted| wanted != hash.is_some())
        || fields_exist.is_some_and(|wanted| pairs.iter().any(|it| exists(it) != wanted))
    {
        return Ok(flag(false));
    }
    let lifetime = expiry.unwrap_or(Some(Lifetime::Persistent));
    writer.update_hash(key, |hash| {
        for [field, value] in pairs {
            hash.replace(field, value);
            lifetime.inspect(|lifetime| _ = set_lifetime(hash, field, *lifetime));
        }
        match lifetime {
            Some(Lifetime::Until(_)) => &["hset", "hexpire"],
            Some(Lifetime::Expired) => &["hset", "hdel"],
            Some(Lifetime::Persistent) | None => &["hset"],
        }
    })?;
    Ok(flag(true))
}
