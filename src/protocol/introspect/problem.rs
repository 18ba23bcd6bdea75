//! A lasting condition of a server that an operator should know of, and its line in STATUS.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Longer text is cut, so that a list of problems stays small.
const TEXT_CHARS_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    /// Nothing has gone wrong, but a cluster in production should be set up otherwise.
    Notice,
    /// The server does its work, but slowly, or with less margin than it should have.
    Warning,
    /// Requests are refused, or data is at risk.
    Error,
}

impl Severity {
    #[expect(dead_code, reason = "the metrics will use it")]
    pub fn name(self) -> &'static str {
        match self {
            Severity::Notice => "notice",
            Severity::Warning => "warning",
            Severity::Error => "error",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Problem {
    /// A name such as `disk-full`. Alerts and scripts depend on it, so it never changes.
    pub kind: String,
    pub severity: Severity,
    /// The other server that the problem concerns, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<u32>,
    /// What is wrong, without a final period.
    pub what: String,
    /// What to do, likewise.
    pub advice: String,
}

impl Problem {
    pub fn warning(kind: &'static str, what: impl AsRef<str>, advice: impl AsRef<str>) -> Problem {
        let (what, advice) = (one_line(what.as_ref()), one_line(advice.as_ref()));
        Problem { kind: kind.to_owned(), severity: Severity::Warning, peer: None, what, advice }
    }

    pub fn notice(kind: &'static str, what: impl AsRef<str>, advice: impl AsRef<str>) -> Problem {
        Problem { severity: Severity::Notice, ..Problem::warning(kind, what, advice) }
    }

    pub fn error(kind: &'static str, what: impl AsRef<str>, advice: impl AsRef<str>) -> Problem {
        Problem { severity: Severity::Error, ..Problem::warning(kind, what, advice) }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}; {}", self.kind, self.what, self.advice)
    }
}

/// The text may quote a file name or what a peer has sent.
fn one_line(text: &str) -> String {
    text.chars().take(TEXT_CHARS_MAX).map(|it| if it.is_control() { ' ' } else { it }).collect()
}
