//! ONCE: deduplicates retries by a client (diss. §6.3).
//!
//! When a *server* resends a write, the session table recognizes it. But when a client's connection
//! breaks, only the client knows that its next attempt, through another server, is the same
//! command. So a client may name itself and number its commands: `ONCE ana 1 INCR visits`. The
//! state machine keeps each client's last sequence number and last few replies, and returns the
//! cached reply to a retry instead of executing it again.
//!
//! Memory is bounded. A client is evicted after a day of log time without use, and the least
//! recently used one is evicted when there are too many clients or bytes. Its replies are then
//! gone, but from cluster version 6 on its last sequence number is kept far longer (`evicted.rs`),
//! so a retry is still not executed. A client of which nothing remains is unknown. Its sequence
//! number 1 must execute, or there could be no new clients, and any other gets an error.
//!
//! From version 6 a reply can be as large as the whole table. Clients with a large reply therefore
//! have a limit of their own, and evict only each other.
//!
//! The table depends only on the entries and their timestamps, and is part of the replicated state.

use std::collections::VecDeque;
use std::sync::Arc;

use imbl::OrdMap;

use super::Capacity;
use super::capacity::OnceLimits;
use super::evicted::EvictedClients;
use crate::config::limits::{
    ONCE_BYTES_MAX, ONCE_CLIENTS_MAX, ONCE_IDLE_MS_MAX, ONCE_LARGE_BYTES_MAX,
    ONCE_LARGE_CLIENT_BYTES, ONCE_REPLIES_BYTES_MAX, ONCE_REPLIES_MAX,
};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::reply::{InvalidRequest, Reply, Unknown};
use crate::kv::validate::{Validation, ensure};

/// Estimated fixed size of a client or of a cached reply.
const OVERHEAD_BYTES: usize = 64;

/// What a client takes in the two maps and for its queue of replies, beyond its estimated size.
/// It counts from cluster version 8 on.
const INDEX_BYTES: usize = 256;

/// Estimated size of each item in a cached list, beyond its bytes.
const ITEM_BYTES: usize = 32;

/// The clients that use ONCE.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct OnceTable {
    pub(in crate::kv) clients: OrdMap<Bytes, Client>,
    /// Client names by the index of their last entry, least recently used first.
    by_last_use: OrdMap<u64, Bytes>,
    /// Estimated size of all clients.
    bytes: usize,
    /// That of the large ones among them.
    large_bytes: usize,
    /// Sum of the hashes of all clients.
    sum: Sum,
    pub(in crate::kv) evicted: EvictedClients,
    /// `None` until the members have stated a limit, from cluster version 8 on.
    shares: Option<OnceLimits>,
}

/// The state kept for one client.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Client {
    /// The last sequence number executed.
    pub(in crate::kv) last: u64,
    /// The replies to the most recent commands, oldest first. The newest belongs to `last`. They
    /// are shared, so that a write during a snapshot copies no long list.
    pub(in crate::kv) replies: VecDeque<Arc<Reply>>,
    /// The index of the client's last entry.
    pub(in crate::kv) used_at: u64,
    /// The log time of that entry.
    pub(in crate::kv) used_ms: u64,
    /// Estimated size, replies included.
    bytes: usize,
    /// Sum of the hashes of the replies, kept incrementally because replies can be large.
    sum: Sum,
}

impl Client {
    fn new(name: &[u8], last: u64, used_at: u64, used_ms: u64) -> Client {
        let replies = VecDeque::new();
        let sum = Sum::default();
        Client { last, replies, used_at, used_ms, bytes: OVERHEAD_BYTES + name.len(), sum }
    }

    /// Whether the oldest reply must be evicted. The newest stays whatever its size, because a
    /// retry most likely needs it.
    fn is_over_limit(&self, name: &[u8]) -> bool {
        let bytes_max = OVERHEAD_BYTES + name.len() + ONCE_REPLIES_BYTES_MAX;
        self.replies.len() > 1 && (self.replies.len() > ONCE_REPLIES_MAX || self.bytes > bytes_max)
    }

