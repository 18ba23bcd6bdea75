//! A FEED, a slow read or a blocking command whose client has stopped sending.
//!
//! A client that shuts down its sending side, as `nc -N` does, and one that closes its socket look
//! the same: the input ends. The feed goes on for both, and only a later error on the socket shows
//! that nobody is listening. So do a slow read and the wait of a line client. Any other blocked
//! client counts as disconnected, because an element that is popped for nobody is lost.

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use rustix::net::{SendFlags, send};
use socket2::{SockRef, TcpKeepalive};

use super::Client;
use crate::node::ext::blocking;
use crate::node::ext::redelivery::receipts;
use crate::transport::socket::send_nonblocking;

/// The idle time before the first keepalive probe, and between probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

impl Client {
    /// The driver has read the end of the input.
    pub fn end_of_input(&self) {
        self.with_connection(|connection| connection.end_of_input());
        if self.outlives_input() && self.fails_first_probe() {
            self.abort();
        }
        blocking::disconnects::abort_if_waiter_is_gone(self);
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
        blocking::disconnects::abort_if_waiter_is_gone(self);
    }

    /// Call it repeatedly after the end of the input.
    pub fn abort_if_closed(&self) {
        let _probing = self.probing.lock();
        if self.fails_first_probe() || self.take_socket_error() {
            self.abort();
        }
    }

    /// A second urgent byte would turn an unread first one into ordinary data.
    fn fails_first_probe(&self) -> bool {
        !self.was_probed.swap(true, Relaxed) && self.fails_probe()
    }

    pub fn fails_probe(&self) -> bool {
        self.was_probed.store(true, Relaxed);
        self.probe().inspect_err(|error| receipts::socket_failed(self, error.kind())).is_err()
    }

    /// Makes the socket fail soon if the client has closed it.
    ///
    /// Only data makes a closed socket answer with a reset at once. A keepalive probe does so when
    /// the client's host has forgotten the socket, after about a minute. An urgent byte is data
    /// that a reader never sees, but firewalls and proxies mishandle it, so only a client on this
    /// host is sent one. Outside Linux that call could block. Within TLS it could corrupt a record,
    /// but TLS 1.3 has a message of its own that a reader never sees.
    fn probe(&self) -> io::Result<()> {
        if self.socket.as_simulated().is_some() {
            return Ok(());
        }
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
