//! The other servers: their addresses, and the incarnations of them that this server has seen.

pub(crate) mod addresses;
pub mod inquiries;
pub mod pending_handshakes;
pub mod port;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use self::addresses::{AddressBook, Cache};
use super::ext::membership::founding::{Founding, FoundingFacts};
use super::shared_server::SharedServer;
use crate::config::limits::ADDRESS_BYTES_MAX;
use crate::config::naming::place;
use crate::config::{Addresses, Member, ServerConfig, TlsMode, check_advertised};
use crate::kv::cluster::{ClusterVersion, IdUse};
use crate::locks::{Mutex, RwLock};
use crate::raft::types::ServerId;
use crate::server::RemovalNotice;
use crate::storage::directory::{KnownPeers, PeerIncarnation};
use crate::storage::journal::REPLACEMENT_ADVICE;
use crate::transport::dial::Dialler;
use crate::transport::handshake::{
    ClusterVersions, Identity, Introduction, PeerHistory, Run, Standing, Verdict,
};
use crate::transport::secure::{PeerSecurity, PeerTls};
use crate::transport::tls::TlsCredentials;

pub struct Peers {
    identity: Identity,
    /// The addresses with which this server was started, and the revision that had them pinned.
    own: (Addresses, Option<u64>),
    server: Arc<SharedServer>,
    /// Discovery changes it. No other lock is taken while it is held.
    pub(super) book: RwLock<AddressBook>,
    /// By place, the address from which a peer last connected.
    source_addresses: Mutex<BTreeMap<u32, IpAddr>>,
    /// By place, the peer address in a peer's last hello.
    announced_addresses: Mutex<BTreeMap<u32, String>>,
    /// By place, the Sentinel address that a server has announced, or until then that in the file.
    sentinel_addresses: Mutex<BTreeMap<u32, String>>,
    /// Backed by a file, and held while that file is written.
    known: Mutex<KnownPeers>,
    pub founding: Founding,
    /// The last cluster that has dialled this server and differs from its own only by a restore.
    pub rival_cluster: Mutex<Option<(String, Instant)>>,
    security: PeerSecurity,
}

impl Peers {
    /// Reads the address cache. `identity` is this server's own.
    pub fn new(
        config: &ServerConfig,
        identity: Identity,
        known: KnownPeers,
        founding: FoundingFacts,
        server: &Arc<SharedServer>,
        security: PeerSecurity,
    ) -> Arc<Peers> {
        let cache = Cache::load(config).unwrap_or_else(|error| {
            log::warn!("ignoring the address cache in {}: {error}", config.data.display());
            Cache::default()
        });
        let mut book = AddressBook::new(config.blocks(), cache);
        book.note_server(config.id);
        let mut sentinel_addresses = config.sentinel_addresses.clone();
        sentinel_addresses.extend(config.sentinel_address().map(|it| (place(config.id), it)));
        Arc::new(Peers {
            identity,
            own: (config.addresses(), book.pinned_at(config.id)),
            server: Arc::clone(server),
            book: RwLock::new(book),
            source_addresses: Mutex::default(),
            announced_addresses: Mutex::default(),
            sentinel_addresses: Mutex::new(sentinel_addresses),
            known: Mutex::new(known),
            founding: Founding::new(founding, Arc::clone(server)),
            rival_cluster: Mutex::default(),
            security,
        })
    }

    pub fn security(&self) -> &PeerSecurity {
        &self.security
    }

