//! The requests of the clients that have leases and take locks.
//!
//! They have a database to themselves. The value of each key is the id of its lease, so the first
//! two arguments of a request say what it is about. They go silent when the faults stop, so that
//! their leases must end. They use no transactions, scripts or users.

use crate::kv::database::Database;
use crate::sim::base::Random;

pub(crate) const LOCKS: [&str; 2] = ["lock0", "lock1"];
pub(crate) const LEASED_KEYS: [&str; 3] = ["item0", "item1", "item2"];

/// It is longer than the time to reconnect after an outage, which would otherwise hide it.
pub(crate) const TTL_MS_MAX: u64 = 4_000;

pub(crate) fn lock_database() -> Database {
    Database::new(7).expect("it is below the limit")
}

/// A reply that tells the result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LockReply {
    Ok,
    Number(u64),
    Null,
    NoLease,
}

impl LockReply {
    /// `None` for any other reply, such as a refusal.
    pub(crate) fn parse(bytes: &[u8]) -> Option<LockReply> {
        match str::from_utf8(bytes).ok()?.split_whitespace().next()? {
            "+OK" => Some(LockReply::Ok),
            "_" | "$-1" => Some(LockReply::Null),
            "-NOLEASE" => Some(LockReply::NoLease),
            word => word.strip_prefix(':')?.parse().ok().map(LockReply::Number),
        }
    }
}

/// A client. It does not wait for one reply before it sends a request on another connection, so it
/// renews while it waits for a lock, and asks again at other servers.
#[derive(Debug, Default)]
pub(crate) struct LockClient {
    lease: Option<u64>,
    /// The request that releases its last lock, and whether it believes that it has that lock.
    unlock: Option<String>,
    is_holder: bool,
}

impl LockClient {
    pub(crate) fn draw(&mut self, random: &mut Random) -> String {
        // Now and then a client dies, and its successor knows nothing about its lease.
        self.lease.take_if(|_| random.chance(300));
        let Some(id) = self.lease else {
            return format!("LEASE GRANT {}", random.pick(&[150, 500, 1_500, TTL_MS_MAX]));
        };
        let lock = LOCKS[usize::from(random.chance(1_500))];
        let unlocks = random.chance(if self.is_holder { 5_000 } else { 500 });
        match random.below(20) {
            _ if unlocks && let Some(line) = &self.unlock => line.clone(),
            0 => format!("LEASE REVOKE {id}"),
            1 => format!("DEL {lock}"),
            2 => format!("LOCK {lock} {id} LEASE {id}"),
            3..6 => format!("SET {} {id} LEASE {id}", random.pick(&LEASED_KEYS)),
            6..10 => format!("LEASE RENEW {id}"),
            _ => format!("LOCK {lock} {id} LEASE {id} WAIT {}", random.pick(&[0, 20, 200, 2_000])),
        }
    }

    pub(crate) fn on_reply(&mut self, words: &[&str], reply: LockReply) {
        match (words, reply) {
            (["LEASE", "GRANT", _], LockReply::Number(id)) => _ = self.lease.get_or_insert(id),
            (["LOCK", lock, ..], LockReply::Number(token)) => {
                self.unlock = Some(format!("UNLOCK {lock} {token}"));
                self.is_holder = true;
            }
            (["UNLOCK", ..], _) => self.is_holder = false,
            ([_, _, id, ..], LockReply::NoLease) if id.parse().ok() == self.lease => {
                self.lease = None;
            }
            _ => {}
        }
    }
}
