//! The peer protocol on real loopback sockets.

use std::assert_matches;
use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use crate::config::limits::{
    CLUSTER_ID_BYTES_MAX, CLUSTER_NAME_BYTES_MAX, DIAL_BACKOFF_MS_MAX, DIAL_BACKOFF_MS_MIN,
};
use crate::raft::message::{Message, PreVoteReply};
use crate::raft::types::{ServerId, Term};
use crate::server::gateway::message::MessageBatch;
use crate::transport::channel::Channel;
use crate::transport::dial::{Backoff, CONNECT_TIMEOUT, DialError, connect_timeout};
use crate::transport::handshake::{self, HandshakeError, Identity, PeerHistory, Refusal, Run};
use crate::transport::link::{PeerLink, Sent};
use crate::transport::listener::{Accepted, Inbound, Listener, ReceiveError};
use crate::transport::socket::receive_nonblocking;
use crate::transport::tests::{accept_peer, dial};
use rustix::process::{Resource, Rlimit, setrlimit};
use socket2::SockRef;

/// Longer than anything here takes on a loaded machine. A test that waits this long has failed.
const TIMEOUT: Duration = Duration::from_secs(20);

fn identity(cluster: &str, server: u32) -> Identity {
    let run_id = u64::from(server) + 100;
    let server = ServerId(server);
    let directory = Some(run_id + 1000);
    let membership = (1..=3).map(ServerId).collect();
    Identity {
        cluster_id: cluster.to_owned(),
        server,
        incarnation: 1,
        run_id,
        directory,
        membership,
        has_joined: false,
    }
}

/// A frame that is identified by its term.
fn frame(term: u64) -> MessageBatch {
    let reply = PreVoteReply { term: Term(term), granted: true, leader_heard: false };
    MessageBatch { raft: vec![Message::PreVoteReply(reply)], gateway: vec![] }
}

fn listener() -> (Listener, String) {
    let listener = Listener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addresses().expect("it is bound")[0].to_string();
    (listener, address)
}

fn accept(listener: &mut Listener) -> (TcpStream, SocketAddr) {
    match listener.accept() {
        Accepted::Connection(stream, address) => (stream, address),
        other => panic!("no connection but {other:?}"),
    }
}

/// A history that knows no peer and accepts all.
struct NoHistory;

impl PeerHistory for NoHistory {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        None
    }

    fn recognise(&self, _: &Identity, _: Option<Run>) -> Result<(), String> {
        Ok(())
    }
}

/// Runs `dialler` while `ours`, whose only peer is server 1, accepts one connection.
fn connect_to<T>(
    ours: &Identity,
    history: &(impl PeerHistory + Sync),
    dialler: impl FnOnce(&str) -> T,
) -> (T, Result<Inbound, HandshakeError>) {
    let (mut listener, address) = listener();
    thread::scope(|scope| {
        let acceptor = scope.spawn(move || {
            let (stream, _) = accept(&mut listener);
            accept_peer(stream, ours, &[ServerId(1)], history)
        });
        (dialler(&address), acceptor.join().expect("the acceptor does not panic"))
    })
}

/// Server 2 of cluster `a` accepts one connection. For a handshake to succeed, `dialler` must
/// return its socket, because macOS sets no options on a connection that has been reset.
fn connect<T>(dialler: impl FnOnce(&str) -> T) -> (T, Result<Inbound, HandshakeError>) {
    connect_to(&identity("a", 2), &NoHistory, dialler)
}

/// Server 1 of cluster `a` has an open link to server 2.
fn linked() -> (PeerLink, Inbound) {
    let (dialled, inbound) =
        connect(|at| dial(at, None, CONNECT_TIMEOUT, &identity("a", 1), ServerId(2), &NoHistory));
    let link = PeerLink::default();
    let dialled = dialled.expect("the handshake succeeds");
    super::prepare_for_filling(&dialled.stream);
    link.install(dialled.stream, None);
    (link, inbound.expect("the handshake succeeds"))
}

fn send(link: &PeerLink, frame: &MessageBatch) -> Sent {
    link.lock_if_up().expect("the link is up").send_batch(frame)
}

/// Waits for a condition, with a bound.
fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let since = Instant::now();
    while !condition() {
        assert!(since.elapsed() < TIMEOUT, "timed out: {what}");
        thread::yield_now();
    }
}

