//! Handshakes have a deadline and a limit, and no input makes one hang or end the server.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection};

use super::{connect, expect_log, open, prepare, start, take_output};
use crate::support::{
    Cluster, Connection, Driver, Protocol, REPLY_TIMEOUT, Stream, wait_for, wide,
};

/// So long that a test fails if it has to wait for the deadline.
const NO_DEADLINE: &str = "handshake_ms = 60000";

fn config(cluster: &Cluster) -> Arc<ClientConfig> {
    let mut config = Arc::unwrap_or_clone(cluster.access(1).tls_config().expect("TLS is on"));
    config.resumption = rustls::client::Resumption::disabled();
    Arc::new(config)
}

fn new_client(config: &Arc<ClientConfig>) -> ClientConnection {
    let name = ServerName::try_from("localhost").expect("a host name");
    ClientConnection::new(Arc::clone(config), name).expect("a valid configuration")
}

/// Reads until the server closes or resets the connection.
fn expect_closed(mut socket: &TcpStream, case: &str) {
    if let Err(error) = io::copy(&mut socket, &mut io::sink()) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{case}");
    }
}

/// In turn: silent, in the middle of the first message, and after it.
fn stalled_clients(cluster: &Cluster, count: usize) -> Vec<TcpStream> {
    let hello = take_output(&mut new_client(&config(cluster)));
    let stall = |number| {
        let mut socket = connect(cluster);
        socket.write_all(&hello[..[0, 20, hello.len()][number % 3]]).expect("an open socket");
        socket
    };
    (0..count).map(stall).collect()
}

/// The handshake's last read takes the first request, and leaves most of the second in the socket.
#[test]
fn requests_right_behind_the_handshake_are_all_answered() {
    let cluster = start("");
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&cluster);
        let mut socket = connect(&cluster);
        let mut tls = new_client(&config(&cluster));
        socket.write_all(&take_output(&mut tls)).expect("an open socket");
        while tls.is_handshaking() {
            assert!(tls.read_tls(&mut socket).expect("the server's messages") > 0);
            tls.process_new_packets().expect("a valid handshake");
        }
        let padding = "x".repeat(10_000);
        for request in ["PING\n", &format!("ECHO {padding}\n")] {
            tls.writer().write_all(request.as_bytes()).expect("space in the buffer");
        }
        socket.write_all(&take_output(&mut tls)).expect("an open socket");
        let expected = format!("+PONG\n+{padding}\n");
        let mut replies = vec![0; expected.len()];
        rustls::Stream::new(&mut tls, &mut socket).read_exact(&mut replies).expect("both replies");
        assert!(replies == expected.as_bytes());
    }
}

