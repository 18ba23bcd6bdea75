//! The bytes of a log entry: a fixed-size header, then a body that postcard encodes.
//!
//! ```text
//! offset  0  server           u32, little-endian
//!         4  incarnation      u64
//!        12  sequence number  u64
//!        20  low-water mark   u64: the lowest sequence number the gateway is waiting for
//!        28  0x7e revision    of the user who sent the request; left out if it is 0
//!            0x78 the StoreLimit of each of some databases, from cluster version 10 on
//!            0x7a number of a held pop, and the numbers of confirmed pops, or
//!            0x79 only the numbers of confirmed pops, from cluster version 10 on
//!            0x7b StoreLimit  these annotations are optional, and precede a Proposal
//!            0x00 Command     one command in database 0, or
//!            0x7c Proposal    any other write, or
//!            0x7d UserChange
//! ```
//!
//! The header has a fixed layout because it is filled in later. The thread that reads from a client
//! does the expensive encoding before it takes the lock. The sequence number is assigned under the
//! lock, where only 28 bytes are written. A resent command keeps its request id, but its low-water
//! mark may have risen.
//!
//! A [`Control`] entry belongs to no request. Its header is all zeros, and is followed by the byte
//! `0x7f` and the `Control`. No gateway can forward such a command, because [`check`] rejects it.

mod bounded;
mod failed;
#[cfg(test)]
mod tests;
pub(crate) mod version_1;

use std::fmt::Display;

use byteview::ByteView;
use serde::de::DeserializeOwned;
use serde::{Serialize, Serializer};
use thiserror::Error;

use self::bounded::Decoder;
pub(crate) use self::failed::failed_in_place_of;
use super::{Action, Annotations, Command, Proposal, RequestId, Statement};
use crate::config::limits::ARGUMENTS_CEILING;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, Control, since};
use crate::kv::database::Database;
use crate::kv::users::UserChange;

/// Length of the header.
pub const HEADER_BYTES: usize = 28;

const COMMAND_TAG: u8 = 0x00;
const DATABASE_LIMITS_TAG: u8 = 0x78;
const CONFIRM_TAG: u8 = 0x79;
const HOLD_TAG: u8 = 0x7a;
const LIMIT_TAG: u8 = 0x7b;
const PROPOSAL_TAG: u8 = 0x7c;
const USER_CHANGE_TAG: u8 = 0x7d;
const REVISION_TAG: u8 = 0x7e;
const CONTROL_TAG: u8 = 0x7f;

/// The numbers that postcard gives to the variants of [`Proposal`].
const SINGLE: u8 = 0;
const TRANSACTION: u8 = 1;
const ONCE: u8 = 2;

/// The numbers of `Action::Command`, `Command::Set` and `Command::SetMany`.
const COMMAND: u8 = 0;
const SET: u8 = 0;
const SET_MANY: u8 = 8;

/// A log entry's command, decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EntryBody {
    /// The leader has appended it on its own behalf.
    Control(Control),
    UserChange(Header, UserChange),
    Proposal(Header, Proposal),
    Annotated(Header, Box<Annotated>),
}

/// A write with at least one annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Annotated {
    pub(crate) annotations: Annotations,
    pub(crate) proposal: Proposal,
}

impl EntryBody {
    /// The key, if this command sets, expires or deletes a single key of database 0.
    pub(crate) fn key_to_set(&self) -> Option<&[u8]> {
        let EntryBody::Proposal(_, Proposal::Single(statement)) = self else { return None };
        let Statement { database: Database::FIRST, action: Action::Command(command) } = statement
        else {
            return None;
        };
        match command {
            Command::Set { key, .. }
            | Command::Increment { key, .. }
            | Command::CompareAndSet { key, .. }
            | Command::Expire { key, .. }
            | Command::GetAndExpire { key, .. }
            | Command::Persist { key }
            | Command::GetAndDelete { key }
            | Command::DeleteIfEqual { key, .. } => Some(key),
            Command::Delete { keys } if let [key] = &keys[..] => Some(key),
            _ => None,
        }
    }
}

/// Who has sent a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub request: RequestId,
    pub low_water_mark: u64,
    /// The revision of the user under which the request was authorized.
    pub revision: u64,
}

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
    #[error(
        "invalid command header: sequence number {sequence} with low-water mark {low_water_mark}"
    )]
    Header {
        /// The sequence number in the header.
        sequence: u64,
        /// The low-water mark in the header.
        low_water_mark: u64,
    },
    /// The body is not a command, or was written by an incompatible version.
    #[error("the bytes after the header are not a command that this version knows")]
    Command,
}

