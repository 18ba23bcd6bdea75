//! Lets a PUBLISH follow the requests that other connections have sent before it.
//!
//! Many programs send SUBSCRIBE or UNSUBSCRIBE, do not wait for the confirmation, and publish on
//! another connection. That works with Redis, because one thread reads the sockets in the order of
//! arrival. Two threads would race. So a thread that has read a PUBLISH first lets the others
//! submit the input that they already have.
//!
//! This is best effort: the wait is short, and is skipped if many connections have their own
//! thread.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::thread;
use std::time::{Duration, Instant};

use crate::node::client::{
    Client, ClientSocket, Clients, Connection, PollQueue, Pollers, Submission,
};
use crate::server::gateway::ClientId;

const CONNECTIONS_MAX: usize = 16;
const WAIT_MAX: Duration = Duration::from_millis(50);
const CHECK_INTERVAL: Duration = Duration::from_micros(20);

/// Blocks until each other client thread that has input has submitted it.
pub fn await_earlier_input(clients: &Clients, caller: &Client) {
    if clients.count() > CONNECTIONS_MAX {
        return;
    }
    let deadline = Instant::now() + WAIT_MAX;
    for other in clients.all().iter().filter(|other| other.id != caller.id) {
        other.turns.is_watched.store(true, SeqCst);
        // A turn that is in progress may have begun before the input arrived.
        let end = other.turns.get().next_multiple_of(2) + 2;
        while is_busy(other) && other.turns.get() < end && Instant::now() < deadline {
            thread::sleep(CHECK_INTERVAL);
        }
    }
}

/// The requests of a polling thread's publishers, oldest first. They wait until each other polling
/// thread has read its sockets. The thread serves its other clients meanwhile, because a publisher
/// on another thread may be waiting for their input.
#[derive(Default)]
pub struct HeldPublishers(VecDeque<Held>);

struct Held {
    client: ClientId,
    requests: Vec<Submission>,
    /// The turn that each other thread must end.
    turns: Vec<(Arc<PollQueue>, u64)>,
    deadline: Instant,
}

impl HeldPublishers {
    /// The caller must not serve the client until it is released.
    pub fn hold(
        &mut self,
        pollers: &Pollers,
        own: &PollQueue,
        client: ClientId,
        requests: Vec<Submission>,
    ) {
        own.turns.awaits_others.store(true, SeqCst);
        let request_turn = |other: &Arc<PollQueue>| {
            let turn = other.turns.wanted.fetch_add(1, SeqCst) + 1;
            other.wake();
            (Arc::clone(other), turn)
        };
        let turns = pollers.besides(own).map(request_turn).collect();
        self.0.push_back(Held { client, requests, turns, deadline: Instant::now() + WAIT_MAX });
    }

    pub fn deadline(&self) -> Option<Instant> {
        self.0.front().map(|held| held.deadline)
    }

    pub fn can_release(&self) -> bool {
        self.0.front().is_some_and(|held| {
            held.turns.iter().all(|(other, turn)| other.turns.ended.load(SeqCst) >= *turn)
                || held.deadline <= Instant::now()
        })
    }

    pub fn release(&mut self, own: &PollQueue) -> Option<(ClientId, Vec<Submission>)> {
        let held = self.can_release().then(|| self.0.pop_front())??;
        own.turns.awaits_others.store(!self.0.is_empty(), SeqCst);
        Some((held.client, held.requests))
    }
}

/// The rounds that [`HeldPublishers`] want of a polling thread.
#[derive(Default)]
pub struct PollTurns {
    wanted: AtomicU64,
    /// What `wanted` was when the last finished round began.
    ended: AtomicU64,
    /// This thread holds publishers itself.
    awaits_others: AtomicBool,
}

impl PollTurns {
    /// Call it before polling, and pass the result to `end` once the requests are in the batch.
    pub fn begin(&self) -> u64 {
        self.wanted.load(SeqCst)
    }

    pub fn end<'a>(&self, turn: u64, others: impl Iterator<Item = &'a Arc<PollQueue>>) {
        if self.ended.swap(turn, SeqCst) < turn {
            others.filter(|it| it.turns.awaits_others.load(SeqCst)).for_each(|it| it.wake());
        }
    }

    pub fn is_wanted(&self) -> bool {
        self.ended.load(SeqCst) < self.wanted.load(SeqCst)
    }
}

fn is_busy(client: &Client) -> bool {
    // In this order, because a turn begins and then its read empties the socket.
    let has_input = client.socket.has_input();
    let is_in_turn = client.turns.get() % 2 == 1;
    // Two publishers must not wait for each other.
    let is_publishing = |it: &mut Connection| it.with_subscriber(|it, _| it.is_publishing);
    let is_held_up =
        |it: &mut Connection| it.is_closed() || it.is_waiting() || is_in_turn && is_publishing(it);
    (has_input || is_in_turn) && !client.is_polled() && !client.with_connection(is_held_up)
}

/// Counts a client thread's turns, for [`await_earlier_input`]. It is odd between a read and the
/// submission of its requests.
#[derive(Default)]
pub struct InputTurns {
    count: AtomicU64,
    /// Another connection has published.
    is_watched: AtomicBool,
}

impl InputTurns {
    /// Blocks for input, and begins a turn.
    ///
    /// Between the read and the turn, a publisher would see neither. Beginning the turn first takes
    /// another system call, so it is done only once somebody publishes. It is not done with TLS,
    /// where the read may go on blocking for the rest of a record.
    pub fn receive(&self, socket: &ClientSocket, buffer: &mut [u8]) -> io::Result<usize> {
        if self.is_watched.load(SeqCst) && socket.tls().is_none() {
            socket.tcp().peek(&mut [0])?;
            self.begin();
        }
        socket.receive(buffer).inspect(|_| self.begin())
    }

    fn begin(&self) {
        self.count.fetch_or(1, SeqCst);
    }

    pub fn end(&self) {
        self.count.store(self.get().next_multiple_of(2), SeqCst);
    }

    fn get(&self) -> u64 {
        self.count.load(SeqCst)
    }
}
