//! A channel that wakes a thread, and holds at most one message.
//!
//! A notification usually carries no data: the woken thread takes all the work that has
//! accumulated. Sending never blocks.
//!
//! The receiver parks its thread instead of blocking in the channel. `Receiver::recv` yields the
//! processor several times before it sleeps, and on a busy host each yield gives away a whole time
//! slice. A thread that `Select` wakes needs a lock that the sender still holds, and sleeps again.

use std::sync::Arc;
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, TryRecvError, TrySendError, bounded};

use crate::locks::Mutex;

/// The sending end. Any number of threads may hold a clone.
#[derive(Debug)]
pub struct Notifier<T = ()>(Arc<(Sender<T>, Unparker)>);

/// The receiving end, owned by the thread to be woken. Only one thread may wait at a time.
#[derive(Debug)]
pub struct Wakeups<T = ()> {
    messages: Receiver<T>,
    parked: Parked,
}

/// The receiving thread, if it may be asleep.
type Parked = Arc<Mutex<Option<Thread>>>;

/// Also wakes the thread when it is dropped, which is after the channel has been closed.
#[derive(Debug)]
struct Unparker(Parked);

/// Creates both ends.
pub fn notifier<T>() -> (Notifier<T>, Wakeups<T>) {
    let (sender, messages) = bounded(1);
    let parked = Parked::default();
    (Notifier(Arc::new((sender, Unparker(Arc::clone(&parked))))), Wakeups { messages, parked })
}

impl<T> Notifier<T> {
    /// Fails if the last message has not been received.
    pub fn try_send(&self, message: T) -> Result<(), TrySendError<T>> {
        let (sender, unparker) = &*self.0;
        sender.try_send(message).inspect(|()| unparker.unpark())
    }
}

impl Notifier {
    /// Wakes the thread, or makes its next wait return at once.
    pub fn notify(&self) {
        let _already_pending = self.try_send(());
    }
}

impl<T> Clone for Notifier<T> {
    fn clone(&self) -> Notifier<T> {
        Notifier(Arc::clone(&self.0))
    }
}

impl Unparker {
    fn unpark(&self) {
        let parked = self.0.lock().take();
        parked.inspect(Thread::unpark);
    }
}

impl Drop for Unparker {
    fn drop(&mut self) {
        self.unpark();
    }
}

impl<T> Wakeups<T> {
    /// Blocks until there is a message. Returns `None` at the deadline, or once every [`Notifier`]
    /// has been dropped.
    pub fn receive(&self, deadline: Option<Instant>) -> Option<T> {
        self.receive_with(deadline, || ())
    }

    /// Like `receive`. Without a deadline, it calls `on_idle` each time before the thread parks.
    pub fn receive_with(&self, deadline: Option<Instant>, on_idle: impl Fn()) -> Option<T> {
        loop {
            // First, so that whoever sends after the check finds the thread.
            self.parked.lock().replace(thread::current());
            match (self.messages.try_recv(), deadline) {
                (Err(TryRecvError::Empty), None) => {
                    on_idle();
                    thread::park();
                }
                (Err(TryRecvError::Empty), Some(deadline)) => {
                    thread::park_timeout(deadline.checked_duration_since(Instant::now())?);
                }
                (result, _) => return result.ok(),
            }
        }
    }

    /// The message, if there is one now.
    pub fn try_receive(&self) -> Option<T> {
        self.messages.try_recv().ok()
    }

    /// Whether the next wait would return at once.
    pub fn is_pending(&self) -> bool {
        !self.messages.is_empty()
    }
}

impl Wakeups {
    /// Blocks until notified. Returns `false` once every [`Notifier`] has been dropped.
    pub fn wait(&self) -> bool {
        self.receive(None).is_some()
    }

    /// Blocks until notified, for at most `timeout`. Returns whether it was notified.
    pub fn wait_timeout(&self, timeout: Duration) -> bool {
        self.receive(Instant::now().checked_add(timeout)).is_some()
    }
}

/// Blocks until `condition` holds or the timeout has passed, for a state that notifies nobody.
pub fn poll_until(timeout: Duration, condition: impl Fn() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() >= timeout {
            return false;
        }
        thread::sleep(Duration::from_millis(1));
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_wakeup_is_lost_and_the_last_notifier_ends_the_wait() {
        let (ping, pings) = notifier();
        let (pong, pongs) = notifier();
        thread::spawn(move || {
            while pings.wait() {
                pong.notify();
            }
        });
        let started = Instant::now();
        let timeout = Duration::from_secs(60);
        for _ in 0..2_000 {
            ping.notify();
            assert!(pongs.wait_timeout(timeout));
        }
        assert!(!pongs.wait_timeout(Duration::from_millis(5)));
        drop(ping);
        assert!(!pongs.wait_timeout(timeout));
        assert!(started.elapsed() < timeout);
    }
}
