//! What a failure report needs from the world, and a per-thread copy of it.
//!
//! Where panics do not unwind, the panic hook is the last code to run on a failed run's thread, and
//! it cannot reach the world. So the world keeps the copy up to date as it goes.

use std::cell::RefCell;
use std::panic::Location;

use super::{Capture, Coverage, World};
use crate::sim::base::Stats;
use crate::sim::check::Offender;
use crate::sim::nemesis::{Fault, Strike};

/// How far a run has come.
#[derive(Debug, Default)]
pub(in crate::sim) struct Progress {
    pub(in crate::sim) stats: Stats,
    /// The faults that were injected. One that was aimed at a leader names its victim.
    pub(in crate::sim) faults: Vec<Fault>,
    /// The strikes that have fired.
    pub(in crate::sim) strikes: Vec<Strike>,
    /// Known only once the run has ended without a panic.
    pub(in crate::sim) coverage: Coverage,
    /// The lines that the trace has kept.
    pub(in crate::sim) transcript: Vec<String>,
    /// What has been recorded for a replay.
    pub(in crate::sim) capture: Option<Box<Capture>>,
    /// The request that the check of the history has failed on. Known only in a recorded run.
    pub(in crate::sim) offender: Option<Offender>,
    /// The file and line of a panic.
    pub(in crate::sim) panicked_at: Option<String>,
}

thread_local! {
    static COPY: RefCell<Option<Progress>> = const { RefCell::new(None) };
}

impl Progress {
    /// Starts to record the run on this thread.
    pub(in crate::sim) fn begin() {
        COPY.set(Some(Progress::default()));
    }

    pub(in crate::sim) fn note_panic(location: Option<&Location>) {
        update(|copy| copy.panicked_at = location.map(|it| format!("{}:{}", it.file(), it.line())));
    }

    /// Stops recording, and returns the record.
    pub(in crate::sim) fn take() -> Progress {
        COPY.take().unwrap_or_default()
    }
}

impl World {
    pub(in crate::sim) fn copy_stats(&self) {
        update(|copy| copy.stats = self.stats);
    }

    pub(in crate::sim) fn copy_coverage(&self) {
        update(|copy| copy.coverage = self.coverage.clone());
    }
}

pub(super) fn update(change: impl FnOnce(&mut Progress)) {
    COPY.with_borrow_mut(|copy| copy.as_mut().map(change));
}
