//! Decides which server is in each place, and which of its addresses are in force.
//!
//! | Precedence | Source |
//! |---|---|
//! | 1 | an address in this host's `cluster.toml` that was edited after the host learned of a pin |
//! | 2 | a pinned record: addresses that were given by a command |
//! | 3 | this host's `cluster.toml` |
//! | 4 | a record that is not pinned: what the leader's file, or the server itself, has said |
//!
//! Knowledge only moves forward. A restarted server replays old states of the roster, and a peer
//! may know more than this server's log. So a place never returns to an earlier server, and a
//! record never replaces one of a higher revision.

use std::collections::{BTreeMap, BTreeSet};

use super::cache::{Cache, Entry};
use crate::config::Addresses;
use crate::config::naming::place;
use crate::kv::roster::{self, Record};

/// What the roster, or a server itself, says about a place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listing {
    /// The id of the place's current server.
    pub(crate) server: u32,
    pub(crate) addresses: Addresses,
    pub(crate) is_pinned: bool,
    pub(crate) is_removed: bool,
}

impl From<&Record> for Listing {
    fn from(record: &Record) -> Listing {
        let roster::Addresses { client, peer, http } = record.addresses.clone();
        Listing {
            server: record.server,
            addresses: Addresses::new(client, peer, http),
            is_pinned: record.is_pinned,
            is_removed: record.state.is_removed(),
        }
    }
}

/// All that a server knows about places.
#[derive(Clone, Debug)]
pub(crate) struct AddressBook {
    /// The file's addresses, by place.
    blocks: BTreeMap<u32, Addresses>,
    cache: Cache,
}

impl AddressBook {
    pub(crate) fn new(blocks: BTreeMap<u32, Addresses>, cache: Cache) -> AddressBook {
        AddressBook { blocks, cache }
    }

    /// What must survive a restart.
    pub(crate) fn cache(&self) -> &Cache {
        &self.cache
    }

    /// The newest revision of the roster that this server has applied, in any run.
    pub(crate) fn revision(&self) -> u64 {
        self.cache.revision
    }

    /// The server in the place of `id`, as far as is known.
    pub(crate) fn current(&self, id: u32) -> Option<u32> {
        let at = place(id);
        let listed = self.blocks.contains_key(&at).then_some(at);
        self.cache.places.get(&at).map(|entry| entry.server).or(listed)
    }

    /// The addresses in force; `None` if `server` is unknown or has been replaced.
    pub(crate) fn addresses(&self, server: u32) -> Option<Addresses> {
        self.current(server).filter(|current| *current == server)?;
        match (self.entry(server), self.blocks.get(&place(server))) {
            (Some(entry), Some(block)) if entry.is_pinned => Some(with_edits(entry, block)),
            (_, Some(block)) => Some(block.clone()),
            (entry, None) => entry.map(|entry| entry.addresses.clone()),
        }
    }

    /// The current server of each place with its addresses, unless it has been removed.
    pub(crate) fn servers(&self) -> Vec<(u32, Addresses)> {
        let places: BTreeSet<&u32> = self.blocks.keys().chain(self.cache.places.keys()).collect();
        let current = places.into_iter().filter_map(|at| self.current(*at));
        current
            .filter(|server| !self.entry(*server).is_some_and(|entry| entry.is_removed))
            .filter_map(|server| Some((server, self.addresses(server)?)))
            .collect()
    }

    /// Whether `server` is known without a block in the file. A removed server whose addresses came
    /// from the files is not, so deleting its block there keeps it out.
    pub(crate) fn has_record(&self, server: u32) -> bool {
        self.entry(server).is_some_and(|entry| entry.is_pinned || !entry.is_removed)
    }

    /// Whether the peer address in force for `server` is the one in this host's file.
    pub(crate) fn follows_file(&self, server: u32) -> bool {
        let block = self.blocks.get(&place(server));
        block.zip(self.addresses(server)).is_some_and(|(block, it)| block.peer == it.peer)
    }