    /// Its size if it is large, or else 0.
    fn large_bytes(&self, shares: Option<OnceLimits>) -> usize {
        let bytes_max = shares.map_or(ONCE_LARGE_CLIENT_BYTES, OnceLimits::large_client_bytes);
        if self.bytes > bytes_max { self.bytes } else { 0 }
    }

    fn hash(&self, name: &[u8]) -> u64 {
        let digest = Digest::of(Kind::Client).bytes(name).number(self.last);
        let digest = digest.number(self.used_at).number(self.used_ms).number(self.sum.value());
        digest.number(self.replies.len() as u64).value()
    }
}

fn reply_bytes(reply: &Reply) -> usize {
    OVERHEAD_BYTES + reply.bytes() + reply.items() * ITEM_BYTES
}

fn reply_hash(sequence: u64, reply: &Reply) -> u64 {
    Digest::of(Kind::Reply).number(sequence).number(reply.stored_hash()).value()
}

impl OnceTable {
    /// Looks up a client's sequence number. `None` means that it is the next one: the caller
    /// executes the command and [records](Self::record) the reply. Otherwise returns the cached
    /// reply or an error.
    pub(in crate::kv) fn lookup(
        &mut self,
        index: u64,
        clock_ms: u64,
        name: &Bytes,
        sequence: u64,
    ) -> Option<Reply> {
        let Some(client) = self.clients.get_mut(name) else {
            return self.lookup_evicted(name, sequence);
        };
        self.by_last_use.remove(&client.used_at);
        self.by_last_use.insert(index, name.clone());
        self.sum.subtract(client.hash(name));
        client.used_at = index;
        client.used_ms = clock_ms;
        self.sum.add(client.hash(name));
        let expected = client.last + 1;
        if sequence > expected {
            return Some(InvalidRequest::OnceGap { expected }.into());
        }
        if sequence == expected {
            return None;
        }
        let age = usize::try_from(client.last - sequence).unwrap_or(usize::MAX);
        let cached = client.replies.iter().rev().nth(age).map(|it| Reply::clone(it));
        Some(cached.unwrap_or_else(|| Unknown::OnceForgotten { last: client.last }.into()))
    }

    /// Like `lookup`, for a client that is not in the table.
    fn lookup_evicted(&self, name: &Bytes, sequence: u64) -> Option<Reply> {
        let Some(last) = self.evicted.last_sequence(name) else {
            return (sequence != 1).then(|| Unknown::OnceUnknownClient.into());
        };
        if sequence <= last {
            return Some(Unknown::OnceForgotten { last }.into());
        }
        (sequence != last + 1).then(|| InvalidRequest::OnceGap { expected: last + 1 }.into())
    }

    /// Caches the reply to a client's next sequence number.
    pub(in crate::kv) fn record(
        &mut self,
        index: u64,
        clock_ms: u64,
        capacity: Capacity,
        (name, sequence): (Bytes, u64),
        reply: &Reply,
    ) {
        let version = capacity.version;
        let (share, large_share) =
            self.shares.map(|it| (it.ordinary_bytes, it.large_bytes)).unzip();
        let bytes_max = capacity.limit(self.bytes - self.large_bytes, ONCE_BYTES_MAX, share);
        let large_bytes_max = capacity.limit(self.large_bytes, ONCE_LARGE_BYTES_MAX, large_share);
        let known = self.remove(&name);
        let mut client = known.unwrap_or_else(|| Client::new(&name, sequence - 1, index, clock_ms));
        client.last += 1;
        let reply = reply.storable();
        client.sum.add(reply_hash(client.last, &reply));
        client.bytes += reply_bytes(&reply);
        client.replies.push_back(Arc::new(reply));
        while client.is_over_limit(&name)
            && let Some(oldest) = client.replies.pop_front()
        {
            client.bytes -= reply_bytes(&oldest);
            let sequence = client.last - client.replies.len() as u64;
            client.sum.subtract(reply_hash(sequence, &oldest));
        }
        self.bytes += client.bytes;
        self.large_bytes += client.large_bytes(self.shares);
        // A share may be smaller than one large reply, which must outlast other clients' commands.
        let evicts_large = self.shares.is_none() || client.large_bytes(self.shares) > 0;
        self.sum.add(client.hash(&name));
        self.by_last_use.insert(client.used_at, name.clone());
        self.clients.insert(name, client);
        self.evict_beyond(bytes_max, version);
        if evicts_large {
            self.evict_large_beyond(large_bytes_max, index, version);
        }
    }

