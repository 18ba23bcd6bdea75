//! The encoding of a write in a log entry: a fixed-size header, then the write.
//!
//! ```text
//! offset  0  server           u32, little-endian
//!         4  incarnation      u64
//!        12  sequence number  u64
//!        20  low-water mark   u64: the lowest sequence number the gateway is waiting for
//!        28  the `Write`, encoded by postcard
//! ```
//!
//! The header has a fixed layout because it is filled in later. The thread that reads from a client
//! does the expensive encoding before it takes the lock. The sequence number is assigned under the
//! lock, where only 28 bytes are written. A resent command keeps its request id, but its low-water
//! mark may have risen.
//!
//! A [`Control`] entry belongs to no request. Its header is all zeros, and is followed by the byte
//! `0x7f` and the `Control`. No gateway can forward such a command, because [`check`] rejects it.
//!
//! From cluster version 6, a revision may precede the write, and a change to the users or a
//! proposal may take its place: see `encoding/users.rs` and `encoding/proposal.rs`.

mod bounded;
mod compat;
pub(crate) mod growth;
mod inspect;
mod proposal;
mod users;

use byteview::ByteView;
use serde::Serialize;
use thiserror::Error;

#[doc(hidden)]
pub use compat::*;
pub(crate) use inspect::{is_short, may_have_action};
pub use inspect::{needs_space, touches_only_named_keys};
pub use proposal::{decode_proposal, encode_proposal};
pub use users::{
    decode_user_change, encode_as, encode_user_change, is_user_change, revision, version_needed,
};

use self::inspect::{Head, SET, SET_MANY};
use super::{Bytes, Command, Proposal, RequestId, Write};
use crate::kv::cluster::Control;

/// Length of the header.
pub const HEADER_BYTES: usize = 28;

/// The variant numbers with which postcard starts `Write::Command(Command::Set { .. })`. The fields
/// follow as in a tuple.
const SET_VARIANTS: [u8; 2] = [0, SET];

/// Follows the header of a control entry. It is far from the variant numbers of `Write`.
const CONTROL_TAG: u8 = 0x7f;

/// Why bytes could not be decoded as a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The input is shorter than the header.
    #[error("a command of {bytes} bytes is shorter than its {HEADER_BYTES}-byte header")]
    Short {
        /// The length of the input.
        bytes: usize,
    },
    /// The header was never filled in, or holds numbers that no gateway writes.
    #[error("invalid command header: sequence number {serial} with low-water mark {floor}")]
    Header {
        /// The sequence number in the header.
        serial: u64,
        /// The low-water mark in the header.
        floor: u64,
    },
    /// The body is not a command, or was written by an incompatible version.
    #[error("the bytes after the header are not a command that this version knows")]
    Command,
}

/// Encodes a write for the log. The header is left zero for [`tag`] to fill in.
pub fn encode(write: &Write) -> ByteView {
    encode_body(write)
}

fn encode_body(body: &impl Serialize) -> ByteView {
    let size = postcard::experimental::serialized_size(body);
    let size = HEADER_BYTES + size.expect("measuring a command cannot fail");
    // Allocate the exact size, because the bytes stay in memory as long as the log entry.
    let mut bytes = ByteView::with_size(size);
    let mut buffer = bytes.get_mut().expect("the buffer is not shared yet");
    let written = postcard::to_slice(body, &mut buffer[HEADER_BYTES..]);
    written.expect("the buffer has the measured size");
    drop(buffer);
    bytes
}

/// The encoded write in a command: what follows the header and the revision.
#[inline]
fn body(bytes: &[u8]) -> &[u8] {
    users::split_revision(bytes).1
}

/// Encodes a control entry for the log.
pub fn encode_control(control: &Control) -> ByteView {
    let prefix = [&[0; HEADER_BYTES][..], &[CONTROL_TAG]].concat();
    postcard::to_extend(control, prefix).expect("writing to memory cannot fail").into()
}

