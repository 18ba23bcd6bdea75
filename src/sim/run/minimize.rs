//! Turns a failing seed into a readable report: few faults, and the trace of the last steps.

use super::{Failure, Options, run_plan};
use crate::sim::base::{Trace, Violation};
use crate::sim::nemesis::Fault;
use crate::sim::plan::Plan;
use crate::sim::world::Progress;

/// How many steps before a failure the trace starts.
const TRACED_STEPS: u64 = 150;

/// Runs a failing seed again: first to minimize its faults, then with the trace on.
pub(crate) fn explain(options: &Options, seed: u64, violation: Violation) -> Failure {
    let mut plan = Plan::draw(seed, options.servers, options.faults);
    plan.faults = shrink(options, &plan, &violation);
    let (progress, _) = run_plan(options, plan.clone(), Trace::off());
    let from = progress.stats.steps.saturating_sub(TRACED_STEPS);
    let (Progress { stats, faults, transcript, .. }, result) =
        run_plan(options, plan, Trace::from(from));
    let violation = result.err().unwrap_or(violation);
    let command = options.command(seed);
    Failure { seed, violation, step: stats.steps, faults, transcript, command }
}

/// Removes ever smaller ranges of the schedule, as long as the same property still fails (delta
/// debugging, Zeller 2002).
pub(super) fn shrink(options: &Options, plan: &Plan, violation: &Violation) -> Vec<Fault> {
    let fails = |faults: &[Fault]| {
        let plan = Plan { faults: faults.to_vec(), ..plan.clone() };
        let (_, result) = run_plan(options, plan, Trace::off());
        result.is_err_and(|found| found.property == violation.property)
    };
    let mut faults = plan.faults.clone();
    let without = |at: usize, size: usize, faults: &[Fault]| {
        let mut fewer = faults.to_vec();
        fewer.drain(at..(at + size).min(faults.len()));
        fewer
    };
    let mut size = faults.len().div_ceil(2);
    let mut runs_left = 200;
    while size > 0 && runs_left > 0 {
        let mut at = 0;
        while at < faults.len() && runs_left > 0 {
            runs_left -= 1;
            let fewer = without(at, size, &faults);
            if fails(&fewer) {
                faults = fewer;
            } else {
                at += size;
            }
        }
        size /= 2;
    }
    faults
}