    /// Makes connections to `peer`, with this timeout for each attempt.
    pub fn dialler(&self, peer: ServerId, timeout: Duration) -> Dialler<'_> {
        Dialler { ours: &self.identity, peer, timeout, security: &self.security }
    }

    /// The addresses in force for a server, unless it is unknown or has been replaced. This
    /// server's own are those that it listens on.
    pub fn addresses(&self, server: ServerId) -> Option<Addresses> {
        if server == self.identity.server {
            return Some(self.own.0.clone());
        }
        self.book.read().addresses(server.0)
    }

    /// Like `addresses`, with the id.
    pub fn member(&self, server: ServerId) -> Option<Member> {
        self.addresses(server).map(|addresses| addresses.member(server.0))
    }

    pub fn http_address(&self, server: ServerId) -> Option<String> {
        self.addresses(server)?.http
    }

    pub fn sentinel_address(&self, server: ServerId) -> Option<String> {
        self.sentinel_addresses.lock().get(&place(server.0)).cloned()
    }

    /// Records what a peer has announced. An invalid address counts as none, because it would be
    /// sent to clients.
    pub fn set_sentinel_address(&self, peer: ServerId, address: Option<&str>) {
        let mut addresses = self.sentinel_addresses.lock();
        match address.filter(|it| it.len() <= ADDRESS_BYTES_MAX && check_advertised(it).is_ok()) {
            Some(address) => addresses.insert(place(peer.0), address.to_owned()),
            None => addresses.remove(&place(peer.0)),
        };
    }

    /// The server that `id` stands for: a place means its current server.
    pub fn resolve(&self, id: u32) -> ServerId {
        let current = self.book.read().current(id).filter(|_| id == place(id));
        ServerId(current.unwrap_or(id))
    }

    /// All peers that have a link, ordered by id.
    pub fn members(&self) -> Vec<Member> {
        self.ids().into_iter().filter_map(|peer| self.member(peer)).collect()
    }

    /// What this server presents in a handshake.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    pub fn ids(&self) -> Vec<ServerId> {
        self.server.channels.links.ids()
    }

    /// Records where a peer has connected from.
    pub fn set_source_address(&self, peer: ServerId, address: IpAddr) {
        self.source_addresses.lock().insert(place(peer.0), address);
    }

    /// A substitute for a peer's `address` that does not resolve: the host it last connected from,
    /// with the same port.
    pub fn source_address(&self, peer: ServerId, address: &str) -> Option<String> {
        let (_, port) = address.rsplit_once(':')?;
        let host = *self.source_addresses.lock().get(&place(peer.0))?;
        Some(SocketAddr::new(host, port.parse().ok()?).to_string())
    }

    /// Records the address at which a peer says that it listens.
    pub(super) fn set_announced_address(&self, peer: ServerId, address: String) {
        self.announced_addresses.lock().insert(place(peer.0), address);
    }

    /// Where a peer may still listen although it has been given a new address. It is never used
    /// instead of an address in this host's file, which may name a proxy on purpose.
    pub fn announced_address(&self, peer: ServerId) -> Option<String> {
        let announced = self.announced_addresses.lock().get(&place(peer.0)).cloned();
        announced.filter(|_| !self.book.read().follows_file(peer.0))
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
        let PeerIncarnation { incarnation, run_id, .. } = *self.known.lock().last_seen(peer)?;
        Some(Run { incarnation, run_id })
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

    fn introduction(&self, peer: ServerId) -> Option<Introduction> {
        let (Addresses { client, peer: address, http, .. }, pinned_at) = self.own.clone();
        // After a restart the state machine is behind the cache until there is a leader.
        let acceptor_directory = match self.server.read(|it| it.cluster().id_use(peer.0)) {
            IdUse::Directory(directory) => Some(directory),
            IdUse::Unused | IdUse::UnknownDirectory => self.book.read().directory(peer.0),
        };
        let peer = address;
        let roster_revision = self.book.read().revision();
        Some(Introduction { client, peer, http, pinned_at, roster_revision, acceptor_directory })
    }

    fn observe(&self, peer: ServerId, verdict: Verdict, theirs: Option<Standing>) {
        let theirs = theirs.as_ref();
        match verdict {
            Verdict::Connected => self.founding.observe_agreement(peer, theirs),
            Verdict::Conflict => {
                self.founding.observe_conflict(peer, theirs, self.last_met(peer).is_some());
            }
            // A server that was replaced, or has left `cluster.toml`, gets only refusals.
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
        let required = self.server.read(|server| server.version_for_peers());
        ClusterVersions { supported: ClusterVersion::LATEST.0, required: required.0 }
    }

    fn note_cluster_version(&self, peer: ServerId, supported: u32) {
        self.server.update(|server| server.report_version(peer, ClusterVersion(supported)));
    }
}

/// The settings for TLS between servers; `None` if it is off.
pub fn peer_tls(
    config: &ServerConfig,
    credentials: Option<&Arc<TlsCredentials>>,
) -> Option<PeerTls> {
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
