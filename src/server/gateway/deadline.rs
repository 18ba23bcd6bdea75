//! Deadlines: every request is answered within `Options::deadline_ticks`, even without a leader.
//! A [large](super::ext::large) request gets more time.

use super::client::Stage;
use super::{Answer, ClientId, Gateway, Refusal, Slot};

impl Gateway {
    /// For how long this server has known no leader; 0 while it knows one.
    pub(crate) fn leaderless_ticks(&self) -> u64 {
        if self.leader.is_some() { 0 } else { self.now - self.leaderless_since }
    }

    /// Answers every request whose deadline has passed.
    pub(super) fn expire_requests(&mut self) {
        // No request that arrives from now on times out earlier than this.
        self.next_deadline = self.now + self.options.deadline_ticks;
        let mut expired: Vec<(ClientId, Slot, u64)> = Vec::new();
        for (&client, state) in &self.clients {
            for (slot, request) in state.pending.iter() {
                let deadline =
                    request.accepted_at + self.options.deadline_ticks + request.extension_ticks;
                if deadline > self.now {
                    self.next_deadline = self.next_deadline.min(deadline);
                    break; // deadlines increase with slots
                }
                expired.push((client, slot, request.accepted_at));
            }
        }
        expired.sort_unstable(); // `clients` has no order
        self.has_abandoned_reads |= !expired.is_empty();
        for (client, slot, accepted_at) in expired {
            let answer = self.time_out(client, slot, accepted_at);
            self.answer(client, slot, answer);
        }
    }

    /// Decides the answer to an expired request. A write that has been sent to a leader may still
    /// be executed, so it must not be reported as refused.
    fn time_out(&mut self, client: ClientId, slot: Slot, accepted_at: u64) -> Answer {
        let request = self.clients.get(&client).and_then(|it| it.pending.get(slot));
        let stage = request.map(|request| request.stage);
        let no_leader = self.leader.is_none();
        if no_leader && self.leaderless_since <= accepted_at {
            self.leader_wait_expired = true;
        }
        match stage {
            Some(Stage::Write(sequence)) if self.writes.was_sent(sequence) => {
                self.writes.abandon(sequence);
                Answer::Unknown
            }
            _ if no_leader => Answer::Refused(Refusal::NoLeader { last: self.previous_leader }),
            Some(Stage::Waiting) => Answer::Refused(self.wait_refusal(client)),
            _ => Answer::Refused(Refusal::NotInTime),
        }
    }

    /// Removes the reads that have timed out or whose client has hung up.
    pub(super) fn drop_abandoned_reads(&mut self) {
        self.has_abandoned_reads = false;
        let clients = &self.clients;
        self.reads.retain(|read| {
            let state = clients.get(&read.client);
            state.is_some_and(|state| state.pending.get(read.slot).is_some())
        });
    }
}
