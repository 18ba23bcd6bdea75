//! Who is refused on the peer port, and what that leaves in the logs.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Instant;

use raft_server::internals::transport::channel::Channel;
use raft_server::internals::transport::handshake::{self, ClusterVersions, PeerHistory, Run};
use raft_server::raft::types::ServerId;

use super::{peer_links, wait_for_links, wait_for_log};
use crate::support::{Access, Authority, Cluster, Identity, REPLY_TIMEOUT, Stream, Subject};

/// The history of a server that has met nobody.
pub(super) struct NoHistory;

impl PeerHistory for NoHistory {
    fn cluster_versions(&self) -> ClusterVersions {
        ClusterVersions { supported: 10, required: 9 }
    }
    fn last_met(&self, _peer: ServerId) -> Option<Run> {
        None
    }

    fn recognise(&self, _theirs: &handshake::Identity, _us: Option<Run>) -> Result<(), String> {
        Ok(())
    }
}

pub(super) fn identity(cluster: &Cluster, id: usize) -> handshake::Identity {
    handshake::Identity {
        cluster_id: cluster.id.clone(),
        server: ServerId(id as u32),
        incarnation: 1000,
        run_id: 1,
        directory: Some(1),
        membership: (1..=cluster.len() as u32).map(ServerId).collect(),
        has_joined: false,
    }
}

/// The bytes with which server `from` begins a plain connection to server `to`.
fn hello(cluster: &Cluster, from: usize, to: usize) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let socket = TcpStream::connect(listener.local_addr().expect("it is bound")).expect("connect");
    let (mut capture, _) = listener.accept().expect("a connection");
    capture.shutdown(std::net::Shutdown::Write).expect("half-close");
    let ours = identity(cluster, from);
    let to = ServerId(to as u32);
    let deadline = Instant::now() + REPLY_TIMEOUT;
    handshake::initiate(Channel::plain(&socket), &ours, to, &NoHistory, deadline)
        .expect_err("nobody answers");
    drop(socket);
    let mut bytes = Vec::new();
    capture.read_to_end(&mut bytes).expect("the hello");
    bytes
}

/// Connects to the peer port of server `to` with a certificate, and claims to be server `from`.
pub(super) fn connect(
    cluster: &Cluster,
    to: usize,
    certificate: Option<Identity>,
    from: usize,
) -> Stream {
    let access = Access { ca_file: Some(cluster.ca_file()), identity: certificate, login: None };
    let socket = TcpStream::connect(cluster.peer_address(to)).expect("connect");
    socket.set_read_timeout(Some(REPLY_TIMEOUT)).expect("it is open");
    let config = access.tls_config().expect("there is a CA file");
    let mut stream = Stream::encrypted(socket, config).expect("the server's certificate is valid");
    stream.write_all(&hello(cluster, from, to)).expect("send the hello");
    stream
}

/// Like [`connect`], and returns the refusal.
pub(super) fn greet(
    cluster: &Cluster,
    to: usize,
    certificate: Option<Identity>,
    from: usize,
) -> String {
    let mut reply = Vec::new();
    match connect(cluster, to, certificate, from).read_to_end(&mut reply) {
        Ok(_) => String::from_utf8_lossy(&reply).into_owned(),
        Err(error) => error.to_string(),
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_wrong_certificate_is_refused_with_the_reason_and_changes_nothing() {
    let cluster = Cluster::prepare(3);
    cluster.enable_tls("clients = \"off\"\nhandshake_ms = 60000");
    (1..=3).for_each(|id| cluster.init(id));
    (1..=2).for_each(|id| cluster.serve(id));
    wait_for_links(&cluster, 1, "2=tls 3=down");

    let ca = cluster.authority();
    let foreign = Authority::new();
    for (certificate, logged, sent) in [
        (None, "no certificate", "CertificateRequired"),
        (Some(ca.issue(&Subject::client("app"))), "is not a server's", "CertificateUnknown"),
        (Some(ca.issue(&Subject::server("other", 2))), "cluster other", "CertificateUnknown"),
        (Some(ca.issue(&cluster.subject(2).expired())), "expired at", "CertificateExpired"),
        (Some(foreign.issue(&cluster.subject(2))), "unknown issuer", "UnknownCA"),
        (Some(ca.issue(&cluster.subject(3))), "n3 cannot speak for n2", "n3 cannot speak for n2"),
    ] {
        let refusal = greet(&cluster, 1, certificate, 2);
        assert!(refusal.contains(sent), "{sent:?} is not in {refusal:?}");
        wait_for_log(&cluster, 1, &["peer port failed from=127.0.0.1", logged]);
    }

    // A real server, which trusts our CA but has a certificate from another.
    // It gets a CA file of its own, because the others would notice a change of theirs.
    let both = format!("{}{}", ca.certificate, foreign.certificate);
    std::fs::write(cluster.path().join("both.pem"), both).expect("a writable directory");
    let settings = "clients = \"off\"\nhandshake_ms = 60000\nca_file = \"both.pem\"";
    cluster.replace_section("tls", Some(settings));
    cluster.install(3, &foreign.issue(&cluster.subject(3)));
    cluster.serve(3);
    wait_for_log(&cluster, 1, &["cannot reach peer=n3", "is from an unknown issuer"]);
    wait_for_log(&cluster, 3, &["cannot reach peer=n1", "refused our certificate", "issuer"]);
    assert_eq!(peer_links(&cluster, 1).as_deref(), Some("2=tls 3=down"));

    // More silent and slow connections than there is space for do not keep it out.
    let open = |number: usize| {
        let mut socket = TcpStream::connect(cluster.peer_address(1)).expect("connect");
        socket.write_all(&b"\x16\x03\x01\x01"[..number % 5]).expect("send");
        socket
    };
    let _stalled: Vec<TcpStream> = (0..100).map(open).collect();
    wait_for_log(&cluster, 1, &["too many connections to the peer port"]);
    cluster.install(3, &ca.issue(&cluster.subject(3)));
    cluster.reload(3);
    wait_for_links(&cluster, 1, "2=tls 3=tls");

    let log = cluster.log_text(1);
    assert!(!log.contains("disconnected") && !log.contains("incarnation=1000"), "{log}");
    assert_eq!(cluster.client(1).retry("SET k v"), "+OK");
}

#[test]
fn a_plain_server_and_one_that_requires_tls_both_say_what_is_wrong() {
    let cluster = Cluster::prepare(2);
    (1..=2).for_each(|id| cluster.init(id));
    cluster.replace_section("tls", None);
    cluster.serve(1);
    wait_for_log(&cluster, 1, &["waiting for peer=n2"]);
    cluster.enable_tls("");
    cluster.serve(2);
    let plain_text = "plain text was sent to a peer port that requires TLS";
    wait_for_log(&cluster, 1, &["cannot reach peer=n2", plain_text]);
    wait_for_log(&cluster, 2, &["peer port failed", plain_text]);
    wait_for_log(&cluster, 2, &["cannot reach peer=n1", "does not answer in TLS"]);
    wait_for_log(&cluster, 1, &["peer port failed", "TLS was sent to a peer port that does not"]);
}
