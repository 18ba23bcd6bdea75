//! The channel to a polling thread.
//!
//! That thread sleeps in the operating system's poll call, not on the channel, so a sender must
//! also wake it. One wake-up can follow many events.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use crossbeam_channel::{Receiver, Sender, unbounded};
use mio::Waker;

use super::Client;
use crate::node::ext::pubsub::arrival_order::PollTurns;
use crate::node::spawner::LazyThread;
use crate::server::gateway::ClientId;

/// Work for the polling thread. Each client has at most one of each kind in the channel.
pub enum PollEvent {
    Register(Arc<Client>),
    /// This client has replies to send, or can continue parsing.
    Ready(ClientId),
}

pub struct PollQueue {
    sender: Sender<PollEvent>,
    pub events: Receiver<PollEvent>,
    /// Interrupts the poll call, which the simulator does not make.
    waker: Option<Waker>,
    /// While this is false, the thread will look at the channel before it sleeps.
    pub may_sleep: AtomicBool,
    /// How many clients the thread serves.
    pub clients: AtomicUsize,
    pub turns: PollTurns, // ext::pubsub
    /// Start it before the first client is passed to it.
    pub thread: LazyThread,
}

impl PollQueue {
    pub fn new(waker: Option<Waker>, thread: LazyThread) -> Arc<PollQueue> {
        let (sender, events) = unbounded();
        let may_sleep = Default::default();
        let clients = Default::default();
        let turns = Default::default();
        Arc::new(PollQueue { sender, events, waker, may_sleep, clients, turns, thread })
    }

    pub(super) fn push(&self, event: PollEvent) {
        self.sender.send(event).expect("the queue has both ends of its channel");
    }

    pub fn wake(&self) {
        if self.may_sleep.swap(false, SeqCst)
            && let Some(Err(error)) = self.waker.as_ref().map(Waker::wake)
        {
            log::error!("cannot wake the polling thread: {error}");
        }
    }
}
