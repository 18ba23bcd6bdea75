//! Checks the blocking pops against the replayed log.
//!
//! - What a wait has taken in the log is what its client got. After an unknown outcome or a
//!   disconnection that may be one pop, and after null or an error it is nothing.
//! - A client gets null only if each of its keys had nothing for it at some moment of its wait.
//! - No wake-up is lost: while a key has elements, one of its waiters has a request in flight.
//! - Waiting adds nothing to the log: each attempt is for an element of its own.

use super::replay::Replay;
use crate::sim::base::{CheckResult, ensure, id_of};
use crate::sim::check::waits::{Ending, Wait, WaitChecker};

impl Replay {
    pub(super) fn check_waits(&self, waits: &WaitChecker) -> CheckResult {
        waits.deliveries.check_confirmed(&self.model.confirmed_pops)?;
        waits.all().iter().enumerate().try_for_each(|(number, wait)| {
            let name =
                || format!("waiter {number} at {}, {},", id_of(wait.host), wait.pop.statement);
            self.check_taken(number, wait, &name)?;
            self.check_null(wait, &name)?;
            self.check_decisions(wait, &name)
        })
    }

    fn check_taken(&self, number: usize, wait: &Wait, name: &dyn Fn() -> String) -> CheckResult {
        let attempts = self.attempts.get(&number).map_or(&[][..], Vec::as_slice);
        let endings = attempts.iter().map(|(_, outcome)| Ending::of(outcome));
        let taken: Vec<Ending> = endings.filter(|it| matches!(it, Ending::Took(_))).collect();
        let ending = wait.ending.as_ref().map(|(_, ending)| ending);
        let holds = match ending {
            Some(ending @ Ending::Took(_)) => taken == std::slice::from_ref(ending),
            Some(Ending::Null | Ending::Failed) => taken.is_empty(),
            Some(Ending::Unknown) | None => taken.len() <= 1,
        };
        ensure(holds, "A waiter gets what it takes", || {
            format!("{} ends with {ending:?}\n    (index, result) in the log: {attempts:?}", name())
        })
    }

    fn check_null(&self, wait: &Wait, name: &dyn Fn() -> String) -> CheckResult {
        let Some((ret, Ending::Null)) = wait.ending else { return Ok(()) };
        let indexes = self.committed_by(wait.call.saturating_sub(1))..=self.committed_by(ret);
        let was_empty = |key| {
            indexes
                .clone()
                .any(|index| self.model.elements(&wait.pop, key, index).unwrap_or(0) == 0)
        };
        ensure(wait.pop.keys.iter().all(was_empty), "Null means that a key was empty", || {
            format!("{} gets null, but a key has elements at all of {indexes:?}", name())
        })
    }

    fn check_decisions(&self, wait: &Wait, name: &dyn Fn() -> String) -> CheckResult {
        let elements =
            |index| wait.pop.keys.iter().map(move |key| self.model.elements(&wait.pop, key, index));
        for &index in &wait.asleep_at {
            let found: usize = elements(index).flatten().sum();
            ensure(found == 0, "No wake-up is lost", || {
                format!("{} sleeps at index {index}, where {found} elements are waiting", name())
            })?;
        }
        for &(index, needed) in &wait.attempts {
            // An attempt on a key of another type fetches the error.
            let Some(found) = elements(index).sum::<Option<usize>>() else { continue };
            ensure(found >= needed, "Waiting adds nothing to the log", || {
                format!("{} makes attempt {needed} for {found} elements at index {index}", name())
            })?;
        }
        Ok(())
    }
}
