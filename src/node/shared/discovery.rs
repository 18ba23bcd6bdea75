//! Peer discovery: finds servers in `cluster.toml`, at startup and later.
//!
//! The file says where servers are, and the log says which of them vote. The file is read again
//! when a server connects or is added, so a server can join or change its address without a restart
//! of the others. All other changes to the file take effect at the next start.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::links::Links;
use super::log_sampler::LogSampler;
use super::notifier::{Wakeups, notifier};
use super::peers::Peers;
use crate::config::{ClusterFile, Member};
use crate::node::error::ServeError;
use crate::raft::types::ServerId;
use crate::transport::handshake::{ClusterVersions, Identity, PeerHistory, Run, Standing, Verdict};

/// How long to wait for another thread that is reading the file. Without a timeout, a hung disk
/// would block one more thread at each connection from an unknown server.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Starts a peer's sender thread, given the wakeups to send and to redial.
pub type StartSender =
    Box<dyn Fn(ServerId, Wakeups, Wakeups) -> Result<(), ServeError> + Send + Sync>;

/// Adds peers, each with a link and a sender thread.
pub struct Discovery {
    /// The path of `cluster.toml`.
    pub file: PathBuf,
    /// The cluster id that the file must have.
    pub cluster: String,
    /// Where links are added.
    pub links: Arc<Links>,
    /// Where addresses are added.
    pub peers: Arc<Peers>,
    /// Called once for each new peer.
    pub start_sender: StartSender,
    /// Lets one thread at a time read the file and add a peer.
    pub reading: Mutex<()>,
    /// Limits the warnings about unknown servers.
    pub warnings: LogSampler,
}

impl Discovery {
    /// Adds a peer that is not known yet.
    pub fn add_peer(&self, member: Member) -> Result<(), ServeError> {
        let peer = ServerId(member.id);
        let ((send, send_wakeups), (redial, redial_wakeups)) = (notifier(), notifier());
        // In this order: a known peer must have a link, and a link must have a sender.
        (self.start_sender)(peer, send_wakeups, redial_wakeups)?;
        self.links.add(peer, send, redial);
        self.peers.add(member);
        self.links.to(peer).check();
        Ok(())
    }

    /// Reads the file and adds `server` or updates its addresses.
    pub fn look_up(&self, server: ServerId) -> Result<(), String> {
        let reading = self.reading.try_lock_for(LOCK_TIMEOUT);
        let _reading = reading.ok_or("reading cluster.toml is taking too long")?;
        let config = ClusterFile::load(&self.file).map_err(|error| error.to_string())?;
        let file = self.file.display();
        if config.cluster.id != self.cluster {
            return Err(format!("{file} now belongs to cluster {:?}", config.cluster.id));
        }
        let found = config.members().into_iter().find(|member| member.id == server.0);
        let member = found.ok_or_else(|| format!("{file} names no server {}", server.0))?;
        match self.peers.member(server) {
            Some(known) if known == member => Ok(()),
            Some(_) => {
                log::info!("{file} has new addresses for server={server}");
                self.peers.add(member);
                self.links.to(server).check();
                Ok(())
            }
            None => {
                log::info!("{file} names a new server={server} peer={}", member.peer);
                self.add_peer(member).map_err(|error| error.to_string())
            }
        }
    }
}

/// For incoming handshakes: an unknown server is looked up in the file before it is refused.
impl PeerHistory for Discovery {
    fn last_met(&self, peer: ServerId) -> Option<Run> {
        self.peers.last_met(peer)
    }

    fn recognise(&self, theirs: &Identity, our_run: Option<Run>) -> Result<(), String> {
        self.peers.recognise(theirs, our_run)
    }

    fn cluster_versions(&self) -> ClusterVersions {
        self.peers.cluster_versions()
    }

    fn standing(&self, peer: ServerId) -> Option<Standing> {
        self.peers.standing(peer)
    }

    fn observe(&self, peer: ServerId, verdict: Verdict, theirs: Option<Standing>) {
        self.peers.observe(peer, verdict, theirs);
    }

    fn note_cluster_version(&self, peer: ServerId, supported: u32) {
        self.peers.note_cluster_version(peer, supported);
    }

    fn has_become_a_peer(&self, server: ServerId) -> bool {
        let found = self.look_up(server);
        if let Err(reason) = &found
            && let Some(times) = self.warnings.count(reason, Instant::now())
        {
            log::warn!("unknown server {server} tried to connect times={times}: {reason}");
        }
        found.is_ok()
    }
}
