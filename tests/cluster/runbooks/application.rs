//! The clients that use the cluster while a test follows a runbook: a writer, the holder of a
//! lock, and the worker of a queue.
//!
//! No acknowledged write may be lost, no job may repeat, and the lock must keep its token. Where
//! the manual promises less, the test states the exception.

use std::cell::{Cell, RefCell};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use parking_lot::Mutex;

use super::client::{Client, Credentials, Settings};
use super::hosts::TIMEOUT;
use crate::support::wait_for;

/// Limits the load, because several clusters run at once.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

/// More than the worker can take during a test.
const JOBS: usize = 6000;

/// Only a new connection notices a wrong certificate or address.
const WRITES_PER_CONNECTION: usize = 5;

/// A thread that repeats a step until it is dropped, and records the successful results.
struct Task<T> {
    results: Arc<Mutex<Vec<T>>>,
    /// Held during each step.
    running: Arc<Mutex<()>>,
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl<T: Send + 'static> Task<T> {
    /// `step` gets the number of its results so far.
    fn start(mut step: impl FnMut(usize) -> Option<T> + Send + 'static) -> Task<T> {
        let (stop, stopped) = bounded(1);
        let results = Arc::new(Mutex::new(Vec::new()));
        let running = Arc::new(Mutex::new(()));
        let mut task =
            Task { results: results.clone(), running: running.clone(), stop, thread: None };
        task.thread = Some(thread::spawn(move || {
            while stopped.recv_timeout(REQUEST_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let _running = running.lock();
                let count = results.lock().len();
                let result = step(count);
                results.lock().extend(result);
            }
        }));
        task
    }

    fn count(&self) -> usize {
        self.results.lock().len()
    }

    /// Waits for two results, because the first may be the reply to an earlier request.
    fn wait_for_progress(&self, name: &str) {
        let before = self.count();
        wait_for(&format!("{name} makes progress"), TIMEOUT, || {
            assert!(!self.thread.as_ref().is_some_and(JoinHandle::is_finished), "{name} failed");
            (self.count() >= before + 2).then_some(())
        });
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let has_failed = self.thread.take().is_some_and(|thread| thread.join().is_err());
        assert!(!has_failed || thread::panicking(), "a client failed");
    }
}

#[derive(Debug)]
struct Delivery {
    job: usize,
    /// The pops since the previous delivery whose reply was lost, each perhaps with a job.
    interruptions: usize,
}

/// How many writes had been acknowledged, and how many jobs delivered, at some moment.
#[derive(Clone, Copy)]
pub struct Progress {
    writes: usize,
    deliveries: usize,
}

pub struct Application {
    settings: Arc<Settings>,
    writer: Task<()>,
    holder: Task<()>,
    worker: Task<Delivery>,
    lease: String,
    token: Cell<u64>,
    writes_at_risk: RefCell<Vec<RangeInclusive<usize>>>,
    deliveries_at_risk: RefCell<Vec<RangeInclusive<usize>>>,
    /// Each of these jobs may return once, because a server failed at about the time of its pop.
    unconfirmed_jobs: RefCell<Vec<usize>>,
}

impl Application {
    pub fn start(settings: Settings) -> Application {
        let settings = Arc::new(settings);
        let [mut writer, mut holder, mut worker] = [(); 3].map(|()| Client::new(&settings, None));
        let jobs: Vec<String> = (0..JOBS).map(|job| job.to_string()).collect();
        writer.call(&format!("ONCE producer 1 RPUSH jobs {}", jobs.join(" ")));
        let lease = holder.call("LEASE GRANT 10000").concat();
        let renew = format!("LEASE RENEW {lease}");
        let application = Application {
            settings,
            writer: Task::start(move |count| {
                if count % WRITES_PER_CONNECTION == 0 {
                    writer.disconnect();
                }
                writer.try_call(&format!("SET write:{count} {count}")).map(drop)
            }),
            holder: Task::start(move |_| holder.try_call(&renew).map(drop)),
            worker: Task::start(move |_| {
                let job = worker.try_call("BLPOP jobs 1")?.pop()?.parse().expect("a job");
                Some(Delivery { job, interruptions: std::mem::take(&mut worker.interruptions) })
            }),
            lease,
            token: Cell::new(0),
            writes_at_risk: RefCell::default(),
            deliveries_at_risk: RefCell::default(),
            unconfirmed_jobs: RefCell::default(),
        };
        application.lock_with_higher_token();
        application.wait_for_progress();
        application
    }

