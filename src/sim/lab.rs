//! Searches for a seed that exposes a mutant (see [`crate::lab`]).

use super::base::{ASSERTION, Violation};
use super::plan::bootstrap_seed;
use super::run::{self, Failure, Options, run_seed};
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

/// Runs seeds with `rule` removed until one fails. A rule that applies only to empty disks gets the
/// seeds of such runs.
pub fn find(rule: Rule, options: &Options) -> Option<Hit> {
    without(rule, || {
        (0..options.seeds).find_map(|count| {
            let number = options.first_seed + count;
            let seed = if rule.needs_bootstrap() { bootstrap_seed(number) } else { number };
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
