//! Accepting connections, for clients and for peers. Each connection gets a thread.

use std::io::{self, ErrorKind, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::bind(address)
        .map_err(|error| io::Error::other(format!("cannot listen on {address}: {error}")))
}

/// Calls `serve` on a new thread with each connection and its number. Once `connections_max` are
/// open, a further connection is sent `refusal` and closed.
pub fn accept(
    socket: TcpListener,
    connections_max: usize,
    refusal: &[u8],
    serve: impl Fn(&TcpStream, u64) -> io::Result<()> + Sync,
) {
    let serve = &serve;
    thread::scope(|scope| {
        let mut threads: Vec<thread::ScopedJoinHandle<()>> = Vec::new();
        for (number, stream) in (0..).zip(socket.incoming()) {
            threads.retain(|thread| !thread.is_finished());
            let started = stream.and_then(|mut stream| {
                if threads.len() >= connections_max {
                    let _ = stream.write_all(refusal);
                    return Ok(());
                }
                let thread = thread::Builder::new().spawn_scoped(scope, move || {
                    match stream.set_nodelay(true).and_then(|()| serve(&stream, number)) {
                        Err(error) if error.kind() == ErrorKind::InvalidData => {
                            log::warn!("closed a connection: {error}");
                        }
                        result => log::debug!("a connection has ended: {result:?}"),
                    }
                })?;
                threads.push(thread);
                Ok(())
            });
            if let Err(error) = started {
                // The process is probably out of threads or file descriptors, for now.
                log::warn!("cannot accept a connection: {error}");
                thread::sleep(Duration::from_millis(100));
            }
        }
    });
}
