//! The reclaimer: frees the large values that the applier has removed.
//!
//! It frees them in parts and pauses in between, because other threads wait for the allocator too.

use std::thread;
use std::time::Duration;

use crossbeam_channel::Receiver;

use crate::kv::store::Garbage;

/// The rate at which garbage is freed.
const FREED_BYTES_PER_SECOND: f64 = 256.0 * 1024.0 * 1024.0;

const PAUSE_MAX: Duration = Duration::from_millis(500);

/// With more garbage than this in the queue, the rate is not limited.
const BACKLOG_MAX: usize = 16;

/// The body of the thread.
pub fn run(queue: &Receiver<Garbage>) {
    for mut garbage in queue {
        while !garbage.is_empty() {
            let bytes = garbage.free_part();
            if queue.len() <= BACKLOG_MAX {
                let pause = Duration::from_secs_f64(bytes as f64 / FREED_BYTES_PER_SECOND);
                thread::sleep(pause.min(PAUSE_MAX));
            }
        }
    }
}
