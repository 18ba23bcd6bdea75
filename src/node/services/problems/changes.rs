//! Decides what the log says: one line when a problem appears, and one when it ends.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use log::Level;

use super::{Problem, Severity};

/// A problem that returns within this time is flapping. Its next end is logged only once it has
/// stayed away for this long.
const FLAP_WINDOW: Duration = Duration::from_secs(60);

/// The problems that the log has reported, by kind and peer. Their text may change meanwhile.
#[derive(Default)]
pub struct Changes(BTreeMap<(String, Option<u32>), Reported>);

struct Reported {
    /// The highest severity logged, or `None` once the end has been logged.
    severity: Option<Severity>,
    seen_at: Instant,
    is_flapping: bool,
}

impl Changes {
    /// What to log, given the problems at `now`.
    pub fn lines(&mut self, problems: &[Problem], now: Instant) -> Vec<(Level, String)> {
        let mut lines = Vec::new();
        for problem in problems {
            let known = self.0.entry((problem.kind.clone(), problem.peer));
            let known = known.and_modify(|it| it.is_flapping |= it.severity.is_none());
            let known =
                known.or_insert(Reported { severity: None, seen_at: now, is_flapping: false });
            known.seen_at = now;
            if known.severity < Some(problem.severity) {
                known.severity = Some(problem.severity);
                let level = match problem.severity {
                    Severity::Notice => Level::Info,
                    Severity::Warning => Level::Warn,
                    Severity::Error => Level::Error,
                };
                lines.push((level, format!("problem {problem}")));
            }
        }
        self.0.retain(|(kind, peer), known| {
            let is_long_gone = now >= known.seen_at + FLAP_WINDOW;
            let has_ended = is_long_gone || known.seen_at < now && !known.is_flapping;
            if has_ended && known.severity.take().is_some() {
                let peer = peer.map(|id| format!(" peer={id}")).unwrap_or_default();
                lines.push((Level::Info, format!("problem {kind} has ended{peer}")));
            }
            !is_long_gone
        });
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second and the level of each line, if `at` gives the problem at each second.
    fn logged(seconds: u64, at: impl Fn(u64) -> Option<Problem>) -> Vec<(u64, Level)> {
        let mut changes = Changes::default();
        let start = Instant::now();
        let lines_at = |second| {
            let lines = changes.lines(at(second).as_slice(), start + Duration::from_secs(second));
            lines.into_iter().map(move |(level, _)| (second, level))
        };
        (0..seconds).flat_map(lines_at).collect()
    }

    #[test]
    fn a_problem_is_logged_when_it_appears_gets_worse_and_ends() {
        let lines = logged(200, |second| match second {
            1..5 | 7..9 | 100 => Some(Problem::warning("kind", second.to_string(), "")),
            5..7 => Some(Problem::error("kind", "", "")),
            _ => None,
        });
        let first = [(1, Level::Warn), (5, Level::Error), (9, Level::Info)];
        assert_eq!(lines, [&first[..], &[(100, Level::Warn), (101, Level::Info)]].concat());
    }

    #[test]
    fn a_problem_that_flaps_does_not_flood_the_log() {
        let flaps = |second| second % 2 == 0 && second <= 500;
        let lines = logged(600, |it| flaps(it).then(|| Problem::warning("kind", "", "")));
        assert_eq!(
            lines,
            [(0, Level::Warn), (1, Level::Info), (2, Level::Warn), (560, Level::Info)]
        );
    }
}
