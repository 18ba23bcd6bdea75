//! Peer discovery: keeps a link and a sender thread for each server that this one must reach.
//!
//! The [address book](crate::node::peers::addresses) says where servers are, and the log says which
//! of them vote. These servers get a link:
//!
//! - the current server of each place, unless the roster says that it was removed;
//! - the voters and the learner;
//! - a removed server while it is connected, so that it is told of its removal and can be added
//!   again.
//!
//! `cluster.toml` is read again when a server connects or is added, so a server can join or change
//! its address without a restart of the others. All other changes to the file take effect at the
//! next start.

mod acceptance;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::for_roster;
use crate::config::naming::{configured_cluster, place};
use crate::config::{Addresses, ClusterConfig, ServerConfig};
use crate::kv::cluster::IdUse;
use crate::kv::roster::Roster;
use crate::locks::Mutex;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::links::Links;
use crate::node::logging::sampler::LogSampler;
use crate::node::notifier::Notifier;
use crate::node::peers::Peers;
use crate::node::peers::addresses::{AddressBook, Cache, Listing};
use crate::node::shared_server::SharedServer;
use crate::node::spawner::Spawner;
use crate::node::threads::peer_sender;
use crate::raft::types::ServerId;
use crate::server::Server;

/// The pause after the address cache could not be written, on a full disk for example.
const ADDRESS_CACHE_RETRY_MS: u64 = 1000;

/// How long to wait for another thread that is reading the file. Without a timeout, a hung disk
/// would block one more thread at each connection from an unknown server.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// Adds and removes peers.
pub struct Discovery {
    config: ServerConfig,
    server: Arc<SharedServer>,
    links: Arc<Links>,
    peers: Arc<Peers>,
    threads: Arc<Spawner<Node>>,
    /// Makes the discovery thread read the file.
    read_again: Notifier,
    /// Lets one thread at a time read the file.
    reading: Mutex<()>,
    /// Lets one thread at a time change the links. It is locked before the server, and never held
    /// during I/O.
    state: Mutex<State>,
    /// The cache as it is on disk, and when writing it has last failed.
    stored: Mutex<(Cache, Option<Instant>)>,
    /// Limits the log lines about unknown servers.
    warnings: LogSampler,
}

#[derive(Default)]
struct State {
    /// What the links were last adapted to.
    view: View,
    /// The number of open connections from each peer that has any.
    incoming: BTreeMap<ServerId, usize>,
    /// The addresses in force when they were last logged and reported, this server's included.
    addresses: BTreeMap<ServerId, Addresses>,
}

/// What the server says about its peers.
#[derive(Default, PartialEq, Eq)]
struct View {
    roster: Roster,
    /// The voters and the learner.
    members: BTreeSet<ServerId>,
    /// The recorded data directory of each server in the roster.
    directories: Vec<(u32, u64)>,
}

impl View {
    fn of(server: &Server) -> View {
        let raft = server.raft();
        let roster = server.roster().clone();
        let directory = |id| match server.cluster().id_use(id) {
            IdUse::Directory(directory) => Some((id, directory)),
            IdUse::Unused | IdUse::UnknownDirectory => None,
        };
        let directories = roster.iter().filter_map(|record| directory(record.server)).collect();
        let members = raft.membership().servers().chain(raft.learner()).collect();
        View { roster, members, directories }
    }

    fn teach(&self, book: &mut AddressBook) {
        self.roster.iter().for_each(|it| book.learn(Listing::from(it), self.roster.revision()));
        self.members.iter().for_each(|member| book.note_server(member.0));
        self.directories.iter().for_each(|(id, directory)| book.note_directory(*id, *directory));
    }
}

impl Discovery {
    /// There are no links until the first `refresh`.
    pub fn new(setup: &Setup, peers: &Arc<Peers>, read_again: Notifier) -> Discovery {
        let stored = Mutex::new((peers.book.read().cache().clone(), None));
        Discovery {
            config: setup.config.clone(),
            server: Arc::clone(setup.server),
            links: Arc::clone(&setup.server.channels.links),
            peers: Arc::clone(peers),
            threads: Arc::clone(setup.threads),
            read_again,
            reading: Mutex::default(),
            state: Mutex::default(),
            stored,
            warnings: LogSampler::default(),
        }
    }

    /// Reads the file, and checks that it or the roster has addresses for `server`.
    pub fn look_up(&self, server: ServerId) -> Result<(), String> {
        let listed = self.read_file();
        self.refresh().map_err(|error| error.to_string())?;
        let book = self.peers.book.read();
        let is_current = book.current(server.0) == Some(server.0);
        if book.has_record(server.0) || listed?.contains(&place(server.0)) && is_current {
            return Ok(());
        }
        Err(format!("{} names no server {}", self.config.file.display(), server.0))
    }

