//! Rebuilds a state machine from the items of a snapshot.

use std::collections::BTreeMap;

use thiserror::Error;

use super::keys::Keys;
use super::record::{ByteSlice, ENCODING, Record, is_supported};
use super::reply::ReplyBuilder;
use crate::kv::cluster::{ClusterState, since};
use crate::kv::database::Database;
use crate::kv::dedup::{OnceTable, Sessions};
use crate::kv::machine::StateMachine;
use crate::kv::store::{
    Channels, FunctionTable, LoadedValue, Loader, Notifications, Reserve, ScriptTable, StoredScript,
};
use crate::kv::users::Users;
use crate::kv::validate::{Validation, ensure};

const CONVERSION: &str =
    ": to convert a backup, restore it with raft-server 0.1.1, serve it, and take a new backup";

/// Why a state could not be restored from a snapshot's items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// The snapshot uses an encoding that this version cannot read.
    #[error(
        "the state uses encoding {found}, but this version reads only 1, and 6 to {ENCODING}{}",
        if (2..6).contains(found) { CONVERSION } else { "" }
    )]
    Encoding {
        /// The snapshot's encoding version.
        found: u32,
    },
    /// An item is corrupt, or describes a state that no server can reach.
    #[error("the state is corrupt in item {item}: {what}")]
    Damaged {
        /// The item's number, from 1. The last item if the problem was detected at the end.
        item: u64,
        /// What is wrong with it.
        what: &'static str,
    },
    /// The snapshot is truncated.
    #[error("the state is incomplete: it ends after item {item}")]
    Incomplete {
        /// Number of items read.
        item: u64,
    },
    /// Every item is valid, but the restored state differs from the one written.
    #[error("the restored state has hash {found:016x}, but {expected:016x} was recorded")]
    Hash {
        /// The hash of the restored state.
        found: u64,
        /// The hash recorded in the snapshot.
        expected: u64,
    },
}

/// A state that is being restored, item by item.
#[derive(Debug, Default)]
pub struct Restore {
    /// Number of items consumed.
    items: u64,
    stage: Stage,
    encoding: u32,
    /// From the header, as is `clock_ms`.
    applied_index: u64,
    clock_ms: u64,
    pub(super) keys: Keys,
    scripts: ScriptTable,
    functions: FunctionTable,
    sessions: Sessions,
    once: OnceTable,
    reply: ReplyBuilder,
    cluster: ClusterState,
    notifications: Notifications,
    script_time_us: u64,
    reserve: Reserve,
    database_reserves: BTreeMap<Database, Reserve>,
    users: Option<Users>,
    channels: Channels,
    /// The expected state hash, from the last record.
    hash: u64,
}

/// The section of the snapshot being read. It only moves forward, but for each database's `Pairs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    #[default]
    Start,
    Encoding,
    Header,
    Cluster,
    Roster,
    Users,
    Pairs,
    Tombstones,
    HeldPops,
    Swapped,
    Scripts,
    Libraries,
    Sessions,
    Clients,
    EvictedClients,
    Subscriptions,
    Complete,
}

impl Restore {
    /// Consumes the next item. After an error the restore cannot continue.
    pub fn item(&mut self, item: &[u8]) -> Result<(), RestoreError> {
        self.items += 1;
        let mut rest = item;
        while !rest.is_empty() {
            let record = take_record(self.items, &mut rest)?;
            self.record(record).map_err(|what| RestoreError::Damaged { item: self.items, what })?;
        }
        Ok(())
    }

    /// Whether the items so far reach the keys. The facts about the cluster are then complete,
    /// except for a few short records that may be in the next item.
    pub(crate) fn has_reached_keys(&self) -> bool {
        self.stage >= Stage::Pairs
    }

    /// The facts about the cluster in the items so far.
    pub(crate) fn into_cluster(self) -> ClusterState {
        self.cluster
    }

    /// The users in the items so far. They are complete once those have reached the keys.
    pub(crate) fn into_users(self) -> Users {
        self.users.unwrap_or_default()
    }

