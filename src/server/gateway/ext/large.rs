//! Large requests: those above 4 MiB, whose transfer takes longer than the usual timeouts allow.
//!
//! - The deadline grows with the size. Later requests of the same connection wait for the large
//!   one, so they get the rest of its extension.
//! - A write with a million short arguments is not large, but slow to execute. Once it is committed
//!   its outcome is sure to come, so it does not time out as soon.
//! - While a large write is in flight, the gateway waits longer before it sends all writes again.
//! - A large request counts as three quarters of `Options::pending_bytes_max` at most. So any size
//!   is admitted, and small requests of other connections can use the last quarter meanwhile.
//! - A large write that would not fit on the disk is refused on arrival.

use crate::config::limits::{TICK_MS, deadline_extension_ms};
use crate::kv::request::Growth;
use crate::kv::request::encoding;
use crate::raft::types::Command;
use crate::server::gateway::request::Footprint;
use crate::server::gateway::{ClientId, Gateway, Refusal, is_large};

/// The deadline of a long write is extended by this much once it is being applied.
const APPLY_EXTENSION_MS: u64 = 30_000;

pub(in crate::server::gateway) fn extension_ticks(bytes: usize) -> u64 {
    deadline_extension_ms(bytes) / TICK_MS
}

impl Gateway {
    /// What a request of this size adds to `pending_bytes`.
    pub(in crate::server::gateway) fn charged_bytes(&self, bytes: usize) -> usize {
        if is_large(bytes) { bytes.min(self.options.pending_bytes_max / 4 * 3) } else { bytes }
    }

    /// Adds a large request to the totals.
    pub(in crate::server::gateway) fn charge_large(&mut self, bytes: usize) {
        self.pending_bytes += self.charged_bytes(bytes);
        self.pending_large_bytes += self.charged_bytes(bytes);
    }

    pub(in crate::server::gateway) fn release_large(&mut self, bytes: usize) {
        self.pending_bytes -= self.charged_bytes(bytes);
        self.pending_large_bytes -= self.charged_bytes(bytes);
    }

    /// Whether a new request may pass those that wait, because it takes nothing that they need.
    pub(in crate::server::gateway) fn fits_beside_large(
        &self,
        client: ClientId,
        bytes: usize,
    ) -> bool {
        let small_bytes = self.pending_bytes - self.pending_large_bytes + bytes;
        self.pending_large_bytes > 0
            && !is_large(bytes)
            && small_bytes <= self.options.pending_bytes_max / 4
            && self.clients[&client].waiting.is_empty()
    }

    /// Extends the deadline of a long write of this gateway that is about to be applied. No request
    /// behind it times out before it.
    pub(in crate::server::gateway) fn extend_deadline_of(&mut self, command: &Command) {
        if let Ok(request) = encoding::request_id(&command.0)
            && let Some((client, slot)) = self.origin_of(request)
            && let Some(state) = self.clients.get_mut(&client)
            && let Some(pending) = state.pending.get_mut(slot)
        {
            pending.extension_ticks += APPLY_EXTENSION_MS / TICK_MS;
        }
    }

    /// Sets how many more bytes the journal can get, on the disk and within the quota.
    pub(crate) fn set_disk_headroom(&mut self, space: crate::server::gateway::Space, bytes: u64) {
        self.disk_headroom = Some((space, bytes));
    }

    /// Whether the journal can reserve this much.
    pub(crate) fn fits_on_disk(&self, bytes: usize) -> bool {
        self.disk_headroom.is_none_or(|(_, headroom_bytes)| bytes as u64 <= headroom_bytes)
    }

    /// Refuses a large write that would not fit on the disk. A write that grows the store needs its
    /// space twice, in the journal and in the next snapshot.
    pub(in crate::server::gateway) fn large_write_refusal(
        &self,
        footprint: Footprint,
    ) -> Option<Refusal> {
        let (space, _) = self.disk_headroom.filter(|_| is_large(footprint.bytes))?;
        let copies = if footprint.growth != Growth::NONE { 2 } else { 1 };
        let fits = self.fits_on_disk(copies * footprint.bytes);
        (!fits).then_some(Refusal::NoSpace { server: self.id, space })
    }
}
