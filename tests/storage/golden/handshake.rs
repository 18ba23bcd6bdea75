//! The packets of the handshake, in each supported protocol version.

use std::cell::Cell;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use raft_server::internals::transport::channel::Channel;
use raft_server::internals::transport::handshake::{
    self, ClusterVersions, HandshakeError, Identity, Introduction, OLDEST_PEER_PROTOCOL_VERSION,
    PEER_PROTOCOL_VERSION, PeerHistory, Run, Standing, Verdict,
};
use raft_server::internals::transport::listener::Opening;
use raft_server::raft::types::ServerId;

use super::{Differences, pinned};

const FILE: &str = "handshake.txt";
const DIALLER: ServerId = ServerId(1);
const ACCEPTOR: ServerId = ServerId(2);

fn identity(server: ServerId) -> Identity {
    let number = |base: u64| base + u64::from(server.0);
    Identity {
        cluster_id: "golden".to_owned(),
        server,
        incarnation: number(0x10),
        run_id: number(0x20),
        directory: Some(number(0x30)),
        membership: (1..=3).map(ServerId).collect(),
        has_joined: false,
    }
}

const LAST_MET: Run = Run { incarnation: 0x41, run_id: 0x42 };

fn standing() -> Standing {
    let json =
        r#"{"log":"Used","removed_at":{"term":5,"index":6},"voters":[7,8],"began_empty":true}"#;
    serde_json::from_str(json).expect("valid JSON")
}

fn introduction() -> Introduction {
    let json = r#"{"client":"c:1","peer":"p:2","http":"h:3","pinned_at":4,"roster_revision":5,
        "acceptor_directory":6}"#;
    serde_json::from_str(json).expect("valid JSON")
}

/// Reports fixed facts, and records those of the peer.
#[derive(Default)]
struct History {
    refuses: bool,
    met_us: Cell<Option<Run>>,
    observed: Cell<Option<(ServerId, Verdict, Option<Standing>)>>,
    requires_version_2: bool,
    /// The length by which the introduction is extended.
    host_bytes: usize,
}

impl PeerHistory for History {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        Some(LAST_MET)
    }

    fn recognise(&self, _: &Identity, met_us: Option<Run>) -> Result<(), String> {
        self.met_us.set(met_us);
        if self.refuses { Err("no".to_owned()) } else { Ok(()) }
    }

    fn cluster_versions(&self) -> ClusterVersions {
        ClusterVersions { supported: 2, required: if self.requires_version_2 { 2 } else { 1 } }
    }

    fn standing(&self, _: ServerId) -> Option<Standing> {
        Some(standing())
    }

    fn introduction(&self, _: ServerId) -> Option<Introduction> {
        let mut introduction = introduction();
        introduction.peer.insert_str(0, &"p".repeat(self.host_bytes));
        Some(introduction)
    }

    fn observe(&self, peer: ServerId, verdict: Verdict, theirs: Option<Standing>) {
        self.observed.set(Some((peer, verdict, theirs)));
    }
}

type Outcome = Result<Identity, HandshakeError>;

/// Runs one side against a peer that sends `packet`. Returns its outcome and what it has sent.
fn exchange(
    packet: &[u8],
    side: impl FnOnce(&TcpStream, Instant) -> Outcome,
) -> (Outcome, Vec<u8>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let stream = TcpStream::connect(listener.local_addr().expect("an address")).expect("connect");
    let (mut peer, _) = listener.accept().expect("accept");
    peer.write_all(packet).expect("send");
    peer.shutdown(std::net::Shutdown::Write).expect("half-close");
    let outcome = side(&stream, Instant::now() + Duration::from_secs(20));
    drop(stream);
    let mut sent = Vec::new();
    peer.read_to_end(&mut sent).expect("receive");
    (outcome, sent)
}

fn dial(version: u32, history: &History, reply: &[u8]) -> (Outcome, Vec<u8>) {
    exchange(reply, |stream, deadline| {
        handshake::initiate(
            Channel::plain(stream),
            version,
            &identity(DIALLER),
            ACCEPTOR,
            history,
            deadline,
        )
    })
}

