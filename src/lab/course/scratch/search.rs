//! Runs the seeds of a stage, makes sure that they repeat, and shrinks a run that fails.

use super::cluster::{Cluster, Mode, Pool, Trace};
use super::properties::{Check, DETERMINISM, LIVENESS, NO_HANG, VALID_ANSWER, Violation};
use super::protocol::Answer;
use super::recovery::Plan;
use super::scenarios::{self, Deviation};
use super::schedule::Stage;
use crate::lab::course::engine::{Step, shrink};

/// Besides the first seed and a failing seed, one in this many runs again.
const REPEAT_INTERVAL: u64 = 200;

pub struct Outcome {
    pub stage: Stage,
    pub seed: u64,
    pub size: u32,
    pub trace: Trace,
    pub result: Check,
    /// The scenario and the deviation that have led to this run, in words.
    pub origin: Vec<(&'static str, String)>,
}

pub fn run_seed(pool: &mut Pool, stage: Stage, seed: u64) -> Outcome {
    run_repeatably(pool, seed % REPEAT_INTERVAL == 15, |pool| simulate(pool, stage, seed))
}

pub fn run_deviation(pool: &mut Pool, base: &Outcome, deviation: &Deviation) -> Outcome {
    let steps = &base.trace.steps;
    let origin = base.origin.clone();
    let branch = |pool: &mut Pool, schedule: &dyn Fn(&mut Cluster) -> Check| {
        run(Cluster::new(pool, Mode::Quiet, base.stage, base.seed, base.size), schedule)
    };
    let outcome =
        run_repeatably(pool, false, |pool| branch(pool, &|it| it.deviate(steps, deviation)));
    if outcome.result.is_err() && outcome.is_repeatable() {
        // If the run fails without the deviation too, the report must not blame it.
        let without = branch(pool, &|it| it.omit(steps, deviation, outcome.trace.recovery.plan));
        if without.property() == outcome.property() {
            return Outcome { origin, ..without };
        }
    }
    Outcome { origin: [origin, vec![("deviation", deviation.sentence())]].concat(), ..outcome }
}

fn run_repeatably(pool: &mut Pool, is_due: bool, run: impl Fn(&mut Pool) -> Outcome) -> Outcome {
    let is_fresh = pool.processes.is_empty();
    let mut outcome = run(pool);
    // Used processes reveal state that survives a start, and new ones what differs by process.
    if is_fresh && outcome.is_repeatable() {
        outcome.result = check_same(&outcome, &run(pool));
    }
    if (is_due || is_fresh || outcome.result.is_err()) && outcome.is_repeatable() {
        pool.processes.clear();
        outcome.result = check_same(&outcome, &run(pool));
    }
    outcome
}

/// Faults and recovery alternate. A program may refuse all requests during faults, but the writes
/// that it must serve in the first recovery are then exposed to more faults.
fn simulate(pool: &mut Pool, stage: Stage, seed: u64) -> Outcome {
    if let Some((description, script)) = scenarios::choose_varied(stage, seed) {
        let outcome = run(Cluster::new(pool, Mode::Quiet, stage, seed, 3), |cluster| {
            script(cluster)?;
            cluster.trace.deviations = cluster.deviations();
            cluster.check_liveness(Plan::only_a_majority(false))
        });
        return Outcome { origin: vec![("scenario", description.into())], ..outcome };
    }
    if let Some(script) = scenarios::choose_fitted(stage, seed)
        && let Some(batch) = measure_batch(pool, stage, seed)
    {
        let outcome = run(Cluster::new(pool, Mode::Quiet, stage, seed, 5), |cluster| {
            script(cluster, batch)?;
            cluster.recover(true)
        });
        // In so long a term, a correct program may exceed a limit on its answers.
        if outcome.property() != Some(VALID_ANSWER) {
            return outcome;
        }
    }
    let mut scheduler = stage.scheduler(seed);
    let scenario = scenarios::choose(stage, seed);
    scheduler.size = scenario.map_or(scheduler.size, |(size, _)| size);
    let steps = stage.faulty_steps(seed, scheduler.size);
    run(Cluster::new(pool, Mode::Quiet, stage, seed, scheduler.size), |cluster| {
        match scenario {
            Some((_, scenario)) => scenario(cluster)?,
            None => scheduler.run_with_faults(cluster, steps)?,
        }
        if stage == Stage::Snapshots && scenario.is_some() {
            // These scenarios take as long as the rest of a run.
            return cluster.recover(true);
        }
        cluster.recover(false)?;
        if stage == Stage::Snapshots {
            cluster.repeat_every_type()?;
        }
        scheduler.run_with_faults(cluster, steps / 2)?;
        cluster.recover(true)
    })
}

/// A failure here is no verdict, because the many requests may exceed a limit on the answers.
fn measure_batch(pool: &mut Pool, stage: Stage, seed: u64) -> Option<usize> {
    let mut cluster = Cluster::new(pool, Mode::Quiet, stage, seed, 3);
    cluster.start().and_then(|()| scenarios::measure_batch(&mut cluster)).ok()?
}

fn run(mut cluster: Cluster, schedule: impl FnOnce(&mut Cluster) -> Check) -> Outcome {
    let result = cluster.start().and_then(|()| schedule(&mut cluster));
    let Cluster { stage, seed, servers, trace, .. } = cluster;
    Outcome { stage, seed, size: servers.len() as u32, trace, result, origin: Vec::new() }
}

/// The result of two runs of one seed.
fn check_same(first: &Outcome, second: &Outcome) -> Check {
    let parse = |line| Answer::normalized(line).ok();
    let mut pairs = first.trace.exchanges.iter().zip(&second.trace.exchanges);
    let difference =
        pairs.find(|(a, b)| a.answer != b.answer && parse(&a.answer) != parse(&b.answer));
    let Some((old, new)) = difference else {
        return first.result.clone().and(second.result.clone());
    };
    let detail = "the same events lead to different answers. Look for a clock, random numbers of \
                  your own, the order of a hash table, or a variable that survives a start event";
    let violation = Violation::new(DETERMINISM, detail.into()).quoting("event", &old.event);
    Err(violation.quoting("first answer", &old.answer).quoting("second answer", &new.answer))
}

impl Outcome {
    pub fn property(&self) -> Option<&'static str> {
        self.result.as_ref().err().map(|it| it.property)
    }

