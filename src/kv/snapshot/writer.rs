//! Serializes a state machine into the items of a snapshot.

use std::iter;

use super::record::{ByteSlice, Record};
use crate::kv::cluster::ClusterVersion;
use crate::kv::digest::Sum;
use crate::kv::machine::StateMachine;
use crate::kv::store::pair_hash;
use crate::kv::users::{User, Users};
use crate::limits::SNAPSHOT_ITEM_BYTES;

/// Serializes a state, passing each item to `item` in order and stopping at the first error. No
/// item is empty, and none exceeds [`SNAPSHOT_ITEM_BYTES`] unless a single record does.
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
    let mut buffer = Vec::with_capacity(2 * SNAPSHOT_ITEM_BYTES);
    let mut put = |record: &Record<'_>| {
        let before = buffer.len();
        postcard::to_io(record, &mut buffer).expect("writing to a vector cannot fail");
        if buffer.len() > SNAPSHOT_ITEM_BYTES && before > 0 {
            item(&buffer[..before])?;
            buffer.drain(..before);
        }
        Ok(())
    };
    // Hash each value right after writing it, while it is still cached.
    let mut pairs = Sum::default();
    for record in records(machine) {
        put(&record)?;
        if let Record::Pair { key: ByteSlice(key), value: ByteSlice(value), version, deadline_ms } =
            record
        {
            pairs.add(pair_hash(key, value, version, deadline_ms));
        }
    }
    let (kept, found) = (machine.state_hash(), machine.hash_with(&[pairs]));
    assert_eq!(found, kept, "State Machine Safety: the state in memory does not match its hash");
    put(&Record::End { hash: kept })?;
    item(&buffer)
}

/// Every record except `End`, in snapshot order.
fn records(machine: &StateMachine) -> impl Iterator<Item = Record<'_>> {
    let store = machine.store();
    let header = Record::Header {
        applied_index: machine.applied_index,
        clock_ms: store.clock_ms(),
        horizon: store.tombstones().horizon(),
    };
    let pairs = store.pairs().map(|(key, found)| Record::Pair {
        key: ByteSlice(key),
        value: ByteSlice(&found.value),
        version: found.version,
        deadline_ms: found.deadline_ms,
    });
    let tombstones = store
        .tombstones()
        .iter()
        .map(|(key, index)| Record::Tombstone { key: ByteSlice(key), index });
    let sessions = machine.sessions.iter().flat_map(|(server, session)| {
        let (incarnation, low_water_mark) = (session.incarnation, session.low_water_mark);
        let ranges = session.ranges.iter().map(|(&first, &last)| Record::Range { first, last });
        iter::once(Record::Server { server, incarnation, low_water_mark }).chain(ranges)
    });
    let clients = machine.once.clients().flat_map(|(name, client)| {
        let (last, used_at, used_ms) = (client.last, client.used_at, client.used_ms);
        let replies = client.replies.iter().map(|reply| Record::Reply((&**reply).into()));
        iter::once(Record::Client { name: ByteSlice(name), last, used_at, used_ms }).chain(replies)
    });
    let evicted = machine.once.evicted.iter();
    let evicted = evicted.map(|(fingerprint, last)| Record::EvictedClient {
        fingerprint: fingerprint.to_le_bytes(),
        last,
    });
    let version = machine.cluster.version();
    let cluster = (version > ClusterVersion::V1).then(|| Record::Cluster(machine.cluster.clone()));
    let roster = (version >= ClusterVersion::V4).then(|| {
        let roster = machine.cluster.roster();
        Record::Roster { revision: roster.revision(), records: roster.iter().cloned().collect() }
    });
    let users = (version >= ClusterVersion::V3).then(|| user_records(&machine.users));
    [Record::Encoding(version.0), header]
        .into_iter()
        .chain(cluster)
        .chain(roster)
        .chain(users.into_iter().flatten())
        .chain(pairs)
        .chain(tombstones)
        .chain(sessions)
        .chain(clients)
        .chain(evicted)
}

fn user_records(users: &Users) -> impl Iterator<Item = Record<'_>> {
    let each = users.iter().map(|(name, user)| Record::User {
        name: ByteSlice(name),
        user: Box::new(User::clone(user)),
    });
    let history = (!users.history().is_empty()).then(|| users.history().clone());
    iter::once(Record::Users { was_ever_protected: users.was_ever_protected() })
        .chain(each)
        .chain(history.map(Record::UsersHistory))
}
