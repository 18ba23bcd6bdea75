//! The results of a run, and how they are printed.

use std::fmt;

use crate::sim::base::{Stats, Violation};
use crate::sim::nemesis::Fault;

/// The result of running a range of seeds.
#[derive(Clone, Debug)]
pub struct Report {
    /// The number of seeds that were run.
    pub seeds: u64,
    /// Their totals.
    pub stats: Stats,
    /// The first seed that failed, if any.
    pub failure: Option<Failure>,
}

/// A run that violated a property.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Its seed.
    pub seed: u64,
    /// The violation.
    pub violation: Violation,
    /// The number of steps before the violation.
    pub step: u64,
    /// A minimized list of faults that reproduces it.
    pub faults: Vec<Fault>,
    /// The trace: the strikes that are needed, and the last lines.
    pub transcript: Vec<String>,
    /// The command line that replays the seed, with its full fault schedule.
    pub command: String,
}

/// At most one history in this many may be undecided. An undecided history proves nothing, so more
/// would mean that the workload is badly tuned.
const SEEDS_PER_UNDECIDED: u64 = 500;

impl Report {
    /// Whether enough histories were decided for a run without a failure to count as a pass.
    pub fn is_conclusive(&self) -> bool {
        self.stats.undecided <= self.seeds.div_ceil(SEEDS_PER_UNDECIDED)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            out,
            "the last events of seed {} (seconds, step, event; → marks a delivery):",
            self.seed
        )?;
        self.transcript.iter().try_for_each(|line| writeln!(out, "{line}"))?;
        writeln!(out, "\nthe faults needed to reproduce it (seconds):")?;
        self.faults.iter().try_for_each(|fault| writeln!(out, "  {fault}"))?;
        if self.faults.is_empty() {
            writeln!(out, "  none, except for any that the events above show")?;
        }
        let Violation { property, detail } = &self.violation;
        writeln!(out, "\nBROKEN after {} steps: {property}\n  {detail}", self.step)?;
        writeln!(out, "replay: {}", self.command)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Stats { steps, elections, leaders, truncations, committed, .. } = self.stats;
        let seconds = self.stats.simulated / 1_000_000;
        writeln!(out, "{} seeds, {steps} steps, {seconds} simulated seconds", self.seeds)?;
        writeln!(
            out,
            "{elections} elections, {leaders} won; {truncations} logs truncated; \
             {committed} entries committed"
        )?;
        let Stats { faults, crashes, absences: outages, messages, writes, .. } = self.stats;
        writeln!(out, "{faults} faults, {crashes} crashes; {outages} minority outages")?;
        writeln!(out, "{messages} message batches, {writes} disk writes")?;
        let Stats { snapshots, installs, handovers: transfers, memberships, .. } = self.stats;
        writeln!(
            out,
            "{snapshots} snapshots taken, {installs} installed; {transfers} leadership transfers"
        )?;
        writeln!(out, "{memberships} membership changes, counted at each server")?;
        let Stats { operations, done, refused, undecided, .. } = self.stats;
        let unknown = operations - done - refused;
        writeln!(
            out,
            "{operations} requests: {done} done, {refused} refused, {unknown} unknown; \
             {undecided} histories undecided"
        )?;
        match &self.failure {
            None if !self.is_conclusive() => {
                writeln!(out, "INCONCLUSIVE: too many histories were left undecided")
            }
            None => writeln!(out, "no property was broken"),
            Some(failure) => write!(out, "{failure}"),
        }
    }
}
