//! The replay of the log after a restart: keeps it short ([`time`]), and finds out which entry
//! kills the server during it ([`watch`]).

pub mod time;
pub mod watch;

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use self::time::ReplayTime;
use self::watch::ReplayWatch;
use crate::kv::StateMachine;
use crate::locks::{Mutex, MutexGuard};
use crate::node::clock;
use crate::node::context::Node;
use crate::raft::types::Index;
use crate::server::Server;
use crate::server::apply::{self, Task};

pub fn start(watch: Option<ReplayWatch>) -> Replay {
    let watch = watch.map(Mutex::new);
    Replay { time: ReplayTime::default(), watch, is_replaying: true.into() }
}

pub struct Replay {
    time: ReplayTime,
    watch: Option<Mutex<ReplayWatch>>,
    /// The recovered log has not been applied yet.
    is_replaying: AtomicBool,
}

/// Times a batch that may be slow.
#[derive(Clone, Copy)]
pub struct BatchTimer {
    since: Instant,
    /// If not, only its reads may be slow, which a restart does not repeat.
    has_slow_entry: bool,
}

impl Replay {
    pub fn time_batch(&self, tasks: &[Task]) -> BatchTimer {
        BatchTimer { has_slow_entry: self.time.start(tasks), since: clock::now() }
    }

    /// `None` once the recovered log has been applied.
    pub fn lock_watch(&self) -> Option<MutexGuard<'_, ReplayWatch>> {
        self.watch.as_ref().filter(|_| self.is_replaying.load(Relaxed)).map(Mutex::lock)
    }

    pub fn pause_watch(&self, watch: &mut ReplayWatch, machine: &StateMachine) {
        self.is_replaying.store(!watch.pause(Index(machine.applied_index())), Relaxed);
    }
}

impl BatchTimer {
    pub fn exclude<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let start = clock::now();
        let result = work();
        self.since += clock::since(start);
        result
    }

    /// Requests a snapshot if the slow entries since the last one have taken too long.
    pub fn finish(self, node: &Node) {
        node.server.measurements.complex_batch.record(clock::since(self.since), 1);
        let store_bytes = || node.server.read(Server::store_memory_bytes);
        if self.has_slow_entry && node.replay.time.add(clock::since(self.since), store_bytes()) {
            node.server.update(Server::request_snapshot);
        }
    }
}

/// Records the progress of a replay, and gives the applier a clock for its entries.
pub struct Observer<'a> {
    pub watch: Option<&'a mut ReplayWatch>,
    pub timer: Option<BatchTimer>,
}

impl apply::Observer for Observer<'_> {
    fn before(&mut self, _: &mut StateMachine, task: &Task) {
        if let Some(watch) = &mut self.watch {
            watch.before(task);
        }
    }

    fn now_us(&self) -> u64 {
        self.timer.map_or(0, |timer| clock::since(timer.since).as_micros() as u64)
    }
}
