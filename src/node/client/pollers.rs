//! The polling threads together: which of them gets a new client, and when their requests are sent.
//!
//! One thread submits the requests of all ready clients at once, so they share a frame and an
//! fsync. Several threads would each cause their own. So a thread that has submitted leaves the
//! sending to another thread that is awake, whose requests then join the same batch. The last
//! thread to go to sleep sends, and threads that never sleep send once each of them has had about
//! one round.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use super::PollQueue;

#[derive(Default)]
pub struct Pollers {
    /// Empty without fast paths.
    queues: Vec<Arc<PollQueue>>,
    /// While requests are held back: one more than the number of rounds that have ended since.
    held_rounds: AtomicUsize,
}

impl Pollers {
    pub fn new(queues: Vec<Arc<PollQueue>>) -> Pollers {
        Pollers { queues, held_rounds: AtomicUsize::new(0) }
    }

    pub fn get(&self, number: usize) -> Arc<PollQueue> {
        Arc::clone(&self.queues[number])
    }

    pub fn are_several(&self) -> bool {
        self.queues.len() > 1
    }

    /// The thread with the fewest clients. If it cannot be started, one that runs already.
    pub fn least_loaded(&self) -> Option<&Arc<PollQueue>> {
        let best = self.queues.iter().min_by_key(|it| it.clients.load(Relaxed))?;
        best.thread.start().then_some(best).or_else(|| self.running().next())
    }

    /// The other threads that have been started.
    pub fn besides(&self, own: &PollQueue) -> impl Iterator<Item = &Arc<PollQueue>> {
        self.running().filter(move |other| !std::ptr::eq(own, &***other))
    }

    fn running(&self) -> impl Iterator<Item = &Arc<PollQueue>> {
        self.queues.iter().filter(|it| it.thread.is_started())
    }

    /// A thread has submitted requests without sending them.
    pub fn hold(&self) {
        self.held_rounds.fetch_max(1, SeqCst);
    }

    /// Whether this thread, which has submitted the requests of a round, must send all held ones.
    pub fn must_send_after_round(&self, own: &PollQueue) -> bool {
        let count = |rounds| (rounds > 0).then_some(rounds + 1);
        let Ok(rounds) = self.held_rounds.fetch_update(SeqCst, SeqCst, count) else { return false };
        (rounds >= self.queues.len() || self.is_alone(own)) && self.take_held()
    }

    /// The same for a thread that has announced its sleep. Of two threads that do so at once, at
    /// least one sees the other's announcement.
    pub fn must_send_before_sleep(&self, own: &PollQueue) -> bool {
        self.held_rounds.load(SeqCst) > 0 && self.is_alone(own) && self.take_held()
    }

    fn is_alone(&self, own: &PollQueue) -> bool {
        self.besides(own).all(|other| other.may_sleep.load(SeqCst))
    }

    fn take_held(&self) -> bool {
        self.held_rounds.swap(0, SeqCst) > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::spawner::Spawner;

    /// Three threads that are awake, of which the first has just submitted.
    fn holding() -> (Pollers, [Arc<PollQueue>; 3]) {
        let thread = || Spawner::<()>::simulated().lazy("client-poller", |_| ());
        let queues = [(); 3].map(|()| PollQueue::new(None, thread()));
        let pollers = Pollers::new(queues.to_vec());
        pollers.hold();
        (pollers, queues)
    }

    #[test]
    fn the_last_thread_to_sleep_sends_the_held_requests() {
        let (pollers, queues) = holding();
        let sleep = |queue: Arc<PollQueue>| {
            queue.may_sleep.store(true, SeqCst);
            pollers.must_send_before_sleep(&queue)
        };
        assert_eq!(queues.map(sleep), [false, false, true]);
    }

    #[test]
    fn threads_that_never_sleep_send_once_for_a_round_of_each() {
        let (pollers, queues) = holding();
        let sends = [0, 1, 2, 0].map(|at| pollers.must_send_after_round(&queues[at]));
        assert_eq!(sends, [false, false, true, false]);
    }
}
