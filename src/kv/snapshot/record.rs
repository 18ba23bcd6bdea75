//! The records of a snapshot. These types define its format.

use serde::{Deserialize, Serialize, Serializer};

use crate::kv::cluster::{ClusterState, ClusterVersion};
use crate::kv::command::{Bytes, Outcome};
use crate::kv::roster;
use crate::kv::users::{History, User};

/// The newest encoding, including the hash function. A state is encoded in the encoding with the
/// number of its cluster version, so every member can read it.
pub(super) const ENCODING: u32 = ClusterVersion::LATEST.0;

/// Whether this build can read the encoding.
pub(super) fn is_supported(encoding: u32) -> bool {
    (1..=ENCODING).contains(&encoding)
}

/// One record of a snapshot. Postcard encodes by position, so never reorder variants or fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) enum Record<'a> {
    Encoding(u32),
    Header {
        applied_index: u64,
        clock_ms: u64,
        horizon: u64,
    },
    Pair {
        #[serde(borrow)]
        key: ByteSlice<'a>,
        value: ByteSlice<'a>,
        version: u64,
        deadline_ms: Option<u64>,
    },
    Tombstone {
        key: ByteSlice<'a>,
        index: u64,
    },
    Server {
        server: u32,
        incarnation: u64,
        low_water_mark: u64,
    },
    Range {
        first: u64,
        last: u64,
    },
    Client {
        name: ByteSlice<'a>,
        last: u64,
        used_at: u64,
        used_ms: u64,
    },
    Reply(Reply<'a>),
    End {
        hash: u64,
    },
    Cluster(ClusterState),
    EvictedClient {
        /// Little-endian. As a variable-length integer it would be longer.
        fingerprint: [u8; 8],
        last: u64,
    },
    Users {
        was_ever_protected: bool,
    },
    User {
        name: ByteSlice<'a>,
        user: Box<User>,
    },
    UsersHistory(History),
    Roster {
        revision: u64,
        records: Vec<roster::Record>,
    },
}

/// The outcomes that a single command can have, and that ONCE can therefore cache.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) enum Reply<'a> {
    Done,
    Nothing,
    Integer(i64),
    Value(#[serde(borrow)] ByteSlice<'a>),
    NotInteger,
    Overflow,
    BadDeadline,
    TooBig { bytes: usize, bytes_max: usize },
    TooMany { keys_max: usize },
    NoSuchKey,
}

/// A byte string that is serialized in one piece and borrowed from its item when deserialized.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(in crate::kv) struct ByteSlice<'a>(pub(in crate::kv) &'a [u8]);

impl Serialize for ByteSlice<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'a> From<&'a Outcome> for Reply<'a> {
    fn from(outcome: &'a Outcome) -> Reply<'a> {
        match outcome {
            Outcome::Done => Reply::Done,
            Outcome::Nothing => Reply::Nothing,
            Outcome::Integer(number) => Reply::Integer(*number),
            Outcome::Value(value) => Reply::Value(ByteSlice(value)),
            Outcome::NotInteger => Reply::NotInteger,
            Outcome::Overflow => Reply::Overflow,
            Outcome::BadDeadline => Reply::BadDeadline,
            Outcome::TooBig { bytes, bytes_max } => {
                Reply::TooBig { bytes: *bytes, bytes_max: *bytes_max }
            }
            Outcome::TooMany { keys_max } => Reply::TooMany { keys_max: *keys_max },
            Outcome::NoSuchKey => Reply::NoSuchKey,
            Outcome::Text(_)
            | Outcome::List(_)
            | Outcome::Aborted
            | Outcome::Watched { .. }
            | Outcome::Frozen(_)
            | Outcome::ReplyTooBig { .. }
            | Outcome::OnceUnknownClient
            | Outcome::OnceGap { .. }
            | Outcome::OnceForgotten { .. } => {
                unreachable!("no single command returns {outcome:?}")
            }
        }
    }
}

impl From<Reply<'_>> for Outcome {
    fn from(reply: Reply<'_>) -> Outcome {
        match reply {
            Reply::Done => Outcome::Done,
            Reply::Nothing => Outcome::Nothing,
            Reply::Integer(number) => Outcome::Integer(number),
            Reply::Value(ByteSlice(value)) => Outcome::Value(Bytes::from(value)),
            Reply::NotInteger => Outcome::NotInteger,
            Reply::Overflow => Outcome::Overflow,
            Reply::BadDeadline => Outcome::BadDeadline,
            Reply::TooBig { bytes, bytes_max } => Outcome::TooBig { bytes, bytes_max },
            Reply::TooMany { keys_max } => Outcome::TooMany { keys_max },
            Reply::NoSuchKey => Outcome::NoSuchKey,
        }
    }
}
