//! Conditions and expiry options of SET, GETEX and the EXPIRE family.
//!
//! As in Redis, options may come in any order and conflicting ones are an error. Seconds are
//! converted to milliseconds here. Relative times stay relative: the timestamp of the log entry
//! determines what `EX 10` means, not this server's clock.

use super::arguments::{Arguments, is};
use super::error::{SyntaxError, excerpt};
use super::strings::{read, write};
use crate::kv::command::{Bytes, Condition, Deadline, ExpireCondition, Expiry, SetReply};
use crate::kv::request::{Action, Command, Query};

/// A larger relative time could overflow `i64` when added to a timestamp. (2^43 ms after 1970 is
/// the year 2248.)
const RELATIVE_MS_MAX: i64 = i64::MAX - (1 << 43);

/// SET key value [options]
pub(super) fn set(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, value) = (arguments.key()?, arguments.value()?);
    let (mut condition, mut expiry) = (None, None);
    let mut answer = SetReply::Done;
    while let Some(option) = arguments.next() {
        if is(&option, "GET") {
            answer = SetReply::Old;
        } else if let Some(found) = condition_option(&option, &mut arguments)? {
            set_once(
                &mut condition,
                option,
                found,
                "SET takes only one of NX, XX, IFEQ, IFNE and IFVER",
            )?;
        } else if let Some(found) = expiry_option(&option, &mut arguments)? {
            let text = "SET takes only one of EX, PX, EXAT, PXAT and KEEPTTL";
            set_once(&mut expiry, option, found, text)?;
        } else {
            let expected =
                "NX, XX, IFEQ old, IFNE old, IFVER n, GET, EX s, PX ms, EXAT s, PXAT ms or KEEPTTL";
            return Err(arguments.unexpected(expected, &option));
        }
    }
    let expiry = expiry.map_or(Expiry::Never, |(_, expiry)| expiry);
    match condition.map_or(SetIf::Holds(Condition::Always), |(_, condition)| condition) {
        SetIf::Holds(condition) => write(Command::Set { key, value, condition, expiry, answer }),
        SetIf::Differs(old) => {
            let mut words = vec![key, value, "IFNE".into(), old];
            words.extend((answer == SetReply::Old).then(|| "GET".into()));
            words.extend(expiry_words(expiry));
            arguments.form(words)
        }
    }
}

/// The condition of a SET.
enum SetIf {
    Holds(Condition),
    /// IFNE old
    Differs(Bytes),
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
pub(super) fn refuse_digest(option: &[u8]) -> Result<(), SyntaxError> {
    if is(option, "IFDEQ") || is(option, "IFDNE") {
        let text = "IFDEQ and IFDNE are not supported: compare the value with IFEQ or IFNE";
        return Err(SyntaxError::Other(text.to_owned()));
    }
    Ok(())
}

fn condition_option(
    option: &[u8],
    arguments: &mut Arguments,
) -> Result<Option<SetIf>, SyntaxError> {
    refuse_digest(option)?;
    Ok(if is(option, "NX") {
        Some(SetIf::Holds(Condition::IfAbsent))
    } else if is(option, "XX") {
        Some(SetIf::Holds(Condition::IfPresent))
    } else if is(option, "IFEQ") {
        require_argument(arguments, "SET: IFEQ takes the old value")?;
        Some(SetIf::Holds(Condition::IfEqual(arguments.value()?)))
    } else if is(option, "IFNE") {
        require_argument(arguments, "SET: IFNE takes the old value")?;
        Some(SetIf::Differs(arguments.value()?))
    } else if is(option, "IFVER") {
        require_argument(arguments, "SET: IFVER takes the version, as returned by GETV")?;
        Some(SetIf::Holds(Condition::IfVersion(arguments.position(0)?)))
    } else {
        None
    })
}

fn expiry_option(option: &[u8], arguments: &mut Arguments) -> Result<Option<Expiry>, SyntaxError> {
    if arguments.command == "SET" && is(option, "KEEPTTL") {
        return Ok(Some(Expiry::Keep));
    }
    if arguments.command == "GETEX" && is(option, "PERSIST") {
        return Ok(Some(Expiry::Never));
    }
    for (name, unit_ms, is_absolute) in
        [("EX", 1000, false), ("PX", 1, false), ("EXAT", 1000, true), ("PXAT", 1, true)]
    {
        if is(option, name) {
            let number = arguments.number_of(name)?;
            return positive_expiry(arguments.command, number, unit_ms, is_absolute).map(Some);
        }
    }
    Ok(None)
}

/// An expiry from a time that must be positive, given in units of `unit_ms` milliseconds.
pub(crate) fn positive_expiry(
    command: &'static str,
    number: i64,
    unit_ms: i64,
    is_absolute: bool,
) -> Result<Expiry, SyntaxError> {
    if number <= 0 {
        return Err(SyntaxError::ExpireTime { command: Some(command) });
    }
    deadline(command, number, unit_ms, is_absolute).map(Expiry::Set)
}

fn deadline(
    command: &'static str,
    number: i64,
    unit_ms: i64,
    is_absolute: bool,
) -> Result<Deadline, SyntaxError> {
    let invalid = SyntaxError::ExpireTime { command: Some(command) };
    match number.checked_mul(unit_ms) {
        None => Err(invalid),
        Some(ms) if is_absolute => Ok(Deadline::At(ms)),
        Some(ms) if ms > RELATIVE_MS_MAX => Err(invalid),
        Some(ms) => Ok(Deadline::In(ms)),
    }
}

/// Sets one of several mutually exclusive options. Repeating the same option is allowed, and the
/// last value wins.
fn set_once<T>(
    chosen: &mut Option<(Bytes, T)>,
    option: Bytes,
    found: T,
    conflict: &str,
) -> Result<(), SyntaxError> {
    if chosen.as_ref().is_some_and(|(before, _)| !before.eq_ignore_ascii_case(&option)) {
        return Err(SyntaxError::Syntax(conflict.to_owned()));
    }
    *chosen = Some((option, found));
    Ok(())
}

fn require_argument(arguments: &Arguments, text: &str) -> Result<(), SyntaxError> {
    if arguments.count() == 0 { Err(SyntaxError::Syntax(text.to_owned())) } else { Ok(()) }
}

/// SETNX key value
pub(super) fn set_if_absent(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, value) = (arguments.key()?, arguments.value()?);
    let (condition, expiry) = (Condition::IfAbsent, Expiry::Never);
    write(Command::Set { key, value, condition, expiry, answer: SetReply::Flag })
}

