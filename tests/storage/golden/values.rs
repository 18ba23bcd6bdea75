//! Commands, messages and journal records. Each line has a value in JSON, which goes by names, and
//! its bytes in postcard, which goes by positions. So reordering fields or variants fails.

use std::fmt::Debug;

use raft_server::gateway::Level;
use raft_server::gateway::message::GatewayMessage;
use raft_server::kv::cluster::{ClusterState, Control};
use raft_server::kv::command::{
    Action, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, Operation,
    Proposal, Query, RequestId, ScriptAction, SetReply, Write,
};
use raft_server::kv::encoding;
use raft_server::kv::roster::{RosterChange, State};
use raft_server::kv::users::{Commands, Rule, User, UserChange};
use raft_server::raft::message::Message;
use raft_server::raft::types::Payload;
use raft_server::storage::journal::record::Record;
use raft_server::transport::frame::{Frame, FrameReader};
use raft_server::transport::handshake::{LogState, Standing, Verdict};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Differences, Pin, pinned, pins};

fn parse<T: DeserializeOwned>(pin: &Pin) -> T {
    serde_json::from_str(&pin.json).unwrap_or_else(|error| panic!("{}: {error}", pin.json))
}

fn name(pin: &Pin) -> String {
    format!("{} {}", pin.label, pin.json)
}

/// Checks that the value is encoded as the pinned bytes, and decoded from them.
fn check<T>(pin: &Pin, differences: &mut Differences)
where
    T: Serialize + DeserializeOwned + PartialEq + Debug,
{
    let value: T = parse(pin);
    let written = postcard::to_stdvec(&value).expect("writing to memory cannot fail");
    if differences.compare(&name(pin), &written, &pin.bytes) {
        assert_eq!(postcard::take_from_bytes(&pin.bytes), Ok((value, &[][..])), "{}", name(pin));
    }
}

fn check_frame(pin: &Pin, differences: &mut Differences) {
    let (frame, mut written) = (parse::<Frame>(pin), Vec::new());
    frame.encode(&mut written);
    if differences.compare(&name(pin), &written, &pin.bytes) {
        let mut reader = FrameReader::default();
        reader.read_from(&mut &pin.bytes[..]).expect("reading from memory cannot fail");
        assert_eq!(reader.next_frame(), Ok(Some(frame)));
    }
}

