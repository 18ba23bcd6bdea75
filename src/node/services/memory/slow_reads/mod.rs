//! The threads that run reads which are too slow for the applier.
//!
//! The cost of a read is not known beforehand, so this is a multilevel feedback queue. Each level
//! runs a few reads at a time. A read starts at the first level, and moves on once it has done that
//! level's work. If the next level is busy, the read stops and waits for it. So no read waits
//! behind much longer ones. A connection has one read at a time here.
//!
//! [`attempt`] follows a running read, and charges its memory.

mod attempt;

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Instant;

use super::gauge::Gauge;
use super::policy::Measured;
use super::shares::PoolLimit;
use crate::config::memory::Pool;
use crate::locks::{Condvar, Mutex};
use crate::node::client::connection::answers::SlowRead;
use crate::node::client::{Client, Connection};
use crate::node::clock;
use crate::node::context::{Node, Setup};
use crate::node::spawner::LazyThread;

/// The keys or elements that a read may visit at each level.
const LEVEL_VISITS_MAX: [usize; LEVELS] = [1 << 15, 1 << 19, usize::MAX];
const LEVELS: usize = 3;

/// A level has a thread for each this many bytes of the pool.
const BYTES_PER_THREAD: usize = 1 << 20;
const THREADS_PER_LEVEL_MAX: usize = 6;

#[derive(Default)]
pub struct SlowReads {
    levels: Mutex<[Level; LEVELS]>,
    has_changed: Condvar,
    threads: Vec<LazyThread>,
    gauge: Arc<Gauge>,
    limit: PoolLimit,
    /// What the reads may always use: the share, or more if that is too little for all threads.
    pub(super) floor_bytes: u64,
    charged_bytes: AtomicU64,
    /// One read uses memory that is kept free for an entry.
    is_overdrawn: AtomicBool,
    /// How often the applier has asked for memory back.
    pub(super) recalls: AtomicU64,
    /// The [`unexplained_bytes`] when the first of the current reads began to run.
    start_bytes: Mutex<Option<u64>>,
    /// The views keep too much alive, so all current reads are refused.
    pub(super) must_drop_views: AtomicBool,
}

#[derive(Default)]
struct Level {
    waiting: VecDeque<Read>,
    running: usize,
}

struct Read {
    client: Arc<Client>,
    query: SlowRead,
    queued_at: Instant,
    /// Unless 0, its client may be gone, so it starts only while no other read waits.
    times_given_way: u32,
}

impl SlowReads {
    pub fn new(setup: &Setup, gauge: Arc<Gauge>) -> SlowReads {
        let per_level = setup.plan.size(Pool::SlowReads) / BYTES_PER_THREAD;
        let count = LEVELS * per_level.clamp(1, THREADS_PER_LEVEL_MAX);
        let thread = |number| setup.threads.lazy(&format!("slow-read-{number}"), run);
        let threads = (1..=count).map(thread).collect();
        let limit = setup.limit(Pool::SlowReads);
        let floor_bytes = setup.plan.size(Pool::SlowReads).max(count * BYTES_PER_THREAD) as u64;
        SlowReads { threads, gauge, limit, floor_bytes, ..SlowReads::default() }
    }

    pub fn charged_bytes(&self) -> u64 {
        self.charged_bytes.load(SeqCst)
    }

    /// Reports what the reads have borrowed, so that smaller borrowers need not give way for them.
    pub(super) fn tick(&self) {
        self.limit.bytes_max(self.charged_bytes() as usize);
    }

    pub(super) fn wake_threads(&self) {
        self.has_changed.notify_all();
    }

    /// Queues a connection that [`needs_slow_read_thread`](Connection::needs_slow_read_thread).
    pub fn submit(&self, client: &Arc<Client>) {
        let pending = self.gauge.slow_reads.fetch_add(1, Relaxed) + 1;
        if pending == 1 {
            *self.start_bytes.lock() = None;
            self.must_drop_views.store(false, Relaxed);
        }
        if self.threads.iter().take(pending).filter(|thread| thread.start()).count() == 0 {
            log::warn!("closing client {}: cannot start a thread for its read", client.address);
            client.abort();
        }
        self.queue_next_read(client);
    }

    fn queue_next_read(&self, client: &Arc<Client>) {
        match client.with_connection(Connection::next_slow_read) {
            Some(query) => {
                let client = Arc::clone(client);
                let queued_at = clock::now();
                self.queue(0, Read { client, query, queued_at, times_given_way: 0 });
            }
            None => _ = self.gauge.slow_reads.fetch_sub(1, Relaxed),
        }
    }

    fn queue(&self, level: usize, read: Read) {
        self.levels.lock()[level].waiting.push_back(read);
        self.has_changed.notify_one();
    }

    fn has_capacity(&self, level: &Level) -> bool {
        level.running < self.threads.len() / LEVELS
    }

    fn take(&self, levels: &mut [Level]) -> Option<(usize, Read)> {
        let level = levels.iter().position(|it| self.has_capacity(it) && !it.waiting.is_empty())?;
        levels[level].running += 1;
        let waiting = &mut levels[level].waiting;
        let next = waiting.iter().position(|read| read.times_given_way == 0).unwrap_or(0);
        Some((level, waiting.remove(next)?))
    }

    /// Whether a read with the usual priority waits for this level.
    fn is_wanted(&self, level: usize) -> bool {
        self.levels.lock()[level].waiting.iter().any(|read| read.times_given_way == 0)
    }

    /// Moves a running read to another level, unless that is busy.
    fn try_move(&self, from: usize, to: usize) -> bool {
        let mut levels = self.levels.lock();
        let is_free = self.has_capacity(&levels[to]) && levels[to].waiting.is_empty();
        if is_free {
            levels[to].running += 1;
            levels[from].running -= 1;
            self.has_changed.notify_one();
        }
        is_free
    }

    fn leave(&self, level: usize) {
        self.levels.lock()[level].running -= 1;
        self.has_changed.notify_one();
    }
}

/// What the views keep alive cannot be counted, so they are charged with the growth of the process
/// that nothing else explains.
pub(super) fn view_bytes(node: &Node, memory: &Measured) -> u64 {
    let start_bytes = *node.memory.slow_reads.start_bytes.lock();
    start_bytes.map_or(0, |it| unexplained_bytes(node, memory).saturating_sub(it))
}

fn unexplained_bytes(node: &Node, memory: &Measured) -> u64 {
    let gauge = &node.memory.gauge;
    let store_bytes = node.server.read(|it| it.store_memory_bytes());
    let explained_bytes = store_bytes + memory.client_bytes + gauge.snapshots.grown_bytes(gauge);
    memory.used_bytes.saturating_sub(explained_bytes)
}

fn run(node: &Arc<Node>) {
    let reads = &node.memory.slow_reads;
    loop {
        let mut levels = reads.levels.lock();
        let next = reads.take(&mut *levels);
        if next.is_none() {
            reads.has_changed.wait(&mut levels);
        }
        drop(levels);
        next.into_iter().for_each(|(level, read)| attempt::run(node, level, read));
        node.memory.defragmenter.collect_if_due();
    }
}

/// Runs a queued read on this thread. Returns whether there was one.
pub fn run_next(node: &Arc<Node>) -> bool {
    let next = node.memory.slow_reads.take(&mut *node.memory.slow_reads.levels.lock());
    next.map(|(level, read)| attempt::run(node, level, read)).is_some()
}
