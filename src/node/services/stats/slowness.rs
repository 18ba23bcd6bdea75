//! The problems that make a server slow: its disk, and expensive commands.
//!
//! Both are read from histograms that are kept anyway, by comparing them with an earlier sample.
//! Work that has not finished is in no histogram. It shows as being busy without any progress.

use std::collections::VecDeque;

use crate::node::context::Node;
use crate::node::logging::histogram::{BOUNDS_US, Distribution};
use crate::node::services::problems::Problem;

/// How many samples are kept. The list of problems takes one a second.
const SAMPLES_MAX: usize = 16;

/// Slow steps are a problem once they have taken this much of that time.
const SLOW_TOTAL_US: u64 = 1_000_000;

/// A step is stuck if this many samples have found it running.
const STUCK_SAMPLES: usize = 3;

/// A sync or a batch is slow above these times, which are bounds of the histogram's buckets.
const SLOW_SYNC_US: u64 = 25_000;
const SLOW_BATCH_US: u64 = 100_000;

#[derive(Default)]
pub struct Slowness {
    syncs: Window,
    batches: Window,
}

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    let is_writing = node.server.read(|server| {
        let raft = server.raft();
        let status = server.raft().status();
        status.durable_index < status.last_index && !raft.is_blocked_on_space()
    });
    let Slowness { syncs, batches } = &mut *node.stats.slowness.lock();
    let measured = &node.server.measurements;
    syncs.sample(measured.fsync.read(), is_writing);
    if let Some(finding) = syncs.finding("write to the journal", SLOW_SYNC_US) {
        let advice = "move other work off this server's disk, or use a faster one";
        out.push(Problem::warning("slow-disk", finding, advice));
    }
    if !node.readiness.has_replayed() {
        batches.0.clear(); // a replay runs in large batches, for which no client waits
    }
    batches.sample(measured.complex_batch.read(), node.memory.gauge.entry.is_running());
    if let Some(finding) = batches.finding("batch of commands", SLOW_BATCH_US) {
        let what = format!("{finding}, while other requests wait");
        let advice = "find the large command or script with `SLOWLOG GET` on each server, and \
                      split it up";
        out.push(Problem::warning("slow-entries", what, advice));
    }
}

/// Samples of a histogram, each with whether a step was running. The oldest comes first.
#[derive(Default)]
struct Window(VecDeque<(Distribution, bool)>);

impl Window {
    fn sample(&mut self, durations: Distribution, is_busy: bool) {
        if self.0.len() == SAMPLES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((durations, is_busy));
    }

    fn finding(&self, step: &str, slow_us: u64) -> Option<String> {
        let (first, _) = self.0.front()?;
        let (last, _) = self.0.back()?;
        let is_stuck =
            |(it, is_busy): &&(Distribution, bool)| *is_busy && it.count() == last.count();
        let stuck = self.0.iter().rev().take_while(is_stuck).count();
        if stuck >= STUCK_SAMPLES {
            return Some(format!("a {step} has been running for over {} s", stuck - 1));
        }
        // The bucket after a bound has the durations above that bound.
        let above = |(at, bound_us)| (bound_us, last.buckets[at + 1] - first.buckets[at + 1]);
        let buckets = BOUNDS_US.into_iter().enumerate().map(above);
        let slow: Vec<_> = buckets.filter(|(us, count)| *us >= slow_us && *count > 0).collect();
        if slow.iter().map(|(us, count)| us * count).sum::<u64>() < SLOW_TOTAL_US {
            return None;
        }
        Some(format!(
            "a {step} has taken over {} ms in {} of {} cases in the last {} s",
            slow[0].0 / 1000,
            slow.iter().map(|(_, count)| count).sum::<u64>(),
            last.count() - first.count(),
            self.0.len() - 1
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::node::logging::histogram::Histogram;

    #[test]
    fn slow_or_stuck_steps_are_a_finding_until_they_have_left_the_window() {
        let mut window = Window::default();
        let histogram = Histogram::default();
        let mut after = |duration_ms, count, is_busy| {
            histogram.record(Duration::from_millis(duration_ms), count);
            window.sample(histogram.read(), is_busy);
            window.finding("step", SLOW_SYNC_US).unwrap_or_default()
        };
        assert_eq!([after(900, 9, true), after(20, 90, true), after(120, 9, true)], [""; 3]);
        assert!(after(300, 1, false).contains("over 100 ms in 10 of 100 cases in the last 3 s"));
        let later: Vec<String> = (0..SAMPLES_MAX).map(|_| after(1, 1, true)).collect();
        assert!(!later[0].is_empty() && later[SAMPLES_MAX - 1].is_empty());
        assert_eq!(after(0, 0, true), "");
        assert_eq!(after(0, 0, true), "a step has been running for over 2 s");
    }
}
