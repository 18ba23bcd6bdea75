//! Socket options and calls that `std` lacks.
//!
//! Sockets are in blocking mode, for the threads that may block on them. The `nonblocking`
//! functions let another thread use the same socket without waiting.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use rustix::buffer::spare_capacity;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::net::{RecvFlags, recv};
use socket2::{SockRef, TcpKeepalive};

/// TCP keepalive for clients: the idle time before the first probe, and the time between probes.
const CLIENT_KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const CLIENT_KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);

/// Sets up a connection between servers: small frames leave at once, and a dead peer is noticed
/// within seconds even while nothing is sent.
pub fn prepare_for_peer(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    let second = Duration::from_secs(1);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(second).with_interval(second))?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(Duration::from_millis(
        crate::config::limits::LINK_UNACKED_MS_MAX,
    )))?;
    Ok(())
}

/// Sets whether the kernel accepts only about one fragment beyond what it has sent. It would
/// otherwise queue megabytes, and on a slow link every heartbeat would wait behind them.
pub(super) fn keep_send_queue_short(stream: &TcpStream, is_short: bool) {
    limit_unsent_bytes(stream, is_short.then_some(crate::config::limits::FRAGMENT_BYTES as u32));
}

/// Sets about how much the kernel accepts beyond what it has sent. `None` is the system's default.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
pub(crate) fn limit_unsent_bytes(stream: &TcpStream, bytes: Option<u32>) {
    #[cfg(target_os = "linux")]
    let _unless_closed = SockRef::from(stream).set_tcp_notsent_lowat(bytes.unwrap_or(0));
}

/// Sets up a client connection: small replies leave at once, and the connection ends if the
/// client's host disappears. The client itself may idle indefinitely.
pub fn prepare_for_client(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(CLIENT_KEEPALIVE_IDLE);
    SockRef::from(stream).set_tcp_keepalive(&keepalive.with_interval(CLIENT_KEEPALIVE_INTERVAL))
}

/// Sends what the socket accepts without waiting, and returns the number of bytes: 0 if it is full.
/// No other thread may be sending on the socket.
pub fn send_nonblocking(stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    // Linux has a flag that saves the mode switches. macOS accepts that flag and blocks anyway.
    #[cfg(target_os = "linux")]
    return send_with(|| {
        use rustix::net::{SendFlags, send};
        Ok(send(stream, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?)
    });
    #[cfg(not(target_os = "linux"))]
    send_in_nonblocking_mode(stream, bytes)
}

/// A thread that starts to read during the call may get a spurious `WouldBlock`.
#[cfg(any(test, not(target_os = "linux")))]
fn send_in_nonblocking_mode(mut stream: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
    let flags = fcntl_getfl(stream)?;
    fcntl_setfl(stream, flags | OFlags::NONBLOCK)?;
    let sent = send_with(|| stream.write(bytes));
    fcntl_setfl(stream, flags)?;
    sent
}

/// Sends what the socket accepts within `timeout`, and returns the number of bytes, possibly 0.
pub fn send_blocking(mut stream: &TcpStream, bytes: &[u8], timeout: Duration) -> io::Result<usize> {
    stream.set_write_timeout(Some(timeout))?;
    send_with(|| stream.write(bytes))
}

fn send_with(mut send: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        match send() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(0),
            result => return result,
        }
    }
}

/// Receives what has already arrived: 0 bytes at the end of the input, `WouldBlock` if nothing has.
pub fn receive_nonblocking(stream: &TcpStream, buffer: &mut [u8]) -> io::Result<usize> {
    Ok(retry_on_intr(|| recv(stream, &mut *buffer, RecvFlags::DONTWAIT))?.1)
}

/// Like [`receive_nonblocking`], but appends to `buffer`, which must have spare capacity.
pub fn receive_more_nonblocking(stream: &TcpStream, buffer: &mut Vec<u8>) -> io::Result<usize> {
    Ok(retry_on_intr(|| recv(stream, spare_capacity(buffer), RecvFlags::DONTWAIT))?.1)
}

/// Like [`receive_nonblocking`], but appends up to `bytes_max` bytes to `buffer`.
pub(crate) fn receive_at_most_nonblocking(
    stream: &TcpStream,
    buffer: &mut Vec<u8>,
    bytes_max: usize,
) -> io::Result<usize> {
    let start = buffer.len();
    buffer.reserve_exact(bytes_max);
    if buffer.capacity() == start + bytes_max {
        return receive_more_nonblocking(stream, buffer); // needs no zeroing
    }
    buffer.resize(start + bytes_max, 0);
    let result = receive_nonblocking(stream, &mut buffer[start..]);
    buffer.truncate(start + result.as_ref().map_or(0, |bytes| *bytes));
    result
}

