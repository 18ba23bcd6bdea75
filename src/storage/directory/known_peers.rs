//! `met.json`: the latest run seen of each peer, used to detect peers that have lost data.
//!
//! Raft assumes that a server never forgets its votes or acknowledged entries, and that each id
//! belongs to one process. Three operator mistakes break this, and each gets the peer refused:
//!
//! | the peer reports | its data directory is |
//! |---|---|
//! | a lower incarnation | an old copy |
//! | the same incarnation with another run id | a clone |
//! | another directory id | recreated under the old server id |
//!
//! Incarnations alone are not enough, because restarting an old or recreated directory often enough
//! makes its count catch up. So each peer also reports which of our runs it saw last, and we check
//! that run against our own recent ones, kept in the same file. A run is recorded only once a peer
//! passes this check, so a copy that all peers refuse records none.
//!
//! One case remains undetectable: a copy taken during the latest run that a peer has seen. It looks
//! like an ordinary restart, but lacks what was acknowledged since. Restoring a copy of a data
//! directory is therefore never safe.
//!
//! # Invariants
//!
//! - A peer's run is durable before the peer is accepted, or a crash would erase the record. For
//!   the same reason a missing file is an error; `init` creates an empty one.
//! - A peer that refuses us is not recorded. Otherwise, when a cluster is recreated host by host,
//!   the first new server would record the old ones and then refuse their replacements.
//! - The file has a CRC. One flipped bit could admit a clone or lock out a healthy peer.
//! - Space for the next version is reserved. Otherwise a server with a full disk could not record a
//!   restarted peer and would refuse it, which may cost the majority. The reserved file holds a
//!   copy, so one flipped bit does not disable a server whose journal is intact.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

use super::error::PeerIdentityError;
use super::layout::{KNOWN_PEERS, KNOWN_PEERS_NEW};
use crate::config::naming::place;
use crate::raft::types::ServerId;
use crate::storage::disk::replace::{rename_durably, write_temporary};
use crate::storage::disk::{Disk, DiskFile, RealDisk};

/// The file is padded with spaces to a multiple of this, so that its next version fits in the
/// reserved space. Enough for about thirty peers.
const PADDED_BYTES: usize = 4096;
/// How many of its own runs a server records. A peer that reports an older one is not checked.
const OWN_RUNS_MAX: usize = 32;

/// One run of a peer, as reported in its handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PeerIncarnation {
    /// Incremented at each start of the peer.
    pub incarnation: u64,
    /// Chosen at random at each start.
    pub run_id: u64,
    /// Chosen at random when its data directory was created; `None` if the peer did not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<u64>,
}

/// The peers seen so far. Every change is written to disk.
#[derive(Debug)]
pub struct KnownPeers<D: Disk = RealDisk> {
    disk: D,
    known: Known,
}

/// The decoded content of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Known {
    met: BTreeMap<ServerId, PeerIncarnation>,
    /// This server's recent runs that a peer may have seen: run id by incarnation. `init` records
    /// incarnation 0, which no peer has seen. In a directory from an earlier version the map starts
    /// empty, so the first peer's report is not checked.
    own: BTreeMap<u64, u64>,
}

impl<D: Disk> KnownPeers<D> {
    /// Reads the file that `init` created. Falls back to `met.json.new`, which is a copy or a newer
    /// version.
    pub fn open(disk: D) -> Result<KnownPeers<D>, PeerIdentityError> {
        let known = match read(&disk, KNOWN_PEERS) {
            Ok(known) => known,
            Err(error) => match read(&disk, KNOWN_PEERS_NEW) {
                Ok(copy) => {
                    log::warn!("{error}; using the intact copy {KNOWN_PEERS_NEW} instead");
                    copy
                }
                Err(_) => return Err(error),
            },
        };
        Ok(KnownPeers { disk, known })
    }

    /// The peers that have been seen.
    pub(crate) fn ids(&self) -> impl Iterator<Item = ServerId> {
        self.known.met.keys().copied()
    }

    /// The latest recorded run of a peer.
    pub fn last_seen(&self, peer: ServerId) -> Option<&PeerIncarnation> {
        self.known.met.get(&peer)
    }

    /// Checks a peer's current run against the recorded one. Changes nothing.
    pub fn check(&self, peer: ServerId, current: PeerIncarnation) -> Result<(), PeerIdentityError> {
        let PeerIncarnation { incarnation, run_id, directory } = current;
        let Some(seen) = self.last_seen(peer) else { return Ok(()) };
        // A peer that stops sending its directory id is refused too. Otherwise a downgrade would
        // let in a server that has lost its data.
        if seen.directory.is_some() && seen.directory != directory {
            Err(PeerIdentityError::MadeAnew { peer })
        } else if seen.incarnation > incarnation {
            let met = seen.incarnation;
            Err(PeerIdentityError::WentBack { peer, shown: incarnation, met })
        } else if seen.incarnation == incarnation && seen.run_id != run_id {
            let shown = run_id;
            let met = seen.run_id;
            Err(PeerIdentityError::Cloned { peer, incarnation, shown, met })
        } else {
            Ok(())
        }
    }

