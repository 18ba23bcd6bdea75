//! The event queue.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::sim::base::{HostId, Micros};

/// A future event. A run has millions, so it is small and `Copy`: a message stays in the network's
/// table and is referred to by number.
///
/// The `u32` beside a host is its incarnation. The event is dropped if that process has crashed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// A server's clock ticks.
    Tick(HostId, u32),
    /// A message arrives.
    Deliver(u32),
    /// A disk completes its write.
    Synced(HostId, u32),
    /// An applier completes its batch of tasks.
    Executed(HostId, u32),
    /// A snapshotter completes its job.
    Snapshot(HostId, u32),
    /// A worker thread wakes up.
    Wake(HostId, u32, Worker),
    /// A client takes its turn.
    Client(u16),
    /// The fault at this position in the schedule starts.
    Fault(u16),
    /// The fault at this position in the schedule ends.
    FaultEnds(u16),
    /// A server starts or restarts.
    Restart(HostId),
    /// A server dials another.
    Dial(HostId, HostId),
    /// A server notices that an inbound connection has closed.
    HungUp {
        /// The server that notices.
        at: HostId,
        /// Its incarnation.
        life: u32,
        /// The peer that opened the connection.
        from: HostId,
        /// The connection.
        connection: u32,
    },
    /// Part of a long message has arrived.
    Part {
        /// The receiver.
        at: HostId,
        /// Its incarnation.
        life: u32,
        /// The sender.
        from: HostId,
        /// The connection.
        connection: u32,
    },
    /// The next timer of a run that starts from empty disks is due.
    Poll,
    /// Bytes cross the client connection with this number.
    Socket(u32),
}

impl Event {
    /// The host and the incarnation, if the event is for one process.
    pub(super) fn process(self) -> Option<(HostId, u32)> {
        match self {
            Event::Tick(host, incarnation)
            | Event::Synced(host, incarnation)
            | Event::Executed(host, incarnation)
            | Event::Snapshot(host, incarnation)
            | Event::Wake(host, incarnation, _) => Some((host, incarnation)),
            Event::HungUp { at, life, .. } | Event::Part { at, life, .. } => Some((at, life)),
            _ => None,
        }
    }
}

/// The worker threads of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Worker {
    /// The log writer.
    Write,
    /// The applier.
    Apply,
    /// The polling thread, which serves the clients.
    Answer,
    /// The sender to this peer.
    Send(HostId),
}

/// Future events, earliest first. Ties are broken by insertion order, which keeps runs
/// deterministic.
#[derive(Debug, Default)]
pub struct Queue {
    heap: BinaryHeap<Reverse<Scheduled>>,
    pushed: u64,
}

/// Ordered by its fields. No two have the same `sequence`, so `event` never decides.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Scheduled {
    at: Micros,
    sequence: u64,
    event: Event,
}

impl Queue {
    /// Schedules `event` for the time `at`.
    pub fn push(&mut self, at: Micros, event: Event) {
        self.pushed += 1;
        self.heap.push(Reverse(Scheduled { at, sequence: self.pushed, event }));
    }

    /// Removes and returns the next event. Panics if there is none.
    pub fn pop(&mut self) -> (Micros, Event) {
        let Reverse(next) = self.heap.pop().expect("a tick or a restart is always scheduled");
        (next.at, next.event)
    }
}
