//! The number of keys in each database, for INFO. Only the applier may access the store.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use crate::kv::StateMachine;
use crate::limits::DATABASES;

/// For each database, its keys and those among them that have a deadline.
#[derive(Debug, Default)]
pub struct KeyCounts([(AtomicUsize, AtomicUsize); DATABASES]);

impl KeyCounts {
    pub fn of(machine: &StateMachine) -> KeyCounts {
        let counts = KeyCounts::default();
        counts.update(machine);
        counts
    }

    /// A database stays in use once it is, also in a later snapshot, so no count is left behind.
    pub fn update(&self, machine: &StateMachine) {
        for (database, store) in machine.databases() {
            let (keys, expiring) = &self.0[usize::from(database.number())];
            keys.store(store.len(), Relaxed);
            expiring.store(store.expiring() - (store.len_with_expired() - store.len()), Relaxed);
        }
    }

    /// The lines of INFO: one for database 0, and one for each other that has keys.
    pub fn lines(&self) -> Vec<String> {
        let counts = self.0.iter().map(|(keys, due)| (keys.load(Relaxed), due.load(Relaxed)));
        let shown = counts.enumerate().filter(|(number, (keys, _))| *number == 0 || *keys > 0);
        let line =
            |(number, (keys, due))| format!("db{number}:keys={keys},expires={due},avg_ttl=0");
        shown.map(line).collect()
    }
}
