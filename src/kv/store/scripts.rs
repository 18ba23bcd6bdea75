//! The table of scripts. It is replicated, so that an entry can name a script by its digest.
//!
//! Scripts from SCRIPT LOAD and those that only EVAL has brought are separate groups, so that
//! generated texts do not displace loaded scripts. A full group evicts its least recently used
//! script. Below cluster version 7, a loaded script stays until SCRIPT FLUSH.
//!
//! An evicted or flushed script is *removed*: absent for clients, but kept for a minute. A server
//! that had not yet applied the removal may have left the text out of an EVAL, which must still
//! run.

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::config::limits::{REMOVED_SCRIPT_KEPT_MS, STORED_SCRIPT_BYTES_MAX, STORED_SCRIPTS_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::validate::{Validation, ensure};

/// The precision with which the last use of a script is recorded, so that few calls write to the
/// table.
/// Part of the log format.
const SCRIPT_USE_PRECISION_MS: u64 = 100;

/// About the memory of a script beyond its text.
pub(super) const OVERHEAD_BYTES: usize = 192;

type Sha1 = [u8; 20];

/// Every script, by the SHA-1 of its text. A clone takes constant time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ScriptTable {
    pub(super) by_digest: OrdMap<Sha1, StoredScript>,
    /// The same scripts by status, each group oldest first.
    by_age: OrdSet<(ScriptStatus, u64, Sha1)>,
    /// The number and the total length of the scripts of each status.
    totals: [(usize, usize); 3],
    sum: Sum,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct StoredScript {
    pub(in crate::kv) text: Bytes,
    pub(in crate::kv) status: ScriptStatus,
    /// The log time at which it got its status or, if it can be evicted, at which it was last used.
    pub(in crate::kv) since_ms: u64,
}

/// The order is part of the snapshot format and of the state hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(in crate::kv) enum ScriptStatus {
    Removed,
    Evaluated,
    Loaded,
}

impl StoredScript {
    fn hash(&self, digest: &Sha1) -> u64 {
        let hash = Digest::of(Kind::Table).bytes(digest).bytes(&self.text);
        hash.number(self.status as u64).number(self.since_ms).value()
    }
}

impl ScriptTable {
    /// Whether SCRIPT EXISTS finds the script.
    pub(crate) fn contains(&self, digest: &Sha1) -> bool {
        self.get(digest).is_some()
    }

    /// The number of such scripts.
    pub(crate) fn len(&self) -> usize {
        self.by_digest.len() - self.totals[ScriptStatus::Removed as usize].0
    }

