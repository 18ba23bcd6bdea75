//! Which of this server's connections may have cached which keys.
//!
//! As in Redis, the table has names of keys and ignores their databases. When a client leaves, its
//! keys stay until they are written or evicted, so that closing a connection takes little time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::config::limits::TRACKED_KEY_OVERHEAD_BYTES;
use crate::kv::bytes::Bytes;
use crate::kv::reply::InvalidRequest;
use crate::locks::Mutex;
use crate::node::prefix_map::{PrefixMap, for_each_match};
use crate::node::services::memory::shares::PoolLimit;
use crate::server::gateway::ClientId;

/// The table behind its lock. No other lock is taken while it is held.
pub struct SharedTracking {
    table: Mutex<TrackingTable>,
    /// No client has turned tracking on, so the lock need not be taken.
    is_idle: AtomicBool,
}

impl SharedTracking {
    /// The prefixes may take a fifth of the pool, and the keys the rest.
    pub fn new(limit: PoolLimit) -> SharedTracking {
        let prefix_bytes_max = limit.ceiling_bytes / 5;
        let table = TrackingTable { limit, prefix_bytes_max, ..TrackingTable::default() };
        SharedTracking { table: Mutex::new(table), is_idle: AtomicBool::new(true) }
    }

    pub fn is_idle(&self) -> bool {
        self.is_idle.load(Ordering::Acquire)
    }

    pub fn update<R>(&self, access: impl FnOnce(&mut TrackingTable) -> R) -> R {
        let mut table = self.table.lock();
        let result = access(&mut table);
        self.is_idle.store(table.clients.is_empty(), Ordering::Release);
        result
    }
}

#[derive(Default)]
pub struct TrackingTable {
    clients: BTreeMap<ClientId, Registration>,
    reads: Reads,
    /// Reads are numbered in the order of their execution.
    next_read: u64,
    limit: PoolLimit,
    prefixes: PrefixMap<BTreeSet<ClientId>>,
    prefix_bytes: usize,
    prefix_bytes_max: usize,
}

struct Registration {
    /// The client's reads with lower numbers are from before it last turned tracking on.
    first_read: u64,
    prefixes: Vec<Bytes>,
}

/// The last read of each key by each client.
#[derive(Default)]
struct Reads {
    by_key: BTreeMap<(Bytes, ClientId), u64>,
    by_number: BTreeMap<u64, (Bytes, ClientId)>,
    distinct_keys: usize,
    bytes: usize,
}

impl TrackingTable {
    pub fn bytes(&self) -> usize {
        self.reads.bytes + self.prefix_bytes
    }

    /// Adds a client, or replaces its prefixes.
    pub fn join(&mut self, client: ClientId, prefixes: &[Bytes]) -> Result<(), InvalidRequest> {
        let old_bytes = self.clients.get(&client).map_or(0, |it| prefix_bytes(&it.prefixes));
        if self.prefix_bytes - old_bytes + prefix_bytes(prefixes) > self.prefix_bytes_max {
            return Err(InvalidRequest::TooBig(format!(
                "the tracked prefixes of this server may take {} bytes; use fewer, or raise \
                 limits.client_memory_bytes",
                self.prefix_bytes_max
            )));
        }
        let first_read = self.unregister(client).map_or(self.next_read, |it| it.first_read);
        for prefix in prefixes {
            self.prefixes.entry(prefix.to_vec()).or_default().insert(client);
        }
        self.prefix_bytes += prefix_bytes(prefixes);
        self.clients.insert(client, Registration { first_read, prefixes: prefixes.to_vec() });
        Ok(())
    }

    pub fn leave(&mut self, client: ClientId) {
        if self.unregister(client).is_some() && self.clients.is_empty() {
            self.clear_reads();
        }
    }