/// [`receive_nonblocking`] as an [`io::Read`].
#[derive(Debug)]
pub struct Nonblocking<'a>(pub &'a TcpStream);

impl io::Read for Nonblocking<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        receive_nonblocking(self.0, buffer)
    }
}

/// Whether a read would return at once: with bytes, the end of the input or an error. A peek would
/// clear that error, and the next read would then take a reset for an orderly close.
pub(crate) fn has_input(stream: &TcpStream) -> bool {
    is_ready(stream, PollFlags::IN)
}

pub(crate) fn is_writable(stream: &TcpStream) -> bool {
    is_ready(stream, PollFlags::OUT)
}

fn is_ready(stream: &TcpStream, flags: PollFlags) -> bool {
    let mut sockets = [PollFd::new(stream, flags)];
    matches!(retry_on_intr(|| poll(&mut sockets, Some(&Timespec::default()))), Ok(1))
}

/// Whether the other side has stopped sending, or the socket has failed. Only Linux can tell while
/// there is unread input.
pub(crate) fn is_read_closed(stream: &TcpStream) -> bool {
    #[cfg(target_os = "linux")]
    return is_ready(stream, PollFlags::RDHUP);
    #[cfg(not(target_os = "linux"))]
    match peek_nonblocking(stream) {
        Ok(byte) => byte.is_none(),
        Err(error) => error.kind() != io::ErrorKind::WouldBlock,
    }
}

/// Peeks at the next byte: `None` at the end of the input, `WouldBlock` if none has arrived.
pub(crate) fn peek_nonblocking(stream: &TcpStream) -> io::Result<Option<u8>> {
    let mut byte = [0];
    let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
    let (bytes, _) = retry_on_intr(|| recv(stream, &mut byte, flags))?;
    Ok((bytes > 0).then_some(byte[0]))
}

/// Whether an outgoing peer connection is still open. The peer never writes on it, so anything
/// readable is its end or an error.
pub fn is_open(stream: &TcpStream) -> bool {
    !has_input(stream)
}

/// Whether a connection from `source` comes from this host. A server may listen only on an external
/// address, which its own host then connects from.
pub(crate) fn is_local(stream: &TcpStream, source: SocketAddr) -> bool {
    let ip = source.ip().to_canonical();
    ip.is_loopback() || stream.local_addr().is_ok_and(|it| it.ip().to_canonical() == ip)
}

/// Shuts down both directions. An error only means that the connection had already ended.
pub fn close(stream: &TcpStream) {
    // macOS refuses `Both` once the other side has stopped sending.
    drop(stream.shutdown(Shutdown::Both).or_else(|_| stream.shutdown(Shutdown::Write)));
}

/// Ends the output, and discards input until the other side closes or `timeout` has passed. Closing
/// with unread input would reset the connection, and the last bytes sent could be lost.
pub(crate) fn linger(mut stream: &TcpStream, timeout: Duration) {
    let deadline = Instant::now() + timeout;
    drop(stream.shutdown(Shutdown::Write));
    // A timeout of zero is an error.
    while stream.set_read_timeout(Some(deadline.saturating_duration_since(Instant::now()))).is_ok()
        && stream.read(&mut [0; 4096]).is_ok_and(|count| count > 0)
    {}
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use rustix::fs::{OFlags, fcntl_getfl};

    use super::*;

    #[test]
    fn looking_for_input_does_not_hide_a_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let client = TcpStream::connect(listener.local_addr().expect("it is bound"));
        let client = client.expect("the listener is open");
        let (server, _) = listener.accept().expect("a client has connected");
        assert!(!has_input(&server));
        SockRef::from(&client).set_linger(Some(Duration::ZERO)).expect("it is open");
        drop(client);
        while !has_input(&server) {
            std::thread::yield_now();
        }
        let read = receive_nonblocking(&server, &mut [0]);
        assert_eq!(read.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
    }

    #[test]
    fn a_nonblocking_send_returns_when_the_socket_is_full_and_leaves_it_blocking() {
        for send in [send_nonblocking, send_in_nonblocking_mode] {
            let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
            let stream = TcpStream::connect(listener.local_addr().expect("it is bound"));
            let stream = stream.expect("the listener is open");
            // A send that blocks returns after this timeout, and fails the test.
            let timeout = Duration::from_secs(20);
            let start = std::time::Instant::now();
            stream.set_write_timeout(Some(timeout)).expect("it is open");
            while send(&stream, &vec![0; 1 << 20]).expect("it is open") > 0 {}
            assert!(start.elapsed() < timeout);
            assert!(!fcntl_getfl(&stream).expect("it is open").contains(OFlags::NONBLOCK));
        }
    }
}
