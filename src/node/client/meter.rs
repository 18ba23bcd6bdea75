//! Measures the requests of one connection, at almost no cost per request.
//!
//! The meter reads no clock. It is given the time once for each batch of input and once for each
//! batch of answers. The requests of a pipeline therefore have few distinct arrival times, and
//! those that are alike are added to the shared [`RequestStats`] together.

use std::sync::Arc;
use std::time::{Duration, Instant};

use super::request_stats::{RequestOutcome, RequestStats};
use crate::protocol::commands::CommandId;

/// Every finished request searches the groups, so there must be few.
const GROUPS_MAX: usize = 4;

/// What is known about a request when it has been parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// `None` if the request names no command of the table.
    pub command: Option<CommandId>,
    pub at: Instant,
}

/// One connection's measurements that have not been published yet.
pub struct RequestMeter {
    /// `None` for a connection that belongs to no server.
    stats: Option<Arc<RequestStats>>,
    now: Instant,
    groups: Vec<Group>,
}

/// Finished requests that are alike.
struct Group {
    arrival: Arrival,
    outcome: RequestOutcome,
    latency: Duration,
    count: u64,
}

impl RequestMeter {
    pub fn new(stats: Option<Arc<RequestStats>>) -> RequestMeter {
        RequestMeter { stats, now: Instant::now(), groups: Vec::new() }
    }

    /// Sets the time at which the following requests arrive or finish. Threads read the clock
    /// before they lock the connection, so `now` may be earlier than the last one.
    pub fn set_time(&mut self, now: Instant) {
        self.publish();
        self.now = self.now.max(now);
    }

    /// A request has been parsed.
    pub fn begin(&self, command: Option<CommandId>) -> Arrival {
        Arrival { command, at: self.now }
    }

    /// The reply to a request can be sent, or never will be. Called once for each request, in their
    /// order. Returns the request's latency.
    pub fn finish(&mut self, arrival: Arrival, outcome: RequestOutcome) -> Duration {
        let is_alike = |group: &&mut Group| group.arrival == arrival && group.outcome == outcome;
        if let Some(group) = self.groups.iter_mut().find(is_alike) {
            group.count += 1;
            return group.latency;
        }
        if self.groups.len() == GROUPS_MAX {
            self.publish();
        }
        let latency = self.now.saturating_duration_since(arrival.at);
        self.groups.push(Group { arrival, outcome, latency, count: 1 });
        latency
    }

    /// Adds the finished requests to the server's totals. Call it before their replies are sent.
    pub fn publish(&mut self) {
        for Group { arrival, outcome, latency, count } in self.groups.drain(..) {
            if let Some(stats) = &self.stats {
                stats.record(arrival.command, outcome, latency, count);
            }
        }
    }
}
