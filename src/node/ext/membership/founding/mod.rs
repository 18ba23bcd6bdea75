//! Keeps new servers from founding a cluster that exists already.
//!
//! Servers made with `init` or `restore` instead of `init --join` refuse the running cluster and
//! are refused by it. If they are a majority of their own list, they could elect a second leader.
//! So a server that meets a conflicting peer may suspend itself, durably. [`rule`] says when, and
//! this module supplies the facts and acts on the answer.

mod rule;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rule::{Conflict, Founder, Stage, suspends};

use crate::config::limits::FOUNDING_DELAY_MS;
use crate::kv::request::encoding::{self, EntryBody};
use crate::kv::users::UserChange;
use crate::locks::Mutex;
use crate::node::shared_server::SharedServer;
use crate::raft::types::{Index, Payload, ServerId};
use crate::server::Server;
use crate::storage::directory::{Conflicts, DataDirectory, Founders, KnownPeers};
use crate::transport::handshake::{LogState, Standing};

/// What the data directory says about the founding of the cluster.
pub struct FoundingFacts {
    /// In order, and empty if the server has joined a running cluster.
    initial_members: Vec<ServerId>,
    /// The end of the log as `restore` left it.
    restored_at: Option<Index>,
    founders: Option<Founders>,
    /// Held while `conflicts.json` is written, and locked before the server.
    progress: Mutex<Progress>,
}

/// What the handshakes have shown so far.
struct Progress {
    /// The other initial members that have not been seen to agree with this server.
    unseen: BTreeSet<ServerId>,
    /// An agreeing peer has reported a log that is `Used`.
    has_used_peer: bool,
    /// The server is suspended while there are any.
    conflicts: Conflicts,
}

impl FoundingFacts {
    /// Collects them from the files of a data directory.
    pub fn new(
        directory: &DataDirectory,
        known: &KnownPeers,
        conflicts: Conflicts,
    ) -> FoundingFacts {
        let identity = directory.identity();
        let members: BTreeSet<ServerId> = identity.membership.iter().copied().collect();
        let is_unseen = |id: &ServerId| *id != identity.server_id && known.last_seen(*id).is_none();
        let unseen = members.iter().copied().filter(is_unseen).collect();
        FoundingFacts {
            initial_members: members.into_iter().collect(),
            restored_at: identity.restored.as_ref().map(|origin| origin.snapshot.last.index),
            founders: directory.founders(),
            progress: Mutex::new(Progress { unseen, has_used_peer: false, conflicts }),
        }
    }
}

/// Suspends and resumes the server according to its handshakes.
pub struct Founding {
    server: Arc<SharedServer>,
    facts: FoundingFacts,
    started: Instant,
    /// The log was empty at the start, and some initial member has not been reached since.
    awaits_members: AtomicBool,
}

impl Founding {
    /// Suspends the server if it was suspended before its restart.
    pub fn new(mut facts: FoundingFacts, server: Arc<SharedServer>) -> Founding {
        let last_index = server.read(|it| it.raft().log().last_index());
        let is_new = last_index == facts.restored_at.unwrap_or(Index::ZERO);
        let Progress { unseen, conflicts, .. } = facts.progress.get_mut();
        conflicts.peers().keys().for_each(|peer| log_conflict(*peer, conflicts));
        server.update(|it| it.set_suspended(!conflicts.peers().is_empty()));
        let awaits_members = AtomicBool::new(is_new && !unseen.is_empty());
        Founding { server, facts, started: Instant::now(), awaits_members }
    }

    /// The directories that `serve --bootstrap` has founded the cluster with, if this is one.
    pub fn founders(&self) -> Option<Founders> {
        self.facts.founders.clone()
    }

    /// Whether this server must not win a pre-vote yet. An initial member that it has not reached
    /// may be the existing cluster, so the first election waits a moment for it.
    pub fn delays_election(&self) -> bool {
        self.awaits_members.load(Ordering::Relaxed)
            && self.started.elapsed() < Duration::from_millis(FOUNDING_DELAY_MS)
    }

    /// What `server`, which is this one, reports to `peer`.
    pub fn standing(&self, server: &Server, peer: ServerId) -> Standing {
        Standing {
            log: self.log_state(server),
            removed_at: server.removal_notice(peer).map(|notice| notice.committed),
            voters: server.raft().membership().servers().collect(),
            began_empty: self.facts.restored_at.is_none() && !self.facts.initial_members.is_empty(),
        }
    }

