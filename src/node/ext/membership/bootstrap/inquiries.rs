//! The inquiries of empty servers: their encoding, and how a running server answers them.

use serde::{Deserialize, Serialize};

use super::lost_data::BackupReport;
use crate::config::naming::place;
use crate::config::{Member, check_address};
use crate::kv::roster::{Addresses, Record, State};
use crate::node::context::Node;
use crate::raft::types::ServerId;
use crate::server::bootstrap::{AdmissionReply, Answer, Former, FoundingRecord, Inquiry, Profile};
use crate::storage::directory::{Identity, read_identity};
use crate::transport::frame::to_bytes;
use crate::transport::handshake::inquiry::{Request, Topic};

/// What an empty server receives. The field order is the wire format.
/// A [`BackupReport`] may follow.
#[derive(Serialize, Deserialize)]
pub struct InquiryReply {
    pub answer: Answer,
    /// Only with an admission: all servers that the leader knows. The new server must reach them
    /// before it has a log, whatever its file says.
    pub records: Vec<Record>,
}

/// The answer of a running server, or the reason for refusing.
pub fn answer(node: &Node, request: &Request) -> Result<Vec<u8>, String> {
    let reply = answer_empty_server(node, &decode(request)?, decode_former(request));
    let mut bytes = to_bytes(&reply);
    if !reply.records.is_empty()
        && let Ok(Identity { restored: Some(origin), .. }) = read_identity(&node.config.data)
    {
        bytes.extend(to_bytes(&BackupReport::RestoredFrom(origin)));
    }
    Ok(bytes)
}

/// The inquiry of an empty server. It may speak only for the place that TLS has authenticated.
pub fn decode(request: &Request) -> Result<Inquiry, String> {
    let inquiry = postcard::from_bytes::<Inquiry>(&request.body).ok();
    let inquiry = inquiry.filter(|_| request.topic == Topic::Bootstrap);
    let inquiry = inquiry.ok_or("it does not understand the inquiry, or is not running yet")?;
    if inquiry.place != request.sender.place {
        return Err(format!(
            "place {} cannot ask for place {}",
            request.sender.place, inquiry.place
        ));
    }
    // The addresses would be replicated, and every server would dial them.
    if let Some(addresses) = inquiry.admission.as_ref().and_then(|it| it.addresses.as_ref()) {
        addresses.iter().try_for_each(|address| check_address(address).map(drop))?;
    }
    Ok(inquiry)
}

/// What a damaged server has appended to its inquiry.
fn decode_former(request: &Request) -> Option<Former> {
    postcard::from_bytes::<(Inquiry, Former)>(&request.body).ok().map(|(_, former)| former)
}

fn answer_empty_server(node: &Node, inquiry: &Inquiry, former: Option<Former>) -> InquiryReply {
    let known = known_servers(node);
    let profile = Profile {
        cluster: node.config.cluster.clone(),
        founding: node.peers.founding.founders().map(|tokens| FoundingRecord { tokens }),
        peer_addresses: known.iter().map(|it| (it.place(), it.addresses.peer.clone())).collect(),
    };
    let (answer, roster) = node.server.update(|server| {
        let answer = match &former {
            Some(former) => server.answer_damaged(inquiry, former, &profile),
            None => server.answer_inquiry(inquiry, &profile),
        };
        (answer, server.roster().clone())
    });
    let is_admitted = matches!(&answer, Answer::Initialized(it)
        if matches!(it.admission, Some(AdmissionReply::Admitted { .. })));
    let unrecorded = known.into_iter().filter(|it| roster.get(place(it.server)).is_none());
    let records = roster.iter().cloned().chain(unrecorded).filter(|_| is_admitted).collect();
    InquiryReply { answer, records }
}

/// This server and its peers, with the addresses in force, in the order of their ids.
fn known_servers(node: &Node) -> Vec<Record> {
    let mut members = node.peers.members();
    members.push(node.config.member().clone());
    members.sort_by_key(|member| member.id);
    let record = |member: Member| {
        let http = node.peers.http_address(ServerId(member.id));
        let addresses = Addresses { client: member.client, peer: member.peer, http };
        Record { server: member.id, addresses, is_pinned: false, state: State::Member }
    };
    members.into_iter().map(record).collect()
}

#[cfg(test)]
mod tests {
    use crate::node::ext::client_list;
    use serde::de::DeserializeOwned;

    use super::*;
    use crate::server::bootstrap::Mode;
    use crate::transport::handshake::inquiry::Party;

    /// `tests/storage/golden` cannot see these types.
    #[test]
    fn inquiries_keep_their_bytes() {
        fn check<T: Serialize + DeserializeOwned>(name: &str) {
            let lines = include_str!(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/tests/data/golden/messages.txt"
            ))
            .lines();
            let pins: Vec<_> =
                lines.filter(|it| it.split([':', ' ']).next() == Some(name)).collect();
            assert!(!pins.is_empty(), "no line for {name}");
            for pin in pins {
                let words: Vec<&str> = pin.splitn(3, ' ').collect();
                let bytes = to_bytes(&serde_json::from_str::<T>(words[2]).expect(pin));
                let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                assert_eq!(hex, words[1], "{pin}");
            }
        }
        check::<Topic>("Topic");
        check::<Request>("inquiry-request");
        check::<client_list::remote::ClientsRequest>("ClientsRequest");
        check::<client_list::remote::ClientsPage>("inquiry-clients-page");
        check::<crate::protocol::ClientKind>("ClientKind");
        check::<Mode>("Mode");
        check::<Inquiry>("Inquiry");
        check::<Former>("inquiry-former");
        check::<Answer>("Answer");
        check::<BackupReport>("BackupReport");
        check::<AdmissionReply>("AdmissionReply");
        check::<InquiryReply>("inquiry-reply");
    }

    #[test]
    fn an_inquiry_speaks_only_for_the_place_of_its_sender() {
        let request = |place| {
            let body = to_bytes(&Inquiry { cluster: "blue".to_owned(), place, admission: None });
            Request { sender: Party::new("blue", 2), receiver: 1, topic: Topic::Bootstrap, body }
        };
        assert!(decode(&request(2)).is_ok());
        assert_eq!(decode(&request(3)), Err("place 2 cannot ask for place 3".to_owned()));
        assert!(decode(&Request { body: vec![0xff; 3], ..request(2) }).is_err());
    }
}
