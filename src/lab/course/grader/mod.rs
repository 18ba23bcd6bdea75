//! Grades an exercise: builds the copy, and runs the simulator and the paper's tests.
//!
//! Both check behavior, and never compare the code or a trace with the original's, so any correct
//! solution passes. The student's code runs only in child processes with limits.
//!
//! Each copy contains this module as `cargo grade`, so it uses only the standard library and the
//! tokenizer.
//!
//! | file | job |
//! |---|---|
//! | `function.rs` | the functions to write, and where they are |
//! | `cargo.rs` | builds a program of the copy |
//! | `process.rs` | runs programs in parallel, with limits on time and memory |
//! | `simulator.rs`, `suite.rs` | the two stages |
//! | `report.rs` | explains a failure by its property and its rules |
//! | `parts.rs` | a verdict for each part of `consensus` |
//! | `properties.rs` | what each property means |
//! | `limits.rs` | the limits on time, memory and output |

mod cargo;
mod function;
pub(crate) mod limits;
mod parts;
mod process;
mod properties;
mod report;
pub(crate) mod simulator;
mod suite;

use std::io::{self, Write};
use std::path::Path;
use std::{fmt, fs};

pub(crate) use self::cargo::TARGET_DIRECTORY;
pub(crate) use self::function::{Body, Function};
use self::limits::GRADER_SEEDS;
pub(crate) use self::report::Report;
pub(crate) use self::simulator::RECORDING_ELEMENT;
use self::simulator::Seeds;
use self::suite::Suite;
use super::tokens;

/// The name of the exercise that hides a mutant.
pub const DEBUG: &str = "debug";

/// The name of the exercise that extends the small server.
pub(crate) const FORWARDING: &str = "forwarding";

/// A copy's exercise: a line with its name and its parts, and then a line for each function. A
/// checkout has no such file.
pub(crate) const DESCRIPTION: &str = "tests/course/exercise.txt";

/// A copy's replay page, without a recording.
pub(crate) const PLAYER: &str = "tests/course/player.html";

/// Why an exercise was not written or not graded.
#[derive(Debug)]
pub enum CourseError {
    /// The request is wrong, and nothing was changed.
    Usage(String),
    /// A file or a program could not be used.
    Failed(String),
}

impl CourseError {
    pub(crate) fn io(doing: &str, path: &Path, error: &io::Error) -> CourseError {
        CourseError::Failed(format!("cannot {doing} {path:?}: {error}"))
    }
}

impl fmt::Display for CourseError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (CourseError::Usage(message) | CourseError::Failed(message)) = self;
        out.write_str(message)
    }
}

impl std::error::Error for CourseError {}

/// What the grader runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The paper's tests and the usual seeds.
    Usual,
    /// The paper's tests, and this many seeds from 1 on.
    Seeds(u64),
    /// One seed, with its trace.
    Seed(u64),
    /// One test, with what it prints.
    Test(String),
}

/// A student's copy.
pub(crate) struct Submission<'a> {
    directory: &'a Path,
    /// The exercise hides a mutant, so the report must not say where to look.
    is_debug: bool,
    /// The functions to write. With a hidden mutant, those of all exercises.
    functions: Vec<Function>,
    /// The name of each part, and how many of the functions it has, in their order.
    parts: Vec<(&'a str, usize)>,
    /// The command line that grades this copy.
    command: &'a str,
    source_hash: u64,
}

