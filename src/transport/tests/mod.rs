//! The protocol between servers.

mod frames;
mod links;
mod verdicts;

use std::net::TcpStream;

use socket2::SockRef;

/// For a test that fills the socket before it reads. On a busy machine, filling megabytes takes so
/// long that the kernel would end the connection, as it does for a peer that has stalled.
pub(super) fn prepare_for_filling(stream: &TcpStream) {
    let socket = SockRef::from(stream);
    socket.set_send_buffer_size(128 << 10).expect("an open socket");
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(None).expect("an open socket");
}
