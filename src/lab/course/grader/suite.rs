//! The tests of an exercise, each in a process of its own.

use std::cmp::Reverse;
use std::fs;
use std::path::{Path, PathBuf};

use super::cargo::{self, Target};
use super::limits::{
    GRADER_CLUSTER_TEST_SECONDS_MAX, GRADER_FAILURES_SHOWN_MAX, GRADER_TEST_SECONDS_MAX,
};
use super::process::{self, Outcome, Output, Program};
use super::{CourseError, Function, Report, Submission, properties};
use crate::config::user_command;

/// The message of `todo!()`.
const UNWRITTEN: &str = "not yet implemented";

/// A test program, and how to build it.
pub(super) struct Suite {
    title: &'static str,
    /// The programs to build. The last has the tests.
    targets: &'static [Target],
    /// The folder of its source.
    directory: &'static str,
    seconds_max: u64,
    is_parallel: bool,
}

pub(super) const PAPER: Suite = Suite {
    title: "The paper's tests",
    targets: &[Target {
        description: "the core and the paper's tests; slow the first time",
        arguments: &["--test", "raft"],
    }],
    directory: "tests/raft",
    seconds_max: GRADER_TEST_SECONDS_MAX,
    is_parallel: true,
};

/// Two of these tests could choose the same ports if they ran in parallel processes.
pub(super) const CLUSTER: Suite = Suite {
    title: "The tests of real clusters",
    targets: &[
        Target {
            description: "the small server; slow the first time",
            arguments: &["--profile", "mini", "--example", "mini"],
        },
        Target { description: "its tests", arguments: &["--profile", "mini", "--test", "mini"] },
    ],
    directory: "src/mini/tests/mini",
    seconds_max: GRADER_CLUSTER_TEST_SECONDS_MAX,
    is_parallel: false,
};

/// The results of the tests.
pub(super) struct Results<'a> {
    suite: &'a Suite,
    /// In the order in which they start.
    names: Vec<String>,
    passed: u64,
    /// The tests that have reached a `todo!()`, each with its location.
    waiting: Vec<(String, String)>,
    failed: Vec<(String, Outcome)>,
}

