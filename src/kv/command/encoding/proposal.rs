//! What cluster version 5 adds after the header of an entry: a [`Proposal`] in place of a write.
//!
//! ```text
//! header  [0x7e revision]  0x7c Proposal
//! ```

use byteview::ByteView;

use super::users::REVISION_TAG;
use super::{DecodeError, body, decode_header, decode_shared, encode_as, encode_body};
use crate::kv::command::{Proposal, RequestId};

const PROPOSAL_TAG: u8 = 0x7c;

/// Like [`encode_as`], which it uses for a proposal that a [`Write`](crate::kv::command::Write) can
/// express.
pub fn encode_proposal(proposal: Proposal, revision: u64) -> ByteView {
    match (proposal.into_write(), revision) {
        (Ok(write), _) => encode_as(&write, revision),
        (Err(proposal), 0) => encode_body(&(PROPOSAL_TAG, proposal)),
        (Err(proposal), _) => encode_body(&(REVISION_TAG, revision, PROPOSAL_TAG, proposal)),
    }
}

/// Like [`decode_shared`], but also for what [`encode_proposal`] wrote.
pub fn decode_proposal(command: &ByteView) -> Result<(RequestId, u64, Proposal), DecodeError> {
    if is_proposal(command) {
        return decode_tagged(command);
    }
    let (request, low_water_mark, write) = decode_shared(command)?;
    Ok((request, low_water_mark, write.into()))
}

/// Whether an encoded command is a proposal that no write can express. Does not decode it.
pub(super) fn is_proposal(bytes: &[u8]) -> bool {
    body(bytes).first() == Some(&PROPOSAL_TAG)
}

pub(super) fn decode_tagged(bytes: &[u8]) -> Result<(RequestId, u64, Proposal), DecodeError> {
    let (request, low_water_mark) = decode_header(bytes)?;
    match postcard::take_from_bytes(body(bytes)) {
        Ok(((PROPOSAL_TAG, proposal), [])) => Ok((request, low_water_mark, proposal)),
        Ok(_) | Err(_) => Err(DecodeError::Command),
    }
}
