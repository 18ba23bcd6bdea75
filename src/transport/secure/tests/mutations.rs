//! Random, truncated and mutated handshakes, outside TLS and inside it.

use std::io::{Read, Write};
use std::net::Shutdown;

use fastrand::Rng;

use super::*;

fn seeds(count: u64) -> impl Iterator<Item = Rng> {
    (0..count).inspect(|seed| println!("seed {seed}")).map(Rng::with_seed)
}

fn damage(rng: &mut Rng, bytes: &mut Vec<u8>) {
    let at = rng.usize(..bytes.len());
    match rng.u8(..5) {
        0 => bytes.truncate(at),
        1 => bytes[at..].fill_with(|| rng.u8(..)),
        2 => bytes.insert(at, rng.u8(..)),
        _ => bytes[at] ^= 1 << rng.u8(..8),
    }
}

/// The plain hello of server 2.
fn hello() -> Vec<u8> {
    let capture = |socket: Arc<TcpStream>| {
        let mut bytes = [0; 1024];
        let count = (&*socket).read(&mut bytes).expect("a hello");
        bytes[..count].to_vec()
    };
    connected(capture, |socket| greet(Channel::plain(&socket))).0
}

fn greet(channel: Channel<'_>) -> Result<Identity, HandshakeError> {
    let ours = Identity { run_id: 5, ..identity(CLUSTER, 2) };
    let history = History::default();
    let deadline = Instant::now() + TIMEOUT;
    handshake::initiate(channel, &ours, ServerId(1), &history, deadline)
}

/// Server 3 sends variations of the hello of server 2. Most have a valid checksum, and some differ
/// just in the id.
#[test]
fn no_bytes_inside_tls_speak_for_another_server() {
    let pki = Pki::new();
    let first = pki.server(CLUSTER, 1);
    let third = pki.server(CLUSTER, 3);
    let hello = hello();
    let id_at = hello.windows(4).position(|it| it == CLUSTER.as_bytes()).expect("the id") + 4;
    let mut accepted_count = 0;
    for mut rng in seeds(150) {
        let mut bytes = hello[..hello.len() - 4].to_vec();
        bytes[id_at] = rng.u8(2..=3);
        (0..rng.u8(..2)).for_each(|_| damage(&mut rng, &mut bytes));
        let checksum = crc32fast::hash(&bytes) ^ u32::from(rng.u8(..10) == 0);
        bytes.extend(checksum.to_le_bytes());
        let ((accepted, touched), _socket) = connected(
            |socket| accept_as_first(socket, Some(&first)),
            |socket| {
                let session = secure_with_first(&socket, &third);
                let channel = Channel { socket: &socket, session: Some(&session) };
                wire::write_all(channel, &bytes, Instant::now() + TIMEOUT).expect("it is open");
                drop(socket.shutdown(Shutdown::Write));
                socket
            },
        );
        assert!(touched.iter().all(|peer| *peer == ServerId(3)), "{touched:?}");
        if let Ok(inbound) = accepted {
            assert_eq!(inbound.peer.server, ServerId(3));
            accepted_count += 1;
        }
    }
    assert!((20..100).contains(&accepted_count), "{accepted_count} were accepted");
}

/// Copies what arrives. With `damaged`, damages the bytes of that read and ends the input there.
fn relay(mut from: &TcpStream, mut to: &TcpStream, mut damaged: Option<(usize, Rng)>) {
    let mut buffer = [0; 8192];
    for number in 0.. {
        let Ok(count @ 1..) = from.read(&mut buffer) else { break };
        let mut bytes = buffer[..count].to_vec();
        let damaged = damaged.take_if(|(at, _)| *at == number);
        let is_last = damaged.map(|(_, mut rng)| damage(&mut rng, &mut bytes)).is_some();
        if to.write_all(&bytes).is_err() || is_last {
            break;
        }
    }
    drop(to.shutdown(Shutdown::Write));
}

#[test]
fn damaged_tls_records_fail_cleanly_on_both_sides() {
    let pki = Pki::new();
    let first = pki.server(CLUSTER, 1);
    let second = pki.server(CLUSTER, 2);
    let mut refused_count = 0;
    for mut rng in seeds(150) {
        let damaged = Some((rng.usize(..2), rng.fork()));
        let (forward, backward) = if rng.bool() { (damaged, None) } else { (None, damaged) };
        let through_relay = |near: Arc<TcpStream>| {
            let relays = |far: TcpStream| {
                thread::scope(|scope| {
                    scope.spawn(|| relay(&near, &far, forward));
                    relay(&far, &near, backward);
                });
            };
            let accept = |socket| {
                let (accepted, touched) = accept_as_first(socket, Some(&first));
                (accepted.map(|inbound| inbound.peer.server), touched)
            };
            connected(accept, relays).0
        };
        let ((accepted, touched), dialled) = connected(through_relay, |socket| {
            let session = initiate(&socket, &second, ServerId(1))?;
            greet(Channel { socket: &socket, session: session.as_ref() })
        });
        assert!(touched.iter().all(|peer| *peer == ServerId(2)), "{touched:?}");
        assert!(accepted.iter().all(|peer| *peer == ServerId(2)));
        assert!(dialled.iter().all(|peer| peer.server == ServerId(1)));
        refused_count += usize::from(dialled.is_err());
    }
    // Damage can miss, or hit a byte that TLS ignores.
    assert!(refused_count > 120, "{refused_count} were refused");
}

#[test]
fn nothing_but_tls_reaches_the_handshake_of_a_port_that_requires_it() {
    let first = Pki::new().server(CLUSTER, 1);
    let hello = hello();
    for mut rng in seeds(200) {
        let mut bytes =
            if rng.bool() { hello.clone() } else { b"\x16\x03\x01\0\x40\x01".repeat(20) };
        (0..rng.u8(..2)).for_each(|_| damage(&mut rng, &mut bytes));
        let ((accepted, touched), _socket) = connected(
            |socket| accept_as_first(socket, Some(&first)),
            |mut socket| {
                socket.write_all(&bytes).expect("it is open");
                drop(socket.shutdown(Shutdown::Write));
                socket
            },
        );
        assert!(accepted.is_err() && touched.is_empty(), "{touched:?}");
    }
}

#[test]
fn a_slow_tls_handshake_ends_at_its_deadline() {
    let timeout = Duration::from_millis(100);
    let first = PeerTls { timeout, ..Pki::new().server(CLUSTER, 1) };
    let ((accepted, _), ()) = connected(
        |socket| accept_as_first(socket, Some(&first)),
        |mut socket| {
            let start = Instant::now();
            socket.write_all(b"\x16\x03\x01\x3f\0").expect("it is open"); // a long record
            while socket.write_all(&[0]).is_ok() {
                assert!(start.elapsed() < TIMEOUT, "each byte has renewed the deadline");
                thread::sleep(timeout / 10);
            }
        },
    );
    assert_fails(&accepted, "timed out");
}