/// S51: a host that disappears without closing its connections is detected, on idle and busy links.
#[test]
fn a_vanished_host_is_detected() {
    let (dialled, _inbound) =
        connect(|at| dial(at, None, CONNECT_TIMEOUT, &identity("a", 1), ServerId(2), &NoHistory));
    let dialled = dialled.expect("the handshake succeeds");
    let socket = SockRef::from(&dialled.stream);
    assert!(socket.keepalive().expect("the option can be read"), "while nothing is sent");
    #[cfg(target_os = "linux")]
    assert_eq!(
        socket.tcp_user_timeout().expect("the option can be read"),
        Some(Duration::from_millis(crate::config::limits::LINK_UNACKED_MS_MAX)),
        "while data is unacknowledged"
    );
}

// ---- The handshake. ----

/// `dialler` tries to reach `wanted`, and `ours` refuses. Returns the dialler's error text and the
/// acceptor's error.
fn refusal(dialler: &Identity, wanted: u32, ours: &Identity) -> (String, HandshakeError) {
    let (dialled, inbound) = connect_to(ours, &NoHistory, |at| {
        dial(at, None, CONNECT_TIMEOUT, dialler, ServerId(wanted), &NoHistory)
    });
    let Err(DialError::Hello { source, .. }) = dialled else { panic!("not refused") };
    assert_matches!(source, HandshakeError::RefusedByPeer(_), "{source}");
    (source.to_string(), inbound.expect_err("refused"))
}

/// Both sides must report the reason with both values, since an operator may read either log first.
#[track_caller]
fn assert_names(dialler_error: &str, error: &HandshakeError, values: &[&str]) {
    for value in values {
        assert!(
            dialler_error.contains(value),
            "{value} is missing at the dialler: {dialler_error}"
        );
        assert!(error.to_string().contains(value), "{value} is missing here: {error}");
    }
}

/// S92: two clusters must not merge. The refusal names both, even with ids of the maximum length.
#[test]
fn another_cluster_is_refused() {
    let theirs = "b".repeat(CLUSTER_ID_BYTES_MAX);
    let ours = "a".repeat(CLUSTER_ID_BYTES_MAX);
    let (dialler_error, error) = refusal(&identity(&theirs, 1), 2, &identity(&ours, 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Cluster { .. }));
    assert_names(&dialler_error, &error, &[&format!("{theirs:?}"), &format!("{ours:?}")]);
}

/// Servers with one cluster id but different initial data must not count in one majority. Even the
/// longest names fit in the refusal.
#[test]
fn a_server_restored_from_another_backup_is_refused() {
    let made = "a".repeat(CLUSTER_ID_BYTES_MAX);
    let number = i64::MAX;
    let restored = format!("{made}+{number}.{number}.{:016x}", u64::MAX);
    let later = format!("{made}+7.1.{:016x}", 1);
    for (theirs, ours) in [(&made, &restored), (&restored, &made), (&later, &restored)] {
        let (dialler_error, error) = refusal(&identity(theirs, 1), 2, &identity(ours, 2));
        assert_matches!(error, HandshakeError::Refused(Refusal::Origin { .. }), "{error}");
        assert_names(&dialler_error, &error, &["same data", theirs.as_str(), ours.as_str()]);
    }
}

/// An address in cluster.toml that belongs to another server.
#[test]
fn another_server_is_refused() {
    let (dialler_error, error) = refusal(&identity("a", 1), 3, &identity("a", 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Server { .. }));
    assert_names(&dialler_error, &error, &["n3 was expected", "this is n2"]);
}

/// S91: only members are accepted.
#[test]
fn an_unknown_server_is_refused() {
    let (dialler_error, error) = refusal(&identity("a", 9), 2, &identity("a", 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Unknown { .. }));
    assert_names(&dialler_error, &error, &["n9", "n1"]);
}

/// A server whose peer's address is its own.
#[test]
fn a_server_does_not_connect_to_itself() {
    let (dialler_error, error) = refusal(&identity("a", 2), 1, &identity("a", 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Itself(ServerId(2))));
    assert_names(&dialler_error, &error, &["n2", "itself"]);
}

