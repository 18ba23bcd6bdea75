//! The arguments of CLIENT LIST, CLIENT KILL and CONFIG SET.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::kv::bytes::Bytes;
use crate::kv::store::Notifications;

/// Selects connections. One must meet every condition that is given. Servers send it to each other,
/// so the field order is the wire format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFilter {
    /// It has one of these ids.
    pub ids: Option<BTreeSet<u64>>,
    /// It is of this type.
    pub kind: Option<ClientKind>,
    /// The client has this address, as CLIENT LIST shows it.
    pub address: Option<Bytes>,
    /// The server's end has this address.
    pub local_address: Option<Bytes>,
    /// It belongs to this user.
    pub user: Option<Bytes>,
    /// It has been open for at least this many seconds.
    pub age_s_min: u64,
    /// It is not the connection that has sent the command.
    pub skips_caller: bool,
}

/// The `TYPE` of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClientKind {
    /// `normal`: it sends requests and reads their replies.
    Normal,
    /// `pubsub`: it has a FEED or a subscription.
    Subscriber,
    /// `master` or `replica`. There are none, because servers connect on the peer port.
    Replication,
}

/// What a CONFIG SET changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// The slow log.
    pub slow_log: SlowLogSettings,
    /// The size of the store at which this server refuses writes that may grow it. 0 is no limit.
    pub max_memory_bytes: Option<u64>,
    /// The names and values of the settings that only CONFIG GET shows.
    pub ignored: Vec<(&'static str, String)>,
    /// The keyspace notifications of the whole cluster.
    pub(crate) notifications: Option<Notifications>,
    /// The user has no right to CONFIG SET, so the command must fail unless it changes nothing.
    pub(crate) lacks_right: bool,
}

impl Settings {
    /// Whether the server behaves differently afterwards.
    pub(crate) fn have_effect(&self) -> bool {
        self.have_local_effect() || self.notifications.is_some()
    }

    /// The same, apart from the keyspace notifications.
    pub(crate) fn have_local_effect(&self) -> bool {
        self.slow_log != SlowLogSettings::default() || self.max_memory_bytes.is_some()
    }
}

/// New settings of the slow log. `None` keeps the current value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SlowLogSettings {
    /// The latency from which a request is logged, in microseconds. With -1 none is.
    pub threshold_us: Option<i64>,
    /// How many entries are kept.
    pub entries_max: Option<usize>,
}

impl SlowLogSettings {
    /// The name of `threshold_us` in CONFIG.
    pub(crate) const THRESHOLD: &str = "slowlog-log-slower-than";
    /// The name of `entries_max` in CONFIG.
    pub(crate) const ENTRIES_MAX: &str = "slowlog-max-len";
}
