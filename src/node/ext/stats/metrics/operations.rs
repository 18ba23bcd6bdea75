//! The metrics of the process, its certificates, the scrub, backups, the log archive and held pops.

use std::fs;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::process::{Resource, getrlimit};

use super::scrape::{Scrape, Value};
use crate::node::context::Node;
use crate::node::ext::stats::process::ProcessUsage;
use crate::server::Server;

pub fn collect(node: &Node, out: &mut Scrape) {
    let build = out.family("build_info", "Always 1. The label is the program's version.");
    build.add(&[("version", env!("CARGO_PKG_VERSION"))], Value::Gauge(1));
    out.gauge("id", "This server's id.", node.config.id.into());
    process(node, out);
    certificates(node, out);
    scrub(node, out);
    backups(node, out);
    archive(node, out);
    pops(node, out);
}

fn pops(node: &Node, out: &mut Scrape) {
    let redelivery = &node.clients.redelivery;
    let help = "Popped elements that the cluster holds until their clients have them.";
    out.gauge("pops_held", help, redelivery.held_elements.load(Relaxed));
    let help = "Popped elements that this server has returned to their keys.";
    out.counter("pops_returned", help, redelivery.returned_elements.load(Relaxed));
    let help = "Popped elements that could not return: their key had expired or changed its type.";
    out.counter("pops_dropped", help, redelivery.dropped_elements.load(Relaxed));
}

fn process(node: &Node, out: &mut Scrape) {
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

fn certificates(node: &Node, out: &mut Scrape) {
    let Some(tls) = &node.tls else { return };
    let help = "When this server's certificate, or the CA that has issued it, expires.";
    let expiry = out.family("certificate_expiry_timestamp_seconds", help);
    expiry.add(&[("certificate", "server")], timestamp(tls.certificate().not_after));
    if let Some(not_after) = tls.issuer_expiry() {
        expiry.add(&[("certificate", "ca")], timestamp(not_after));
    }
}

fn scrub(node: &Node, out: &mut Scrape) {
    let scrub = &node.scrub;
    let help = "How many of the journal, the snapshot and the metadata are damaged.";
    out.gauge("scrub_damaged", help, scrub.damaged_parts.load(Relaxed));
    let help = "How often the scrub has found new damage.";
    out.counter("scrub_errors", help, scrub.findings.load(Relaxed));
    out.counter("scrub_passes", "Passes over the data directory.", scrub.passes.load(Relaxed));
    out.counter(
        "scrub_read_bytes",
        "Bytes that the scrub has read.",
        scrub.read_bytes.load(Relaxed),
    );
}

fn backups(node: &Node, out: &mut Scrape) {
    let (settings, stats) = (&node.config.backup, &node.backup_stats);
    if settings.directory.is_none() {
        return;
    }
    out.gauge("backup_interval_seconds", "The time between two backups.", settings.interval_s);
    let help = "When the newest backup was taken; 0 if there is none.";
    out.gauge(
        "backup_last_success_timestamp_seconds",
        help,
        stats.last_success_unix_s().unwrap_or(0),
    );
    out.counter("backup_failures", "Scheduled backups that have failed.", stats.failures());
}

fn archive(node: &Node, out: &mut Scrape) {
    let (settings, status) = (&node.config.backup, &node.archive);
    if !settings.is_archiving() {
        return;
    }
    let interval = Value::Seconds(settings.archive_interval_ms as f64 / 1000.0);
    out.add("archive_interval_seconds", "How often new entries are archived.", interval);
    let lag = status.lag(node.server.read(Server::executed_index));
    let help = "How long an applied entry has waited to be archived, at most.";
    out.add("archive_lag_seconds", help, Value::Seconds(lag.as_secs_f64()));
    out.gauge("archive_last_index", "The last archived entry.", status.last_index().0);
    let [failures, gaps] = [&status.failures, &status.gaps].map(|it| it.load(Relaxed));
    out.counter("archive_failures", "Attempts to archive the log that have failed.", failures);
    out.counter("archive_gaps", "How often entries were left out of the archive.", gaps);
}

fn timestamp(time: SystemTime) -> Value {
    Value::Gauge(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs())
}
