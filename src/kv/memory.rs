//! The memory of the state machine: how much it takes, and what can be freed on another thread.

use super::machine::StateMachine;
use super::store::{Garbage, Store};

impl StateMachine {
    /// The sum of [`Store::memory_bytes`] over all databases, and the shared tables.
    pub fn memory_bytes(&self) -> u64 {
        let stores = self.databases.iter().map(|(_, store)| store.memory_bytes());
        stores.sum::<u64>() + self.scripts().memory_bytes() + self.channels().memory_bytes()
    }

    /// A rough measure of the same that is equal on all servers, so that a write may depend on it.
    pub(crate) fn nominal_bytes(&self) -> u64 {
        self.databases.nominal_bytes()
    }

    /// Takes the large values that the last entry has removed. The next entry would free them.
    pub fn take_garbage(&mut self) -> Garbage {
        let mut garbage = Garbage::default();
        self.databases.stores_mut().for_each(|store| garbage.append(store.garbage()));
        garbage
    }

    /// Frees the state, except for the parts that would take long.
    pub fn into_garbage(mut self) -> Garbage {
        self.databases.stores_mut().for_each(Store::discard);
        self.take_garbage()
    }
}
