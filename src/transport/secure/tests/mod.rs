//! Both sides of a secured connection, over loopback, against a history that records its use.

mod fallback;
mod frames;
mod identity;
mod inquiries;
mod mutations;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::{fs, thread};

use tempfile::TempDir;

use super::*;
use crate::transport::dial::{DialError, Dialled, Dialler};
use crate::transport::handshake::{Identity, LogState, PeerHistory, Run, Standing, Verdict};
use crate::transport::listener::{Inbound, Opening};
use crate::transport::tls::issue::{Authority, Issued, Validity, days};
use crate::transport::tls::{PeerName, Settings};

const CLUSTER: &str = "ours";
const PEERS: [ServerId; 2] = [ServerId(2), ServerId(3)];

/// Longer than anything takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A CA, and a directory for the certificates that it issues.
struct Pki {
    authority: Authority,
    directory: TempDir,
}

impl Pki {
    fn new() -> Pki {
        let authority = Authority::new(CLUSTER, days(1)).expect("a CA");
        let pki = Pki { authority, directory: TempDir::new().expect("a temporary directory") };
        fs::write(pki.path("ca"), &pki.authority.own().certificate).expect("a writable directory");
        pki
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn issue(&self, cluster: &str, server: u32, validity: Validity) -> Issued {
        let name = PeerName::new(cluster, server);
        let hosts = ["127.0.0.1".to_owned()];
        self.authority.issue_server(&name, &hosts, validity).expect("a certificate")
    }

    fn write(&self, issued: &Issued) -> (PathBuf, PathBuf) {
        fs::write(self.path("certificate"), &issued.certificate).expect("a writable directory");
        fs::write(self.path("key"), &issued.key).expect("a writable directory");
        (self.path("certificate"), self.path("key"))
    }

    /// The settings of a server that requires TLS.
    fn server(&self, cluster: &str, id: u32) -> PeerTls {
        let (certificate, key) = self.write(&self.issue(cluster, id, days(1)));
        let settings =
            Settings::new(PeerName::new(cluster, id), &self.path("ca"), &certificate, &key);
        let credentials = Arc::new(TlsCredentials::load(settings).expect("valid files"));
        PeerTls { credentials, is_required: true, timeout: TIMEOUT }
    }
}

/// Records the peers that the handshake has consulted it about.
#[derive(Default)]
struct History(RefCell<BTreeSet<ServerId>>);

impl History {
    fn touch(&self, peer: ServerId) {
        self.0.borrow_mut().insert(peer);
    }
}

impl PeerHistory for History {
    fn last_met(&self, _peer: ServerId) -> Option<Run> {
        None
    }

    fn recognise(&self, theirs: &Identity, _met_us: Option<Run>) -> Result<(), String> {
        self.touch(theirs.server);
        Ok(())
    }

    fn has_become_a_peer(&self, server: ServerId) -> bool {
        self.touch(server);
        false
    }

    fn note_cluster_version(&self, peer: ServerId, _supported: u32) {
        self.touch(peer);
    }

    fn standing(&self, _peer: ServerId) -> Option<Standing> {
        let voters = BTreeSet::new();
        Some(Standing { log: LogState::Used, removed_at: None, voters, began_empty: true })
    }

    fn observe(&self, peer: ServerId, _verdict: Verdict, _theirs: Option<Standing>) {
        self.touch(peer);
    }
}

fn identity(cluster: &str, server: u32) -> Identity {
    Identity {
        cluster_id: cluster.to_owned(),
        server: ServerId(server),
        incarnation: 1,
        run_id: fastrand::u64(..),
        directory: Some(7),
        membership: (1..=3).map(ServerId).collect(),
        has_joined: false,
    }
}

fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    (listener, address)
}

fn next_connection(listener: &TcpListener) -> Arc<TcpStream> {
    Arc::new(listener.accept().expect("a connection").0)
}

/// Runs `acceptor` and `dialler` on the two ends of a new connection.
fn connected<A: Send, D>(
    acceptor: impl FnOnce(Arc<TcpStream>) -> A + Send,
    dialler: impl FnOnce(TcpStream) -> D,
) -> (A, D) {
    let (listener, address) = listen();
    let socket = TcpStream::connect(address).expect("the listener is open");
    socket.set_nodelay(true).expect("it is open");
    thread::scope(|scope| {
        let accepted = scope.spawn(|| acceptor(next_connection(&listener)));
        let dialled = dialler(socket);
        (accepted.join().expect("the acceptor does not panic"), dialled)
    })
}

/// Accepts as server 1. Also returns the peers that its history was consulted about.
fn accept_as_first(
    socket: Arc<TcpStream>,
    tls: Option<&PeerTls>,
) -> (Result<Inbound, HandshakeError>, BTreeSet<ServerId>) {
    let history = History::default();
    let opening = Opening::receive(socket, tls);
    let accepted = opening.and_then(|it| it.answer_hello(&identity(CLUSTER, 1), &PEERS, &history));
    (accepted, history.0.into_inner())
}

/// Dials server 1 as server 2.
fn dial_first(
    address: SocketAddr,
    tls: Option<&PeerTls>,
) -> Result<(Dialled, Option<TlsSession>), DialError> {
    let dialler = Dialler {
        ours: &identity(CLUSTER, 2),
        peer: ServerId(1),
        timeout: TIMEOUT,
        security: &PeerSecurity { tls: tls.cloned(), ..PeerSecurity::default() },
    };
    dialler.dial(&address.to_string(), None, &History::default())
}

fn secure_with_first(socket: &TcpStream, tls: &PeerTls) -> TlsSession {
    let session = initiate(socket, tls, ServerId(1)).expect("a TLS handshake");
    session.expect("TLS is required")
}

#[track_caller]
fn assert_fails<T, E: fmt::Display>(result: &Result<T, E>, reason: &str) {
    let Err(error) = result else { panic!("it succeeded instead of failing with {reason:?}") };
    assert!(error.to_string().contains(reason), "{reason:?} is not in: {error}");
}
