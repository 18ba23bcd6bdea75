//! Formats requests as one short line each, for log dumps and transcripts. The alternate
//! form, `{:#}`, truncates nothing.

mod users;

use std::fmt;

use super::{
    Action, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, FunctionAction,
    Proposal, Query, RangeLimit, ScriptAction, ScriptSource, SetReply, Statement, digest_to_hex,
};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::shown::Shown;

/// Longer keys and values are truncated.
const SHOWN_BYTES_MAX: usize = 32;

/// For example `[9] LPUSH jobs a`, where 9 is the database. Long keys and values are truncated, so
/// the text cannot always be parsed back.
impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_for(formatter);
        match self {
            Proposal::Single(statement) => statement.fmt(formatter),
            Proposal::Transaction { watches, statements } => {
                let items_max = limit(formatter, SHOWN_ITEMS_MAX);
                for (database, watch) in watches.iter().take(items_max) {
                    show_database(formatter, *database)?;
                    write!(formatter, "WATCH {}@{}; ", shown(&watch.key), watch.seen_at)?;
                }
                if watches.len() > items_max {
                    write!(formatter, "…(+{}); ", watches.len() - items_max)?;
                }
                formatter.write_str("MULTI")?;
                for statement in statements.iter().take(items_max) {
                    formatter.write_str("; ")?;
                    statement.fmt(formatter)?;
                }
                let hidden = statements.len().saturating_sub(items_max);
                if hidden > 0 { write!(formatter, "; …(+{hidden})") } else { Ok(()) }
            }
            Proposal::Once { client, sequence, statement } => {
                write!(formatter, "ONCE {} {sequence} ", shown(client))?;
                statement.fmt(formatter)
            }
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        show_database(formatter, self.database)?;
        match &self.action {
            Action::Command(Command::Flush) if self.database != Database::FIRST => {
                formatter.write_str("FLUSHDB")
            }
            Action::Command(command) => command.fmt(formatter),
            Action::Query(query) => query.fmt(formatter),
            Action::Call(call) => show(formatter, call.name(), call.arguments()),
            Action::Script(action) => action.fmt(formatter),
        }
    }
}

/// An EVAL shows the digest in place of a text that is not in the entry.
impl fmt::Display for ScriptAction {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_for(formatter);
        match self {
            ScriptAction::Run(call) => {
                write!(formatter, "{} ", call.name())?;
                match &call.source {
                    ScriptSource::Text(text) | ScriptSource::Function(text) => {
                        shown(text).fmt(formatter)?
                    }
                    _ => formatter.write_str(&digest_to_hex(&call.digest))?,
                }
                show(
                    formatter,
                    &format!(" {}", call.keys.len()),
                    call.keys.iter().chain(&call.arguments),
                )
            }
            ScriptAction::Load { text, .. } => write!(formatter, "SCRIPT LOAD {}", shown(text)),
            ScriptAction::Exists { names } => show(formatter, "SCRIPT EXISTS", names),
            ScriptAction::Flush => formatter.write_str("SCRIPT FLUSH"),
            ScriptAction::Function(action) => {
                let (words, argument) = action.parts();
                show(formatter, &format!("FUNCTION {words}"), argument)?;
                match **action {
                    FunctionAction::Restore { policy, .. } => {
                        write!(formatter, " {}", policy.name())
                    }
                    _ => Ok(()),
                }
            }
        }
    }
}

