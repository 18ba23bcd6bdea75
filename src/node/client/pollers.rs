//! The polling threads together: which of them gets a new client, and when requests are submitted.
//!
//! One thread submits the requests of all ready clients at once, so they share a frame and an
//! fsync. Several threads would each cause their own. So they collect their requests in one batch,
//! which the last thread that is awake submits.
//!
//! The renewals of leases wait in that batch too, even with one thread. They arrive evenly spread,
//! so each would take an fsync, and no client needs the reply at once.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::{Duration, Instant};

use super::{PollQueue, Submission};
use crate::locks::Mutex;
use crate::server::Server;
use crate::server::gateway::ClientId;

/// A batch of this many requests is submitted at once, which bounds their memory.
pub const REQUESTS_MAX: usize = 1024;

/// For how long a request waits for those of the threads that are awake.
const BATCH_DELAY_MAX: Duration = Duration::from_micros(500);

/// For how long renewals wait, unless another request joins them.
const RENEWAL_DELAY: Duration = Duration::from_millis(2);

#[derive(Default)]
pub struct Pollers {
    /// Empty without fast paths.
    queues: Vec<Arc<PollQueue>>,
    /// No other lock is taken under this one.
    batch: Mutex<Option<Batch>>,
    /// Whether there is a batch, for threads that do not take its lock.
    has_batch: AtomicBool,
}

struct Batch {
    requests: Vec<Submission>,
    due_at: Instant,
    has_only_renewals: bool,
}

impl Pollers {
    pub fn new(queues: Vec<Arc<PollQueue>>) -> Pollers {
        Pollers { queues, ..Pollers::default() }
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

    pub fn running(&self) -> impl Iterator<Item = &Arc<PollQueue>> {
        self.queues.iter().filter(|it| it.thread.is_started())
    }

    /// Moves the requests to the batch, unless the caller should submit them itself.
    pub fn collect(&self, requests: &mut Vec<Submission>, now: Instant) {
        let are_renewals = requests.iter().all(|(_, _, request)| request.cost.is_renewal);
        let should_wait = self.are_several() || are_renewals || self.has_batch.load(SeqCst);
        if requests.is_empty() || self.queues.is_empty() || !should_wait {
            return;
        }
        let due_at = now + if are_renewals { RENEWAL_DELAY } else { BATCH_DELAY_MAX };
        let mut batch = self.batch.lock();
        let batch =
            batch.get_or_insert(Batch { requests: Vec::new(), due_at, has_only_renewals: true });
        batch.requests.append(requests);
        batch.due_at = batch.due_at.min(due_at);
        batch.has_only_renewals &= are_renewals;
        self.has_batch.store(true, SeqCst);
    }

    /// When this thread must submit the batch, if there is one.
    ///
    /// A thread announces its sleep before it calls this. So of two threads that go to sleep at
    /// once, at least one finds that it is the last.
    pub fn batch_due_in(&self, own: &PollQueue, now: impl Fn() -> Instant) -> Option<Duration> {
        let batch = self.has_batch.load(SeqCst).then(|| self.batch.lock())?;
        let Batch { requests, due_at, has_only_renewals } = batch.as_ref()?;
        let is_last_awake = self.besides(own).all(|other| other.may_sleep.load(SeqCst));
        Some(match requests.len() >= REQUESTS_MAX || is_last_awake && !has_only_renewals {
            true => Duration::ZERO,
            false => due_at.saturating_duration_since(now()),
        })
    }

    /// Call it also before any other input about a client, which must follow the client's requests.
    /// The batch is taken under the server's mutex, so no batch overtakes another.
    pub fn submit_batch(&self, server: &mut Server) {
        let mut slot = self.batch.lock();
        let Some(batch) = slot.take() else { return };
        self.has_batch.store(false, SeqCst);
        drop(slot);
        server.submit_requests(batch.requests);
    }

    pub fn hang_up(&self, server: &mut Server, client: ClientId) {
        self.submit_batch(server);
        server.hang_up(client);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::request::{Action, Call, Proposal, Statement};
    use crate::node::spawner::Spawner;
    use crate::server::gateway::{Request, Slot};

    fn awake(threads: usize) -> Pollers {
        let thread = || Spawner::<()>::simulated().lazy("client-poller", |_| ());
        Pollers::new((0..threads).map(|_| PollQueue::new(None, thread())).collect())
    }

    /// Offers LEASE with this subcommand on the first thread. Returns when the batch is then due.
    fn offer(pollers: &Pollers, subcommand: &str, now: Instant) -> Option<Duration> {
        let call = Call::new(b"LEASE", vec![subcommand.into(), "1".into()], 0).expect("a call");
        let request = Request::write(&Proposal::Single(Statement::in_first(Action::Call(call))), 0);
        pollers.collect(&mut vec![(ClientId(1), Slot(0), request)], now);
        pollers.batch_due_in(&pollers.get(0), || now)
    }

    #[test]
    fn a_batch_waits_only_for_threads_that_are_awake_and_not_for_long() {
        let pollers = awake(2);
        let now = Instant::now();
        assert_eq!(offer(&pollers, "GRANT", now), Some(BATCH_DELAY_MAX));
        assert_eq!(offer(&pollers, "GRANT", now + BATCH_DELAY_MAX), Some(Duration::ZERO));
        pollers.get(0).may_sleep.store(true, SeqCst);
        assert_eq!(pollers.batch_due_in(&pollers.get(1), || now), Some(Duration::ZERO));
    }

    #[test]
    fn renewals_wait_but_delay_no_other_request() {
        let pollers = awake(1);
        let now = Instant::now();
        assert_eq!(offer(&pollers, "GRANT", now), None);
        assert_eq!(offer(&pollers, "renew", now), Some(RENEWAL_DELAY));
        assert_eq!(offer(&pollers, "GRANT", now), Some(Duration::ZERO));
    }
}
