//! Simulated clusters of the student's core.
//!
//! This file runs the simulator in `src/mini/sim/` and reads its output. The simulator prints each
//! seed to its standard error before it runs that seed. After a violation it shrinks the run, and
//! ends its standard output with `key: value` lines.

use std::fs;
use std::io::{BufRead, BufReader, Seek};
use std::path::Path;

use super::cargo::{self, Target};
use super::limits::{GRADER_SEED_SECONDS_MAX, GRADER_SEEDS, GRADER_STEPS_SHOWN_MAX};
use super::process::{self, Outcome, Output, Program};
use super::{CourseError, Function, PLAYER, Report, Submission, from_root, properties};

const SIMULATOR: Target =
    Target { description: "the simulator", arguments: &["--example", "simulate"] };

/// The start of the line that holds the recording in the replay page.
pub(crate) const RECORDING_ELEMENT: &str = r#"<script type="application/json" id="recording">"#;

/// Which runs to simulate.
#[derive(Clone, Copy)]
pub(crate) enum Seeds {
    /// This many from 1 on, until one fails.
    First(u64),
    /// One, whose trace is printed.
    Traced(u64),
}

/// The lines with which the simulator ends its output.
#[derive(Default)]
struct Verdict(Vec<String>);

impl Verdict {
    fn all(&self, key: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(move |line| line.strip_prefix(key)?.strip_prefix(": "))
    }

    fn get(&self, key: &str) -> &str {
        self.all(key).next().unwrap_or_default()
    }
}

/// What is known about a failed simulation.
#[derive(Default)]
pub(crate) struct Failure<'a> {
    pub suspect: Option<&'a Function>,
    /// The seed, and its shortest failing run as JSON.
    pub recording: Option<(u64, String)>,
}

/// Like `search`, and writes the replay page of a failure.
pub(super) fn run<'a>(
    submission: &'a Submission,
    seeds: Seeds,
    report: &mut Report,
) -> Result<Option<Failure<'a>>, CourseError> {
    let failure = search(submission, seeds, report)?;
    if let Some(Failure { recording: Some((seed, json)), .. }) = &failure {
        let page = submission.directory.join(format!("target/replay-{seed}.html"));
        write_page(submission, json, &page)?;
        report.field("page", &page.to_string_lossy());
    }
    Ok(failure)
}

/// Simulates the seeds, and reports the result. `None` if they have passed.
pub(crate) fn search<'a>(
    submission: &'a Submission,
    seeds: Seeds,
    report: &mut Report,
) -> Result<Option<Failure<'a>>, CourseError> {
    let mut failure = Failure::default();
    let Some(path) = &cargo::build(submission, &SIMULATOR, report)? else {
        return Ok(Some(failure));
    };
    let recording = path.with_file_name(format!("recording-{}.json", std::process::id()));
    let (outcome, verdict) = simulate(submission, path, seeds, &recording, report)?;
    let json = fs::read_to_string(&recording).ok();
    let _ = fs::remove_file(recording);

    let stderr = match (&outcome, seeds) {
        (Outcome::Passed, Seeds::First(count)) => {
            report.heading(&format!("Simulator: all {count} seeds pass"));
            return Ok(None);
        }
        (Outcome::Passed, Seeds::Traced(seed)) => {
            report.heading(&format!("Simulator: seed {seed} passes"));
            return Ok(None);
        }
        (Outcome::Failed(stderr) | Outcome::Endless(_, stderr), _) => stderr,
    };
    let started = stderr.lines().rev().find_map(|line| line.strip_prefix("seed ")?.parse().ok());
    let seed: Option<u64> = verdict.get("seed").parse().ok().or(started);
    report.heading(&match seed {
        Some(seed) => format!("Simulator: seed {seed} fails\n"),
        None => "Simulator: a seed fails\n".to_owned(),
    });
    match &outcome {
        Outcome::Endless(why, _) => report.endless(why),
        _ if verdict.get("property").is_empty() => report.message(stderr, ""),
        _ => failure.suspect = explain(submission, &verdict, report),
    }
    if let Some(seed) = seed {
        report.field("replay", &format!("{} --seed {seed}", submission.command));
    }
    Ok(Some(Failure { recording: seed.zip(json), ..failure }))
}

