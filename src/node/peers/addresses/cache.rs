//! `addresses.json`: what a server knows about the cluster's servers beyond `cluster.toml`.
//!
//! Everything in it can be learned again, so a damaged file is ignored. It has a checksum because a
//! wrong id would make this server refuse a member as replaced.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::config::{Addresses, ServerConfig};
use crate::storage::directory::{ADDRESSES, ADDRESSES_NEW};
use crate::storage::disk::RealDisk;
use crate::storage::disk::replace::replace;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Cache {
    /// The newest revision of the roster that this server has applied.
    pub(super) revision: u64,
    pub(super) places: BTreeMap<u32, Entry>,
}

/// What is known about one place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) server: u32,
    pub(super) addresses: Addresses,
    pub(super) is_pinned: bool,
    pub(super) is_removed: bool,
    /// The revision of the roster at which this was true.
    pub(super) revision: u64,
    /// The place's block when these addresses were pinned. It reveals later edits.
    pub(super) block: Option<Addresses>,
    /// The id of the server's data directory, as the cluster has recorded it.
    pub(super) directory: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    /// CRC-32 of the other fields as compact JSON.
    crc32: u32,
    /// The cluster and the server. An interrupted attempt to join may have left another's file.
    owner: (String, u32),
    cache: Cache,
}

impl Cache {
    /// The cache of the server that `config` describes; empty if it has none.
    pub(crate) fn load(config: &ServerConfig) -> io::Result<Cache> {
        match read(&config.data) {
            Ok(stored) if stored.owner == owner(config) => Ok(stored.cache),
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(Cache::default()),
        }
    }

    /// The cache in a data directory, whoever owns it.
    pub(super) fn read(data: &Path) -> io::Result<Cache> {
        read(data).map(|stored| stored.cache)
    }

    /// Replaces the file, durably.
    pub(crate) fn store(&self, config: &ServerConfig) -> io::Result<()> {
        let owner = owner(config);
        let stored = Stored { crc32: checksum(&owner, self)?, owner, cache: self.clone() };
        let bytes = serde_json::to_vec_pretty(&stored)?;
        replace(&RealDisk::open(&config.data)?, ADDRESSES_NEW, ADDRESSES, &bytes)
    }
}

fn read(data: &Path) -> io::Result<Stored> {
    let stored: Stored = serde_json::from_slice(&fs::read(data.join(ADDRESSES))?)?;
    if stored.crc32 != checksum(&stored.owner, &stored.cache)? {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "its checksum is wrong"));
    }
    Ok(stored)
}

fn owner(config: &ServerConfig) -> (String, u32) {
    (config.cluster.clone(), config.id)
}

fn checksum(owner: &(String, u32), cache: &Cache) -> io::Result<u32> {
    Ok(crc32fast::hash(&serde_json::to_vec(&(owner, cache))?))
}
