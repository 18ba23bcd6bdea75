//! The first stage: the tests of `tests/raft/paper`, each in a process of its own.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::process::{self, Outcome, Program};
use super::{Report, Submission, cargo};
use crate::lab::course::CourseError;
use crate::lab::course::exercises::Function;
use crate::limits::{GRADER_FAILURES_SHOWN_MAX, GRADER_TEST_SECONDS_MAX};

/// The message of `todo!()`.
const UNWRITTEN: &str = "not yet implemented";

/// The results of the tests.
pub(super) struct Results {
    total: usize,
    passed: u64,
    /// The tests that have reached a `todo!()`.
    waiting: Vec<String>,
    failed: Vec<(String, Outcome)>,
}

pub(super) fn run(program: &Path) -> Result<Results, CourseError> {
    let names = list(program)?;
    let run = |number: u64| run_test(program, &names[number as usize], false);
    let is_endless = |outcome: &Outcome| matches!(outcome, Outcome::Endless(_));
    let (failures, passed) = process::run_all(&mut (0..names.len() as u64), &run, is_endless)?;
    let mut results = Results { total: names.len(), passed, waiting: vec![], failed: vec![] };
    for (number, outcome) in failures {
        let name = names[number as usize].clone();
        match &outcome {
            Outcome::Failed(text) if text.contains(UNWRITTEN) => results.waiting.push(name),
            _ => results.failed.push((name, outcome)),
        }
    }
    Ok(results)
}

/// Runs the test with this name, with or without its modules.
pub(super) fn run_one(
    submission: &Submission,
    wanted: &str,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let Some(program) = cargo::build(submission, cargo::PAPER, report)? else { return Ok(false) };
    let is_wanted = |name: &String| name == wanted || name.ends_with(&format!("::{wanted}"));
    let Some(name) = list(&program)?.into_iter().find(is_wanted) else {
        return Err(CourseError::Usage(format!("tests/raft/paper has no test named {wanted:?}")));
    };
    let outcome = run_test(&program, &name, true)?;
    if let Outcome::Failed(text) = &outcome {
        report.line(text.trim_end());
    }
    let has_passed = matches!(outcome, Outcome::Passed);
    if !has_passed {
        explain(submission, &name, &outcome, report);
    }
    Ok(has_passed)
}

/// The names of the tests. Those of Figure 2 come first, because they are the simplest.
fn list(program: &Path) -> Result<Vec<String>, CourseError> {
    let output = Command::new(program).args(["--list", "paper::"]).output();
    let output = output.map_err(|error| CourseError::io("run", program, &error))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let names = text.lines().filter_map(|line| line.strip_suffix(": test"));
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    names.sort_by_key(|name| name.matches("::").count() > 1);
    if names.is_empty() {
        return Err(CourseError::Failed("tests/raft/paper has no tests".to_owned()));
    }
    Ok(names)
}

fn run_test(path: &Path, name: &str, is_shown: bool) -> Result<Outcome, CourseError> {
    let program = Program { path, seconds_max: GRADER_TEST_SECONDS_MAX, is_shown };
    program.run(&["--exact", name, "--include-ignored", "--nocapture"])
}

impl Results {
    pub(super) fn have_passed(&self) -> bool {
        self.passed == self.total as u64
    }

    pub(super) fn has_endless_test(&self) -> bool {
        self.failed.iter().any(|(_, outcome)| matches!(outcome, Outcome::Endless(_)))
    }

    pub(super) fn summarize(&self, report: &mut Report) {
        let (waiting, failed) = (self.waiting.len(), self.failed.len());
        let not_run = self.total - self.passed as usize - waiting - failed;
        let mut line = format!("The paper's tests: {} of {} pass", self.passed, self.total);
        for (count, what) in
            [(failed, "failed"), (waiting, "stopped at a todo!()"), (not_run, "not run")]
        {
            if count > 0 {
                line += &format!(", {count} {what}");
            }
        }
        report.heading(&line);
    }

