//! The packets of the handshake.

use std::assert_matches;
use std::cell::Cell;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use raft_server::internals::transport::channel::Channel;
use raft_server::internals::transport::handshake::{
    self, ClusterVersions, HandshakeError, Identity, Introduction, PeerHistory, Run, Standing,
    Verdict,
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
        ClusterVersions { supported: 2, required: 2 }
    }

    fn standing(&self, _: ServerId) -> Option<Standing> {
        Some(standing())
    }

    fn introduction(&self, _: ServerId) -> Option<Introduction> {
        Some(introduction())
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

fn dial(history: &History, reply: &[u8]) -> (Outcome, Vec<u8>) {
    exchange(reply, |stream, deadline| {
        handshake::initiate(Channel::plain(stream), &identity(DIALLER), ACCEPTOR, history, deadline)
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
    let dialler = History::default();
    let acceptor = History::default();
    let [hello, welcome] = ["hello-8", "welcome-8"].map(|label| pinned(FILE, label));
    let (dialled, sent_hello) = dial(&dialler, &welcome);
    let (accepted, sent_welcome) = accept(&acceptor, &sent_hello);
    differences.compare("hello-8", &sent_hello, &hello);
    differences.compare("welcome-8", &sent_welcome, &welcome);
    differences.assert_none();

    assert_eq!(dialled.expect("a valid welcome"), identity(ACCEPTOR));
    assert_eq!(accepted.expect("a valid hello"), identity(DIALLER));
    for history in [dialler, acceptor] {
        assert_eq!(history.met_us.get(), Some(LAST_MET));
        let (_, _, theirs) = history.observed.take().expect("a completed handshake");
        assert_eq!(theirs, Some(standing()));
    }
}

#[test]
fn refusals_keep_their_bytes() {
    let report = (ACCEPTOR, Verdict::Conflict, Some(standing()));
    for (label, observed) in [("refusal-8", None), ("refusal-with-report-8", Some(report))] {
        let dialler = History::default();
        let (outcome, _) = dial(&dialler, &pinned(FILE, label));
        assert_matches!(outcome, Err(HandshakeError::RefusedByPeer(text)) if text == "no");
        assert_eq!(dialler.observed.take(), observed);
    }
    let acceptor = History { refuses: true, ..History::default() };
    let (_, refusal) = accept(&acceptor, &pinned(FILE, "hello-8"));
    assert_eq!(refusal, pinned(FILE, "refusal-with-report-8"));
}

/// Release 0.1.0 speaks version 6. It logs the text of a refusal in any version.
#[test]
fn both_sides_learn_how_to_upgrade_from_an_older_protocol() {
    let advice = "upgrade every server to 0.2.0 first, or stop all servers";
    let (accepted, refusal) = accept(&History::default(), &pinned(FILE, "hello-6"));
    let (dialled, _) = dial(&History::default(), &pinned(FILE, "refusal-6"));
    let errors = [accepted, dialled].map(|it| it.expect_err("it is refused").to_string());
    for text in errors.into_iter().chain([String::from_utf8_lossy(&refusal).into_owned()]) {
        assert!(text.contains("version is 6, ours is 8") && text.contains(advice), "{text}");
    }
}