/// S20: a copied data directory, or one id given twice.
#[test]
fn two_processes_under_one_id_are_refused() {
    let twin = Identity { run_id: 0xabc, ..identity("a", 2) };
    let (dialler_error, error) = refusal(&twin, 2, &identity("a", 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Twice { .. }));
    let theirs = format!("{:016x}", 0xabc);
    let ours = format!("{:016x}", 102);
    assert_names(&dialler_error, &error, &["n2", &theirs, &ours]);
}

/// Has seen this run of the peer, and expects the peer to report the same run.
struct FixedHistory(Run);

impl PeerHistory for FixedHistory {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        Some(self.0)
    }

    fn recognise(&self, _: &Identity, met_us: Option<Run>) -> Result<(), String> {
        let fits = met_us == Some(self.0);
        if fits { Ok(()) } else { Err("was at 5,\nis at \"1\"\u{202e}".to_owned()) }
    }
}

/// S20, S45: each side checks the run that the other reports against its history. The reason
/// reaches the other side escaped, so that it cannot forge a log line.
#[test]
fn either_side_refuses_a_conflicting_history() {
    let history = FixedHistory(Run { incarnation: 5, run_id: 7 });
    let ours = identity("a", 2);
    let theirs = identity("a", 1);
    let (dialled, inbound) = connect_to(&ours, &history, |at| {
        dial(at, None, CONNECT_TIMEOUT, &theirs, ServerId(2), &NoHistory)
    });
    assert_matches!(inbound, Err(HandshakeError::Refused(Refusal::History(_))));
    let Err(DialError::Hello { source: HandshakeError::RefusedByPeer(dialler_error), .. }) =
        dialled
    else {
        panic!("not refused")
    };
    assert_eq!(dialler_error, "was at 5,\\nis at \"1\"\\u{202e}");

    let (dialled, _) =
        connect(|at| dial(at, None, CONNECT_TIMEOUT, &theirs, ServerId(2), &history));
    let Err(DialError::Hello { source, .. }) = dialled else { panic!("not refused") };
    assert_matches!(source, HandshakeError::Refused(Refusal::History(_)));

    let (dialled, inbound) = connect_to(&ours, &history, |at| {
        dial(at, None, CONNECT_TIMEOUT, &theirs, ServerId(2), &history)
    });
    assert!(dialled.is_ok() && inbound.is_ok(), "each side reported the run");
}

/// A server that joins later starts empty, whatever the others were restored from.
#[test]
fn a_new_server_may_join_a_restored_cluster() {
    let restored =
        |server| Identity { membership: vec![ServerId(3)], ..identity("a+7.1.0", server) };
    let joins = Identity { membership: Vec::new(), has_joined: true, ..identity("a", 1) };
    let (dialled, inbound) = connect_to(&restored(2), &NoHistory, |at| {
        dial(at, None, CONNECT_TIMEOUT, &joins, ServerId(2), &NoHistory)
    });
    assert!(dialled.is_ok() && inbound.is_ok());
    let (dialled, _) =
        connect_to(&Identity { server: ServerId(2), run_id: 9, ..joins }, &NoHistory, |at| {
            dial(at, None, CONNECT_TIMEOUT, &restored(1), ServerId(2), &NoHistory)
        });
    assert!(dialled.is_ok());
    let (_, inbound) = connect_to(&restored(2), &NoHistory, |at| {
        dial(at, None, CONNECT_TIMEOUT, &identity("a", 1), ServerId(2), &NoHistory)
    });
    assert_matches!(
        inbound,
        Err(HandshakeError::Refused(Refusal::Origin { .. })),
        "an initial member"
    );
}

/// An initial member is a voter. Recreated with `--join`, it would not know that: the others would
/// wait for its vote, and it would never campaign.
#[test]
fn an_initial_member_cannot_join_later() {
    let joins = Identity { membership: Vec::new(), has_joined: true, ..identity("a", 1) };
    let (dialler_error, error) = refusal(&joins, 2, &identity("a", 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Founder(ServerId(1))));
    assert_names(&dialler_error, &error, &["n1 is an initial member", "--join"]);
}

