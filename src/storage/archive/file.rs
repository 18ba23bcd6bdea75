//! A file of consecutive log entries. All numbers are little-endian.
//!
//! | bytes | field |
//! |---|---|
//! | 4 | magic `RLA1` |
//! | 2 | format version: 1 |
//! | 2 | length of the header |
//! | … | [`Header`], in postcard |
//! | 4 | CRC-32 of all bytes so far |
//! | … | the entries, each in postcard |
//! | 4 | CRC-32 of the header and the entries |
//!
//! A file gets its name only once it is complete and synced, and is never appended to. So there are
//! no torn writes: whatever fails a check is damaged.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Position;
use crate::raft::types::{Entry, Index, NUMBER_MAX, SnapshotId, Timestamp};

const MAGIC: &[u8; 4] = b"RLA1";
const FORMAT_VERSION: u16 = 1;
const PREFIX_BYTES: usize = 8;

/// An upper bound on the length of the prefix, the header and its checksum.
const HEAD_BYTES_MAX: u64 = 1024;

/// The end of the name of the subdirectory that holds one server's files.
pub(crate) const DIRECTORY_SUFFIX: &str = "-log";

/// What a reader needs in order to choose among files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) cluster_id: String,
    /// The start of the gapless sequence of files that leads to this one.
    pub(crate) chain: Start,
    /// The entry before the first one.
    pub(crate) previous: Position,
    pub(crate) first: Position,
    pub(crate) last: Position,
    /// The latest time of day among the entries. A leader's clock may have been set back.
    pub(crate) unix_ms_max: u64,
}

/// The beginning of a sequence of archived entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The entry before the first one.
    pub(crate) previous: SnapshotId,
    /// No entry of the sequence has a lower timestamp.
    pub(crate) timestamp_min: Timestamp,
}

impl Header {
    /// Describes `entries`, which follow `previous`. Without `chain`, they begin a new one.
    pub(crate) fn new(
        cluster_id: &str,
        chain: Option<Start>,
        previous: Position,
        entries: &[Entry],
    ) -> Header {
        let first = previous.then(entries.first().expect("a file has an entry"));
        let (last, unix_ms_max) = entries.iter().fold((previous, 0), |(position, max), entry| {
            let position = position.then(entry);
            (position, position.unix_ms().max(max))
        });
        let chain =
            chain.unwrap_or(Start { previous: previous.id, timestamp_min: first.id.timestamp });
        Header { cluster_id: cluster_id.to_owned(), chain, previous, first, last, unix_ms_max }
    }
}

pub(crate) fn encode(header: &Header, entries: &[Entry]) -> Vec<u8> {
    let header = postcard::to_vec(header).expect("writing to memory cannot fail");
    let header_bytes = u16::try_from(header.len()).expect("a cluster id is short");
    let mut bytes = MAGIC.to_vec();
    bytes.extend([FORMAT_VERSION, header_bytes].into_iter().flat_map(u16::to_le_bytes));
    bytes.extend(&header);
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    let body_start = bytes.len();
    for entry in entries {
        postcard::serialize_with_flavor(entry, &mut bytes).expect("writing to memory cannot fail");
    }
    bytes.extend(body_crc(&header, &bytes[body_start..]).to_le_bytes());
    bytes
}

/// Skips the header's checksum. A CRC over data and its own CRC is constant, so the header would
/// not count.
fn body_crc(header: &[u8], body: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(header);
    hasher.update(body);
    hasher.finalize()
}

/// Reads and checks only the header.
pub(crate) fn read_header(path: &Path) -> io::Result<Header> {
    let mut bytes = Vec::new();
    File::open(path)?.take(HEAD_BYTES_MAX).read_to_end(&mut bytes)?;
    decode_header(split(&bytes)?.0)
}

/// Reads and checks a whole file.
pub(crate) fn read(path: &Path) -> io::Result<(Header, Vec<Entry>)> {
    decode(&fs::read(path)?)
}

