//! The channel to the polling thread.
//!
//! That thread sleeps in the operating system's poll call, not on the channel, so a sender must
//! also wake it. One wake-up can follow many events.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;

use crossbeam_channel::Sender;
use mio::Waker;

use super::Client;
use crate::node::spawner::LazyThread;
use crate::server::gateway::ClientId;

/// Work for the polling thread. Each client has at most one of each kind in the channel.
pub enum PollEvent {
    Register(Arc<Client>),
    /// This client has replies to send, or can continue parsing.
    Ready(ClientId),
}

pub struct PollQueue {
    pub events: Sender<PollEvent>,
    /// Interrupts the poll call, which the simulator does not make.
    pub waker: Option<Waker>,
    /// While this is false, the thread will look at the channel before it sleeps.
    pub may_sleep: Arc<AtomicBool>,
    /// Start it before the first client is passed to it.
    pub thread: LazyThread,
}

impl PollQueue {
    pub(super) fn push(&self, event: PollEvent) {
        self.events.send(event).expect("the polling thread runs until the process exits");
    }

    pub(super) fn wake(&self) {
        if self.may_sleep.swap(false, SeqCst)
            && let Some(Err(error)) = self.waker.as_ref().map(Waker::wake)
        {
            log::error!("cannot wake the polling thread: {error}");
        }
    }
}
