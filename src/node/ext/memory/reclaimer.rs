//! The reclaimer: frees the large values that the applier has removed, and returns free memory to
//! the system.
//!
//! It frees a value in parts and pauses in between, because other threads allocate too.

use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError};

use crate::kv::store::Garbage;

/// The rate at which garbage is freed.
const FREED_BYTES_PER_SECOND: f64 = 256.0 * 1024.0 * 1024.0;

const PAUSE_MAX: Duration = Duration::from_millis(500);

/// With more garbage than this in the queue, the rate is not limited.
const BACKLOG_MAX: usize = 16;

/// The allocator returns free pages only while it is being used, so an idle server must ask it to.
const COLLECT_INTERVAL: Duration = Duration::from_secs(1);

pub fn run(queue: &Receiver<Garbage>) {
    loop {
        let mut garbage = match queue.recv_timeout(COLLECT_INTERVAL) {
            Ok(garbage) => garbage,
            Err(RecvTimeoutError::Timeout) => {
                mimalloc::collect(false);
                continue;
            }
            Err(RecvTimeoutError::Disconnected) => return,
        };
        while !garbage.is_empty() {
            let bytes = garbage.free_part();
            if queue.len() <= BACKLOG_MAX {
                let pause = Duration::from_secs_f64(bytes as f64 / FREED_BYTES_PER_SECOND);
                thread::sleep(pause.min(PAUSE_MAX));
            }
        }
    }
}