pub(super) fn decode(bytes: &[u8]) -> io::Result<(Header, Vec<Entry>)> {
    let (header_bytes, rest) = split(bytes)?;
    let header = decode_header(header_bytes)?;
    let (mut body, _) = rest
        .split_last_chunk()
        .filter(|(body, crc)| body_crc(header_bytes, body) == u32::from_le_bytes(**crc))
        .ok_or_else(|| damaged("the checksum of its entries is wrong, or it is cut short"))?;
    let mut entries = Vec::new();
    let mut position = header.previous;
    while !body.is_empty() {
        let entry: Entry;
        (entry, body) =
            postcard::take_from_bytes(body).map_err(|_| damaged("an entry cannot be decoded"))?;
        if entry.id.index != position.index().next() {
            return Err(damaged("its entries are not consecutive"));
        }
        position = position.then(&entry);
        entries.push(entry);
    }
    match position == header.last {
        true => Ok((header, entries)),
        false => Err(damaged("its entries do not match its header")),
    }
}

/// Returns the verified bytes of the header, and what follows its checksum.
fn split(bytes: &[u8]) -> io::Result<(&[u8], &[u8])> {
    let Some(&[v0, v1, l0, l1]) = bytes.strip_prefix(MAGIC).and_then(|it| it.first_chunk()) else {
        return Err(damaged("it does not begin like an archived log"));
    };
    let head_bytes = PREFIX_BYTES + usize::from(u16::from_le_bytes([l0, l1]));
    let checked = bytes.split_at_checked(head_bytes).and_then(|(head, rest)| {
        let (crc, rest) = rest.split_first_chunk()?;
        (crc32fast::hash(head) == u32::from_le_bytes(*crc)).then_some((&head[PREFIX_BYTES..], rest))
    });
    let parts = checked.ok_or_else(|| damaged("the checksum of its header is wrong"))?;
    match u16::from_le_bytes([v0, v1]) {
        FORMAT_VERSION => Ok(parts),
        found => Err(io::Error::other(format!(
            "it has format {found}: use the version of raft-server that wrote it, or a later one"
        ))),
    }
}

fn decode_header(bytes: &[u8]) -> io::Result<Header> {
    let is_possible = |header: &Header| {
        let last = header.last.id.last;
        header.previous.index() < last.index && last.index.0.max(last.term.0) <= NUMBER_MAX
    };
    let header = postcard::from_bytes(bytes).ok().filter(is_possible);
    header.ok_or_else(|| damaged("its header is invalid"))
}

fn damaged(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("it is damaged: {reason}"))
}

/// What the name of a file says about its first entry. The order is chronological.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) timestamp: Timestamp,
    pub(crate) index: Index,
    /// Random, so that a server that archives an entry again does not replace a longer file.
    pub(crate) nonce: u32,
}

impl Name {
    pub(crate) fn path_in(&self, directory: &Path) -> PathBuf {
        directory.join(format!("{:020}-{}-{:08x}.log", self.index.0, self.timestamp.0, self.nonce))
    }

    /// Accepts only what [`path_in`](Self::path_in) returns.
    fn parse(text: &str) -> Option<Name> {
        let (index, rest) = text.strip_suffix(".log")?.split_once('-')?;
        let (timestamp, nonce) = rest.split_once('-')?;
        let index = Index(index.parse().ok()?);
        let timestamp = Timestamp(timestamp.parse().ok()?);
        let name = Name { index, timestamp, nonce: u32::from_str_radix(nonce, 16).ok()? };
        (name.path_in(Path::new("")) == Path::new(text)).then_some(name)
    }
}

/// The files in a place's subdirectory, oldest first.
pub(crate) fn list(directory: &Path) -> io::Result<Vec<Name>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.extend(entry?.file_name().to_str().and_then(Name::parse));
    }
    names.sort_unstable();
    Ok(names)
}
