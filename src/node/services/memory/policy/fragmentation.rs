//! Decides when the store is defragmented, and refuses growth if that does not help.
//!
//! A page of the allocator holds values of one size, and stays resident while any of them lives.
//! When the sizes of values change over time, a few old values keep many pages resident, which no
//! pool counts. A *pass* copies all values in small steps. What is still uncounted afterwards is
//! the *baseline*. Only growth beyond the baseline starts another pass, unless the last pass had to
//! skip values that a slow read was using.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::Measured;
use crate::config::memory::Pool;

/// A pass must be able to gain the smaller of these fractions of the store and of the memory, and
/// at least the minimum.
const GAIN_DIVISOR: u64 = 4;
const GAIN_MEMORY_DIVISOR: u64 = 12;
const GAIN_BYTES_MIN: u64 = 8 << 20;

/// Unless memory is short, a pass is followed by a pause of this many times its copying time.
pub const BACKOFF_FACTOR: u32 = 10;

/// Growth is refused once memory has been short for this long, with this fraction of it uncounted.
const REFUSAL_DELAY: Duration = Duration::from_secs(2);
const REFUSAL_DIVISOR: u64 = 4;

#[derive(Default)]
pub struct Fragmentation {
    pub baseline_bytes: u64,
    next_pass: Option<Instant>,
    /// Since when memory has been both short and fragmented.
    critical_since: Option<Instant>,
}

/// The numbers from the report of the pools that show fragmentation.
#[derive(Clone, Copy)]
pub struct PoolCounts {
    /// The used memory that no pool counts. The report charges it to the process.
    pub uncounted_bytes: u64,
    /// What slow reads are charged, some of which they have yet to allocate.
    pub slow_read_bytes: u64,
}

pub fn least_gain_bytes(memory: &Measured, store_bytes: u64) -> u64 {
    let of_memory = memory.plan.memory_bytes / GAIN_MEMORY_DIVISOR;
    (store_bytes / GAIN_DIVISOR).min(of_memory).max(GAIN_BYTES_MIN)
}

impl Fragmentation {
    /// Records a measurement. Returns whether to refuse writes that need more memory.
    pub fn observe(&mut self, memory: &Measured, counts: PoolCounts, now: Instant) -> bool {
        // A snapshot is charged with all growth of the process, and a slow read is charged in
        // advance. Both make the uncounted memory look smaller, which must not lower the baseline.
        if !memory.has_snapshot {
            self.baseline_bytes =
                self.baseline_bytes.min(counts.uncounted_bytes + counts.slow_read_bytes);
        }
        let is_critical = self.baseline_bytes > memory.plan.memory_bytes / REFUSAL_DIVISOR
            && memory.is_short_for(Pool::Process);
        self.critical_since = is_critical.then(|| self.critical_since.unwrap_or(now));
        self.critical_since.is_some_and(|since| now - since > REFUSAL_DELAY)
    }

    pub fn is_pass_due(&self, memory: &Measured, uncounted: u64, store: u64, now: Instant) -> bool {
        uncounted > self.baseline_bytes + least_gain_bytes(memory, store)
            && (self.next_pass.is_none_or(|it| now >= it) || memory.is_short_for(Pool::Entry))
    }

    /// A pass does not count towards the delay of a refusal, because it may make that unnecessary.
    pub fn end_pass(&mut self, Range { start, end }: Range<Instant>, copying_time: Duration) {
        self.next_pass = Some(end + copying_time * BACKOFF_FACTOR);
        self.critical_since = self.critical_since.map(|since| since + (end - start));
    }
}
