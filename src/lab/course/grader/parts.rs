//! A verdict for each part of an exercise that combines several.
//!
//! The parts call each other, so one mistake fails the tests of all parts. A part therefore fails
//! only if it contains a likely cause of a failure, and passes only when the whole exercise passes.
//! Otherwise it is undecided, and the report says how many of its tests pass.

use super::suite::Results;
use super::{Function, Report, Submission};

/// `suspects` are the most likely causes of the failures.
pub(super) fn report(
    submission: &Submission,
    tests: &Results,
    suspects: &[&Function],
    has_passed: bool,
    report: &mut Report,
) {
    if !submission.parts.is_empty() {
        report.heading("The parts");
    }
    let unwritten = submission.functions_with(&["todo", "!"]);
    let mut remaining = submission.functions.iter();
    for (name, count) in &submission.parts {
        let functions = Vec::from_iter(remaining.by_ref().take(*count));
        let missing = unwritten.iter().filter(|it| functions.contains(it)).count();
        let verdict = match suspects.iter().find(|it| functions.contains(it)) {
            _ if has_passed => "passed".to_owned(),
            _ if missing > 0 => format!("unfinished: {missing} of {count} functions to write"),
            Some(suspect) => format!("failed: look at {}", suspect.name),
            None => format!("undecided: {}", tests.score(submission, &functions)),
        };
        report.line(&format!("  {name:<13}{verdict}"));
    }
}
