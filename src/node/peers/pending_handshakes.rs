//! Connections to the peer port that have not identified themselves yet.
//!
//! A real peer does so at once. So at the limit an old connection is closed, not the new one:
//! silent or slow connections must not lock out a returning server. It is taken from the host that
//! has the most, so that one host cannot interrupt the handshakes of another by connecting quickly.

use std::collections::BTreeMap;
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;

use crate::locks::Mutex;
use crate::node::eviction_order::EvictionOrder;
use crate::raft::ConnectionId;
use crate::transport::socket;

pub struct PendingHandshakes {
    sockets: Mutex<BTreeMap<ConnectionId, (IpAddr, Arc<TcpStream>)>>,
    max: usize,
}

impl PendingHandshakes {
    pub fn new(max: usize) -> PendingHandshakes {
        PendingHandshakes { sockets: Mutex::default(), max }
    }

    /// Returns whether an older connection had to be closed.
    pub fn add(&self, id: ConnectionId, host: IpAddr, socket: &Arc<TcpStream>) -> bool {
        let mut sockets = self.sockets.lock();
        sockets.insert(id, (host, Arc::clone(socket)));
        if sockets.len() <= self.max {
            return false;
        }
        let order = EvictionOrder::new(sockets.iter().map(|(id, (host, _))| (*host, *id)));
        if let Some((_, evicted)) = order.victim().and_then(|id| sockets.remove(&id)) {
            socket::close(&evicted); // ends its thread
        }
        true
    }

    pub fn remove(&self, id: ConnectionId) {
        self.sockets.lock().remove(&id);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::net::TcpListener;
    use std::time::Duration;

    use super::*;

    /// Returns whether the limit was exceeded, and both ends of the connection.
    fn connect(
        pending: &PendingHandshakes,
        id: u64,
        host: u8,
    ) -> (bool, TcpStream, Arc<TcpStream>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let client = TcpStream::connect(address).expect("the listener is open");
        let socket = Arc::new(listener.accept().expect("a client has connected").0);
        (pending.add(ConnectionId(id), IpAddr::from([127, 0, 0, host]), &socket), client, socket)
    }

    /// Outside Linux, a close takes a moment to cross the loopback interface.
    #[track_caller]
    fn assert_closed<const N: usize>(clients: [&TcpStream; N], expected: [bool; N]) {
        for (client, _) in clients.iter().zip(expected).filter(|(_, closes)| *closes) {
            client.set_read_timeout(Some(Duration::from_secs(20))).expect("it is open");
            let _end_or_timeout = client.peek(&mut [0]);
        }
        assert_eq!(clients.map(is_closed), expected);
    }

    fn is_closed(mut client: &TcpStream) -> bool {
        client.set_nonblocking(true).expect("it is open");
        client.read(&mut [0; 1]).map_err(|error| error.kind()) != Err(ErrorKind::WouldBlock)
    }

    #[test]
    fn the_oldest_pending_handshake_is_closed_at_the_limit() {
        let handshakes = PendingHandshakes::new(2);
        let connect = |id| connect(&handshakes, id, 1);
        let first = connect(1);
        let second = connect(2);
        handshakes.remove(ConnectionId(2)); // its handshake is complete
        let connections = [first, second, connect(3), connect(4)];
        assert_eq!(connections.each_ref().map(|it| it.0), [false, false, false, true]);
        assert_closed(connections.each_ref().map(|it| &it.1), [true, false, false, false]);
    }

    #[test]
    fn one_host_cannot_close_the_handshake_of_another() {
        let handshakes = PendingHandshakes::new(3);
        let connections = [(1, 1), (2, 2), (3, 2), (4, 2), (5, 2)]
            .map(|(id, host)| connect(&handshakes, id, host));
        assert_closed(connections.each_ref().map(|it| &it.1), [false, true, true, false, false]);
    }
}
