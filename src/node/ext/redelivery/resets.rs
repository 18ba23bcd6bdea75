//! Limits how often a job is delivered to clients that then reset their connections.
//!
//! A reset is no receipt, so the job returns. But Jedis and some proxies end every connection with
//! a reset, and would get the same job forever. So each server counts these deliveries, and drops
//! the job at [`DELIVERIES_MAX`], with a warning that names it. A job has no identity apart from
//! its key and its bytes, and the counts are not replicated. A count ends when its key has no
//! elements left, so that the resets of one job are not held against a later, equal job.

use std::collections::{HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::Redelivery;
use crate::kv::StateMachine;
use crate::kv::store::{HeldPop, HeldPops, PopId};

const DELIVERIES_MAX: u32 = 3;

/// A count expires, because a later job may have the same bytes.
const COUNT_LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// The memory of a count apart from its key, including the spare capacity of both tables.
const COUNT_BYTES: usize = 192;

/// How many keys are looked up at a time, under the state machine's lock.
const CHECKED_KEYS_MAX: usize = 32;

/// How much of a dropped job, and of its key, is logged.
const LOGGED_BYTES_MAX: usize = 200;

/// A pop whose reply was followed by a reset. It stays in transit until it has been counted.
pub(super) struct Reset {
    pub(super) number: u64,
    pub(super) client: SocketAddr,
    pub(super) connected_at: Instant,
    pub(super) sent_at: Instant,
}

#[derive(Default)]
pub(super) struct ResetCounts {
    /// By the hash of a job: its counted deliveries, and the time of the last.
    counts: HashMap<u64, (u32, Instant)>,
    /// The hash and the key of each counted job, in the order in which they will be checked.
    keys: VecDeque<(u64, Vec<u8>)>,
    /// The total length of `keys`.
    key_bytes: usize,
}

impl ResetCounts {
    pub(super) fn bytes(&self) -> usize {
        self.keys.len() * COUNT_BYTES + self.key_bytes
    }

    /// Drops counts until the rest fit, which only lets their jobs be delivered more often. The
    /// last count stays, so that a job reaches the limit even if its key alone is too long.
    pub(super) fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes() > bytes_max
            && self.keys.len() > 1
            && let Some((job, _)) = self.pop_key()
        {
            self.counts.remove(&job);
        }
        self.counts.shrink_to(self.keys.len() * 3 / 2);
        self.keys.shrink_to(self.keys.len() * 2);
    }

    fn push_key(&mut self, job: u64, key: Vec<u8>) {
        self.key_bytes += key.len();
        self.keys.push_back((job, key));
    }

    fn pop_key(&mut self) -> Option<(u64, Vec<u8>)> {
        self.keys.pop_front().inspect(|(_, key)| self.key_bytes -= key.len())
    }

    /// Ends the counts of jobs that are neither in their key nor `held`, which is from `machine`.
    pub(super) fn remove_finished(&mut self, machine: &StateMachine, held: &[HeldPops]) {
        for _ in 0..self.keys.len().min(CHECKED_KEYS_MAX) {
            let Some((job, key)) = self.pop_key() else { break };
            let is_held = |table: &HeldPops| table.iter().any(|(_, pop)| pop.key() == &key[..]);
            if !machine.has_key(&key) && !held.iter().any(is_held) {
                self.counts.remove(&job);
            } else if self.counts.contains_key(&job) {
                self.push_key(job, key);
            }
        }
    }

    /// Lets the pop return, or drops it. `held` must have been read after its reply was sent.
    pub(super) fn settle(&mut self, redelivery: &Redelivery, held: &[HeldPops], reset: &Reset) {
        let id = PopId { host: redelivery.host, number: reset.number };
        let pops: Vec<&HeldPop> = held.iter().flat_map(|table| table.get(id)).collect();
        let Some(key) = pops.first().map(|pop| pop.key().to_vec()) else {
            return redelivery.ledger.pops.lock().abandon(reset.number);
        };
        let mut job = DefaultHasher::new();
        for pop in &pops {
            pop.key().hash(&mut job);
            pop.elements().for_each(|element| element.hash(&mut job));
        }
        let job = job.finish();
        if !self.counts.contains_key(&job) {
            self.push_key(job, key);
        }
        if !self.reaches_limit(job, reset.connected_at, reset.sent_at) {
            return redelivery.ledger.pops.lock().abandon(reset.number);
        }
        for pop in pops {
            redelivery.dropped_elements.fetch_add(pop.element_count() as u64, Relaxed);
            log::warn!(
                "dropped a job that was sent {DELIVERIES_MAX} times to clients that then reset \
                 their connections; a client must send another command, such as PING, before a \
                 reset: client={} key=\"{}\" elements={} first=\"{}\"",
                reset.client,
                excerpt(pop.key()),
                pop.element_count(),
                excerpt(pop.elements().next().unwrap_or_default()),
            );
        }
        redelivery.ledger.pops.lock().mark_received(reset.number);
    }

    /// Counts a delivery, unless its connection is older than the last one counted. One network
    /// outage can leave any number of dead connections, and the job may be sent to each in turn.
    fn reaches_limit(&mut self, job: u64, connected_at: Instant, sent_at: Instant) -> bool {
        let earlier = self.counts.remove(&job).filter(|(_, at)| sent_at < *at + COUNT_LIFETIME);
        let count = match earlier {
            None => (1, sent_at),
            Some((deliveries, at)) if connected_at < at => (deliveries, at),
            Some((deliveries, _)) => (deliveries + 1, sent_at),
        };
        let is_last = count.0 >= DELIVERIES_MAX;
        if !is_last {
            self.counts.insert(job, count);
        }
        is_last
    }
}

fn excerpt(bytes: &[u8]) -> String {
    bytes[..bytes.len().min(LOGGED_BYTES_MAX)].escape_ascii().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Delivers one job to connections that are opened and answered at these seconds.
    fn limits_reached(deliveries: &[(u64, u64)]) -> Vec<bool> {
        let mut counts = ResetCounts::default();
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        deliveries.iter().map(|it| counts.reaches_limit(7, at(it.0), at(it.1))).collect()
    }

    #[test]
    fn the_third_delivery_is_the_last_and_an_equal_job_starts_again() {
        let reached = limits_reached(&[(0, 1), (2, 3), (4, 5), (6, 7)]);
        assert_eq!(reached, [false, false, true, false]);
    }

    #[test]
    fn the_counts_are_limited_by_their_bytes_and_the_last_stays() {
        let mut counts = ResetCounts::default();
        let now = Instant::now();
        for job in 0..100 {
            counts.push_key(job, vec![b'k'; 10_000]);
            counts.reaches_limit(job, now, now);
        }
        counts.shrink_to(55_000);
        assert_eq!((counts.counts.len(), counts.bytes()), (5, 5 * (10_000 + COUNT_BYTES)));
        counts.shrink_to(0);
        assert_eq!(Vec::from_iter(counts.counts.into_keys()), [99]);
    }

    #[test]
    fn the_dead_connections_of_one_outage_count_once() {
        assert_eq!(limits_reached(&[(0, 5), (1, 6), (2, 7), (3, 8), (9, 10)]), [false; 5]);
    }

    #[test]
    fn an_old_count_does_not_apply_to_an_equal_job() {
        let later = COUNT_LIFETIME.as_secs() + 10;
        assert_eq!(limits_reached(&[(0, 1), (2, 3), (later, later)]), [false; 3]);
    }
}
