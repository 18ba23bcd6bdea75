//! Turns a failing seed into a readable report: few faults, and the trace of the last steps.

use super::{Failure, Options, run_scenario};
use crate::sim::base::{Trace, Violation};
use crate::sim::plan::{Plan, Scenario};
use crate::sim::world::Progress;

/// How many steps before a failure the trace starts.
const TRACED_STEPS: u64 = 150;

/// How many runs are spent on removing scheduled faults, and on removing strikes.
const FAULT_RUNS_MAX: u32 = 140;
const STRIKE_RUNS_MAX: u32 = 60;

/// Runs a failing seed again: first to minimize its faults, then with the trace on.
pub(crate) fn explain(options: &Options, seed: u64, violation: Violation) -> Failure {
    let mut scenario = Scenario::draw(seed, options.servers, options.faults);
    shrink(options, &mut scenario, &violation);
    let (progress, _) = run_scenario(options, scenario.clone(), Trace::off());
    let from = progress.stats.steps.saturating_sub(TRACED_STEPS);
    let (Progress { stats, faults, transcript, .. }, result) =
        run_scenario(options, scenario, Trace::from(from));
    let violation = result.err().unwrap_or(violation);
    let command = options.command(seed);
    Failure { seed, violation, step: stats.steps, faults, transcript, command }
}

/// Removes faults and strikes, as long as the same property still fails.
pub(super) fn shrink(options: &Options, scenario: &mut Scenario, violation: &Violation) {
    let fails = |scenario: Scenario| {
        let (_, result) = run_scenario(options, scenario, Trace::off());
        result.is_err_and(|found| found.property == violation.property)
    };
    scenario.plan.faults = fewest(&scenario.plan.faults, FAULT_RUNS_MAX, |faults| {
        let plan = Plan { faults, ..scenario.plan.clone() };
        fails(Scenario { plan, strikes: scenario.strikes.clone() })
    });
    // Most strikes never fire, and those have no effect on the run.
    let (progress, _) = run_scenario(options, scenario.clone(), Trace::off());
    scenario.strikes.retain(|strike| progress.strikes.contains(strike));
    scenario.strikes = fewest(&scenario.strikes, STRIKE_RUNS_MAX, |strikes| {
        fails(Scenario { plan: scenario.plan.clone(), strikes })
    });
}

/// Removes ever smaller ranges of `items`, as long as the rest `fails` (delta debugging, Zeller
/// 2002).
fn fewest<T: Copy>(items: &[T], mut runs_left: u32, fails: impl Fn(Vec<T>) -> bool) -> Vec<T> {
    let mut items = items.to_vec();
    let mut size = items.len().div_ceil(2);
    while size > 0 && runs_left > 0 {
        let mut at = 0;
        while at < items.len() && runs_left > 0 {
            runs_left -= 1;
            let mut fewer = items.clone();
            fewer.drain(at..(at + size).min(items.len()));
            if fails(fewer.clone()) {
                items = fewer;
            } else {
                at += size;
            }
        }
        size /= 2;
    }
    items
}
