//! A deterministic simulator of the Raft core alone.
//!
//! A seed determines a run: a few hundred steps with crashes, partitions and slow disks, and then a
//! recovery without faults. If a run fails, the simulator shrinks it, and names the broken property
//! and the functions that are most likely at fault.
//!
//! | file | subject |
//! |---|---|
//! | `engine` | steps, faults and shrinking, shared with the exercise `scratch` |
//! | `cluster` | servers, disks and the network; how the core is driven |
//! | `schedule` | which step comes next; Liveness |
//! | `properties` | what Raft promises (Figure 3) |
//! | `rules` | what each server must do in each step (Figure 2) |
//! | `run` | panics, and what a failure needs |
//! | `replay` | a run in words and as JSON |

mod cluster;
#[path = "../../lab/course/engine/mod.rs"]
mod engine;
mod properties;
mod replay;
mod rules;
mod run;
mod schedule;

use std::fmt;
use std::ops::RangeInclusive;
use std::process::ExitCode;

use raft_mini::raft::types::{EntryId, ServerId};

use crate::properties::ASSERTION;
use crate::replay::Frame;
use crate::run::{Mode, Outcome, Plan};

const USAGE: &str =
    "usage: simulate [--seeds N | --seed N] [--trace] [--recording FILE] [--no-blame]";
const SEEDS_DEFAULT: u64 = 200;
/// The search ends after this many runs that end in a broken property or a panic.
const ENDINGS_MAX: usize = 6;
/// The steps that a report shows of a recovery that fails.
const RECOVERY_STEPS_SHOWN: usize = 40;

struct Arguments {
    seeds: RangeInclusive<u64>,
    mode: Mode,
    recording: Option<String>,
    /// Whether to name the suspects and the first mistake. An exercise may leave that to a student.
    blames: bool,
}

/// A failure, as it is shown to the user.
struct Report {
    seed: u64,
    size: u32,
    property: &'static str,
    detail: String,
    location: Option<String>,
    suspects: Vec<String>,
    entry: Option<EntryId>,
    /// The first broken rule, and its step.
    mistake: Option<(String, usize)>,
    frames: Vec<Frame>,
}

