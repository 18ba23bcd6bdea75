//! The sampler: measures for the dashboard's charts, and notices that its viewers have gone.
//!
//! It is apart from the ticker, which a pause stops and slow motion slows down.

use std::thread;
use std::time::{Duration, Instant};

use super::Sampler;
use super::records::report::unix_time_ms;
use crate::node::context::Node;

/// The body of the thread.
pub fn run(node: &Node) {
    let mut sampler = Sampler::new(node);
    loop {
        // Until the nearest whole second a second from now, so that all servers sample together.
        let past_ms = (unix_time_ms() as u64 + 500) % 1000;
        thread::sleep(Duration::from_millis(1500 - past_ms));
        sampler.sample(node);
        if node.dashboard.timeline.expire_viewers(Instant::now()) {
            node.dashboard.mirrors.lock().clear();
        }
    }
}