    /// Whether running it again would give the same result, and soon.
    pub fn is_repeatable(&self) -> bool {
        !matches!(self.property(), Some(NO_HANG | DETERMINISM))
    }

    pub fn is_stuck(&self) -> bool {
        self.property() == Some(LIVENESS)
    }

    fn needed_steps(&self) -> Vec<Step> {
        let Trace { steps, recovery, .. } = &self.trace;
        if self.is_stuck() { steps[..recovery.steps].to_vec() } else { steps.clone() }
    }

    fn vary(&self, pool: &mut Pool, mode: Mode, size: u32, steps: &[Step]) -> Outcome {
        let outcome = run(Cluster::new(pool, mode, self.stage, self.seed, size), |cluster| {
            steps.iter().try_for_each(|&step| cluster.execute(step))?;
            if self.is_stuck() { cluster.check_liveness(self.trace.recovery.plan) } else { Ok(()) }
        });
        Outcome { origin: self.origin.clone(), ..outcome }
    }

    /// The same run with its scenes.
    pub fn record(&self, pool: &mut Pool) -> Outcome {
        self.vary(pool, Mode::Record, self.size, &self.needed_steps())
    }

    pub fn shrink(&mut self, pool: &mut Pool) {
        let mut condensed = self.trace.condensed.clone();
        if self.is_stuck() {
            condensed.truncate(self.trace.recovery.condensed);
        }
        self.attempt(pool, self.size, &condensed);
        shrink::shrink(self.size, self.needed_steps(), &mut |size, kept| {
            self.attempt(pool, size, &kept)
        });
    }

    fn attempt(
        &mut self,
        pool: &mut Pool,
        size: u32,
        steps: &[Step],
    ) -> (usize, Option<Vec<Step>>) {
        if size > self.size {
            return (0, None);
        }
        let outcome = self.vary(pool, Mode::Quiet, size, steps);
        // One hang takes longer than all other attempts together.
        let cost = if outcome.is_repeatable() { outcome.trace.steps.len() } else { usize::MAX };
        if outcome.property() != self.property() {
            return (cost, None);
        }
        *self = outcome;
        (cost, Some(self.needed_steps()))
    }
}