fn main() -> ExitCode {
    let arguments = match parse(std::env::args_os().skip(1).map(|it| it.to_string_lossy().into())) {
        Ok(arguments) => arguments,
        Err(problem) => {
            eprintln!("simulate: {problem}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    let Some((seed, outcome)) = search(arguments.seeds.clone(), arguments.mode) else {
        println!("passed: {}", arguments.seeds.count());
        return ExitCode::SUCCESS;
    };
    // Shrinking executes the core too, so an endless loop from here on belongs to this seed.
    eprintln!("seed {seed}");
    let report = Report::new(seed, &run::shrink(outcome), arguments.blames);
    print!("{report}");
    if let Some(path) = arguments.recording
        && let Err(error) = std::fs::write(&path, replay::recording(&report))
    {
        eprintln!("simulate: cannot write the recording to {path}: {error}");
        return ExitCode::from(2);
    }
    ExitCode::FAILURE
}

fn parse(mut words: impl Iterator<Item = String>) -> Result<Arguments, String> {
    let mut seeds = None;
    let mut mode = Mode::Quiet;
    let mut recording = None;
    let mut blames = true;
    while let Some(flag) = words.next() {
        let mut value = || words.next().ok_or(format!("{flag} needs a value"));
        match flag.as_str() {
            "--trace" => mode = Mode::Trace,
            "--no-blame" => blames = false,
            "--recording" => recording = Some(value()?),
            "--seed" | "--seeds" if seeds.is_some() => return Err("choose the seeds once".into()),
            "--seed" | "--seeds" => match (flag == "--seed", value()?.parse()) {
                (true, Ok(seed)) => seeds = Some(seed..=seed),
                (false, Ok(count @ 1..)) => seeds = Some(1..=count),
                (true, _) => return Err("--seed needs a whole number".into()),
                (false, _) => return Err("--seeds needs a whole number above 0".into()),
            },
            _ => return Err(format!("unknown argument {flag:?}")),
        }
    }
    Ok(Arguments { seeds: seeds.unwrap_or(1..=SEEDS_DEFAULT), mode, recording, blames })
}

/// Finds the failure that explains the most. Best is a run that shows both a broken rule and the
/// property that it breaks, and after that a short run of at least three servers.
fn search(seeds: impl Iterator<Item = u64>, mode: Mode) -> Option<(u64, Outcome)> {
    let mut failures: Vec<(u64, Outcome)> = Vec::new();
    for seed in seeds {
        eprintln!("seed {seed}");
        let outcome = run::run(Plan::Seed(seed), mode);
        if outcome.violation().is_some() {
            failures.push((seed, outcome));
            if failures.iter().filter(|(_, it)| it.ending.is_some()).count() == ENDINGS_MAX {
                break;
            }
        }
    }
    failures.into_iter().min_by_key(|(_, run)| {
        let has_property = run.ending.as_ref().is_some_and(|it| it.property != ASSERTION);
        (run.mistake.is_none(), !has_property, run.size < 3, run.needed_steps().len())
    })
}

impl Report {
    fn new(seed: u64, shrunk: &Outcome, blames: bool) -> Report {
        let plan = shrunk.plan(shrunk.size, shrunk.needed_steps().to_vec());
        let mut outcome = run::run(plan, Mode::Record);
        let violation = outcome.violation().or(shrunk.violation()).expect("the run fails").clone();
        outcome.mistake.take_if(|_| !blames);
        let mistake = outcome.mistake.as_ref().map(|(rule, _)| rule);
        let mut suspects: Vec<String> = Vec::new();
        for name in mistake.unwrap_or(&violation).suspects.split_whitespace() {
            if blames && !suspects.iter().any(|it| it == name) {
                suspects.push(name.to_owned());
            }
        }
        let mut detail = violation.detail.clone();
        if let Some((rule, step)) = outcome.mistake.as_ref().filter(|(it, _)| *it != violation) {
            detail += &format!(". The first mistake is in step {step}: {}", rule.detail);
        } else if outcome.is_stuck() {
            outcome.frames.truncate(outcome.faulty_steps + RECOVERY_STEPS_SHOWN);
            let from = outcome.faulty_steps + 1;
            detail += &format!(". Those begin with step {from}, and only their start is shown");
        }
        Report {
            seed,
            size: outcome.size,
            property: violation.property,
            detail,
            location: outcome.location,
            suspects,
            entry: violation.entry.or(mistake.and_then(|it| it.entry)),
            mistake: outcome.mistake.map(|(rule, step)| (rule.detail, step)),
            frames: outcome.frames,
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "seed: {}\nproperty: {}\ndetail: {}", self.seed, self.property, self.detail)?;
        if let Some(location) = &self.location {
            writeln!(out, "location: {location}")?;
        }
        writeln!(out, "suspects: {}\nsteps: {}", self.suspects.join(" "), self.frames.len())?;
        self.frames.iter().try_for_each(|frame| writeln!(out, "step: {}", frame.sentence()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_core_passes_the_default_seeds() {
        if let Some((seed, outcome)) = search(1..=SEEDS_DEFAULT, Mode::Quiet) {
            panic!("{}", Report::new(seed, &run::shrink(outcome), true));
        }
    }

    #[test]
    fn a_seed_and_its_steps_determine_the_run() {
        let story = |it: &Outcome| it.frames.iter().map(Frame::sentence).collect::<Vec<_>>();
        let [first, again, other] = [7, 7, 8].map(|seed| run::run(Plan::Seed(seed), Mode::Record));
        let replayed = run::run(first.plan(first.size, first.steps.clone()), Mode::Record);
        assert_eq!(story(&first), story(&again));
        assert_eq!(story(&first), story(&replayed));
        assert_ne!(story(&first), story(&other));
    }
}