fn simulate(
    submission: &Submission,
    path: &Path,
    seeds: Seeds,
    recording: &Path,
    report: &mut Report,
) -> Result<(Outcome, Verdict), CourseError> {
    let (options, count) = match seeds {
        Seeds::First(count) => (format!("--seeds {count}"), count),
        Seeds::Traced(seed) => (format!("--seed {seed} --trace"), 1),
    };
    let recording = recording.to_string_lossy();
    let mut arguments = Vec::from_iter(options.split(' ').chain(["--recording", &recording]));
    arguments.extend(submission.is_debug.then_some("--no-blame"));
    let failed = |error| CourseError::io("read the output of", path, &error);
    let mut stdout = process::unnamed_file(path).map_err(failed)?;
    let seconds_max = GRADER_SEED_SECONDS_MAX.saturating_mul(count.div_ceil(GRADER_SEEDS));
    let outcome =
        Program { path, submission, seconds_max, output: Output::File(&stdout) }.run(&arguments)?;

    let mut verdict = Verdict::default();
    stdout.rewind().map_err(failed)?;
    for line in BufReader::new(stdout).split(b'\n') {
        let line = from_root(&String::from_utf8_lossy(&line.map_err(failed)?));
        let seed = line.strip_prefix("seed: ").or(line.strip_prefix("passed: "));
        if seed.is_some_and(|it| it.parse::<u64>().is_ok()) {
            verdict = Verdict(vec![line]);
        } else if !verdict.0.is_empty() {
            verdict.0.push(line);
        } else if matches!(seeds, Seeds::Traced(_)) {
            report.line(&line);
        }
    }
    Ok((outcome, verdict))
}

/// Returns the most likely cause.
fn explain<'a>(
    submission: &'a Submission,
    verdict: &Verdict,
    report: &mut Report,
) -> Option<&'a Function> {
    let detail = verdict.get("detail");
    let property = properties::violated(verdict.get("property"), detail);
    let suspects = suspects(submission, verdict, property);
    report.property(property);
    if submission.is_debug {
        report.citations(&upholders(submission, property));
    } else {
        report.suspects(&suspects);
    }
    report.message(detail, verdict.get("location"));

    let steps: Vec<&str> = verdict.all("step").collect();
    let first = steps.len().saturating_sub(GRADER_STEPS_SHOWN_MAX);
    match first {
        _ if steps.is_empty() => {}
        0 => report.field("run", &format!("{} steps", steps.len())),
        _ => report.field("run", &format!("{} steps; the page has the earlier ones", steps.len())),
    }
    for (number, step) in (1..).zip(steps).skip(first) {
        report.paragraph(&format!("{number:>8}"), step);
    }
    suspects.first().copied()
}

/// The student's functions that may be at fault, the most likely first.
fn suspects<'a>(
    submission: &'a Submission,
    verdict: &Verdict,
    property: &str,
) -> Vec<&'a Function> {
    let named = |name| submission.functions.iter().find(|function| function.name == name);
    let mut suspects: Vec<_> = verdict.get("suspects").split(' ').filter_map(named).collect();
    let panicked = submission.function_at(verdict.get("location"));
    for function in panicked.into_iter().chain(upholders(submission, property)) {
        if !suspects.contains(&function) {
            suspects.push(function);
        }
    }
    suspects
}

fn upholders<'a>(submission: &'a Submission, property: &str) -> Vec<&'a Function> {
    let upholds = |function: &&Function| function.properties.iter().any(|it| it == property);
    submission.functions.iter().filter(upholds).collect()
}

/// Writes the copy's replay player with this recording in it.
pub(crate) fn write_page(
    submission: &Submission,
    json: &str,
    page: &Path,
) -> Result<(), CourseError> {
    let path = submission.directory.join(PLAYER);
    let player = fs::read_to_string(&path).map_err(|it| CourseError::io("read", &path, &it))?;
    // No text may end the script element.
    let json = from_root(json).replace('<', "\\u003c");
    let html = player.replacen(RECORDING_ELEMENT, &format!("{RECORDING_ELEMENT}{json}"), 1);
    fs::write(page, html).map_err(|error| CourseError::io("write", page, &error))
}
