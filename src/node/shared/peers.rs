//! The other servers: their addresses, and the incarnations of them that this server has seen.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};

use super::founding::Founding;
use super::server::SharedServer;
use crate::config::{Effective, Member, TlsMode};
use crate::kv::cluster::ClusterVersion;
use crate::raft::types::ServerId;
use crate::server::RemovalNotice;
use crate::storage::directory::{KnownPeers, PeerIncarnation};
use crate::storage::journal::REPLACEMENT_ADVICE;
use crate::tls::TlsCredentials;
use crate::transport::dial::Dialler;
use crate::transport::handshake::{ClusterVersions, Identity, PeerHistory, Run, Standing, Verdict};
use crate::transport::secure::PeerTls;

/// The other servers in `cluster.toml`.
pub struct Peers {
    identity: Identity,
    server: Arc<SharedServer>,
    members: RwLock<BTreeMap<ServerId, Member>>,
    /// The address from which each peer last connected.
    source_addresses: Mutex<BTreeMap<ServerId, IpAddr>>,
    /// Backed by a file, and held while that file is written.
    known: Mutex<KnownPeers>,
    http_addresses: BTreeMap<u32, String>,
    founding: Founding,
    tls: Option<PeerTls>,
}

impl Peers {
    /// No members yet. `identity` is this server's own.
    pub fn new(
        config: &Effective,
        identity: Identity,
        known: KnownPeers,
        founding: Founding,
        server: Arc<SharedServer>,
        tls: Option<PeerTls>,
    ) -> Peers {
        let (members, source_addresses) = (RwLock::default(), Mutex::default());
        Peers {
            identity,
            server,
            members,
            source_addresses,
            known: Mutex::new(known),
            http_addresses: config.http_addresses.clone(),
            founding,
            tls,
        }
    }

    /// How connections with peers are secured; `None` if they are all plain.
    pub fn tls(&self) -> Option<&PeerTls> {
        self.tls.as_ref()
    }

    /// Makes connections to `peer`, with this timeout for each attempt.
    pub fn dialler(&self, peer: ServerId, timeout: Duration) -> Dialler<'_> {
        Dialler { ours: &self.identity, peer, timeout, tls: self.tls() }
    }

    /// Whether the cluster is still being founded.
    pub fn founding(&self) -> &Founding {
        &self.founding
    }

    /// Adds a peer, or replaces its addresses.
    pub fn add(&self, member: Member) {
        self.members.write().insert(ServerId(member.id), member);
    }

    /// The addresses of one peer.
    pub fn member(&self, peer: ServerId) -> Option<Member> {
        self.members.read().get(&peer).cloned()
    }

    /// The advertised HTTP address of a server, which may be this one.
    #[allow(dead_code)]
    pub fn http_address(&self, server: ServerId) -> Option<String> {
        self.http_addresses.get(&crate::naming::place(server.0)).cloned()
    }

    /// The server that `id` stands for: a place means its current server.
    #[allow(dead_code)]
    pub fn resolve(&self, id: u32) -> ServerId {
        let all = self.ids().into_iter().chain([self.identity.server]);
        all.filter(|it| crate::naming::place(it.0) == id).max().unwrap_or(ServerId(id))
    }

    /// All peers, ordered by id.
    pub fn members(&self) -> Vec<Member> {
        self.members.read().values().cloned().collect()
    }

    /// What this server presents in a handshake.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The ids of all peers.
    pub fn ids(&self) -> Vec<ServerId> {
        self.members.read().keys().copied().collect()
    }

    /// The peer's configured address, which is resolved again at every dial.
    pub fn address(&self, peer: ServerId) -> String {
        self.members.read()[&peer].peer.clone()
    }

    /// Records where a peer has connected from.
    pub fn set_source_address(&self, peer: ServerId, address: IpAddr) {
        self.source_addresses.lock().insert(peer, address);
    }

    /// An address for a peer whose name does not resolve: the host it last connected from, with its
    /// configured port.
    pub fn fallback_address(&self, peer: ServerId) -> Option<String> {
        let address = self.address(peer);
        let (_, port) = address.rsplit_once(':')?;
        let host = *self.source_addresses.lock().get(&peer)?;
        Some(SocketAddr::new(host, port.parse().ok()?).to_string())
    }

    /// Checks a peer's identity again and records it on disk. Called once the peer has accepted
    /// this server too.
    pub fn record(&self, theirs: &Identity) -> Result<(), String> {
        let recorded = self.known.lock().check_and_record(theirs.server, incarnation_of(theirs));
        recorded.map_err(|error| error.to_string())
    }
}

