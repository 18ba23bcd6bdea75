//! A TCP connection between a client and a server.
//!
//! The server uses it like a real socket. The world moves the bytes across, when and in what parts
//! it likes. The client reads whatever arrives at once, so a byte that is acknowledged is read.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::Shutdown;

use parking_lot::{Mutex, MutexGuard};

use crate::node::simulated::SimulatedSocket;

#[derive(Debug, Default)]
pub(super) struct Socket(Mutex<Tcp>);

/// How a client leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sim::world) enum Leaving {
    /// In good order. What it has sent still arrives, and a later reply causes a reset.
    Closes,
    Resets,
    /// Its host goes down, so the server never hears from it again.
    Vanishes,
}

#[derive(Debug, Default)]
pub(super) struct Tcp {
    /// The client's bytes that are in the network, and those that wait for the server to read them.
    pub(super) sent: VecDeque<u8>,
    input: VecDeque<u8>,
    arrived_bytes: u64,
    /// The server's bytes that are not acknowledged, and how many of them the socket takes.
    output: VecDeque<u8>,
    pub(super) capacity_bytes: usize,
    written_bytes: u64,
    /// For each write: where the bytes end that it offered, and how much input had arrived by then.
    offers: VecDeque<(u64, u64)>,
    pub(super) leaving: Option<Leaving>,
    /// The end of the input has arrived.
    has_input_ended: bool,
    is_reset: bool,
    error: Option<ErrorKind>,
    /// The server has shut down its output, and its input.
    pub(super) is_shut_down: bool,
    is_input_shut_down: bool,
    /// The server has reset the connection.
    is_output_discarded: bool,
    /// The last write has filled the socket.
    is_full: bool,
}

impl Socket {
    pub(super) fn lock(&self) -> MutexGuard<'_, Tcp> {
        self.0.lock()
    }
}

impl Tcp {
    /// Whether the network has anything to carry.
    pub(super) fn is_moving(&self) -> bool {
        match self.leaving {
            _ if self.is_reset => false,
            None => !self.sent.is_empty() || !self.output.is_empty() || self.is_shut_down,
            Some(Leaving::Closes) => !self.has_input_ended || !self.output.is_empty(),
            Some(Leaving::Resets) => true,
            Some(Leaving::Vanishes) => false,
        }
    }

    /// Whether both ends have read everything, and neither has left.
    pub(super) fn is_idle(&self) -> bool {
        self.leaving.is_none() && !self.is_moving() && self.input.is_empty()
    }

    /// Whether the server's system still tries to deliver some output.
    pub(super) fn is_sending(&self) -> bool {
        !self.is_reset && !self.output.is_empty()
    }

    /// Whether the client has read all of the output, and its end.
    pub(super) fn has_output_ended(&self) -> bool {
        self.is_shut_down && self.output.is_empty()
    }

    /// Carries up to `bytes_max` in each direction, and appends the client's to `received`. Returns
    /// whether the system would report the socket to the server.
    pub(super) fn carry(&mut self, bytes_max: usize, received: &mut Vec<u8>) -> bool {
        let count = self.sent.len().min(bytes_max);
        let is_refused = self.leaving.is_some() && !self.output.is_empty();
        if self.leaving != Some(Leaving::Resets) {
            self.input.extend(self.sent.drain(..count));
            self.arrived_bytes += count as u64;
            self.has_input_ended = self.leaving.is_some() && self.sent.is_empty();
        }
        if is_refused || self.leaving == Some(Leaving::Resets) {
            use ErrorKind::{BrokenPipe, ConnectionReset};
            self.error = Some(if self.has_input_ended { BrokenPipe } else { ConnectionReset });
            self.is_reset = true;
        } else {
            received.extend(self.output.drain(..self.output.len().min(bytes_max)));
        }
        count > 0 || self.has_input_ended || self.is_reset || std::mem::take(&mut self.is_full)
    }

    /// How much input had arrived when the server first tried to write the byte at `position`.
    pub(super) fn arrived_before(&mut self, position: u64) -> u64 {
        while self.offers.pop_front_if(|(end, _)| *end <= position).is_some() {}
        self.offers.front().expect("the byte was written").1
    }
}

impl SimulatedSocket for Socket {
    fn receive(&self, received: &mut Vec<u8>, bytes_max: usize) -> io::Result<usize> {
        let mut tcp = self.lock();
        let count = tcp.input.len().min(bytes_max);
        received.extend(tcp.input.drain(..count));
        match tcp.error.take_if(|_| count == 0) {
            Some(kind) => Err(kind.into()),
            None if count > 0 || tcp.has_input_ended || tcp.is_reset || tcp.is_input_shut_down => {
                Ok(count)
            }
            None => Err(ErrorKind::WouldBlock.into()),
        }
    }

    fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        let tcp = &mut *self.lock();
        if tcp.is_reset || tcp.is_shut_down {
            return Err(tcp.error.take().unwrap_or(ErrorKind::BrokenPipe).into());
        }
        let count = bytes.len().min(tcp.capacity_bytes.saturating_sub(tcp.output.len()));
        tcp.offers.push_back((tcp.written_bytes + bytes.len() as u64, tcp.arrived_bytes));
        tcp.output.extend(&bytes[..count]);
        tcp.written_bytes += count as u64;
        tcp.is_full = count < bytes.len();
        Ok(count)
    }

    fn has_input(&self) -> bool {
        let has_bytes = !self.lock().input.is_empty();
        has_bytes || self.is_read_closed()
    }

    fn is_read_closed(&self) -> bool {
        let tcp = self.lock();
        tcp.has_input_ended || tcp.is_reset || tcp.is_input_shut_down
    }

    fn take_error(&self) -> Option<io::Error> {
        self.lock().error.take().map(io::Error::from)
    }

    fn shut_down(&self, how: Shutdown) {
        let mut tcp = self.lock();
        tcp.is_shut_down = true;
        tcp.is_input_shut_down |= how == Shutdown::Both;
    }

    fn discard_output(&self) {
        let mut tcp = self.lock();
        tcp.output.clear();
        tcp.is_output_discarded = true;
    }

    fn unacknowledged_bytes(&self) -> Option<u64> {
        let tcp = self.lock();
        let is_closed = tcp.has_input_ended && tcp.has_output_ended();
        let has_ended = tcp.is_reset || tcp.is_output_discarded || is_closed;
        (!has_ended).then_some(tcp.output.len() as u64)
    }
}
