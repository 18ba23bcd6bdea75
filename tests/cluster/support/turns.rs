//! Limits how many tests have servers at the same time.
//!
//! The test harness assumes that a test needs one core. Here a test has several servers and their
//! clients, with deadlines that they would miss if every core had a cluster of its own.

use std::sync::LazyLock;
use std::thread;

use crossbeam_channel::{Receiver, Sender, bounded};

const CORES_PER_TEST: usize = 4;

/// Tests mostly wait, so even two cores are enough for this many.
const TESTS_MIN: usize = 4;

/// A semaphore: the channel holds one message for each test that has its turn.
static TURNS: LazyLock<(Sender<()>, Receiver<()>)> = LazyLock::new(|| {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    bounded((cores / CORES_PER_TEST).max(TESTS_MIN))
});

struct Turn;

impl Drop for Turn {
    fn drop(&mut self) {
        TURNS.1.try_recv().expect("this turn's message");
    }
}

/// The turn lasts until the test's thread ends, so a test can have several clusters.
pub fn wait_for_turn() {
    thread_local! {
        static TURN: Turn = TURNS.0.send(()).map(|()| Turn).expect("the channel stays open");
    }
    // Only the harness names its threads. A test's own threads must not wait for the test to end.
    if thread::current().name().is_some() {
        TURN.with(|_| ());
    }
}
