//! Shortens a failing run.

use super::{Action, Step};

/// The steps that all attempts to shrink one run may execute together. A budget in steps, unlike
/// one in seconds, gives the same result on every machine.
const SHRINK_STEPS_MAX: usize = 40_000;
/// An attempt counts as at least this many steps, which bounds the blocked threads.
const ATTEMPT_STEPS_MIN: usize = 20;

/// Runs these steps on a cluster of this size. Returns how many steps it has executed and, if the
/// run has failed in the same way, the steps that the failure needs.
type Run<'a> = &'a mut dyn FnMut(u32, Vec<Step>) -> (usize, Option<Vec<Step>>);

/// Removes steps for as long as the run still fails in the same way (delta debugging).
pub fn shrink(size: u32, steps: Vec<Step>, run: Run) {
    let mut shrinker = Shrinker { size, steps, run, budget: SHRINK_STEPS_MAX };
    let mut length = usize::MAX;
    while std::mem::replace(&mut length, shrinker.steps.len()) > length {
        for size in 3..shrinker.size {
            shrinker.attempt(size, shrinker.steps.to_vec());
        }
        for id in 1..=shrinker.size {
            shrinker.remove(|_, step| step.server.0 == id);
        }
        let mut chunk = length.next_power_of_two();
        while chunk > 0 {
            for start in (0..shrinker.steps.len()).step_by(chunk).rev() {
                shrinker.remove(|at, _| (start..start + chunk).contains(&at));
            }
            chunk /= 2;
        }
        if shrinker.steps.len() == length {
            shrinker.escape();
        }
    }
}

struct Shrinker<'a> {
    size: u32,
    steps: Vec<Step>,
    run: Run<'a>,
    budget: usize,
}

impl Shrinker<'_> {
    fn remove(&mut self, is_removed: impl Fn(usize, &Step) -> bool) {
        let kept = self.steps.iter().enumerate().filter(|(at, step)| !is_removed(*at, step));
        let steps: Vec<Step> = kept.map(|(_, step)| *step).collect();
        if steps.len() < self.steps.len() {
            self.attempt(self.size, steps);
        }
    }

    /// Tries what removing neighbours cannot do: one timeout for many ticks, and distant pairs.
    fn escape(&mut self) {
        for at in (0..self.steps.len()).rev() {
            let mut steps = self.steps.to_vec();
            if let Some(step) = steps.get_mut(at).filter(|it| it.action == Action::Tick) {
                step.action = Action::Timeout;
                self.attempt(self.size, steps);
            }
        }
        for distance in 1..self.steps.len() {
            for first in 0..self.steps.len().saturating_sub(distance) {
                self.remove(|at, _| at == first || at == first + distance);
            }
        }
    }

    fn attempt(&mut self, size: u32, steps: Vec<Step>) {
        if self.budget > 0 {
            let (executed, needed) = (self.run)(size, steps);
            self.budget = self.budget.saturating_sub(executed.max(ATTEMPT_STEPS_MIN));
            if let Some(steps) = needed {
                self.size = size;
                self.steps = steps;
            }
        }
    }
}
