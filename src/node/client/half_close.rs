//! A FEED or a blocking command whose client has stopped sending.
//!
//! A client that shuts down its sending side, as `nc -N` does, and one that closes its socket look
//! the same: the input ends. The feed goes on for both, and only a later error on the socket shows
//! that nobody is listening. So does the wait of a line client. Any other blocked client counts as
//! disconnected, because an element that is popped for nobody is lost.

use std::io;
use std::time::{Duration, Instant};

use rustix::net::{SendFlags, send};
use socket2::{SockRef, TcpKeepalive};

use super::{Client, ClientSocket, Connection};
use crate::node::ext::blocking::connection::HalfClose;
use crate::node::ext::feed::change_buffer::ChangeBuffer;
use crate::node::ext::memory::read_ahead::ReadAheadStatus;
use crate::transport::socket::{is_read_closed, send_nonblocking};

/// The idle time before the first keepalive probe, and between probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// The size of one read before a pop.
const READ_BYTES: usize = 64 * 1024;

/// The calls to [`Client::read_ahead`] before a pop. Each reads up to 1 MiB, or all that there is.
/// A client that still has input afterwards is still sending.
const READ_AHEAD_CALLS_MAX: usize = 16;

impl Client {
    /// The driver has read the end of the input.
    pub fn end_of_input(&self) {
        self.with_connection(|connection| connection.end_of_input());
        if self.outlives_input() && self.fails_probe() {
            self.abort();
        }
        self.abort_if_waiter_is_gone();
    }

    /// Whether a driver that is not reading must call `abort_if_gone` now and then.
    pub fn may_leave_unnoticed(&self) -> bool {
        self.with_connection(|it| it.outlives_input() || it.waiting_slot().is_some())
    }

    /// Whether only a feed keeps the connection open.
    fn outlives_input(&self) -> bool {
        self.with_connection(|connection| connection.outlives_input())
    }

    /// Closes such a connection if its socket has failed.
    pub fn abort_if_gone(&self) {
        if self.outlives_input() && self.take_socket_error() {
            self.abort();
        }
        self.abort_if_waiter_is_gone();
    }

    /// Closes the connection of a blocked client that has disconnected, even if the driver has not
    /// read that far.
    pub fn abort_if_waiter_is_gone(&self) {
        if !self.with_connection(|it| it.is_blocked_on_keys() || it.is_wait_queued()) {
            return;
        }
        let is_read_closed = is_read_closed(self.socket.tcp());
        let is_gone = match self.with_connection(|it| it.half_close(is_read_closed)) {
            None => false,
            Some(HalfClose::IsGone) => true,
            Some(HalfClose::Probe) => self.fails_probe() || self.take_socket_error(),
            Some(HalfClose::IsProbed) => self.take_socket_error(),
        };
        if is_gone {
            self.abort();
        }
    }

    /// Call it before a blocking command takes an element. Ends the wait if the client has
    /// disconnected, or if requests that the server cannot read would hide that.
    pub fn check_before_pop(&self, changes: &ChangeBuffer, now: Instant) {
        let (is_queued, is_blocked) =
            self.with_connection(|it| (it.is_wait_queued(), it.is_blocked_on_keys()));
        if is_queued {
            // A closed socket answers the earlier replies with a reset.
            self.flush(changes, &mut Vec::new(), ClientSocket::send_nonblocking);
            if self.take_socket_error() || self.with_connection(|it| it.is_closed()) {
                return self.abort();
            }
            self.wake();
        } else if is_blocked && self.socket.has_input() {
            match self.read_ahead_to_end(now) {
                Ok(ReadAheadStatus::Postponed(_)) => {
                    self.with_connection(Connection::refuse_attempt);
                }
                Ok(_) => {}
                Err(error) => {
                    self.report_socket_error(error.kind());
                    self.abort();
                }
            }
        }
    }

    fn read_ahead_to_end(&self, now: Instant) -> io::Result<ReadAheadStatus> {
        let mut scratch = vec![0; READ_BYTES];
        let mut statuses = (0..READ_AHEAD_CALLS_MAX).map(|_| self.read_ahead(&mut scratch, now));
        let last = statuses.find(|status| !matches!(status, Ok(ReadAheadStatus::More)));
        last.unwrap_or(Ok(ReadAheadStatus::More))
    }

    fn fails_probe(&self) -> bool {
        self.probe().inspect_err(|error| self.report_socket_error(error.kind())).is_err()
    }

    /// Makes the socket fail soon if the client has closed it.
    ///
    /// Only data makes a closed socket answer with a reset at once. A keepalive probe does so when
    /// the client's host has forgotten the socket, after about a minute. An urgent byte is data
    /// that a reader never sees, but firewalls and proxies mishandle it, so only a client on this
    /// host is sent one. Outside Linux that call could block. Within TLS it could corrupt a record,
    /// but TLS 1.3 has a message of its own that a reader never sees.
    fn probe(&self) -> io::Result<()> {
        let tcp = self.socket.tcp();
        if let Some(tls) = self.socket.tls() {
            tls.update_keys(|bytes| send_nonblocking(tcp, bytes))?;
        } else if self.is_local && cfg!(target_os = "linux") {
            match send(tcp, b"\n", SendFlags::OOB | SendFlags::DONTWAIT) {
                Ok(_) | Err(rustix::io::Errno::AGAIN) => {} // unsent output is a probe too
                Err(error) => return Err(error.into()),
            }
        }
        let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL);
        SockRef::from(tcp).set_tcp_keepalive(&keepalive.with_interval(KEEPALIVE_INTERVAL))
    }
}
