//! A connection speaks only for the server that its certificate names.

use super::*;
use crate::transport::handshake::{ClusterFault, fault};

/// Sends a hello to server 1 with any certificate, even one that a server would not load.
fn greet(
    socket: &TcpStream,
    config: &Arc<rustls::ClientConfig>,
    claimed: &Identity,
) -> Result<Identity, HandshakeError> {
    let host = ServerName::from(socket.peer_addr()?.ip());
    let deadline = Instant::now() + TIMEOUT;
    let connection = ClientConnection::new(Arc::clone(config), host).expect("a configuration");
    let session = complete(connection.into(), socket, deadline)?;
    let channel = Channel { socket, session: Some(&session) };
    handshake::initiate(channel, claimed, ServerId(1), &History::default(), deadline)
}

/// Certificates, each with the server that it certifies or the acceptor's reason for refusing it.
fn certificates(pki: &Pki) -> Vec<(Option<Issued>, Result<u32, &'static str>)> {
    let past = days(1).start; // certificates are backdated
    let expired = past - Duration::from_secs(60)..past;
    let client = pki.authority.issue_client("raft://ours/server/2", days(1));
    vec![
        (Some(pki.issue(CLUSTER, 1, days(1))), Ok(1)),
        (Some(pki.issue(CLUSTER, 2, days(1))), Ok(2)),
        (Some(pki.issue(CLUSTER, 3, days(1))), Ok(3)),
        (Some(pki.issue(CLUSTER, 4, days(1))), Ok(4)),
        (Some(pki.issue("theirs", 2, days(1))), Err("names cluster theirs")),
        (Some(pki.issue(CLUSTER, 2, expired)), Err("expired")),
        (Some(Pki::new().issue(CLUSTER, 2, days(1))), Err("unknown issuer")),
        (Some(client.expect("a certificate")), Err("is not a server's")),
        (None, Err("no certificate")),
    ]
}

#[test]
fn a_dialler_is_accepted_only_as_the_server_in_its_certificate() {
    let pki = Pki::new();
    let first = pki.server(CLUSTER, 1);
    let claims = [CLUSTER, "theirs"].map(|cluster| (1..=4).map(move |id| identity(cluster, id)));
    let claims: Vec<Identity> = claims.into_iter().flatten().collect();
    for (certificate, certified) in certificates(&pki) {
        let files = certificate.map(|issued| pki.write(&issued));
        let files = files.as_ref().map(|(certificate, key)| (&**certificate, &**key));
        let config = tls::client_config(&pki.path("ca"), files).expect("valid files");
        for claimed in &claims {
            println!("{certified:?} claims {claimed:?}");
            let ((accepted, touched), dialled) = connected(
                |socket| accept_as_first(socket, Some(&first)),
                |socket| greet(&socket, &config, claimed),
            );
            match certified {
                Ok(id) if id == claimed.server.0 => {
                    let is_peer = claimed.cluster_id == CLUSTER && PEERS.contains(&claimed.server);
                    assert_eq!((accepted.is_ok(), dialled.is_ok()), (is_peer, is_peer));
                    continue;
                }
                Ok(id) => {
                    let reason = format!("of n{id} cannot speak for {}", claimed.server);
                    assert_fails(&accepted, &reason);
                    assert_fails(&dialled, &reason);
                }
                Err(reason) => assert_fails(&accepted, reason),
            }
            assert!(dialled.is_err() && touched.is_empty(), "{touched:?}");
        }
    }
}

#[test]
fn an_acceptor_must_have_the_certificate_of_the_dialled_server() {
    let pki = Pki::new();
    let foreign = Pki::new();
    let second = pki.server(CLUSTER, 2);
    for (acceptor, reason) in [
        (pki.server(CLUSTER, 3), "names server 3, not server 1"),
        (pki.server("theirs", 1), "names cluster theirs"),
        (foreign.server(CLUSTER, 1), "unknown issuer"),
    ] {
        let ((accepted, touched), dialled) = connected(
            |socket| accept_as_first(socket, Some(&acceptor)),
            |socket| initiate(&socket, &second, ServerId(1)),
        );
        assert_fails(&dialled, reason);
        assert_fails(&accepted, "refused our certificate");
        assert!(touched.is_empty());
    }
}

/// Server 1 answers as server 3: with a welcome, and with a refusal that has a verdict.
#[test]
fn an_acceptor_cannot_answer_for_another_server() {
    let pki = Pki::new();
    let first = pki.server(CLUSTER, 1);
    let second = pki.server(CLUSTER, 2);
    for peers in [&PEERS[..], &[]] {
        let history = History::default();
        let deadline = Instant::now() + TIMEOUT;
        let (_, dialled) = connected(
            |socket| {
                let opening = Opening::receive(socket, Some(&first)).expect("a hello");
                opening.answer_hello(&identity(CLUSTER, 3), peers, &History::default())
            },
            |socket| {
                let session = secure_with_first(&socket, &second);
                let channel = Channel { socket: &socket, session: Some(&session) };
                let ours = identity(CLUSTER, 2);
                handshake::initiate(channel, &ours, ServerId(3), &history, deadline)
            },
        );
        assert_fails(&dialled, "the certificate of n1 cannot speak for n3");
        assert!(history.0.borrow().is_empty());
    }
}

#[test]
fn only_a_listed_peer_with_its_own_certificate_can_inject_a_fault() {
    let pki = Pki::new();
    let first = pki.server(CLUSTER, 1);
    for (certified, claimed, receiver, refusal) in [
        (2, identity(CLUSTER, 2), 1, None),
        (4, identity(CLUSTER, 2), 1, Some("cannot speak for n2")),
        (4, identity(CLUSTER, 4), 1, Some("n4 is not among our peers")),
        (2, identity("theirs", 2), 1, Some("their cluster id")),
        (2, identity(CLUSTER, 2), 3, Some("n3 was expected here")),
    ] {
        let tls = pki.server(CLUSTER, certified);
        let mut injected = None;
        let sent = ClusterFault::Partition { groups: vec![[1, 2].into(), [3].into()] };
        let (_, reply) = connected(
            |socket| {
                let opening = Opening::receive(socket, Some(&first)).expect("a request");
                opening.answer_fault_request(&identity(CLUSTER, 1), &PEERS, |_, fault| {
                    injected = Some(fault);
                    Ok("done\n".to_owned())
                })
            },
            |socket| {
                let session = secure_with_first(&socket, &tls);
                let channel = Channel { socket: &socket, session: Some(&session) };
                let deadline = Instant::now() + TIMEOUT;
                fault::request(channel, &claimed, ServerId(receiver), &sent, deadline)
            },
        );
        assert_eq!(injected, refusal.is_none().then_some(sent));
        match refusal {
            Some(reason) => assert_fails(&reply, reason),
            None => assert_eq!(reply.expect("a reply"), "done\\n"),
        }
    }
}
