//! The reclaimer: frees the large values that the applier has removed, and returns free memory to
//! the system. The [`defragmenter`] runs on the same thread.
//!
//! It frees a value in parts and pauses in between, because other threads allocate too.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, unbounded};

use super::defragmenter;
use super::gauge::Gauge;
use super::shares::PoolLimit;
use crate::config::memory::Pool;
use crate::kv::store::Garbage;
use crate::node::context::Setup;
use crate::node::error::ServeError;

/// The rate at which garbage is freed, unless memory is short.
const FREED_BYTES_PER_SECOND: f64 = 256.0 * 1024.0 * 1024.0;

const PAUSE_MAX: Duration = Duration::from_millis(500);

/// Passes garbage to the reclaimer. The channel has no capacity of its own:
/// [`discard`](Self::discard) stops using it while the waiting garbage fills [`Pool::Garbage`].
#[derive(Clone)]
pub struct Reclaimer {
    queue: Sender<(Garbage, u64)>,
    gauge: Arc<Gauge>,
    limit: Arc<PoolLimit>,
}

impl Reclaimer {
    pub fn start(setup: &Setup, gauge: &Arc<Gauge>) -> Result<Reclaimer, ServeError> {
        let (queue, garbage) = unbounded();
        setup.threads.spawn("reclaimer", move |node| {
            defragmenter::run(node, &|duration| free_for(&node.memory.gauge, &garbage, duration));
        })?;
        Ok(Reclaimer {
            queue,
            gauge: Arc::clone(gauge),
            limit: Arc::new(setup.limit(Pool::Garbage)),
        })
    }

    /// Queues the garbage, or frees it on the calling thread if the pool is full. A pool that is
    /// not full accepts garbage of any size, so that a FLUSHALL takes no time.
    pub fn discard(&self, garbage: Garbage) {
        let bytes = garbage.memory_bytes();
        let waiting_bytes = &self.gauge.garbage_bytes;
        let used_bytes = waiting_bytes.load(Relaxed) as usize;
        if bytes > 0 && used_bytes < self.limit.bytes_max(used_bytes) {
            waiting_bytes.fetch_add(bytes, Relaxed);
            let _freed_here_if_simulated = self.queue.send((garbage, bytes));
        }
    }
}

/// Frees the garbage that arrives within `duration`.
fn free_for(gauge: &Gauge, queue: &Receiver<(Garbage, u64)>, duration: Duration) {
    let deadline = Instant::now() + duration;
    while let Ok((mut garbage, total_bytes)) = queue.recv_deadline(deadline) {
        while !garbage.is_empty() {
            let bytes = garbage.free_part();
            let is_last = garbage.is_empty() && queue.is_empty();
            if !is_last && !gauge.measure().is_short_for(Pool::Entry) {
                let pause = Duration::from_secs_f64(bytes as f64 / FREED_BYTES_PER_SECOND);
                thread::sleep(pause.min(PAUSE_MAX));
            }
        }
        gauge.garbage_bytes.fetch_sub(total_bytes, Relaxed);
        if Instant::now() >= deadline {
            return;
        }
    }
}