impl PeerHistory for Peers {
    fn last_met(&self, peer: ServerId) -> Option<Run> {
        let known = self.known.lock();
        known
            .last_seen(peer)
            .map(|&PeerIncarnation { incarnation, run_id, .. }| Run { incarnation, run_id })
    }

    /// Accepts a peer that has the same data directory as before, unless it is an older incarnation
    /// or a second process in the same incarnation (S20, S44, S45).
    fn recognise(&self, theirs: &Identity, our_run: Option<Run>) -> Result<(), String> {
        let Identity { server, incarnation, run_id, .. } = self.identity;
        let our_run = our_run.map(|run| (run.incarnation, run.run_id));
        let peer = theirs.server;
        let is_other = |directory| self.server.read(|it| it.is_other_directory(peer, directory));
        let is_other_directory = theirs.directory.is_some_and(is_other);
        let mut known = self.known.lock();
        known.check(peer, incarnation_of(theirs)).map_err(|error| error.to_string())?;
        if is_other_directory {
            return Err(format!(
                "{peer} comes with another data directory than the cluster has recorded for that \
                 id, and an id is never reused. Only the original may be used; if that is lost, \
                 {REPLACEMENT_ADVICE}"
            ));
        }
        let checked = known.check_own_history(server, (incarnation, run_id), peer, our_run);
        checked.map_err(|error| error.to_string())
    }

    fn standing(&self, peer: ServerId) -> Option<Standing> {
        Some(self.server.read(|server| self.founding.standing(server, peer)))
    }

    fn observe(&self, peer: ServerId, verdict: Verdict, theirs: Option<Standing>) {
        let theirs = theirs.as_ref();
        match verdict {
            Verdict::Connected => self.founding.observe_agreement(peer, theirs),
            Verdict::Conflict => {
                self.founding.observe_conflict(peer, theirs, self.last_met(peer).is_some());
            }
            // A removed server that has also left `cluster.toml` gets no frames, only refusals.
            Verdict::NotListed => {
                if let Some(committed) = theirs.and_then(|it| it.removed_at) {
                    let notice = RemovalNotice { committed };
                    self.server.update(|it| it.step_removal_notice(peer, notice));
                }
            }
            Verdict::Welcomed => {}
        }
    }

    fn cluster_versions(&self) -> ClusterVersions {
        let required = self.server.read(|server| server.required_version());
        ClusterVersions { supported: ClusterVersion::LATEST.0, required: required.0 }
    }

    fn note_cluster_version(&self, peer: ServerId, supported: u32) {
        self.server.update(|server| server.report_version(peer, ClusterVersion(supported)));
    }
}

/// The settings for TLS between servers; `None` if it is off.
pub fn peer_tls(config: &Effective, credentials: Option<&Arc<TlsCredentials>>) -> Option<PeerTls> {
    let tls = config.tls.as_ref().filter(|tls| tls.peers != TlsMode::Off)?;
    Some(PeerTls {
        credentials: Arc::clone(credentials.expect("they are loaded if a port uses TLS")),
        is_required: tls.peers == TlsMode::Required,
        timeout: Duration::from_millis(tls.handshake_ms),
    })
}

fn incarnation_of(identity: &Identity) -> PeerIncarnation {
    let Identity { incarnation, run_id, directory, .. } = *identity;
    PeerIncarnation { incarnation, run_id, directory }
}