    /// Takes a handshake in which each side has accepted the other. That may resume the server.
    pub fn observe_agreement(&self, peer: ServerId, theirs: Option<&Standing>) {
        let mut progress = self.facts.progress.lock();
        let was_last = progress.unseen.remove(&peer) && progress.unseen.is_empty();
        self.awaits_members.fetch_and(!progress.unseen.is_empty(), Ordering::Relaxed);
        progress.has_used_peer |= theirs.is_some_and(|it| it.log == LogState::Used);
        let mut peers = progress.conflicts.peers().clone();
        if peers.is_empty() {
            return;
        }
        let ours = self.founder(&progress);
        peers.retain(|id, voters| *id != peer && suspends(ours, Conflict::Recorded { voters }));
        if peers.is_empty() {
            log::info!("no conflicting peer remains, so this server resumes");
        } else if was_last {
            log::warn!("all initial members agree, but the other cluster may still be running");
        }
        self.record(&mut progress.conflicts, peers);
    }

    /// Takes a handshake with a conflicting peer. That may suspend the server.
    pub fn observe_conflict(&self, peer: ServerId, theirs: Option<&Standing>, used_to_agree: bool) {
        let mut progress = self.facts.progress.lock();
        if suspends(self.founder(&progress), Conflict::New { standing: theirs, used_to_agree }) {
            let mut peers = progress.conflicts.peers().clone();
            let voters = theirs.map(|it| it.voters.clone()).unwrap_or_default();
            if peers.insert(peer, voters).is_none() {
                log_conflict(peer, &progress.conflicts);
            }
            self.record(&mut progress.conflicts, peers);
        }
    }

    fn record(&self, conflicts: &mut Conflicts, peers: BTreeMap<ServerId, BTreeSet<ServerId>>) {
        if peers != *conflicts.peers() {
            self.server.update(|server| server.set_suspended(!peers.is_empty()));
            if let Err(error) = conflicts.set(peers) {
                log::error!("{error}");
            }
        }
    }

    fn founder(&self, progress: &Progress) -> Founder<'_> {
        let has_joined = self.facts.initial_members.is_empty();
        let stage = self.server.read(|server| {
            if has_joined || progress.has_used_peer || self.log_state(server) == LogState::Used {
                Stage::Used
            } else if progress.unseen.is_empty() {
                Stage::Complete
            } else {
                Stage::Incomplete
            }
        });
        let is_restored = self.facts.restored_at.is_some();
        Founder { stage, initial_members: &self.facts.initial_members, is_restored }
    }

    fn log_state(&self, server: &Server) -> LogState {
        let log = server.raft().log();
        let initial_index = self.facts.restored_at.unwrap_or(Index::ZERO);
        if log.last_index() == initial_index {
            LogState::Empty
        } else if log.base().index > initial_index || has_entry(server, is_use) {
            LogState::Used
        } else {
            LogState::Started
        }
    }
}

/// A leader appends its control entries, the first password and the servers' secret without any
/// client. It demands the secret only once every voter has stored it, so all have then agreed.
fn is_use(payload: &Payload) -> bool {
    match payload {
        Payload::Noop => false,
        Payload::Membership(_) => true,
        Payload::Command(command) if encoding::is_user_change(&command.0) => !matches!(
            encoding::decode(&command.0),
            Ok(EntryBody::UserChange(_, UserChange::FirstPassword(_) | UserChange::PeerSecret(_)))
        ),
        Payload::Command(command) => encoding::decode_control(&command.0).is_none(),
    }
}

fn has_entry(server: &Server, matches: impl Fn(&Payload) -> bool) -> bool {
    let log = server.raft().log();
    (log.base().index.0 + 1..=log.last_index().0).any(|at| matches(log.payload_at(Index(at))))
}

fn log_conflict(peer: ServerId, conflicts: &Conflicts) {
    log::error!(
        "{peer} already has a log of this cluster and does not match this server, which will not \
         form a second cluster. To join, recreate this server in an empty directory with `init \
         --join` and an unused id. If instead {peer} is obsolete, stop it and the rest of its \
         cluster for good; then stop this server, delete {} and start it again",
        conflicts.path().display()
    );
}
