//! Invalidations on a [`Connection`]: which ones its user may see, and their place in the output.
//!
//! An invalidation follows the reply to every request that was executed before the change. If it
//! overtook such a reply, the client would cache the old value and never hear of the key again.

use std::collections::VecDeque;

use crate::config::limits::MESSAGE_OVERHEAD_BYTES;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::node::client::connection::{Connection, Phase};
use crate::node::client::reply_queue::BacklogLimit;
use crate::protocol::Protocol;
use crate::protocol::types::{Invalidation, TrackingMode, TrackingOptions};
use crate::server::gateway::Slot;

/// A connection with as much unread output as a subscriber may have is disconnected after this many
/// further bytes of invalidations. The margin spares a client that is reading large replies.
const EXCESS_BYTES_MAX: usize = 64 * 1024;

/// A connection's state as a caching client, and as a receiver of invalidations.
#[derive(Default)]
pub struct Tracker {
    /// The last request that the state machine has begun to execute.
    last_executed: Option<Slot>,
    /// The requests that have followed a CLIENT CACHING, oldest first.
    overrides: VecDeque<Slot>,
    /// The id and the revision of the user, when they were last compared.
    user: Option<(u64, u64)>,
    /// The rights have changed, so the cache may hold keys whose names must now be withheld.
    may_hold_forbidden_keys: bool,
    excess_bytes: usize,
}

#[derive(Clone, Copy, Default)]
pub struct RequestTracking {
    pub remembers_reads: bool,
    pub skips_own_writes: bool,
}

impl Connection {
    /// `None` while tracking is off.
    pub(crate) fn tracking_options(&self) -> Option<&TrackingOptions> {
        self.session.tracking()
    }

    /// Completes a CLIENT TRACKING.
    pub(crate) fn set_tracking(&mut self, options: Option<TrackingOptions>) {
        self.compare_rights();
        self.ext.tracking.may_hold_forbidden_keys &= self.tracking_options().is_some();
        self.session.set_tracking(options);
    }

    /// The id of the user, unless the connection has not authenticated or is closing.
    pub fn listening_user(&self) -> Option<u64> {
        let is_listening = self.phase == Phase::Open || !self.replies.is_answered();
        self.session.rights().map(|rights| rights.id()).filter(|_| is_listening)
    }

    /// The last request in the reply queue has followed a CLIENT CACHING.
    pub fn note_caching_override(&mut self) {
        let overrides = &mut self.ext.tracking.overrides;
        while overrides.pop_front_if(|slot| self.replies.has_encoded(*slot)).is_some() {}
        overrides.extend(self.replies.last_slot());
    }

    /// The state machine is about to execute the request in `slot`. `None` if tracking is off.
    pub fn begin_execution(&mut self, slot: Slot) -> Option<RequestTracking> {
        let &TrackingOptions { mode, skips_own_writes, .. } = self.tracking_options()?;
        self.compare_rights();
        // After a timeout, the client cannot know when its own write takes effect.
        if self.replies.has_encoded(slot) {
            return Some(RequestTracking::default());
        }
        // A blocking command may wait forever, so invalidations must not wait for its reply. An
        // attempt of XREAD is an ordinary read, until it turns out that the wait goes on.
        if self.waiting_slot() == Some(slot) && !self.is_wait_reading() {
            return Some(RequestTracking { remembers_reads: false, skips_own_writes });
        }
        let last = Some(self.replies.last_merged_into(slot));
        self.ext.tracking.last_executed = self.ext.tracking.last_executed.max(last);
        let has_override = self.ext.tracking.overrides.binary_search(&slot).is_ok();
        let remembers_reads = match mode {
            TrackingMode::Reads => true,
            TrackingMode::OptIn => has_override,
            TrackingMode::OptOut => !has_override,
            TrackingMode::Broadcast => false,
        };
        Some(RequestTracking { remembers_reads, skips_own_writes })
    }

    /// A request of the blocking command has been answered, and the wait goes on. Releases the
    /// invalidations that were held for its reply, and returns whether there is output to send.
    pub fn resume_invalidations(&mut self) -> bool {
        let Some(slot) = self.waiting_slot() else { return false };
        self.ext.tracking.last_executed.take_if(|last| *last == slot);
        self.replies.release_messages(Slot(slot.0 + 1));
        self.has_output()
    }

    /// Removes the keys that the user may not read. `None` if nothing is left to send.
    pub(crate) fn restrict(&mut self, invalidation: Invalidation) -> Option<Invalidation> {
        let Invalidation::Keys(mut keys) = invalidation else { return Some(invalidation) };
        self.compare_rights();
        let count = keys.len();
        keys.retain(|key: &Bytes| self.session.rights().is_some_and(|it| it.may_read_key(key)));
        // Some reads, such as EXISTS, need only the right to write the key.
        let has_read_keys = self.tracking_options()?.mode != TrackingMode::Broadcast;
        if keys.len() < count
            && (has_read_keys || std::mem::take(&mut self.ext.tracking.may_hold_forbidden_keys))
        {
            return Some(Invalidation::All);
        }
        (!keys.is_empty()).then_some(Invalidation::Keys(keys))
    }

    fn compare_rights(&mut self) {
        let user = self.session.rights().map(|rights| (rights.id(), rights.revision()));
        self.ext.tracking.may_hold_forbidden_keys |= user != self.ext.tracking.user;
        self.ext.tracking.user = user;
    }

    /// Queues an invalidation, if the protocol can express it.
    pub(crate) fn push_invalidation(&mut self, invalidation: Invalidation, share_bytes: usize) {
        let Some(protocol) = self.session.invalidation_protocol() else { return };
        let (after, message) = match protocol {
            Protocol::Resp3 => (self.ext.tracking.last_executed, invalidation.into_push()),
            // The confirmation of SUBSCRIBE may be pending.
            _ => (self.replies.last_slot(), invalidation.into_channel_message()),
        };
        self.push_tracking_message(after, protocol, &message, share_bytes);
    }

    /// Tells the client that an invalidation could not be redirected.
    pub fn report_broken_redirect(&mut self, share_bytes: usize) {
        if let Some(push) = self.session.break_redirect() {
            let after = self.ext.tracking.last_executed;
            self.push_tracking_message(after, Protocol::Resp3, &push, share_bytes);
        }
    }

    fn push_tracking_message(
        &mut self,
        after: Option<Slot>,
        protocol: Protocol,
        message: &Reply,
        share_bytes: usize,
    ) {
        if self.phase != Phase::Open && self.replies.is_answered() {
            return;
        }
        if self.replies.is_too_slow(BacklogLimit::Share(share_bytes)) {
            self.ext.tracking.excess_bytes += MESSAGE_OVERHEAD_BYTES + message.heap_bytes();
        } else {
            self.ext.tracking.excess_bytes = 0;
        }
        if self.ext.tracking.excess_bytes > EXCESS_BYTES_MAX {
            self.protocol_error = Some("it does not read its invalidations".into());
            return self.abort();
        }
        self.replies.push_after(after, protocol, message);
    }
}
