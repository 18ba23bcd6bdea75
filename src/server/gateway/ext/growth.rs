//! Bounds how much the writes in flight can grow the store.
//!
//! Writes are refused once the store is full, but its size is known only after they have been
//! applied. A SETRANGE or COPY of 20 bytes can add megabytes, so the writes that are admitted in
//! the meantime could add many times the limit. Each write therefore counts with the most that it
//! can add. One that does not fit in the *window* waits (`backpressure`) until earlier ones have
//! been applied. By then the store may be full, and the write is refused.
//!
//! One RESTORE or COPY can fill the window, and a line of them can take many seconds. So a few
//! small and fast writes may always be in flight besides. Slow ones may not, because each write in
//! the line would then wait for a new batch of them.
//!
//! A database with a limit of its own has a window of its own, for the writes into it.

use super::space::Usage;
use crate::kv::request::{Growth, WorkKind};
use crate::server::gateway::Gateway;
use crate::server::gateway::request::Footprint;

/// The window is this fraction of the remaining space, because other servers admit writes too.
const REMAINING_SPACE_DIVISOR: u64 = 8;

/// The window is at least this fraction of the limit. Most writes replace a value and add nothing,
/// and they should not have to go one at a time in a nearly full store.
pub(in crate::server::gateway) const LIMIT_DIVISOR: u64 = 64;

/// The most growth that counts as small, for one write or for several together.
const SMALL_BYTES_MAX: u64 = 64 * 1024;

pub(in crate::server::gateway) fn is_small(growth: Growth) -> bool {
    // A copy is not small, whatever the size of the store.
    growth.bytes_in(0) <= SMALL_BYTES_MAX
}

/// Any write fits if those in flight add little. At the limit, it is refused instead of waiting.
fn fits_window(usage: Usage, in_flight: Growth, growth: Growth) -> bool {
    let remaining_bytes = usage.limit_bytes.saturating_sub(usage.used_bytes);
    let window_bytes =
        (remaining_bytes / REMAINING_SPACE_DIVISOR).max(usage.limit_bytes / LIMIT_DIVISOR);
    (in_flight + growth).bytes_in(usage.used_bytes) <= window_bytes
        || is_small(in_flight)
        || usage.is_full()
}

impl Gateway {
    /// Whether a request need not wait for a window.
    pub(in crate::server::gateway) fn fits_growth_window(&self, footprint: Footprint) -> bool {
        let fits_store = fits_window(self.store_usage(), self.pending_growth, footprint.growth);
        (fits_store || self.fits_beside_window(footprint)) && self.fits_database_windows(footprint)
    }

    pub(in crate::server::gateway) fn fits_database_windows(&self, footprint: Footprint) -> bool {
        self.database_usage(footprint.databases).all(|(database, usage)| {
            let in_flight = self.pending_database_growth[database.position()];
            fits_window(usage, in_flight, footprint.growth) || self.fits_beside_window(footprint)
        })
    }

    /// Whether a request may be admitted however full the window is.
    pub(in crate::server::gateway) fn fits_beside_window(&self, footprint: Footprint) -> bool {
        let Footprint { growth, kind, .. } = footprint;
        growth == Growth::NONE
            || kind == WorkKind::NONE && is_small(self.pending_small_growth + growth)
    }
}
