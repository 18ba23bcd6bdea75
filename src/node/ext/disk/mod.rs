//! The data directory's disk: keeps it from filling up, and finds damage in its files.
//!
//! The [`space`] monitor belongs to the log writer, and runs on that thread. The [`scrubber`] has a
//! thread of its own.

pub mod scrubber;
pub(crate) mod space;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::locks::Mutex;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::services::problems::Problem;
use crate::node::services::stats::scrape::Scrape;
use crate::storage::journal::scrub::Extent;

pub fn start(setup: &Setup) -> Result<Scrub, ServeError> {
    setup.threads.spawn("scrubber", |node| scrubber::run(node)).map(|()| Scrub::default())
}

/// What the scrubber shares with the log writer and the metrics.
#[derive(Debug, Default)]
pub struct Scrub {
    /// The log writer sets it before it hands out a segment task.
    pub extent: Mutex<Option<Extent>>,
    /// What was wrong with the metadata, the journal and the snapshot when they were last read.
    damage: Mutex<[Option<Problem>; 3]>,
    /// How often new damage was found.
    pub findings: AtomicU64,
    pub passes: AtomicU64,
    pub read_bytes: AtomicU64,
}

impl Scrub {
    pub fn has_damaged_snapshot(&self) -> bool {
        let [_metadata, _journal, snapshot] = &*self.damage.lock();
        snapshot.is_some()
    }
}

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    out.extend(node.disk.damage.lock().iter().flatten().cloned());
    out.extend(node.server.measurements.disk_space.lock().problems());
    if let Some(failure) = node.snapshot_files.failure() {
        let advice = "correct the cause; the server tries again by itself";
        out.push(Problem::error("snapshot-failed", failure, advice));
    }
}

pub fn collect_metrics(node: &Node, out: &mut Scrape) {
    let scrub = &node.disk;
    let help = "How many of the journal, the snapshot and the metadata are damaged.";
    out.gauge("scrub_damaged", help, scrub.damage.lock().iter().flatten().count() as u64);
    for (name, help, counter) in [
        ("scrub_errors", "How often the scrub has found new damage.", &scrub.findings),
        ("scrub_passes", "Passes over the data directory.", &scrub.passes),
        ("scrub_read_bytes", "Bytes that the scrub has read.", &scrub.read_bytes),
    ] {
        out.counter(name, help, counter.load(Relaxed));
    }
}
