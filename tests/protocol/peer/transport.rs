//! The peer protocol on real loopback sockets.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use raft_server::limits::{
    CLUSTER_ID_BYTES_MAX, CLUSTER_NAME_BYTES_MAX, DIAL_PAUSE_MS_MAX, DIAL_PAUSE_MS_MIN,
    LINK_SILENCE_MS_MAX,
};
use raft_server::raft::message::{Message, PreVoteReply};
use raft_server::raft::types::{ServerId, Term};
use raft_server::transport::dial::{Backoff, CONNECT_MAX, DialError, connect_max, dial};
use raft_server::transport::frame::Frame;
use raft_server::transport::hello::{self, HelloError, Identity, Memory, Refusal, Run};
use raft_server::transport::link::{PeerLink, Sent};
use raft_server::transport::listener::{Accepted, Inbound, Listener, ReceiveError, accept_hello};
use rustix::process::{Resource, Rlimit, setrlimit};
use socket2::SockRef;

/// Longer than anything here takes on a loaded machine; a test that waits this long has failed.
const PATIENCE: Duration = Duration::from_secs(20);

fn identity(cluster: &str, server: u32) -> Identity {
    let (server, run_id) = (ServerId(server), u64::from(server) + 100);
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

/// A frame that can be told from others by its term.
fn frame(term: u64) -> Frame {
    let reply = PreVoteReply { term: Term(term), granted: true, leader_heard: false };
    Frame { raft: vec![Message::PreVoteReply(reply)], gateway: vec![] }
}

fn listener() -> (Listener, String) {
    let listener = Listener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_address().expect("it is bound").to_string();
    (listener, address)
}

fn accept(listener: &mut Listener) -> (TcpStream, SocketAddr) {
    match listener.accept() {
        Accepted::Connection(stream, address) => (stream, address),
        other => panic!("no connection but {other:?}"),
    }
}

/// Remembers nobody.
struct NoMemory;

impl Memory for NoMemory {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        None
    }

    fn recognise(&self, _: &Identity, _: Option<Run>) -> Result<(), String> {
        Ok(())
    }
}

/// `ours`, whose only peer is server 1, accepts one connection, while `dialler` does its part.
fn meet_as<T>(
    ours: &Identity,
    memory: &(impl Memory + Sync),
    dialler: impl FnOnce(&str) -> T,
) -> (T, Result<Inbound, HelloError>) {
    let (mut listener, address) = listener();
    thread::scope(|scope| {
        let acceptor = scope.spawn(move || {
            let (stream, _) = accept(&mut listener);
            accept_hello(stream, ours, &[ServerId(1)], memory)
        });
        (dialler(&address), acceptor.join().expect("the acceptor does not panic"))
    })
}

/// Server 2 of cluster `a` accepts one connection.
fn meet<T>(dialler: impl FnOnce(&str) -> T) -> (T, Result<Inbound, HelloError>) {
    meet_as(&identity("a", 2), &NoMemory, dialler)
}

/// Server 1 of cluster `a` has an open link to server 2.
fn linked() -> (PeerLink, Inbound) {
    let (dialled, inbound) =
        meet(|at| dial(at, None, CONNECT_MAX, &identity("a", 1), ServerId(2), &NoMemory));
    let link = PeerLink::default();
    link.install(dialled.expect("good hello"));
    (link, inbound.expect("good hello"))
}

fn send(link: &PeerLink, frame: &Frame) -> Sent {
    link.lock_if_up().expect("the link is up").send(frame)
}

/// Waits for a condition, with a bound.
fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let since = Instant::now();
    while !condition() {
        assert!(since.elapsed() < PATIENCE, "in vain: {what}");
        thread::yield_now();
    }
}

/// S51: a host that vanishes without a word is noticed, whether something is being sent or not.
#[test]
fn a_silent_end_of_the_other_host_is_noticed() {
    let (dialled, _inbound) =
        meet(|at| dial(at, None, CONNECT_MAX, &identity("a", 1), ServerId(2), &NoMemory));
    let dialled = dialled.expect("good hello");
    let socket = SockRef::from(&dialled.stream);
    assert!(socket.keepalive().expect("it can be asked"), "while nothing is sent");
    let patience = socket.tcp_user_timeout().expect("it can be asked");
    assert_eq!(patience, Some(Duration::from_millis(LINK_SILENCE_MS_MAX)), "while something is");
}

// ---- The handshake. ----

