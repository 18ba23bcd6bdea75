//! Counters that describe a run.

use super::Micros;

/// Totals of one run, or of many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Inputs given to servers.
    pub steps: u64,
    /// Virtual time, in microseconds.
    pub simulated: Micros,
    /// Elections started.
    pub elections: u64,
    /// Elections won.
    pub leaders: u64,
    /// Logs truncated by a new leader.
    pub truncations: u64,
    /// Server crashes.
    pub crashes: u64,
    /// Faults injected.
    pub faults: u64,
    /// Minority outages that continued after the other faults had stopped.
    pub absences: u64,
    /// Message batches delivered.
    pub messages: u64,
    /// Writes submitted to disks.
    pub writes: u64,
    /// Entries committed.
    pub committed: u64,
    /// Snapshots that servers took of their own state.
    pub snapshots: u64,
    /// Snapshots received from a leader and installed.
    pub installs: u64,
    /// Leadership transfers started by the operator.
    pub handovers: u64,
    /// Membership changes, counted once at each server that saw the change.
    pub memberships: u64,
    /// Client requests in the checked history.
    pub operations: u64,
    /// Requests that were answered with a result.
    pub done: u64,
    /// Requests that were refused.
    pub refused: u64,
    /// Histories on which the linearizability search exceeded its bound.
    pub undecided: u64,
    /// A hash of the run's event times, terms and commit indexes, to compare two runs.
    pub fingerprint: u64,
}

impl Stats {
    pub(crate) fn mix(&mut self, number: u64) {
        self.fingerprint = (self.fingerprint ^ number).wrapping_mul(0x0000_0100_0000_01b3);
        self.fingerprint ^= self.fingerprint >> 29;
    }

    /// Adds another run's totals.
    pub fn add(&mut self, other: &Stats) {
        self.steps += other.steps;
        self.simulated += other.simulated;
        self.elections += other.elections;
        self.leaders += other.leaders;
        self.truncations += other.truncations;
        self.crashes += other.crashes;
        self.faults += other.faults;
        self.absences += other.absences;
        self.messages += other.messages;
        self.writes += other.writes;
        self.committed += other.committed;
        self.snapshots += other.snapshots;
        self.installs += other.installs;
        self.handovers += other.handovers;
        self.memberships += other.memberships;
        self.operations += other.operations;
        self.done += other.done;
        self.refused += other.refused;
        self.undecided += other.undecided;
        self.mix(other.fingerprint);
    }
}
