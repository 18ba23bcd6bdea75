//! Shows the simulator what happens inside a [`Node`](super::context::Node).
//!
//! A real server's probe is off, and each observation then costs one test.

use crate::kv::bytes::Bytes;
use crate::kv::store;
use crate::locks::Mutex;
use crate::raft::event::Event;
use crate::server::executed::Executed;
use crate::server::gateway::answer::Answered;
use crate::server::gateway::request::Request;
use crate::server::gateway::{ClientId, Slot};
use crate::server::waiters::Order;

#[derive(Default)]
pub struct Probe(Option<Mutex<Vec<Observation>>>);

pub enum Observation {
    /// What the core has done.
    Events(Vec<Event>),
    /// The server has found that its state differs from a peer's.
    Difference,
    /// A connection has parsed `count` more of its client's requests.
    Parsed { client: ClientId, count: u64, submitted: Vec<Submitted> },
    /// A connection waits for a command that would block a thread.
    Command(ClientId),
    /// A connection waits for its password to be checked.
    Login { client: ClientId, user: Bytes, password: Bytes },
    /// The applier has run some tasks, with these results and changes.
    Executed(Box<Executed>, Vec<store::Event>),
    /// These answers are about to reach their connections.
    Answers(Vec<Answered>),
    /// A blocking command begins.
    WaitBegun(ClientId, Slot),
    /// What the waiters have decided.
    Orders(Vec<(ClientId, Order)>),
    /// A blocking command has ended without an order.
    WaitLeft(ClientId),
}

/// A request on its way from a connection to the gateway.
pub struct Submitted {
    pub slot: Slot,
    pub request: Request,
    /// How many of the client's requests have been parsed after the first that it stands for.
    /// `None` if the client has not sent it.
    pub later: Option<usize>,
    /// How many of those were merged into it.
    pub merged: usize,
}

impl Probe {
    pub fn on() -> Probe {
        Probe(Some(Mutex::default()))
    }

    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    pub fn note(&self, observation: impl FnOnce() -> Observation) {
        if let Some(observations) = &self.0 {
            let observation = observation();
            observations.lock().push(observation);
        }
    }

    /// The observations since the last call, in order.
    pub fn take(&self) -> Vec<Observation> {
        self.0.as_ref().map_or_else(Vec::new, |it| std::mem::take(&mut *it.lock()))
    }
}
