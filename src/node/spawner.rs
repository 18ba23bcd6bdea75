//! Starts the server's threads: at once, or when they are first needed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Builder};
use std::time::Instant;

use super::error::ServeError;
use super::logging::sampler::LogSampler;
use crate::locks::Mutex;

/// Starts a named thread that the server cannot run without.
pub fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> Result<(), ServeError> {
    spawn_with(Builder::new().name(name.to_owned()), body)
}

fn spawn_with(thread: Builder, body: impl FnOnce() + Send + 'static) -> Result<(), ServeError> {
    let started = thread.spawn(body);
    started.map(drop).map_err(|source| ServeError::System { doing: "starting a thread", source })
}

/// Starts threads that share a `T` which is still being built. They wait until it is
/// [released](Self::release). So each part of the `T` can create its own channels and threads.
pub struct Spawner<T> {
    shared: Arc<OnceLock<Arc<T>>>,
    /// No thread is started, and every lazy one counts as running.
    is_simulated: bool,
}

impl<T: Send + Sync + 'static> Spawner<T> {
    pub fn new() -> Spawner<T> {
        Spawner { shared: Arc::default(), is_simulated: false }
    }

    /// For the simulator, which does the work of the threads itself.
    pub fn simulated() -> Spawner<T> {
        Spawner { is_simulated: true, ..Spawner::new() }
    }

    pub fn spawn(
        &self,
        name: &str,
        body: impl FnOnce(&Arc<T>) + Send + 'static,
    ) -> Result<(), ServeError> {
        let shared = Arc::clone(&self.shared);
        if self.is_simulated { Ok(()) } else { spawn(name, move || body(shared.wait())) }
    }

    /// Like [`spawn`](Self::spawn), with a stack that does not depend on the environment.
    pub fn spawn_with_stack(
        &self,
        name: &str,
        stack_bytes: usize,
        body: impl FnOnce(&Arc<T>) + Send + 'static,
    ) -> Result<(), ServeError> {
        let shared = Arc::clone(&self.shared);
        let thread = Builder::new().name(name.to_owned());
        spawn_with(thread.stack_size(stack_bytes), move || body(shared.wait()))
    }

    /// Prepares a thread without starting it.
    pub fn lazy(&self, name: &str, body: impl FnOnce(&Arc<T>) + Send + 'static) -> LazyThread {
        let shared = Arc::clone(&self.shared);
        let body: Body = Box::new(move || body(shared.wait()));
        let is_started = self.is_simulated.into();
        let failures = LogSampler::default();
        LazyThread {
            name: name.to_owned(),
            body: Arc::new(Mutex::new(Some(body))),
            is_started,
            failures,
        }
    }

    /// Lets the threads run.
    pub fn release(&self, shared: T) -> Arc<T> {
        Arc::clone(self.shared.get_or_init(|| Arc::new(shared)))
    }
}

type Body = Box<dyn FnOnce() + Send>;

/// A thread that starts when it is first needed, and then runs until the process ends.
pub struct LazyThread {
    name: String,
    /// The thread takes it from here, so that a failed attempt to start does not lose it.
    body: Arc<Mutex<Option<Body>>>,
    is_started: AtomicBool,
    failures: LogSampler,
}

impl LazyThread {
    pub fn is_started(&self) -> bool {
        self.is_started.load(Ordering::Acquire)
    }

    /// Returns whether the thread runs. If the system refuses it, the next call tries again.
    pub fn start(&self) -> bool {
        self.start_if(|| true)
    }

    /// Like [`start`](Self::start), but only if the thread `is_needed`. Once it runs, that is no
    /// longer evaluated.
    pub fn start_if(&self, is_needed: impl FnOnce() -> bool) -> bool {
        self.is_started() || is_needed() && self.spawn()
    }

    #[cold]
    fn spawn(&self) -> bool {
        let _one_attempt_at_a_time = self.body.lock();
        if !self.is_started() {
            let body = Arc::clone(&self.body);
            let take_body = move || body.lock().take().expect("a thread is started once");
            match Builder::new().name(self.name.clone()).spawn(move || take_body()()) {
                Ok(_) => self.is_started.store(true, Ordering::Release),
                Err(error) if let Some(times) = self.failures.count("", Instant::now()) => {
                    log::warn!("cannot start the thread {} times={times}: {error}", self.name);
                }
                Err(_) => {}
            }
        }
        self.is_started()
    }
}

/// Calls `work` for each item on a temporary thread, or on this one if the system refuses that.
pub fn in_parallel<T: Sync, R: Send>(
    name: &str,
    items: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let work = &work;
    thread::scope(|scope| {
        let start =
            |item| Builder::new().name(name.to_owned()).spawn_scoped(scope, move || work(item));
        let threads: Vec<_> = items.iter().map(start).collect();
        let results = items.iter().zip(threads).map(|(item, thread)| match thread {
            Ok(thread) => thread.join().expect("a panic ends the process"),
            Err(_) => work(item),
        });
        results.collect()
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crossbeam_channel::{RecvTimeoutError, unbounded};

    use super::*;

    #[test]
    fn a_lazy_thread_runs_once_when_it_is_needed_and_its_state_exists() {
        let spawner = Spawner::<u32>::new();
        let (sender, runs) = unbounded();
        let lazy = spawner.lazy("lazy", move |it| sender.send(**it).expect("the test listens"));
        assert!(!lazy.start_if(|| false));
        assert!(lazy.start() && lazy.start_if(|| unreachable!("the thread runs")));
        assert!(runs.is_empty());
        spawner.release(7);
        let timeout = Duration::from_secs(60);
        assert_eq!(runs.recv_timeout(timeout), Ok(7));
        assert_eq!(runs.recv_timeout(timeout), Err(RecvTimeoutError::Disconnected));
    }
}