/// Servers initialized with different member lists would count different majorities.
#[test]
fn a_server_of_another_membership_is_refused() {
    let larger = Identity { membership: (1..=5).map(ServerId).collect(), ..identity("a", 1) };
    let (dialler_error, error) = refusal(&larger, 2, &identity("a", 2));
    assert_matches!(error, HandshakeError::Refused(Refusal::Membership { .. }));
    assert_names(&dialler_error, &error, &["n1, n2, n3, n4, n5", "n2 for one of n1, n2, n3"]);
    // As large as a cluster can be, and with the longest name.
    let name = "a".repeat(CLUSTER_NAME_BYTES_MAX);
    let largest =
        |id| Identity { membership: (1..=255).map(ServerId).collect(), ..identity(&name, id) };
    let (dialled, _) = connect_to(&largest(2), &NoHistory, |at| {
        dial(
            at,
            None,
            CONNECT_TIMEOUT,
            &Identity { incarnation: u64::MAX, run_id: u64::MAX, ..largest(1) },
            ServerId(2),
            &NoHistory,
        )
    });
    dialled.expect("it fits in a hello");
}

/// The hello that `dialler` sends to server 2.
fn hello_bytes(dialler: &Identity) -> Vec<u8> {
    let (mut listener, address) = listener();
    let dialler = dialler.clone();
    thread::scope(|scope| {
        let thread = scope.spawn(move || {
            let stream = TcpStream::connect(address).expect("the server is listening");
            let deadline = Instant::now() + TIMEOUT;
            handshake::initiate(
                Channel::plain(&stream),
                &dialler,
                ServerId(2),
                &NoHistory,
                deadline,
            )
        });
        let (mut stream, _) = accept(&mut listener);
        let mut header = [0; 15];
        stream.read_exact(&mut header).expect("a header");
        let mut rest = vec![0; usize::from(header[13]) + usize::from(header[14]) * 256 + 4];
        stream.read_exact(&mut rest).expect("a body");
        drop(stream);
        assert!(thread.join().expect("no panic").is_err(), "nobody answers");
        [&header[..], &rest].concat()
    })
}

/// Changes a packet's version and fixes its checksum.
fn with_version(mut packet: Vec<u8>, version: u32) -> Vec<u8> {
    let end = packet.len() - 4;
    packet[8..12].copy_from_slice(&version.to_le_bytes());
    let crc = crc32fast::hash(&packet[..end]).to_le_bytes();
    packet[end..].copy_from_slice(&crc);
    packet
}

/// Sends bytes to a server, and returns what it replied before closing.
fn exchange(at: &str, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(at).expect("the server is listening");
    stream.write_all(bytes).expect("the peer is reading");
    let mut answer = Vec::new();
    // A reset is an end as well: the server did not read all that we sent.
    let _closed_or_reset = stream.read_to_end(&mut answer);
    answer
}

/// An upgrade that skips a version must be visible in the log of either side.
#[test]
fn another_version_is_refused() {
    let bytes = with_version(hello_bytes(&identity("a", 1)), 77);
    let (answer, inbound) = connect(|at| exchange(at, &bytes));
    let error = inbound.expect_err("refused");
    assert_matches!(error, HandshakeError::Refused(Refusal::Version { theirs: 77, ours: 8 }));
    let dialler_error = String::from_utf8_lossy(&answer).into_owned();
    assert_names(&dialler_error, &error, &["77", "ours is 8"]);
}

/// A history that accepts all, in a cluster at version 2. It remembers what the peer supports.
#[derive(Default)]
struct Upgraded(std::sync::atomic::AtomicU32);

impl PeerHistory for Upgraded {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        None
    }

    fn recognise(&self, _: &Identity, _: Option<Run>) -> Result<(), String> {
        Ok(())
    }

    fn cluster_versions(&self) -> handshake::ClusterVersions {
        handshake::ClusterVersions { supported: 2, required: 2 }
    }

    fn note_cluster_version(&self, _: ServerId, supported: u32) {
        self.0.store(supported, std::sync::atomic::Ordering::Relaxed);
    }
}

