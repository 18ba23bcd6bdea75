//! The threads that run reads which are too slow for the applier, within the memory that is free.
//!
//! A connection with such reads joins one queue, and has one of them run on each turn. The memory
//! of a read is not known beforehand. So it runs with a small reservation, stops if that is too
//! little, and starts again with a larger one.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use crossbeam_channel::{Receiver, Sender, unbounded};
use parking_lot::Mutex;

use super::gauge::Gauge;
use super::pressure;
use crate::config::memory::{MemoryPlan, Pool};
use crate::kv::reply::Reply;
use crate::node::client::connection::answers::LongQuery;
use crate::node::client::{Client, Connection};
use crate::node::clock;
use crate::node::context::{Node, Setup};
use crate::node::spawner::LazyThread;
use crate::server::gateway::answer::Answer;

/// There is a thread for each this many bytes of the pool, within the bounds below.
const BYTES_PER_THREAD: u64 = 1 << 20;
const THREADS_MIN: u64 = 2;
const THREADS_MAX: u64 = 16;

/// A larger factor means fewer attempts, but more memory that is reserved and not used.
const RESERVATION_FACTOR: u64 = 4;

pub struct SlowReads {
    /// It has each connection at most once.
    queue: Sender<Arc<Client>>,
    clients: Receiver<Arc<Client>>,
    /// The connections that are in the queue or have their turn.
    pending: AtomicUsize,
    threads: Vec<LazyThread>,
    /// The first reservation of a read. Those of all threads fit in the pool together.
    first_bytes: u64,
    /// Held while a read makes a reservation, so that a large one is not passed forever.
    reserving: Mutex<()>,
}

impl SlowReads {
    pub fn new(setup: &Setup) -> SlowReads {
        let (queue, clients) = unbounded();
        let (pool_bytes, count) = (setup.plan.bytes(Pool::SlowReads), thread_count(setup.plan));
        let thread = |number| setup.threads.lazy(&format!("slow-read-{number}"), |node| run(node));
        let (threads, first_bytes) = ((1..=count).map(thread).collect(), pool_bytes / count);
        let (pending, reserving) = Default::default();
        SlowReads { queue, clients, pending, threads, first_bytes, reserving }
    }

    /// Whether any connection has a slow read, and with it a view of the store.
    pub fn has_work(&self) -> bool {
        self.pending.load(Relaxed) > 0
    }

    /// Queues a connection that [`needs_query_thread`](Connection::needs_query_thread).
    pub fn submit(&self, client: &Arc<Client>) {
        let pending = self.pending.fetch_add(1, Relaxed) + 1;
        if self.threads.iter().take(pending).filter(|thread| thread.start()).count() > 0 {
            return self.enqueue(Arc::clone(client));
        }
        log::warn!("closing client {}: cannot start a thread for its read", client.address);
        client.abort();
        client.with_connection(Connection::next_long_query); // records that none is running
        self.end_turns(client);
    }

    fn enqueue(&self, client: Arc<Client>) {
        self.queue.send(client).expect("the threads never end");
    }

    /// The connection has no read left. If it is closed, its driver has waited for that.
    fn end_turns(&self, client: &Client) {
        self.pending.fetch_sub(1, Relaxed);
        client.wake();
    }
}

/// For tests that have no slow read.
#[cfg(test)]
impl Default for SlowReads {
    fn default() -> SlowReads {
        let (pending, threads, reserving) = Default::default();
        let (queue, clients) = unbounded();
        SlowReads { queue, clients, pending, threads, first_bytes: 0, reserving }
    }
}

fn thread_count(plan: &MemoryPlan) -> u64 {
    (plan.bytes(Pool::SlowReads) / BYTES_PER_THREAD).clamp(THREADS_MIN, THREADS_MAX)
}

fn run(node: &Node) {
    node.memory.slow_reads.clients.iter().for_each(|client| take_turn(node, client));
}

/// Runs all queued reads on this thread.
pub fn run_queued(node: &Node) {
    node.memory.slow_reads.clients.try_iter().for_each(|client| take_turn(node, client));
}

fn take_turn(node: &Node, client: Arc<Client>) {
    let reads = &node.memory.slow_reads;
    let Some(query) = client.with_connection(Connection::next_long_query) else {
        return reads.end_turns(&client);
    };
    answer(node, &client, query);
    client.wake();
    reads.enqueue(client);
}

fn answer(node: &Node, client: &Client, mut query: LongQuery) {
    let mut wanted_bytes = node.memory.slow_reads.first_bytes;
    loop {
        let bytes = reserve(node, wanted_bytes);
        let reply = query.run(usize::try_from(bytes).unwrap_or(usize::MAX));
        let reply = reply.or_else(|| (bytes < wanted_bytes).then(|| refusal(bytes)));
        let is_answered = reply.is_some();
        // The reservation also covers the encoding of the reply.
        client.deliver_answers(reply.map(|it| (query.slot, Answer::Done(it))), clock::now());
        node.memory.gauge.reserved_bytes.fetch_sub(bytes, SeqCst);
        if is_answered {
            return;
        }
        wanted_bytes = wanted_bytes.saturating_mul(RESERVATION_FACTOR);
    }
}

/// Reserves `bytes`, after waiting for other reads and for unread replies if necessary. Returns
/// less only if that is all that the server has left.
fn reserve(node: &Node, bytes: u64) -> u64 {
    let gauge = &node.memory.gauge;
    let _turn = node.memory.slow_reads.reserving.lock();
    pressure::wait_while(node, || must_wait(node, bytes));
    let fits = fits_in_pool(gauge, bytes) || leaves_entry_free(gauge, bytes);
    gauge.reserved_bytes.fetch_add(bytes, SeqCst);
    if fits {
        return bytes;
    }
    // The read takes some of the entry's share. The applier sees the reservation before its next
    // entry, and holds this lock during the current one.
    drop(node.state_machine.lock());
    mimalloc::collect(true);
    let granted_bytes = bytes.min(gauge.free_or_reserved_bytes());
    gauge.reserved_bytes.fetch_sub(bytes - granted_bytes, SeqCst);
    granted_bytes
}

/// Whether memory is short, and other reads or unread replies hold some that they will give back.
fn must_wait(node: &Node, bytes: u64) -> bool {
    let gauge = &node.memory.gauge;
    let follows_others = gauge.reserved_bytes.load(SeqCst) > 0 && !fits_in_pool(gauge, bytes);
    !leaves_entry_free(gauge, bytes) && (follows_others || pressure::has_unread_excess(node))
}

fn fits_in_pool(gauge: &Gauge, bytes: u64) -> bool {
    gauge.reserved_bytes.load(SeqCst) + bytes <= gauge.plan.bytes(Pool::SlowReads)
}

fn leaves_entry_free(gauge: &Gauge, bytes: u64) -> bool {
    gauge.free_bytes() >= bytes + gauge.plan.bytes(Pool::Entry)
}

/// It is not TRYAGAIN, because later requests of the pipeline may have been executed.
fn refusal(free_bytes: u64) -> Reply {
    Reply::error(&format!(
        "OOM this read needs more than the {free_bytes} bytes of memory that the server has free; \
         read again later, or in smaller parts"
    ))
}
