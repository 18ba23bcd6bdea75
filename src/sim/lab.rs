//! Searches for a seed that exposes a mutant (see [`crate::lab`]).

use super::base::{ASSERTION, Violation};
use super::plan::{bootstrap_seed, lease_seed};
use super::run::{self, Failure, Options, run_seed};
use crate::dashboard::Recording;
use crate::lab::{Rule, without};

/// A seed that exposes a mutant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hit {
    /// The number of seeds tried, including this one.
    pub seeds: u64,
    /// The seed.
    pub seed: u64,
    /// The violation.
    pub violation: Violation,
}

impl Hit {
    /// The violated property, or the message of the failed assertion.
    pub fn property(&self) -> &str {
        property_of(&self.violation)
    }
}

/// Runs seeds with `rule` removed until one fails. A rule that applies only to empty disks or to
/// leases gets the seeds of such runs.
pub fn find(rule: Rule, options: &Options) -> Option<Hit> {
    without(rule, || {
        (0..options.seeds).find_map(|count| {
            let seed = seed_for(rule, options.first_seed + count);
            let (_, result) = run_seed(options, seed);
            result.err().map(|violation| Hit { seeds: count + 1, seed, violation })
        })
    })
}

/// Like [`find`], and also minimizes and traces the failure.
pub fn explain(rule: Rule, options: &Options) -> Option<(Hit, Failure)> {
    let hit = find(rule, options)?;
    let failure = without(rule, || run::explain(options, hit.seed, hit.violation.clone()));
    Some((hit, failure))
}

/// Records `seed` with `rule` removed. The violation names that rule, and shows the mutant.
pub fn record(rule: Rule, options: &Options, seed: u64, from_step: Option<u64>) -> Recording {
    let lesson = rule.lesson();
    let mut recording = without(rule, || run::record_minimized(options, seed, from_step)).recording;
    recording.title = format!("Mutant {}, seed {seed}", lesson.name);
    recording.command = Some(command(rule, options, seed));
    if let Some(violation) = &mut recording.violation {
        violation.rule = Some(lesson.rule.to_owned());
        violation.source = Some(lesson.source.to_owned());
        violation.diff = Some(rule.diff());
    }
    recording
}

/// The command line that replays `seed` with `rule` removed.
pub fn command(rule: Rule, options: &Options, seed: u64) -> String {
    format!("raft-server lab run {} --seed {seed} --steps {}", rule.lesson().name, options.steps)
}

/// The seed with this number among those whose runs reach the mutant.
pub fn seed_for(rule: Rule, number: u64) -> u64 {
    match rule {
        _ if rule.needs_bootstrap() => bootstrap_seed(number),
        _ if rule.needs_read_leases() => lease_seed(number),
        _ => number,
    }
}

/// The name of the violated property. For a failed assertion it is taken from the message, which
/// either starts with a property of the paper or is a sentence.
pub fn property_of(violation: &Violation) -> &str {
    if violation.property != ASSERTION {
        return violation.property;
    }
    let text = violation.detail.lines().next().unwrap_or_default();
    let text = text.split_once("` failed: ").map_or(text, |(_, message)| message);
    match text.split_once(": ") {
        Some((server, text)) if server.starts_with('n') => text,
        Some((property, _)) => property,
        None => text,
    }
}