/// A server that could not execute the log is refused, whichever side dials.
#[test]
fn a_peer_below_the_cluster_version_is_refused() {
    let ours = identity("a", 1);
    let theirs = identity("a", 2);
    let dial_with = |at: &str, history: &dyn PeerHistory| {
        dial(at, None, CONNECT_TIMEOUT, &ours, ServerId(2), history).map_err(|it| it.to_string())
    };
    let acceptor = Upgraded::default();
    let (dialled, inbound) = connect_to(&theirs, &acceptor, |at| dial_with(at, &NoHistory));
    let words = ["n1 is too old", "needs version 2", "upgrade every server to 0.2.0 first"];
    assert_names(&dialled.expect_err("refused"), &inbound.expect_err("refused"), &words);
    assert_eq!(acceptor.0.into_inner(), 1);

    let (dialled, _) = connect(|at| dial_with(at, &Upgraded::default()));
    let error = dialled.expect_err("refused");
    assert!(error.contains("n2 is too old") && Refusal::is_too_old(&error), "{error}");

    let acceptor = Upgraded::default();
    let (dialled, inbound) =
        connect_to(&theirs, &acceptor, |at| dial_with(at, &Upgraded::default()));
    assert!(dialled.is_ok() && inbound.is_ok());
    assert_eq!(acceptor.0.into_inner(), 2);
}

/// S57: a hello with any corrupt byte is refused without a panic.
#[test]
fn every_corrupt_hello_is_refused() {
    let good = hello_bytes(&identity("a", 1));
    let (mut listener, address) = listener();
    thread::scope(|scope| {
        scope.spawn(|| {
            for position in 0..good.len() {
                let mut bad = good.clone();
                bad[position] ^= 0x11;
                let mut stream = TcpStream::connect(&address).expect("the server is listening");
                stream.write_all(&bad).expect("it is taken");
            }
        });
        for position in 0..good.len() {
            let (stream, _) = accept(&mut listener);
            let ours = identity("a", 2);
            let answer = accept_peer(stream, &ours, &[ServerId(1)], &NoHistory);
            assert!(answer.is_err(), "byte {position}");
        }
    });
}

/// S94: a browser that connects to the peer port is disconnected at its first bytes.
#[test]
fn an_http_request_is_closed_without_a_reply() {
    let request = b"POST / HTTP\r\nHost: x\r\n\r\nSET a b\r\n";
    let (answer, inbound) = connect(|at| exchange(at, request));
    assert!(answer.is_empty(), "{answer:?}");
    let error = inbound.expect_err("refused");
    assert_matches!(error, HandshakeError::NotAPeer(_));
    assert!(error.to_string().contains("POST / HTTP\\r\\n"), "escaped: {error}");
}

/// S57: a slow sender cannot hold a handshake open.
#[test]
fn the_deadline_covers_the_whole_handshake() {
    let mut bytes = hello_bytes(&identity("a", 1));
    bytes.pop(); // the last one never comes
    let (mut listener, address) = listener();
    let (over, is_over) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let slow = scope.spawn(move || {
            let mut stream = TcpStream::connect(address).expect("the server is listening");
            bytes.into_iter().any(|byte| {
                let _it_may_have_given_up = stream.write_all(&[byte]);
                // Too slow for the whole deadline, but fast enough for a deadline per byte.
                is_over.recv_timeout(Duration::from_millis(40)).is_ok()
            })
        });
        let (stream, _) = accept(&mut listener);
        let deadline = Instant::now() + Duration::from_millis(200);
        let answer = handshake::wire::receive(Channel::plain(&stream), deadline).map(drop);
        assert_matches!(answer, Err(HandshakeError::TimedOut));
        let _it_has_sent_all = over.send(());
        assert!(slow.join().expect("no panic"), "it was over before all bytes were there");
    });
}

// ---- Links. ----

/// Frames arrive after a handshake, even if sent in the same packet as the hello.
#[test]
fn a_frame_crosses_a_link() {
    let (link, mut inbound) = linked();
    assert_matches!(send(&link, &frame(7)), Sent::All);
    assert_eq!(next(&mut inbound).expect("a frame"), frame(7));

    let mut bytes = hello_bytes(&identity("a", 1));
    frame(8).encode(&mut bytes);
    let (stream, inbound) = connect(|at| {
        let mut stream = TcpStream::connect(at).expect("the server is listening");
        stream.write_all(&bytes).expect("the peer is reading");
        stream
    });
    assert_eq!(next(&mut inbound.expect("the handshake succeeds")).expect("a frame"), frame(8));
    drop(stream);
}

fn receive(inbound: &mut Inbound) -> Result<Option<MessageBatch>, ReceiveError> {
    inbound.receive_within(None).expect("there is no timeout")
}

/// The next complete frames, as one.
fn next(inbound: &mut Inbound) -> Result<MessageBatch, ReceiveError> {
    loop {
        if let Some(frame) = receive(inbound).transpose() {
            return frame;
        }
    }
}

