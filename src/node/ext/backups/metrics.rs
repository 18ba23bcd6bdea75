//! The metrics of the scheduled backups and of the log archive.

use std::sync::atomic::Ordering::Relaxed;

use crate::node::context::Node;
use crate::node::services::stats::scrape::{Scrape, Value};
use crate::server::Server;

pub fn collect(node: &Node, out: &mut Scrape) {
    let settings = &node.config.backup;
    let stats = &node.backups;
    if settings.directory.is_none() {
        return;
    }
    out.gauge("backup_interval_seconds", "The time between two backups.", settings.interval_s);
    let [unix_s, failures] =
        [&stats.last_success_unix_s, &stats.failures].map(|it| it.load(Relaxed));
    let help = "When the newest backup was taken; 0 if there is none.";
    out.gauge("backup_last_success_timestamp_seconds", help, unix_s);
    out.counter("backup_failures", "Scheduled backups that have failed.", failures);
    archive(node, out);
}

fn archive(node: &Node, out: &mut Scrape) {
    let settings = &node.config.backup;
    let status = &node.backups.archive;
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
