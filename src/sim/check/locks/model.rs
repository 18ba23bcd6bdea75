//! What the commands of leases and locks must do. It shares no code with the state machine.

use std::collections::{BTreeMap, VecDeque};

use crate::sim::workload::{LOCKS, LockReply};

#[derive(Debug, Default)]
pub(super) struct Model {
    /// The entry that is being executed.
    pub(super) index: u64,
    pub(super) log_ms: u64,
    pub(super) leases: BTreeMap<u64, Lease>,
    pub(super) keys: BTreeMap<String, Held>,
    queues: BTreeMap<String, VecDeque<Waiter>>,
    /// For each request [`subject`] and reply, the index of the last entry that could have produced
    /// that reply.
    pub(super) justified_at: BTreeMap<(String, LockReply), u64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Lease {
    pub(super) ttl_ms: u64,
    pub(super) renewed_index: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Held {
    pub(super) lease: u64,
    pub(super) version: u64,
}

#[derive(Debug)]
struct Waiter {
    lease: u64,
    requested_index: u64,
    until_ms: Option<u64>,
}

/// The second and third words of a command, such as a lock and a lease. They match a client's
/// request to the entries that its server proposes for it, whose command may differ.
pub(super) fn subject(words: &[&str]) -> String {
    words[1..words.len().min(3)].join(" ")
}

pub(super) fn number(word: &str) -> u64 {
    word.parse().expect("the workload sends a number")
}

impl Model {
    /// `None` if the request has to wait.
    pub(super) fn execute(&mut self, words: &[&str]) -> Option<LockReply> {
        let index = self.index;
        let flag = |it: bool| LockReply::Number(it.into());
        let reply = match *words {
            ["LEASE", "GRANT", ms] => {
                self.leases.insert(index, Lease { ttl_ms: number(ms), renewed_index: index });
                LockReply::Number(index)
            }
            ["LEASE", "REVOKE", id] => flag(self.end_lease(number(id))),
            ["DEL", lock] => flag(self.remove(|key, _| key == lock)),
            ["UNLOCK", lock, token] => {
                flag(self.remove(|key, held| key == lock && held.version == number(token)))
            }
            [_, _, id, ..] if !self.leases.contains_key(&number(id)) => LockReply::NoLease,
            ["LEASE", "RENEW", id] => {
                self.leases.entry(number(id)).and_modify(|it| it.renewed_index = index);
                LockReply::Number(self.leases[&number(id)].ttl_ms)
            }
            ["SETLEASED", key, id, ..] => {
                self.keys.insert(key.into(), Held { lease: number(id), version: index });
                LockReply::Ok
            }
            ["LOCK", lock, id, ..] => self.take(lock, number(id)).unwrap_or(LockReply::Null),
            ["LOCKQUEUE", lock, id, .., ms] => self.take_or_wait(lock, number(id), number(ms))?,
            ["LOCKLEAVE", lock, id, requested] => {
                let queue = self.queues.entry(lock.into()).or_default();
                queue.retain(|it| it.requested_index != number(requested));
                self.token(lock, number(id)).unwrap_or(LockReply::Null)
            }
            _ => unreachable!("the workload does not send {words:?}"),
        };
        self.justified_at.insert((subject(words), reply), index);
        Some(reply)
    }

    fn token(&self, lock: &str, lease: u64) -> Option<LockReply> {
        self.keys.get(lock).filter(|it| it.lease == lease).map(|it| LockReply::Number(it.version))
    }

    fn take(&mut self, lock: &str, lease: u64) -> Option<LockReply> {
        self.keys.entry(lock.into()).or_insert(Held { lease, version: self.index });
        self.token(lock, lease)
    }

    fn take_or_wait(&mut self, lock: &str, lease: u64, wait_ms: u64) -> Option<LockReply> {
        let token = self.take(lock, lease);
        if token.is_none() {
            let until_ms = (wait_ms > 0).then_some(self.log_ms + wait_ms);
            let waiter = Waiter { lease, requested_index: self.index, until_ms };
            let queue = self.queues.entry(lock.into()).or_default();
            match queue.iter_mut().find(|it| it.lease == lease) {
                Some(earlier) => *earlier = waiter,
                None => queue.push_back(waiter),
            }
        }
        token
    }

    /// Returns whether any key matched.
    pub(super) fn remove(&mut self, matches: impl Fn(&str, Held) -> bool) -> bool {
        let removed = Vec::from_iter(self.keys.extract_if(.., |key, held| matches(key, *held)));
        // A waiter may have gained and lost the lock within the entries that a snapshot covers. A
        // server that installs that snapshot never sees the grant, so it may reply with null.
        removed.iter().for_each(|(key, held)| self.justify(key, held.lease, LockReply::Null));
        !removed.is_empty()
    }

    pub(super) fn end_lease(&mut self, id: u64) -> bool {
        self.keys.retain(|_, held| held.lease != id);
        self.queues.values_mut().for_each(|queue| queue.retain(|it| it.lease != id));
        LOCKS.iter().for_each(|lock| self.justify(lock, id, LockReply::NoLease));
        self.leases.remove(&id).is_some()
    }

    /// Gives a free lock to the first waiter that has not timed out. Call it after each entry.
    pub(super) fn hand_over(&mut self, lock: &str) {
        while !self.keys.contains_key(lock)
            && let Some(first) = self.queues.get_mut(lock).and_then(VecDeque::pop_front)
        {
            let is_waiting = first.until_ms.is_none_or(|ms| self.log_ms <= ms);
            let token = if is_waiting { self.take(lock, first.lease) } else { None };
            self.justify(lock, first.lease, token.unwrap_or(LockReply::Null));
        }
    }

    fn justify(&mut self, lock: &str, lease: u64, reply: LockReply) {
        self.justified_at.insert((format!("{lock} {lease}"), reply), self.index);
    }
}