/// Encodes a write that was authorized under this revision of its user. The header is left zero for
/// [`tag`] to fill in.
pub fn encode(proposal: &Proposal, revision: u64) -> ByteView {
    match proposal {
        Proposal::Single(Statement { database: Database::FIRST, action: Action::Command(it) }) => {
            encode_body(revision, &(COMMAND_TAG, it))
        }
        _ => encode_body(revision, &(PROPOSAL_TAG, proposal)),
    }
}

/// Like [`encode`], for a write that may have annotations.
pub(crate) fn encode_annotated(
    proposal: &Proposal,
    revision: u64,
    annotations: &Annotations,
) -> ByteView {
    let Annotations { hold, confirmed, limit, database_limits } = annotations;
    let limits = (!database_limits.is_empty()).then_some((DATABASE_LIMITS_TAG, database_limits));
    let held = hold.map(|number| (HOLD_TAG, number, confirmed));
    let confirming = (hold.is_none() && !confirmed.is_empty()).then_some((CONFIRM_TAG, confirmed));
    let limit = limit.map(|limit| (LIMIT_TAG, limit));
    if limits.is_none() && held.is_none() && confirming.is_none() && limit.is_none() {
        return encode(proposal, revision);
    }
    let annotations = (IfAny(limits), IfAny(held), IfAny(confirming), IfAny(limit));
    encode_body(revision, &(annotations, PROPOSAL_TAG, proposal))
}

/// An annotation, which takes no byte if it is absent.
struct IfAny<T>(Option<T>);

impl<T: Serialize> Serialize for IfAny<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(annotation) => annotation.serialize(serializer),
            None => serializer.serialize_unit(),
        }
    }
}

/// Encodes a change to the users that was authorized under this revision of the requesting user.
/// The revision has no effect unless the change [is from a client](UserChange::is_from_client).
pub fn encode_user_change(change: &UserChange, revision: u64) -> ByteView {
    encode_body(revision, &(USER_CHANGE_TAG, change))
}

/// Encodes a control entry for the log.
pub fn encode_control(control: &Control) -> ByteView {
    encode_body(0, &(CONTROL_TAG, control))
}

