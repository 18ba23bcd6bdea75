//! Runs a mutant of the core on the small simulator, for a binary without the `lab` feature.
//!
//! The mutant is applied to a copy of the core, as for the exercise `debug`. All mutants use one
//! directory, so that only the first run compiles the dependencies.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use serde_json::Value;

pub(crate) use super::grader::simulator::Seeds;
use super::grader::{Report, Submission, simulator};
use super::{CourseError, DEBUG, Exercise, checkout, handout};
use crate::lab::Rule;

/// Below the root of the checkout.
const DIRECTORY: &str = "target/lab-run";

/// Prints the report, and returns whether the mutant has broken something. If so, `page` gets the
/// replay. The source comes from the checkout that contains `start`.
pub(crate) fn run(
    rule: Rule,
    seeds: Seeds,
    start: &Path,
    page: Option<&Path>,
    output: &mut dyn Write,
) -> Result<bool, CourseError> {
    let root = checkout::find(start)?;
    let mut files = checkout::read(&root, &handout::SOURCES)?;
    let exercise = Exercise::named(DEBUG).expect("the exercise exists");
    handout::prepare(&mut files, exercise, Some(rule), false).map_err(|problem| {
        CourseError::Failed(format!("{problem}. Build raft-server from {root:?}, and try again"))
    })?;
    let directory = &root.join(DIRECTORY);
    let _lock = lock_and_clear(directory).map_err(|it| CourseError::io("use", directory, &it))?;
    checkout::write(&files, directory)?;

    let command = &format!("raft-server lab run {}", rule.lesson().name);
    let copy = &Submission::new(directory, command)?;
    let mut report = Report::new(copy, output);
    let failure = simulator::search(copy, seeds, &mut report)?;
    report.finish()?;
    let Some(failure) = failure else { return Ok(false) };
    let unfinished = || CourseError::Failed("the simulator has not finished its run".to_owned());
    let (seed, json) = failure.recording.ok_or_else(unfinished)?;
    if let Some(page) = page {
        let mut recording: Value = serde_json::from_str(&json).map_err(|_| unfinished())?;
        let lesson = rule.lesson();
        recording["title"] = format!("Mutant {}", lesson.name).into();
        recording["command"] = format!("{command} --seed {seed}").into();
        recording["violation"]["rule"] = lesson.rule.into();
        recording["violation"]["source"] = lesson.source.into();
        recording["violation"]["diff"] = rule.diff().into();
        simulator::write_page(copy, &recording.to_string(), page)?;
    }
    Ok(true)
}

/// Waits for any other run to end, and removes its copy, but not its build.
fn lock_and_clear(directory: &Path) -> io::Result<File> {
    fs::create_dir_all(directory)?;
    let lock = File::create(directory.with_extension("lock"))?;
    lock.lock()?;
    for entry in fs::read_dir(directory)? {
        match entry?.path() {
            path if path.ends_with("target") => {}
            path if path.is_dir() => fs::remove_dir_all(path)?,
            path => fs::remove_file(path)?,
        }
    }
    Ok(lock)
}
