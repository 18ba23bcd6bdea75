//! Commands, messages and journal records. Each line has a value in JSON, which goes by names, and
//! its bytes in postcard, which goes by positions. So reordering fields or variants fails.

use std::fmt::Debug;

use raft_server::internals::kv::cluster::{ClusterState, Control};
use raft_server::internals::kv::request::encoding::{self, EntryBody, Header};
use raft_server::internals::kv::request::{
    Action, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry, FunctionAction,
    Query, RequestId, RestorePolicy, ScriptAction, ScriptSource, SetReply,
};
use raft_server::internals::kv::roster::{RosterChange, State};
use raft_server::internals::kv::users::{Commands, Rule, User, UserChange};
use raft_server::internals::server::gateway::Level;
use raft_server::internals::server::gateway::message::{MessageBatch, PeerMessage};
use raft_server::internals::storage::journal::record::Record;
use raft_server::internals::transport::frame::FrameReader;
use raft_server::internals::transport::handshake::{LogState, Standing, Verdict};
use raft_server::raft::message::Message;
use raft_server::raft::types::Payload;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Differences, Pin, pinned, pins, writes};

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
    let written = postcard::to_vec(&value).expect("writing to memory cannot fail");
    if differences.compare(&name(pin), &written, &pin.bytes) {
        assert_eq!(postcard::take_from_bytes(&pin.bytes), Ok((value, &[][..])), "{}", name(pin));
    }
}

fn check_frame(pin: &Pin, differences: &mut Differences) {
    let frame = parse::<MessageBatch>(pin);
    let mut written = Vec::new();
    frame.encode(&mut written);
    if differences.compare(&name(pin), &written, &pin.bytes) {
        let mut reader = FrameReader::default();
        reader.read_from(&mut &pin.bytes[..]).expect("reading from memory cannot fail");
        assert_eq!(reader.next_batch(), Ok(Some(frame)));
    }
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
            "Operation" | "Action" => check::<Action>,
            "ScriptAction" => check::<ScriptAction>,
            "FunctionAction" => check::<FunctionAction>,
            "RestorePolicy" => check::<RestorePolicy>,
            "ScriptSource" => check::<ScriptSource>,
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
            "GatewayMessage" => check::<PeerMessage>,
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
            "inquiry-request" | "inquiry-reply" | "inquiry-former" | "BackupReport" => continue,
            // Checked below.
            "request-header" | "control-header" | "revision" | "user-change" => continue,
            "proposal" | "Proposal" | "Write" => continue,
            other => panic!("no test reads the type {other}"),
        };
        check(&pin, &mut differences);
    }
    differences.assert_none();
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

/// Entries have their own encoder and decoder, which know some variant numbers.
#[test]
fn a_request_is_a_header_followed_by_a_revision_a_tag_and_a_body() {
    let request = RequestId { server: 0x0403_0201, incarnation: 0x0605, sequence: 0x0908 };
    let [header_bytes, revision_300, proposal_tag, change_tag] =
        ["request-header", "revision", "proposal", "user-change"]
            .map(|it| pinned("commands.txt", it));
    let mut differences = Differences::default();
    for (revision, prefix) in [(0, Vec::new()), (300, revision_300)] {
        let header = Header { request, low_water_mark: 0x0807, revision };
        let write = |it| (encoding::encode(&it, revision), EntryBody::Proposal(header, it));
        let change =
            |it| (encoding::encode_user_change(&it, revision), EntryBody::UserChange(header, it));
        for pin in pins("commands.txt") {
            let ((mut entry, body), tag): (_, &[u8]) = match pin.label.split_once("::") {
                Some(("Write", _)) => {
                    let body = EntryBody::Proposal(header, writes::parse_version_1(&pin.json));
                    ((writes::encode_version_1(&pin.json, revision), body), &[])
                }
                Some(("Command", _)) => (write(writes::single(parse(&pin))), &[0]),
                Some(("Proposal", _)) => (write(writes::parse_general(&pin.json)), &proposal_tag),
                Some(("UserChange", _)) => (change(parse(&pin)), &change_tag),
                _ => continue,
            };
            encoding::tag(&mut entry, request, header.low_water_mark);
            let expected = [&header_bytes, &prefix, tag, &pin.bytes].concat();
            if differences.compare(&name(&pin), &entry, &expected) {
                assert_eq!(encoding::decode(&entry), Ok(body), "{}", name(&pin));
            }
        }
    }
    differences.assert_none();
}