    fn unregister(&mut self, client: ClientId) -> Option<Registration> {
        let registration = self.clients.remove(&client)?;
        self.prefix_bytes -= prefix_bytes(&registration.prefixes);
        for prefix in &registration.prefixes {
            let clients = self.prefixes.get_mut(&**prefix).expect("`join` has added it");
            clients.remove(&client);
            if clients.is_empty() {
                self.prefixes.remove(&**prefix);
            }
        }
        Some(registration)
    }

    pub fn contains(&self, client: ClientId) -> bool {
        self.clients.contains_key(&client)
    }

    pub fn clients(&self) -> Vec<ClientId> {
        self.clients.keys().copied().collect()
    }

    /// Records a read. Returns the oldest reads that no longer fit, which must be invalidated.
    pub fn remember(&mut self, client: ClientId, key: &[u8]) -> Vec<(Bytes, ClientId)> {
        if self.contains(client) {
            self.reads.insert(self.next_read, key.into(), client);
            self.next_read += 1;
        }
        let mut evicted = Vec::new();
        while !self.limit.allows(self.reads.bytes / 4 * 5)
            && let Some((&number, _)) = self.reads.by_number.first_key_value()
        {
            let (key, client) = self.reads.remove(number);
            evicted.extend(self.is_current(client, number).then_some((key, client)));
        }
        evicted
    }

    /// Removes and returns the clients that have read this key, except for `spared`.
    pub fn take_readers(&mut self, key: &Bytes, spared: Option<ClientId>) -> Vec<ClientId> {
        let reads = self.reads.by_key.range(reads_of(key)).map(|(it, number)| (it.1, *number));
        let reads: Vec<_> = reads.filter(|(client, _)| Some(*client) != spared).collect();
        let mut readers = Vec::new();
        for (client, number) in reads {
            self.reads.remove(number);
            readers.extend(self.is_current(client, number).then_some(client));
        }
        readers
    }

    /// Visits the clients that have a prefix of this key.
    pub fn for_each_listener(&mut self, key: &[u8], mut visit: impl FnMut(ClientId)) {
        for_each_match(&mut self.prefixes, key, |it| it.iter().copied().for_each(&mut visit));
    }

    pub fn clear_reads(&mut self) {
        self.reads = Reads::default();
    }

    /// The fields of INFO.
    pub fn totals(&self) -> [(&'static str, usize); 3] {
        [
            ("tracking_total_keys", self.reads.distinct_keys),
            ("tracking_total_items", self.reads.by_key.len()),
            ("tracking_total_prefixes", self.prefixes.len()),
        ]
    }

    fn is_current(&self, client: ClientId, read: u64) -> bool {
        self.clients.get(&client).is_some_and(|it| it.first_read <= read)
    }
}

impl Reads {
    fn insert(&mut self, number: u64, key: Bytes, client: ClientId) {
        if let Some(&earlier) = self.by_key.get(&(key.clone(), client)) {
            self.remove(earlier);
        }
        self.distinct_keys += usize::from(!self.has_key(&key));
        self.bytes += TRACKED_KEY_OVERHEAD_BYTES + key.len();
        self.by_key.insert((key.clone(), client), number);
        self.by_number.insert(number, (key, client));
    }

    fn remove(&mut self, number: u64) -> (Bytes, ClientId) {
        let read = self.by_number.remove(&number).expect("both maps have the same reads");
        self.by_key.remove(&read);
        self.distinct_keys -= usize::from(!self.has_key(&read.0));
        self.bytes -= TRACKED_KEY_OVERHEAD_BYTES + read.0.len();
        read
    }

    fn has_key(&self, key: &Bytes) -> bool {
        self.by_key.range(reads_of(key)).next().is_some()
    }
}

fn reads_of(key: &Bytes) -> RangeInclusive<(Bytes, ClientId)> {
    (key.clone(), ClientId(0))..=(key.clone(), ClientId(u64::MAX))
}

/// A prefix is stored twice: in its client's options, and in the map.
fn prefix_bytes(prefixes: &[Bytes]) -> usize {
    prefixes.iter().map(|prefix| 2 * (TRACKED_KEY_OVERHEAD_BYTES + prefix.len())).sum()
}
