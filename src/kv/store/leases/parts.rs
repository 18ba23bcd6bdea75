//! The leases in a snapshot and in the state hash.

use serde::{Deserialize, Serialize};

use super::{Header, Lease, LeaseId, LeasedKeys, Leases, LockName, Place};
use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind};
use crate::kv::store::Databases;
use crate::kv::validate::{Validation, ensure};

/// One record of a snapshot. Postcard encodes by position: add variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kv) enum LeasePart {
    Header(Header),
    Lease(LeaseId, Lease),
    /// With its position in the queue.
    Place(LockName, u64, Place),
    /// A key of the database whose pairs follow. It comes first, so that an export knows the lease
    /// of each pair as it streams by.
    Key(LeaseId, Bytes),
}

impl LeasePart {
    pub(super) fn hash(&self) -> u64 {
        let bytes = postcard::to_vec(self).expect("writing to memory cannot fail");
        Digest::of(Kind::Element).bytes(&bytes).value()
    }
}

impl Leases {
    /// All parts but the keys.
    pub(in crate::kv) fn parts(&self) -> impl Iterator<Item = LeasePart> {
        let header = self.is_used().then_some(LeasePart::Header(self.header));
        header.into_iter().chain(self.lease_parts()).chain(self.place_parts())
    }

    fn lease_parts(&self) -> impl Iterator<Item = LeasePart> {
        self.by_id.iter().map(|(id, lease)| LeasePart::Lease(*id, *lease))
    }

    fn place_parts(&self) -> impl Iterator<Item = LeasePart> {
        let places = self.queues.places.iter();
        places.map(|((lock, position), it)| LeasePart::Place(lock.clone(), *position, it.clone()))
    }

    /// Validates and adds the next part. `keys` belongs to the database that is being loaded.
    pub(in crate::kv) fn load(
        &mut self,
        part: LeasePart,
        keys: &mut LeasedKeys,
        applied_index: u64,
    ) -> Validation {
        match part {
            LeasePart::Header(header) => {
                ensure(!self.is_used(), "a record is out of order")?;
                ensure(i64::try_from(header.last_id.0).is_ok(), "a lease's id is out of range")?;
                self.header = header;
            }
            LeasePart::Lease(id, lease) => {
                let is_granted = (LeaseId(1)..=self.header.last_id).contains(&id);
                ensure(is_granted, "a lease's id is out of range")?;
                self.insert(id, lease);
            }
            LeasePart::Place(lock, position, place) => {
                ensure(self.get(place.lease).is_some(), "a waiter has no lease")?;
                let is_new = self.place(&lock, place.lease).is_none()
                    && !self.queues.places.contains_key(&(lock.clone(), position));
                ensure(is_new && position <= applied_index, "a waiter's position is invalid")?;
                self.queues.insert(&lock, position, place);
            }
            LeasePart::Key(id, key) => {
                ensure(self.get(id).is_some(), "a key's lease does not exist")?;
                keys.attach(&key, id);
            }
        }
        Ok(())
    }
}

impl Databases {
    /// `None` until a lease has been granted, as earlier cluster versions require.
    pub(in crate::kv::store) fn lease_hash(&self) -> Option<u64> {
        let leases = Some(&self.leases).filter(|leases| leases.is_used())?;
        let keys = self.iter().map(|(_, store)| store.leased.sum);
        let header = Digest::of(Kind::Table).number(LeasePart::Header(leases.header).hash());
        let sums = [leases.sum, leases.queues.sum].into_iter().chain(keys);
        Some(sums.fold(header, |digest, sum| digest.number(sum.value())).value())
    }

    pub(in crate::kv::store) fn recompute_lease_sums(&mut self) {
        self.leases.sum = self.leases.lease_parts().map(|part| part.hash()).collect();
        self.leases.queues.sum = self.leases.place_parts().map(|part| part.hash()).collect();
        for store in self.stores_mut() {
            store.leased.sum = store.leased.parts().map(|part| part.hash()).collect();
        }
    }
}
