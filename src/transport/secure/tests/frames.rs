//! An encrypted link behaves like a plain one.

use std::assert_matches;

use super::*;
use crate::raft::types::Index;
use crate::server::gateway::message::{MessageBatch, PeerMessage};
use crate::transport::link::{PeerLink, Sent};
use crate::transport::listener::ReceiveError;

fn link() -> (PeerLink, Inbound) {
    let pki = Pki::new();
    let (listener, address) = listen();
    let link = PeerLink::default();
    let first = pki.server(CLUSTER, 1);
    let acceptor = thread::spawn(move || accept_as_first(next_connection(&listener), Some(&first)));
    let (dialled, session) = dial_first(address, Some(&pki.server(CLUSTER, 2))).expect("a link");
    crate::transport::tests::prepare_for_filling(&dialled.stream);
    link.install(dialled.stream, session);
    (link, acceptor.join().expect("the acceptor does not panic").0.expect("a link"))
}

fn receive(inbound: &mut Inbound) -> Result<Option<MessageBatch>, ReceiveError> {
    inbound.receive_within(None).expect("there is no timeout")
}

fn message(number: u64) -> PeerMessage {
    PeerMessage::StateHash { index: Index(number), hash: !number }
}

#[test]
fn a_full_socket_leaves_a_remainder_and_every_frame_arrives_once() {
    let (link, mut inbound) = link();
    let mut guard = link.lock_if_up().expect("it is up");
    let mut sent = 0;
    let mut send = || {
        let gateway = (sent..sent + 5000).map(message).collect();
        sent += 5000;
        guard.send_batch(&MessageBatch { raft: Vec::new(), gateway })
    };
    while matches!(send(), Sent::All) {}
    assert!(guard.has_remainder());
    let receiver = thread::spawn(move || {
        let mut received = Vec::new();
        while (received.len() as u64) < sent {
            received.extend(receive(&mut inbound).expect("it is open").unwrap_or_default().gateway);
        }
        (received, inbound)
    });
    while matches!(guard.finish_blocking(), Sent::Rest) {}
    let (received, _) = receiver.join().expect("the receiver does not panic");
    assert!(received.into_iter().eq((0..sent).map(message)));
}

#[test]
fn each_side_notices_that_the_other_has_closed_without_a_tls_alert() {
    let (link, mut inbound) = link();
    assert!(link.check_open(), "TLS leaves nothing unread that looks like a close");
    link.close();
    assert_matches!(receive(&mut inbound), Err(ReceiveError::Closed));

    let link = self::link().0;
    let start = Instant::now();
    while link.check_open() {
        assert!(start.elapsed() < TIMEOUT, "the close goes unnoticed");
        thread::yield_now();
    }
}
