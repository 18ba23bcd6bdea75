//! The reclaimer: frees the large values that the applier has removed, and has the allocator return
//! free memory to the system.
//!
//! The binary's allocator, mimalloc, has no thread of its own. It returns the pages that have been
//! free for about a second whenever some thread frees another page. So an idle server has to prompt
//! it. And a busy one must not free too much at once, because returning it may fall to a thread
//! that clients are waiting for.

use std::hint::black_box;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Select};

use crate::kv::store::Garbage;

/// How often the allocator is prompted.
const PURGE_INTERVAL: Duration = Duration::from_millis(500);

/// An allocation of this size has pages of its own.
const PURGE_TRIGGER_BYTES: usize = 8 * 1024 * 1024;

/// The rate at which garbage is freed. The system takes this much back within milliseconds.
const FREED_BYTES_PER_SECOND: f64 = 256.0 * 1024.0 * 1024.0;

/// With more garbage than this in the queue, the rate is not limited.
const BACKLOG_MAX: usize = 16;

/// The body of the thread.
pub fn run(queue: &Receiver<Garbage>) {
    loop {
        let mut select = Select::new();
        select.recv(queue);
        match select.select_timeout(PURGE_INTERVAL).map(|ready| ready.recv(queue)) {
            Ok(Ok(garbage)) => free(garbage, queue),
            Ok(Err(_disconnected)) => return,
            Err(_timeout) => prompt_allocator(),
        }
    }
}

fn free(mut garbage: Garbage, queue: &Receiver<Garbage>) {
    while !garbage.is_empty() {
        let bytes = garbage.free_part();
        if queue.len() <= BACKLOG_MAX {
            let pause = Duration::from_secs_f64(bytes as f64 / FREED_BYTES_PER_SECOND);
            thread::sleep(pause.min(PURGE_INTERVAL));
        }
    }
}

/// The function that does this directly is unsafe. The pages are never touched, so this is cheap.
fn prompt_allocator() {
    drop(black_box(Vec::<u8>::with_capacity(PURGE_TRIGGER_BYTES)));
}