fn show_database(formatter: &mut fmt::Formatter<'_>, database: Database) -> fmt::Result {
    match database.number() {
        0 => Ok(()),
        number => write!(formatter, "[{number}] "),
    }
}

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_for(formatter);
        match self {
            Command::Set { key, value, condition, expiry, answer } => {
                write!(formatter, "SET {} {}", shown(key), shown(value))?;
                match condition {
                    Condition::Always => {}
                    Condition::IfAbsent => formatter.write_str(" NX")?,
                    Condition::IfPresent => formatter.write_str(" XX")?,
                    Condition::IfEqual(old) => write!(formatter, " IFEQ {}", shown(old))?,
                    Condition::IfVersion(version) => write!(formatter, " IFVER {version}")?,
                }
                write!(formatter, "{expiry}")?;
                if *answer == SetReply::Old { formatter.write_str(" GET") } else { Ok(()) }
            }
            Command::Delete { keys } => show(formatter, "DEL", keys),
            Command::DeleteIfEqual { key, old } => {
                write!(formatter, "DELEX {} IFEQ {}", shown(key), shown(old))
            }
            Command::GetAndDelete { key } => write!(formatter, "GETDEL {}", shown(key)),
            Command::GetAndExpire { key, expiry: Expiry::Never } => {
                write!(formatter, "GETEX {} PERSIST", shown(key))
            }
            Command::GetAndExpire { key, expiry } => {
                write!(formatter, "GETEX {}{expiry}", shown(key))
            }
            Command::Append { key, value, .. } => show(formatter, "APPEND", [key, value]),
            Command::CompareAndSet { key, old, new } => show(formatter, "CAS", [key, old, new]),
            Command::Increment { key, delta } => {
                write!(formatter, "INCRBY {} {delta}", shown(key))
            }
            Command::SetMany { pairs, if_absent } => show(
                formatter,
                if *if_absent { "MSETNX" } else { "MSET" },
                pairs.iter().flat_map(|(key, value)| [key, value]),
            ),
            Command::Expire { key, deadline, condition } => {
                let (word, number) = match deadline {
                    Deadline::In(number) => ("PEXPIRE", number),
                    Deadline::At(number) => ("PEXPIREAT", number),
                };
                let condition = match condition {
                    ExpireCondition::Always => "",
                    ExpireCondition::IfNone => " NX",
                    ExpireCondition::IfSome => " XX",
                    ExpireCondition::IfLater => " GT",
                    ExpireCondition::IfSooner => " LT",
                    ExpireCondition::IfSomeAndSooner => " XX LT",
                };
                write!(formatter, "{word} {} {number}{condition}", shown(key))
            }
            Command::Persist { key } => write!(formatter, "PERSIST {}", shown(key)),
            Command::Flush => formatter.write_str("FLUSHALL"),
            Command::SetRange { key, offset, value, .. } => {
                write!(formatter, "SETRANGE {} {offset} {}", shown(key), shown(value))
            }
            Command::Rename { key, new_key, if_absent } => {
                show(formatter, if *if_absent { "RENAMENX" } else { "RENAME" }, [key, new_key])
            }
            Command::Copy { key, new_key, replace } => {
                let replace = if *replace { " REPLACE" } else { "" };
                write!(formatter, "COPY {} {}{replace}", shown(key), shown(new_key))
            }
        }
    }
}

/// The option with a leading space, or nothing.
impl fmt::Display for Expiry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Expiry::Never => Ok(()),
            Expiry::Keep => formatter.write_str(" KEEPTTL"),
            Expiry::Set(Deadline::In(number)) => write!(formatter, " PX {number}"),
            Expiry::Set(Deadline::At(number)) => write!(formatter, " PXAT {number}"),
        }
    }
}