/// The two errors when `dialler` wants to reach `wanted`, and `ours` refuses: the dialler's in
/// words, and the acceptor's.
fn refusal(dialler: &Identity, wanted: u32, ours: &Identity) -> (String, HelloError) {
    let (dialled, inbound) = meet_as(ours, &NoMemory, |at| {
        dial(at, None, CONNECT_MAX, dialler, ServerId(wanted), &NoMemory)
    });
    let Err(DialError::Hello { source, .. }) = dialled else { panic!("not refused") };
    assert!(matches!(source, HelloError::RefusedByPeer(_)), "{source}");
    (source.to_string(), inbound.expect_err("refused"))
}

/// Both sides must name the reason with both values: a person looks at one of them first.
#[track_caller]
fn assert_names(heard: &str, error: &HelloError, values: &[&str]) {
    for value in values {
        assert!(heard.contains(value), "{value} is missing at the dialler: {heard}");
        assert!(error.to_string().contains(value), "{value} is missing here: {error}");
    }
}

/// S92: two clusters must not merge. Both are named, also when their ids have full length.
#[test]
fn another_cluster_is_refused() {
    let (theirs, ours) = ("b".repeat(CLUSTER_ID_BYTES_MAX), "a".repeat(CLUSTER_ID_BYTES_MAX));
    let (heard, error) = refusal(&identity(&theirs, 1), 2, &identity(&ours, 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Cluster { .. })));
    assert_names(&heard, &error, &[&format!("{theirs:?}"), &format!("{ours:?}")]);
}

/// One cluster id, and two pasts: servers that were not restored from the same data must not count
/// in one majority. Even the longest names fit into the refusal.
#[test]
fn a_server_that_began_with_another_backup_is_refused() {
    let made = "a".repeat(CLUSTER_ID_BYTES_MAX);
    let number = i64::MAX;
    let restored = format!("{made}+{number}.{number}.{:016x}", u64::MAX);
    let later = format!("{made}+7.1.{:016x}", 1);
    for (theirs, ours) in [(&made, &restored), (&restored, &made), (&later, &restored)] {
        let (heard, error) = refusal(&identity(theirs, 1), 2, &identity(ours, 2));
        assert!(matches!(error, HelloError::Refused(Refusal::Origin { .. })), "{error}");
        assert_names(&heard, &error, &["same data", theirs.as_str(), ours.as_str()]);
    }
}

/// An address in cluster.toml that belongs to another server.
#[test]
fn another_server_is_refused() {
    let (heard, error) = refusal(&identity("a", 1), 3, &identity("a", 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Server { .. })));
    assert_names(&heard, &error, &["n3 was expected", "this is n2"]);
}

/// S91: only members are listened to.
#[test]
fn an_unknown_server_is_refused() {
    let (heard, error) = refusal(&identity("a", 9), 2, &identity("a", 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Unknown { .. })));
    assert_names(&heard, &error, &["n9", "n1"]);
}

/// A server whose peer's address is its own.
#[test]
fn a_server_does_not_talk_to_itself() {
    let (heard, error) = refusal(&identity("a", 2), 1, &identity("a", 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Itself(ServerId(2)))));
    assert_names(&heard, &error, &["n2", "itself"]);
}

/// S20: a copied data directory, or one id given twice.
#[test]
fn two_processes_under_one_id_are_refused() {
    let twin = Identity { run_id: 0xabc, ..identity("a", 2) };
    let (heard, error) = refusal(&twin, 2, &identity("a", 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Twice { .. })));
    let (theirs, ours) = (format!("{:016x}", 0xabc), format!("{:016x}", 102));
    assert_names(&heard, &error, &["n2", &theirs, &ours]);
}

/// Has met this start of the other, and expects the other to have met the same of ours.
struct Remembers(Run);

impl Memory for Remembers {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        Some(self.0)
    }

    fn recognise(&self, _: &Identity, met_us: Option<Run>) -> Result<(), String> {
        let fits = met_us == Some(self.0);
        if fits { Ok(()) } else { Err("was at 5,\nis at \"1\"\u{202e}".to_owned()) }
    }
}

