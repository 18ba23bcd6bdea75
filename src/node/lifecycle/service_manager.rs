//! Reports the server's state to systemd, for a unit of `Type=notify`.
//!
//! Each report is one datagram to the socket named by `NOTIFY_SOCKET`; see sd_notify(3). The
//! `sd-notify` crate cannot reach a socket in the abstract namespace, as containers often have.

use std::ffi::OsStr;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use std::{env, io};

/// A service manager that does not read must not hold up the server.
const SEND_TIMEOUT: Duration = Duration::from_secs(1);

/// The server has recovered its state, and answers clients.
pub fn report_ready() {
    report("READY=1\nSTATUS=serving\n");
}

/// A graceful shutdown has begun.
pub fn report_stopping() {
    report("STOPPING=1\nSTATUS=stopping\n");
}

fn report(state: &str) {
    let Some(name) = env::var_os("NOTIFY_SOCKET").filter(|name| !name.is_empty()) else { return };
    let send = || {
        let socket = UnixDatagram::unbound()?;
        socket.set_write_timeout(Some(SEND_TIMEOUT))?;
        socket.send_to_addr(state.as_bytes(), &address(&name)?)
    };
    if let Err(error) = send() {
        log::warn!("cannot notify the service manager at NOTIFY_SOCKET={name:?}: {error}");
    }
}

fn address(name: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}
