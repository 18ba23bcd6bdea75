//! Imports one database.
//!
//! A pass scans Redis, reads each key from both sides, and writes those that differ. So the first
//! pass copies, the second verifies and catches up with what has changed meanwhile, and an import
//! that was interrupted can simply be run again. The last pass only lists what still differs.

use std::collections::{BTreeMap, BTreeSet};

use super::link::{Destination, Link};
use super::read::{self, Found};
use super::report::{Progress, Report};
use super::source::is_permanent;
use super::write;
use crate::cli::exit::Failure;

const PASSES_MAX: u32 = 4;

/// The keys that are read in one round trip, and their total length.
const BATCH_KEYS: usize = 500;
const BATCH_KEY_BYTES: usize = 32 * 1024;

/// How far deadlines may differ if they are computed from a time to live.
const TOLERANCE_MS: u64 = 1000;

const CONFLICT: &str = "the cluster has this key with other contents; --replace overwrites it";
const CHANGING: &str = "it keeps changing; stop the writers, and run again with --replace";
const HYPERLOGLOG: &str = "a HyperLogLog: its bytes are copied, but PFCOUNT is not supported";

pub struct Import<'a> {
    source: &'a mut Link,
    destination: &'a mut Destination,
    database: u64,
    replace: bool,
    report: &'a mut Report,
    /// The keys that this run has written or found equal, and may therefore write again.
    copied: BTreeSet<Vec<u8>>,
    /// The keys that the cluster has refused, with its errors.
    refused: BTreeMap<Vec<u8>, String>,
    pass: Pass,
}

#[derive(Default)]
struct Pass {
    is_last: bool,
    writes: usize,
    /// The keys so far, with their types if both sides are equal.
    seen: BTreeMap<Vec<u8>, Option<&'static str>>,
    omitted: Vec<(Vec<u8>, String)>,
}

impl<'a> Import<'a> {
    pub fn new(
        source: &'a mut Link,
        destination: &'a mut Destination,
        database: u64,
        replace: bool,
        report: &'a mut Report,
    ) -> Import<'a> {
        let (copied, refused, pass) = Default::default();
        Import { source, destination, database, replace, report, copied, refused, pass }
    }

    /// `keys` is about how many there are.
    pub fn run(mut self, keys: u64) -> Result<(), Failure> {
        let selected = self.source.call(&[b"SELECT", self.database.to_string().as_bytes()])?;
        if let Some(error) = selected.error().filter(|it| self.database > 0 || !is_permanent(it)) {
            return Err(self.source.refusal("SELECT", error).into());
        }
        for number in 1..=PASSES_MAX {
            self.pass = Pass { is_last: number == PASSES_MAX, ..Pass::default() };
            let verb = if number == 1 { "copying" } else { "verifying" };
            self.scan(Progress::start(self.database, verb, keys))?;
            if self.pass.writes == 0 {
                break;
            }
        }
        self.pass.seen.into_values().flatten().for_each(|kind| self.report.count(kind));
        for (key, reason) in self.pass.omitted {
            self.report.omit(Some(self.database), Some(&key), &reason);
        }
        Ok(())
    }

    fn scan(&mut self, mut progress: Progress) -> Result<(), Failure> {
        let (mut cursor, count) = (b"0".to_vec(), BATCH_KEYS.to_string());
        loop {
            let reply = self.source.require(&[b"SCAN", &cursor, b"COUNT", count.as_bytes()])?;
            let mut page = reply.into_strings().into_iter();
            cursor = page.next().unwrap_or_else(|| b"0".to_vec());
            self.visit(page)?;
            progress.advance(self.pass.seen.len());
            if cursor == b"0" {
                break;
            }
        }
        // These were deleted or have expired since an earlier pass.
        let gone = self.copied.iter().filter(|key| !self.pass.seen.contains_key(*key));
        self.visit(gone.cloned().collect::<Vec<_>>().into_iter())?;
        progress.finish();
        Ok(())
    }

    fn visit(&mut self, keys: impl Iterator<Item = Vec<u8>>) -> Result<(), Failure> {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for key in keys {
            // A scan may return a key twice.
            if self.pass.seen.contains_key(&key) {
                continue;
            }
            self.pass.seen.insert(key.clone(), None);
            bytes += key.len();
            batch.push(key);
            if batch.len() == BATCH_KEYS || bytes > BATCH_KEY_BYTES {
                self.synchronize(&std::mem::take(&mut batch))?;
                bytes = 0;
            }
        }
        self.synchronize(&batch)
    }

    fn synchronize(&mut self, keys: &[Vec<u8>]) -> Result<(), Failure> {
        // The cluster first: a key that expires in between is then absent from Redis.
        let present = self.destination.retrying(self.database, |link| read::keys(link, keys))?;
        let wanted = read::keys(self.source, keys)?;
        let mut changes = Vec::new();
        for ((key, wanted), present) in keys.iter().zip(&wanted).zip(&present) {
            match self.must_write(key, wanted, present) {
                Ok(false) => {}
                Ok(true) => changes.push((&key[..], wanted.contents())),
                Err(reason) => self.pass.omitted.push((key.clone(), reason)),
            }
        }
        self.pass.writes += changes.len();
        self.copied.extend(changes.iter().map(|(key, _)| key.to_vec()));
        let refused = self.destination.retrying(self.database, |it| write::keys(it, &changes))?;
        self.refused.extend(refused.into_iter().map(|(key, error)| (key.to_vec(), error)));
        Ok(())
    }

    /// The error says why the key is to be listed.
    fn must_write(&mut self, key: &[u8], wanted: &Found, present: &Found) -> Result<bool, String> {
        let tolerance_ms = if self.source.lacks_expire_time { TOLERANCE_MS } else { 0 };
        let is_ours = self.copied.contains(key);
        match (wanted, present) {
            (Found::Absent, Found::Absent) => Ok(false),
            (Found::Absent, _) => Ok(is_ours),
            (Found::Unreadable(reason), _) | (_, Found::Unreadable(reason)) => Err(reason.clone()),
            (Found::Key(wanted), Found::Key(present)) if wanted.equals(present, tolerance_ms) => {
                self.copied.insert(key.to_vec());
                self.pass.seen.insert(key.to_vec(), Some(wanted.kind.name));
                if wanted.is_hyperloglog() { Err(HYPERLOGLOG.to_owned()) } else { Ok(false) }
            }
            (_, Found::Key(_)) if !is_ours && !self.replace => Err(CONFLICT.to_owned()),
            _ if let Some(error) = self.refused.get(key) => Err(error.clone()),
            _ if self.pass.is_last => Err(CHANGING.to_owned()),
            _ => Ok(true),
        }
    }
}