/// On a slow link, the reader learns that a long frame is arriving.
#[test]
fn a_partial_frame_wakes_the_reader() {
    let (mut stream, inbound) = connect(|at| {
        let mut stream = TcpStream::connect(at).expect("the server is listening");
        stream.write_all(&hello_bytes(&identity("a", 1))).expect("the peer is reading");
        stream
    });
    let mut inbound = inbound.expect("the handshake succeeds");
    let mut bytes = Vec::new();
    frame(7).encode(&mut bytes);
    let (first, rest) = bytes.split_at(bytes.len() / 2);
    stream.write_all(first).expect("the peer is reading");
    assert_eq!(receive(&mut inbound).expect("it is open"), None);
    stream.write_all(rest).expect("the peer is reading");
    assert_eq!(next(&mut inbound).expect("a frame"), frame(7));
}

/// It returns nothing, a whole frame, or the end of the stream.
#[test]
fn a_nonblocking_receive_does_not_wait() {
    let (link, mut inbound) = linked();
    assert!(inbound.receive_with(receive_nonblocking).expect("it is open").is_none());
    assert_matches!(send(&link, &frame(7)), Sent::All);
    assert_eq!(poll_for_frame(&mut inbound).expect("a frame"), frame(7));
    drop(link);
    assert_matches!(poll_for_frame(&mut inbound), Err(ReceiveError::Closed));
}

/// Bytes take a moment to cross even the loopback interface.
fn poll_for_frame(inbound: &mut Inbound) -> Result<MessageBatch, ReceiveError> {
    let since = Instant::now();
    loop {
        if let Some(found) = inbound.receive_with(receive_nonblocking).transpose() {
            return found;
        }
        assert!(since.elapsed() < Duration::from_secs(60), "nothing arrives");
        thread::yield_now();
    }
}

/// S57: garbage and an orderly close give different errors.
#[test]
fn garbage_after_the_hello_ends_the_connection() {
    let bytes = [hello_bytes(&identity("a", 1)), b"GET / HTTP/1.1\r\n\r\n".to_vec()].concat();
    let (_open, inbound) = connect(|at| {
        let mut stream = TcpStream::connect(at).expect("the server is listening");
        stream.write_all(&bytes).expect("the peer is reading");
        stream
    });
    let received = next(&mut inbound.expect("the handshake succeeds"));
    assert_matches!(received, Err(ReceiveError::Frame(_)));

    let (link, mut inbound) = linked();
    drop(link);
    assert_matches!(next(&mut inbound), Err(ReceiveError::Closed));
}

/// S53: the restart of a peer is noticed without sending, and a new dial repairs the link.
#[test]
fn a_link_recovers_after_the_peer_restarts() {
    let (link, inbound) = linked();
    assert!(link.check_open());
    drop(inbound);
    until("the closed connection is noticed", || !link.check_open());
    assert!(link.lock_if_up().is_none(), "the link is down");

    let (dialled, inbound) =
        connect(|at| dial(at, None, CONNECT_TIMEOUT, &identity("a", 1), ServerId(2), &NoHistory));
    link.install(dialled.expect("the handshake succeeds").stream, None);
    assert!(link.check_open());
    assert_matches!(send(&link, &frame(2)), Sent::All);
    assert_eq!(next(&mut inbound.expect("the handshake succeeds")).expect("a frame"), frame(2));
}

/// A frame that is recognisable and large enough to fill a socket soon.
fn large_frame(term: u64) -> MessageBatch {
    MessageBatch { raft: vec![frame(term).raft.remove(0); 100_000], gateway: vec![] }
}

/// Sends until the socket takes no more; returns the term of the last frame.
fn fill(link: &PeerLink) -> u64 {
    let since = Instant::now();
    for term in 1.. {
        match send(link, &large_frame(term)) {
            Sent::All => assert!(since.elapsed() < TIMEOUT, "the socket takes everything"),
            Sent::Rest => return term,
            Sent::Broken(error) => panic!("broken: {error}"),
        }
    }
    unreachable!("it returns or panics")
}