/// The type is private, so it is checked in the place of the source of the pinned call.
fn check_script_source(pin: &Pin, differences: &mut Differences) {
    let call = pins("commands.txt").into_iter().find(|it| it.label == "ScriptAction::Run");
    let mut call = call.expect("a pinned call");
    call.json = call.json.replace(r#""Table""#, &pin.json);
    let after_digest = 1 + 20;
    call.bytes.splice(after_digest..=after_digest, pin.bytes.iter().copied());
    check::<ScriptAction>(&call, differences);
}

#[test]
fn values_keep_their_bytes() {
    let mut differences = Differences::default();
    for pin in ["commands.txt", "messages.txt", "journal.txt"].into_iter().flat_map(pins) {
        let check = match pin.label.split("::").next().unwrap_or_default() {
            "Condition" => check::<Condition>,
            "Deadline" => check::<Deadline>,
            "Expiry" => check::<Expiry>,
            "ExpireCondition" => check::<ExpireCondition>,
            "SetReply" => check::<SetReply>,
            "Command" => check::<Command>,
            "DeadlineFormat" => check::<DeadlineFormat>,
            "Query" => check::<Query>,
            "Operation" => check::<Operation>,
            "Write" => check::<Write>,
            "Action" => check::<Action>,
            "ScriptAction" => check::<ScriptAction>,
            "ScriptSource" => check_script_source,
            "Proposal" => check::<Proposal>,
            "Control" => check::<Control>,
            "ClusterState" => check::<ClusterState>,
            "RosterChange" => check::<RosterChange>,
            "State" => check::<State>,
            "Commands" => check::<Commands>,
            "Rule" => check::<Rule>,
            "UserChange" => check::<UserChange>,
            "User" => check::<User>,
            "Payload" => check::<Payload>,
            "Message" => check::<Message>,
            "Level" => check::<Level>,
            // Private, so `gateway::message` checks it.
            _ if pin.label == "GatewayMessage::Budget" => continue,
            _ if pin.label == "GatewayMessage::Limits" => continue,
            _ if pin.label == "GatewayMessage::TermStart" => continue,
            "GatewayMessage" => check::<GatewayMessage>,
            "LogState" => check::<LogState>,
            "Standing" => check::<Standing>,
            "Verdict" => check::<Verdict>,
            "Record" => check::<Record>,
            "Frame" => check_frame,
            // Private, so `transport` checks them.
            "Notice" | "notice-frame" | "ClusterFault" | "fault-request" => continue,
            // Private, so `node::inquiries` checks them.
            "Topic" | "Mode" | "Inquiry" | "Answer" | "AdmissionReply" => continue,
            "ClientKind" | "ClientsRequest" | "inquiry-clients-page" => continue,
            "inquiry-request" | "inquiry-reply" | "inquiry-former" => continue,
            // Checked below.
            "request-header" | "control-header" | "revision" | "user-change" => continue,
            "proposal" => continue,
            other => panic!("no test reads the type {other}"),
        };
        check(&pin, &mut differences);
    }
    differences.assert_none();
}

/// Entries have their own encoder and two decoders, which know some variant numbers.
#[test]
fn an_entry_is_a_header_followed_by_a_write() {
    let request = RequestId { server: 0x0403_0201, incarnation: 0x0605, serial: 0x0908 };
    let header = pinned("commands.txt", "request-header");
    for pin in pins("commands.txt") {
        let (write, variant): (Write, &[u8]) = match pin.label.split_once("::") {
            Some(("Write", _)) => (parse(&pin), &[]),
            Some(("Command", _)) => (Write::Command(parse(&pin)), &[0]),
            _ => continue,
        };
        let mut entry = encoding::encode(&write);
        encoding::tag(&mut entry, request, 0x0807);
        assert_eq!(entry[..], [&header, variant, &pin.bytes].concat(), "{}", name(&pin));
        assert_eq!(encoding::decode(&entry), Ok((request, 0x0807, write)));
        assert_eq!(encoding::decode_shared(&entry), encoding::decode(&entry));
    }
}

#[test]
fn a_control_entry_is_a_fixed_header_followed_by_a_control() {
    let header = pinned("commands.txt", "control-header");
    for pin in pins("commands.txt").iter().filter(|pin| pin.label.starts_with("Control::")) {
        let entry = [&header[..], &pin.bytes].concat();
        assert_eq!(encoding::encode_control(&parse(pin))[..], entry, "{}", name(pin));
        assert_eq!(encoding::decode_control(&entry), Some(parse(pin)));
    }
}

#[test]
fn a_revision_and_a_change_to_the_users_follow_the_header() {
    let request = RequestId { server: 0x0403_0201, incarnation: 0x0605, serial: 0x0908 };
    let [header, revision_300, change_tag] =
        ["request-header", "revision", "user-change"].map(|it| pinned("commands.txt", it));
    for (revision, prefix) in [(0, Vec::new()), (300, revision_300)] {
        for pin in pins("commands.txt") {
            let (mut entry, tag) = match pin.label.split_once("::") {
                Some(("Write", _)) => (encoding::encode_as(&parse(&pin), revision), &[][..]),
                Some(("UserChange", _)) => {
                    (encoding::encode_user_change(&parse(&pin), revision), &change_tag[..])
                }
                _ => continue,
            };
            encoding::tag(&mut entry, request, 0x0807);
            assert_eq!(entry[..], [&header, &prefix, tag, &pin.bytes].concat(), "{}", name(&pin));
            assert_eq!(encoding::check(&entry), Ok(request));
            assert_eq!(encoding::revision(&entry), revision);
        }
    }
}

#[test]
fn a_proposal_follows_the_header_the_revision_and_its_tag() {
    let request = RequestId { server: 0x0403_0201, incarnation: 0x0605, serial: 0x0908 };
    let [header, revision_300, tag] =
        ["request-header", "revision", "proposal"].map(|it| pinned("commands.txt", it));
    for (revision, prefix) in [(0, Vec::new()), (300, revision_300)] {
        for pin in pins("commands.txt").iter().filter(|pin| pin.label.starts_with("Proposal::")) {
            let mut entry = encoding::encode_proposal(parse(pin), revision);
            encoding::tag(&mut entry, request, 0x0807);
            assert_eq!(
                entry[..],
                [&header[..], &prefix, &tag, &pin.bytes].concat(),
                "{}",
                name(pin)
            );
            assert_eq!(encoding::decode_proposal(&entry), Ok((request, 0x0807, parse(pin))));
        }
    }
}
