//! Limits what the kernel holds for the connections, because a cgroup counts it.
//!
//! For output, the connections divide a fixed amount equally. What a socket does not accept stays
//! in the connection's output, where it is counted and where long values are shared.
//!
//! A limit on a receive buffer cannot be lifted again, and slows a distant client. So only a small
//! server sets one, and only after the buffers together have outgrown their amount. They are then
//! kept at their size, because a buffer that shrinks drops the packets that are on their way.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use socket2::SockRef;

use crate::node::client::Client;
use crate::node::context::Node;
use crate::server::gateway::ClientId;
use crate::transport::socket::{is_writable, limit_unsent_bytes};

/// The output of all sockets, and the growth of their receive buffers, may take these fractions of
/// the server's memory.
const OUTPUT_DIVISOR: u64 = 32;
const INPUT_DIVISOR: u64 = 16;

/// From this size, a server never limits a receive buffer. It is what a host of 512 MiB leaves to a
/// process.
const UNLIMITED_INPUT_MEMORY_BYTES: u64 = 448 << 20;

/// The receive buffer that a socket of Linux starts with by default.
const INITIAL_INPUT_BYTES: usize = 128 * 1024;

/// Only a connection whose reads are this long makes its buffer grow.
pub const LONG_INPUT_BYTES: usize = 4096;

/// The amount for output is divided into at least this many parts. A socket keeps what it has
/// accepted when its part shrinks, so the first connections must not get large parts.
const PARTS_MIN: usize = 32;

/// With less, a long reply would take many more system calls.
const SOCKET_BYTES_MIN: usize = 32 * 1024;

/// What a socket of Linux accepts by default.
pub const USUAL_SOCKET_BYTES: usize = 4 << 20;

/// A socket checks its limit only between segments, so it can exceed the limit by this much.
const SEGMENT_BYTES: usize = 64 * 1024;

#[derive(Default)]
pub struct SocketBuffers {
    shortfall_bytes: AtomicUsize,
    /// By how much the receive buffers have grown.
    pub input_growth_bytes: AtomicUsize,
}

impl SocketBuffers {
    /// How much less than usual each socket accepts. The limits on what one client may leave unread
    /// are that much higher.
    pub fn shortfall_bytes(&self) -> usize {
        self.shortfall_bytes.load(Relaxed)
    }

    fn part_bytes(&self) -> usize {
        USUAL_SOCKET_BYTES - self.shortfall_bytes()
    }

    /// What the kernel holds for a socket that accepts nothing more.
    pub fn full_bytes(&self) -> usize {
        self.part_bytes() + SEGMENT_BYTES
    }
}

/// Gives a new connection its part, and the others too if their number has changed much.
pub fn divide(node: &Node, new: &Client) {
    let count = (node.clients.count() + 1).next_power_of_two().max(PARTS_MIN);
    let part_bytes = ((node.memory.gauge.plan.memory_bytes / OUTPUT_DIVISOR) as usize / count)
        .clamp(SOCKET_BYTES_MIN, USUAL_SOCKET_BYTES);
    let sockets = &node.memory.budget.sockets;
    let mut bytes = sockets.part_bytes();
    if part_bytes < bytes || part_bytes > 2 * bytes {
        bytes = part_bytes;
        sockets.shortfall_bytes.store(USUAL_SOCKET_BYTES - bytes, Relaxed);
        node.clients.all().iter().for_each(|client| limit(client, bytes));
    }
    limit(new, bytes);
    if sockets.input_growth_bytes.load(Relaxed) > input_bytes_max(node) {
        fix_input_size(node, new);
    }
}

fn input_bytes_max(node: &Node) -> usize {
    (node.memory.gauge.plan.memory_bytes / INPUT_DIVISOR) as usize
}

