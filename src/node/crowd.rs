//! The crowd: one thread that reads from all clients that need not wait.
//!
//! The thread waits until the system reports that clients have sent something, reads and parses it,
//! and enters the server once with the requests of all. (If there are several, it first looks
//! for more, and enters earlier when there are very many: see "Gathering" in `node`.) So a busy
//! server pays one lock, one question for a read index and one frame to each peer for a whole round
//! of clients, instead of a thread switch for each of them; and an idle client costs no thread.
//!
//! On a machine with few cores, it also answers GETs (see `tray`).
//!
//! The thread never waits for one client: a client that must wait, or ends, gets a thread of its
//! own (see `own_thread`).

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::mem;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender};
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Registry, Token, Waker};

use crate::gateway::ClientId;
use crate::transport::socket::receive_more_nonblocking;

use super::client::{Client, Clients, Leave, Round, Wait};
use super::lookout::{Lookout, MESSAGE_LOOK_MAX};

/// Bytes read from one client at once.
const READ_BYTES: usize = 64 * 1024;

/// Clients that the system reports at once.
const EVENTS_MAX: usize = 1024;

/// At most how often a round is held back so that others may join it: with steady traffic
/// there is always another request. (Three were no better and no worse.)
const GATHERINGS_MAX: usize = 8;

/// If our own clients have not written for so long, nobody knows how long a write takes. (Else
/// other servers' clients would wait as long as our last write took, perhaps for a leader.)
const TIMED_LATELY: Duration = Duration::from_millis(10);

/// The token of the door's bell. Clients' numbers begin with 1.
const DOOR: Token = Token(0);

/// Where a client joins the crowd.
pub struct Door {
    sender: Sender<Client>,
    bell: Waker,
}

impl Door {
    /// From now on the crowd's thread reads from this client.
    pub fn enter(&self, client: Client) {
        self.sender.send(client).expect("the crowd's thread lives as long as the process");
        self.ring();
    }

    /// A client comes, other servers' writes wait for the next round, or GETs lie in the tray.
    pub fn ring(&self) {
        if let Err(error) = self.bell.wake() {
            log::error!("the thread that reads from clients cannot be woken: {error}");
        }
    }
}

/// All clients that need not wait.
pub struct Crowd {
    poll: Poll,
    newcomers: Receiver<Client>,
    members: HashMap<ClientId, Client>,
    /// Members whose request has begun to arrive, by when it must be complete.
    deadlines: BTreeSet<(Instant, ClientId)>,
    /// Members that may have sent more than was read: the system reports only new data.
    unread: Vec<ClientId>,
    /// How this thread waits for clients.
    lookout: Lookout,
    /// What the system reported last.
    events: Events,
    /// Receives the bytes that are read, and is empty in between.
    buffer: Vec<u8>,
    /// The clients' requests, until they enter the server.
    round: Round,
    /// Clients that cannot stay, and why.
    leaving: Vec<(Client, Leave)>,
    last_writes: LastWrites,
}

/// The last round that entered the server with writes.
struct LastWrites {
    entered_at: Instant,
    /// How many requests of our own clients there were.
    requests: usize,
    /// Whether other servers had forwarded writes.
    had_forwards: bool,
    /// When a round last ended with a write of our own clients: only such writes are timed, and an
    /// old time says nothing.
    timed_at: Option<Instant>,
}

/// An empty crowd, and the way into it. Fails if the system has no more descriptors.
pub fn crowd() -> io::Result<(Door, Crowd)> {
    let poll = Poll::new()?;
    let bell = Waker::new(poll.registry(), DOOR)?;
    let (sender, newcomers) = crossbeam_channel::unbounded();
    let last_writes =
        LastWrites { entered_at: Instant::now(), requests: 0, had_forwards: false, timed_at: None };
    let crowd = Crowd {
        poll,
        newcomers,
        members: HashMap::new(),
        deadlines: BTreeSet::new(),
        unread: Vec::new(),
        lookout: Lookout::new(MESSAGE_LOOK_MAX),
        events: Events::with_capacity(EVENTS_MAX),
        buffer: Vec::with_capacity(READ_BYTES),
        round: Round::default(),
        leaving: Vec::new(),
        last_writes,
    };
    Ok((Door { sender, bell }, crowd))
}

