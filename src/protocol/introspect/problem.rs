//! A lasting condition of a server that an operator should know of, and its lines in STATUS.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Longer text is cut, so that a list of problems stays small.
const TEXT_CHARS_MAX: usize = 1000;

/// The kinds for damage to the metadata, the journal and the snapshot.
pub(crate) const DAMAGE_KINDS: [&str; 3] =
    ["damaged-metadata", "damaged-journal", "damaged-snapshot"];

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
        let what = one_line(what.as_ref());
        let advice = one_line(advice.as_ref());
        Problem { kind: kind.to_owned(), severity: Severity::Warning, peer: None, what, advice }
    }

    pub fn notice(kind: &'static str, what: impl AsRef<str>, advice: impl AsRef<str>) -> Problem {
        Problem { severity: Severity::Notice, ..Problem::warning(kind, what, advice) }
    }

    pub fn error(kind: &'static str, what: impl AsRef<str>, advice: impl AsRef<str>) -> Problem {
        Problem { severity: Severity::Error, ..Problem::warning(kind, what, advice) }
    }

    pub fn about(self, peer: u32) -> Problem {
        Problem { peer: Some(peer), ..self }
    }

    /// Whether the server's own files are damaged, so that it may be unable to start again.
    pub fn is_damage(&self) -> bool {
        DAMAGE_KINDS.contains(&self.kind.as_str())
    }

    /// The lines in STATUS: `problem: SEVERITY KIND [PEER]: WHAT`, and `advice: ADVICE`.
    pub fn to_lines(&self) -> [String; 2] {
        let Problem { kind, severity, peer, what, advice } = self;
        let peer = peer.map(|id| format!(" {id}")).unwrap_or_default();
        [format!("problem: {} {kind}{peer}: {what}", severity.name()), format!("advice: {advice}")]
    }

    /// The problems in a reply to STATUS. A severity from a later version counts as a warning.
    pub fn parse_lines(lines: &[String]) -> Vec<Problem> {
        let parse = |pair: &[String]| {
            let (head, what) = pair[0].strip_prefix("problem: ")?.split_once(": ")?;
            let mut words = head.split(' ');
            Some(Problem {
                severity: match words.next()? {
                    "notice" => Severity::Notice,
                    "error" => Severity::Error,
                    _ => Severity::Warning,
                },
                kind: one_line(words.next()?),
                peer: words.next().and_then(|id| id.parse().ok()),
                what: one_line(what),
                advice: one_line(pair[1].strip_prefix("advice: ")?),
            })
        };
        lines.windows(2).filter_map(parse).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_round_trip_whatever_their_text() {
        let problems = [
            Problem::error("a-b", "x: y\r\nproblem: error c: \x1b[2J", "advice: z"),
            Problem::warning("c", "é".repeat(5000), "").about(1002),
            Problem::notice("d", "", ""),
        ];
        let lines: Vec<String> = problems.iter().flat_map(Problem::to_lines).collect();
        assert!(!lines.concat().contains(char::is_control) && lines.concat().len() < 2200);
        assert_eq!(Problem::parse_lines(&lines), problems);
    }
}
