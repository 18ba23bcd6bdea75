//! A channel that only wakes a thread.
//!
//! A notification carries no data: the woken thread takes all the work that has accumulated. The
//! channel therefore holds at most one, and sending never blocks.

use std::time::Duration;

use crossbeam_channel::{Receiver, Select, Sender, bounded};

/// The sending end. Any number of threads may hold a clone.
#[derive(Clone, Debug)]
pub struct Notifier(Sender<()>);

/// The receiving end, owned by the thread to be woken.
#[derive(Debug)]
pub struct Wakeups(Receiver<()>);

/// Creates both ends.
pub fn notifier() -> (Notifier, Wakeups) {
    let (sender, receiver) = bounded(1);
    (Notifier(sender), Wakeups(receiver))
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
        receive(&self.0).is_some()
    }

    /// Whether the next wait would return at once.
    pub fn is_pending(&self) -> bool {
        !self.0.is_empty()
    }

    /// Blocks until notified, for at most `timeout`. Returns whether it was notified.
    pub fn wait_timeout(&self, timeout: Duration) -> bool {
        let mut select = Select::new();
        select.recv(&self.0);
        select.select_timeout(timeout).is_ok_and(|ready| ready.recv(&self.0).is_ok())
    }
}

/// A blocking receive; `None` once all senders are gone.
///
/// `Receiver::recv` yields the processor several times before it sleeps. On a busy host each yield
/// gives away a whole time slice, which a message cannot cut short. `Select` sleeps at once.
pub fn receive<T>(receiver: &Receiver<T>) -> Option<T> {
    let mut select = Select::new();
    select.recv(receiver);
    select.select().recv(receiver).ok()
}
