//! Keeps new servers from founding a cluster that exists already.
//!
//! Servers made with `init` instead of `init --join` refuse the running cluster and are refused by
//! it. If they are a majority of their own list, they could elect a second leader. So a server that
//! meets a conflicting peer with a log suspends itself, durably.
//!
//! The conflict may just as well be the peer's fault, and a stale server must not stop a cluster.
//! So a server yields only while its own cluster is not *established*: no client has written to it,
//! and some initial member has not been seen to agree. Until then, yielding loses nothing.
//!
//! The server resumes once each of those peers has been recreated and accepts it, or when an
//! agreeing peer shows that the cluster is established after all.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::server::SharedServer;
use crate::kv::cluster::ClusterVersion;
use crate::kv::encoding;
use crate::limits::FOUNDING_DELAY_MS;
use crate::raft::types::{Index, Payload, ServerId};
use crate::server::Server;
use crate::storage::directory::{Conflicts, Identity, KnownPeers};
use crate::transport::handshake::{LogState, Verdict};

/// What the data directory says about the founding of the cluster.
pub struct FoundingRecord {
    /// The other initial members that have not been seen to agree with this server.
    unseen: BTreeSet<ServerId>,
    /// The server has joined a running cluster, or holds restored data.
    is_established: bool,
    /// The end of the log as `init` or `restore` left it.
    initial_index: Index,
    conflicts: Conflicts,
}

impl FoundingRecord {
    /// Collects the record from the files of a data directory.
    pub fn new(identity: &Identity, known: &KnownPeers, conflicts: Conflicts) -> FoundingRecord {
        let is_unseen = |id: &ServerId| *id != identity.server_id && known.last_seen(*id).is_none();
        let restored_at = identity.restored.as_ref().map(|origin| origin.snapshot.last.index);
        FoundingRecord {
            unseen: identity.membership.iter().copied().filter(is_unseen).collect(),
            is_established: identity.membership.is_empty() || restored_at.is_some(),
            initial_index: restored_at.unwrap_or(Index::ZERO),
            conflicts,
        }
    }
}

/// Suspends and resumes the server according to its handshakes.
pub struct Founding {
    server: Arc<SharedServer>,
    initial_index: Index,
    /// Held while `conflicts.json` is written, and locked before the server.
    record: Mutex<FoundingRecord>,
    started: Instant,
    /// The log was empty at the start, and some initial member has not been reached since.
    is_incomplete: AtomicBool,
}

impl Founding {
    /// Suspends the server if it was suspended before its restart.
    pub fn new(record: FoundingRecord, server: Arc<SharedServer>) -> Founding {
        let is_new = server.read(|it| it.raft().log().last_index() == Index::ZERO);
        let is_incomplete = AtomicBool::new(is_new && !record.unseen.is_empty());
        record.conflicts.peers().iter().for_each(|peer| log_conflict(*peer));
        server.update(|it| it.set_suspended(!record.conflicts.peers().is_empty()));
        let (initial_index, record) = (record.initial_index, Mutex::new(record));
        Founding { server, initial_index, record, started: Instant::now(), is_incomplete }
    }

    /// Whether this server must not win a pre-vote yet. An initial member that it has not reached
    /// may be the existing cluster, so the first election waits a moment for it.
    pub fn delays_election(&self) -> bool {
        self.is_incomplete.load(Ordering::Relaxed)
            && self.started.elapsed() < Duration::from_millis(FOUNDING_DELAY_MS)
    }

    /// How far the log of `server`, which is this one, has come.
    pub fn log_state(&self, server: &Server) -> LogState {
        let log = server.raft().log();
        let is_use = |index| match log.payload_at(Index(index)) {
            Payload::Noop => false,
            Payload::Membership(_) => true,
            Payload::Command(command) => encoding::decode_control(&command.0).is_none(),
        };
        let (base, last) = (log.base().index, log.last_index());
        if last == self.initial_index {
            LogState::Empty
        } else if base > self.initial_index || (base.0 + 1..=last.0).any(is_use) {
            LogState::Used
        } else {
            LogState::Started
        }
    }

    /// Takes the result of a handshake. `log` is `None` for a peer too old to report it, which may
    /// well have one.
    pub fn observe(&self, peer: ServerId, verdict: Verdict, log: Option<LogState>) {
        let mut record = self.record.lock();
        let mut peers = record.conflicts.peers().clone();
        match verdict {
            Verdict::Connected => {
                record.unseen.remove(&peer);
                self.is_incomplete.fetch_and(!record.unseen.is_empty(), Ordering::Relaxed);
                peers.remove(&peer);
                if log == Some(LogState::Used) {
                    record.is_established = true;
                    peers.clear();
                }
            }
            Verdict::Conflict if log != Some(LogState::Empty) && !self.is_established(&record) => {
                if peers.insert(peer) {
                    log_conflict(peer);
                }
            }
            _ => {}
        }
        if peers != *record.conflicts.peers() {
            self.server.update(|server| server.set_suspended(!peers.is_empty()));
            if let Err(error) = record.conflicts.set(peers) {
                log::error!("{error}");
            }
        }
    }

    /// The cluster version rises only while all members are connected to the leader.
    fn is_established(&self, record: &FoundingRecord) -> bool {
        record.is_established
            || record.unseen.is_empty()
            || self.server.read(|server| {
                self.log_state(server) == LogState::Used
                    || server.log_has_version(ClusterVersion::V2)
            })
    }
}

fn log_conflict(peer: ServerId) {
    log::error!(
        "{peer} already has a log of this cluster and does not match this server, which will not \
         form a second cluster. To join, recreate this server in an empty directory with `init \
         --join` and an unused id. If instead {peer} is obsolete, recreate {peer}, or stop it and \
         recreate this server"
    );
}
