//! Which server is in each [place](crate::config::naming), and at which addresses.
//!
//! | file | contents |
//! |---|---|
//! | `book.rs` | combines `cluster.toml`, the replicated roster and what peers announce |
//! | `cache.rs` | keeps what the file does not say in the data directory |
//!
//! The roster is part of the state machine, which is up to date only once there is a leader. The
//! cache lets a restarted server find the others before that, so that they can elect one.

mod book;
mod cache;
#[cfg(test)]
mod tests;

use std::io;
use std::path::Path;

pub(crate) use self::book::{AddressBook, Listing};
pub(crate) use self::cache::Cache;
use crate::config::naming::{configured_cluster, place};
use crate::config::{Addresses, ServerConfig};
use crate::storage::directory::read_identity;

/// The configuration with the ids and addresses that its data directory knows.
///
/// It is returned unchanged if the directory is missing, or belongs to another place or cluster.
/// Opening the directory reports that.
pub fn adopt(config: &ServerConfig) -> ServerConfig {
    let Ok(identity) = read_identity(&config.data) else { return config.clone() };
    let id = identity.server_id.0;
    if place(id) != place(config.id)
        || configured_cluster(&identity.cluster_id) != configured_cluster(&config.cluster)
    {
        return config.clone();
    }
    let mut config = config.with_identity(&identity.cluster_id, id);
    let book = AddressBook::new(config.blocks(), Cache::load(&config).unwrap_or_default());
    for (server, addresses) in book.servers() {
        if server == id || place(server) != place(id) {
            config.set_server(server, addresses);
        }
    }
    config
}

/// The addresses that the data directory `data` has cached for a place.
pub fn cached_addresses(place: u32, data: &Path) -> Option<Addresses> {
    Cache::read(data).ok()?.places.remove(&place).map(|entry| entry.addresses)
}

/// Durably writes the address cache of the server that `config` describes. Its data directory must
/// exist, but need not be initialized yet.
pub(crate) fn write_cache(
    config: &ServerConfig,
    listings: impl IntoIterator<Item = Listing>,
) -> io::Result<()> {
    let mut book = AddressBook::new(config.blocks(), Cache::default());
    listings.into_iter().for_each(|listing| book.learn(listing, 0));
    book.cache().store(config)
}
