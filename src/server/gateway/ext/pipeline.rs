//! Pipelines: after a refusal that invites a retry, nothing later in the pipeline is executed.
//!
//! Many clients look only at the first reply of a pipeline, and send all of it again if that is a
//! refusal. A later command that had been executed would then be executed twice. So a refusal
//! extends to all later requests of the connection, pending or yet to come, until the caller
//! reports the end of the pipeline.
//!
//! Invariant: no request is refused for a retry once a later write of its connection has been sent.

use crate::server::coverage::{self, Branch};
use crate::server::gateway::client::Stage;
use crate::server::gateway::{Answer, Answered, ClientId, Gateway, Refusal, Slot};

impl Refusal {
    /// Whether the same request may succeed a moment later. A lack of space lasts until somebody
    /// acts, and the deletions and reads behind the refused write must still work.
    pub(crate) fn invites_retry(self) -> bool {
        !matches!(self, Refusal::NoSpace { .. } | Refusal::StoreFull { .. })
    }
}

impl Gateway {
    /// Ends the pipeline. The client has seen all its answers so far, so an earlier refusal does
    /// not extend to the requests that it sends from now on.
    pub fn end_pipeline(&mut self, client: ClientId) {
        if let Some(state) = self.clients.get_mut(&client) {
            state.refusal = None;
        }
    }

    /// Refuses a pending request and all later ones of its connection.
    pub(in crate::server::gateway) fn refuse_pipeline(
        &mut self,
        client: ClientId,
        first: Slot,
        refusal: Refusal,
    ) {
        if self.is_followed_by_sent_write(client, first) {
            // Only a piggybacked read or a read index gets here. The write cannot be recalled, so
            // the answer must not invite the client to send the pipeline again.
            coverage::reached(Branch::PipelineUnknown);
            return self.answer_alone(client, first, Answer::Unknown);
        }
        let state = self.clients.get_mut(&client).expect("the request is pending");
        state.refusal = Some(refusal);
        state.discard_from(first);
        let slots = state.pending.iter().map(|(slot, _)| slot);
        let rest: Vec<Slot> = slots.filter(|slot| *slot >= first).collect();
        for slot in rest {
            if self.remove_pending(client, slot).client_is_connected {
                self.answers.push(Answered { client, slot, answer: Answer::Refused(refusal) });
            }
        }
        self.has_abandoned_reads = true;
        self.release_if_idle(client);
    }

    fn is_followed_by_sent_write(&self, client: ClientId, first: Slot) -> bool {
        let mut later = self.clients[&client].pending.iter().filter(|(slot, _)| *slot > first);
        later.any(|(_, it)| matches!(it.stage, Stage::Write(write) if self.writes.was_sent(write)))
    }
}
