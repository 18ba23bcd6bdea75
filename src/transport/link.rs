//! The outgoing connection to one peer.
//!
//! The peer's sender thread connects, and may block while it sends. Another thread may send too if
//! the link is idle, but never blocks: what the socket does not accept stays behind as a
//! *remainder* for the sender thread.
//!
//! Invariant: no frame is started while there is a remainder. A remainder is never dropped while
//! its connection lives, and never sent on a new connection.

use std::io;
use std::net::TcpStream;
use std::time::Duration;

use super::channel::Channel;
use super::fragments::FragmentQueue;
use super::frame::Notice;
use super::secure::TlsSession;
use super::socket;
use crate::config::limits::{LINK_IDLE_BYTES_MAX, LINK_SEND_MS_MAX};
use crate::locks::{Mutex, MutexGuard};
use crate::server::gateway::message::MessageBatch;

const SEND_TIMEOUT: Duration = Duration::from_millis(LINK_SEND_MS_MAX);

/// One peer's outgoing connection, up or down.
#[derive(Debug, Default)]
pub struct PeerLink {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// `None` while the link is down.
    stream: Option<TcpStream>,
    /// `None` on a plain connection.
    session: Option<TlsSession>,
    /// The current frame, of which the socket has accepted the first `sent` bytes.
    bytes: Vec<u8>,
    sent: usize,
    fragments: FragmentQueue,
}

/// The result of sending a frame.
#[must_use = "unless all was sent, the sender thread must be woken"]
#[derive(Debug)]
pub enum Sent {
    /// The socket has accepted the whole frame.
    All,
    /// A remainder is left for `finish_blocking`.
    Rest,
    /// The connection broke, and the link is down.
    Broken(io::Error),
}

impl PeerLink {
    /// Locks the link; `None` if it is down.
    pub fn lock_if_up(&self) -> Option<LinkGuard<'_>> {
        let state = self.state.lock();
        state.stream.is_some().then_some(LinkGuard { state })
    }

    /// Like `lock_if_up`, but also `None` if another thread holds the link.
    pub(crate) fn try_lock_if_up(&self) -> Option<LinkGuard<'_>> {
        let state = self.state.try_lock()?;
        state.stream.is_some().then_some(LinkGuard { state })
    }

    /// Brings the link up on a new connection.
    pub fn install(&self, stream: TcpStream, session: Option<TlsSession>) {
        let mut state = self.state.lock();
        state.close();
        state.stream = Some(stream);
        state.session = session;
    }

    /// Takes the link down.
    pub(crate) fn close(&self) {
        self.state.lock().close();
    }

    /// Whether the link is up. Detects a close by the peer while nothing was sent, so that the
    /// first message after the peer's restart is not lost.
    pub fn check_open(&self) -> bool {
        // A thread that is sending will notice a close itself.
        let Some(mut state) = self.state.try_lock() else { return true };
        if state.stream.as_ref().is_some_and(socket::is_open) {
            return true;
        }
        state.close();
        false
    }
}

/// A locked link that is up.
#[derive(Debug)]
pub struct LinkGuard<'a> {
    state: MutexGuard<'a, State>,
}

impl LinkGuard<'_> {
    /// Whether part of an earlier frame is still unsent.
    pub fn has_remainder(&self) -> bool {
        !self.state.bytes.is_empty()
    }

    /// Sends what the socket accepts without waiting. Requires that there is no remainder.
    pub fn send_batch(&mut self, frame: &MessageBatch) -> Sent {
        self.encode(frame);
        self.state.write(socket::send_nonblocking)
    }

    /// Sends, waiting for the socket up to a timeout. Requires that there is no remainder.
    pub(crate) fn send_batch_blocking(&mut self, frame: &MessageBatch) -> Sent {
        self.encode(frame);
        self.finish_blocking()
    }

    /// Takes the large commands out of `frame`, and the messages that must not pass them. The
    /// sender thread sends those with `send_fragment`. The peer must support cluster version 6.
    pub(crate) fn hold_back_large(&mut self, frame: &mut MessageBatch) {
        self.state.fragments.hold_back(frame);
    }

    /// Whether `send_fragment` has anything to send.
    pub(crate) fn has_fragments(&self) -> bool {
        !self.state.fragments.is_empty()
    }

    /// Like `send_batch_blocking`, for the next part of what has been held back.
    pub(crate) fn send_fragment(&mut self) -> Sent {
        assert!(!self.has_remainder(), "a remainder is sent before the next frame");
        let State { stream, bytes, fragments, .. } = &mut *self.state;
        fragments.encode_next(bytes);
        if let Some(stream) = stream {
            socket::keep_send_queue_short(stream, !fragments.is_empty());
        }
        self.finish_blocking()
    }

    /// Like `send_batch_blocking`, for a notice.
    pub(crate) fn send_notice(&mut self, notice: &Notice) -> Sent {
        assert!(!self.has_remainder(), "a remainder is sent before the next frame");
        notice.encode(&mut self.state.bytes);
        self.finish_blocking()
    }

    /// Continues with the remainder, waiting for the socket up to a timeout. Calling this while it
    /// returns `Rest` terminates, because TCP closes a connection whose peer accepts nothing.
    pub fn finish_blocking(&mut self) -> Sent {
        self.state.write(|stream, bytes| socket::send_blocking(stream, bytes, SEND_TIMEOUT))
    }

    fn encode(&mut self, frame: &MessageBatch) {
        assert!(!self.has_remainder(), "a remainder is sent before the next frame");
        frame.encode(&mut self.state.bytes);
    }
}

impl State {
    /// Writes until the frame is complete or `send` accepts nothing.
    fn write(&mut self, send: impl Fn(&TcpStream, &[u8]) -> io::Result<usize>) -> Sent {
        while self.sent < self.bytes.len() {
            let Some(stream) = &self.stream else {
                self.clear();
                return Sent::Broken(io::Error::from(io::ErrorKind::NotConnected));
            };
            let channel = Channel { socket: stream, session: self.session.as_ref() };
            match channel.write(&self.bytes[self.sent..], &send) {
                Ok(0) => return Sent::Rest,
                Ok(count) => self.sent += count,
                Err(error) => {
                    self.close();
                    return Sent::Broken(error);
                }
            }
        }
        self.clear();
        Sent::All
    }

    fn close(&mut self) {
        if let Some(stream) = self.stream.take() {
            socket::close(&stream);
        }
        self.session = None;
        self.fragments = FragmentQueue::default();
        self.clear(); // half of a frame would be garbage on the next connection
    }

    fn clear(&mut self) {
        self.bytes.clear();
        self.bytes.shrink_to(LINK_IDLE_BYTES_MAX);
        self.sent = 0;
    }
}
