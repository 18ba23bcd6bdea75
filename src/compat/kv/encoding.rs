//! The released functions on encoded commands.

use byteview::ByteView;

use super::command::{Proposal, Write};
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::request::{self, Action, Command, Complexity, Cost, RequestId};
use crate::kv::users::UserChange;

pub use encoding::{
    DecodeError, HEADER_BYTES, check, decode_control, describe, encode_control, encode_user_change,
    is_user_change, low_water_mark, raise_low_water_mark, request_id, revision, tag,
    version_needed,
};

pub fn encode(write: &Write) -> ByteView {
    encode_as(write, 0)
}

pub fn encode_as(write: &Write, revision: u64) -> ByteView {
    encoding::encode(&write.clone().into(), revision)
}

pub fn encode_proposal(proposal: Proposal, revision: u64) -> ByteView {
    encoding::encode(&proposal.into(), revision)
}

pub fn decode(bytes: &[u8]) -> Result<(RequestId, u64, Write), DecodeError> {
    decode_shared(&ByteView::new(bytes))
}

pub fn decode_shared(command: &ByteView) -> Result<(RequestId, u64, Write), DecodeError> {
    let (request, low_water_mark, proposal) = decode_proposal(command)?;
    Ok((request, low_water_mark, proposal.into_write().map_err(|_| DecodeError::Command)?))
}

pub fn decode_proposal(command: &ByteView) -> Result<(RequestId, u64, Proposal), DecodeError> {
    request_id(command)?;
    match encoding::decode(command)? {
        EntryBody::Proposal(header, it) => Ok((header.request, header.low_water_mark, it.into())),
        EntryBody::Annotated(header, it) => {
            Ok((header.request, header.low_water_mark, it.proposal.into()))
        }
        _ => Err(DecodeError::Command),
    }
}

pub fn decode_user_change(bytes: &[u8]) -> Result<(RequestId, u64, UserChange), DecodeError> {
    request_id(bytes)?;
    match encoding::decode(&ByteView::new(bytes))? {
        EntryBody::UserChange(header, it) => Ok((header.request, header.low_water_mark, it)),
        _ => Err(DecodeError::Command),
    }
}

pub fn needs_space(command: &[u8]) -> bool {
    let proposal = encoding::decode_untagged(&ByteView::new(command));
    !is_user_change(command) && proposal.is_none_or(|it| Cost::of(&it).needs_space())
}

pub fn touches_only_named_keys(command: &[u8]) -> bool {
    match encoding::decode_untagged(&ByteView::new(command)) {
        Some(request::Proposal::Single(statement)) => match &statement.action {
            Action::Command(command) => *command != Command::Flush,
            call @ Action::Call(_) => call.complexity() < Complexity::Unbounded,
            Action::Query(_) | Action::Script(_) => false,
        },
        _ => false,
    }
}

deprecated!(pub fn floor(command: &[u8]) -> u64 => low_water_mark);

deprecated!(pub fn raise_floor(command: &mut ByteView, floor: u64) => raise_low_water_mark);

deprecated!(pub fn needs_room(bytes: &[u8]) -> bool => needs_space);
deprecated!(pub fn is_narrow(command: &[u8]) -> bool => touches_only_named_keys);