/// Decodes what [`encode_control`] wrote. Returns `None` for anything else.
pub fn decode_control(bytes: &[u8]) -> Option<Control> {
    let (header, body) = bytes.split_at_checked(HEADER_BYTES)?;
    let body = body.strip_prefix(&[CONTROL_TAG]).filter(|_| header == [0; HEADER_BYTES])?;
    let (control, []) = postcard::take_from_bytes(body).ok()? else { return None };
    Some(control)
}

/// Fills in the header of an encoded command.
///
/// # Panics
///
/// If the command's memory is shared, if the sequence number is 0, or if the low-water mark exceeds
/// it. A gateway is still waiting for any request that it tags.
pub fn tag(command: &mut ByteView, request: RequestId, low_water_mark: u64) {
    let mut bytes = command.get_mut().expect("the buffer is not shared yet");
    assert!(bytes.len() >= HEADER_BYTES, "an encoded command has a header");
    assert!(request.serial > 0, "sequence numbers start at 1; 0 marks an untagged command");
    assert!(low_water_mark <= request.serial, "a gateway waits for the request that it tags");

    bytes[0..4].copy_from_slice(&request.server.to_le_bytes());
    bytes[4..12].copy_from_slice(&request.incarnation.to_le_bytes());
    bytes[12..20].copy_from_slice(&request.serial.to_le_bytes());
    bytes[20..28].copy_from_slice(&low_water_mark.to_le_bytes());
}

/// Raises the low-water mark of a tagged command. Clones of the command are unaffected.
pub fn raise_low_water_mark(command: &mut ByteView, low_water_mark: u64) {
    let (request, _) = decode_header(command).expect("the command is tagged");
    *command = ByteView::new(command);
    tag(command, request, low_water_mark);
}

/// The low-water mark of a tagged command.
pub fn low_water_mark(command: &[u8]) -> u64 {
    decode_header(command).expect("the command is tagged").1
}

/// Decodes what [`encode`] and [`tag`] wrote: the request id, the low-water mark and the write.
/// Skips a [`revision`], and fails on a change to the users: see [`decode_user_change`].
pub fn decode(bytes: &[u8]) -> Result<(RequestId, u64, Write), DecodeError> {
    let (request, low_water_mark) = decode_header(bytes)?;
    Ok((request, low_water_mark, bounded::decode_body(bytes)?))
}

/// Like [`decode`], but avoids copies, for callers that keep the command about as long as the log
/// does. The keys and values of an MSET share the entry's memory, and so do those of a SET whose
/// value makes up most of the entry.
pub fn decode_shared(command: &ByteView) -> Result<(RequestId, u64, Write), DecodeError> {
    let Some(shared) = decode_sets(command).filter(|_| !proposal::is_proposal(command)) else {
        return decode(command);
    };
    let (request, low_water_mark) = decode_header(command)?;
    Ok((request, low_water_mark, Write::Command(shared)))
}

/// The key of an encoded command, if it is a SET.
pub(in crate::kv) fn key_of_set(command: &[u8]) -> Option<&[u8]> {
    let fields = body(command).strip_prefix(&SET_VARIANTS)?;
    postcard::take_from_bytes(fields).ok().map(|(key, _)| key)
}

/// Decodes a single SET or MSET, in any database, without copies.
#[inline]
fn decode_sets(command: &ByteView) -> Option<Command> {
    match Head::of(command)? {
        Head::Command { variant: SET, fields } => decode_set(command, fields),
        Head::Command { variant: SET_MANY, fields } => decode_set_many(command, fields),
        _ => None,
    }
}

fn decode_set(command: &ByteView, fields: &[u8]) -> Option<Command> {
    let (key, fields) = shared_bytes(command, fields)?;
    let (value, fields) = shared_bytes(command, fields)?;
    let ((condition, expiry, answer), []) = postcard::take_from_bytes(fields).ok()? else {
        return None;
    };
    // A shared value in the change buffer keeps the whole command alive, and the frame that it
    // arrived in. So share only if the value makes up most of the command.
    let is_most = value.len() >= command.len() / 2;
    let own = |bytes: Bytes| if is_most { bytes } else { Bytes::from(&bytes[..]) };
    let (key, value) = (own(key), own(value));
    Some(Command::Set { key, value, condition, expiry, answer })
}