    /// Verifies and returns the state, once every item has been consumed.
    pub fn finish(mut self) -> Result<StateMachine, RestoreError> {
        let item = self.items;
        if self.stage != Stage::Complete {
            return Err(RestoreError::Incomplete { item });
        }
        let damaged = |what| RestoreError::Damaged { item, what };
        let is_consistent = self.encoding == self.cluster.version().0;
        ensure(is_consistent, "the encoding is not that of the cluster version")
            .map_err(damaged)?;
        let has_users = self.cluster.version() >= since::USERS;
        ensure(self.users.is_some() == has_users, "the users do not match the cluster version")
            .map_err(damaged)?;
        let users = self.users.unwrap_or_default();
        users.check_loaded().map_err(damaged)?;
        self.once.check_loaded().map_err(damaged)?;
        self.once.recompute_sums();
        let mut databases = self.keys.finish().map_err(damaged)?;
        databases.scripts = self.scripts;
        databases.functions = self.functions;
        databases.notifications = self.notifications;
        databases.script_time_us = self.script_time_us;
        databases.channels = self.channels;
        databases.reserve = self.reserve;
        databases.database_reserves = self.database_reserves;
        let Restore { sessions, once, cluster, applied_index, hash: expected, .. } = self;
        let applied_index = applied_index - cluster.index_offset;
        let script_log = Default::default();
        let query_work_max = Default::default();
        let mut machine = StateMachine {
            databases,
            sessions,
            once,
            cluster,
            users,
            applied_index,
            script_log,
            query_work_max,
        };
        machine.adopt_limits();
        let found = machine.state_hash();
        if found == expected { Ok(machine) } else { Err(RestoreError::Hash { found, expected }) }
    }

    fn record(&mut self, record: Record<'_>) -> Validation {
        if let Record::ExpiringField { deadline, .. } = record {
            ensure(self.cluster.version() >= since::FIELD_DEADLINES, "a record is too new")?;
            self.keys.store.check_deadline(Some(deadline.into()))?;
        }
        if let Some(element) = record.as_element() {
            return self.keys.element(element);
        }
        ensure(!self.keys.is_within_collection(), "a collection lacks elements")?;
        let is_reply = matches!(record, Record::Reply(_));
        ensure(is_reply || !self.reply.is_within_list(), "a reply lacks items")?;
        ensure(self.encoding != 1 || record.is_in_encoding_1(), "a record is too new")?;
        self.key_record(record)
    }

    /// Handles the records of the databases, and passes the others on.
    fn key_record(&mut self, record: Record<'_>) -> Validation {
        match record {
            Record::Pair { key: ByteSlice(key), value: ByteSlice(value), version, deadline } => {
                self.advance(Stage::Pairs)?;
                self.keys.key(key, LoadedValue::String(value), version, deadline)
            }
            Record::PatchedPair { key, value, version, deadline } => {
                self.advance(Stage::Pairs)?;
                ensure(self.cluster.version() >= since::PATCHED_STRINGS, "a record is too new")?;
                self.keys.key(key.0, LoadedValue::Patched(value.0), version, deadline)
            }
            Record::Tombstone { key: ByteSlice(key), index } => {
                self.advance(Stage::Tombstones)?;
                self.keys.store.tombstone(key, index)
            }
            Record::Collection(head) => {
                self.advance(Stage::Pairs)?;
                self.keys.start_collection(head)
            }
            Record::HeldPop(id, pop) => {
                self.advance(Stage::HeldPops)?;
                ensure(self.cluster.version() >= since::REDELIVERY, "a record is too new")?;
                self.keys.store.held_pop(id, pop)
            }
            Record::HeldElement(origin, ByteSlice(element)) => {
                self.advance(Stage::HeldPops)?;
                self.keys.store.held_element(origin, element)
            }
            Record::Leases(part) => {
                self.advance(Stage::Pairs)?;
                ensure(self.cluster.version() >= since::CLIENT_LEASES, "a record is too new")?;
                self.keys.store.lease_part(part, &mut self.keys.leases)
            }
            Record::Swapped { index } => {
                ensure(self.stage < Stage::Swapped, "a record is out of order")?;
                self.advance(Stage::Swapped)?;
                self.keys.swapped_at = index;
                ensure((1..=self.applied_index).contains(&index), "a swap's index is out of range")
            }
            Record::Database { database, horizon } => {
                self.advance(Stage::Swapped)?;
                self.stage = Stage::Pairs;
                self.keys.start_database(database, self.empty_store(horizon)?)?;
                self.keys.set_time_offset(&self.cluster);
                Ok(())
            }
            other => self.cluster_record(other),
        }
    }

