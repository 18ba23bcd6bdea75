//! Admission control: a request that cannot succeed is refused on arrival, before it has any
//! effect.

use crate::server::gateway::request::Footprint;
use crate::server::gateway::{
    Answer, Answered, ClientId, Gateway, Refusal, Request, RequestKind, Slot,
};

impl Gateway {
    /// Refuses all further requests, because the server is shutting down.
    pub fn stop(&mut self) {
        self.stopping = true;
    }

    /// Accepts a write with which the server cleans up after its clients, even while it stops.
    pub(crate) fn submit_cleanup(&mut self, client: ClientId, request: Request) {
        let was_stopping = std::mem::take(&mut self.stopping);
        self.submit_request(client, Slot(0), request);
        self.stopping = was_stopping;
    }

    /// Refuses a request on arrival, and with it the rest of its pipeline if a retry may succeed.
    pub(in crate::server::gateway) fn refuse_on_arrival(
        &mut self,
        client: ClientId,
        slot: Slot,
        refusal: Refusal,
    ) {
        self.clients.entry(client).or_default().refusal =
            refusal.invites_retry().then_some(refusal);
        self.answers.push(Answered { client, slot, answer: Answer::Refused(refusal) });
    }

    fn is_stuck(&self) -> bool {
        self.behind_since.is_some_and(|since| self.now - since >= self.options.deadline_ticks)
    }

    /// Like [`refusal`](Self::refusal), and also for a request that could never fit.
    pub(in crate::server::gateway) fn refusal_on_arrival(
        &self,
        request: &RequestKind,
        footprint: Footprint,
    ) -> Option<Refusal> {
        self.refusal(request, footprint).or_else(|| self.size_refusal(footprint.bytes))
    }

    /// The reason to refuse a request that does not depend on how many others are pending.
    pub(in crate::server::gateway) fn refusal(
        &self,
        request: &RequestKind,
        footprint: Footprint,
    ) -> Option<Refusal> {
        use RequestKind::{Read, ReadIndex, Write};
        let needs_leader = matches!(request, Write(_) | Read(_) | ReadIndex);
        if self.stopping {
            Some(Refusal::Stopping)
        } else if self.leader_wait_expired && needs_leader {
            Some(Refusal::NoLeader { last: self.previous_leader })
        } else if self.is_stuck() && needs_leader {
            Some(Refusal::Behind)
        } else {
            self.space_refusal(request, footprint)
        }
    }
}
