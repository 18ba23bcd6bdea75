//! Invalidations on a connection: which ones its user may see, and their place in the output.
//!
//! An invalidation follows the reply to every request that was executed before the change. If it
//! overtook such a reply, the client would cache the old value and never hear of the key again.

use std::collections::VecDeque;

use crate::config::limits::MESSAGE_OVERHEAD_BYTES;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::node::client::connection::{Close, View};
use crate::node::client::reply_queue::BacklogLimit;
use crate::protocol::types::{Invalidation, TrackingMode, TrackingOptions};
use crate::protocol::{Protocol, Session};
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

pub enum Notice {
    Invalidation(Invalidation),
    /// An invalidation could not be redirected.
    BrokenRedirect,
}

impl Tracker {
    /// Completes a CLIENT TRACKING.
    pub(crate) fn set_tracking(&mut self, options: Option<TrackingOptions>, view: View) {
        self.compare_rights(view.session);
        self.may_hold_forbidden_keys &= view.session.tracking().is_some();
        view.session.set_tracking(options);
    }

    /// The last request in the reply queue has followed a CLIENT CACHING.
    pub fn note_caching_override(&mut self, view: View) {
        let overrides = &mut self.overrides;
        while overrides.pop_front_if(|slot| view.replies.has_encoded(*slot)).is_some() {}
        overrides.extend(view.replies.last_slot());
    }

    /// The state machine is about to execute the request in `slot`. `None` if tracking is off.
    pub fn begin_execution(
        &mut self,
        slot: Slot,
        may_wait_forever: bool,
        view: View,
    ) -> Option<RequestTracking> {
        let &TrackingOptions { mode, skips_own_writes, .. } = view.session.tracking()?;
        self.compare_rights(view.session);
        // After a timeout, the client cannot know when its own write takes effect.
        if view.replies.has_encoded(slot) {
            return Some(RequestTracking::default());
        }
        // A blocking command may wait forever, so invalidations must not wait for its reply.
        if may_wait_forever {
            return Some(RequestTracking { remembers_reads: false, skips_own_writes });
        }
        let last = Some(view.replies.last_merged_into(slot));
        self.last_executed = self.last_executed.max(last);
        let has_override = self.overrides.binary_search(&slot).is_ok();
        let remembers_reads = match mode {
            TrackingMode::Reads => true,
            TrackingMode::OptIn => has_override,
            TrackingMode::OptOut => !has_override,
            TrackingMode::Broadcast => false,
        };
        Some(RequestTracking { remembers_reads, skips_own_writes })
    }

    /// A request of the blocking command in `slot` has been answered, and the wait goes on.
    /// Releases the invalidations that were held for its reply.
    pub fn resume(&mut self, slot: Slot, view: View) {
        self.last_executed.take_if(|last| *last == slot);
        view.replies.release_messages(Slot(slot.0 + 1));
    }

    /// Removes the keys that the user may not read. `None` if nothing is left to send.
    pub(crate) fn restrict(
        &mut self,
        database: Option<Database>,
        invalidation: Invalidation,
        view: View,
    ) -> Option<Invalidation> {
        let Invalidation::Keys(mut keys) = invalidation else { return Some(invalidation) };
        self.compare_rights(view.session);
        let rights = view.session.rights();
        if database.zip(rights).is_some_and(|(database, rights)| !rights.may_use(database)) {
            return std::mem::take(&mut self.may_hold_forbidden_keys).then_some(Invalidation::All);
        }
        let count = keys.len();
        keys.retain(|key: &Bytes| rights.is_some_and(|it| it.may_read_key(key)));
        // Some reads, such as EXISTS, need only the right to write the key.
        let has_read_keys = view.session.tracking()?.mode != TrackingMode::Broadcast;
        if keys.len() < count
            && (has_read_keys || std::mem::take(&mut self.may_hold_forbidden_keys))
        {
            return Some(Invalidation::All);
        }
        (!keys.is_empty()).then_some(Invalidation::Keys(keys))
    }

    fn compare_rights(&mut self, session: &Session) {
        let user = session.rights().map(|rights| (rights.id(), rights.revision()));
        self.may_hold_forbidden_keys |= user != self.user;
        self.user = user;
    }

    /// Queues a notice, if the protocol can express it.
    pub fn push(&mut self, notice: Notice, limit: BacklogLimit, view: View) -> Option<Close> {
        let (after, protocol, message) = match notice {
            Notice::Invalidation(keys) => match view.session.invalidation_protocol()? {
                Protocol::Resp3 => (self.last_executed, Protocol::Resp3, keys.into_push()),
                // The confirmation of SUBSCRIBE may be pending.
                protocol => (view.replies.last_slot(), protocol, keys.into_channel_message()),
            },
            Notice::BrokenRedirect => {
                (self.last_executed, Protocol::Resp3, view.session.break_redirect()?)
            }
        };
        if !view.takes_messages() {
            return None;
        }
        if view.replies.is_too_slow(limit) {
            self.excess_bytes += MESSAGE_OVERHEAD_BYTES + message.heap_bytes();
        } else {
            self.excess_bytes = 0;
        }
        if self.excess_bytes > EXCESS_BYTES_MAX {
            return Some(Close::TooSlow("its invalidations"));
        }
        view.replies.push_after(after, protocol, &message, None);
        None
    }
}
