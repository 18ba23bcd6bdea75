//! The open HTTP connections, and which of them is closed for a new one.
//!
//! Only a connection that waits for its client is evicted: the oldest of the host that has the
//! most. A probe sends its request at once and reads a short response, so it does not wait.
//! Requests that wait for the server cannot be evicted, so they may take only part of the table.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Response;
use crate::locks::{Condvar, Mutex};
use crate::node::client::socket::ClientHost;
use crate::node::eviction_order::EvictionOrder;
use crate::transport::socket;

/// At the limit, a connection is evicted only once it is this old for each connection that the
/// limit allows. So a flood is still accepted at 10,000 connections a second.
const HTTP_GRACE_US_PER_CONNECTION: u64 = 100;

/// How often a full table is searched for a connection to evict.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

pub struct Connections {
    entries: Mutex<BTreeMap<u64, Entry>>,
    has_closed: Condvar,
    max: usize,
}

struct Entry {
    host: ClientHost,
    socket: Arc<TcpStream>,
    opened: Instant,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    WaitsForClient,
    WaitsForServer,
    Evicted,
}

/// A connection's place in the table. Dropping it closes the connection.
pub struct Registration {
    table: Arc<Connections>,
    id: u64,
    pub address: SocketAddr,
    pub socket: Arc<TcpStream>,
}

impl Connections {
    pub fn new(max: usize) -> Arc<Connections> {
        Arc::new(Connections { entries: Mutex::default(), has_closed: Condvar::new(), max })
    }

    /// Adds a connection. At the limit, blocks until another one has been closed.
    pub fn add(self: &Arc<Self>, socket: Arc<TcpStream>, address: SocketAddr) -> Registration {
        let mut entries = self.entries.lock();
        while entries.len() >= self.max {
            self.evict(&mut entries);
            self.has_closed.wait_for(&mut entries, RETRY_INTERVAL);
        }
        let id = entries.last_key_value().map_or(0, |(last, _)| last + 1);
        let host = ClientHost::of(address.ip());
        let opened = Instant::now();
        let state = State::Running;
        entries.insert(id, Entry { host, socket: Arc::clone(&socket), opened, state });
        Registration { table: Arc::clone(self), id, address, socket }
    }

    fn evict(&self, entries: &mut BTreeMap<u64, Entry>) {
        let grace = Duration::from_micros(HTTP_GRACE_US_PER_CONNECTION * self.max as u64);
        let waiting = entries.iter().filter(|(_, it)| it.state == State::WaitsForClient);
        let victim = EvictionOrder::new(waiting.map(|(id, it)| (it.host, *id))).victim();
        let evicted = victim.filter(|id| entries[id].opened.elapsed() >= grace);
        if let Some(entry) = evicted.and_then(|id| entries.get_mut(&id)) {
            entry.state = State::Evicted;
            socket::close(&entry.socket); // ends its thread
        }
    }
}

impl Registration {
    /// Runs a read or write that blocks. Meanwhile the connection may be evicted.
    pub fn wait_for_client<R>(&self, transfer: impl FnOnce() -> R) -> R {
        self.set_state(&mut self.table.entries.lock(), State::WaitsForClient);
        let result = transfer();
        self.set_state(&mut self.table.entries.lock(), State::Running);
        result
    }

    /// Runs `work`, which may block on the server, unless too many connections do. They get three
    /// quarters of the table, and one host gets half of what the other hosts have left of that.
    pub fn wait_for_server<R>(&self, work: impl FnOnce() -> R) -> Result<R, Response> {
        let mut entries = self.table.entries.lock();
        let host = ClientHost::of(self.address.ip());
        let waiting = entries.values().filter(|it| it.state == State::WaitsForServer);
        let weight: usize = waiting.map(|it| if it.host == host { 2 } else { 1 }).sum();
        if weight >= self.table.max * 3 / 4 {
            return Err(Response::text(503, "too many requests are waiting; try again"));
        }
        self.set_state(&mut entries, State::WaitsForServer);
        drop(entries);
        let result = work();
        self.set_state(&mut self.table.entries.lock(), State::Running);
        Ok(result)
    }

    /// Like `wait_for_server`, for `work` that opens a file descriptor, which takes a second place
    /// in the table.
    pub fn wait_with_descriptor<R>(&self, work: impl FnOnce() -> R) -> Result<R, Response> {
        let second_place = || self.table.add(Arc::clone(&self.socket), self.address);
        self.wait_for_server(|| second_place().wait_for_server(work))?
    }

    fn set_state(&self, entries: &mut BTreeMap<u64, Entry>, state: State) {
        if let Some(entry) = entries.get_mut(&self.id) {
            entry.state = state;
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.table.entries.lock().remove(&self.id);
        self.table.has_closed.notify_one();
    }
}
