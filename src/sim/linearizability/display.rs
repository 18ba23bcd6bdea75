//! Formats operations and counterexamples.

use std::fmt;

use super::Outcome;
use super::{Action, Operation, Verdict, Violation};
use crate::kv::request::Condition;

/// One line of a counterexample, such as `c3  [12, 15]  SET "x" -> OK`.
impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ret = self.ret.map_or("?".to_owned(), |ret| ret.to_string());
        write!(f, "c{:<3} [{}, {ret}]  {} -> ", self.client, self.call, self.action)?;
        match (&self.ret, &self.outcome) {
            (None, _) => write!(f, "unknown"),
            (Some(_), None) => write!(f, "done, result not recorded"),
            (Some(_), Some(outcome)) => write!(f, "{}", DisplayOutcome(outcome)),
        }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::Linearizable => write!(f, "linearizable"),
            Verdict::Undecided { key } => {
                write!(f, "undecided: too many configurations for key {}", DisplayBytes(key))
            }
            Verdict::Violation(violation) => write!(f, "{violation}"),
        }
    }
}

/// How many operations to show from the end of the longest valid order.
const EXPLAINED_SHOWN: usize = 12;

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = DisplayBytes(&self.key);
        let explained = self.explained.len();
        let all = self.prefix.len();
        writeln!(f, "no order explains what the clients of key {key} saw")?;
        writeln!(f, "the shortest non-linearizable prefix has {all} operations")?;
        writeln!(f, "  the best order explains {explained}; it ends with (client [call, return])")?;
        for &position in &self.explained[explained.saturating_sub(EXPLAINED_SHOWN)..] {
            writeln!(f, "    {}", self.prefix[position])?;
        }
        match &self.value {
            Some(value) => writeln!(f, "  the value is now {}", DisplayBytes(value))?,
            None => writeln!(f, "  the key does not exist now")?,
        }
        writeln!(f, "  one of these must come next, and none can")?;
        for (position, result) in &self.stuck {
            let result = DisplayOutcome(result);
            writeln!(f, "    {}, but the register would return {result}", self.prefix[*position])?;
        }
        Ok(())
    }
}

/// Escapes bytes, and truncates long values.
struct DisplayBytes<'a>(&'a [u8]);

const TEXT_BYTES_SHOWN: usize = 60;

impl fmt::Display for DisplayBytes<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.0[..self.0.len().min(TEXT_BYTES_SHOWN)];
        write!(f, "\"{}\"", shown.escape_ascii())?;
        match self.0.len() > TEXT_BYTES_SHOWN {
            true => write!(f, "… ({} bytes)", self.0.len()),
            false => Ok(()),
        }
    }
}

struct DisplayOutcome<'a>(&'a Outcome);

impl fmt::Display for DisplayOutcome<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Outcome::Done => write!(f, "OK"),
            Outcome::Nothing => write!(f, "nothing"),
            Outcome::Integer(number) => write!(f, "{number}"),
            Outcome::Value(value) => write!(f, "{}", DisplayBytes(value)),
            other => write!(f, "{other:?}"),
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Get => write!(f, "GET"),
            Action::Exists => write!(f, "EXISTS"),
            Action::Length => write!(f, "STRLEN"),
            Action::Set { value, condition } => {
                write!(f, "SET {}", DisplayBytes(value))?;
                match condition {
                    Condition::Always => Ok(()),
                    Condition::IfAbsent => write!(f, " NX"),
                    Condition::IfPresent => write!(f, " XX"),
                    Condition::IfEqual(old) => write!(f, " IFEQ {}", DisplayBytes(old)),
                    Condition::IfVersion(version) => write!(f, " IFVER {version}"),
                }
            }
            Action::Delete => write!(f, "DEL"),
            Action::DeleteIfEqual { old } => write!(f, "DELEX IFEQ {}", DisplayBytes(old)),
            Action::Append { value } => write!(f, "APPEND {}", DisplayBytes(value)),
            Action::CompareAndSet { old, new } => {
                write!(f, "CAS {} {}", DisplayBytes(old), DisplayBytes(new))
            }
            Action::Increment { delta } => write!(f, "INCRBY {delta}"),
        }
    }
}
