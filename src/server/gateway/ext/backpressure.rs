//! Backpressure: a pipelined request beyond `Options::pending_bytes_max` waits for capacity,
//! and so does a write beyond the window of `growth`.
//!
//! The waiting connections take turns, one request each, so a long pipeline does not delay a single
//! request for long. A request passes a waiting one only if it takes nothing that the other needs,
//! so small ones cannot starve a large one. A waiting request has had no effect, and its deadline
//! runs from its arrival. A write that waits for the window of a database keeps its place, but
//! holds up only the writes into that database.

use std::collections::VecDeque;

use crate::kv::database::DatabaseSet;
use crate::server::gateway::client::Stage;
use crate::server::gateway::request::Footprint;
use crate::server::gateway::{Answer, ClientId, Gateway, Refusal, RequestKind, Slot};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) struct Backpressure {
    /// The connections that have waiting requests, in the order of their turns. Each appears once,
    /// and stays until its turn even if its requests have been refused since.
    pub(in crate::server::gateway) turns: VecDeque<ClientId>,
    /// How long the last write took, not counting its wait for capacity.
    pub(in crate::server::gateway) write_ticks: u64,
    /// Present if every connection in `turns` waits only for the window of one of these databases.
    /// It saves a new request from looking at each of them.
    congested_databases: Option<DatabaseSet>,
}

/// What the next request of a connection waits for, itself or behind other connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::server::gateway) enum WaitReason {
    PendingBytes,
    StoreWindow,
    DatabaseWindow,
}

impl Gateway {
    pub(in crate::server::gateway) fn has_capacity(&self, bytes: usize) -> bool {
        let bytes = self.charged_bytes(bytes);
        self.pending_bytes + bytes <= self.options.pending_bytes_max
    }

    pub(in crate::server::gateway) fn must_wait(
        &self,
        client: ClientId,
        footprint: Footprint,
    ) -> bool {
        !(self.has_next_turn(client, footprint) && self.can_admit(footprint))
    }

    fn can_admit(&self, footprint: Footprint) -> bool {
        self.obstacle(footprint).is_none()
    }

    /// Why a request does not fit now, whoever else waits.
    fn obstacle(&self, footprint: Footprint) -> Option<WaitReason> {
        if !self.has_capacity(footprint.bytes) {
            Some(WaitReason::PendingBytes)
        } else if !self.fits_growth_window(footprint) {
            Some(WaitReason::StoreWindow)
        } else {
            None
        }
    }

    /// The reason of the first connection that holds up the others. One that waits for the window
    /// of a database does not.
    fn first_wait_reason(&self) -> Option<WaitReason> {
        if self.backpressure.congested_databases.is_some() {
            return None;
        }
        let turns = self.backpressure.turns.iter();
        let mut reasons = turns.filter_map(|client| self.clients.get(client)?.wait_reason);
        reasons.find(|reason| *reason != WaitReason::DatabaseWindow)
    }

    /// Whether a new request may go ahead of the waiting ones. It may pass the writes of other
    /// connections that wait for the growth window, if it does not need that window.
    fn has_next_turn(&self, client: ClientId, footprint: Footprint) -> bool {
        self.backpressure.turns.is_empty()
            || self.fits_beside_large(client, footprint.bytes)
            || self.fits_beside_window(footprint)
                && self.clients[&client].waiting.is_empty()
                && self.first_wait_reason() != Some(WaitReason::PendingBytes)
            || self.backpressure.congested_databases.is_some_and(|congested| {
                (congested & footprint.databases).is_empty()
                    && self.clients[&client].waiting.is_empty()
            })
    }

    /// Whether a request must wait for the window of a database, or behind those that do.
    fn waits_for_database(&self, footprint: Footprint, congested: DatabaseSet) -> bool {
        !(congested & footprint.databases).is_empty() || !self.fits_database_windows(footprint)
    }

    /// The refusal of a request that has waited too long.
    pub(in crate::server::gateway) fn wait_refusal(&self, client: ClientId) -> Refusal {
        match self.clients[&client].wait_reason {
            Some(WaitReason::StoreWindow | WaitReason::DatabaseWindow) => Refusal::NotInTime,
            Some(WaitReason::PendingBytes) | None => self.too_much_pending(),
        }
    }