    /// Applies to new connections.
    pub fn set_credentials(&self, credentials: Credentials) {
        *self.settings.credentials.lock() = Some(credentials);
    }

    pub fn lock_with_higher_token(&self) {
        let request = format!("LOCK lock holder LEASE {} WAIT 1000", self.lease);
        let mut client = Client::new(&self.settings, None);
        let token = wait_for("the lock", TIMEOUT, || client.try_call(&request)?.pop());
        let token = token.parse().expect("a token");
        let previous = self.token.replace(token);
        assert!(token > previous, "the token {token} follows {previous}");
    }

    pub fn while_worker_is_stopped(&self, steps: impl FnOnce()) {
        let _stopped = self.worker.running.lock();
        steps();
    }

    pub fn progress(&self) -> Progress {
        Progress { writes: self.writer.count(), deliveries: self.worker.count() }
    }

    /// Call it while the servers are stopped. It includes a reply that is still on its way.
    pub fn allow_lost_writes(&self, since: Progress) {
        self.writes_at_risk.borrow_mut().push(since.writes..=self.writer.count());
    }

    /// Call it while the servers are stopped.
    pub fn allow_repeated_jobs(&self, since: Progress) {
        self.deliveries_at_risk.borrow_mut().push(since.deliveries..=self.worker.count());
    }

    /// `failure` kills a server, or stops a majority. That can repeat the pops of its last moments.
    pub fn allow_last_jobs_to_return(&self, failure: impl FnOnce()) {
        let last_job = || self.worker.results.lock().iter().map(|it| it.job).max().expect("a job");
        let first = last_job().saturating_sub(1);
        failure();
        self.unconfirmed_jobs.borrow_mut().extend(first..=last_job() + 1);
    }

    pub fn wait_for_progress(&self) {
        self.writer.wait_for_progress("the writer");
        self.holder.wait_for_progress("the holder");
        self.worker.wait_for_progress("the worker");
    }

    /// All clients are working, and each of these servers has their data and takes a write.
    pub fn check(&self, addresses: &[&str]) {
        self.wait_for_progress();
        self.check_jobs();
        addresses.iter().for_each(|address| self.check_server(address));
    }

    fn check_server(&self, address: &str) {
        let mut client = Client::new(&self.settings, Some(address.to_owned()));
        let at_risk = self.writes_at_risk.borrow();
        let is_safe = |write: &usize| !at_risk.iter().any(|range| range.contains(write));
        let mut writes: Vec<String> =
            (0..self.writer.count()).filter(is_safe).map(|write| write.to_string()).collect();
        let found = client.call(&format!("MGET write:{}", writes.join(" write:")));
        writes.retain(|write| !found.contains(write));
        assert!(writes.is_empty(), "{address} lacks the acknowledged writes {writes:?}");
        let token = self.token.get().to_string();
        assert_eq!(client.call("GETV lock"), ["holder", &token], "the lock at {address}");
        assert_eq!(client.call("SET another write"), ["OK"], "{address}");
    }

    /// The jobs are numbered in the order of the queue.
    fn check_jobs(&self) {
        let deliveries = self.worker.results.lock();
        let at_risk = self.deliveries_at_risk.borrow();
        let mut unconfirmed = self.unconfirmed_jobs.borrow().clone();
        // The position of the last delivery that was not a return, and the interruptions since.
        let mut position = 0;
        let mut interruptions = 0;
        for (next, delivery) in deliveries.iter().enumerate().skip(1) {
            let pair = [&deliveries[position], delivery];
            interruptions += delivery.interruptions;
            let returned = unconfirmed.iter().position(|job| *job == delivery.job);
            if let Some(returned) = returned.filter(|_| delivery.job <= pair[0].job) {
                unconfirmed.remove(returned);
                continue;
            }
            let rollback = at_risk.iter().find(|range| range.contains(&position));
            let last_safe = rollback.map_or(position, |range| range.start() - 1);
            assert!(delivery.job > deliveries[last_safe].job, "a job is repeated: {pair:?}");
            assert!(delivery.job <= pair[0].job + 1 + interruptions, "a job is lost: {pair:?}");
            position = next;
            interruptions = 0;
        }
    }
}