    /// Explains the first failures: an endless test, and then those of the exercise's rules.
    pub(super) fn explain(&self, submission: &Submission, report: &mut Report) {
        let mut failed: Vec<_> = self.failed.iter().collect();
        failed.sort_by_cached_key(|(name, outcome)| {
            let is_untagged = tagged_functions(submission, &claim(submission, name)).is_empty();
            (!matches!(outcome, Outcome::Endless(_)), is_untagged)
        });
        failed.dedup_by(|(_, later), (_, earlier)| match (later, earlier) {
            (Outcome::Failed(later), Outcome::Failed(earlier)) => {
                panic_of(later) == panic_of(earlier)
            }
            _ => false,
        });
        let shown = if self.has_endless_test() { 1 } else { GRADER_FAILURES_SHOWN_MAX };
        for (name, outcome) in failed.into_iter().take(shown) {
            explain(submission, name, outcome, report);
        }
        if let Some(name) = self.waiting.first().filter(|_| self.failed.is_empty()) {
            report.field("replay", &replay_command(submission, name));
        }
    }
}

fn explain(submission: &Submission, name: &str, outcome: &Outcome, report: &mut Report) {
    let claim = claim(submission, name);
    report.line("");
    report.field("test", name);
    if !claim.is_empty() {
        report.paragraph("checks", &claim);
    }
    match outcome {
        Outcome::Passed => {}
        Outcome::Endless(why) => report.endless(why),
        Outcome::Failed(text) => {
            let (location, message) = panic_of(text);
            report.message(message, location);
            let functions = match submission.function_at(location) {
                Some(function) => vec![function],
                None => tagged_functions(submission, &claim),
            };
            if let Some(function) = functions.first() {
                report.property(&function.properties[0]);
            }
            report.rules(&functions);
        }
    }
    report.field("replay", &replay_command(submission, name));
}

fn replay_command(submission: &Submission, name: &str) -> String {
    format!("{} --test {}", submission.command, name.rsplit("::").next().unwrap_or(name))
}

/// The location and the message of the last panic in a program's standard error.
fn panic_of(stderr: &str) -> (&str, &str) {
    let panic = stderr.rsplit_once(" panicked at ").and_then(|(_, rest)| rest.split_once(":\n"));
    // Only a test with `#[should_panic]` fails without a word.
    let other =
        if stderr.trim().is_empty() { "no panic, but the test expects one" } else { stderr };
    let (location, rest) = panic.unwrap_or(("", other));
    (location, rest.split("\nnote: run with").next().unwrap_or(rest))
}

/// The documentation of a test, which says what it checks and starts with its rule's tag.
fn claim(submission: &Submission, name: &str) -> String {
    let (modules, function) = name.rsplit_once("::").unwrap_or_default();
    let module = submission.directory.join("tests/raft").join(modules.replace("::", "/"));
    let source = fs::read_to_string(module.with_extension("rs"))
        .or_else(|_| fs::read_to_string(module.join("mod.rs")))
        .unwrap_or_default();
    let (before, _) = source.split_once(&format!("\nfn {function}(")).unwrap_or_default();
    let above = before.lines().rev().skip_while(|line| line.starts_with("#["));
    let mut lines: Vec<&str> = above.map_while(|it| it.strip_prefix("///")).collect();
    lines.reverse();
    lines.concat().trim().to_owned()
}

/// The exercise's functions that implement the rule whose tag starts `claim`. Of several, those
/// that share the most sections with it.
fn tagged_functions<'a>(submission: &'a Submission, claim: &str) -> Vec<&'a Function> {
    let tag = claim.split(' ').next().filter(|word| word.starts_with('['));
    let has_tag = |function: &&Function| tag.is_some_and(|tag| function.citation.contains(tag));
    let shared = |it: &Function| it.references().filter(|part| claim.contains(part)).count();
    let tagged = submission.functions.iter().filter(has_tag);
    let most = tagged.clone().map(shared).max();
    tagged.filter(|function| Some(shared(function)) == most).collect()
}
