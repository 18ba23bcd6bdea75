//! Holds back the writes of Redis clients while this server transfers its leadership.
//!
//! `node::ext::sentinel::write_pause` says why, and decides when the pause begins and ends. The
//! requests that arrived before the pause go on, so that it does not cut a pipeline in two. A
//! paused write has not left this gateway, so it can still be refused.

use crate::server::gateway::client::{ClientState, Stage};
use crate::server::gateway::{Answer, ClientId, Gateway, Refusal, RequestKind, Slot};

/// What the pause means for one connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) enum Pause {
    /// It has sent no write that can be paused.
    #[default]
    Exempt,
    Running,
    /// This write and all later requests wait for the end of the pause.
    From(Slot),
}

impl Pause {
    /// A write that can be paused has arrived.
    pub(in crate::server::gateway) fn observe_write(&mut self, slot: Slot, is_paused: bool) {
        if !is_paused {
            *self = Pause::Running;
        } else if !matches!(self, Pause::From(_)) {
            *self = Pause::From(slot);
        }
    }

    pub(in crate::server::gateway) fn holds(self, slot: Slot) -> bool {
        matches!(self, Pause::From(first) if slot >= first)
    }
}

impl ClientState {
    fn has_writes_before_pause(&self) -> bool {
        let is_started = |stage| matches!(stage, Stage::Write(_));
        let mut unstarted = self.queue.iter().chain(&self.waiting);
        self.pause != Pause::Exempt
            && (self.pending.iter().any(|(_, request)| is_started(request.stage))
                || unstarted.any(|(slot, request)| {
                    matches!(request, RequestKind::Write(_)) && !self.pause.holds(*slot)
                }))
    }
}

impl Gateway {
    pub(crate) fn pause_writes(&mut self) {
        self.are_writes_paused = true;
    }

    /// Whether any write waits for the end of the pause.
    pub(crate) fn has_paused_writes(&self) -> bool {
        self.clients.values().any(|state| matches!(state.pause, Pause::From(_)))
    }

    /// Whether a write that would have been paused, had it arrived later, is still unanswered.
    pub(crate) fn has_writes_before_pause(&self) -> bool {
        self.clients.values().any(ClientState::has_writes_before_pause)
    }

    /// Ends the pause. The paused requests of the `departed` clients are refused, and all others
    /// start.
    pub(crate) fn resume_writes(&mut self, departed: &[ClientId]) {
        self.are_writes_paused = false;
        for &client in departed {
            let Some(state) = self.clients.get(&client) else { continue };
            let first_paused = state.pending.iter().find(|(slot, _)| state.pause.holds(*slot));
            if let Some((slot, _)) = first_paused {
                self.answer(client, slot, Answer::Refused(Refusal::LeaderMoved));
            }
        }
        let mut paused = Vec::new();
        for (&client, state) in &mut self.clients {
            if matches!(state.pause, Pause::From(_)) {
                state.pause = Pause::Running;
                paused.push(client);
            }
        }
        paused.sort_unstable(); // `clients` has no order
        for client in paused {
            self.start_queued(client);
        }
    }
}
