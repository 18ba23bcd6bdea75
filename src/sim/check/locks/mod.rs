//! Checks the clients' leases and locks.
//!
//! When an entry commits, a state machine and a `model` execute it, and must then have the same
//! holders, tokens and reply. The model has no clock. It learns from the state machine that a lease
//! has run out, and `lifetime` judges that moment. Each reply that a client receives must be a
//! result of the model at an entry that was committed during the call.

mod lifetime;
mod model;

pub(crate) use self::lifetime::DEAD_LEASE_ENDS;
use self::lifetime::{EntryTimes, Lifetimes};
use self::model::{Held, Model, number, subject};
use super::{SafetyChecker, TrueTimeChecker};
use crate::kv::StateMachine;
use crate::kv::cluster::Control;
use crate::kv::request::{Statement, encoding};
use crate::kv::store::leases::{LeaseId, LockName, LockOutcome};
use crate::protocol::Protocol;
use crate::raft::types::{Entry, Payload};
use crate::sim::base::{CheckResult, Micros, ensure};
use crate::sim::workload::{
    LEASED_KEYS, LOCKS, LockReply, is_not_executed, line_of, lock_database, words_of,
};

const TOKENS_RISE: &str = "Each holder has one token, and tokens rise";
const MATCHES_LOG: &str = "A reply about a lease or a lock matches the log";

#[derive(Debug, Default)]
pub(crate) struct LockChecker {
    machine: StateMachine,
    model: Model,
    lifetimes: Lifetimes,
}

impl LockChecker {
    pub(crate) fn has_leases(&self) -> bool {
        !self.model.leases.is_empty()
    }

    pub(crate) fn after_commit(
        &mut self,
        now: Micros,
        log: &SafetyChecker,
        time: &TrueTimeChecker,
    ) -> CheckResult {
        self.lifetimes.tick_percents = time.tick_percents();
        log.committed().skip(self.lifetimes.entries.len()).try_for_each(|entry| {
            let term = entry.id.term;
            let appended_at = time.appended_at(entry.id);
            self.lifetimes.entries.push(EntryTimes { term, appended_at, committed_at: now });
            self.check_entry(entry)
        })
    }

    /// A client has received a reply to a request that it sent at this commit index.
    pub(crate) fn check_reply(&self, words: &[&str], since: u64, reply: LockReply) -> CheckResult {
        let index = self.model.justified_at.get(&(subject(words), reply));
        ensure(index > Some(&since), MATCHES_LOG, || {
            format!("{} returns {reply:?}, but no entry after {since} does", words.join(" "))
        })
    }

    /// A server with this state lets the client of this LOCK sleep.
    pub(crate) fn check_blocked(words: &[&str], state: &StateMachine) -> CheckResult {
        let outcome = outcome_in(state, words[1], number(words[2]));
        ensure(outcome.is_none(), "A lock's waiter learns its outcome", || {
            format!("{} is still blocked after {outcome:?}", words.join(" "))
        })
    }

    fn check_entry(&mut self, entry: &Entry) -> CheckResult {
        let before = self.model.keys.clone();
        // A wrong holder makes a better report than the wrong reply that comes with it.
        let replies_agree = self.execute(entry);
        for (id, lease) in self.model.leases.clone() {
            if outcome_in(&self.machine, "", id) == Some(LockOutcome::LeaseEnded) {
                self.lifetimes.check_ended(id, lease)?;
                self.model.end_lease(id);
            } else if self.lifetimes.ticks.last() == Some(&self.model.index) {
                self.lifetimes.check_alive(id, lease)?;
            }
        }
        LOCKS.iter().for_each(|lock| self.model.hand_over(lock));
        let mut keys = LOCKS.into_iter().chain(LEASED_KEYS);
        keys.try_for_each(|key| self.check_key(key, before.get(key).copied())).and(replies_agree)
    }

    /// Fails if the state machine and the model reply differently.
    fn execute(&mut self, entry: &Entry) -> CheckResult {
        let index = entry.id.index.0;
        let log_ms = entry.timestamp.0;
        let events = &mut Vec::new();
        self.model.index = index;
        self.model.log_ms = log_ms;
        let Payload::Command(command) = &entry.payload else {
            self.machine.apply_leader_entry(index, log_ms, None, events);
            return Ok(());
        };
        if let Some(Control::LeaseTick { .. }) = encoding::decode_control(&command.0) {
            self.lifetimes.ticks.push(index);
        }
        let body = encoding::decode_committed(index, &command.0);
        let reply = self.machine.apply_body(index, log_ms, body, events).and_then(|it| it.reply);
        let reply = reply.filter(|it| !is_not_executed(it));
        let Some((reply, write)) = reply.zip(encoding::decode_untagged(&command.0)) else {
            return Ok(());
        };
        let Some(own) = write.statements().iter().find(|it| it.database == lock_database()) else {
            let flushes = |it: &Statement| line_of(it) == "FLUSHALL";
            let has_effect = events.iter().any(|it| it.database == lock_database());
            self.model.remove(|_, _| has_effect && write.statements().iter().any(flushes));
            return Ok(());
        };
        let line = line_of(own);
        let mut bytes = Vec::new();
        let expected = self.model.execute(&Vec::from_iter(words_of(&line)));
        Protocol::Resp3.encode_into(&reply, &mut bytes);
        let is_token = line.starts_with("LOCK") && matches!(expected, Some(LockReply::Number(_)));
        let property = if is_token { TOKENS_RISE } else { MATCHES_LOG };
        ensure(LockReply::parse(&bytes) == expected, property, || {
            format!("entry {index}, {line}, returns {reply:?}\n    expected {expected:?}")
        })
    }

    fn check_key(&self, key: &str, before: Option<Held>) -> CheckResult {
        let store = self.machine.databases().find(|it| it.0 == lock_database());
        let found = store.and_then(|it| it.1.get(key.as_bytes())).map(|stored| Held {
            lease: number(&String::from_utf8_lossy(&stored.value)),
            version: stored.version,
        });
        let index = self.model.index;
        let expected = self.model.keys.get(key).copied();
        let has_ended = found.is_some_and(|it| !self.model.leases.contains_key(&it.lease));
        let property = if !LOCKS.contains(&key) || has_ended && found == before {
            "A lease and all its keys end in one entry"
        } else if has_ended {
            "No lock is granted to a lease that has ended"
        } else if found.map(|it| it.lease) == expected.map(|it| it.lease) {
            TOKENS_RISE
        } else if expected == before {
            "A lock has one holder at a time"
        } else {
            "A lock goes to its first waiter"
        };
        ensure(found == expected, property, || {
            format!("entry {index} turns {key}, {before:?}, into {found:?}, not {expected:?}")
        })
    }
}

/// `None` while the lease waits for the lock.
fn outcome_in(state: &StateMachine, lock: &str, lease: u64) -> Option<LockOutcome> {
    let lock = LockName::new(lock_database(), lock.as_bytes());
    state.lock_result(&lock, LeaseId(lease)).map(|it| it.outcome)
}