fn decode_set_many(command: &ByteView, fields: &[u8]) -> Option<Command> {
    let (count, mut fields) = postcard::take_from_bytes::<usize>(fields).ok()?;
    let mut pairs = Vec::with_capacity(count.min(fields.len() / 2)); // a pair has two lengths
    for _ in 0..count {
        let (key, rest) = shared_bytes(command, fields)?;
        let (value, rest) = shared_bytes(command, rest)?;
        pairs.push((key, value));
        fields = rest;
    }
    let (if_absent, []) = postcard::take_from_bytes(fields).ok()? else { return None };
    Some(Command::SetMany { pairs, if_absent })
}

/// Splits a byte string off `fields`, a suffix of `command`, without copying it.
fn shared_bytes<'a>(command: &ByteView, fields: &'a [u8]) -> Option<(Bytes, &'a [u8])> {
    let (field, rest) = postcard::take_from_bytes::<&[u8]>(fields).ok()?;
    let end = command.len() - rest.len();
    Some((command.slice(end - field.len()..end).into(), rest))
}

/// Checks that [`decode`] or [`decode_user_change`] will succeed, and returns the request id. A
/// leader checks every forwarded command before proposing it, because an undecodable log entry
/// stops every server.
pub fn check(bytes: &[u8]) -> Result<RequestId, DecodeError> {
    if is_user_change(bytes) {
        return decode_user_change(bytes).map(|(request, _, _)| request);
    }
    if proposal::is_proposal(bytes) {
        return proposal::decode_tagged(bytes).map(|(request, _, _)| request);
    }
    decode(bytes).map(|(request, _, _)| request)
}

/// A gateway's command as one short line without secrets, for log dumps.
pub fn describe(bytes: &[u8]) -> Result<String, DecodeError> {
    let text = if is_user_change(bytes) {
        decode_user_change(bytes)?.2.to_string()
    } else if proposal::is_proposal(bytes) {
        proposal::decode_tagged(bytes)?.2.to_string()
    } else {
        Proposal::from(decode(bytes)?.2).to_string()
    };
    Ok(match revision(bytes) {
        0 => text,
        revision => format!("{text} (user revision {revision})"),
    })
}

/// The request id of an encoded command. Reads only the header.
pub fn request_id(bytes: &[u8]) -> Result<RequestId, DecodeError> {
    decode_header(bytes).map(|(request, _)| request)
}