impl Crowd {
    /// The body of the thread `client-read`.
    pub fn run(mut self, clients: &Arc<Clients>) {
        loop {
            let now = Instant::now();
            clients.monitor.tray().open();
            self.wait();
            let mut has_entered = self.read_all(clients) || self.gather(clients);
            if !has_entered && let Some(rest) = self.rest(clients) {
                thread::sleep(rest);
                poll(&mut self.poll, &mut self.events, Some(Duration::ZERO));
                has_entered = self.read_all(clients);
            }
            self.note_writes(clients);
            let others_have_work = has_entered || !self.round.is_empty();
            clients.submit(&mut self.round);
            // With the time before we looked: a request that had arrived by then is not late, even
            // if this process was stopped meanwhile.
            self.end_overdue(now, clients.limits.request_arrival_ms);
            for (client, why) in self.leaving.drain(..) {
                clients.leave(client, why);
            }
            if others_have_work {
                thread::yield_now(); // see "Stepping aside" in `node`
            }
            // Last: each poll above may have swallowed the ring that announced the GETs. And so the
            // next round is confirmed while this one is answered.
            clients.monitor.empty_tray();
        }
    }

    /// See "Gathering" in `node`: it ends when no client has sent anything while we stepped aside,
    /// or when there are GETs to answer. Returns whether the server was entered.
    fn gather(&mut self, clients: &Arc<Clients>) -> bool {
        for _ in 0..GATHERINGS_MAX {
            let answers_wait = !clients.monitor.tray().is_empty();
            if answers_wait || !self.round.is_worth_gathering(self.last_writes.requests) {
                return false;
            }
            thread::yield_now();
            poll(&mut self.poll, &mut self.events, Some(Duration::ZERO));
            if self.events.is_empty() {
                return false;
            }
            if self.read_all(clients) {
                return true;
            }
        }
        false
    }

    /// See "Rhythm" in `node`: how long the round must wait before it enters the server, if at all.
    fn rest(&self, clients: &Clients) -> Option<Duration> {
        let last = &self.last_writes;
        let is_known = last.timed_at.is_some_and(|at| at.elapsed() < TIMED_LATELY);
        let is_one_of_many =
            self.round.has_writes() && self.round.is_worth_gathering(last.requests);
        // A client that has sent more than was read need not wait.
        if !is_known || !self.unread.is_empty() || !is_one_of_many {
            return None;
        }
        let interval = clients.connections.rhythm.interval(last.had_forwards);
        let rest = interval.saturating_sub(last.entered_at.elapsed());
        // Only the leader saves rounds by a rest. Forwarded writes wait there for its next round.
        let leads = || clients.monitor.look(|server| server.raft().is_leader());
        (!rest.is_zero() && leads()).then_some(rest)
    }

    /// Notes a round that is about to enter the server.
    fn note_writes(&mut self, clients: &Clients) {
        let (round, last) = (&self.round, &mut self.last_writes);
        if round.has_writes() {
            last.entered_at = Instant::now();
            (last.requests, last.had_forwards) = (round.own_len(), round.has_forwards());
        }
        if let Some((client, slot)) = round.last_write() {
            clients.connections.rhythm.enters(client, slot, last.entered_at);
            last.timed_at = Some(last.entered_at);
        }
    }

    /// Reads from all clients that have sent something, adds their requests to the round, and
    /// removes clients that cannot stay. A round that has become large enters the server at once;
    /// returns whether one has.
    fn read_all(&mut self, clients: &Arc<Clients>) -> bool {
        let mut ready = mem::take(&mut self.unread);
        let mut is_somebody_at_door = false;
        for event in &self.events {
            match event.token() {
                DOOR => is_somebody_at_door = true,
                Token(number) => {
                    let client = ClientId(number as u64);
                    ready.push(client);
                    // The system reports the end only once: read again when the rest has been read.
                    if event.is_read_closed() {
                        self.unread.push(client);
                    }
                }
            }
        }
        if is_somebody_at_door {
            self.let_in(clients);
        }
        let now = Instant::now();
        let mut has_entered = false;
        for id in ready {
            if let Some(why) = self.read(clients, id, now) {
                let client = self.remove(id);
                self.leaving.extend(client.map(|client| (client, why)));
            }
            self.look_for_writes(clients);
            if self.round.is_large() {
                clients.submit(&mut self.round); // see "Gathering" in `node`
                has_entered = true;
            }
        }
        self.look_for_writes(clients);
        has_entered
    }

