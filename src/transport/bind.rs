//! Binds a socket to a listen address.
//!
//! `[::]` means every address of the host, so that one file suits all hosts. It includes IPv4
//! whatever the system's default is, and on a host without IPv6 it stands for `0.0.0.0`.
//! `localhost` means both loopback addresses, whatever `/etc/hosts` says: some clients resolve that
//! name by themselves, and try only one address.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

use super::listener::BindError;

/// Binds the first usable address of `host:port`, without listening yet. `SO_REUSEADDR` is set, so
/// a restarted server can bind at once, and only a listening socket is in another's way.
pub(crate) fn bind(address: &str) -> Result<Socket, BindError> {
    bind_first(address).map(|(socket, _)| socket)
}

/// Like [`bind`]. Also returns the further addresses of the name, with the same port.
pub(super) fn bind_first(address: &str) -> Result<(Socket, Vec<SocketAddr>), BindError> {
    let mut last = io::Error::from(ErrorKind::NotFound);
    let mut candidates = resolve(address).map_err(|error| failure(address, error))?.into_iter();
    while let Some(candidate) = candidates.next() {
        match bind_to(candidate) {
            Ok(socket) => {
                let bound = socket.local_addr().ok().and_then(|it| it.as_socket());
                let mut further = Vec::new();
                for mut other in candidates.filter(|it| *it != candidate) {
                    other.set_port(bound.unwrap_or(candidate).port());
                    if !further.contains(&other) {
                        further.push(other);
                    }
                }
                return Ok((socket, further));
            }
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                return Err(failure(address, error));
            }
            Err(error) => last = error,
        }
    }
    Err(failure(address, last))
}

/// The addresses that a listen address stands for.
pub(crate) fn resolve(address: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(match address.strip_prefix("localhost:").and_then(|port| port.parse().ok()) {
        Some(port) => vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()],
        None => address.to_socket_addrs()?.collect(),
    })
}

pub(super) fn failure(address: &str, source: io::Error) -> BindError {
    match source.kind() {
        ErrorKind::AddrInUse => BindError::InUse(address.to_owned()),
        _ => BindError::Io { address: address.to_owned(), source },
    }
}

/// Like [`bind`], for an address that is resolved.
pub(crate) fn bind_to(address: SocketAddr) -> io::Result<Socket> {
    let is_dual_stack = address.is_ipv6() && address.ip().is_unspecified();
    let bound = Socket::new(Domain::for_address(address), Type::STREAM, None).and_then(|socket| {
        socket.set_reuse_address(true)?;
        if is_dual_stack {
            let _some_systems_refuse = socket.set_only_v6(false);
        }
        socket.bind(&address.into()).map(|()| socket)
    });
    match bound {
        Err(error) if is_dual_stack && is_foreign(&error) => {
            bind_to((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        bound => bound,
    }
}

/// Whether the address is not one of this host's, or the host has no addresses of that kind.
pub(super) fn is_foreign(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    matches!(errno, Some(Errno::AFNOSUPPORT | Errno::PROTONOSUPPORT | Errno::ADDRNOTAVAIL))
}

/// A socket on `[::]` reports an IPv4 address as `::ffff:a.b.c.d`. This undoes that.
pub(crate) fn canonical(mut address: SocketAddr) -> SocketAddr {
    address.set_ip(address.ip().to_canonical());
    address
}
