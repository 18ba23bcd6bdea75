//! Serializes a state machine into the items of a snapshot.

use std::iter;

use super::record::{ByteSlice, CollectionHead, Record};
use super::reply::flatten;
use crate::config::limits::SNAPSHOT_ITEM_BYTES;
use crate::kv::budget::MemberLimits;
use crate::kv::cluster::since;
use crate::kv::database::Database;
use crate::kv::digest::Sum;
use crate::kv::machine::StateMachine;
use crate::kv::store::{HeldPop, Store, StoredScript, Value};
use crate::kv::users::{User, Users};

/// Serializes a state, passing each item to `item` in order and stopping at the first error. No
/// item is empty, and none exceeds `SNAPSHOT_ITEM_BYTES` unless a single record does.
///
/// # Panics
///
/// If the state no longer matches its incrementally maintained hash. The check comes before the
/// last item, which marks the snapshot complete. Otherwise a bit flip in memory would produce a
/// complete snapshot that no server can load, and the previous snapshot and the log would be
/// deleted. This way both are intact, and the server restarts from them.
pub fn write<E>(
    machine: &StateMachine,
    item: &mut impl FnMut(&[u8]) -> Result<(), E>,
) -> Result<(), E> {
    let mut buffer = Vec::with_capacity(SNAPSHOT_ITEM_BYTES);
    let mut put = |record: &Record<'_>| {
        let bytes = postcard::serialized_size(record).expect("counting cannot fail");
        if buffer.len() + bytes > SNAPSHOT_ITEM_BYTES && !buffer.is_empty() {
            item(&buffer)?;
            buffer.clear();
        }
        // The fields after a long value would otherwise double the buffer.
        buffer.reserve_exact(bytes);
        postcard::serialize_with_flavor(record, &mut buffer)
            .expect("writing to a vector cannot fail");
        Ok(())
    };
    cluster_records(machine).try_for_each(|record| put(&record))?;
    if machine.cluster.has_had_lease {
        put(&Record::HasHadLease)?;
    }
    if machine.cluster.index_offset > 0 {
        put(&Record::IndexOffset(machine.cluster.index_offset))?;
    }
    if !machine.notifications().is_off() {
        put(&Record::Notifications { flags: machine.notifications().bits() })?;
    }
    if machine.databases.script_time_us != 0 {
        put(&Record::ScriptTime { unix_us: machine.databases.script_time_us })?;
    }
    let budgets = machine.cluster.member_budgets().clone();
    if budgets.smallest_limits().is_some() {
        put(&Record::Limits(MemberLimits(budgets)))?;
    } else if !budgets.is_empty() {
        put(&Record::Budgets(budgets))?;
    }
    if machine.databases.reserve.used_bytes != 0 {
        put(&Record::Reserve(machine.databases.reserve))?;
    }
    for (database, reserve) in &machine.databases.database_reserves {
        put(&Record::DatabaseReserve(*database, *reserve))?;
    }
    machine.databases.leases.parts().try_for_each(|part| put(&Record::Leases(part)))?;
    let mut sums = Vec::new();
    for (database, store) in machine.databases() {
        if database != Database::FIRST {
            put(&Record::Database { database, horizon: store.tombstones().horizon() })?;
        }
        sums.push(put_keys(store, &mut put)?);
        let index = machine.databases.swapped_at(database);
        if index > 0 {
            put(&Record::Swapped { index })?;
        }
    }
    for (&digest, StoredScript { text, status, since_ms }) in machine.scripts().iter() {
        let text = ByteSlice(text);
        let status = *status;
        let since_ms = *since_ms;
        put(&Record::Script { digest, text, status, since_ms })?;
    }
    machine.databases.functions.iter().try_for_each(|it| put(&Record::Library(it.clone())))?;
    put_clients(machine, &mut put)?;
    subscription_records(machine).try_for_each(|record| put(&record))?;
    let kept = machine.state_hash();
    let found = machine.hash_with(&sums);
    assert_eq!(found, kept, "State Machine Safety: the state in memory does not match its hash");
    put(&Record::End { hash: kept })?;
    item(&buffer)
}

