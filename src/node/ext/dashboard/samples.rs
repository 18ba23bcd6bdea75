//! The measurements for the charts: each second, the growth of the counters behind `/metrics`.
//!
//! They are taken with or without a viewer, so that the charts are full when a page opens.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::records::report::{Sample, push_sample, unix_time_ms};
use crate::config::limits::REPORT_LOCK_MS_MAX;
use crate::node::context::Node;
use crate::node::ext::reports;
use crate::node::logging::histogram::{BOUNDS_US, Distribution};
use crate::node::services::memory::ServerBytes;
use crate::node::services::stats::meter::RequestOutcome;
use crate::node::services::stats::process::ProcessUsage;
use crate::protocol::commands::AclCategory;
use crate::server::Server;

pub struct Sampler {
    at: Instant,
    reads: u64,
    writes: u64,
    request: Distribution,
    commit: Distribution,
    fsync: Distribution,
}

/// What is read under the server mutex.
#[derive(Clone, Copy)]
struct Gauges {
    replication_lag: Option<u64>,
    apply_lag: u64,
    memory: ServerBytes,
    store_limit_bytes: u64,
}

impl Sampler {
    /// Reads the counters. Only commands that read or write keys count.
    pub fn new(node: &Node) -> Sampler {
        let (mut reads, mut writes, mut request) = (0, 0, Distribution::default());
        for totals in node.stats.requests.totals() {
            let rate = match totals.command {
                Some(command) if command.spec().writes => &mut writes,
                Some(command) if command.categories().contains(&AclCategory::Read) => &mut reads,
                _ => continue,
            };
            *rate += totals.count(RequestOutcome::Ok);
            request.sum += totals.latency.sum;
            request.buckets.iter_mut().zip(totals.latency.buckets).for_each(|(all, n)| *all += n);
        }
        let measured = &node.server.measurements;
        let (commit, fsync) = (measured.commit.read(), measured.fsync.read());
        Sampler { at: Instant::now(), reads, writes, request, commit, fsync }
    }

    /// Records a sample of the time since the last one.
    pub fn sample(&mut self, node: &Node) {
        let before = std::mem::replace(self, Sampler::new(node));
        let seconds = (self.at - before.at).as_secs_f64();
        let rate = |now: u64, before: u64| ((now - before) as f64 / seconds).round() as u64;
        let [request_p50_us, request_p99_us] = percentiles_us(&self.request, &before.request);
        let [commit_p50_us, commit_p99_us] = percentiles_us(&self.commit, &before.commit);
        let [fsync_p50_us, fsync_p99_us] = percentiles_us(&self.fsync, &before.fsync);
        let (time_ms, measured) = (unix_time_ms() as u64, &node.server.measurements);
        let gauges = node.server.try_read(Duration::from_millis(REPORT_LOCK_MS_MAX), Gauges::of);
        if let Some(pools) = gauges.map(|it| reports::memory_pools(node, it.memory)) {
            *node.dashboard.pools.lock() = pools;
        }
        let limit = |bytes: u64| (bytes != 0 && bytes != u64::MAX).then_some(bytes);
        let process_bytes = ProcessUsage::read().resident_bytes;
        let samples = &mut node.dashboard.samples.lock();
        let sample = Sample {
            sequence: samples.back().map_or(1, |it| it.sequence + 1),
            time_ms,
            reads_per_s: rate(self.reads, before.reads),
            writes_per_s: rate(self.writes, before.writes),
            request_p50_us,
            request_p99_us,
            commit_p50_us,
            commit_p99_us,
            fsync_p50_us,
            fsync_p99_us,
            replication_lag: gauges.and_then(|it| it.replication_lag),
            apply_lag: gauges.map(|it| it.apply_lag),
            store_bytes: gauges.map(|it| it.memory.store_bytes),
            store_limit_bytes: gauges.and_then(|it| limit(it.store_limit_bytes)),
            process_bytes,
            disk_bytes: measured.disk_used_bytes.load(Relaxed),
            disk_limit_bytes: limit(measured.disk_limit_bytes.load(Relaxed)),
        };
        push_sample(samples, sample);
    }
}

impl Gauges {
    fn of(server: &Server) -> Gauges {
        let status = server.raft().status();
        let lags =
            status.peers.iter().map(|it| status.last_index.0.saturating_sub(it.match_index.0));
        Gauges {
            replication_lag: server.raft().is_leader().then(|| lags.max().unwrap_or(0)),
            apply_lag: status.commit_index.0.saturating_sub(status.last_applied.0),
            memory: ServerBytes::of(server),
            store_limit_bytes: server.gateway().options().store_bytes_max,
        }
    }
}

/// Estimates the median and the 99th percentile of what a histogram has gained.
///
/// The buckets are wide. The values are taken to be spread evenly over the part of each bucket
/// that gives their known mean, so a steady 101 ms is not shown as the middle of 100 to 250 ms.
fn percentiles_us(now: &Distribution, before: &Distribution) -> [Option<u64>; 2] {
    let bounds = |bucket: usize| {
        let low = bucket.checked_sub(1).map_or(0, |lower| BOUNDS_US[lower]);
        (low as f64, (BOUNDS_US.get(bucket).unwrap_or(&(2 * low)) - low) as f64)
    };
    let counts = || now.buckets.iter().zip(before.buckets).map(|(now, it)| (now - it) as f64);
    let buckets = || counts().enumerate().map(|(bucket, count)| (count, bounds(bucket)));
    let lows: f64 = buckets().map(|(count, (low, _))| count * low).sum();
    let widths: f64 = buckets().map(|(count, (_, width))| count * width).sum();
    let sum_us = now.sum.saturating_sub(before.sum).as_micros() as f64;
    let mean = ((sum_us - lows) / widths).clamp(0.0, 1.0);
    let spread = 2.0 * mean.min(1.0 - mean);
    [0.5, 0.99].map(|fraction| {
        let mut rank = (fraction * counts().sum::<f64>()).ceil().max(1.0) - 0.5;
        for (count, (low, width)) in buckets() {
            if rank < count {
                return Some((low + width * (mean + spread * (rank / count - 0.5))).round() as u64);
            }
            rank -= count;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::logging::histogram::Histogram;

    #[test]
    fn percentiles_describe_only_the_last_interval() {
        let histogram = Histogram::default();
        let after = |durations: &[(u64, u64)]| {
            let before = histogram.read();
            durations.iter().for_each(|it| histogram.record(Duration::from_micros(it.0), it.1));
            percentiles_us(&histogram.read(), &before)
        };
        assert_eq!(after(&[(101_000, 1)]), [Some(101_000); 2]);
        assert_eq!(after(&[]), [None; 2]);
        let [median, p99] = after(&[(300, 90), (30_000, 10)]).map(Option::unwrap_or_default);
        assert!((250..500).contains(&median) && (25_000..50_000).contains(&p99), "{median} {p99}");
    }
}
