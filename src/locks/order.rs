//! Checks that all threads take locks in one order.
//!
//! Two threads deadlock if each holds a lock and waits for the other's. A test rarely meets that
//! timing, but it does run both code paths. So whenever a thread is about to wait for a lock, the
//! process records that the locks it holds come before that one, and panics if this closes a cycle.
//!
//! A lock is known by the type that it guards. All connections therefore count as one lock, and a
//! thread may not wait for one connection while it holds another.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// In the unit tests, and in the server that `RAFT_TEST_FULL=1` builds.
const IS_CHECKED: bool = cfg!(any(test, full_tests));

type Name = &'static str;

/// For each lock, those that some thread has waited for while it held that lock.
static LATER: parking_lot::RwLock<BTreeMap<Name, BTreeSet<Name>>> =
    parking_lot::RwLock::new(BTreeMap::new());

/// The locks that one thread holds, in no order. It allocates nothing, because the tests of memory
/// run hundreds of threads.
type HeldNames = [Option<Name>; 16];

thread_local! {
    static HELD: RefCell<HeldNames> = const { RefCell::new([None; _]) };
}

/// While it exists, this thread counts as holding the lock.
#[derive(Debug)]
pub(super) struct Held(Name);

impl Held {
    /// # Panics
    ///
    /// If this thread holds a lock that has earlier been taken after this one.
    #[inline]
    pub(super) fn before_waiting(name: Name) -> Held {
        with_held(|held| {
            for earlier in held.iter().flatten() {
                record(earlier, name);
            }
        });
        Held::in_any_order(name)
    }

    /// For an attempt that gives up, and so cannot deadlock.
    #[inline]
    pub(super) fn in_any_order(name: Name) -> Held {
        with_held(|held| {
            let free = held.iter_mut().find(|place| place.is_none());
            *free.expect("a thread holds only a few locks") = Some(name);
        });
        Held(name)
    }
}

impl Drop for Held {
    #[inline]
    fn drop(&mut self) {
        with_held(|held| {
            if let Some(place) = held.iter_mut().find(|place| **place == Some(self.0)) {
                *place = None;
            }
        });
    }
}

#[inline]
fn with_held(change: impl FnOnce(&mut HeldNames)) {
    if IS_CHECKED {
        HELD.with_borrow_mut(change);
    }
}

fn record(earlier: Name, later: Name) {
    if LATER.read().get(earlier).is_some_and(|known| known.contains(later)) {
        return;
    }
    let mut order = LATER.write();
    if let Some(chain) = chain_between(&order, later, earlier) {
        drop(order);
        let chain = chain.join(", then ");
        panic!("locks are taken in one order: {later} is taken under {earlier}, but also {chain}");
    }
    order.entry(earlier).or_default().insert(later);
}

/// Locks from `first` to `last`, each of which has been taken under the one before it.
fn chain_between(
    order: &BTreeMap<Name, BTreeSet<Name>>,
    first: Name,
    last: Name,
) -> Option<Vec<Name>> {
    if first == last {
        return Some(vec![last]);
    }
    let mut chain = order.get(first)?.iter().find_map(|next| chain_between(order, next, last))?;
    chain.insert(0, first);
    Some(chain)
}

#[cfg(test)]
mod tests {
    use std::thread;

    use crate::locks::{Mutex, RwLock};

    /// Each test has its own numbers, because the order belongs to the whole process.
    struct Guarded<const NUMBER: u8>;

    #[test]
    #[should_panic(expected = "locks are taken in one order")]
    fn a_cycle_is_found_although_no_thread_has_had_to_wait() {
        let first = Mutex::new(Guarded::<1>);
        let second = RwLock::new(Guarded::<2>);
        let third = Mutex::new(Guarded::<3>);
        thread::scope(|scope| {
            scope.spawn(|| drop((first.lock(), second.read())));
        });
        drop((second.write(), third.lock()));
        drop((third.lock(), first.lock()));
    }

    #[test]
    #[should_panic(expected = "locks are taken in one order")]
    fn two_locks_of_one_kind_have_no_order() {
        let [one, other] = [Guarded::<4>, Guarded::<4>].map(Mutex::new);
        drop((one.lock(), other.lock()));
    }

    #[test]
    fn a_released_lock_and_an_attempt_that_gives_up_set_no_order() {
        let first = Mutex::new(Guarded::<5>);
        let second = Mutex::new(Guarded::<6>);
        drop((first.lock(), second.lock()));
        let guard = second.lock();
        assert!(first.try_lock().is_some());
        drop(guard);
        drop((first.lock(), second.lock()));
    }
}
