//! Grades an exercise: builds the copy, runs the paper's tests, and then the simulator.
//!
//! Both check behavior, and never compare the code or a trace with the original's, so any correct
//! solution passes. The student's code runs only in child processes with limits.
//!
//! | file | job |
//! |---|---|
//! | `cargo.rs` | builds a program of the copy |
//! | `process.rs` | runs programs in parallel, with limits on time and memory |
//! | `paper.rs`, `simulator.rs` | the two stages |
//! | `report.rs` | explains a failure by its property and its rules |
//! | `properties.rs` | what each property means |

mod cargo;
mod paper;
mod process;
mod properties;
mod report;
mod simulator;

use std::fs;
use std::io::Write;
use std::path::Path;

use self::report::Report;
use super::exercises::Function;
use super::{CourseError, DEBUG, Exercise, package, source};

/// What the grader runs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The paper's tests and the usual seeds.
    Usual,
    /// The paper's tests, and this many seeds from 0 on.
    Seeds(u64),
    /// One seed, with its trace.
    Seed(u64),
    /// One test, with what it prints.
    Test(String),
}

/// A student's copy of the project.
struct Submission<'a> {
    directory: &'a Path,
    /// The exercise hides a mutant, so the report must not say where to look.
    is_debug: bool,
    /// The functions to write. With a hidden mutant, those of all exercises.
    functions: Vec<Function>,
    /// The command line that grades this copy.
    command: &'a str,
}

/// Grades the exercise in `directory`, prints the report, and returns whether it has passed.
/// `command` is the command line that the report names for replays.
pub fn grade(
    directory: &Path,
    scope: &Scope,
    command: &str,
    output: &mut dyn Write,
) -> Result<bool, CourseError> {
    let name = fs::read_to_string(directory.join(package::EXERCISE_NAME)).unwrap_or_default();
    let Some(exercise) = Exercise::named(name.trim()) else {
        return Err(CourseError::Usage(format!(
            "{directory:?} is not an exercise. `raft-server lab exercise NAME DIR` writes one"
        )));
    };
    let directory =
        &directory.canonicalize().map_err(|it| CourseError::io("read", directory, &it))?;
    let is_debug = exercise.name == DEBUG;
    let exercises = if is_debug { Exercise::ALL } else { std::slice::from_ref(exercise) };
    let functions = exercises.iter().flat_map(Exercise::functions).collect();
    let submission = Submission { directory, is_debug, functions, command };

    let mut report = Report::new(&submission, output);
    report.line(&format!("Exercise {}", exercise.name));
    let has_passed = match scope {
        Scope::Test(name) => paper::run_one(&submission, name, &mut report)?,
        Scope::Seed(seed) => simulator::run_one(&submission, *seed, &mut report)?,
        Scope::Seeds(count) => run_stages(&submission, Some(*count), &mut report)?,
        Scope::Usual => run_stages(&submission, None, &mut report)?,
    };
    report.heading(if has_passed { "PASSED" } else { "FAILED" });
    report.finish().map(|()| has_passed)
}

fn run_stages(
    submission: &Submission,
    seed_count: Option<u64>,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let Some(program) = cargo::build(submission, cargo::PAPER, report)? else { return Ok(false) };
    let unwritten = submission.functions_with(&["todo", "!"]);
    if !unwritten.is_empty() {
        report.unwritten(&unwritten);
    }
    let tests = paper::run(&program)?;
    tests.summarize(report);

    let obstacle = if !unwritten.is_empty() {
        Some("it needs all functions")
    } else if tests.has_endless_test() {
        Some("a test does not end")
    } else {
        (seed_count == Some(0)).then_some("--seeds is 0")
    };
    if let Some(obstacle) = obstacle {
        tests.explain(submission, report);
        report.heading(&format!("Simulator: not run, because {obstacle}"));
        return Ok(unwritten.is_empty() && tests.have_passed());
    }
    // The name of a failed test would say where a hidden mutant is.
    if !submission.is_debug {
        tests.explain(submission, report);
    }
    let has_passed = simulator::run(submission, seed_count, report)?;
    if submission.is_debug && has_passed {
        tests.explain(submission, report);
    }
    Ok(has_passed && tests.have_passed())
}

impl Submission<'_> {
    /// Looks at the student's version of a function. `None` if the student has removed it.
    fn inspect<T>(&self, function: &Function, look: impl Fn(source::Body) -> T) -> Option<T> {
        let text = fs::read_to_string(self.directory.join(&function.file)).ok()?;
        source::body(&text, &function.name).map(look)
    }

    /// The functions whose code has these tokens in a row.
    fn functions_with(&self, tokens: &[&str]) -> Vec<&Function> {
        let has_tokens =
            |it: &&Function| self.inspect(it, |body| body.contains(tokens)) == Some(true);
        self.functions.iter().filter(has_tokens).collect()
    }

    /// The function that contains a location such as `src/raft/commit.rs:25:9`.
    fn function_at(&self, location: &str) -> Option<&Function> {
        self.functions.iter().find(|function| {
            let after_file = location.split_once(&format!("{}:", function.file));
            let line = after_file.and_then(|(_, rest)| rest.split(':').next()?.parse().ok());
            line.and_then(|line| self.inspect(function, |it| it.lines.contains(&line)))
                == Some(true)
        })
    }
}

/// The grader's package lies two levels down, and the compiler names files from there.
fn from_root(text: &str) -> String {
    text.replace("../../src/", "src/").replace("../raft/", "tests/raft/")
}
