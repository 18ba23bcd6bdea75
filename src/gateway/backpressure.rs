//! Backpressure: a pipelined request beyond `Options::pending_bytes_max` waits for capacity,
//! and so does a write beyond the window of `growth`.
//!
//! The waiting connections take turns, one request each, so a long pipeline does not delay a single
//! request for long. No request passes one that is waiting, so small ones cannot starve a large
//! one. A waiting request has had no effect, and its deadline runs from its arrival.

use std::collections::VecDeque;

use super::connection::{PendingRequest, Stage};
use super::{Answer, ClientId, Gateway, Refusal, Request, Slot};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Backpressure {
    /// The connections that have waiting requests, in the order of their turns. Each appears once,
    /// and stays until its turn even if its requests have been refused since.
    turns: VecDeque<ClientId>,
    /// How long the last write took, not counting its wait for capacity.
    pub(super) write_ticks: u64,
    /// The last request that had to wait did so for the growth window, and not for pending bytes.
    waits_for_growth: bool,
}

impl Backpressure {
    pub(super) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }
}

impl Gateway {
    pub(super) fn has_capacity(&self, bytes: usize) -> bool {
        self.pending_bytes + bytes <= self.options.pending_bytes_max
    }

    /// Whether a request fits now. If not, records why.
    pub(super) fn can_admit(&mut self, bytes: usize, growth_bytes: u64) -> bool {
        let has_capacity = self.has_capacity(bytes);
        let fits = has_capacity && self.fits_growth_window(growth_bytes);
        if !fits {
            self.backpressure.waits_for_growth = has_capacity;
        }
        fits
    }

    /// Whether a new request need not queue up. One that cannot grow the store takes nothing from
    /// writes that wait for the growth window, so it passes those of other connections.
    pub(super) fn has_next_turn(&self, client: ClientId, growth_bytes: u64) -> bool {
        self.backpressure.is_empty()
            || self.backpressure.waits_for_growth
                && growth_bytes == 0
                && self.connections[&client].waiting.is_empty()
    }

    /// The refusal of a request that has waited too long.
    pub(super) fn wait_refusal(&self) -> Refusal {
        if self.backpressure.waits_for_growth {
            Refusal::NotInTime
        } else {
            self.too_much_pending()
        }
    }

    pub(super) fn too_much_pending(&self) -> Refusal {
        Refusal::TooMuchPending { limit_bytes: self.options.pending_bytes_max }
    }

    /// Refuses a request that would not fit even if nothing else were pending.
    pub(super) fn size_refusal(&self, bytes: usize) -> Option<Refusal> {
        (bytes > self.options.pending_bytes_max).then(|| self.too_much_pending())
    }

    pub(super) fn wait_for_capacity(
        &mut self,
        client: ClientId,
        slot: Slot,
        request: Request,
        growth_bytes: u64,
    ) {
        self.pending_requests += 1;
        let connection = self.connections.entry(client).or_default();
        connection
            .pending
            .push(slot, PendingRequest::new(self.now, 0, growth_bytes, Stage::Waiting));
        connection.waiting.push_back((slot, request));
        if !std::mem::replace(&mut connection.has_turn, true) {
            self.backpressure.turns.push_back(client);
        }
    }

    /// Admits waiting requests for as long as the next one fits.
    pub(super) fn admit_waiting(&mut self) {
        while let Some(&client) = self.backpressure.turns.front() {
            let needs = self.connections.get(&client).and_then(|connection| {
                let (slot, request) = connection.waiting.front()?;
                Some((request.bytes(), connection.pending.get(*slot)?.growth_bytes))
            });
            if needs.is_some_and(|(bytes, growth_bytes)| !self.can_admit(bytes, growth_bytes)) {
                return;
            }
            self.backpressure.turns.pop_front();
            let Some(connection) = self.connections.get_mut(&client) else { continue };
            let next = connection.waiting.pop_front();
            connection.has_turn = !connection.waiting.is_empty();
            if connection.has_turn {
                self.backpressure.turns.push_back(client);
            }
            if let Some((slot, request)) = next {
                self.admit(client, slot, request);
            }
        }
    }

    /// Ends a request's wait. The reasons to refuse it may have changed since it arrived.
    fn admit(&mut self, client: ClientId, slot: Slot, request: Request) {
        let (refusal, wait_ticks_max) = (self.refusal(&request), self.wait_ticks_max());
        let connection = self.connections.get_mut(&client).expect("it has a waiting request");
        let pending = connection.pending.get_mut(slot).expect("a waiting request is pending");
        let is_late = self.now - pending.accepted_at > wait_ticks_max;
        if refusal.is_some() || is_late {
            let refusal = refusal.unwrap_or(self.wait_refusal());
            return self.answer(client, slot, Answer::Refused(refusal));
        }
        (pending.bytes, pending.stage) = (request.bytes(), Stage::Queued);
        pending.admitted_at = self.now;
        self.pending_bytes += pending.bytes;
        self.pending_growth_bytes += pending.growth_bytes;
        self.start_or_queue(client, slot, request);
    }

    /// The longest wait that leaves a write enough time. One that is sent just before its deadline
    /// ends as unknown, which is worse for its client than a refusal.
    fn wait_ticks_max(&self) -> u64 {
        let deadline_ticks = self.options.deadline_ticks;
        let needed_ticks = self.backpressure.write_ticks * 3 / 2;
        deadline_ticks - needed_ticks.clamp(deadline_ticks / 10, deadline_ticks / 2)
    }
}
