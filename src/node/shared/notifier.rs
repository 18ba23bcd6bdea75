//! A channel that only wakes a thread.
//!
//! A notification carries no data: the woken thread takes all the work that has accumulated. The
//! channel therefore holds at most one, and sending never blocks.

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;

/// The sending end. Any number of threads may hold a clone.
#[derive(Clone, Debug)]
pub struct Notifier(SyncSender<()>);

/// The receiving end. Only one thread waits on it; the mutex lets it be part of shared state.
///
/// It is the standard library's channel because that one sleeps at once. Crossbeam's yields the
/// processor first, and on a busy host each yield gives away a whole time slice.
#[derive(Debug)]
pub struct Wakeups(Mutex<Receiver<()>>);

/// Creates both ends.
pub fn notifier() -> (Notifier, Wakeups) {
    let (sender, receiver) = sync_channel(1);
    (Notifier(sender), Wakeups(Mutex::new(receiver)))
}

impl Notifier {
    /// Wakes the thread, or makes its next wait return at once.
    pub fn notify(&self) {
        let _already_pending = self.0.try_send(());
    }
}

impl Wakeups {
    /// Blocks until notified. Returns `false` once every [`Notifier`] has been dropped.
    pub fn wait(&self) -> bool {
        self.0.lock().recv().is_ok()
    }

    /// Blocks until notified, for at most `timeout`. Returns whether it was notified.
    pub fn wait_timeout(&self, timeout: Duration) -> bool {
        self.0.lock().recv_timeout(timeout).is_ok()
    }
}