fn encode_body(revision: u64, body: &impl Serialize) -> ByteView {
    let mut prefix = [0; 11];
    let prefix: &[u8] = match revision {
        0 => &[],
        _ => postcard::to_slice(&(REVISION_TAG, revision), &mut prefix).expect("a u64 fits"),
    };
    let start = HEADER_BYTES + prefix.len();
    let size = postcard::serialized_size(body).expect("measuring cannot fail");
    // Allocate the exact size, because the bytes stay in memory as long as the log entry.
    let mut bytes = ByteView::with_size(start + size);
    let mut buffer = bytes.get_mut().expect("the buffer is not shared yet");
    buffer[HEADER_BYTES..start].copy_from_slice(prefix);
    postcard::to_slice(body, &mut buffer[start..]).expect("the buffer has the measured size");
    drop(buffer);
    bytes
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
    assert!(request.sequence > 0, "sequence numbers start at 1; 0 marks an untagged command");
    assert!(low_water_mark <= request.sequence, "a gateway waits for the request that it tags");

    bytes[0..4].copy_from_slice(&request.server.to_le_bytes());
    bytes[4..12].copy_from_slice(&request.incarnation.to_le_bytes());
    bytes[12..20].copy_from_slice(&request.sequence.to_le_bytes());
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

/// Decodes the command of a log entry. The keys and values of an MSET share the entry's memory, and
/// so do those of a SET whose value makes up most of the entry.
pub fn decode(command: &ByteView) -> Result<EntryBody, DecodeError> {
    let (request, low_water_mark) = match decode_header(command) {
        Ok(header) => header,
        Err(error) => return decode_control(command).map(EntryBody::Control).ok_or(error),
    };
    let (revision, body) = split_revision(command);
    let header = Header { request, low_water_mark, revision };
    let decoded = match body {
        [USER_CHANGE_TAG, change @ ..] => {
            decode_exactly(change).map(|change| EntryBody::UserChange(header, change))
        }
        [DATABASE_LIMITS_TAG | CONFIRM_TAG | HOLD_TAG | LIMIT_TAG, ..] => {
            decode_annotated(command, body).map(|it| EntryBody::Annotated(header, Box::new(it)))
        }
        _ => decode_proposal(command, body).map(|proposal| EntryBody::Proposal(header, proposal)),
    };
    decoded.ok_or(DecodeError::Command)
}

/// Decodes the committed entry at `index`.
///
/// # Panics
///
/// If it would not pass [`check`]. Skipping it would make this server diverge from the others.
pub(crate) fn decode_committed(index: u64, command: &ByteView) -> EntryBody {
    decode(command).unwrap_or_else(|error| {
        panic!("State Machine Safety: the committed entry {index} cannot be executed: {error}")
    })
}

fn decode_annotated(command: &ByteView, body: &[u8]) -> Option<Annotated> {
    let (database_limits, body) = split_annotation(DATABASE_LIMITS_TAG, body)?;
    let database_limits = database_limits.unwrap_or_default();
    let (hold, confirmed, body) = match split_annotation(HOLD_TAG, body)? {
        (Some((number, confirmed)), rest) => (Some(number), confirmed, rest),
        (None, _) => {
            let (confirmed, rest) = split_annotation(CONFIRM_TAG, body)?;
            (None, confirmed.unwrap_or_default(), rest)
        }
    };
    let (limit, body) = split_annotation(LIMIT_TAG, body)?;
    let annotations = Annotations { hold, confirmed, limit, database_limits };
    Some(Annotated { annotations, proposal: decode_proposal(command, body)? })
}

/// Splits off the annotation with this tag, if `body` starts with it. `None` if it is malformed.
fn split_annotation<T: DeserializeOwned>(tag: u8, body: &[u8]) -> Option<(Option<T>, &[u8])> {
    let Some(fields) = body.strip_prefix(&[tag]) else { return Some((None, body)) };
    postcard::take_from_bytes(fields).ok().map(|(annotation, rest)| (Some(annotation), rest))
}

/// `body` is a suffix of `command`.
fn decode_proposal(command: &ByteView, body: &[u8]) -> Option<Proposal> {
    let single = |database, command| {
        Some(Proposal::Single(Statement { database, action: Action::Command(command) }))
    };
    match body {
        [COMMAND_TAG, fields @ ..] => single(Database::FIRST, decode_command(command, fields)?),
        [PROPOSAL_TAG, SINGLE, database, COMMAND, fields @ ..] => {
            single(Database::try_from(*database).ok()?, decode_command(command, fields)?)
        }
        [PROPOSAL_TAG, variant, fields @ ..] => {
            Decoder::decode_all(fields, |decoder| match *variant {
                SINGLE => decoder.take().map(Proposal::Single),
                TRANSACTION => {
                    let watches = decoder.take()?;
                    Some(Proposal::Transaction {
                        watches,
                        statements: decoder.steps(Decoder::take)?,
                    })
                }
                ONCE => {
                    let (client, sequence, statement) = decoder.take()?;
                    Some(Proposal::Once { client, sequence, statement })
                }
                _ => None,
            })
        }
        _ => version_1::decode(body),
    }
}

fn decode_command(command: &ByteView, fields: &[u8]) -> Option<Command> {
    match fields {
        [SET, fields @ ..] => decode_set(command, fields),
        [SET_MANY, fields @ ..] => decode_set_many(command, fields),
        _ => Decoder::decode_all(fields, Decoder::take),
    }
}

fn decode_set(command: &ByteView, fields: &[u8]) -> Option<Command> {
    let (key, fields) = shared_bytes(command, fields)?;
    let (value, fields) = shared_bytes(command, fields)?;
    let (condition, expiry, answer) = decode_exactly(fields)?;
    // A shared value in the change buffer keeps the whole command alive, and the frame that it
    // arrived in. So share only if the value makes up most of the command.
    let is_most = value.len() >= command.len() / 2;
    let own = |bytes: Bytes| if is_most { bytes } else { Bytes::from(&bytes[..]) };
    let key = own(key);
    let value = own(value);
    Some(Command::Set { key, value, condition, expiry, answer })
}

fn decode_set_many(command: &ByteView, fields: &[u8]) -> Option<Command> {
    let (count, mut fields) = postcard::take_from_bytes::<usize>(fields).ok()?;
    if count > ARGUMENTS_CEILING {
        return None;
    }
    let mut pairs = Vec::with_capacity(count.min(fields.len() / 2)); // a pair has two lengths
    for _ in 0..count {
        let (key, rest) = shared_bytes(command, fields)?;
        let (value, rest) = shared_bytes(command, rest)?;
        pairs.push((key, value));
        fields = rest;
    }
    Some(Command::SetMany { pairs, if_absent: decode_exactly(fields)? })
}

/// Splits a byte string off `fields`, a suffix of `command`, without copying it.
fn shared_bytes<'a>(command: &ByteView, fields: &'a [u8]) -> Option<(Bytes, &'a [u8])> {
    let (field, rest) = postcard::take_from_bytes::<&[u8]>(fields).ok()?;
    let end = command.len() - rest.len();
    Some((command.slice(end - field.len()..end).into(), rest))
}