impl Suite {
    /// Runs all tests. `None` if they do not compile.
    pub(super) fn run(
        &self,
        submission: &Submission,
        report: &mut Report,
    ) -> Result<Option<Results<'_>>, CourseError> {
        let Some(program) = &self.build(submission, report)? else {
            return Ok(None);
        };
        let names = self.list(program)?;
        let run = |number: u64| {
            self.run_test(submission, program, &names[number as usize], Output::Hidden)
        };
        let (failures, passed) = process::run_all(names.len() as u64, self.is_parallel, &run)?;
        let mut results = Results { suite: self, names, passed, waiting: vec![], failed: vec![] };
        for (number, outcome) in failures {
            let name = results.names[number as usize].clone();
            match &outcome {
                Outcome::Failed(text) if text.contains(UNWRITTEN) => {
                    results.waiting.push((name, panic_of(text).0.to_owned()));
                }
                _ => results.failed.push((name, outcome)),
            }
        }
        Ok(Some(results))
    }

    /// Runs the test with this name, with or without its modules.
    pub(super) fn run_one(
        &self,
        submission: &Submission,
        wanted: &str,
        report: &mut Report,
    ) -> Result<bool, CourseError> {
        let Some(program) = &self.build(submission, report)? else {
            return Ok(false);
        };
        let is_wanted = |name: &String| name == wanted || name.ends_with(&format!("::{wanted}"));
        let Some(name) = self.list(program)?.into_iter().find(is_wanted) else {
            let directory = self.directory;
            return Err(CourseError::Usage(format!("{directory} has no test named {wanted:?}")));
        };
        let outcome = self.run_test(submission, program, &name, Output::Shown)?;
        if let Outcome::Failed(text) = &outcome {
            report.line(text.trim_end());
        }
        let has_passed = matches!(outcome, Outcome::Passed);
        if !has_passed {
            self.explain(submission, &name, &outcome, report);
        }
        Ok(has_passed)
    }

    fn build(
        &self,
        submission: &Submission,
        report: &mut Report,
    ) -> Result<Option<PathBuf>, CourseError> {
        let mut program = None;
        for target in self.targets {
            program = cargo::build(submission, target, report)?;
            if program.is_none() {
                break;
            }
        }
        Ok(program)
    }

    /// The names of the tests. Those of Figure 2 come first, because they are the simplest.
    fn list(&self, program: &Path) -> Result<Vec<String>, CourseError> {
        let output = user_command(program).arg("--list").output();
        let output = output.map_err(|error| CourseError::io("run", program, &error))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let names = text.lines().filter_map(|line| line.strip_suffix(": test"));
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort_by_key(|name| name.matches("::").count() > 1);
        if names.is_empty() {
            return Err(CourseError::Failed(format!("{} has no tests", self.directory)));
        }
        Ok(names)
    }

    fn run_test(
        &self,
        submission: &Submission,
        path: &Path,
        name: &str,
        output: Output,
    ) -> Result<Outcome, CourseError> {
        let program = Program { path, submission, seconds_max: self.seconds_max, output };
        program.run(&["--exact", name, "--include-ignored", "--nocapture"])
    }

    fn explain(&self, submission: &Submission, name: &str, outcome: &Outcome, report: &mut Report) {
        let claim = self.claim(submission, name);
        report.line("");
        match outcome {
            Outcome::Passed => {}
            Outcome::Endless(why, _) => report.endless(why),
            Outcome::Failed(text) => {
                let (location, message) = panic_of(text);
                let functions = suspects(submission, &claim, text);
                if let Some(function) = functions.first() {
                    report.property(&function.properties[0]);
                }
                report.suspects(&functions);
                report.message(message, location);
            }
        }
        report.field("test", name);
        if !claim.is_empty() {
            report.paragraph("checks", &claim);
        }
        report.field("replay", &replay_command(submission, name));
    }

    /// The documentation of a test, which says what it checks and starts with its rule's tag.
    fn claim(&self, submission: &Submission, name: &str) -> String {
        let (modules, function) = name.rsplit_once("::").unwrap_or(("main", name));
        let module = submission.directory.join(self.directory).join(modules.replace("::", "/"));
        let source = fs::read_to_string(module.with_extension("rs"))
            .or_else(|_| fs::read_to_string(module.join("mod.rs")))
            .unwrap_or_default();
        let (before, _) = source.split_once(&format!("\nfn {function}(")).unwrap_or_default();
        let above = before.lines().rev().skip_while(|line| line.starts_with("#["));
        let mut lines: Vec<&str> = above.map_while(|it| it.strip_prefix("///")).collect();
        lines.reverse();
        lines.concat().trim().to_owned()
    }
}