/// S20, S45: each side learns which of its starts the other has met, and asks its memory. The
/// reason arrives at the other side without characters that could forge a line.
#[test]
fn a_past_that_does_not_fit_is_refused_by_either_side() {
    let memory = Remembers(Run { incarnation: 5, run_id: 7 });
    let (ours, theirs) = (identity("a", 2), identity("a", 1));
    let (dialled, inbound) =
        meet_as(&ours, &memory, |at| dial(at, None, CONNECT_MAX, &theirs, ServerId(2), &NoMemory));
    assert!(matches!(inbound, Err(HelloError::Refused(Refusal::History(_)))));
    let Err(DialError::Hello { source: HelloError::RefusedByPeer(heard), .. }) = dialled else {
        panic!("not refused")
    };
    assert_eq!(heard, "was at 5,\\nis at \"1\"\\u{202e}");

    let (dialled, _) = meet(|at| dial(at, None, CONNECT_MAX, &theirs, ServerId(2), &memory));
    let Err(DialError::Hello { source, .. }) = dialled else { panic!("not refused") };
    assert!(matches!(source, HelloError::Refused(Refusal::History(_))));

    let (dialled, inbound) =
        meet_as(&ours, &memory, |at| dial(at, None, CONNECT_MAX, &theirs, ServerId(2), &memory));
    assert!(dialled.is_ok() && inbound.is_ok(), "each has told the other");
}

/// A server that joined later began without data, whatever the others began with.
#[test]
fn a_server_that_joins_is_welcome_to_restored_ones() {
    let restored =
        |server| Identity { membership: vec![ServerId(3)], ..identity("a+7.1.0", server) };
    let joins = Identity { membership: Vec::new(), has_joined: true, ..identity("a", 1) };
    let (dialled, inbound) = meet_as(&restored(2), &NoMemory, |at| {
        dial(at, None, CONNECT_MAX, &joins, ServerId(2), &NoMemory)
    });
    assert!(dialled.is_ok() && inbound.is_ok());
    let (dialled, _) =
        meet_as(&Identity { server: ServerId(2), run_id: 9, ..joins }, &NoMemory, |at| {
            dial(at, None, CONNECT_MAX, &restored(1), ServerId(2), &NoMemory)
        });
    assert!(dialled.is_ok());
    let (_, inbound) = meet_as(&restored(2), &NoMemory, |at| {
        dial(at, None, CONNECT_MAX, &identity("a", 1), ServerId(2), &NoMemory)
    });
    assert!(matches!(inbound, Err(HelloError::Refused(Refusal::Origin { .. }))), "a founder");
}

/// A server that the cluster began with votes. Made anew with --join, it would not know that: of
/// three servers, the other two would wait for its vote, and it would never stand for election.
#[test]
fn a_founder_cannot_join_later() {
    let joins = Identity { membership: Vec::new(), has_joined: true, ..identity("a", 1) };
    let (heard, error) = refusal(&joins, 2, &identity("a", 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Founder(ServerId(1)))));
    assert_names(&heard, &error, &["began with n1", "--join"]);
}

/// Two servers that were made from different lists would count different majorities.
#[test]
fn a_server_of_another_membership_is_refused() {
    let larger = Identity { membership: (1..=5).map(ServerId).collect(), ..identity("a", 1) };
    let (heard, error) = refusal(&larger, 2, &identity("a", 2));
    assert!(matches!(error, HelloError::Refused(Refusal::Membership { .. })));
    assert_names(&heard, &error, &["n1, n2, n3, n4, n5", "n2 for one of n1, n2, n3"]);
    // As large as a cluster can be, and with the longest name.
    let name = "a".repeat(CLUSTER_NAME_BYTES_MAX);
    let largest =
        |id| Identity { membership: (1..=255).map(ServerId).collect(), ..identity(&name, id) };
    let (dialled, _) = meet_as(&largest(2), &NoMemory, |at| {
        dial(
            at,
            None,
            CONNECT_MAX,
            &Identity { incarnation: u64::MAX, run_id: u64::MAX, ..largest(1) },
            ServerId(2),
            &NoMemory,
        )
    });
    dialled.expect("it fits into a greeting");
}

/// The bytes that `dialler` greets server 2 with.
fn greeting(dialler: &Identity) -> Vec<u8> {
    greeting_in(hello::PEER_PROTOCOL_VERSION, dialler)
}