/// Grades the exercise in `directory`, prints the report, and returns whether it has passed.
/// `command` is the command line that the report names for replays.
pub fn grade(
    directory: &Path,
    scope: &Scope,
    command: &str,
    output: &mut dyn Write,
) -> Result<bool, CourseError> {
    let description = fs::read_to_string(directory.join(DESCRIPTION)).unwrap_or_default();
    let mut lines = description.lines();
    let (Some(name), Some(functions)) = (lines.next(), lines.map(Function::from_line).collect())
    else {
        return Err(CourseError::Usage(format!(
            "{directory:?} is not an exercise. `raft-server lab exercise NAME DIR` writes one"
        )));
    };
    let directory =
        &directory.canonicalize().map_err(|it| CourseError::io("read", directory, &it))?;
    let (name, parts) = name.split_once('\t').unwrap_or((name, ""));
    let parts = parts.split('\t').filter_map(|part| part.split_once(' '));
    let parts = parts.filter_map(|(name, count)| Some((name, count.parse().ok()?))).collect();
    let copy = Submission::new(directory, command)?;
    let submission = &Submission { is_debug: name == DEBUG, functions, parts, ..copy };
    let suite = if name == FORWARDING { &suite::CLUSTER } else { &suite::PAPER };

    let mut report = Report::new(submission, output);
    report.line(&format!("Exercise {}", name.escape_debug()));
    let has_passed = match scope {
        Scope::Test(name) => suite.run_one(submission, name, &mut report)?,
        Scope::Usual if name == FORWARDING => run_tests(submission, suite, &mut report)?,
        _ if name == FORWARDING => {
            return Err(CourseError::Usage(
                "this exercise has no simulator, and so no seeds".into(),
            ));
        }
        Scope::Seed(seed) => {
            simulator::run(submission, Seeds::Traced(*seed), &mut report)?.is_none()
        }
        Scope::Seeds(count) => run_stages(submission, suite, *count, &mut report)?,
        Scope::Usual => run_stages(submission, suite, GRADER_SEEDS, &mut report)?,
    };
    report.heading(if has_passed { "PASSED" } else { "FAILED" });
    report.finish().map(|()| has_passed)
}

fn run_tests(
    submission: &Submission,
    suite: &Suite,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let Some(tests) = suite.run(submission, report)? else { return Ok(false) };
    tests.summarize(report);
    tests.explain(submission, report);
    Ok(tests.have_passed())
}

/// The tests run first, because they find an endless loop sooner. The simulator reports first,
/// because its run shows why the broken rule matters.
fn run_stages(
    submission: &Submission,
    suite: &Suite,
    seed_count: u64,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let Some(tests) = suite.run(submission, report)? else { return Ok(false) };
    let unwritten = submission.functions_with(&["todo", "!"]);
    let obstacle = if !unwritten.is_empty() {
        report.unwritten(&unwritten);
        Some("it needs all functions")
    } else if tests.has_endless_test() {
        Some("a test does not end")
    } else {
        (seed_count == 0).then_some("--seeds is 0")
    };
    let failure = match obstacle {
        Some(_) => None,
        None => simulator::run(submission, Seeds::First(seed_count), report)?,
    };
    tests.summarize(report);
    // After a failed simulation, a second and weaker guess at the cause would only confuse. And the
    // name of a failed test would say where a hidden mutant is.
    if failure.is_none() {
        tests.explain(submission, report);
    } else if !submission.is_debug {
        tests.list_failures(submission, report);
    }
    if let Some(obstacle) = obstacle {
        report.heading(&format!("Simulator: not run, because {obstacle}"));
    }
    let has_passed = failure.is_none() && unwritten.is_empty() && tests.have_passed();
    let suspect = failure.and_then(|it| it.suspect);
    let suspects = suspect.map_or_else(|| tests.suspects(submission), |it| vec![it]);
    parts::report(submission, &tests, &suspects, has_passed, report);
    Ok(has_passed)
}

impl<'a> Submission<'a> {
    /// A copy without functions to write.
    pub(crate) fn new(directory: &'a Path, command: &'a str) -> Result<Self, CourseError> {
        let functions = vec![];
        let parts = vec![];
        let source_hash = cargo::source_hash(directory)?;
        Ok(Submission { directory, is_debug: false, functions, parts, command, source_hash })
    }

    /// Looks at the student's version of a function. `None` if the student has removed it.
    fn inspect<T>(&self, function: &Function, look: impl Fn(Body) -> T) -> Option<T> {
        let text = fs::read_to_string(self.directory.join(&function.file)).ok()?;
        Body::find(&text, &function.name).map(look)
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

/// Makes the paths in `text` start at the root of the copy. The compiler prints the paths of the
/// core's files and tests as detours through `src/mini/`.
fn from_root(text: &str) -> String {
    text.replace("src/mini/../../", "").replace("src/mini/../", "src/")
}