/// Charges the growth of the client's receive buffer. Call it after receiving much.
pub fn limit_input(node: &Node, client: &Client) {
    if node.memory.gauge.plan.memory_bytes >= UNLIMITED_INPUT_MEMORY_BYTES
        || client.socket.as_simulated().is_some()
        || client.is_input_size_fixed.load(Relaxed)
    {
        return;
    }
    let bytes = SockRef::from(client.socket.tcp()).recv_buffer_size().unwrap_or(0);
    let bytes = bytes.saturating_sub(INITIAL_INPUT_BYTES);
    let growth @ 1.. = bytes.saturating_sub(client.input_growth_bytes.fetch_max(bytes, Relaxed))
    else {
        return;
    };
    let total_bytes = node.memory.budget.sockets.input_growth_bytes.fetch_add(growth, Relaxed);
    if total_bytes + growth > input_bytes_max(node) {
        fix_input_size(node, client);
        // The system may cap a fixed size, so the other large buffers stay until they grow again.
        let small =
            node.clients.all().into_iter().filter(|it| it.input_growth_bytes.load(Relaxed) == 0);
        small.for_each(|client| fix_input_size(node, &client));
    }
}

fn fix_input_size(node: &Node, client: &Client) {
    if !client.is_input_size_fixed.swap(true, Relaxed) {
        // Not the present size, which is not charged if the host's default is large.
        let charged_bytes = INITIAL_INPUT_BYTES + client.input_growth_bytes.load(Relaxed);
        let bytes = charged_bytes.max(node.memory.budget.sockets.part_bytes());
        // Linux doubles the value.
        let _unless_closed = SockRef::from(client.socket.tcp()).set_recv_buffer_size(bytes / 2);
    }
}

pub fn release(node: &Node, client: &Client) {
    let bytes = client.input_growth_bytes.swap(0, Relaxed);
    node.memory.budget.sockets.input_growth_bytes.fetch_sub(bytes, Relaxed);
}

fn limit(client: &Client, bytes: usize) {
    if let Some(socket) = client.socket.as_simulated() {
        return socket.limit_unsent_bytes(bytes);
    }
    limit_unsent_bytes(client.socket.tcp(), (bytes < USUAL_SOCKET_BYTES).then_some(bytes as u32));
}

/// Passes the output of a stopping server to the kernel, which delivers it after the exit.
#[derive(Default)]
pub struct LastOutput {
    /// The sockets that have their usual size again, and what each has not accepted yet.
    enlarged: BTreeMap<ClientId, usize>,
    /// What the kernel needs for those sockets.
    kernel_bytes: usize,
}

impl LastOutput {
    /// Enlarges as many sockets as the memory allows, and fills them. That frees memory for the
    /// next call. Returns whether the server should wait.
    pub fn pass_on(&mut self, node: &Node) -> bool {
        let mut clients = node.clients.all();
        clients.retain(|it| it.with_connection(|it| it.unsent_bytes() > 0));
        // Replies go first, because only a listener can resume at another server.
        clients.sort_by_cached_key(|client| {
            client.with_connection(|it| (it.is_listener(), it.unsent_bytes()))
        });
        mimalloc::collect(true);
        let free_bytes = (node.memory.gauge.measure().free_bytes() as usize)
            .saturating_sub(clients.len() * node.memory.budget.sockets.full_bytes());
        let mut has_progressed = false;
        for client in clients {
            let (unsent_bytes, has_feed) =
                client.with_connection(|it| (it.unsent_bytes(), it.has_feed()));
            if !self.enlarged.contains_key(&client.id) {
                let bytes = if has_feed {
                    USUAL_SOCKET_BYTES
                } else {
                    USUAL_SOCKET_BYTES.min(unsent_bytes)
                };
                if self.kernel_bytes + bytes > free_bytes {
                    continue;
                }
                self.kernel_bytes += bytes;
                limit(&client, USUAL_SOCKET_BYTES);
            }
            has_progressed |= self.enlarged.insert(client.id, unsent_bytes) != Some(unsent_bytes);
            client.send_what_fits(&mut Vec::new());
        }
        let mut enlarged = self.enlarged.keys().filter_map(|id| node.clients.get(*id));
        has_progressed || enlarged.any(|client| may_lose_replies(node, &client))
    }
}

/// After the exit, the client's next request would make the kernel drop what it has not sent.
fn may_lose_replies(node: &Node, client: &Client) -> bool {
    // A socket is writable below half of its limit.
    limit(client, 2 * node.memory.budget.sockets.full_bytes());
    let is_behind = client.socket.as_simulated().is_none() && !is_writable(client.socket.tcp());
    limit(client, USUAL_SOCKET_BYTES);
    is_behind && client.with_connection(|it| it.is_open() && !it.is_listener())
}
