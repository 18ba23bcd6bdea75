//! The metrics of the process.

use std::fs;
use std::sync::OnceLock;
use std::time::SystemTime;

use rustix::process::{Resource, getrlimit};

use crate::node::context::Node;
use crate::node::services::stats::process::ProcessUsage;
use crate::node::services::stats::scrape::{Scrape, Value, timestamp};

pub fn collect(node: &Node, out: &mut Scrape) {
    let build = out.family("build_info", "Always 1. The label is the program's version.");
    build.add(&[("version", env!("CARGO_PKG_VERSION"))], Value::Gauge(1));
    out.gauge("id", "This server's id.", node.config.id.into());
    // Computed once, because a change would look like a restart.
    static STARTED: OnceLock<SystemTime> = OnceLock::new();
    let started = *STARTED.get_or_init(|| SystemTime::now() - node.started.elapsed());
    out.add("process_start_time_seconds", "When the server began to serve.", timestamp(started));
    let usage = ProcessUsage::read();
    if let Some(bytes) = usage.resident_bytes {
        out.gauge("process_resident_memory_bytes", "The resident memory of the process.", bytes);
    }
    if let Some((user, system)) = usage.user_cpu.zip(usage.system_cpu) {
        let seconds = Value::SecondsTotal((user + system).as_secs_f64());
        out.add("process_cpu_seconds", "The processor time of the process.", seconds);
    }
    if let Ok(descriptors) = fs::read_dir("/dev/fd") {
        out.gauge("process_open_fds", "Open file descriptors.", descriptors.count() as u64);
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    out.gauge("process_max_fds", "The limit on file descriptors.", limit);
}