    /// The revision at which the addresses in force for `server` were known to be pinned.
    pub(crate) fn pinned_at(&self, server: u32) -> Option<u64> {
        let entry = self.entry(server).filter(|entry| entry.is_pinned)?;
        (self.addresses(server)? == entry.addresses).then_some(entry.revision)
    }

    /// The data directory that the cluster has recorded for `server`.
    pub(crate) fn directory(&self, server: u32) -> Option<u64> {
        self.entry(server)?.directory
    }

    /// Takes the blocks of a file that was read again. One that has gone stays until the restart.
    pub(crate) fn read_blocks(&mut self, blocks: BTreeMap<u32, Addresses>) {
        self.blocks.extend(blocks);
    }

    /// Takes a record of the roster at this revision.
    pub(crate) fn learn(&mut self, listing: Listing, revision: u64) {
        self.cache.revision = self.cache.revision.max(revision);
        let known = self.cache.places.get(&place(listing.server));
        if known.is_none_or(|it| (listing.server, revision) > (it.server, it.revision)) {
            self.insert(listing, revision);
        }
    }

    /// Takes what a server has said about itself in a handshake.
    pub(crate) fn hear(&mut self, server: u32, addresses: Addresses, pinned_at: Option<u64>) {
        let is_pinned = pinned_at.is_some();
        let revision = pinned_at.unwrap_or(0);
        let mut listing = Listing { server, addresses, is_pinned, is_removed: false };
        match self.cache.places.get(&place(server)) {
            Some(known) if known.server > server => {}
            Some(known) if known.server == server => {
                // The file has precedence over an unpinned record, which need not be updated then.
                let has_no_other = !known.is_pinned && !self.blocks.contains_key(&place(server));
                listing.is_removed = known.is_removed;
                if revision > known.revision || has_no_other {
                    self.insert(listing, revision.max(known.revision));
                }
            }
            None if !is_pinned && self.current(server) == Some(server) => {}
            _ => self.insert(listing, revision),
        }
    }

    /// Takes the id of a server that is known to have been admitted, at the addresses of its place.
    pub(crate) fn note_server(&mut self, server: u32) {
        let Some(former) = self.current(server).filter(|former| *former < server) else { return };
        let entry = self.entry(former);
        let is_pinned = entry.is_some_and(|entry| entry.is_pinned);
        let addresses = entry.map(|it| it.addresses.clone()).or_else(|| self.addresses(former));
        if let Some(addresses) = addresses {
            self.insert(Listing { server, addresses, is_pinned, is_removed: false }, 0);
        }
    }

    /// Takes the data directory that the cluster has recorded for `server`.
    pub(crate) fn note_directory(&mut self, server: u32, directory: u64) {
        let entry = self.cache.places.get_mut(&place(server));
        if let Some(entry) = entry.filter(|entry| entry.server == server) {
            entry.directory = Some(directory);
        }
    }

    fn entry(&self, server: u32) -> Option<&Entry> {
        self.cache.places.get(&place(server)).filter(|entry| entry.server == server)
    }

    fn insert(&mut self, listing: Listing, revision: u64) {
        let Listing { server, addresses, is_pinned, is_removed } = listing;
        let at = place(server);
        let block = match self.cache.places.get(&at) {
            _ if !is_pinned => None,
            Some(old) if old.is_pinned && old.addresses == addresses => old.block.clone(),
            _ => self.blocks.get(&at).cloned(),
        };
        let directory = self.directory(server);
        let entry = Entry { server, addresses, is_pinned, is_removed, revision, block, directory };
        self.cache.places.insert(at, entry);
    }
}

/// The pinned addresses, except those that have been edited in the block since.
fn with_edits(entry: &Entry, block: &Addresses) -> Addresses {
    fn choose<T: Clone + PartialEq>(pinned: &T, then: &T, now: &T) -> T {
        if then == now { pinned.clone() } else { now.clone() }
    }
    let (pinned, Some(then)) = (&entry.addresses, &entry.block) else { return block.clone() };
    Addresses::new(
        choose(&pinned.client, &then.client, &block.client),
        choose(&pinned.peer, &then.peer, &block.peer),
        choose(&pinned.http, &then.http, &block.http),
    )
}
