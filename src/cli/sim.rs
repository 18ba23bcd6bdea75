//! `raft-server sim`: runs the deterministic simulator.

use std::time::Instant;

use crate::sim::{self, Kinds, Options, Report};
use clap::Args;

use super::exit::{FAILED, Failure, OK};
use super::output;
use super::replay::ReplayArguments;

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 no property was violated, 1 a violation was found (its seed and replay command are
printed) or --coverage found a branch that was never reached, 2 usage error.")]
pub struct SimArguments {
    /// Servers per cluster, 1 to 7 [default: chosen by the seed]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=7))]
    servers: Option<u8>,
    /// Number of seeds to run [default: 100, or 1 with --seed]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// The first seed, or the only one without --seeds. The same seed gives the same run
    #[arg(long)]
    seed: Option<u64>,
    /// Events per run before faults stop and the cluster must recover
    #[arg(long, default_value_t = 10_000)]
    steps: u64,
    /// Faults to inject: all, none, or a comma-separated list of crashes, partitions, messages,
    /// freezes, clocks, disks and clients
    #[arg(long, default_value = "all", value_parser = Kinds::parse)]
    faults: Kinds,
    /// Start from empty disks, as `serve --bootstrap` does, and lose disks among the disk faults.
    /// These runs have the seeds from 10^15 on, and --seed counts from there
    #[arg(long)]
    bootstrap: bool,
    /// Use lease reads, with clocks that drift by up to a tenth. These runs have the seeds
    /// from 2 × 10^15 on, and --seed counts from there
    #[arg(long, conflicts_with = "bootstrap")]
    leases: bool,
    /// Count how often each rare branch and each kind of event is reached, and fail if one never
    /// is. That takes about 2,000 seeds
    #[arg(long)]
    coverage: bool,
    /// Print every event; best with --seed
    #[arg(long)]
    trace: bool,
    /// Threads to divide the seeds among; results do not depend on it
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=64))]
    threads: u8,
    /// Fake an assertion failure at this step, to see what a failure report looks like
    #[arg(long)]
    break_at: Option<u64>,
    #[command(flatten)]
    replay: ReplayArguments,
}

/// Runs the seeds, with progress on stderr. On a violation it prints the seed, the replay command,
/// the faults needed to trigger it and the last events, and exits 1.
pub fn run(arguments: &SimArguments) -> Result<i32, Failure> {
    let default_seeds = if arguments.seed.is_some() { 1 } else { 100 };
    let seed = arguments.seed.unwrap_or(0);
    let options = Options {
        servers: arguments.servers.map(usize::from),
        seeds: arguments.seeds.unwrap_or(default_seeds),
        first_seed: match seed {
            _ if arguments.bootstrap => sim::plan::bootstrap_seed(seed),
            _ if arguments.leases => sim::plan::lease_seed(seed),
            _ => seed,
        },
        steps: arguments.steps,
        faults: arguments.faults,
        trace: arguments.trace,
        // Parallel runs would interleave their traces.
        threads: if arguments.trace { 1 } else { usize::from(arguments.threads) },
        break_at: arguments.break_at,
    };
    if options.first_seed.checked_add(options.seeds).is_none() {
        return Err(Failure::usage(format!("--seed plus --seeds must be at most {}", u64::MAX)));
    }
    arguments.replay.check()?;
    let start = Instant::now();
    let mut last_progress = start;
    let (report, coverage) = sim::run_with_coverage(&options, |so_far| {
        if last_progress.elapsed().as_secs() >= 1 {
            last_progress = Instant::now();
            print_progress(so_far, options.seeds);
        }
    });
    let seconds = start.elapsed().as_secs_f64();
    let rate = report.stats.steps as f64 / seconds;
    let mut lines = vec![report.to_string(), format!("{seconds:.1} s, {rate:.0} steps/s")];
    if arguments.coverage {
        lines.insert(0, coverage.to_string());
    }
    let printed = output::print_lines(&lines);
    let has_gap = arguments.coverage && !coverage.is_complete();
    let failed_seed = report.failure.as_ref().map(|failure| failure.seed);
    let record = |seed, from_step| sim::record_minimized(&options, seed, from_step).recording;
    arguments.replay.write(failed_seed, options.first_seed, &record)?;
    // A closed pipe counts as success, so it must not hide a violation.
    if report.failure.is_some() || !report.is_conclusive() || has_gap {
        return Ok(FAILED);
    }
    printed?;
    Ok(OK)
}

fn print_progress(report: &Report, seeds: u64) {
    output::note(&format!(
        "seeds {}/{seeds}  steps {}  operations {}",
        report.seeds, report.stats.steps, report.stats.operations
    ));
}
