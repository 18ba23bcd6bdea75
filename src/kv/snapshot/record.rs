//! The records of a snapshot. These types define its format.

use serde::{Deserialize, Serialize};

pub(in crate::kv) use super::byte_slice::ByteSlice;
use super::reply::ReplyRecord;
use crate::kv::cluster::{ClusterState, ClusterVersion, MemberBudgets, MemberLimits};
use crate::kv::collections::{Element, Form, StreamPart};
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::library::Library;
use crate::kv::roster;
use crate::kv::store::leases::LeasePart;
use crate::kv::store::{
    HeldPop, Host, PopId, PopOrigin, Reserve, ScriptStatus, StoredDeadline, Subscription,
};
use crate::kv::users::{History, PeerSecret, User};

/// The newest encoding, including the hash function. A state is encoded in the encoding with the
/// number of its cluster version, so every member can read it.
pub(super) const ENCODING: u32 = ClusterVersion::LATEST.0;

/// Whether this build can read the encoding.
pub(super) fn is_supported(encoding: u32) -> bool {
    ClusterVersion(encoding).is_supported()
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
        deadline: Option<StoredDeadline>,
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
    Reply(ReplyRecord<'a>),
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
    Collection(CollectionHead<'a>),
    Element(ByteSlice<'a>),
    Field {
        name: ByteSlice<'a>,
        value: ByteSlice<'a>,
    },
    Scored {
        member: ByteSlice<'a>,
        /// The bits of the number, little-endian.
        score: [u8; 8],
    },
    Database {
        database: Database,
        horizon: u64,
    },
    Swapped {
        index: u64,
    },
    Script {
        digest: [u8; 20],
        text: ByteSlice<'a>,
        status: ScriptStatus,
        since_ms: u64,
    },
    Notifications {
        flags: u16,
    },
    Subscription {
        host: Host,
        is_absent: bool,
        subscription: Subscription,
    },
    Stream(#[serde(borrow)] StreamPart<'a>),
    HasHadLease,
    ScriptTime {
        unix_us: u64,
    },
    Reserve(Reserve),
    Budgets(MemberBudgets),
    /// How much of the `applied_index` in the header is the index offset.
    IndexOffset(u64),
    /// A `HeldElement` follows for each of its elements.
    HeldPop(PopId, HeldPop),
    HeldElement(PopOrigin, ByteSlice<'a>),
    /// Like `Pair`, for a string that is hashed page by page.
    PatchedPair {
        key: ByteSlice<'a>,
        value: ByteSlice<'a>,
        version: u64,
        deadline: Option<StoredDeadline>,
    },
    /// In place of `Budgets`, if a member has limits.
    Limits(MemberLimits),
    Leases(LeasePart),
    PeerSecret(PeerSecret),
    Library(Library),
    ExpiringField {
        name: ByteSlice<'a>,
        value: ByteSlice<'a>,
        deadline: u64,
    },
    /// In place of `User`, if the user does not have `alldbs`.
    ConfinedUser {
        name: ByteSlice<'a>,
        user: Box<User>,
        databases: DatabaseSet,
    },
    /// The reserve beyond the limit of one database.
    DatabaseReserve(Database, Reserve),
}

/// A key that holds a collection. A record for each of its elements or parts follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) struct CollectionHead<'a> {
    #[serde(borrow)]
    pub(in crate::kv) key: ByteSlice<'a>,
    pub(in crate::kv) form: Form,
    pub(in crate::kv) len: u64,
    pub(in crate::kv) version: u64,
    pub(in crate::kv) deadline: Option<StoredDeadline>,
}

impl<'a> Record<'a> {
    pub(in crate::kv) fn of_element(element: Element<'a>) -> Record<'a> {
        match element {
            Element::Plain(element) => Record::Element(ByteSlice(element)),
            Element::Field(name, value) => {
                Record::Field { name: ByteSlice(name), value: ByteSlice(value) }
            }
            Element::ExpiringField(name, value, deadline) => {
                Record::ExpiringField { name: ByteSlice(name), value: ByteSlice(value), deadline }
            }
            Element::Scored(member, score) => {
                Record::Scored { member: ByteSlice(member), score: score.to_le_bytes() }
            }
            Element::Stream(part) => Record::Stream(part),
        }
    }

    pub(super) fn as_element(&self) -> Option<Element<'a>> {
        match *self {
            Record::Element(element) => Some(Element::Plain(element.0)),
            Record::Field { name, value } => Some(Element::Field(name.0, value.0)),
            Record::ExpiringField { name, value, deadline } => {
                Some(Element::ExpiringField(name.0, value.0, deadline))
            }
            Record::Scored { member, score } => {
                Some(Element::Scored(member.0, f64::from_le_bytes(score)))
            }
            Record::Stream(part) => Some(Element::Stream(part)),
            _ => None,
        }
    }

    /// Whether encoding 1 has this record.
    pub(super) fn is_in_encoding_1(&self) -> bool {
        match self {
            Record::Encoding(_)
            | Record::Header { .. }
            | Record::Pair { .. }
            | Record::Tombstone { .. }
            | Record::Server { .. }
            | Record::Range { .. }
            | Record::Client { .. }
            | Record::End { .. } => true,
            Record::Reply(reply) => !reply.needs_encoding_6(),
            _ => false,
        }
    }
}