/// Ignoring trailing bytes would silently drop something that the writer meant.
fn decode_exactly<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (decoded, []) = postcard::take_from_bytes(bytes).ok()? else { return None };
    Some(decoded)
}

/// Decodes what [`encode_control`] wrote. Returns `None` for anything else.
pub fn decode_control(bytes: &[u8]) -> Option<Control> {
    let (header, body) = bytes.split_at_checked(HEADER_BYTES)?;
    decode_exactly(body.strip_prefix(&[CONTROL_TAG]).filter(|_| header == [0; HEADER_BYTES])?)
}

/// Checks that a gateway's command can be decoded, and returns the request id. A leader checks
/// every forwarded command before proposing it, because an undecodable entry stops every server.
pub fn check(command: &ByteView) -> Result<RequestId, DecodeError> {
    let request = request_id(command)?;
    decode(command).map(|_| request)
}

/// A gateway's command as one short line without secrets, for log dumps.
pub fn describe(bytes: &[u8]) -> Result<String, DecodeError> {
    describe_with(bytes, |it| it.to_string())
}

/// Like [`describe`], with every argument in its full length.
pub(crate) fn describe_in_full(bytes: &[u8]) -> Result<String, DecodeError> {
    describe_with(bytes, |it| format!("{it:#}"))
}

fn describe_with(bytes: &[u8], show: fn(&dyn Display) -> String) -> Result<String, DecodeError> {
    let (header, text) = match decode(&ByteView::new(bytes))? {
        EntryBody::Control(_) => {
            return Err(DecodeError::Header { sequence: 0, low_water_mark: 0 });
        }
        EntryBody::UserChange(header, change) => (header, show(&change)),
        EntryBody::Proposal(header, proposal) => (header, show(&proposal)),
        EntryBody::Annotated(header, annotated) => (header, show(&annotated.proposal)),
    };
    Ok(match header.revision {
        0 => text,
        revision => format!("{text} (user revision {revision})"),
    })
}

/// The cluster version that the log needs for a gateway's command. `None` if every served version
/// has the command.
pub fn version_needed(command: &ByteView) -> Option<ClusterVersion> {
    let proposal = decode_untagged(command);
    let statements = proposal.iter().flat_map(Proposal::statements);
    let confirms = matches!(split_revision(command).1, [CONFIRM_TAG, ..]);
    let versions =
        statements.map(|it| it.action.since()).chain(confirms.then_some(since::CONFIRMING_WRITES));
    versions.max().filter(|version| *version > ClusterVersion::OLDEST_SERVED)
}

/// The write in a command whose header may not be filled in yet.
pub(crate) fn decode_untagged(command: &ByteView) -> Option<Proposal> {
    decode_annotated(command, split_revision(command).1).map(|it| it.proposal)
}

/// Splits what follows the header into the revision and the write or change. A malformed revision
/// stays in the second part, which then fails to decode.
fn split_revision(bytes: &[u8]) -> (u64, &[u8]) {
    let body = bytes.get(HEADER_BYTES..).unwrap_or_default();
    match body {
        [REVISION_TAG, rest @ ..] => {
            postcard::take_from_bytes(rest).ok().filter(|(it, _)| *it > 0).unwrap_or((0, body))
        }
        _ => (0, body),
    }
}

/// The revision under which an encoded command was authorized.
pub fn revision(bytes: &[u8]) -> u64 {
    split_revision(bytes).0
}

/// Whether an encoded command is a change to the users. Does not decode it.
pub fn is_user_change(bytes: &[u8]) -> bool {
    split_revision(bytes).1.first() == Some(&USER_CHANGE_TAG)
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
    let request = RequestId { server, incarnation: u64_at(4), sequence: u64_at(12) };
    let low_water_mark = u64_at(20);

    // The session table adds one to sequence numbers, so `u64::MAX` is not a valid one.
    let is_valid =
        request.sequence > 0 && request.sequence < u64::MAX && low_water_mark <= request.sequence;
    if is_valid {
        Ok((request, low_water_mark))
    } else {
        Err(DecodeError::Header { sequence: request.sequence, low_water_mark })
    }
}
