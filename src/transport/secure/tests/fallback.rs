//! When a dialler uses plain text.

use super::*;
use crate::transport::handshake::ClusterFault;

fn optional(tls: PeerTls) -> PeerTls {
    PeerTls { is_required: false, ..tls }
}

/// Dials an acceptor that handles each connection with `accept`. Returns whether the link is
/// encrypted, and the number of connections made.
fn dial_against(
    tls: Option<&PeerTls>,
    accept: impl Fn(Arc<TcpStream>) + Send,
) -> (Result<bool, DialError>, usize) {
    let (listener, address) = listen();
    thread::scope(|scope| {
        let acceptor = scope.spawn(move || {
            let has_input = |socket: &Arc<TcpStream>| socket.peek(&mut [0]).is_ok_and(|it| it > 0);
            let connections = std::iter::repeat_with(|| next_connection(&listener));
            connections.take_while(has_input).map(accept).count()
        });
        let dialled = dial_first(address, tls).map(|(_, session)| session.is_some());
        drop(TcpStream::connect(address)); // ends the acceptor
        (dialled, acceptor.join().expect("the acceptor does not panic"))
    })
}

#[test]
fn two_servers_use_tls_if_both_can_and_plain_text_if_both_may() {
    let pki = Pki::new();
    let modes = |id| [None, Some(optional(pki.server(CLUSTER, id))), Some(pki.server(CLUSTER, id))];
    let expected = [
        [Ok(false), Ok(false), Err("plain text was sent to a peer port that requires TLS")],
        [Ok(false), Ok(true), Ok(true)],
        [Err("the peer does not answer in TLS"), Ok(true), Ok(true)],
    ];
    for (dialler, row) in modes(2).iter().zip(expected) {
        let acceptors = modes(1);
        let outcomes = acceptors.iter().map(|tls| {
            dial_against(dialler.as_ref(), |socket| drop(accept_as_first(socket, tls.as_ref())))
        });
        for ((dialled, _), expected) in outcomes.zip(row) {
            match expected {
                Ok(is_encrypted) => assert_eq!(dialled.expect("a link"), is_encrypted),
                Err(reason) => assert_fails(&dialled, reason),
            }
        }
    }
}

#[test]
fn a_bad_certificate_on_either_side_does_not_lead_to_plain_text() {
    let pki = Pki::new();
    let foreign = Pki::new();
    let ours = optional(pki.server(CLUSTER, 1));
    // This dialler trusts our CA, and we do not trust its own.
    let both = [&pki, &foreign].map(|it| it.authority.own().certificate.clone()).concat();
    fs::write(foreign.path("ca"), both).expect("a writable directory");
    for (dialler, acceptor) in [
        (pki.server(CLUSTER, 2), optional(foreign.server(CLUSTER, 1))),
        (pki.server(CLUSTER, 2), optional(pki.server(CLUSTER, 3))),
        (foreign.server(CLUSTER, 2), ours),
    ] {
        let accept = |socket| drop(accept_as_first(socket, Some(&acceptor)));
        let (dialled, connections) = dial_against(Some(&optional(dialler)), accept);
        assert_eq!((dialled.is_ok(), connections), (false, 1));
    }
}

#[test]
fn the_refusal_of_a_fault_has_its_reason() {
    let (listener, address) = listen();
    let acceptor = thread::spawn(move || {
        let opening = Opening::receive(next_connection(&listener), None).expect("a request");
        opening.answer_fault_request(&identity(CLUSTER, 1), &PEERS, |_, _| Err("off".to_owned()))
    });
    let ours = &identity(CLUSTER, 2);
    let dialler =
        Dialler { ours, peer: ServerId(1), timeout: TIMEOUT, security: &PeerSecurity::default() };
    let request = || dialler.request_fault(&address.to_string(), &ClusterFault::Heal);
    assert_fails(&request(), "refused by the peer: off");
    acceptor.join().expect("the acceptor does not panic").expect("it has replied");
}