/// S51: a peer that does not read never blocks a non-blocking send. When it reads again, nothing is
/// lost or reordered.
#[test]
fn the_remainder_of_a_partial_send_follows_in_order() {
    let (link, mut inbound) = linked();
    let last = fill(&link);
    let mut wire = link.lock_if_up().expect("the link is up");
    assert!(wire.has_remainder());
    thread::scope(|scope| {
        let reader = scope.spawn(move || {
            let mut received = Vec::new();
            while received.len() < (last as usize + 1) * 100_000 {
                received.extend(next(&mut inbound).expect("frames").raft);
            }
            received
        });
        let since = Instant::now();
        while !matches!(wire.finish_blocking(), Sent::All) {
            assert!(since.elapsed() < TIMEOUT, "the peer reads");
        }
        assert!(!wire.has_remainder());
        assert_matches!(wire.send_batch_blocking(&large_frame(last + 1)), Sent::All | Sent::Rest);
        while wire.has_remainder() {
            assert_matches!(wire.finish_blocking(), Sent::All | Sent::Rest);
        }
        let sent = (1..=last + 1).flat_map(|term| large_frame(term).raft);
        assert!(reader.join().expect("no panic").into_iter().eq(sent), "all, in order");
    });
}

/// Half a frame must not begin a new connection.
#[test]
fn a_remainder_is_not_carried_to_a_new_connection() {
    let (link, stuck) = linked();
    fill(&link);
    drop(stuck);
    let since = Instant::now();
    loop {
        let Some(mut wire) = link.lock_if_up() else { break };
        if let Sent::Broken(_) = wire.finish_blocking() {
            assert!(!wire.has_remainder());
        }
        assert!(since.elapsed() < TIMEOUT, "the peer has closed");
    }
    let (dialled, inbound) =
        connect(|at| dial(at, None, CONNECT_TIMEOUT, &identity("a", 1), ServerId(2), &NoHistory));
    link.install(dialled.expect("the handshake succeeds").stream, None);
    assert_matches!(send(&link, &frame(3)), Sent::All);
    assert_eq!(next(&mut inbound.expect("the handshake succeeds")).expect("a frame"), frame(3));
}

/// S52: dialling a stopped peer fails quickly, and is retried less and less often.
#[test]
fn a_closed_port_fails_at_once_and_the_backoff_grows() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound").to_string();
    // A child process of another test may hold a copy of the socket until it executes its program.
    let _unsupported_on_macos = SockRef::from(&listener).shutdown(Shutdown::Both);
    drop(listener);
    let since = Instant::now();
    let dialled = dial(&address, None, CONNECT_TIMEOUT, &identity("a", 1), ServerId(2), &NoHistory);
    assert_matches!(dialled, Err(DialError::Connect { .. }));
    assert!(since.elapsed() < TIMEOUT / 4, "{:?}", since.elapsed());
    assert!(dialled.expect_err("refused").to_string().contains(&address));

    let mut backoff = Backoff::new(7);
    for round in 0..2 {
        for failure in 0..20 {
            let most = (DIAL_BACKOFF_MS_MIN << failure).min(DIAL_BACKOFF_MS_MAX);
            let pause = backoff.next_delay().as_millis() as u64;
            assert!((most / 2..=most).contains(&pause), "round {round}: {pause} of {most} ms");
        }
        backoff.reset();
    }
    let pauses = |seed| {
        let mut backoff = Backoff::new(seed);
        (0..9).map(|_| backoff.next_delay()).collect::<Vec<_>>()
    };
    assert_ne!(pauses(1), pauses(2), "servers do not dial in step");
}

/// Some attempts last two seconds, more than any round trip on Earth. Only a few do, so that a
/// recovered peer is found quickly.
#[test]
fn some_dials_wait_long_enough_for_a_distant_peer() {
    let attempts: Vec<Duration> = (1..=100).map(connect_timeout).collect();
    let long = attempts.iter().filter(|it| **it >= Duration::from_secs(2)).count();
    assert!((5..=20).contains(&long), "{attempts:?}");
    assert!(attempts[..5].iter().all(|it| *it == CONNECT_TIMEOUT));
}