    pub(in crate::server::gateway) fn too_much_pending(&self) -> Refusal {
        Refusal::TooMuchPending { limit_bytes: self.options.pending_bytes_max }
    }

    /// Refuses a request that would not fit even if nothing else were pending.
    pub(in crate::server::gateway) fn size_refusal(&self, bytes: usize) -> Option<Refusal> {
        (self.charged_bytes(bytes) > self.options.pending_bytes_max)
            .then(|| self.too_much_pending())
    }

    pub(in crate::server::gateway) fn wait_for_capacity(
        &mut self,
        client: ClientId,
        slot: Slot,
        request: RequestKind,
        footprint: Footprint,
    ) {
        self.pending_requests += 1;
        let state = self.clients.entry(client).or_default();
        state.add_pending(slot, self.now, footprint, Stage::Waiting);
        state.waiting.push_back((slot, request));
        if state.wait_reason.is_some() {
            return;
        }
        let congested = if self.backpressure.turns.is_empty() {
            Some(DatabaseSet::NONE)
        } else {
            self.backpressure.congested_databases
        };
        let congested = congested.filter(|it| self.waits_for_database(footprint, *it));
        let reason = match congested {
            Some(_) => WaitReason::DatabaseWindow,
            None => {
                let reason = self.obstacle(footprint).or_else(|| self.first_wait_reason());
                reason.unwrap_or(WaitReason::DatabaseWindow)
            }
        };
        self.set_wait_reason(client, reason);
        self.backpressure.congested_databases = congested.map(|it| it | footprint.databases);
        self.backpressure.turns.push_back(client);
    }

    fn set_wait_reason(&mut self, client: ClientId, reason: WaitReason) {
        let state = self.clients.get_mut(&client).expect("it has a waiting request");
        state.wait_reason = Some(reason);
    }

    /// Admits waiting requests for as long as the next one fits.
    pub(in crate::server::gateway) fn admit_waiting(&mut self) {
        self.backpressure.congested_databases = None;
        let mut congested = DatabaseSet::NONE;
        let mut position = 0;
        while let Some(&client) = self.backpressure.turns.get(position) {
            let needs = self.clients.get(&client).and_then(|state| {
                let (slot, _) = state.waiting.front()?;
                Some(state.pending.get(*slot)?.footprint)
            });
            if let Some(footprint) = needs.filter(|it| self.waits_for_database(*it, congested)) {
                self.set_wait_reason(client, WaitReason::DatabaseWindow);
                congested = congested | footprint.databases;
                position += 1;
                continue;
            }
            if let Some(reason) = needs.and_then(|it| self.obstacle(it)) {
                self.set_wait_reason(client, reason);
                return;
            }
            self.backpressure.turns.remove(position);
            if !self.clients.contains_key(&client) {
                continue;
            }
            let late_refusal = self.wait_refusal(client);
            let state = self.clients.get_mut(&client).expect("it was just found");
            let next = state.waiting.pop_front();
            if state.waiting.is_empty() {
                state.wait_reason = None;
            } else {
                self.backpressure.turns.push_back(client);
            }
            if let Some((slot, request)) = next {
                self.admit(client, slot, request, late_refusal);
            }
        }
        self.backpressure.congested_databases = (position > 0).then_some(congested);
    }

    /// Ends a request's wait. The reasons to refuse it may have changed since it arrived.
    fn admit(&mut self, client: ClientId, slot: Slot, request: RequestKind, late_refusal: Refusal) {
        let pending = self.clients[&client].pending.get(slot);
        let pending = pending.expect("a waiting request is pending");
        let footprint = pending.footprint;
        let refusal = self.refusal(&request, pending.footprint);
        let wait_ticks_max = self.wait_ticks_max() + pending.extension_ticks / 2;
        let is_late = self.now - pending.accepted_at > wait_ticks_max;
        if refusal.is_some() || is_late {
            let refusal = refusal.unwrap_or(late_refusal);
            return self.answer(client, slot, Answer::Refused(refusal));
        }
        let state = self.clients.get_mut(&client).expect("it has a waiting request");
        let pending = state.pending.get_mut(slot).expect("a waiting request is pending");
        pending.admitted_at = self.now;
        pending.stage = Stage::Queued;
        self.charge(footprint);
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