    /// Handles the records that precede the databases, and passes the others on.
    fn cluster_record(&mut self, record: Record<'_>) -> Validation {
        match record {
            Record::Encoding(encoding) => {
                self.encoding = encoding;
                self.begin(Stage::Start, Stage::Encoding)
            }
            Record::Header { applied_index, clock_ms, horizon } => {
                self.begin(Stage::Encoding, Stage::Header)?;
                ensure(i64::try_from(applied_index).is_ok(), "the applied index is out of range")?;
                self.applied_index = applied_index;
                self.clock_ms = clock_ms;
                self.keys.store = self.empty_store(horizon)?;
                Ok(())
            }
            Record::Cluster(cluster) => {
                self.begin(Stage::Header, Stage::Cluster)?;
                self.keys.set_time_offset(&cluster);
                self.cluster = cluster;
                self.cluster.validate()
            }
            Record::Roster { revision, records } => {
                self.begin(Stage::Cluster, Stage::Roster)?;
                self.cluster.roster.load(revision, records)
            }
            Record::Users { was_ever_protected } => {
                self.users = Some(Users::start_loading(was_ever_protected));
                self.begin(Stage::Roster, Stage::Users)
            }
            Record::PeerSecret(secret) => {
                self.advance(Stage::Users)?;
                self.users.as_mut().ok_or("a record is out of order")?.set_peer_secret(secret);
                ensure(self.cluster.version() >= since::PEER_SECRET, "a record is too new")
            }
            Record::User { name: ByteSlice(name), user } => {
                self.advance(Stage::Users)?;
                let users = self.users.as_mut().ok_or("a record is out of order")?;
                users.load(name, *user, self.applied_index)
            }
            Record::ConfinedUser { name: ByteSlice(name), mut user, databases } => {
                self.advance(Stage::Users)?;
                ensure(self.cluster.version() >= since::DATABASE_RIGHTS, "a record is too new")?;
                user.listed_databases = Some(databases);
                let users = self.users.as_mut().ok_or("a record is out of order")?;
                users.load(name, *user, self.applied_index)
            }
            Record::UsersHistory(history) => {
                self.begin(Stage::Users, Stage::Pairs)?;
                self.users.as_mut().ok_or("a record is out of order")?.load_history(history)
            }
            Record::HasHadLease => {
                self.advance(Stage::Pairs)?;
                self.cluster.has_had_lease = true;
                Ok(())
            }
            Record::Budgets(budgets) => {
                self.advance(Stage::Pairs)?;
                self.cluster.set_member_budgets(budgets);
                ensure(self.cluster.version() >= since::ENTRY_BUDGETS, "a record is too new")
            }
            Record::Limits(limits) => {
                self.advance(Stage::Pairs)?;
                self.cluster.set_member_budgets(limits.0);
                ensure(self.cluster.version() >= since::STATE_LIMITS, "a record is too new")
            }
            Record::IndexOffset(offset) => {
                self.advance(Stage::Pairs)?;
                ensure(self.cluster.version() >= since::INDEX_OFFSET, "a record is too new")?;
                self.cluster.index_offset = offset;
                ensure(offset <= self.applied_index, "the index offset is out of range")
            }
            Record::ScriptTime { unix_us } => {
                self.advance(Stage::Pairs)?;
                self.script_time_us = unix_us;
                Ok(())
            }
            Record::Reserve(reserve) => {
                self.advance(Stage::Pairs)?;
                self.reserve = reserve;
                Ok(())
            }
            Record::DatabaseReserve(database, reserve) => {
                self.advance(Stage::Pairs)?;
                self.database_reserves.insert(database, reserve);
                ensure(self.cluster.version() >= since::DATABASE_LIMITS, "a record is too new")
            }
            Record::Notifications { flags } => {
                self.advance(Stage::Pairs)?;
                let notifications = Notifications::from_bits(flags);
                self.notifications = notifications.ok_or("a notification flag is unknown")?;
                Ok(())
            }
            other => self.client_record(other),
        }
    }

