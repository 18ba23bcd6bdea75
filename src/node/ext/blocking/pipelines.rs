//! Serves a waiting client before a pipeline removes what it has just added.
//!
//! A waiter makes its attempt only after the push has been applied, so the rest of the pusher's
//! pipeline would be ahead of it in the log. In Redis the waiter comes first. So a request that may
//! remove such an element is held back until the push is answered, which follows the attempt.
//!
//! A script is never held back. Nobody knows what it removes, and job queues pipeline thousands.

use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{Acquire, Release};

use foldhash::{HashMap, HashSet};
use parking_lot::RwLock;

use crate::kv::commands::{Flag, Removal};
use crate::kv::request::{Action, Statement};
use crate::node::client::reply_queue::ReplyQueue;
use crate::server::gateway::Slot;

/// Bounds the memory of a pipeline that never pauses. Its first elements go to the waiters.
const WORDS_MAX: usize = 1024;

/// The keys for which this server's clients are blocked. A connection cannot ask the waiters
/// themselves, whose lock comes before its own.
#[derive(Default)]
pub struct WaitedKeys {
    /// The number of clients, by the hash of a key. No other lock is taken while this one is held.
    counts: RwLock<HashMap<u32, usize>>,
    has_any: AtomicBool,
}

/// The keys of one blocking command. They count from `register` until this is dropped.
pub struct Registration {
    hashes: Vec<u32>,
    table: Option<Arc<WaitedKeys>>,
}

impl Registration {
    pub fn of<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Registration {
        Registration { hashes: keys.map(crc32fast::hash).collect(), table: None }
    }

    pub fn register(&mut self, table: &Arc<WaitedKeys>) {
        if self.table.replace(Arc::clone(table)).is_none() {
            let mut counts = table.counts.write();
            self.hashes.iter().for_each(|hash| *counts.entry(*hash).or_default() += 1);
            table.has_any.store(!counts.is_empty(), Release);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let Some(table) = &self.table else { return };
        let mut counts = table.counts.write();
        for hash in &self.hashes {
            if let Entry::Occupied(mut count) = counts.entry(*hash) {
                *count.get_mut() -= 1;
                if *count.get() == 0 {
                    count.remove();
                }
            }
        }
        table.has_any.store(!counts.is_empty(), Release);
    }
}

/// A connection's unanswered writes that may serve a waiter.
#[derive(Default)]
pub struct Pushes {
    waited: Arc<WaitedKeys>,
    /// The slot of the last.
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
            return true;
        }
        for action in statements.iter().map(|it| &it.action) {
            let (keys, words) = action.additions();
            let is_entry = matches!(action, Action::Call(it) if it.spec().has(Flag::AddsEntry));
            for hash in keys.map(|key| crc32fast::hash(key)) {
                if self.waited.counts.read().contains_key(&hash) {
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