impl fmt::Display for Query {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_for(formatter);
        match self {
            Query::Get { key } => write!(formatter, "GET {}", shown(key)),
            Query::GetVersioned { key } => write!(formatter, "GETV {}", shown(key)),
            Query::GetRange { key, start, end } => {
                write!(formatter, "GETRANGE {} {start} {end}", shown(key))
            }
            Query::Exists { keys } => show(formatter, "EXISTS", keys),
            Query::Type { key } => write!(formatter, "TYPE {}", shown(key)),
            Query::Length { key } => write!(formatter, "STRLEN {}", shown(key)),
            Query::GetEach { keys } => show(formatter, "GET", keys),
            Query::GetMany { keys } => show(formatter, "MGET", keys),
            Query::Time => formatter.write_str("TIME"),
            Query::Range { from, to, limit } => {
                write!(formatter, "RANGE {}", shown(from))?;
                to.iter().try_for_each(|to| write!(formatter, " {}", shown(to)))?;
                match limit {
                    RangeLimit::All => Ok(()),
                    RangeLimit::First(pairs) => write!(formatter, " LIMIT {pairs}"),
                    RangeLimit::Page(pairs) => write!(formatter, " LIMIT {pairs} CURSOR 0"),
                }
            }
            Query::Scan { cursor, pattern: None, count } => {
                write!(formatter, "SCAN {cursor} COUNT {count}")
            }
            Query::Scan { cursor, pattern: Some(glob), count } => {
                write!(formatter, "SCAN {cursor} MATCH {} COUNT {count}", shown(glob))
            }
            Query::Keys { pattern } => write!(formatter, "KEYS {}", shown(pattern)),
            Query::Count => formatter.write_str("DBSIZE"),
            Query::TimeToLive { key, format } => {
                let word = match format {
                    DeadlineFormat::Seconds => "TTL",
                    DeadlineFormat::Milliseconds => "PTTL",
                    DeadlineFormat::UnixSeconds => "EXPIRETIME",
                    DeadlineFormat::UnixMilliseconds => "PEXPIRETIME",
                };
                write!(formatter, "{word} {}", shown(key))
            }
            Query::Watch { keys } => show(formatter, "WATCH", keys),
            Query::AppliedIndex => formatter.write_str("LASTINDEX"),
            Query::Echo { message: None } => formatter.write_str("PING"),
            Query::Echo { message: Some(message) } => write!(formatter, "ECHO {}", shown(message)),
            Query::Acknowledge => formatter.write_str("UNWATCH"),
        }
    }
}

/// Longer lists are truncated.
const SHOWN_ITEMS_MAX: usize = 8;

/// Writes the first few items and the number of omitted ones.
fn show<'a>(
    formatter: &mut fmt::Formatter<'_>,
    start: &str,
    items: impl IntoIterator<Item = &'a Bytes>,
) -> fmt::Result {
    formatter.write_str(start)?;
    let shown = shown_for(formatter);
    let items_max = limit(formatter, SHOWN_ITEMS_MAX);
    let mut hidden = 0_usize;
    for (position, item) in items.into_iter().enumerate() {
        if position < items_max {
            write!(formatter, " {}", shown(item))?;
        } else {
            hidden += 1;
        }
    }
    if hidden > 0 { write!(formatter, " …(+{hidden})") } else { Ok(()) }
}

/// `write!` does not pass the alternate form on to its arguments, so the result carries it.
fn shown_for(formatter: &fmt::Formatter<'_>) -> impl Fn(&[u8]) -> Shown<'_> + use<> {
    let bytes_max = limit(formatter, SHOWN_BYTES_MAX);
    move |bytes| Shown::new(bytes, bytes_max)
}

/// `short`, or no limit in the alternate form.
fn limit(formatter: &fmt::Formatter<'_>, short: usize) -> usize {
    if formatter.alternate() { usize::MAX } else { short }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(text: &[u8]) -> Bytes {
        Bytes::from(text.to_vec())
    }

    /// S95: dumps are processed line by line, so a value must not be able to forge a line.
    #[test]
    fn a_rendered_command_is_one_short_line() {
        let set = Command::Set {
            key: bytes(b"color"),
            value: bytes(b"dark\nblue\xff"),
            condition: Condition::IfEqual(bytes(b"")),
            expiry: Expiry::Never,
            answer: SetReply::Done,
        };
        assert_eq!(set.to_string(), r#"SET color "dark\nblue\xff" IFEQ """#);

        // The output is valid inline syntax.
        let quoted = Command::Delete { keys: vec![bytes(b"it's"), bytes(b"\\'")] };
        assert_eq!(quoted.to_string(), r#"DEL "it's" "\\'""#);

        let long =
            Command::Append { key: bytes(b"k"), value: bytes(&[b'x'; 1000]), value_bytes_max: 1 };
        assert_eq!(long.to_string(), format!("APPEND k {}…(1000 bytes)", "x".repeat(32)));

        let many = Command::Delete { keys: vec![bytes(b"k"); 10] };
        assert_eq!(many.to_string(), "DEL k k k k k k k k …(+2)");
    }
}