    /// Checks a peer and durably records its run. Writes nothing if the run is already recorded.
    pub fn check_and_record(
        &mut self,
        peer: ServerId,
        current: PeerIncarnation,
    ) -> Result<(), PeerIdentityError> {
        self.check(peer, current)?;
        let mut next = self.known.clone();
        next.met.insert(peer, current);
        // Its predecessors are refused as replaced, and would make the file grow without bound.
        next.met.retain(|other, _| place(other.0) != place(peer.0) || *other >= peer);
        self.persist(next)
    }

    /// Checks that this directory has a record of the run of this server that a peer last saw. If
    /// so, durably records the `current` run, which the peer may now remember. Runs are pairs of
    /// incarnation and run id.
    pub fn check_own_history(
        &mut self,
        ours: ServerId,
        current: (u64, u64),
        peer: ServerId,
        seen_by_peer: Option<(u64, u64)>,
    ) -> Result<(), PeerIdentityError> {
        let own = &self.known.own;
        let oldest = own.first_key_value().map_or(u64::MAX, |(&first, _)| first);
        if let Some((incarnation, run_id)) = seen_by_peer
            && incarnation >= oldest
            && own.get(&incarnation) != Some(&run_id)
        {
            return Err(PeerIdentityError::OldCopy { ours, peer, incarnation, run_id });
        }
        let mut next = self.known.clone();
        next.own.insert(current.0, current.1);
        while next.own.len() > OWN_RUNS_MAX {
            next.own.pop_first();
        }
        self.persist(next)
    }

    /// Persists `next` if it differs from the current state.
    fn persist(&mut self, next: Known) -> Result<(), PeerIdentityError> {
        if next != self.known {
            let written = self.write(&encode(&next));
            let file = self.disk.path(KNOWN_PEERS);
            written.map_err(|source| PeerIdentityError::Io { doing: "writing", file, source })?;
            self.known = next;
        }
        Ok(())
    }

    /// Replaces the file using the reserved space, and reserves space for the next version.
    fn write(&self, bytes: &[u8]) -> io::Result<()> {
        let reserved_bytes = self.disk.length_bytes(KNOWN_PEERS_NEW).unwrap_or(0);
        if reserved_bytes == bytes.len() as u64 {
            let mut file = self.disk.reopen(KNOWN_PEERS_NEW)?;
            file.write_at(0, bytes)?;
            file.sync()?;
        } else {
            write_temporary(&self.disk, KNOWN_PEERS_NEW, bytes)?;
        }
        rename_durably(&self.disk, KNOWN_PEERS_NEW, KNOWN_PEERS)?;
        if let Err(error) = write_temporary(&self.disk, KNOWN_PEERS_NEW, bytes) {
            log::warn!("cannot reserve space for the next version of {KNOWN_PEERS}: {error}");
        }
        Ok(())
    }
}

/// The file's JSON form.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    /// CRC-32 of the other fields as compact JSON.
    crc32: u32,
    met: BTreeMap<ServerId, PeerIncarnation>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    own: BTreeMap<u64, u64>,
}

fn read<D: Disk>(disk: &D, name: &str) -> Result<Known, PeerIdentityError> {
    let file = disk.path(name);
    match disk.read(name).and_then(|bytes| decode(&bytes)) {
        Ok(known) => Ok(known),
        Err(source) if is_corruption(&source) => Err(PeerIdentityError::Damaged { file, source }),
        Err(source) => Err(PeerIdentityError::Io { doing: "reading", file, source }),
    }
}

/// Checks that the file or its copy is intact, without logging.
pub(super) fn verify<D: Disk>(disk: &D) -> Result<(), PeerIdentityError> {
    read(disk, KNOWN_PEERS).or_else(|error| read(disk, KNOWN_PEERS_NEW).or(Err(error))).map(drop)
}

/// Whether the error means a missing or corrupt file, as opposed to an I/O failure.
pub(crate) fn is_corruption(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
    matches!(error.kind(), NotFound | InvalidData | UnexpectedEof)
}

/// The file of a server that has seen no peer yet.
pub(super) fn initial_content() -> Vec<u8> {
    encode(&Known { met: BTreeMap::new(), own: BTreeMap::from([(0, 0)]) })
}

fn encode(known: &Known) -> Vec<u8> {
    let Known { met, own } = known.clone();
    let stored = Stored { crc32: checksum(known), met, own };
    let mut text = serde_json::to_vec_pretty(&stored).expect("numbers serialize to JSON");
    text.resize(text.len().next_multiple_of(PADDED_BYTES), b' ');
    text
}

fn decode(bytes: &[u8]) -> io::Result<Known> {
    let Stored { crc32, met, own } = serde_json::from_slice(bytes)?;
    let known = Known { met, own };
    if crc32 != checksum(&known) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "its checksum is wrong"));
    }
    Ok(known)
}

fn checksum(known: &Known) -> u32 {
    let mut text = serde_json::to_vec(&known.met).expect("numbers serialize to JSON");
    if !known.own.is_empty() {
        serde_json::to_writer(&mut text, &known.own).expect("numbers serialize to JSON");
    }
    crc32fast::hash(&text)
}
