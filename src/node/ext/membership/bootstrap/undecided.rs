//! The bootstrap rule of an empty server, shared by its rounds and its answers.

use std::time::Instant;

use crate::locks::Mutex;
use crate::raft::types::ServerId;
use crate::server::bootstrap::{Answer, Bootstrap, Decision, Inquiry, Setup, Target};

/// A [`Bootstrap`] with a lock and a clock.
pub struct Undecided {
    /// `None` from the decision to found or to join on. An answer of "empty" after that could let
    /// the others count this directory in a second founding.
    rule: Mutex<Option<Bootstrap>>,
    started: Instant,
}

impl Undecided {
    pub fn new(setup: Setup) -> Undecided {
        Undecided { rule: Mutex::new(Some(Bootstrap::new(setup, 0))), started: Instant::now() }
    }

    /// Forgets everything, and goes on with a new token.
    pub fn start_over(&self, setup: Setup) {
        *self.rule.lock() = Some(Bootstrap::new(setup, self.now_ms()));
    }

    /// The next inquiry, and where to send it.
    pub fn round(&self) -> (Inquiry, Vec<Target>) {
        self.rule.lock().as_ref().expect("no round follows the decision").round()
    }

    pub fn decide(&self, answers: Vec<(Target, Answer)>) -> Decision {
        let mut rule = self.rule.lock();
        let undecided = rule.as_mut().expect("no round follows the decision");
        let decision = undecided.decide(answers, self.now_ms());
        if matches!(decision, Decision::Found(_) | Decision::Join { .. }) {
            *rule = None;
        }
        decision
    }

    /// Whether the server is about to found or to join.
    pub fn is_decided(&self) -> bool {
        self.rule.lock().is_none()
    }

    /// `None` once it is decided.
    pub fn answer(&self, inquiry: &Inquiry) -> Option<Answer> {
        self.rule.lock().as_ref().map(|rule| rule.answer(inquiry))
    }

    /// `server` has tried to open a Raft connection, and may have named its peer `address`.
    pub fn observe_dial(&self, server: ServerId, address: Option<String>) {
        if let Some(rule) = self.rule.lock().as_mut() {
            rule.observe_dial(server, address, self.now_ms());
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}