    /// Sets the limit on [`memory_bytes`](Self::memory_bytes). It evicts nothing.
    pub(in crate::kv) fn set_limit(&mut self, bytes: Option<u64>) {
        self.shares = bytes.map(OnceLimits::of);
        self.large_bytes = self.clients.values().map(|it| it.large_bytes(self.shares)).sum();
    }

    /// Evicts what does not fit in a limit that has just been set.
    pub(in crate::kv) fn trim(&mut self, version: ClusterVersion) {
        let Some(shares) = self.shares else { return };
        self.evict_beyond(shares.ordinary_bytes, version);
        let newest = self.large_clients().max().map_or(0, |(used_at, _)| used_at);
        self.evict_large_beyond(shares.large_bytes, newest, version);
        self.evicted.keep_generations(shares.generations);
    }

    /// An estimate that is the same on all servers.
    pub(in crate::kv) fn memory_bytes(&self) -> usize {
        self.bytes + self.clients.len() * INDEX_BYTES + self.evicted.memory_bytes()
    }

    fn evict_beyond(&mut self, bytes_max: usize, version: ClusterVersion) {
        while self.is_over_limit(version, bytes_max) {
            self.evict_least_recent(version);
        }
    }

    /// Evicts only clients that were last used before the index `kept_from`.
    fn evict_large_beyond(&mut self, bytes_max: usize, kept_from: u64, version: ClusterVersion) {
        while self.large_bytes > bytes_max {
            let oldest = self.large_clients().min().filter(|(used_at, _)| *used_at < kept_from);
            let Some((_, name)) = oldest else { return };
            self.evict(&name, version);
        }
    }

    /// Evicts every client that has been idle for too long. The work is amortized, because adding
    /// each one took an entry.
    pub(in crate::kv) fn evict_idle(&mut self, clock_ms: u64, version: ClusterVersion) {
        while let Some((_, name)) = self.by_last_use.get_min()
            && let Some(client) = self.clients.get(name)
            && client.used_ms.saturating_add(ONCE_IDLE_MS_MAX) <= clock_ms
        {
            self.evict_least_recent(version);
        }
    }

