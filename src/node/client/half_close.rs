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
use crate::transport::socket::send_nonblocking;

/// The idle time before the first keepalive probe, and between probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

impl Client {
    /// The driver has read the end of the input.
    pub fn end_of_input(&self) {
        self.with_connection(|connection| connection.end_of_input());
        if self.with_connection(|connection| connection.outlives_input()) {
            self.probe_once();
        }
        blocking::disconnects::abort_if_waiter_is_gone(self);
    }

    /// Whether a driver that is not reading must call `check_presence` now and then.
    pub fn may_leave_unnoticed(&self) -> bool {
        self.with_connection(|it| it.outlives_input() || it.waiting_slot().is_some())
    }

    /// Finds out whether the client is gone, for a driver that is not reading.
    pub fn check_presence(&self) {
        // Input that came before a reset must be read first, as in Redis. It may be the receipt for
        // a pop, or a write.
        if self.with_connection(|it| it.outlives_input()) {
            let _probing = self.probing.lock();
            self.check_socket();
        }
        blocking::disconnects::abort_if_waiter_is_gone(self);
    }

    /// Call it repeatedly after the end of the input.
    pub fn check_whether_closed(&self) {
        let _probing = self.probing.lock();
        self.probe_once();
        self.check_socket();
    }

    /// A second urgent byte would turn an unread first one into ordinary data.
    fn probe_once(&self) {
        if !self.was_probed.swap(true, Relaxed) {
            self.probe();
        }
    }

    pub fn probe(&self) {
        self.was_probed.store(true, Relaxed);
        if let Err(error) = self.send_probe() {
            self.socket_failed(error.kind());
        }
    }

    /// Makes the socket fail soon if the client has closed it.
    ///
    /// Only data makes a closed socket answer with a reset at once. A keepalive probe does so when
    /// the client's host has forgotten the socket, after about a minute. An urgent byte is data
    /// that a reader never sees, but firewalls and proxies mishandle it, so only a client on this
    /// host is sent one. Outside Linux that call could block. Within TLS it could corrupt a record,
    /// but TLS 1.3 has a message of its own that a reader never sees.
    fn send_probe(&self) -> io::Result<()> {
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