/// SETEX key seconds value, PSETEX key milliseconds value
pub(super) fn set_for(mut arguments: Arguments, unit_ms: i64) -> Result<Action, SyntaxError> {
    let (key, number) = (arguments.key()?, arguments.number()?);
    let expiry = positive_expiry(arguments.command, number, unit_ms, false)?;
    let (condition, answer) = (Condition::Always, SetReply::Done);
    write(Command::Set { key, value: arguments.value()?, condition, expiry, answer })
}

/// GETSET key value
pub(super) fn get_and_set(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let (key, value) = (arguments.key()?, arguments.value()?);
    let (condition, expiry) = (Condition::Always, Expiry::Never);
    write(Command::Set { key, value, condition, expiry, answer: SetReply::Old })
}

/// GETEX key [PERSIST|EX s|PX ms|EXAT s|PXAT ms]
pub(super) fn get_and_expire(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let key = arguments.key()?;
    let mut expiry = None;
    while let Some(option) = arguments.next() {
        match expiry_option(&option, &mut arguments)? {
            Some(found) => set_once(&mut expiry, option, found, "GETEX takes only one option")?,
            None => {
                let expected = "PERSIST, EX s, PX ms, EXAT s or PXAT ms";
                return Err(arguments.unexpected(expected, &option));
            }
        }
    }
    match expiry {
        None => read(Query::Get { key }), // changes nothing
        Some((_, expiry)) => write(Command::GetAndExpire { key, expiry }),
    }
}

/// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT: key number [NX|XX|GT|LT]
pub(super) fn expire(
    mut arguments: Arguments,
    unit_ms: i64,
    is_absolute: bool,
) -> Result<Action, SyntaxError> {
    let (key, number) = (arguments.key()?, arguments.number()?);
    let command = arguments.command;
    let condition = expire_condition(arguments)?;
    let deadline = deadline(command, number, unit_ms, is_absolute)?;
    write(Command::Expire { key, deadline, condition })
}

fn expire_condition(mut arguments: Arguments) -> Result<ExpireCondition, SyntaxError> {
    let (mut nx, mut xx, mut gt, mut lt) = (false, false, false, false);
    while let Some(option) = arguments.next() {
        let names = [("NX", &mut nx), ("XX", &mut xx), ("GT", &mut gt), ("LT", &mut lt)];
        match names.into_iter().find(|(name, _)| is(&option, name)) {
            Some((_, flag)) => *flag = true,
            None => {
                return Err(SyntaxError::Other(format!("Unsupported option {}", excerpt(&option))));
            }
        }
    }
    match (nx, xx, gt, lt) {
        (true, true, _, _) | (true, _, true, _) | (true, _, _, true) => {
            let text = "NX and XX, GT or LT options at the same time are not compatible";
            Err(SyntaxError::Other(text.to_owned()))
        }
        (_, _, true, true) => Err(SyntaxError::Other(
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

/// SCAN's cursor: unsigned, unlike every other number.
pub(super) fn cursor(word: &[u8]) -> Result<u64, SyntaxError> {
    let digits = std::str::from_utf8(word).ok();
    let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
    digits.and_then(|digits| digits.parse().ok()).ok_or(SyntaxError::Cursor)
}

/// `key value key value …`
pub(super) fn pairs(arguments: &mut Arguments) -> Result<Vec<(Bytes, Bytes)>, SyntaxError> {
    (0..arguments.count() / 2).map(|_| Ok((arguments.key()?, arguments.value()?))).collect()
}
