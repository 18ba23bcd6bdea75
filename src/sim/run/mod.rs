//! Runs seeds and reports the first failure.
//!
//! Seeds are independent, so several threads can share them. Results are merged in seed order,
//! which makes the report the same for any number of threads.

mod minimize;
mod panics;
mod replay;
mod report;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;

pub(super) use minimize::explain;
pub use replay::{record, record_minimized};
pub use report::{Failure, Report};

use super::base::{CheckResult, Stats, Trace};
use super::nemesis::Kinds;
use super::plan::Scenario;
use super::world::{Coverage, Window, World};

/// What to run.
#[derive(Clone, Debug)]
pub struct Options {
    /// The cluster size. With `None`, each seed draws its own.
    pub servers: Option<usize>,
    /// The number of seeds.
    pub seeds: u64,
    /// The first seed.
    pub first_seed: u64,
    /// The length of each run's fault phase, in steps.
    pub steps: u64,
    /// The kinds of fault that seeds may draw.
    pub faults: Kinds,
    /// Print every event to stdout.
    pub trace: bool,
    /// The number of threads that share the seeds. It does not affect the results.
    pub threads: usize,
    /// Fail an assertion at this step, to see how a failure is reported.
    pub break_at: Option<u64>,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            servers: None,
            seeds: 100,
            first_seed: 0,
            steps: 10_000,
            faults: Kinds::ALL,
            trace: false,
            threads: 1,
            break_at: None,
        }
    }
}

impl Options {
    /// The command line that replays `seed` with these options.
    pub fn command(&self, seed: u64) -> String {
        let servers = self.servers.map(|count| format!(" --servers {count}")).unwrap_or_default();
        let steps = self.steps;
        let faults = self.faults;
        let break_at = self.break_at.map(|step| format!(" --break-at {step}")).unwrap_or_default();
        format!(
            "raft-server sim{servers} --seed {seed} --steps {steps} --faults {faults}{break_at} \
             --trace"
        )
    }
}

/// Runs seeds until one fails.
pub fn run(options: &Options) -> Report {
    run_with_progress(options, |_| {})
}

/// Like [`run()`], and calls `progress` after each seed.
pub fn run_with_progress(options: &Options, progress: impl FnMut(&Report)) -> Report {
    run_with_coverage(options, progress).0
}

/// Like [`run_with_progress`], and also counts the events and the rare branches of all runs.
pub(crate) fn run_with_coverage(
    options: &Options,
    mut progress: impl FnMut(&Report),
) -> (Report, Coverage) {
    let mut coverage = Coverage::default();
    let mut report = Report { seeds: 0, stats: Stats::default(), failure: None };
    let end = options.first_seed + options.seeds;
    let next = AtomicU64::new(options.first_seed);
    let stop = AtomicBool::new(false);
    let (sender, receiver) = mpsc::channel();
    std::thread::scope(|scope| {
        for _ in 0..options.threads.max(1) {
            let sender = sender.clone();
            let next = &next;
            let stop = &stop;
            scope.spawn(move || {
                while !stop.load(Ordering::Relaxed) {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end || sender.send((seed, run_drawn(options, seed))).is_err() {
                        break;
                    }
                }
            });
        }
        drop(sender); // so that the loop ends with the last thread
        let mut out_of_order = BTreeMap::new();
        for (seed, outcome) in receiver {
            out_of_order.insert(seed, outcome);
            while let Some((run, result)) =
                out_of_order.remove(&(options.first_seed + report.seeds))
            {
                let seed = options.first_seed + report.seeds;
                report.seeds += 1;
                report.stats.add(&run.stats);
                coverage.add(&run.coverage);
                if let Err(violation) = result {
                    stop.store(true, Ordering::Relaxed);
                    report.failure = Some(explain(options, seed, violation));
                    return;
                }
                progress(&report);
            }
        }
    });
    (report, coverage)
}

/// Runs one seed.
pub fn run_seed(options: &Options, seed: u64) -> (Stats, CheckResult) {
    let (progress, result) = run_drawn(options, seed);
    (progress.stats, result)
}

fn run_drawn(options: &Options, seed: u64) -> panics::Ending {
    let trace = if options.trace { Trace::printed(0) } else { Trace::off() };
    run_scenario(options, Scenario::draw(seed, options.servers, options.faults), trace)
}

fn run_scenario(options: &Options, scenario: Scenario, trace: Trace) -> panics::Ending {
    let options = options.clone();
    panics::catch(move || simulate(&options, scenario, trace, None))
}

fn simulate(
    options: &Options,
    scenario: Scenario,
    trace: Trace,
    window: Option<Window>,
) -> CheckResult {
    let mut world = World::of(scenario, trace);
    world.record(window);
    let result = run_to_end(&mut world, options);
    world.copy_stats();
    world.copy_coverage();
    world.record_end();
    result
}

/// The phases of a run: faults, recovery, expiry, the check of the clients' history, and a dialog.
pub(super) fn run_to_end(world: &mut World, options: &Options) -> CheckResult {
    while world.stats().steps < options.steps {
        let step = world.stats().steps;
        assert!(options.break_at.is_none_or(|at| step < at), "an assertion broken on purpose");
        world.step()?;
    }
    world.recover()?;
    if !world.has_lost_majority() {
        world.run_until_leases_end()?;
        world.run_until_keys_expire()?;
        world.run_time_trial()?;
    }
    world.check_history()?;
    world.run_dialog()
}
