//! `raft-server lab exercise` and `lab grade`: the exercises of the course.

use std::path::PathBuf;

use crate::lab::Rule;
use crate::lab::course::scratch::{self, Language};
use crate::lab::course::{self, CourseError, DEBUG, Exercise, Scope};
use clap::Args;

use super::exit::{FAILED, Failure, OK};
use super::output::{self, Stdout};
use super::scratch::ScratchArguments;
use crate::config::shell_word;

/// A random seed stays below this, so that it is easy to write down.
const RANDOM_SEEDS: u64 = 1_000_000;

/// The arguments of `lab exercise`.
#[derive(Args)]
pub struct ExerciseArguments {
    /// The exercise, such as election or commit [default: list them]
    name: Option<String>,
    /// Where to write the copy: a new or empty directory
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Also name the calls that each function makes, in EXERCISE.md
    #[arg(long, requires = "name")]
    hints: bool,
    /// For debug: decides which mutant is hidden, so that a class gets the same [default: random]
    #[arg(long)]
    seed: Option<u64>,
    /// For debug: hide this mutant of the Raft core
    #[arg(long, value_name = "NAME", conflicts_with = "seed")]
    mutant: Option<String>,
    /// For debug: print the mutant that --seed hides, and write nothing
    #[arg(long, requires = "seed", conflicts_with_all = ["directory", "mutant"])]
    answer: bool,
    /// For scratch: the language of the skeleton [default: python]
    #[arg(long)]
    language: Option<Language>,
}

/// The arguments of `lab grade`.
#[derive(Args)]
#[command(after_help = "Exit codes: 0 passed, 1 failed, 2 usage error.")]
pub struct GradeArguments {
    /// The directory that `lab exercise` has written
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// Run only this test of the paper, and show what it prints
    #[arg(long, value_name = "NAME", group = "scope")]
    test: Option<String>,
    /// Simulate only this seed, and print every event
    #[arg(long, group = "scope")]
    seed: Option<u64>,
    /// Simulate this many seeds from 1 on, instead of the usual ones
    #[arg(long, group = "scope")]
    seeds: Option<u64>,
    #[command(flatten)]
    scratch: ScratchArguments,
}

/// Writes an exercise, or lists them.
pub fn exercise(arguments: &ExerciseArguments) -> Result<i32, Failure> {
    let name = arguments.name.as_deref();
    if name != Some(DEBUG) && (arguments.seed.is_some() || arguments.mutant.is_some()) {
        return Err(Failure::usage("--seed and --mutant are only for `lab exercise debug`"));
    }
    if name == Some(scratch::NAME) {
        if arguments.hints {
            return Err(Failure::usage("the exercise scratch has no hints"));
        }
        return super::scratch::exercise(arguments.language, arguments.directory.as_deref());
    } else if arguments.language.is_some() {
        return Err(Failure::usage("--language is only for `lab exercise scratch`"));
    }
    let listed = Exercise::ALL.iter().map(|it| (it.name, it.summary()));
    let listed = listed.chain([(scratch::NAME, scratch::SUMMARY.to_owned())]);
    let Some(name) = name else {
        let rows = listed.map(|(name, summary)| format!("{name:<13}{summary}"));
        return super::print(&Vec::from_iter(rows));
    };
    let Some(exercise) = Exercise::named(name) else {
        let names = Vec::from_iter(listed.map(|(name, _)| name)).join(", ");
        return Err(Failure::usage(format!("no exercise is named {name:?}. There are: {names}")));
    };
    let seed = arguments.seed.unwrap_or_else(|| fastrand::u64(..RANDOM_SEEDS));
    if arguments.answer {
        return print_answer(course::hidden_mutant(seed));
    }
    let Some(directory) = arguments.directory.as_deref() else {
        return Err(Failure::usage(format!("a directory is needed: lab exercise {name} DIR")));
    };
    let mutant = match &arguments.mutant {
        Some(name) => Some(core_mutant(name)?),
        None => (name == DEBUG).then(|| course::hidden_mutant(seed)),
    };
    let here = std::env::current_dir()
        .map_err(|error| Failure::new(FAILED, format!("no current directory: {error}")))?;
    course::write(exercise, mutant, arguments.hints, &here, directory)?;

    let directory = shell_word(directory);
    output::confirm(&format!("Wrote the exercise {name}. Read EXERCISE.md in {directory}"));
    output::confirm(&format!("To grade it: cd {directory} && cargo grade"));
    if name == DEBUG && arguments.mutant.is_none() {
        output::confirm(&format!(
            "The answer: raft-server lab exercise debug --seed {seed} --answer"
        ));
    }
    Ok(OK)
}

/// Grades an exercise.
pub fn grade(arguments: &GradeArguments) -> Result<i32, Failure> {
    let scope = None
        .or(arguments.test.clone().map(Scope::Test))
        .or(arguments.seed.map(Scope::Seed))
        .or(arguments.seeds.map(Scope::Seeds))
        .unwrap_or(Scope::Usual);
    let command = format!("raft-server lab grade {}", shell_word(&arguments.directory));
    if arguments.scratch.apply_to(&arguments.directory) {
        return arguments.scratch.grade(&arguments.directory, &scope, &command);
    }
    let has_passed = course::grade(&arguments.directory, &scope, &command, &mut Stdout::default())?;
    Ok(if has_passed { OK } else { FAILED })
}

pub(super) fn core_mutant(name: &str) -> Result<Rule, Failure> {
    let is_in_core = |rule: &Rule| {
        let diff = rule.diff();
        diff.lines()
            .filter_map(|line| line.strip_prefix("@@ "))
            .all(|it| it.starts_with("src/raft/"))
    };
    Rule::named(name).filter(is_in_core).ok_or_else(|| {
        Failure::usage(format!("the core has no mutant {name:?}: see src/lab/mutants/raft/"))
    })
}

fn print_answer(rule: Rule) -> Result<i32, Failure> {
    let lesson = rule.lesson();
    let diff = rule.diff();
    let name = lesson.name;
    let rule = lesson.rule;
    let source = lesson.source;
    super::print(&[format!("{name}\nrule  {rule}\nwhy   {source}\n{}", diff.trim_end())])
}

impl From<CourseError> for Failure {
    fn from(error: CourseError) -> Failure {
        match error {
            CourseError::Usage(message) => Failure::usage(message),
            error => Failure::new(FAILED, error.to_string()),
        }
    }
}
