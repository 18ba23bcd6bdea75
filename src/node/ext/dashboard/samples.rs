//! The measurements for the charts: each second, the rates, the latencies and some gauges.
//!
//! They are taken with or without a viewer, so that the charts are full when a page opens.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::records::report::{Sample, push_sample, unix_time_ms};
use crate::config::limits::REPORT_LOCK_MS_MAX;
use crate::node::context::Node;
use crate::node::ext::reports;
use crate::node::services::memory::ServerBytes;
use crate::node::services::stats::meter::Access;
use crate::node::services::stats::process::ProcessUsage;
use crate::server::Server;

pub struct Sampler {
    at: Instant,
    reads: u64,
    writes: u64,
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
    /// Reads the counters.
    pub fn new(node: &Node) -> Sampler {
        let count = |access: Access| node.stats.executed[access as usize].load(Relaxed);
        Sampler { at: Instant::now(), reads: count(Access::Read), writes: count(Access::Write) }
    }

    /// Records a sample of the time since the last one.
    pub fn sample(&mut self, node: &Node) {
        let before = std::mem::replace(self, Sampler::new(node));
        let seconds = (self.at - before.at).as_secs_f64();
        let rate = |now: u64, before: u64| ((now - before) as f64 / seconds).round() as u64;
        let time_ms = unix_time_ms() as u64;
        let measured = &node.server.measurements;
        let [request_p50_us, request_p99_us] = node.stats.recent_latency.take_us();
        let [commit_p50_us, commit_p99_us] = measured.recent_commit.take_us();
        let [fsync_p50_us, fsync_p99_us] = measured.recent_fsync.take_us();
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
        // A new leader's `match_index` of 0 only says that the follower has not answered. While
        // the leader probes, `next_index` says how much the follower may have.
        let lags = status.peers.iter().map(|peer| {
            let is_unknown = peer.match_index.0 == 0 && !peer.streaming && peer.snapshot.is_none();
            let stored =
                if is_unknown { peer.next_index.0.saturating_sub(1) } else { peer.match_index.0 };
            status.last_index.0.saturating_sub(stored)
        });
        Gauges {
            replication_lag: server.raft().is_leader().then(|| lags.max().unwrap_or(0)),
            apply_lag: status.commit_index.0.saturating_sub(status.last_applied.0),
            memory: ServerBytes::of(server),
            store_limit_bytes: server.gateway().options().store_bytes_max,
        }
    }
}
