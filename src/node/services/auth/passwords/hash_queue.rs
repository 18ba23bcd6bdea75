//! The slow hashes that wait for a thread.
//!
//! Requesters take turns, one hash each. A flood of guesses therefore delays only itself, and
//! whoever cannot be told from it.

use std::collections::{HashMap, VecDeque};

use crate::config::limits::{HASH_QUEUE_MAX, HASH_QUEUE_PER_REQUESTER_MAX};
use crate::locks::{Condvar, Mutex};
use crate::node::client::socket::ClientHost;

/// Work that computes a slow hash.
pub type Job = Box<dyn FnOnce() + Send>;

/// Who takes a turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Requester {
    /// ACL SETUSER, or the server itself. Attempts cannot use up its places.
    Operator,
    /// The attempts from one address for one user. Connections that have failed before queue
    /// separately, so that a new connection does not wait behind them.
    Attempts { host: ClientHost, user_id: Option<u64>, is_retry: bool },
}

/// A bounded queue that is fair among requesters.
#[derive(Default)]
pub struct HashQueue {
    state: Mutex<State>,
    has_jobs: Condvar,
}

#[derive(Default)]
struct State {
    /// The keys of `jobs`, in the order of their turns.
    turns: VecDeque<Requester>,
    /// No list is empty.
    jobs: HashMap<Requester, VecDeque<Job>>,
    count: usize,
}

impl HashQueue {
    /// Adds a job, unless the queue or the requester's share of it is full.
    #[must_use]
    pub fn push(&self, requester: Requester, job: Job) -> bool {
        let mut state = self.state.lock();
        let queued = state.jobs.get(&requester).map_or(0, VecDeque::len);
        let is_full = state.count >= HASH_QUEUE_MAX && requester != Requester::Operator;
        if is_full || queued >= HASH_QUEUE_PER_REQUESTER_MAX {
            return false;
        }
        if queued == 0 {
            state.turns.push_back(requester);
        }
        state.jobs.entry(requester).or_default().push_back(job);
        state.count += 1;
        self.has_jobs.notify_one();
        true
    }

    /// Runs `work` on a hashing thread and waits for its result. `None` if the queue is full.
    pub fn run<R: Send + 'static>(&self, work: impl FnOnce() -> R + Send + 'static) -> Option<R> {
        let (sender, result) = crossbeam_channel::bounded(1);
        let job = Box::new(move || drop(sender.send(work())));
        self.push(Requester::Operator, job).then(|| result.recv().ok())?
    }

    /// Blocks until there is a job, and takes the one whose turn it is.
    pub fn pop(&self) -> Job {
        let mut state = self.state.lock();
        let requester = loop {
            match state.turns.pop_front() {
                Some(requester) => break requester,
                None => self.has_jobs.wait(&mut state),
            }
        };
        let mut jobs = state.jobs.remove(&requester).unwrap_or_default();
        let job = jobs.pop_front().expect("only a requester with jobs has a turn");
        if !jobs.is_empty() {
            state.jobs.insert(requester, jobs);
            state.turns.push_back(requester);
        }
        state.count -= 1;
        job
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn attempts(user_id: u64) -> Requester {
        let host = ClientHost::of(Ipv4Addr::LOCALHOST.into());
        Requester::Attempts { host, user_id: Some(user_id), is_retry: false }
    }

    #[test]
    fn a_flood_delays_another_requester_by_one_hash() {
        let queue = HashQueue::default();
        let (sender, done) = crossbeam_channel::unbounded();
        let push = |user_id| {
            let sender = sender.clone();
            queue.push(attempts(user_id), Box::new(move || sender.send(user_id).expect("open")))
        };
        assert_eq!((0..1000).filter(|_| push(1)).count(), HASH_QUEUE_PER_REQUESTER_MAX);
        assert!(push(2));
        (0..3).for_each(|_| queue.pop()());
        assert_eq!(done.try_iter().collect::<Vec<_>>(), [1, 2, 1]);
    }

    #[test]
    fn a_queue_full_of_attempts_still_takes_an_operator() {
        let queue = HashQueue::default();
        let accepted = (0..5000).filter(|user_id| queue.push(attempts(*user_id), Box::new(|| ())));
        assert_eq!(accepted.count(), HASH_QUEUE_MAX);
        assert!(queue.push(Requester::Operator, Box::new(|| ())));
    }
}