    /// Notes the writes that other servers have forwarded. With those or with a write of our own
    /// clients, this round may take long, or rest: the state machine must not wait for its end.
    fn look_for_writes(&mut self, clients: &Clients) {
        self.round.note_forwarded(clients.monitor.forwarded());
        if self.round.has_writes() {
            clients.monitor.close_tray();
        }
    }

    /// Waits until a client has sent something.
    fn wait(&mut self) {
        if !self.unread.is_empty() {
            return poll(&mut self.poll, &mut self.events, Some(Duration::ZERO));
        }
        let next = self.deadlines.first();
        let patience = next.map(|(at, _)| at.saturating_duration_since(Instant::now()));
        self.lookout.wait(
            &mut (&mut self.poll, &mut self.events),
            |(system, events)| {
                poll(system, events, Some(Duration::ZERO));
                (!events.is_empty()).then_some(())
            },
            |(system, events)| poll(system, events, patience),
        );
    }

    fn let_in(&mut self, clients: &Arc<Clients>) {
        for client in self.newcomers.try_iter() {
            match register(self.poll.registry(), &client) {
                Ok(()) => drop(self.members.insert(client.id(), client)),
                Err(error) => {
                    log::warn!("refusing a client: the system does not watch it: {error}");
                    clients.turn_away(&client, "this server cannot watch another connection");
                }
            }
        }
    }

    /// Reads from a member once, and adds its requests to the round. Returns why the member leaves,
    /// if it does.
    fn read(&mut self, clients: &Arc<Clients>, id: ClientId, now: Instant) -> Option<Leave> {
        let client = self.members.get_mut(&id)?;
        if !client.output().has_room() {
            return Some(Leave::Waits(Wait::Room));
        }
        self.buffer.reserve(READ_BYTES); // the parser of a client that has ended frees it
        match receive_more_nonblocking(client.socket(), &mut self.buffer) {
            Ok(0) => {
                clients.finish(client);
                return Some(Leave::Ended { half_closed: true });
            }
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return None,
            Err(_reset) => {
                client.output().cut();
                return Some(Leave::Ended { half_closed: true });
            }
        }
        if self.buffer.len() == self.buffer.capacity() {
            self.unread.push(id);
        }
        let before = client.deadline();
        let leave = clients.take(client, &mut self.buffer, now, &mut self.round);
        let after = client.deadline();
        if before != after {
            before.map(|at| self.deadlines.remove(&(at, id)));
            after.map(|at| self.deadlines.insert((at, id)));
        }
        leave
    }

    /// Takes a member out of the crowd.
    fn remove(&mut self, id: ClientId) -> Option<Client> {
        let client = self.members.remove(&id)?;
        client.deadline().map(|at| self.deadlines.remove(&(at, id)));
        if let Err(error) =
            self.poll.registry().deregister(&mut SourceFd(&client.socket().as_raw_fd()))
        {
            log::debug!("client {}: cannot be let go: {error}", id.0);
        }
        Some(client)
    }

    /// Ends clients whose request has not arrived in time, and tells them why.
    fn end_overdue(&mut self, now: Instant, patience_ms: u64) {
        let overdue = self.deadlines.range(..=(now, ClientId(u64::MAX))).map(|(_, id)| *id);
        // One that has sent more than was read may have sent all.
        let late: Vec<ClientId> = overdue.filter(|id| !self.unread.contains(id)).collect();
        for id in late {
            let client = self.remove(id).expect("deadlines are those of members");
            client.tell_too_slow(patience_ms);
            self.leaving.push((client, Leave::Ended { half_closed: false }));
        }
    }
}

/// Waits until the system reports a client, but not longer than `patience`.
fn poll(system: &mut Poll, events: &mut Events, patience: Option<Duration>) {
    if let Err(error) = system.poll(events, patience)
        && error.kind() != io::ErrorKind::Interrupted
    {
        panic!("clients cannot be waited for: {error}");
    }
}

fn register(registry: &Registry, client: &Client) -> io::Result<()> {
    let token = Token(usize::try_from(client.id().0).map_err(io::Error::other)?);
    registry.register(&mut SourceFd(&client.socket().as_raw_fd()), token, Interest::READABLE)
}