fn decode_header(bytes: &[u8]) -> Result<(RequestId, u64), DecodeError> {
    if bytes.len() < HEADER_BYTES {
        return Err(DecodeError::Short { bytes: bytes.len() });
    }
    let u64_at = |offset: usize| {
        let field = bytes[offset..offset + 8].try_into().expect("the slice is 8 bytes long");
        u64::from_le_bytes(field)
    };
    let server = u32::from_le_bytes(bytes[0..4].try_into().expect("the slice is 4 bytes long"));
    let request = RequestId { server, incarnation: u64_at(4), serial: u64_at(12) };
    let low_water_mark = u64_at(20);

    // The session table adds one to sequence numbers, so `u64::MAX` is not a valid one.
    let is_valid =
        request.serial > 0 && request.serial < u64::MAX && low_water_mark <= request.serial;
    if is_valid {
        Ok((request, low_water_mark))
    } else {
        Err(DecodeError::Header { serial: request.serial, floor: low_water_mark })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::kv::tests::strategies::write_of;

    fn any_bytes() -> BoxedStrategy<Bytes> {
        proptest::collection::vec(any::<u8>(), 0..6).prop_map(Bytes::from).boxed()
    }

    const REQUEST: RequestId = RequestId { server: 3, incarnation: 7, serial: 9 };

    proptest! {
        /// Every server applies the write that the gateway tagged.
        #[test]
        fn a_tagged_write_round_trips(write in write_of(any_bytes(), any_bytes())) {
            let mut bytes = encode(&write);
            prop_assert!(bytes.len() <= HEADER_BYTES + write.bytes());
            prop_assert_eq!(check(&bytes), Err(DecodeError::Header { serial: 0, floor: 0 }));
            tag(&mut bytes, REQUEST, 4);
            prop_assert_eq!(needs_space(&bytes), write.needs_space());
            let grows = growth::Growth::of(&bytes) != growth::Growth::NONE;
            prop_assert_eq!(grows, write.needs_space());
            prop_assert_eq!(decode(&bytes), Ok((REQUEST, 4, write)));
            prop_assert_eq!(decode_shared(&bytes), decode(&bytes));
            let key = match decode(&bytes) {
                Ok((_, _, Write::Command(Command::Set { key, .. }))) => Some(key),
                _ => None,
            };
            prop_assert_eq!(key_of_set(&bytes), key.as_deref());
            let touches_only_named_keys = match decode(&bytes) {
                Ok((_, _, Write::Command(command))) => command != Command::Flush,
                _ => false,
            };
            prop_assert_eq!(super::touches_only_named_keys(&bytes), touches_only_named_keys);

            // A truncated or extended command must not decode as a different one.
            for length in 0..bytes.len() {
                prop_assert!(check(&bytes[..length]).is_err());
                let cut = bytes.slice(..length);
                prop_assert_eq!(decode_shared(&cut), decode(&cut));
            }
            let longer = ByteView::fused(&bytes, &[0]);
            prop_assert_eq!(check(&longer), Err(DecodeError::Command));
            prop_assert_eq!(decode_shared(&longer), Err(DecodeError::Command));
        }

        /// A revision changes nothing that the gateway and the fast paths learn from a write.
        #[test]
        fn a_revision_precedes_the_write(
            write in write_of(any_bytes(), any_bytes()),
            number in 1..u64::MAX,
        ) {
            prop_assert_eq!(encode_as(&write, 0), encode(&write));
            let [mut plain, mut bytes] = [encode(&write), encode_as(&write, number)];
            tag(&mut plain, REQUEST, 4);
            tag(&mut bytes, REQUEST, 4);
            prop_assert_eq!((revision(&plain), revision(&bytes)), (0, number));
            prop_assert_eq!(decode(&bytes), decode(&plain));
            prop_assert_eq!(decode_sets(&bytes), decode_sets(&plain));
            prop_assert_eq!(key_of_set(&bytes), key_of_set(&plain));
            prop_assert_eq!(touches_only_named_keys(&bytes), touches_only_named_keys(&plain));
            prop_assert_eq!(needs_space(&bytes), needs_space(&plain));
            prop_assert_eq!(growth::Growth::of(&bytes), growth::Growth::of(&plain));
            prop_assert!((0..bytes.len()).all(|length| check(&bytes[..length]).is_err()));
        }

        /// `check` runs on bytes from peers.
        #[test]
        fn checking_arbitrary_bytes_never_panics(
            bytes in proptest::collection::vec(any::<u8>(), 0..80)
        ) {
            let _ = check(&bytes);
            let _ = key_of_set(&bytes);
        }
    }

    /// The session table adds one to sequence numbers, and would ignore a request below its own
    /// low-water mark.
    #[test]
    fn an_invalid_header_is_rejected() {
        let mut bytes = encode(&Command::Delete { keys: Vec::new() }.into()).to_vec();
        bytes[20] = 2; // the low-water mark
        bytes[12] = 1; // the sequence number
        assert_eq!(check(&bytes), Err(DecodeError::Header { serial: 1, floor: 2 }));
        bytes[12..20].fill(0xff);
        assert_eq!(check(&bytes), Err(DecodeError::Header { serial: u64::MAX, floor: 2 }));
        assert_eq!(check(&bytes[..27]), Err(DecodeError::Short { bytes: 27 }));
    }
}
