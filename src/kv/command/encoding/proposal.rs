//! What cluster version 6 adds after the header of an entry: a [`Proposal`] in place of a write.
//!
//! ```text
//! header  [0x7e revision]  0x7c Proposal
//! ```

use byteview::ByteView;

use super::users::REVISION_TAG;
use super::{
    DecodeError, body, bounded, decode_header, decode_sets, decode_shared, encode_as, encode_body,
};
use crate::kv::command::{Action, Database, Proposal, RequestId, Statement};

pub(super) const PROPOSAL_TAG: u8 = 0x7c;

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
        let database = body(command).get(2).and_then(|it| Database::try_from(*it).ok());
        let Some((database, sets)) = database.zip(decode_sets(command)) else {
            return decode_tagged(command);
        };
        let (request, low_water_mark) = decode_header(command)?;
        let statement = Statement { database, action: Action::Command(sets) };
        return Ok((request, low_water_mark, Proposal::Single(statement)));
    }
    let (request, low_water_mark, write) = decode_shared(command)?;
    Ok((request, low_water_mark, write.into()))
}

/// Whether an encoded command is a proposal that no write can express. Does not decode it.
pub(super) fn is_proposal(bytes: &[u8]) -> bool {
    body(bytes).first() == Some(&PROPOSAL_TAG)
}

/// Decodes a command that [`is_proposal`].
pub(super) fn decode_tagged(bytes: &[u8]) -> Result<(RequestId, u64, Proposal), DecodeError> {
    let (request, low_water_mark) = decode_header(bytes)?;
    let (_tag, proposal): (u8, _) = bounded::decode_body(bytes)?;
    Ok((request, low_water_mark, proposal))
}