fn accept(history: &History, hello: &[u8]) -> (Outcome, Vec<u8>) {
    exchange(hello, |stream, _| {
        let opening = Opening::receive(stream.try_clone()?.into(), None)?;
        opening.answer_hello(&identity(ACCEPTOR), &[DIALLER], history).map(|it| it.peer)
    })
}

#[test]
fn hellos_and_welcomes_keep_their_bytes() {
    let mut differences = Differences::default();
    for version in OLDEST_PEER_PROTOCOL_VERSION..=PEER_PROTOCOL_VERSION {
        let history = || History { requires_version_2: version >= 7, ..History::default() };
        let (dialler, acceptor) = (history(), history());
        let labels = [format!("hello-{version}"), format!("welcome-{version}")];
        let [hello, welcome] = labels.each_ref().map(|label| pinned(FILE, label));
        let (dialled, sent_hello) = dial(version, &dialler, &welcome);
        let (accepted, sent_welcome) = accept(&acceptor, &sent_hello);
        if !(differences.compare(&labels[0], &sent_hello, &hello)
            & differences.compare(&labels[1], &sent_welcome, &welcome))
        {
            continue;
        }
        assert_eq!(dialled.expect("a valid welcome"), identity(ACCEPTOR));
        assert_eq!(accepted.expect("a valid hello"), identity(DIALLER));
        for history in [dialler, acceptor] {
            assert_eq!(history.met_us.get(), Some(LAST_MET));
            let (_, _, theirs) = history.observed.take().expect("a completed handshake");
            assert_eq!(theirs, (version >= 7).then(standing));
        }
    }
    differences.assert_none();
}

#[test]
fn refusals_keep_their_bytes() {
    let mut differences = Differences::default();
    for (version, label) in [(6, "refusal-8"), (7, "refusal-with-report-8")] {
        let dialler = History::default();
        let (outcome, hello) = dial(version, &dialler, &pinned(FILE, label));
        let (_, refusal) = accept(&History { refuses: true, ..History::default() }, &hello);
        if differences.compare(label, &refusal, &pinned(FILE, label)) {
            assert!(matches!(outcome, Err(HandshakeError::RefusedByPeer(text)) if text == "no"));
            let report = (ACCEPTOR, Verdict::Conflict, Some(standing()));
            assert_eq!(dialler.observed.take(), (version >= 7).then_some(report));
        }
    }
    differences.assert_none();
}

/// That is how a dialler learns that it must retry in the older version.
#[test]
fn the_refusal_of_an_older_server_reveals_its_version() {
    for older in [6, 7] {
        let refusal = pinned(FILE, &format!("refusal-{older}"));
        let (outcome, _) = dial(PEER_PROTOCOL_VERSION, &History::default(), &refusal);
        assert!(matches!(outcome, Err(HandshakeError::Older(it)) if it == older), "{outcome:?}");
    }
}

#[test]
fn the_report_of_an_older_server_is_understood() {
    let dialler = History::default();
    let (outcome, _) = dial(7, &dialler, &pinned(FILE, "refusal-with-report-7"));
    assert!(matches!(outcome, Err(HandshakeError::RefusedByPeer(text)) if text == "no"));
    assert_eq!(dialler.observed.take(), Some((ACCEPTOR, Verdict::Conflict, Some(standing()))));
}

/// A server of version 7 closes the connection at a hello of more than 512 bytes.
#[test]
fn a_long_hello_that_gets_no_reply_is_repeated_in_the_older_version() {
    let largest = Identity {
        cluster_id: "c".repeat(raft_server::internals::config::limits::CLUSTER_NAME_BYTES_MAX),
        membership: (1..=255).map(ServerId).collect(),
        ..identity(DIALLER)
    };
    for (host_bytes, is_long) in [(1, false), (250, true)] {
        let history = History { host_bytes, ..History::default() };
        let (outcome, _) = exchange(&[], |stream, deadline| {
            handshake::initiate(Channel::plain(stream), 8, &largest, ACCEPTOR, &history, deadline)
        });
        assert_eq!(matches!(outcome, Err(HandshakeError::Older(7))), is_long, "{outcome:?}");
    }
}
