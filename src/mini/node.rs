//! What the threads share: the core behind its mutex, and the channels that wake them.
//!
//! Every change goes through [`Node::update`], which afterwards wakes each thread that has work.
//! The wake-up carries no data. The woken thread locks the mutex and takes all of its work from the
//! core, so no queue can grow, and what piles up while a thread is busy becomes its next batch.
//!
//! No thread holds the mutex while it waits for a socket, the disk or the state machine.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;

use crate::config::Config;
use crate::line::Reply;
use crate::machine::StateMachine;
use crate::raft::event::Event;
use crate::raft::types::{EntryId, ServerId};
use crate::raft::{Raft, ReadId};

/// One server.
pub struct Node<M: StateMachine> {
    pub config: Config,
    state: Mutex<State<M>>,
    pub log_writer: Notifier,
    pub applier: Notifier,
    pub peer_senders: BTreeMap<ServerId, Notifier>,
}

/// The core, and what has to change under the same lock. If a client proposed its write first and
/// registered for the reply later, the applier could get there in between.
pub struct State<M: StateMachine> {
    pub raft: Raft,
    /// The clients that wait for a write, by the entry that holds the write.
    pub pending_writes: BTreeMap<EntryId, Sender<Reply>>,
    /// The clients that wait until it is safe to answer their read.
    pub pending_reads: BTreeMap<ReadId, (M::Read, Sender<Reply>)>,
    pub next_read_id: u64,
    /// Peers whose incoming connection has timed out. The outgoing connection is then probably dead
    /// too, so the peer's sender replaces it instead of waiting for TCP to retransmit.
    pub silent_peers: BTreeSet<ServerId>,
}

impl<M: StateMachine> Node<M> {
    pub fn new(config: Config, raft: Raft) -> Node<M> {
        Node {
            state: Mutex::new(State {
                raft,
                pending_writes: BTreeMap::new(),
                pending_reads: BTreeMap::new(),
                next_read_id: 0,
                silent_peers: BTreeSet::new(),
            }),
            log_writer: Notifier::new(),
            applier: Notifier::new(),
            peer_senders: config.peers().map(|peer| (peer, Notifier::new())).collect(),
            config,
        }
    }

    /// Runs `change` under the mutex, and wakes the threads that then have work.
    pub fn update<T>(&self, change: impl FnOnce(&mut State<M>) -> T) -> T {
        let mut state = self.state.lock();
        let result = change(&mut state);
        if state.raft.has_write() {
            self.log_writer.notify();
        }
        if state.raft.has_applies() {
            self.applier.notify();
        }
        for (peer, sender) in &self.peer_senders {
            if state.raft.has_messages(*peer) {
                sender.notify();
            }
        }
        let events = state.raft.take_events();
        drop(state);
        for event in events {
            let is_routine = matches!(event, Event::Committed { .. });
            let level = if is_routine { log::Level::Debug } else { log::Level::Info };
            log::log!(level, "{} {event}", self.config.id);
        }
        result
    }
}

/// Wakes one thread, over a channel with a capacity of one.
pub struct Notifier {
    sender: Sender<()>,
    receiver: Receiver<()>,
}

impl Notifier {
    fn new() -> Notifier {
        let (sender, receiver) = bounded(1);
        Notifier { sender, receiver }
    }

    /// Never blocks. If the channel is full, the thread is going to wake up anyway.
    fn notify(&self) {
        let _ = self.sender.try_send(());
    }

    /// Blocks until the thread is notified.
    pub fn wait(&self) {
        self.receiver.recv().expect("the notifier owns the channel's sender");
    }

    /// Blocks until the thread is notified or the timeout has passed.
    pub fn wait_at_most(&self, timeout: Duration) {
        let _ = self.receiver.recv_timeout(timeout);
    }
}
