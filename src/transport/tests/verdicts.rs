//! Which refusals count as a conflict, on which a new server may suspend itself.

use std::cell::Cell;
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use crate::raft::types::ServerId;
use crate::transport::channel::Channel;
use crate::transport::handshake::{
    self, ClusterVersions, Identity, PeerHistory, Run, Standing, Verdict,
};

/// One end of a handshake, in a cluster whose initial members are 1, 2 and 3.
struct Side {
    identity: Identity,
    cluster_version: u32,
    /// A server older than protocol version 7 has none.
    standing: Option<Standing>,
    verdict: Cell<Option<Verdict>>,
}

impl Side {
    fn new(id: u32) -> Side {
        let identity = Identity {
            cluster_id: "verdicts".to_owned(),
            server: ServerId(id),
            incarnation: 1,
            run_id: id.into(),
            directory: Some(id.into()),
            membership: (1..=3).map(ServerId).collect(),
            has_joined: false,
        };
        let standing = r#"{"log":"Used","removed_at":null,"voters":[1,2,3],"began_empty":true}"#;
        let standing = Some(serde_json::from_str(standing).expect("valid JSON"));
        Side { identity, cluster_version: 2, standing, verdict: Cell::default() }
    }

    fn joined(id: u32) -> Side {
        let mut side = Side::new(id);
        side.identity.membership = Vec::new();
        side.identity.has_joined = true;
        side
    }
}

impl PeerHistory for Side {
    fn last_met(&self, _: ServerId) -> Option<Run> {
        None
    }

    fn recognise(&self, _: &Identity, _: Option<Run>) -> Result<(), String> {
        Ok(())
    }

    fn cluster_versions(&self) -> ClusterVersions {
        ClusterVersions { supported: self.cluster_version, required: self.cluster_version }
    }

    fn standing(&self, _: ServerId) -> Option<Standing> {
        self.standing.clone()
    }

    fn observe(&self, _: ServerId, verdict: Verdict, _: Option<Standing>) {
        self.verdict.set(Some(verdict));
    }
}

/// Runs a handshake that fails with these words. Returns the verdicts of dialler and acceptor.
fn refuse(dialler: Side, acceptor: Side, words: &str) -> [Option<Verdict>; 2] {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let stream = TcpStream::connect(listener.local_addr().expect("an address")).expect("connect");
    let from = dialler.identity.server;
    let to = acceptor.identity.server;
    let deadline = Instant::now() + Duration::from_secs(20);
    let accepting = thread::spawn(move || {
        let (stream, _) = listener.accept().expect("accept");
        drop(super::accept_peer(stream, &acceptor.identity, &[from], &acceptor));
        acceptor.verdict.get()
    });
    let ours = &dialler.identity;
    let error = handshake::initiate(Channel::plain(&stream), ours, to, &dialler, deadline);
    let error = error.expect_err("a refusal").to_string();
    assert!(error.contains(words), "{error}");
    [dialler.verdict.get(), accepting.join().expect("no panic")]
}

#[test]
fn a_peer_that_is_too_old_is_no_conflict() {
    let newer = |id| Side { cluster_version: 3, ..Side::new(id) };
    assert_eq!(refuse(Side::new(1), newer(2), "n1 is too old"), [None, None]);
    assert_eq!(refuse(newer(1), Side::new(2), "n2 is too old"), [None, Some(Verdict::Welcomed)]);
}

#[test]
fn an_initial_member_that_claims_to_have_joined_is_a_conflict_only_if_it_reports_its_log() {
    let old = || Side { standing: None, ..Side::joined(3) };
    let words = "n3 is an initial member";
    assert_eq!(refuse(Side::new(1), old(), words)[0], None);
    assert_eq!(refuse(old(), Side::new(1), words)[1], None);
    assert_eq!(refuse(Side::new(1), Side::joined(3), words), [Some(Verdict::Conflict); 2]);
}