#[test]
fn a_handshake_has_one_deadline_however_its_bytes_are_spaced() {
    let cluster = start("handshake_ms = 400");
    let started = Instant::now();
    let silent = connect(&cluster);
    let mut trickles = connect(&cluster);
    // The header of a long record, and then a byte every 50 ms at most.
    trickles.write_all(&[0x16, 3, 1, 0x30, 0]).expect("an open socket");
    wait_for("the server closes", REPLY_TIMEOUT, || trickles.write(&[1]).err());
    assert!(started.elapsed() >= Duration::from_millis(400));
    expect_closed(&silent, "silent");
    expect_log(&cluster, &["did not complete the TLS handshake within 400 ms (tls.handshake_ms)"]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn stalled_handshakes_delay_nobody() {
    let cluster = start(NO_DEADLINE);
    let mut established = open(&cluster);
    let stalled = stalled_clients(&cluster, 300);
    assert_eq!(open(&cluster).call("SET a 1"), "+OK");
    assert_eq!(established.call("GET a"), "+1");
    // The healthy client has not had to wait for an eviction either.
    stalled[0].set_nonblocking(true).expect("an open socket");
    assert_eq!((&stalled[0]).read(&mut [0]).map_err(|it| it.kind()), Err(ErrorKind::WouldBlock));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn at_the_limit_the_oldest_handshakes_are_evicted_and_descriptors_do_not_run_out() {
    let cluster = prepare(NO_DEADLINE);
    cluster.init(1);
    cluster.serve_after(1, "ulimit -n 160");
    cluster.leader();
    let stalled = stalled_clients(&cluster, 170);
    assert_eq!(open(&cluster).call("SET a 1"), "+OK");
    expect_closed(&stalled[0], "the oldest");
    expect_log(&cluster, &["too many TLS handshakes are pending"]);
    assert!(!cluster.log_text(1).contains("cannot accept"));
}

/// With so few descriptors, about 40 handshakes can be pending.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs a listen backlog above 128")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn silent_connections_at_the_limit_neither_delay_nor_displace_a_healthy_client() {
    let cluster = prepare(NO_DEADLINE);
    cluster.init(1);
    cluster.serve_after(1, "ulimit -n 100");
    cluster.leader();
    let mut slow = connect(&cluster);
    let mut tls = new_client(&config(&cluster));
    slow.write_all(&take_output(&mut tls)).expect("an open socket");
    receive(&mut tls, &mut slow, "the server's answer");

    let started = Instant::now();
    let _silent: Vec<_> = (0..600).map(|_| connect(&cluster)).collect();
    assert_eq!(open(&cluster).call("PING"), "+PONG");
    // With the full grace period for each, it would take about 10 s.
    assert!(started.elapsed() < Duration::from_secs(5), "{:?}", started.elapsed());

    let mut stream = rustls::Stream::new(&mut tls, &mut slow);
    let mut reply = [0; 6];
    stream.write_all(b"PING\n").and_then(|()| stream.read_exact(&mut reply)).expect("a reply");
    assert_eq!(&reply, b"+PONG\n");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn on_a_full_server_new_tls_clients_replace_those_that_have_not_authenticated() {
    let cluster = prepare(NO_DEADLINE);
    cluster.enable_password("timeout_ms = 600000");
    cluster.limit("connections = 8");
    cluster.start_all();
    let mut admin = open(&cluster);
    let mut anonymous: Vec<_> = (0..30).map(|_| cluster.connect_unauthenticated(1)).collect();
    assert_eq!(open(&cluster).call("PING"), "+PONG");
    wait_for("the evicted are closed", REPLY_TIMEOUT, || {
        (admin.info("connected_clients") <= 8).then_some(())
    });
    expect_closed(anonymous[0].socket(), "the oldest");
    assert!(anonymous[29].call("PING").starts_with("-NOAUTH"));
}

/// All connect before the first begins its handshake, so for a while all look stalled.
#[test]
#[ignore = "slow: 2,000 handshakes take some seconds"]
fn a_burst_of_healthy_clients_all_get_in() {
    let cluster = prepare(NO_DEADLINE);
    cluster.init(1);
    cluster.serve_after(1, "ulimit -n 2300"); // barely enough
    cluster.leader();
    let config = config(&cluster);
    let serve = |socket| {
        let mut stream = Stream::encrypted(socket, Arc::clone(&config)).expect("a handshake");
        let mut reply = [0; 6];
        stream.write_all(b"PING\n").and_then(|()| stream.read_exact(&mut reply)).expect("a reply");
        assert_eq!(&reply, b"+PONG\n");
        stream
    };
    let groups: Vec<Vec<_>> =
        (0..20).map(|_| (0..100).map(|_| connect(&cluster)).collect()).collect();
    thread::scope(|scope| {
        let spawn = |group: Vec<_>| scope.spawn(|| Vec::from_iter(group.into_iter().map(serve)));
        let threads: Vec<_> = groups.into_iter().map(spawn).collect();
        let _open: Vec<_> = threads.into_iter().map(|it| it.join().expect("no panic")).collect();
        assert!(open(&cluster).info("connected_clients") > 2000);
    });
}

#[test]
fn plain_text_and_tls_on_the_wrong_port_are_explained() {
    let cluster = start(NO_DEADLINE);
    drop(connect(&cluster)); // a health check
    for _ in 0..5 {
        let mut plain = connect(&cluster);
        let mut reply = String::new();
        plain.write_all(b"SET a 1\r\nINFO\r\n").expect("an open socket");
        plain.read_to_string(&mut reply).expect("the connection is not reset");
        assert_eq!(
            reply,
            "-ERR this port requires TLS: connect with TLS, as in redis-cli --tls\r\n"
        );
    }
    assert_eq!(open(&cluster).call("GET a"), "_");

    // A first message that claims 60,000 bytes, in records of 4,096.
    let mut endless = connect(&cluster);
    let mut record = vec![0; 5 + 4096];
    record[..9].copy_from_slice(&[0x16, 3, 1, 0x10, 0, 1, 0, 0xEA, 0x60]);
    drop(endless.write_all(&record.repeat(5)));
    expect_closed(&endless, "too long");
    expect_log(&cluster, &["its TLS handshake is longer than 16384 bytes"]);
    let log = cluster.log_text(1);
    let refusals: Vec<_> = log.lines().filter(|line| line.contains("refusing client")).collect();
    assert_eq!(refusals.len(), 4, "the 1st, 2nd and 4th in plain text, and the long one: {log}");
    assert!(refusals[..3].iter().all(|line| line.contains("plain text to a TLS port")), "{log}");

    let access = cluster.access(1);
    cluster.enable_tls("clients = \"off\"");
    cluster.restart(1);
    cluster.leader();
    let address = cluster.address(1);
    assert!(Connection::try_open_with(&address, &access, Protocol::Line, REPLY_TIMEOUT).is_err());
    expect_log(&cluster, &["a TLS handshake on a plain port"]);
}

#[test]
fn an_optional_port_serves_both_and_lets_a_plain_client_idle() {
    let cluster = start("clients = \"optional\"\nhandshake_ms = 400");
    let open_plain =
        || Connection::open_with(&cluster.address(1), &cluster.access(1).without_tls());
    let mut idle = open_plain();
    assert_eq!(open_plain().call("SET a 1"), "+OK");
    assert_eq!(open(&cluster).call("GET a"), "+1");
    // It has connected later, so when it is closed, the deadline of the idle one has passed too.
    expect_closed(&stalled_clients(&cluster, 2)[1], "a stalled handshake");
    assert_eq!(idle.call("GET a"), "+1");
}

/// Each case runs a real handshake with a request behind it, and splits the client's bytes at
/// random. Unless it also damages them, the request must be answered. `RAFT_TEST_SEED` replays.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn no_handshake_bytes_hang_or_end_the_server() {
    let cluster = start(&format!("{NO_DEADLINE}\nclient_certificates = true"));
    let config = config(&cluster);
    let first = std::env::var("RAFT_TEST_SEED");
    let first = first.map_or_else(|_| fastrand::u64(..1 << 32), |it| it.parse().expect("a number"));
    for seed in first..first + if wide() { 5000 } else { 150 } {
        run_case(&cluster, &config, seed);
    }
    assert_eq!(open(&cluster).call("PING"), "+PONG");
}

fn run_case(cluster: &Cluster, config: &Arc<ClientConfig>, seed: u64) {
    let mut rng = fastrand::Rng::with_seed(seed);
    let case = format!("RAFT_TEST_SEED={seed}");
    let mut socket = connect(cluster);
    let mut tls = new_client(config);
    tls.writer().write_all(b"PING\n").expect("it is buffered");
    let damaged_flight = rng.usize(..3); // there are two
    for flight in 0..2 {
        while !tls.wants_write() || (flight == 1 && tls.is_handshaking()) {
            receive(&mut tls, &mut socket, &case);
        }
        let mut bytes = take_output(&mut tls);
        if flight == damaged_flight {
            damage(&mut rng, &mut bytes);
            // The server may close at any point.
            drop(send_in_pieces(&mut rng, &socket, &bytes));
            drop(socket.shutdown(Shutdown::Write));
            return expect_closed(&socket, &case);
        }
        send_in_pieces(&mut rng, &socket, &bytes).expect(&case);
    }
    let mut reply = [0; 6];
    while tls.reader().read(&mut reply).is_err() {
        receive(&mut tls, &mut socket, &case);
    }
    assert_eq!(&reply, b"+PONG\n", "{case}");
}

fn receive(tls: &mut ClientConnection, socket: &mut TcpStream, case: &str) {
    assert_ne!(tls.read_tls(socket).expect(case), 0, "{case}");
    tls.process_new_packets().expect(case);
}

fn damage(rng: &mut fastrand::Rng, bytes: &mut Vec<u8>) {
    // Half of the positions are among the first headers and lengths.
    let positions = if rng.bool() { 16 } else { bytes.len() };
    let at = rng.usize(..positions);
    let noise: Vec<u8> = (0..rng.usize(1..2000)).map(|_| rng.u8(..)).collect();
    match rng.u8(..5) {
        0 => bytes.truncate(at),
        1 => bytes[at] ^= 1 << rng.u8(..8),
        2 => bytes[at] = if rng.bool() { 0 } else { 0xFF },
        3 => drop(bytes.splice(at.., noise)),
        _ => bytes.extend_from_within(at..),
    }
}

fn send_in_pieces(rng: &mut fastrand::Rng, mut socket: &TcpStream, bytes: &[u8]) -> io::Result<()> {
    let mut rest = bytes;
    let piece_bytes_max = [8, 100, 10_000][rng.usize(..3)];
    while !rest.is_empty() {
        let piece;
        (piece, rest) = rest.split_at(rng.usize(1..=piece_bytes_max).min(rest.len()));
        socket.write_all(piece)?;
    }
    Ok(())
}
