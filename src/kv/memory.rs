//! The memory of the state machine: how much it takes, and what can be freed on another thread.

use super::machine::StateMachine;
use super::store::{Garbage, Store};

impl StateMachine {
    /// The sum of [`Store::memory_bytes`] over all databases.
    pub fn memory_bytes(&self) -> u64 {
        self.databases.iter().map(|(_, store)| store.memory_bytes()).sum()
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
