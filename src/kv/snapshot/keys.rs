//! Restores the databases from the records of their keys.

use std::mem;

use super::record::CollectionHead;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterState;
use crate::kv::collections::{Builder, Collection, Element, Form, StreamBuilder, StreamPart};
use crate::kv::database::Database;
use crate::kv::rdb;
use crate::kv::store::leases::Leases;
use crate::kv::store::{Databases, HashedValue, LoadedValue, Loader, StoredDeadline};
use crate::kv::validate::{Validation, ensure};

/// What becomes of the keys. They are validated and hashed in any case.
#[derive(Debug, Default)]
pub(super) enum Destination {
    #[default]
    Store,
    Nowhere,
    /// Those that have not expired wait here until they are taken.
    Records(Vec<rdb::Record>),
}

/// The databases so far.
#[derive(Debug, Default)]
pub(super) struct Keys {
    finished: Databases,
    /// The database being read, with its store and the index of its last SWAPDB.
    database: Database,
    pub(super) store: Loader,
    pub(super) swapped_at: u64,
    pub(super) leases: Leases,
    /// The collection whose elements are being read.
    open: Option<OpenCollection>,
    pub(super) destination: Destination,
    /// The keys that have not expired, and did not go to the store.
    pub(super) passed: u64,
}

#[derive(Debug)]
struct OpenCollection {
    key: Bytes,
    version: u64,
    deadline: Option<StoredDeadline>,
    /// The number of elements or entries that it must have.
    len: u64,
    contents: Contents,
}

#[derive(Debug)]
enum Contents {
    /// With the number of elements so far.
    Elements(Builder, u64),
    /// A stream ends with a part of its own.
    Stream(StreamBuilder),
}

impl Keys {
    /// Gives the store being read the cluster's time of day.
    pub(super) fn set_time_offset(&mut self, cluster: &ClusterState) {
        self.store.time_offset(cluster.time_offset_ms(), cluster.time_offset_since());
    }

    /// Finishes the database being read, and starts the next with this empty store.
    pub(super) fn start_database(&mut self, database: Database, store: Loader) -> Validation {
        ensure(database > self.database, "databases are not in order")?;
        let finished = mem::replace(&mut self.store, store).finish()?;
        let number = mem::replace(&mut self.database, database);
        self.finished.load(number, finished, mem::take(&mut self.swapped_at))
    }

    pub(super) fn key(
        &mut self,
        key: &[u8],
        value: LoadedValue<'_>,
        version: u64,
        deadline: Option<StoredDeadline>,
    ) -> Validation {
        if matches!(self.destination, Destination::Store) {
            return self.store.key(key, value, version, deadline);
        }
        let hashed = match &value {
            LoadedValue::String(it) => HashedValue::String(it),
            LoadedValue::Patched(it) => HashedValue::Patched(it),
            LoadedValue::Collection(it) => HashedValue::Collection(it.state_hash()),
        };
        let clock = self.store.clock();
        let is_emptied = matches!(&value,
            LoadedValue::Collection(Collection::ExpiringHash(it)) if it.has_expired(clock));
        if self.pass(key, hashed, version, deadline)?
            && !is_emptied
            && let Destination::Records(records) = &mut self.destination
        {
            let unix_ms = |at| self.store.clock().expire_time_ms(at, version).cast_signed();
            // Another store has no lease to end the key, so the key expires when its lease would.
            let leases = &self.leases;
            let lease = self.store.leased().get(key).and_then(|id| leases.get(id));
            let lease_end = lease.map(|lease| {
                let remaining_ms = leases.remaining_ms(lease, clock.log_ms);
                clock.unix_ms().cast_signed().saturating_add_unsigned(remaining_ms)
            });
            records.push(rdb::Record {
                database: self.database.number().into(),
                key: key.to_vec(),
                expires_at_ms: deadline.map(unix_ms).into_iter().chain(lease_end).min(),
                value: match value {
                    LoadedValue::String(it) | LoadedValue::Patched(it) => {
                        rdb::Value::String(it.to_vec())
                    }
                    LoadedValue::Collection(it) => it.to_rdb(clock),
                },
            });
        }
        Ok(())
    }

    /// Hashes and counts a key that does not go to the store. Returns false if it has expired.
    fn pass(
        &mut self,
        key: &[u8],
        value: HashedValue<'_>,
        version: u64,
        deadline: Option<StoredDeadline>,
    ) -> Result<bool, &'static str> {
        self.store.hash_key(key, value, version, deadline)?;
        let exists = deadline.is_none_or(|at| !self.store.clock().has_reached(at));
        self.passed += u64::from(exists);
        Ok(exists)
    }

    pub(super) fn is_within_collection(&self) -> bool {
        self.open.is_some()
    }

    pub(super) fn start_collection(&mut self, head: CollectionHead<'_>) -> Validation {
        let CollectionHead { key, form, len, version, deadline } = head;
        ensure(len > 0 || form == Form::Stream, "a collection is empty")?;
        let contents = match form {
            Form::Stream => Contents::Stream(StreamBuilder::default()),
            _ => Contents::Elements(Builder::new(form), 0),
        };
        self.open = Some(OpenCollection { key: key.0.into(), version, deadline, len, contents });
        Ok(())
    }

    pub(super) fn element(&mut self, element: Element<'_>) -> Validation {
        let open = self.open.as_mut().ok_or("an element belongs to no collection")?;
        let discards = matches!(self.destination, Destination::Nowhere);
        let is_complete = match (&mut open.contents, element) {
            (Contents::Elements(builder, count), _) => {
                builder.push(element)?;
                if discards {
                    builder.discard()?;
                }
                *count += 1;
                *count == open.len
            }
            (Contents::Stream(builder), Element::Stream(part)) => {
                builder.push(part)?;
                if discards {
                    builder.discard();
                }
                matches!(part, StreamPart::Counters(_))
            }
            _ => return Err("an element does not match the type of its collection"),
        };
        let Some(full) = self.open.take_if(|_| is_complete) else { return Ok(()) };
        let collection: Collection = match full.contents {
            Contents::Elements(builder, len) if discards => {
                let value = HashedValue::Collection(builder.into_hash(len)?);
                return self.pass(&full.key, value, full.version, full.deadline).map(drop);
            }
            Contents::Elements(builder, _) => builder.finish()?,
            Contents::Stream(builder) => builder.finish().into(),
        };
        ensure(collection.len() as u64 == full.len, "a stream has a wrong number of entries")?;
        self.key(&full.key, LoadedValue::Collection(collection), full.version, full.deadline)
    }

    pub(super) fn finish(mut self) -> Result<Databases, &'static str> {
        let is_alone = self.database == Database::FIRST;
        ensure(!is_alone || self.swapped_at == 0, "a database was swapped with no other")?;
        self.finished.load(self.database, self.store.finish()?, self.swapped_at)?;
        self.finished.leases = self.leases;
        Ok(self.finished)
    }
}
