//! Lets a read follow the subscriptions that this server has submitted before it.
//!
//! A program sends SUBSCRIBE, does not wait for the confirmation, reads a key on another
//! connection, and listens if the key is missing. A write that sets the key and publishes may be in
//! the log, just before the subscription. If the read executed before that write is committed, the
//! program would get neither the key nor the message.
//!
//! So a read that is ready to execute waits until the last subscription has been applied. A later
//! state is always allowed for a linearizable read.

use std::collections::VecDeque;

use crate::server::gateway::{Gateway, PendingRead};

/// A subscription delays reads only for this long after its start, so that reads still succeed
/// while no write can be committed.
const HOLD_TICKS_MAX: u64 = 25;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server::gateway) struct Subscription {
    /// The sequence number of its write.
    pub sequence: u64,
    pub started_at: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) struct HeldReads {
    pub last_subscription: Option<Subscription>,
    /// Each read with the subscription that it waits for, oldest first.
    pub reads: VecDeque<(Subscription, PendingRead)>,
}

impl Gateway {
    fn holds_reads(&self, Subscription { sequence, started_at }: Subscription) -> bool {
        self.now < started_at + HOLD_TICKS_MAX && self.writes.started.get(sequence).is_some()
    }

    /// The state machine has reached the read index of these reads.
    pub(in crate::server::gateway) fn release_or_hold(&mut self, reads: Vec<PendingRead>) {
        match self.reads.held.last_subscription.filter(|it| self.holds_reads(*it)) {
            Some(last) => self.reads.held.reads.extend(reads.into_iter().map(|read| (last, read))),
            None => reads.into_iter().for_each(|read| self.release_or_block(read)),
        }
    }

    pub(in crate::server::gateway) fn can_release_held_read(&self) -> bool {
        self.reads.held.reads.front().is_some_and(|(it, _)| !self.holds_reads(*it))
    }

    pub(in crate::server::gateway) fn release_held_reads(&mut self) {
        while self.can_release_held_read()
            && let Some((_, read)) = self.reads.held.reads.pop_front()
        {
            self.release_or_block(read);
        }
    }
}
