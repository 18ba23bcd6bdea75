//! Reports a failed assertion in the server like any other violation.
//!
//! Where panics unwind (`cargo test`), `run_plan` catches them, and this hook only silences the
//! repeated runs of minimization. A release build aborts on panic, because a server must not
//! outlive one of its threads. There the hook replays the seed on another thread, which prints the
//! last steps before the process ends.

use std::cell::{Cell, RefCell};
use std::panic::{self, PanicHookInfo};
use std::sync::Once;

use super::minimize::TRACED_STEPS;
use super::{Options, run_to_end};
use crate::sim::base::Trace;
use crate::sim::plan::Plan;
use crate::sim::world::World;

thread_local! {
    /// The options and seed of the run on this thread, if any.
    static RUNNING: RefCell<Option<(Options, u64)>> = const { RefCell::new(None) };
    /// That run's current step.
    static STEP: Cell<u64> = const { Cell::new(0) };
}

/// Attributes panics on this thread to `seed`, until [`end`].
pub(super) fn begin(options: &Options, seed: u64) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = panic::take_hook();
        panic::set_hook(Box::new(move |info| match RUNNING.with_borrow_mut(Option::take) {
            Some((options, seed)) => report(&options, seed, info),
            None => previous_hook(info),
        }));
    });
    RUNNING.with_borrow_mut(|running| *running = Some((options.clone(), seed)));
}

pub(super) fn at_step(step: u64) {
    STEP.set(step);
}

pub(super) fn end() {
    RUNNING.with_borrow_mut(|running| *running = None);
}

fn report(options: &Options, seed: u64, info: &PanicHookInfo) {
    if cfg!(panic = "unwind") {
        return; // `run_plan` catches it
    }
    let from = STEP.get().saturating_sub(TRACED_STEPS);
    let (options, plan) = (options.clone(), Plan::draw(seed, options.servers, options.faults));
    // Print this first, because the replay ends the process.
    let command = options.command(seed);
    eprintln!("seed {seed} fails an assertion of the server: {info}\nreplay: {command}\n");
    let replay = std::thread::spawn(move || {
        let mut world = World::new(plan, Trace::printed(from));
        // The replay panics at the same step, which aborts the process.
        let _ = run_to_end(&mut world, &options);
    });
    let _ = replay.join();
}