/// The same in this version.
fn greeting_in(version: u32, dialler: &Identity) -> Vec<u8> {
    let (mut listener, address) = listener();
    let dialler = dialler.clone();
    thread::scope(|scope| {
        let thread = scope.spawn(move || {
            let stream = TcpStream::connect(address).expect("it listens");
            let deadline = Instant::now() + PATIENCE;
            hello::greet(&stream, version, &dialler, ServerId(2), &NoMemory, deadline)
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

/// The same greeting, but it claims to be of this version.
fn with_version(mut greeting: Vec<u8>, version: u32) -> Vec<u8> {
    let end = greeting.len() - 4;
    greeting[8..12].copy_from_slice(&version.to_le_bytes());
    let crc = crc32fast::hash(&greeting[..end]).to_le_bytes();
    greeting[end..].copy_from_slice(&crc);
    greeting
}

/// Sends bytes to a server, and returns what it answered before it closed.
fn say(at: &str, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(at).expect("it listens");
    stream.write_all(bytes).expect("it reads");
    let mut answer = Vec::new();
    // A reset is an end as well: the server did not read all that we sent.
    let _closed_or_reset = stream.read_to_end(&mut answer);
    answer
}

/// An upgrade that went too far must be recognisable in the log of either side.
#[test]
fn another_version_is_refused() {
    let bytes = with_version(greeting(&identity("a", 1)), 77);
    let (answer, inbound) = meet(|at| say(at, &bytes));
    let error = inbound.expect_err("refused");
    assert!(matches!(error, HelloError::Refused(Refusal::Version { theirs: 77, ours: 6 })));
    let heard = String::from_utf8_lossy(&answer).into_owned();
    assert_names(&heard, &error, &["77", "ours is 6"]);
}

/// A cluster is upgraded one server at a time: an older server that dials us is answered in its own
/// version, and one that refuses ours is greeted again in its own. The older version does not say
/// which servers its cluster has.
#[test]
fn a_server_one_version_older_is_spoken_with() {
    let bytes = greeting_in(5, &identity("a", 1));
    let (answer, inbound) = meet(|at| {
        let mut stream = TcpStream::connect(at).expect("it listens");
        stream.write_all(&bytes).expect("it reads");
        let mut header = [0; 12];
        stream.read_exact(&mut header).expect("an answer");
        header
    });
    let older = Identity { membership: Vec::new(), ..identity("a", 1) };
    assert_eq!(inbound.expect("good hello").peer, older);
    assert_eq!(answer[8..12], 5_u32.to_le_bytes());

    let (mut listener, address) = listener();
    let (dialled, mut inbound) = thread::scope(|scope| {
        let dialler = scope.spawn(|| {
            let ours = identity("a", 1);
            dial(&address, None, CONNECT_MAX, &ours, ServerId(2), &NoMemory)
        });
        // The older version refuses every other one, and says which is its own.
        let (mut stream, _) = accept(&mut listener);
        let mut header = [0; 12];
        stream.read_exact(&mut header).expect("a greeting");
        assert_eq!(header[8..12], 6_u32.to_le_bytes());
        let mut refusal = [&b"RAFTPEER"[..], &5_u32.to_le_bytes(), &[3, 0, 0], &[0; 4]].concat();
        refusal = with_version(refusal, 5);
        stream.write_all(&refusal).expect("it reads");
        let (stream, _) = accept(&mut listener);
        let ours = identity("a", 2);
        let inbound = accept_hello(stream, &ours, &[ServerId(1)], &NoMemory);
        (dialler.join().expect("no panic").expect("it is reached"), inbound.expect("good hello"))
    });
    assert_eq!((dialled.version, dialled.peer.membership.len()), (5, 0));
    assert_eq!(inbound.peer, older);
    let link = PeerLink::default();
    link.install(dialled);
    assert!(matches!(send(&link, &frame(7)), Sent::All));
    assert_eq!(next(&mut inbound).expect("a frame"), frame(7));
}

/// S57: a greeting with any damaged byte is refused, and causes no panic.
#[test]
fn every_damaged_greeting_is_refused() {
    let good = greeting(&identity("a", 1));
    let (mut listener, address) = listener();
    thread::scope(|scope| {
        scope.spawn(|| {
            for position in 0..good.len() {
                let mut bad = good.clone();
                bad[position] ^= 0x11;
                let mut stream = TcpStream::connect(&address).expect("it listens");
                stream.write_all(&bad).expect("it is taken");
            }
        });
        for position in 0..good.len() {
            let (stream, _) = accept(&mut listener);
            let ours = identity("a", 2);
            let answer = accept_hello(stream, &ours, &[ServerId(1)], &NoMemory);
            assert!(answer.is_err(), "byte {position}");
        }
    });
}

/// S94: a browser's connection to the peer port is closed at its first line, without a reply.
#[test]
fn http_is_no_peer() {
    let request = b"POST / HTTP\r\nHost: x\r\n\r\nSET a b\r\n";
    let (answer, inbound) = meet(|at| say(at, request));
    assert!(answer.is_empty(), "{answer:?}");
    let error = inbound.expect_err("refused");
    assert!(matches!(error, HelloError::NotAPeer(_)));
    assert!(error.to_string().contains("POST / HTTP\\r\\n"), "escaped: {error}");
}

/// S57: slow bytes do not hold a handshake open: the deadline is for the whole handshake.
#[test]
fn slow_bytes_do_not_pass_the_deadline() {
    let mut bytes = greeting(&identity("a", 1));
    bytes.pop(); // the last one never comes
    let (mut listener, address) = listener();
    let (over, is_over) = mpsc::channel::<()>();
    thread::scope(|scope| {
        let slow = scope.spawn(move || {
            let mut stream = TcpStream::connect(address).expect("it listens");
            bytes.into_iter().any(|byte| {
                let _it_may_have_given_up = stream.write_all(&[byte]);
                // Too slow for the whole deadline, but fast enough for a deadline per byte.
                is_over.recv_timeout(Duration::from_millis(40)).is_ok()
            })
        });
        let (stream, _) = accept(&mut listener);
        let deadline = Instant::now() + Duration::from_millis(200);
        let answer = hello::answer(&stream, &identity("a", 2), &[ServerId(1)], &NoMemory, deadline);
        assert!(matches!(answer, Err(HelloError::TimedOut)), "{answer:?}");
        let _it_has_sent_all = over.send(());
        assert!(slow.join().expect("no panic"), "it was over before all bytes were there");
    });
}

// ---- Links. ----

/// What is sent after a good hello arrives, also in the same packet as the hello.
#[test]
fn a_frame_crosses_a_link() {
    let (link, mut inbound) = linked();
    assert!(matches!(send(&link, &frame(7)), Sent::All));
    assert_eq!(next(&mut inbound).expect("a frame"), frame(7));

    let mut bytes = greeting(&identity("a", 1));
    frame(8).encode(&mut bytes);
    let (stream, inbound) = meet(|at| {
        let mut stream = TcpStream::connect(at).expect("it listens");
        stream.write_all(&bytes).expect("it reads");
        stream
    });
    assert_eq!(next(&mut inbound.expect("good hello")).expect("a frame"), frame(8));
    drop(stream);
}

/// The next complete frames, as one.
fn next(inbound: &mut Inbound) -> Result<Frame, ReceiveError> {
    loop {
        if let Some(frame) = inbound.receive().transpose() {
            return frame;
        }
    }
}

/// A reader that waits for a long frame on a slow link is told that it is coming.
#[test]
fn a_frame_that_is_arriving_is_noticed() {
    let (mut stream, inbound) = meet(|at| {
        let mut stream = TcpStream::connect(at).expect("it listens");
        stream.write_all(&greeting(&identity("a", 1))).expect("it reads");
        stream
    });
    let mut inbound = inbound.expect("good hello");
    let mut bytes = Vec::new();
    frame(7).encode(&mut bytes);
    let (first, rest) = bytes.split_at(bytes.len() / 2);
    stream.write_all(first).expect("it reads");
    assert_eq!(inbound.receive().expect("it is open"), None);
    stream.write_all(rest).expect("it reads");
    assert_eq!(next(&mut inbound).expect("a frame"), frame(7));
}

/// A look before sleeping finds nothing, or a whole frame, or the end.
#[test]
fn looking_for_a_frame_does_not_wait_for_it() {
    let (link, mut inbound) = linked();
    assert!(inbound.receive_nonblocking().expect("it is open").is_none());
    assert!(matches!(send(&link, &frame(7)), Sent::All));
    assert_eq!(look_until_found(&mut inbound).expect("a frame"), frame(7));
    drop(link);
    assert!(matches!(look_until_found(&mut inbound), Err(ReceiveError::Closed)));
}

/// A socket may take a moment to hand over what was sent.
fn look_until_found(inbound: &mut Inbound) -> Result<Frame, ReceiveError> {
    let since = Instant::now();
    loop {
        if let Some(found) = inbound.receive_nonblocking().transpose() {
            return found;
        }
        assert!(since.elapsed() < Duration::from_secs(60), "nothing arrives");
        thread::yield_now();
    }
}

/// S57: garbage ends a connection with a reason; a connection that the peer closes just ends.
#[test]
fn garbage_after_the_hello_ends_the_connection() {
    let bytes = [greeting(&identity("a", 1)), b"GET / HTTP/1.1\r\n\r\n".to_vec()].concat();
    let (_, inbound) = meet(|at| {
        let mut stream = TcpStream::connect(at).expect("it listens");
        stream.write_all(&bytes).expect("it reads");
    });
    let received = next(&mut inbound.expect("good hello"));
    assert!(matches!(received, Err(ReceiveError::Frame(_))), "{received:?}");

    let (link, mut inbound) = linked();
    drop(link);
    assert!(matches!(next(&mut inbound), Err(ReceiveError::Closed)));
}

/// S53: a peer that restarts is noticed without sending, and the link works again after a new dial.
#[test]
fn a_link_is_mended_after_the_peer_restarts() {
    let (link, inbound) = linked();
    assert!(link.check_open());
    drop(inbound);
    until("the closed connection is noticed", || !link.check_open());
    assert!(link.lock_if_up().is_none(), "the link is down");

    let (dialled, inbound) =
        meet(|at| dial(at, None, CONNECT_MAX, &identity("a", 1), ServerId(2), &NoMemory));
    link.install(dialled.expect("good hello"));
    assert!(link.check_open());
    assert!(matches!(send(&link, &frame(2)), Sent::All));
    assert_eq!(next(&mut inbound.expect("good hello")).expect("a frame"), frame(2));
}

/// A frame that is recognisable and large enough to fill a socket soon.
fn large_frame(term: u64) -> Frame {
    Frame { raft: vec![frame(term).raft.remove(0); 100_000], gateway: vec![] }
}

/// Sends until the socket takes no more; returns the term of the last frame.
fn fill(link: &PeerLink) -> u64 {
    let since = Instant::now();
    for term in 1.. {
        match send(link, &large_frame(term)) {
            Sent::All => assert!(since.elapsed() < PATIENCE, "the socket takes everything"),
            Sent::Rest => return term,
            Sent::Broken(error) => panic!("broken: {error}"),
        }
    }
    unreachable!("it returns or panics")
}

/// S51: a peer that does not read holds up no passing thread; and when it reads again, nothing is
/// lost or mixed up.
#[test]
fn what_a_full_socket_did_not_take_follows_in_order() {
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
            assert!(since.elapsed() < PATIENCE, "the peer reads");
        }
        assert!(!wire.has_remainder());
        assert!(matches!(wire.send_blocking(&large_frame(last + 1)), Sent::All | Sent::Rest));
        while wire.has_remainder() {
            assert!(matches!(wire.finish_blocking(), Sent::All | Sent::Rest));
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
        assert!(since.elapsed() < PATIENCE, "the peer has closed");
    }
    let (dialled, inbound) =
        meet(|at| dial(at, None, CONNECT_MAX, &identity("a", 1), ServerId(2), &NoMemory));
    link.install(dialled.expect("good hello"));
    assert!(matches!(send(&link, &frame(3)), Sent::All));
    assert_eq!(next(&mut inbound.expect("good hello")).expect("a frame"), frame(3));
}

/// S52: a peer that is away costs no time, and is dialled less and less often.
#[test]
fn a_closed_port_fails_at_once_and_the_backoff_grows() {
    let (listener, address) = listener();
    drop(listener);
    let since = Instant::now();
    let dialled = dial(&address, None, CONNECT_MAX, &identity("a", 1), ServerId(2), &NoMemory);
    assert!(matches!(dialled, Err(DialError::Connect { .. })), "{dialled:?}");
    assert!(since.elapsed() < PATIENCE / 4, "{:?}", since.elapsed());
    assert!(dialled.expect_err("refused").to_string().contains(&address));

    let mut backoff = Backoff::new(7);
    for round in 0..2 {
        for failure in 0..20 {
            assert_eq!(backoff.failures(), failure);
            let most = (DIAL_PAUSE_MS_MIN << failure).min(DIAL_PAUSE_MS_MAX);
            let pause = backoff.next_pause().as_millis() as u64;
            assert!((most / 2..=most).contains(&pause), "round {round}: {pause} of {most} ms");
        }
        backoff.reset();
    }
    let pauses = |seed| {
        let mut backoff = Backoff::new(seed);
        (0..9).map(|_| backoff.next_pause()).collect::<Vec<_>>()
    };
    assert_ne!(pauses(1), pauses(2), "servers do not dial in step");
}

/// Some attempts last two seconds, more than a round trip to any place on Earth; but only a few, as
/// a peer that is back must not wait for many.
#[test]
fn a_peer_may_be_far_away() {
    let attempts: Vec<Duration> = (1..=100).map(connect_max).collect();
    let long = attempts.iter().filter(|it| **it >= Duration::from_secs(2)).count();
    assert!((5..=20).contains(&long), "{attempts:?}");
    assert!(attempts[..5].iter().all(|it| *it == CONNECT_MAX));
}

/// A name server may be away when a link breaks, and a peer may have moved.
#[test]
fn a_peer_is_looked_for_where_it_was_and_where_its_name_leads() {
    let ours = identity("a", 1);
    let (mut open, there) = listener();
    // Nobody joins this thread: if it is not dialled, it does not end.
    thread::spawn(move || {
        accept_hello(accept(&mut open).0, &identity("a", 2), &[ServerId(1)], &NoMemory)
    });
    let answered_at = Some(there.parse().expect("an address"));
    let dialled =
        dial("nowhere.invalid:7101", answered_at, CONNECT_MAX, &ours, ServerId(2), &NoMemory);
    dialled.expect("it is where it was");

    let (closed, before) = listener();
    drop(closed);
    let answered_at = Some(before.parse().expect("an address"));
    let (dialled, _) = meet(|at| dial(at, answered_at, CONNECT_MAX, &ours, ServerId(2), &NoMemory));
    dialled.expect("it is where its name leads");
}

// ---- The listener. ----

/// A stopping server ends its accept loop at once, whether or not somebody connects.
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
    let _connection = TcpStream::connect(address).expect("it listens");
    is_first.recv_timeout(PATIENCE).expect("it accepts");
    closer.close();
    until("the loop ends", || loop_thread.is_finished());
    assert!(loop_thread.join().expect("no panic"), "closed for ever");
}

/// How the child process of the next test knows what it is.
const SHORTAGE_CHILD: &str = "TRANSPORT_TEST_SHORTAGE";

/// S65: without descriptors a connection is refused, and waiting for one costs nothing; with
/// descriptors again, the next one is accepted. The test needs a process of its own, which has a
/// limit of its own.
#[test]
fn without_descriptors_connections_are_refused_and_nothing_spins() {
    if std::env::var_os(SHORTAGE_CHILD).is_some() {
        return in_shortage();
    }
    let this = std::env::current_exe().expect("a test knows where it is");
    let name = "peer::transport::without_descriptors_connections_are_refused_and_nothing_spins";
    let output = std::process::Command::new(this)
        .args(["--exact", name, "--nocapture"])
        .env(SHORTAGE_CHILD, "1")
        .output()
        .expect("a test can be started again");
    let words = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && !words.contains("panicked"), "{words}");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains(" 1 passed"), "the child found no test named {name}: {report}");
}

fn client() -> socket2::Socket {
    let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None)
        .expect("there are descriptors");
    socket.set_read_timeout(Some(PATIENCE)).expect("a socket");
    socket
}

fn in_shortage() {
    let (mut listener, address) = listener();
    let address: SocketAddr = address.parse().expect("it is numeric");
    let closer = listener.closer();
    let (mut refused, accepted) = (client(), client());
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
        assert!(matches!(end, Ok(0) | Err(io::ErrorKind::ConnectionReset)), "{end:?}");
        let (outcome, mut listener) = acceptor.join().expect("no panic");
        assert!(matches!(outcome, Accepted::Trouble(_)), "{outcome:?}");

        // One descriptor comes back while it waits with its reserve: the connection is kept.
        let acceptor = scope.spawn(move || {
            let outcome = listener.accept();
            (outcome, listener)
        });
        all.pop();
        accepted.connect(&address.into()).expect("the system accepts first");
        let (outcome, mut listener) = acceptor.join().expect("no panic");
        assert!(matches!(outcome, Accepted::Connection(..)), "{outcome:?}");

        // Closing wakes also the accept that waits in a shortage, and it has not spun until then.
        let acceptor = scope.spawn(move || listener.accept());
        closer.close();
        assert!(matches!(acceptor.join().expect("no panic"), Accepted::Closed));
    });
}