    /// Catches up with the roster and the membership, and with the file if `must_read`.
    pub fn poll(&self, must_read: bool) -> Result<(), ServeError> {
        let view = self.server.read(View::of);
        let (has_changed, has_new_roster) = {
            let old = &self.state.lock().view;
            (*old != view, old.roster != view.roster)
        };
        // An edit that precedes a pin must be seen first, or it would override the pin.
        if must_read || has_new_roster && view.roster.iter().any(|record| record.is_pinned) {
            let _keeps_the_old_addresses = self.read_file();
        }
        if must_read || has_changed { self.refresh() } else { Ok(()) }
    }

    /// Adapts the address book and the links to the server's current state.
    pub fn refresh(&self) -> Result<(), ServeError> {
        self.adapt(&mut self.state.lock())
    }

    /// Writes the address cache if it has changed.
    pub fn store(&self) {
        let (stored, failed_at) = &mut *self.stored.lock();
        let retry = Duration::from_millis(ADDRESS_CACHE_RETRY_MS);
        if self.peers.book.read().cache() == stored
            || failed_at.is_some_and(|at| at.elapsed() < retry)
        {
            return;
        }
        let cache = self.peers.book.read().cache().clone();
        match cache.store(&self.config) {
            Ok(()) => {
                *stored = cache;
                *failed_at = None;
            }
            Err(error) => {
                if failed_at.replace(Instant::now()).is_none() {
                    log::warn!("cannot write the address cache, and will keep trying: {error}");
                }
            }
        }
    }

    /// Before a shutdown: the next start must know of new addresses that were applied just now.
    pub fn store_latest(&self) {
        self.server.read(View::of).teach(&mut self.peers.book.write());
        self.store();
    }

    /// Returns the places that the file has.
    fn read_file(&self) -> Result<BTreeSet<u32>, String> {
        let reading = self.reading.try_lock_for(LOCK_TIMEOUT);
        let _reading = reading.ok_or("reading cluster.toml is taking too long")?;
        let file = ClusterConfig::load(&self.config.file).map_err(|error| error.to_string())?;
        if file.cluster.id != configured_cluster(&self.config.cluster) {
            let path = self.config.file.display();
            return Err(format!("{path} now belongs to cluster {:?}", file.cluster.id));
        }
        self.peers.book.write().read_blocks(file.blocks());
        Ok(file.servers.iter().map(|server| server.id).collect())
    }

    fn adapt(&self, state: &mut State) -> Result<(), ServeError> {
        state.view = self.server.read(View::of);
        let mut wanted = {
            let mut book = self.peers.book.write();
            state.view.teach(&mut book);
            wanted(&book, state)
        };
        // This server has no link to a predecessor or a successor.
        let is_ours = |id: &ServerId| place(id.0) == place(self.config.id);
        wanted.retain(|id, _| id.0 == self.config.id || !is_ours(id));
        let before = std::mem::replace(&mut state.addresses, wanted);
        for peer in self.links.ids().into_iter().filter(|it| !state.addresses.contains_key(it)) {
            log::info!("peer={peer} has been removed or replaced, and is not dialled any more");
            self.links.remove(peer);
        }
        self.server.update(|server| {
            server.forget_peers(|peer| !state.addresses.contains_key(&peer));
            for (&id, addresses) in &state.addresses {
                let is_ours = id.0 == self.config.id;
                let addresses = if is_ours { self.config.addresses() } else { addresses.clone() };
                server.report_addresses(id, for_roster(addresses));
            }
        });
        for (&id, addresses) in &state.addresses {
            let is_news = before.get(&id) != Some(addresses);
            if id.0 == self.config.id {
                continue;
            }
            if let Some(link) = self.links.get(id) {
                if is_news {
                    log::info!("new addresses for server={id} peer={}", addresses.peer);
                    link.check();
                }
            } else {
                if !before.is_empty() {
                    log::info!("a new server={id} peer={}", addresses.peer);
                }
                peer_sender::start(&self.threads, &self.links, id)?;
            }
        }
        Ok(())
    }

    /// This server's new addresses, if it has any. The listeners are bound only once.
    pub fn pending_addresses(&self) -> Option<Addresses> {
        let addresses = self.state.lock().addresses.get(&ServerId(self.config.id))?.clone();
        let is_pinned = self.peers.book.read().pinned_at(self.config.id).is_some();
        (is_pinned && addresses != self.config.addresses()).then_some(addresses)
    }
}

/// The servers that need a link, and this server, with their addresses.
fn wanted(book: &AddressBook, state: &State) -> BTreeMap<ServerId, Addresses> {
    let others = state.view.members.iter().chain(state.incoming.keys());
    let others = others.filter_map(|id| Some((*id, book.addresses(id.0)?)));
    book.servers().into_iter().map(|(id, it)| (ServerId(id), it)).chain(others).collect()
}
