//! TLS on the client port.

mod certificates;
mod connections;
mod handshakes;

use std::assert_matches;
use std::io::{Read, Write};
use std::net::TcpStream;

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, connect_socket, wait_for};

/// One server with these `[tls]` settings and without a password, not started yet.
fn prepare(settings: &str) -> Cluster {
    let cluster = Cluster::prepare(1);
    cluster.enable_tls(settings);
    cluster.disable_password();
    cluster
}

fn start(settings: &str) -> Cluster {
    let cluster = prepare(settings);
    cluster.start_all();
    cluster
}

fn open(cluster: &Cluster) -> Connection {
    Connection::open(&cluster.address(1))
}

/// A TCP connection that has sent nothing.
fn connect(cluster: &Cluster) -> TcpStream {
    let socket = connect_socket(&cluster.address(1)).expect("the server listens");
    socket.set_nodelay(true).expect("an open socket");
    socket.set_read_timeout(Some(REPLY_TIMEOUT)).expect("an open socket");
    socket
}

/// Encrypts `text` and does not send it, so that the test decides how the records are split.
fn seal(connection: &Connection, text: &str) -> Vec<u8> {
    let mut tls = connection.stream.get_ref().tls().expect("a TLS connection");
    tls.set_buffer_limit(None);
    tls.writer().write_all(text.as_bytes()).expect("an unlimited buffer");
    take_output(&mut tls)
}

fn take_output(tls: &mut rustls::ClientConnection) -> Vec<u8> {
    let mut records = Vec::new();
    while tls.wants_write() {
        tls.write_tls(&mut records).expect("a vector takes everything");
    }
    records
}

/// Reads until the server closes the connection, which it must do with close_notify.
fn read_to_clean_end(connection: &mut Connection) -> String {
    let text = connection.read_to_end();
    let mut tls = connection.stream.get_ref().tls().expect("a TLS connection");
    assert_matches!(tls.reader().read(&mut [0]), Ok(0), "no close_notify after {text:?}");
    text
}

/// Waits for a log line that has all these words.
fn expect_log(cluster: &Cluster, words: &[&str]) {
    wait_for(&format!("a log line with {words:?}"), REPLY_TIMEOUT, || {
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        cluster.log_text(1).lines().any(has_all).then_some(())
    });
}
