//! The fault injector ("nemesis" is Jepsen's name for it): decides what goes wrong, and when.
//!
//! Faults are plain data, drawn before the run starts. A failing run can therefore be repeated with
//! parts of its schedule removed, until only the faults that cause the failure remain. This module
//! only decides; `world` applies the effects.
//!
//! A crash at a random time rarely hits a leader between two steps of its work, yet the hard cases
//! of the paper (Figure 8) consist of exactly such crashes. So some faults wait for a [`Trigger`]:
//! a leader has just been elected, has synced, has sent entries, or has committed. Others
//! are drawn when a leader appends a membership change (`interruption`).
//!
//! Invariant: no fault loses synced data, unless it loses the whole disk (`wipes`). No protocol is
//! safe on a disk that lies about `fsync`.

mod duplicates;
mod fault;
mod interruption;
mod kinds;
mod operator;
mod outage;
mod schedule;
mod wipes;

pub(super) use duplicates::{DelayedDuplicates, Duplicate};
pub use fault::{CrashKind, Fault, FaultKind, LeaderFault, Trigger};
pub(super) use interruption::{Interruption, PendingChange};
pub use kinds::Kinds;
pub(super) use operator::{AdminRequest, MembershipPlan};
pub use outage::Outage;
pub(super) use schedule::draw_schedule;
pub(super) use wipes::Wipes;

/// The fault injector's state during a run.
#[derive(Debug, Default)]
pub(super) struct Nemesis {
    /// The fault phase is over: no further fault starts.
    pub(super) stopped: bool,
    /// The minority outage in progress, if any.
    pub(super) outage: Option<Outage>,
    /// The interruption of a membership change that is in progress, if any.
    pub(super) interruption: Option<Interruption>,
    /// Faults that wait for their trigger, by position in the schedule, oldest first.
    armed: Vec<(Trigger, u16)>,
}

impl Nemesis {
    /// Holds back a fault until some leader reaches `trigger`.
    pub(super) fn arm(&mut self, trigger: Trigger, fault: u16) {
        self.armed.push((trigger, fault));
    }

    /// Removes and returns the oldest fault that waits for `trigger`.
    pub(super) fn fire(&mut self, trigger: Trigger) -> Option<u16> {
        if self.stopped {
            return None;
        }
        let position = self.armed.iter().position(|(armed, _)| *armed == trigger)?;
        Some(self.armed.remove(position).1)
    }
}
