//! The second stage: simulated clusters, each seed in a process of its own.
//!
//! `tests/course/simulate.rs` is the other end. It reports a violation as one line of JSON.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::process::{self, Outcome, Program};
use super::{Report, Submission, cargo, properties};
use crate::lab::course::{CourseError, package};
use crate::limits::GRADER_SEED_SECONDS_MAX;

/// Simulates the first `seed_count` seeds, or else the usual ones, until one fails.
pub(super) fn run(
    submission: &Submission,
    seed_count: Option<u64>,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let Some(path) = &cargo::build(submission, cargo::SIMULATOR, report)? else { return Ok(false) };
    let mut seeds: Box<dyn Iterator<Item = u64> + Send> = match seed_count {
        Some(count) => Box::new(0..count),
        None => Box::new(usual_seeds(submission.directory)?.into_iter()),
    };
    let program = Program { path, seconds_max: GRADER_SEED_SECONDS_MAX, is_shown: false };
    let run = |seed: u64| program.run(&["check", &seed.to_string()]);
    let has_failed = |outcome: &Outcome| !matches!(outcome, Outcome::Passed);
    let (failures, passed) = process::run_all(&mut seeds, &run, has_failed)?;
    match failures.into_iter().next() {
        None => report.heading(&format!("Simulator: all {passed} seeds pass")),
        Some((seed, outcome)) => return explain(submission, path, seed, outcome, report),
    }
    Ok(true)
}

/// Simulates one seed, and prints its trace.
pub(super) fn run_one(
    submission: &Submission,
    seed: u64,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let Some(path) = &cargo::build(submission, cargo::SIMULATOR, report)? else { return Ok(false) };
    let program = Program { path, seconds_max: GRADER_SEED_SECONDS_MAX, is_shown: true };
    match program.run(&["trace", &seed.to_string()])? {
        Outcome::Passed => report.heading(&format!("Simulator: seed {seed} passes")),
        outcome => return explain(submission, path, seed, outcome, report),
    }
    Ok(true)
}

fn usual_seeds(directory: &Path) -> Result<Vec<u64>, CourseError> {
    let path = directory.join(package::SEEDS);
    let text = fs::read_to_string(&path).map_err(|error| CourseError::io("read", &path, &error))?;
    let seeds: Result<Vec<u64>, _> = text.split_whitespace().map(str::parse).collect();
    let seeds = seeds.ok().filter(|seeds| !seeds.is_empty());
    seeds.ok_or_else(|| CourseError::Failed(format!("{path:?} is not a list of seeds")))
}

/// Runs a failed seed again to write its page, and reports it. Returns `false`, as a failure.
fn explain(
    submission: &Submission,
    path: &Path,
    seed: u64,
    mut outcome: Outcome,
    report: &mut Report,
) -> Result<bool, CourseError> {
    let command = format!("{} --seed {seed}", submission.command);
    let page = submission.directory.join(format!("target/replay-{seed}.html"));
    let _ = fs::remove_file(&page);
    if let Outcome::Failed(_) = outcome {
        let program = Program { path, seconds_max: GRADER_SEED_SECONDS_MAX, is_shown: false };
        let arguments = ["record", &seed.to_string(), &page.to_string_lossy(), &command];
        if let recorded @ Outcome::Failed(_) = program.run(&arguments)? {
            outcome = recorded;
        }
    }
    report.heading(&format!("Simulator: seed {seed} fails\n"));
    match &outcome {
        Outcome::Passed => {}
        Outcome::Endless(why) => report.endless(why),
        Outcome::Failed(text) => explain_violation(submission, text, report),
    }
    report.field("replay", &command);
    if page.exists() {
        report.field("page", &page.to_string_lossy());
    }
    Ok(false)
}

fn explain_violation(submission: &Submission, stderr: &str, report: &mut Report) {
    let last_line = stderr.lines().last().unwrap_or_default();
    let Ok(violation) = serde_json::from_str::<Value>(last_line) else {
        return report.message(stderr, "");
    };
    let text = |key: &str| violation[key].as_str().unwrap_or_default();
    let (detail, location) = (text("detail"), text("location"));
    let property = properties::violated(text("property"), detail);
    report.property(property);
    report.message(detail, location);

    let functions = submission.functions.iter();
    let mut suspects: Vec<_> = match submission.function_at(location) {
        Some(function) if property == properties::ASSERTION => vec![function],
        _ => functions.clone().filter(|it| it.properties.iter().any(|it| it == property)).collect(),
    };
    if submission.is_debug {
        return report.citations(&suspects);
    }
    if suspects.is_empty() {
        suspects = functions.collect();
    }
    report.rules(&suspects);
}