impl Results<'_> {
    pub(super) fn have_passed(&self) -> bool {
        self.passed == self.names.len() as u64
    }

    pub(super) fn has_endless_test(&self) -> bool {
        self.failed.iter().any(|(_, outcome)| matches!(outcome, Outcome::Endless(..)))
    }

    pub(super) fn summarize(&self, report: &mut Report) {
        let waiting = self.waiting.len();
        let failed = self.failed.len();
        let total = self.names.len();
        let not_run = total - self.passed as usize - waiting - failed;
        let mut line = format!("{}: {} of {total} pass", self.suite.title, self.passed);
        for (count, what) in
            [(failed, "failed"), (waiting, "stopped at a todo!()"), (not_run, "not run")]
        {
            if count > 0 {
                line += &format!(", {count} {what}");
            }
        }
        report.heading(&line);
    }

    /// How many tests of these functions' rules pass, and what the others wait for.
    pub(super) fn score(&self, submission: &Submission, functions: &[&Function]) -> String {
        let is_relevant = |name: &&String| {
            let tagged = tagged_functions(submission, &self.suite.claim(submission, name));
            tagged.first().is_some_and(|it| functions.contains(it))
        };
        let failed = self.failed.iter().map(|(name, _)| name);
        let others = Vec::from_iter(failed.chain(self.waiting.iter().map(|(name, _)| name)));
        let passed = self.names.iter().filter(|it| !others.contains(it)).take(self.passed as usize);
        let total = self.names.iter().filter(is_relevant).count();
        let score = format!("{} of its {total} tests pass", passed.filter(is_relevant).count());
        let mut waiting = self.waiting.iter().filter(|(name, _)| is_relevant(&name));
        match waiting.find_map(|(_, location)| submission.function_at(location)) {
            Some(function) => format!("{score}, and the next needs {}", function.name),
            None => score,
        }
    }

    /// The most likely cause of each failure.
    pub(super) fn suspects<'a>(&self, submission: &'a Submission) -> Vec<&'a Function> {
        let suspect = |(name, outcome): &(String, Outcome)| {
            let Outcome::Failed(text) = outcome else { return None };
            suspects(submission, &self.suite.claim(submission, name), text).first().copied()
        };
        self.failed.iter().filter_map(suspect).collect()
    }

    /// The commands that run the first failed tests.
    pub(super) fn list_failures(&self, submission: &Submission, report: &mut Report) {
        for (name, _) in self.failed.iter().take(GRADER_FAILURES_SHOWN_MAX) {
            report.field("replay", &replay_command(submission, name));
        }
    }

    /// Explains the first failures: an endless test, and then those of the exercise's rules.
    pub(super) fn explain(&self, submission: &Submission, report: &mut Report) {
        let mut failed: Vec<_> = self.failed.iter().collect();
        failed.sort_by_cached_key(|(name, outcome)| {
            let claim = self.suite.claim(submission, name);
            let is_untagged = tagged_functions(submission, &claim).is_empty();
            (!matches!(outcome, Outcome::Endless(..)), is_untagged)
        });
        failed.dedup_by(|(_, later), (_, earlier)| match (later, earlier) {
            (Outcome::Failed(later), Outcome::Failed(earlier)) => {
                panic_of(later) == panic_of(earlier)
            }
            _ => false,
        });
        let shown = if self.has_endless_test() { 1 } else { GRADER_FAILURES_SHOWN_MAX };
        for (name, outcome) in failed.into_iter().take(shown) {
            self.suite.explain(submission, name, outcome, report);
        }
        if let Some((name, _)) = self.waiting.first().filter(|_| self.failed.is_empty()) {
            report.field("replay", &replay_command(submission, name));
        }
    }
}

fn replay_command(submission: &Submission, name: &str) -> String {
    format!("{} --test {}", submission.command, name.rsplit("::").next().unwrap_or(name))
}

/// The location and the message of the last panic in a program's standard error.
fn panic_of(stderr: &str) -> (&str, &str) {
    let panic = stderr.rsplit_once(" panicked at ").and_then(|(_, rest)| rest.split_once(":\n"));
    // Only a test with `#[should_panic]` fails without any output.
    let other =
        if stderr.trim().is_empty() { "no panic, but the test expects one" } else { stderr };
    let (location, rest) = panic.unwrap_or(("", other));
    (location, rest.split("\nnote: run with").next().unwrap_or(rest))
}

/// The functions that may have failed the test of `claim`, the most likely first.
fn suspects<'a>(submission: &'a Submission, claim: &str, stderr: &str) -> Vec<&'a Function> {
    let (location, message) = panic_of(stderr);
    let mut functions = tagged_functions(submission, claim);
    // An assertion that names a property is part of the given code. It detects a mistake that was
    // made earlier, so its location says little about the cause.
    let is_given = properties::violated(properties::ASSERTION, message) != properties::ASSERTION;
    match submission.function_at(location) {
        Some(function) if !is_given || functions.is_empty() => {
            functions.retain(|other| *other != function);
            functions.insert(0, function);
        }
        _ => {}
    }
    functions
}

/// The exercise's functions that implement the rule whose tag starts `claim`. Those that share the
/// most sections with it come first.
fn tagged_functions<'a>(submission: &'a Submission, claim: &str) -> Vec<&'a Function> {
    let tag = claim.split(' ').next().filter(|word| word.starts_with('['));
    let has_tag = |function: &&Function| tag.is_some_and(|tag| function.citation.contains(tag));
    let mut tagged: Vec<_> = submission.functions.iter().filter(has_tag).collect();
    tagged.sort_by_key(|it| Reverse(it.references().filter(|part| claim.contains(part)).count()));
    tagged
}
