//! Which inquiries share a connection.

use super::*;
use crate::transport::dial::Inquirer;
use crate::transport::handshake::inquiry::{Party, Request, Topic};

#[test]
fn reports_share_a_connection_and_a_closed_one_is_replaced() {
    let pki = Pki::new();
    let (listener, address) = listen();
    let first = pki.server(CLUSTER, 1);
    let second = pki.server(CLUSTER, 2);
    let acceptor = thread::spawn(move || {
        for connection in 0..2 {
            let opening = Opening::receive(next_connection(&listener), Some(&first));
            let ours = Party::new(CLUSTER, 1);
            let respond = |_| Ok(vec![connection]);
            opening.expect("a request").answer_inquiries(&ours, respond).expect("it has replied");
        }
    });
    let mut inquirer = Inquirer::default();
    let connections = [Topic::Report, Topic::Report, Topic::Relay, Topic::Report].map(|topic| {
        let request = Request { sender: Party::new(CLUSTER, 2), receiver: 1, topic, body: vec![] };
        let answer = inquirer.inquire(
            &address.to_string(),
            None,
            &request,
            &PeerSecurity { tls: Some(second.clone()), ..PeerSecurity::default() },
            TIMEOUT,
        );
        answer.expect("an answer").1[0]
    });
    assert_eq!(connections, [0, 0, 0, 1]);
    drop(inquirer);
    acceptor.join().expect("the acceptor does not panic");
}