/// The name may not resolve when a link breaks, and a peer may have moved.
#[test]
fn a_dial_tries_the_last_address_and_then_the_name() {
    let ours = identity("a", 1);
    let (mut open, there) = listener();
    // Nobody joins this thread: if it is not dialled, it does not end.
    thread::spawn(move || {
        accept_peer(accept(&mut open).0, &identity("a", 2), &[ServerId(1)], &NoHistory)
    });
    let last_address = Some(there.parse().expect("an address"));
    let dialled = dial(
        "unresolvable-without-a-port",
        last_address,
        CONNECT_TIMEOUT,
        &ours,
        ServerId(2),
        &NoHistory,
    );
    dialled.expect("the last address works");

    let (closed, before) = listener();
    drop(closed);
    let last_address = Some(before.parse().expect("an address"));
    let (dialled, _) =
        connect(|at| dial(at, last_address, CONNECT_TIMEOUT, &ours, ServerId(2), &NoHistory));
    dialled.expect("the name resolves");
}

// ---- The listener. ----

/// Shutdown ends the accept loop at once, without waiting for a connection.
#[test]
fn a_listener_is_closed_from_another_thread() {
    let (mut listener, address) = listener();
    let closer = listener.closer();
    let (first, is_first) = mpsc::channel();
    let loop_thread = thread::spawn(move || {
        loop {
            match listener.accept() {
                Accepted::Connection(..) => drop(first.send(())),
                Accepted::Trouble(error) => panic!("{error}"),
                Accepted::Closed => return matches!(listener.accept(), Accepted::Closed),
            }
        }
    });
    let _connection = TcpStream::connect(address).expect("the server is listening");
    is_first.recv_timeout(TIMEOUT).expect("it accepts");
    closer.close();
    until("the loop ends", || loop_thread.is_finished());
    assert!(loop_thread.join().expect("no panic"), "it stays closed");
}

/// Set in the child process of the next test.
const SHORTAGE_CHILD: &str = "TRANSPORT_TEST_SHORTAGE";

/// S65: without free descriptors a connection is closed and `accept` blocks instead of spinning.
/// Once there are some, the next connection is accepted. Runs in a child process, to lower its
/// limit.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "only Linux keeps a connection after EMFILE")]
fn without_descriptors_connections_are_refused_and_nothing_spins() {
    if std::env::var_os(SHORTAGE_CHILD).is_some() {
        return in_shortage();
    }
    let this = std::env::current_exe().expect("a test knows where it is");
    let name =
        "transport::tests::links::without_descriptors_connections_are_refused_and_nothing_spins";
    let output = std::process::Command::new(this)
        .args(["--exact", name, "--nocapture"])
        .env(SHORTAGE_CHILD, "1")
        .output()
        .expect("a test can be started again");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !stderr.contains("panicked"), "{stderr}");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains(" 1 passed"), "the child found no test named {name}: {report}");
}

fn client() -> socket2::Socket {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None)
        .expect("there are descriptors");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    socket
}

fn in_shortage() {
    let (mut listener, address) = listener();
    let address: SocketAddr = address.parse().expect("it is numeric");
    let closer = listener.closer();
    let mut refused = client();
    let accepted = client();
    let limit = Rlimit { current: Some(64), maximum: Some(64) };
    setrlimit(Resource::Nofile, limit).expect("a limit may be lowered");
    let null = || std::fs::File::open("/dev/null");
    let mut all: Vec<_> = std::iter::from_fn(|| null().ok()).collect();

    thread::scope(|scope| {
        // Accepting begins before anybody connects: it must wait, not fail.
        let acceptor = scope.spawn(move || {
            let outcome = listener.accept();
            (outcome, listener)
        });
        refused.connect(&address.into()).expect("the system accepts first");
        let end = refused.read(&mut [0]).map_err(|error| error.kind());
        assert_matches!(end, Ok(0) | Err(io::ErrorKind::ConnectionReset));
        let (outcome, mut listener) = acceptor.join().expect("no panic");
        assert_matches!(outcome, Accepted::Trouble(_));

        // One descriptor comes back while it waits with its reserve: the connection is kept.
        let acceptor = scope.spawn(move || {
            let outcome = listener.accept();
            (outcome, listener)
        });
        all.pop();
        accepted.connect(&address.into()).expect("the system accepts first");
        let (outcome, mut listener) = acceptor.join().expect("no panic");
        assert_matches!(outcome, Accepted::Connection(..));

        // Closing also wakes an accept that is waiting during a shortage.
        let acceptor = scope.spawn(move || listener.accept());
        closer.close();
        assert_matches!(acceptor.join().expect("no panic"), Accepted::Closed);
    });
}
