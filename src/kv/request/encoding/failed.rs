//! The command that takes the place of one which an operator skips.

use byteview::ByteView;

use super::{decode_header, decode_untagged, encode, revision, tag};
use crate::kv::request::{Action, Command, Proposal, Statement};

/// A write with the same request id that fails in every state, and that every cluster version can
/// decode. Returns `None` for a control entry, which belongs to no request.
///
/// The request id makes the state machine ignore any later copy of the original. For the same
/// reason, a ONCE keeps its client and sequence number. All servers must compute the same bytes, so
/// the result must never change.
pub(crate) fn failed_in_place_of(original: &ByteView) -> Option<ByteView> {
    let (request, low_water_mark) = decode_header(original).ok()?;
    let key = "skipped by an operator".into();
    let value = "-".into();
    let too_big = Command::Append { key, value, value_bytes_max: 0 };
    let statement = Statement::in_first(Action::Command(too_big));
    let proposal = match decode_untagged(original) {
        Some(Proposal::Once { client, sequence, .. }) => {
            Proposal::Once { client, sequence, statement }
        }
        _ => Proposal::Single(statement),
    };
    let mut failed = encode(&proposal, revision(original));
    tag(&mut failed, request, low_water_mark);
    Some(failed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::StateMachine;
    use crate::kv::cluster::{ClusterVersion, Control};
    use crate::kv::reply::Reply;
    use crate::kv::request::encoding::{decode, encode_control};
    use crate::kv::request::{Condition, RequestId};

    fn once(sequence: u64) -> ByteView {
        let set = Command::set("k".into(), "v".into(), Condition::Always);
        let statement = Statement::in_first(Action::Command(set));
        let mut command = encode(&Proposal::Once { client: "c".into(), sequence: 1, statement }, 0);
        tag(&mut command, RequestId { server: 1, incarnation: 1, sequence }, 1);
        command
    }

    fn apply(machine: &mut StateMachine, command: &ByteView) -> Option<Reply> {
        let index = machine.applied_index() + 1;
        let body = decode(command).expect("a command");
        machine.apply_body(index, 1, body, &mut Vec::new())?.reply
    }

    #[test]
    fn a_skipped_write_fails_at_every_version_and_no_retry_executes_it() {
        let failed = failed_in_place_of(&once(1)).expect("it is a request");
        for version in [ClusterVersion::V1, ClusterVersion::V6, ClusterVersion::LATEST] {
            let mut machine = StateMachine::default();
            apply(&mut machine, &encode_control(&Control::RaiseVersion(version)));
            let reply = apply(&mut machine, &failed).expect("it is no duplicate");
            assert!(reply.as_invalid().is_some(), "{reply:?}");
            assert_eq!(apply(&mut machine, &once(1)), None, "the gateway's copy is ignored");
            assert_eq!(apply(&mut machine, &once(2)), Some(reply), "the client's retry fails");
            assert_eq!(machine.key_count(), 0);
        }
    }

    #[test]
    fn a_control_entry_has_no_replacement() {
        assert_eq!(failed_in_place_of(&encode_control(&Control::TakeLease)), None);
    }
}