    /// The memory of the table, removed scripts included.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.totals.iter().map(|(count, bytes)| (count * OVERHEAD_BYTES + bytes) as u64).sum()
    }

    /// `None` for an empty table, which is not part of the state hash.
    pub(crate) fn state_hash(&self) -> Option<u64> {
        let hash = Digest::of(Kind::Table).number(self.by_digest.len() as u64);
        (!self.by_digest.is_empty()).then(|| hash.number(self.sum.value()).value())
    }

    pub(in crate::kv) fn get(&self, digest: &Sha1) -> Option<&StoredScript> {
        self.by_digest.get(digest).filter(|script| script.status != ScriptStatus::Removed)
    }

    /// The text of a script, even of a removed one.
    pub(crate) fn kept_text(&self, digest: &Sha1) -> Option<&Bytes> {
        self.by_digest.get(digest).map(|script| &script.text)
    }

    /// Records a call of a script, and returns its text.
    pub(in crate::kv) fn use_script(
        &mut self,
        digest: &Sha1,
        now_ms: u64,
        version: ClusterVersion,
    ) -> Option<Bytes> {
        let StoredScript { text, status, since_ms } = self.get(digest)?.clone();
        let can_be_evicted = status == ScriptStatus::Evaluated || version >= since::SCRIPT_EVICTION;
        if can_be_evicted && now_ms - since_ms >= SCRIPT_USE_PRECISION_MS {
            self.put(*digest, StoredScript { text: text.clone(), status, since_ms: now_ms });
        }
        Some(text)
    }

    /// Adds the script of an EVAL, which must not be in the table.
    pub(in crate::kv) fn add_evaluated(&mut self, digest: Sha1, text: Bytes, now_ms: u64) {
        let status = ScriptStatus::Evaluated;
        self.evict(status, text.len(), now_ms);
        self.put(digest, StoredScript { text, status, since_ms: now_ms });
    }

    /// Adds the script of a SCRIPT LOAD. Returns false if there is no space for it.
    pub(in crate::kv) fn add_loaded(
        &mut self,
        digest: Sha1,
        text: Bytes,
        now_ms: u64,
        version: ClusterVersion,
    ) -> bool {
        let status = ScriptStatus::Loaded;
        let text = match self.get(&digest) {
            Some(script) if script.status == status => {
                return self.use_script(&digest, now_ms, version).is_some();
            }
            Some(script) => script.text.clone(),
            None => text,
        };
        if version >= since::SCRIPT_EVICTION {
            self.evict(status, text.len(), now_ms);
        }
        let has_space = self.has_space(status, text.len());
        if has_space {
            self.put(digest, StoredScript { text, status, since_ms: now_ms });
        }
        has_space
    }

    /// Removes every script.
    pub(in crate::kv) fn flush(&mut self, now_ms: u64) {
        while let Some(&(status, _, digest)) = self.by_age.get_max()
            && status != ScriptStatus::Removed
        {
            self.remove(digest, now_ms);
        }
    }

    /// Drops the scripts that were removed long enough ago.
    #[inline]
    pub(super) fn prune(&mut self, now_ms: u64) {
        while self.totals[ScriptStatus::Removed as usize].0 > 0
            && let Some((since_ms, digest)) = self.oldest(ScriptStatus::Removed)
            && now_ms - since_ms >= REMOVED_SCRIPT_KEPT_MS
        {
            self.take(&digest);
        }
    }

    /// Every script in the order of the digests, removed ones included.
    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (&Sha1, &StoredScript)> {
        self.by_digest.iter()
    }

    /// Validates and adds the next script of a snapshot.
    pub(in crate::kv) fn load(&mut self, digest: Sha1, script: StoredScript) -> Validation {
        let is_next = self.by_digest.get_max().is_none_or(|(last, _)| *last < digest);
        ensure(is_next, "scripts are not in order")?;
        ensure(self.has_space(script.status, script.text.len()), "there are too many scripts")?;
        self.put(digest, script);
        Ok(())
    }

    pub(super) fn recompute_sum(&mut self) {
        self.sum = self.iter().map(|(digest, script)| script.hash(digest)).collect();
    }

    /// Whether one more script fits. One flush removes the scripts of both other groups.
    fn has_space(&self, status: ScriptStatus, text_bytes: usize) -> bool {
        let (count, bytes) = self.totals[status as usize];
        let groups = if status == ScriptStatus::Removed { 2 } else { 1 };
        count < groups * STORED_SCRIPTS_MAX
            && bytes + text_bytes <= groups * STORED_SCRIPT_BYTES_MAX
    }

    /// Makes space for one more script.
    fn evict(&mut self, status: ScriptStatus, text_bytes: usize, now_ms: u64) {
        while !self.has_space(status, text_bytes)
            && let Some((_, oldest)) = self.oldest(status)
        {
            self.remove(oldest, now_ms);
        }
    }

    fn oldest(&self, status: ScriptStatus) -> Option<(u64, Sha1)> {
        let &(found, since_ms, digest) = self.by_age.get_next(&(status, 0, Sha1::default()))?;
        (found == status).then_some((since_ms, digest))
    }

    fn remove(&mut self, digest: Sha1, now_ms: u64) {
        let Some(StoredScript { text, .. }) = self.take(&digest) else { return };
        let status = ScriptStatus::Removed;
        while !self.has_space(status, text.len())
            && let Some((_, oldest)) = self.oldest(status)
        {
            self.take(&oldest);
        }
        self.put(digest, StoredScript { text, status, since_ms: now_ms });
    }

    fn put(&mut self, digest: Sha1, script: StoredScript) {
        self.take(&digest);
        let (count, bytes) = &mut self.totals[script.status as usize];
        *count += 1;
        *bytes += script.text.len();
        self.sum.add(script.hash(&digest));
        self.by_age.insert((script.status, script.since_ms, digest));
        self.by_digest.insert(digest, script);
    }

    fn take(&mut self, digest: &Sha1) -> Option<StoredScript> {
        let script = self.by_digest.remove(digest)?;
        let (count, bytes) = &mut self.totals[script.status as usize];
        *count -= 1;
        *bytes -= script.text.len();
        self.sum.subtract(script.hash(digest));
        self.by_age.remove(&(script.status, script.since_ms, *digest));
        Some(script)
    }
}
