//! Refuses writes when the cluster is out of disk space or memory.
//!
//! A server whose disk is filling up notifies its peers, and every gateway then refuses new writes
//! that could not be committed. A write that has already been sent to a full leader is not refused.
//! It waits or is retried, and since it may still be appended, its outcome at the deadline is
//! unknown.
//!
//! For example, n1 is the leader and its disk is full. A client of n2 gets NOSPACE, although n2 has
//! space. Once n3 becomes leader, n2 accepts writes again. If n3 fills up too, no majority can
//! acknowledge a write, and every server refuses them.
//!
//! Memory needs no messages, because all servers hold the same store. Without a limit, the store
//! would grow until the operating system killed every server, and again after every restart, so no
//! client could delete anything. `growth` keeps the writes in flight from overshooting the limit.
//! The writes that drain the store are not refused here: see `kv/store/reserve.rs`.
//! A database may have a limit of its own, which applies in the same way to the writes into it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::limits::DATABASES;
use crate::kv::database::{Database, DatabaseSet};
use crate::kv::request::Growth;
use crate::raft::types::ServerId;
use crate::server::gateway::message::PeerMessage;
use crate::server::gateway::request::Footprint;
use crate::server::gateway::{Gateway, Refusal, RequestKind};

/// How much disk space a server has left, in increasing order.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Level {
    /// Only terms and votes can be written.
    None,
    /// The remaining space is kept for a snapshot, and for writes that do not grow the store.
    Low,
    /// All writes are accepted.
    #[default]
    Ample,
}

impl Level {
    /// Classifies a server. `available_bytes` is the unused space that its journal has reserved,
    /// and `deletion_bytes` is the size of a deletion in the journal.
    ///
    /// Too little space for a deletion counts as none. The reservation never drops to exactly zero,
    /// and a deletion that does not fit would wait until its deadline.
    pub fn of(is_low: bool, available_bytes: u64, deletion_bytes: u64) -> Level {
        match is_low {
            false => Level::Ample,
            true if available_bytes < deletion_bytes => Level::None,
            true => Level::Low,
        }
    }
}

/// A server's disk usage, as reported to its peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Space {
    /// How much space is left.
    pub level: Level,
    /// The size of its data directory.
    pub used_bytes: u64,
    /// The largest size that its data directory may reach.
    pub limit_bytes: u64,
}

/// What a gateway knows about disk space and memory in its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server::gateway) struct ClusterSpace {
    pub(in crate::server::gateway) own: Space,
    /// The servers to notify of this server's level.
    listeners: Vec<ServerId>,
    /// The tick of the last notification.
    reported_at: u64,
    /// The peers that are low on space or full, with the tick of their last report.
    pub(in crate::server::gateway) peers: BTreeMap<ServerId, (Space, u64)>,
    /// The server whose lack of space causes writes to be refused.
    pub(in crate::server::gateway) full_server: Option<(ServerId, Space)>,
    /// The memory that the local store uses.
    pub(in crate::server::gateway) store_bytes: u64,
    /// The part of that in each database.
    database_bytes: [u64; DATABASES],
}

/// The memory of the store or of a database, and its limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    pub(crate) used_bytes: u64,
    pub(crate) limit_bytes: u64,
}

impl Usage {
    pub(crate) fn is_full(self) -> bool {
        self.used_bytes >= self.limit_bytes
    }
}

/// A server that is low on space repeats its report. After this many missed reports it is assumed
/// to have space again, because the message that said so may have been lost.
const MISSED_REPORTS_MAX: u64 = 4;

impl Gateway {
    /// Updates this server's disk usage, and notifies `listeners` if its level has changed.
    pub fn set_space(&mut self, space: Space, listeners: Vec<ServerId>) {
        let changed = space.level != self.space.own.level;
        self.space.own = space;
        self.space.listeners = listeners;
        if changed {
            self.report_space();
        }
    }

    /// Updates the memory that each database of the local store uses.
    pub(crate) fn set_database_bytes(&mut self, bytes: [u64; DATABASES]) {
        self.space.database_bytes = bytes;
    }

    pub(crate) fn store_usage(&self) -> Usage {
        Usage { used_bytes: self.space.store_bytes, limit_bytes: self.options.store_bytes_max }
    }

    /// The usage of those `databases` that have a limit.
    pub(crate) fn database_usage(
        &self,
        databases: DatabaseSet,
    ) -> impl Iterator<Item = (Database, Usage)> {
        (databases & self.limited_databases).iter().map(|database| {
            let used_bytes = self.space.database_bytes[database.position()];
            let limit_bytes = self.options.database_bytes_max[&database];
            (database, Usage { used_bytes, limit_bytes })
        })
    }

    /// A server's last known disk usage.
    pub fn space_of(&self, server: ServerId) -> Space {
        if server == self.id {
            return self.space.own;
        }
        self.space.peers.get(&server).map_or(Space::default(), |(space, _)| *space)
    }

    /// Sets the server whose lack of space causes writes to be refused, if any.
    pub fn set_full_server(&mut self, server: Option<ServerId>) {
        self.space.full_server = server.map(|server| (server, self.space_of(server)));
    }

    /// The server whose lack of space causes writes to be refused, if any.
    pub fn full_server(&self) -> Option<ServerId> {
        self.space.full_server.map(|(server, _)| server)
    }

    /// Records a peer's report of its disk usage.
    pub fn handle_space(&mut self, from: ServerId, space: Space) {
        match space.level {
            Level::Ample => self.space.peers.remove(&from),
            Level::None | Level::Low => self.space.peers.insert(from, (space, self.now)),
        };
    }

    /// Expires peers' old reports, and repeats our own while we are low on space.
    pub(in crate::server::gateway) fn tick_space(&mut self) {
        let now = self.now;
        let resend_ticks = self.options.resend_ticks;
        let is_fresh = |received_at: u64| now - received_at <= MISSED_REPORTS_MAX * resend_ticks;
        self.space.peers.retain(|_, (_, received_at)| is_fresh(*received_at));
        if self.space.own.level < Level::Ample && now - self.space.reported_at >= resend_ticks {
            self.report_space();
        }
    }

    fn report_space(&mut self) {
        self.space.reported_at = self.now;
        for &peer in &self.space.listeners {
            let queued = self.outbox.entry(peer).or_default();
            queued.retain(|message| !matches!(message, PeerMessage::Space(_)));
            queued.push(PeerMessage::Space(self.space.own));
        }
    }

    /// The reason to refuse this request for lack of disk space or memory, if there is one.
    pub(in crate::server::gateway) fn space_refusal(
        &self,
        request: &RequestKind,
        footprint: Footprint,
    ) -> Option<Refusal> {
        let RequestKind::Write(_) = request else { return None };
        let grows_store = footprint.growth != Growth::NONE;
        if self.store_is_full() && grows_store {
            let Usage { used_bytes, limit_bytes } = self.store_usage();
            return Some(Refusal::StoreFull { database: None, used_bytes, limit_bytes });
        }
        let full_database = self.database_usage(footprint.databases).find(|(_, it)| it.is_full());
        if let Some((database, Usage { used_bytes, limit_bytes })) = full_database {
            return Some(Refusal::StoreFull { database: Some(database), used_bytes, limit_bytes });
        }
        match self.space.full_server {
            Some((server, space)) if space.level == Level::None || grows_store => {
                Some(Refusal::NoSpace { server, space })
            }
            _ => self.large_write_refusal(footprint),
        }
    }
}
