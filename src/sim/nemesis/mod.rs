//! The fault injector ("nemesis" is Jepsen's name for it): decides what goes wrong, and when.
//!
//! Faults are plain data, drawn before the run starts. A failing run can therefore be repeated with
//! parts of its schedule removed, until only the faults that cause the failure remain. This module
//! only decides; `world` applies the effects.
//!
//! A crash at a random time rarely hits a leader between two steps of its work, yet the hard cases
//! of the paper (Figure 8) consist of exactly such crashes. So the world reports what each server
//! has just done (`moment`). Some scheduled faults wait for a leader to reach a [`Trigger`], and
//! every kind of event has strikes that wait for it (`strike`, `effect`). Further faults are drawn
//! when a leader appends a change of the membership or of the cluster version (`interruption`).
//! Most faults hold back while a cluster that has stopped committing recovers (`respite`).
//!
//! Invariant: no fault loses synced data, unless it loses the whole disk (`wipes`). No protocol is
//! safe on a disk that lies about `fsync`.

mod duplicates;
mod effect;
mod fault;
mod interruption;
mod kinds;
mod moment;
mod operator;
mod outage;
mod respite;
mod schedule;
mod strike;
mod wipes;

pub(super) use duplicates::{DelayedDuplicates, Duplicate};
pub(super) use effect::{Effect, Scene};
pub(super) use fault::Links;
pub use fault::{CrashKind, Fault, FaultKind, LeaderFault, Trigger};
pub(super) use interruption::{Interruption, PendingChange};
pub use kinds::Kinds;
pub(super) use moment::{Act, Moment, Stage, Subject};
pub(super) use operator::{AdminRequest, MembershipPlan};
pub use outage::Outage;
use respite::Respite;
pub(super) use schedule::draw_schedule;
use strike::Strikes;
pub(super) use strike::{Strike, draw_strikes};
pub(super) use wipes::Wipes;

/// The fault injector's state during a run.
#[derive(Debug)]
pub(super) struct Nemesis {
    /// The fault phase is over: no further fault starts.
    pub(super) stopped: bool,
    /// The minority outage in progress, if any.
    pub(super) outage: Option<Outage>,
    /// The interruption of a change that is in progress, if any.
    pub(super) interruption: Option<Interruption>,
    /// Faults that wait for their trigger, by position in the schedule, oldest first.
    armed: Vec<(Trigger, u16)>,
    strikes: Strikes,
    pub(super) respite: Respite,
}

impl Nemesis {
    pub(super) fn new(seed: u64, strikes: &[Strike]) -> Nemesis {
        let strikes = Strikes::new(strikes);
        let respite = Respite::draw(seed);
        Nemesis {
            stopped: false,
            outage: None,
            interruption: None,
            armed: Vec::new(),
            strikes,
            respite,
        }
    }

    /// The strike, if any, that an event of this kind sets off.
    pub(super) fn fire_strike(&mut self, moment: Moment, step: u64) -> Option<Strike> {
        if self.stopped { None } else { self.strikes.fire(moment, step, self.respite.is_granted()) }
    }

    /// Holds back a fault until some leader reaches `trigger`.
    pub(super) fn arm(&mut self, trigger: Trigger, fault: u16) {
        self.armed.push((trigger, fault));
    }

    /// Removes and returns the oldest fault that waits for `trigger`.
    pub(super) fn fire(&mut self, trigger: Trigger) -> Option<u16> {
        if self.stopped || self.respite.is_granted() {
            return None;
        }
        let position = self.armed.iter().position(|(armed, _)| *armed == trigger)?;
        Some(self.armed.remove(position).1)
    }
}