    /// Handles the records that follow the databases.
    fn client_record(&mut self, record: Record<'_>) -> Validation {
        match record {
            Record::Script { digest, text: ByteSlice(text), status, since_ms } => {
                self.advance(Stage::Scripts)?;
                ensure(since_ms <= self.clock_ms, "a script's last use is in the future")?;
                self.scripts.load(digest, StoredScript { text: text.into(), status, since_ms })
            }
            Record::Library(library) => {
                self.advance(Stage::Libraries)?;
                ensure(self.cluster.version() >= since::FUNCTIONS, "a record is too new")?;
                self.functions.load(library)
            }
            Record::Server { server, incarnation, low_water_mark } => {
                self.advance(Stage::Sessions)?;
                self.sessions.load_server(server, incarnation, low_water_mark)
            }
            Record::Range { first, last } => {
                self.advance(Stage::Sessions)?;
                self.sessions.load_range(first, last)
            }
            Record::Client { name: ByteSlice(name), last, used_at, used_ms } => {
                self.advance(Stage::Clients)?;
                let is_past = used_at <= self.applied_index && used_ms <= self.clock_ms;
                ensure(is_past, "a client's last use is in the future")?;
                self.once.load_client(name, last, used_at, used_ms)
            }
            Record::Reply(reply) => {
                self.advance(Stage::Clients)?;
                self.reply.push(reply)?.map_or(Ok(()), |reply| self.once.load_reply(reply))
            }
            Record::EvictedClient { fingerprint, last } => {
                self.advance(Stage::EvictedClients)?;
                let is_possible = (1..=self.applied_index).contains(&last);
                ensure(is_possible, "a client's sequence number is out of range")?;
                self.once.evicted.load(u64::from_le_bytes(fingerprint), last)
            }
            Record::Subscription { host, is_absent, subscription } => {
                self.advance(Stage::Subscriptions)?;
                self.channels.load(host, is_absent, &subscription)
            }
            Record::End { hash } => {
                self.advance(Stage::Complete)?;
                self.hash = hash;
                Ok(())
            }
            _ => Err("a record is out of order"),
        }
    }

    fn empty_store(&self, horizon: u64) -> Result<Loader, &'static str> {
        let is_past = horizon <= self.applied_index;
        ensure(is_past, "the tombstone horizon is beyond the applied index")?;
        Ok(Loader::new(self.applied_index, self.clock_ms, horizon))
    }

    /// Enters a single-record stage, which must directly follow `before`.
    fn begin(&mut self, before: Stage, stage: Stage) -> Validation {
        ensure(self.stage == before, "a record is out of order")?;
        self.stage = stage;
        Ok(())
    }

    /// Enters, or stays in, a stage after the header.
    fn advance(&mut self, stage: Stage) -> Validation {
        let is_open = self.stage >= Stage::Header && self.stage < Stage::Complete;
        ensure(is_open && self.stage <= stage, "a record is out of order")?;
        self.stage = stage;
        Ok(())
    }
}

/// Decodes the next record of the item with the number `item`, and removes it from `rest`.
#[inline]
pub(super) fn take_record<'a>(item: u64, rest: &mut &'a [u8]) -> Result<Record<'a>, RestoreError> {
    let malformed = |_| RestoreError::Damaged { item, what: "unknown or malformed record" };
    let (record, after) = postcard::take_from_bytes(rest).map_err(malformed)?;
    *rest = after;
    match record {
        Record::Encoding(found) if !is_supported(found) => Err(RestoreError::Encoding { found }),
        record => Ok(record),
    }
}
