//! Ends a tool with a message before the system runs out of memory and kills it, or a server.
//!
//! Only a replay shows how much memory a state needs, because a short entry can create much data.
//! So a thread measures the process. The tool must be safe to interrupt at any moment.

use std::convert::Infallible;
use std::fs::File;
use std::time::Duration;
use std::{process, thread};

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};

use super::exit::{FAILED, Failure, failed};
use crate::node::services::memory::{available, gauge};

const INTERVAL: Duration = Duration::from_millis(2);

/// The watch ends when this is dropped.
pub struct MemoryWatch {
    _running: Sender<Infallible>,
}

impl MemoryWatch {
    /// For a tool that runs in place of a server.
    pub fn alone() -> Result<MemoryWatch, Failure> {
        MemoryWatch::start(available::hard_limit_bytes() / 16 * 15)
    }

    /// For a tool that may share its host or its container with a server, which can still grow.
    pub fn beside_server() -> Result<MemoryWatch, Failure> {
        MemoryWatch::start(available::unused_bytes() / 4 * 3)
    }

    fn start(limit_bytes: u64) -> Result<MemoryWatch, Failure> {
        let (_running, ended) = bounded(0);
        let statm = File::open("/proc/self/statm").ok();
        let watch = move || {
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if gauge::resident_bytes(statm.as_ref()) > limit_bytes {
                    let text = format!(
                        "this needs more than the {} MiB of memory that it can use here, because \
                         it loads all keys, as a server does: run it again with more memory",
                        limit_bytes >> 20
                    );
                    _ = Failure::new(FAILED, text).report();
                    process::exit(FAILED);
                }
            }
        };
        let builder = thread::Builder::new().name("memory watch".to_owned());
        builder.spawn(watch).map_err(failed("start a thread"))?;
        Ok(MemoryWatch { _running })
    }
}