    pub(in crate::kv) fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Table).number(self.sum.value());
        self.evicted.mix_into(digest.number(self.clients.len() as u64)).value()
    }

    /// Every client in name order, for a snapshot.
    pub(in crate::kv) fn clients(&self) -> impl Iterator<Item = (&Bytes, &Client)> {
        self.clients.iter()
    }

    /// Validates and adds the next client of a snapshot.
    pub(in crate::kv) fn load_client(
        &mut self,
        name: &[u8],
        last: u64,
        used_at: u64,
        used_ms: u64,
    ) -> Validation {
        let before = self.clients.get_max();
        ensure(before.is_none_or(|(before, _)| before[..] < *name), "clients are not in order")?;
        ensure(self.clients.len() < ONCE_CLIENTS_MAX, "too many clients")?;
        // Every sequence number took an entry, and an entry belongs to one client.
        ensure((1..=used_at).contains(&last), "a client's sequence number is out of range")?;
        ensure(
            !self.by_last_use.contains_key(&used_at),
            "two clients were last used at the same index",
        )?;
        let name = Bytes::from(name);
        let client = Client::new(&name, last, used_at, used_ms);
        self.bytes += client.bytes;
        self.large_bytes += client.large_bytes(self.shares);
        self.by_last_use.insert(used_at, name.clone());
        self.clients.insert(name, client);
        Ok(())
    }

    /// Validates and adds the next reply of the last client loaded. Its sequence number is unknown
    /// until all replies are loaded, so the caller recomputes the sums at the end.
    pub(in crate::kv) fn load_reply(&mut self, reply: Reply) -> Validation {
        let name = self.clients.get_max().map(|(name, _)| name.clone());
        let name = name.ok_or("a reply belongs to no client")?;
        let client = self.clients.get_mut(&name).expect("the client was just found");
        let bytes = reply_bytes(&reply);
        self.large_bytes -= client.large_bytes(self.shares);
        client.bytes += bytes;
        self.bytes += bytes;
        self.large_bytes += client.large_bytes(self.shares);
        client.replies.push_back(Arc::new(reply));
        let is_possible = client.replies.len() as u64 <= client.last;
        ensure(is_possible && !client.is_over_limit(&name), "a client has too many replies")
    }

    /// Validates the table once every client is loaded.
    pub(in crate::kv) fn check_loaded(&self) -> Validation {
        let has_replies = self.clients.values().all(|client| !client.replies.is_empty());
        ensure(has_replies, "a client has no reply")?;
        ensure(
            !self.is_over_limit(ClusterVersion::LATEST, ONCE_BYTES_MAX),
            "the ONCE table exceeds its size limit",
        )?;
        let names = self.by_last_use.values();
        let uses = names.filter_map(|name| self.clients.get(name).map(|client| client.used_ms));
        ensure(uses.is_sorted(), "log time decreases between two clients")
    }

    fn is_over_limit(&self, version: ClusterVersion, bytes_max: usize) -> bool {
        let exempt_bytes = if version >= since::LARGE_ONCE_REPLIES { self.large_bytes } else { 0 };
        let bytes = self.bytes - exempt_bytes;
        let clients = self.clients.len();
        let exceeds = |it: OnceLimits| bytes + clients * INDEX_BYTES > it.ordinary_bytes;
        clients > ONCE_CLIENTS_MAX
            || clients > 1 && (bytes > bytes_max || self.shares.is_some_and(exceeds))
    }

    /// For each, the index of its last use and its name.
    fn large_clients(&self) -> impl Iterator<Item = (u64, Bytes)> {
        let large = self.clients.iter().filter(|(_, client)| client.large_bytes(self.shares) > 0);
        large.map(|(name, client)| (client.used_at, name.clone()))
    }

    /// Recomputes the hash sums from every reply of every client.
    pub(in crate::kv) fn recompute_sums(&mut self) {
        let clients = std::mem::take(&mut self.clients).into_iter().map(|(name, mut client)| {
            let numbered = (1..=client.last).rev().zip(client.replies.iter().rev());
            client.sum = numbered.map(|(number, reply)| reply_hash(number, reply)).collect();
            (name, client)
        });
        self.clients = clients.collect();
        self.sum = self.clients.iter().map(|(name, client)| client.hash(name)).collect();
        self.evicted.recompute_sums();
    }

    fn evict_least_recent(&mut self, version: ClusterVersion) {
        let Some((_, name)) = self.by_last_use.get_min().cloned() else { return };
        self.evict(&name, version);
    }

    fn evict(&mut self, name: &Bytes, version: ClusterVersion) {
        let client = self.remove(name).expect("every name belongs to a client");
        if version >= since::EVICTED_CLIENTS {
            self.evicted.insert(name, client.last);
        }
        if let Some(shares) = self.shares {
            self.evicted.keep_generations(shares.generations);
        }
    }

    fn remove(&mut self, name: &Bytes) -> Option<Client> {
        let client = self.clients.remove(name)?;
        self.by_last_use.remove(&client.used_at);
        self.bytes -= client.bytes;
        self.large_bytes -= client.large_bytes(self.shares);
        self.sum.subtract(client.hash(name));
        Some(client)
    }
}