/// The records that precede the databases.
fn cluster_records(machine: &StateMachine) -> impl Iterator<Item = Record<'_>> {
    let header = Record::Header {
        applied_index: machine.visible_index(),
        clock_ms: machine.store().clock_ms(),
        horizon: machine.store().tombstones().horizon(),
    };
    let version = machine.cluster.version();
    let about_cluster = (version >= since::CONTROL_ENTRIES).then(|| {
        let roster = machine.cluster.roster();
        let revision = roster.revision();
        let records = roster.iter().cloned().collect();
        [Record::Cluster(machine.cluster.clone()), Record::Roster { revision, records }]
            .into_iter()
            .chain(user_records(&machine.users))
    });
    [Record::Encoding(version.0), header].into_iter().chain(about_cluster.into_iter().flatten())
}

/// Writes the keys, tombstones and held pops of a database. Returns the recomputed sum of the keys'
/// hashes.
fn put_keys<E>(
    store: &Store,
    put: &mut impl FnMut(&Record<'_>) -> Result<(), E>,
) -> Result<Sum, E> {
    store.leased.parts().try_for_each(|part| put(&Record::Leases(part)))?;
    let mut sum = Sum::default();
    for (name, found) in store.contents() {
        let key = ByteSlice(name);
        let version = found.version;
        let deadline = found.deadline;
        match found.value {
            Value::String(string) => {
                let value = ByteSlice(string.joined().get());
                put(&match string.is_patched() {
                    true => Record::PatchedPair { key, value, version, deadline },
                    false => Record::Pair { key, value, version, deadline },
                })?;
            }
            Value::Collection(collection) => {
                let form = collection.form();
                let len = collection.len() as u64;
                put(&Record::Collection(CollectionHead { key, form, len, version, deadline }))?;
                collection.each_element(&mut |element| put(&Record::of_element(element)))?;
            }
        }
        // Hash each value right after writing it, while it is still cached.
        sum.add(found.recomputed_hash(name));
    }
    for (key, index) in store.tombstones().iter() {
        put(&Record::Tombstone { key: ByteSlice(key), index })?;
    }
    for (id, pop) in store.held_pops.iter() {
        put(&Record::HeldPop(id, HeldPop { key: pop.key.clone(), elements: Vec::new(), ..*pop }))?;
        for (origin, element) in &pop.elements {
            put(&Record::HeldElement(*origin, ByteSlice(element)))?;
        }
    }
    Ok(sum)
}

/// Writes the tables that detect retries.
fn put_clients<E>(
    machine: &StateMachine,
    put: &mut impl FnMut(&Record<'_>) -> Result<(), E>,
) -> Result<(), E> {
    for (server, session) in machine.sessions.iter() {
        let incarnation = session.incarnation;
        let low_water_mark = session.low_water_mark;
        put(&Record::Server { server, incarnation, low_water_mark })?;
        session
            .ranges
            .iter()
            .try_for_each(|(&first, &last)| put(&Record::Range { first, last }))?;
    }
    for (name, client) in machine.once.clients() {
        let last = client.last;
        let used_at = client.used_at;
        let used_ms = client.used_ms;
        put(&Record::Client { name: ByteSlice(name), last, used_at, used_ms })?;
        for reply in &client.replies {
            flatten(reply, &mut |reply| put(&Record::Reply(reply)))?;
        }
    }
    for (fingerprint, last) in machine.once.evicted.iter() {
        put(&Record::EvictedClient { fingerprint: fingerprint.to_le_bytes(), last })?;
    }
    Ok(())
}

fn subscription_records(machine: &StateMachine) -> impl Iterator<Item = Record<'_>> {
    machine.channels().iter().flat_map(|(host, subscribers)| {
        let is_absent = subscribers.is_absent;
        let record = move |subscription| Record::Subscription { host, is_absent, subscription };
        subscribers.iter().cloned().map(record)
    })
}

fn user_records(users: &Users) -> impl Iterator<Item = Record<'_>> {
    let each = users.iter().map(|(name, user)| {
        let name = ByteSlice(name);
        let user = Box::new(User::clone(user));
        match user.listed_databases() {
            Some(databases) => Record::ConfinedUser { name, user, databases },
            None => Record::User { name, user },
        }
    });
    let history = (!users.history().is_empty()).then(|| users.history().clone());
    iter::once(Record::Users { was_ever_protected: users.was_ever_protected() })
        .chain(users.peer_secret().copied().map(Record::PeerSecret))
        .chain(each)
        .chain(history.map(Record::UsersHistory))
}
