//! Serves a waiting client before a pipeline removes what it has just added.
//!
//! A waiter makes its attempt only after the push has been applied, so the rest of the pusher's
//! pipeline would be ahead of it in the log. In Redis the waiter comes first. So a request that may
//! remove such an element is held back until the push is answered, which follows the attempt.
//!
//! Redis executes all that it has read before a served worker can block again. So a client that
//! blocks after a request was held back does not count until the pusher's next input. Otherwise a
//! long pipeline would wait for a commit after every push.
//!
//! A script is never held back. Nobody knows what it removes, and job queues pipeline thousands.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};

use foldhash::HashSet;

use crate::kv::commands::{Flag, Removal};
use crate::kv::request::{Action, Statement};
use crate::locks::RwLock;
use crate::node::client::reply_queue::ReplyQueue;
use crate::server::gateway::Slot;

/// Bounds the memory of a pipeline that never pauses. Its first elements go to the waiters.
const WORDS_MAX: usize = 1024;

/// The keys for which this server's clients are blocked. A connection cannot ask the waiters
/// themselves, whose lock comes before its own.
#[derive(Default)]
pub struct WaitedKeys {
    /// The hash of each key, and the number of its registration. No other lock is taken while this
    /// one is held.
    keys: RwLock<BTreeSet<(u32, u64)>>,
    next_number: AtomicU64,
    has_any: AtomicBool,
}

/// The keys of one blocking command. They count from `register` until this is dropped.
pub struct Registration {
    hashes: Vec<u32>,
    place: Option<(Arc<WaitedKeys>, u64)>,
}

impl Registration {
    pub fn of<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Registration {
        Registration { hashes: keys.map(crc32fast::hash).collect(), place: None }
    }

    pub fn register(&mut self, table: &Arc<WaitedKeys>) {
        if self.place.is_none() {
            let mut keys = table.keys.write();
            let number = table.next_number.fetch_add(1, Release);
            keys.extend(self.hashes.iter().map(|hash| (*hash, number)));
            table.has_any.store(!keys.is_empty(), Release);
            self.place = Some((Arc::clone(table), number));
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let Some((table, number)) = &self.place else { return };
        let mut keys = table.keys.write();
        self.hashes.iter().for_each(|hash| _ = keys.remove(&(*hash, *number)));
        table.has_any.store(!keys.is_empty(), Release);
    }
}

/// A connection's unanswered writes that may serve a waiter.
#[derive(Default)]
pub struct Pushes {
    waited: Arc<WaitedKeys>,
    /// The first registration after a request of the current input was held back.
    first_ignored: Option<u64>,
    /// The slot of the last write.
    last: Option<Slot>,
    /// The hashes of their keys, and of their other arguments.
    keys: HashSet<u32>,
    words: HashSet<u32>,
    /// An upper bound on the elements that they add.
    elements: usize,
}

impl Pushes {
    pub fn new(waited: &Arc<WaitedKeys>) -> Pushes {
        Pushes { waited: Arc::clone(waited), ..Pushes::default() }
    }

    pub fn observe_input(&mut self) {
        self.first_ignored = None;
    }

    #[inline]
    pub fn is_idle(&self) -> bool {
        self.last.is_none() && !self.waited.has_any.load(Acquire)
    }

    /// Whether a write, whose turn it is, must wait. Otherwise it is noted as having the next slot.
    pub fn must_wait(&mut self, statements: &[Statement], replies: &ReplyQueue) -> bool {
        if self.last.take_if(|last| replies.has_encoded(*last) || replies.is_answered()).is_some() {
            (self.keys, self.words, self.elements) = Default::default();
        }
        if self.last.is_some() && statements.iter().any(|it| self.may_remove(&it.action)) {
            self.first_ignored.get_or_insert_with(|| self.waited.next_number.load(Acquire));
            return true;
        }
        for action in statements.iter().map(|it| &it.action) {
            let (keys, words) = action.additions();
            let is_entry = matches!(action, Action::Call(it) if it.spec().has(Flag::AddsEntry));
            for hash in keys.map(|key| crc32fast::hash(key)) {
                let earlier = (hash, 0)..(hash, self.first_ignored.unwrap_or(u64::MAX));
                if self.waited.keys.read().range(earlier).next().is_some() {
                    self.last = Some(replies.next_slot());
                    self.keys.insert(hash);
                    let free = WORDS_MAX.saturating_sub(self.words.len());
                    self.words.extend(words.iter().take(free).map(|word| crc32fast::hash(word)));
                    self.elements += if is_entry { 1 } else { words.len().max(1) };
                }
            }
        }
        false
    }

    fn may_remove(&self, action: &Action) -> bool {
        let has = |hashes: &HashSet<u32>, word: &[u8]| hashes.contains(&crc32fast::hash(word));
        let is_effective = match action.removal() {
            Some(Removal::AllBut(kept)) => kept < self.elements,
            Some(Removal::Named(words)) => words.iter().any(|word| has(&self.words, word)),
            None => false,
        };
        is_effective && {
            let keys = action.keys();
            keys.is_empty() || keys.iter().any(|key| has(&self.keys, key))
        }
    }
}
