//! Free loopback ports.

use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

use socket2::{Domain, Socket, Type};

/// Below the ephemeral range. An outgoing connection could take an ephemeral port before its server
/// listens, or while the server is down.
const PORTS: Range<u32> = 10_000..24_000;

/// For the clusters that `dev` starts, whose ports lie in a block of 400.
const BLOCKS: Range<u32> = 24_000..32_000;

/// Returns free loopback ports that no other test of this process gets.
pub fn free_ports(count: usize) -> Vec<u16> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id().wrapping_mul(1009); // keeps concurrent test processes apart
    let port = || {
        let offset = first.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS.len() as u32;
        u16::try_from(PORTS.start + offset).expect("a port number")
    };
    let all = std::iter::repeat_with(port).take(PORTS.len());
    let free = all.filter(|port| is_free(*port));
    let ports: Vec<u16> = free.take(count).collect();
    assert_eq!(ports.len(), count, "no free loopback ports in {PORTS:?}");
    ports
}

/// Returns a base port for up to nine servers. The ports of the first three are free, and no other
/// test of this process gets them.
pub fn free_base_port() -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let in_block = |block| (0..100).step_by(10).map(move |shift| (block + shift) as u16);
    let bases = Vec::from_iter(BLOCKS.step_by(400).flat_map(in_block));
    let first = std::process::id().wrapping_mul(53); // keeps concurrent test processes apart
    let next = |_| first.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) as usize;
    let mut bases = bases.iter().map(next).map(|number| bases[number % bases.len()]);
    let offsets = [1, 2, 3, 101, 102, 103, 201, 202, 203, 301, 302, 303];
    bases.find(|base| offsets.iter().all(|offset| is_free(base + offset))).expect("free ports")
}

/// Binds without listening. A process that another test is starting holds a copy of every socket
/// until its `exec`, and a copy of a listener would keep the server from binding the port.
fn is_free(port: u16) -> bool {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.set_reuse_address(true).expect("a socket option");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()).is_ok()
}
