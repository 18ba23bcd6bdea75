//! The requests of the load, and their translation for the linearizability checker, which models
//! neither transactions nor time:
//!
//! - MULTI … EXEC on two keys is two operations with the same call and return times.
//! - WATCH, GET, MULTI, SET, EXEC is a compare-and-set. If EXEC aborts, nothing happened.
//! - A SET with a TTL adds a conditional delete of that value, which may take effect at any time
//!   after the call plus the TTL.

use fastrand::Rng;
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::request::Condition;
use raft_server::internals::sim::linearizability::{Action, Operation, Outcome};

use super::client::{Answer, Client};

/// The prefix of the keys that get a TTL.
pub const EXPIRING_PREFIX: &str = "expiring";

/// How much earlier a key may expire than the test's clock predicts. Servers count time in 10 ms
/// ticks, which can be late on a busy machine.
const EARLY_MICROS_MAX: u64 = 100_000;

/// The checker must search for the moment of each expiry, so the load keeps moving to new keys to
/// keep each key's history short.
const REQUESTS_PER_EXPIRING_KEY: u64 = 40;

/// The number of expiring keys in use at once: enough that each is still read after its TTL.
const EXPIRING_KEYS: usize = 30;

/// One or more actions that a client sends together.
pub struct Request {
    parts: Vec<(String, Action)>,
    shape: Shape,
}

enum Shape {
    /// A single command.
    Plain,
    /// A SET with a TTL in milliseconds.
    WithTtl(u64),
    /// All in one MULTI.
    Multi,
    /// One SET in a MULTI, if the key has not changed since it was read.
    Watched,
}

impl Request {
    /// A single command.
    pub fn one(key: &str, action: Action) -> Request {
        Request { parts: vec![(key.to_owned(), action)], shape: Shape::Plain }
    }

    /// A random request. Any value it writes is `unique`.
    pub fn random(rng: &mut Rng, keys: &[String], unique: u64) -> Request {
        let set = || {
            let value = Bytes::from(unique.to_string());
            Action::Set { value, condition: Condition::Always }
        };
        let first = rng.usize(..keys.len());
        let key = &keys[first];
        let age = rng.usize(..EXPIRING_KEYS) as u64;
        let expiring = format!(
            "{EXPIRING_PREFIX}{}",
            (unique / REQUESTS_PER_EXPIRING_KEY).saturating_sub(age)
        );
        match rng.usize(..18) {
            0..5 => Request::one(key, Action::Get),
            5 | 6 => Request::one(key, set()),
            7 => Request::one(key, Action::Delete),
            8..10 => Request::one(key, Action::Increment { delta: 1 }),
            10 | 11 => {
                let other = &keys[(first + 1 + rng.usize(..keys.len() - 1)) % keys.len()];
                let mut action = || match rng.usize(..4) {
                    0 => Action::Get,
                    1 => Action::Increment { delta: 1 },
                    _ => set(),
                };
                let parts = vec![(key.clone(), action()), (other.clone(), action())];
                Request { parts, shape: Shape::Multi }
            }
            12 | 13 => Request { parts: vec![(key.clone(), set())], shape: Shape::Watched },
            14 => {
                let shape = Shape::WithTtl(150 + 50 * rng.usize(..5) as u64);
                Request { parts: vec![(expiring, set())], shape }
            }
            _ => Request::one(&expiring, Action::Get),
        }
    }

    /// Sends the WATCH and GET of a watched request. If they fail, the request has no effect.
    pub fn prepare(mut self, client: &mut Client) -> Result<Request, (Request, Answer)> {
        let [(key, Action::Set { value, .. })] = &mut self.parts[..] else { return Ok(self) };
        if !matches!(self.shape, Shape::Watched) {
            return Ok(self);
        }
        let lines = [format!("WATCH {key}"), format!("GET {key}")];
        let found = match client.pipeline(&lines) {
            Answer::Done(reply) => outcome_of(&Action::Get, &reply),
            Answer::Refused(why) | Answer::Unknown(why) => {
                return Err((self, Answer::Refused(why)));
            }
        };
        let new = std::mem::take(value);
        self.parts[0].1 = match found {
            Outcome::Value(old) => Action::CompareAndSet { old, new },
            _ => Action::Set { value: new, condition: Condition::IfAbsent },
        };
        Ok(self)
    }

    /// The lines to send.
    pub fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.parts.iter().map(|part| self.line(part)).collect();
        if matches!(self.shape, Shape::Multi | Shape::Watched) {
            lines.insert(0, "MULTI".to_owned());
            lines.push("EXEC".to_owned());
        }
        lines
    }

    fn line(&self, (key, action): &(String, Action)) -> String {
        match (action, &self.shape) {
            (Action::Get, _) => format!("GET {key}"),
            (Action::Delete, _) => format!("DEL {key}"),
            (Action::Increment { delta }, _) => format!("INCRBY {key} {delta}"),
            (Action::Set { value, .. }, Shape::WithTtl(ttl_ms)) => {
                format!("SET {key} {} PX {ttl_ms}", text(value))
            }
            (Action::Set { value: new, .. } | Action::CompareAndSet { new, .. }, _) => {
                format!("SET {key} {}", text(new))
            }
            (other, _) => panic!("the load does not send {other}"),
        }
    }

    /// The outcome of each part, or `None` if the transaction was aborted.
    pub fn outcomes(&self, reply: &str) -> Option<Vec<Outcome>> {
        let [(_, first), ..] = &self.parts[..] else { panic!("a request has a part") };
        match self.shape {
            Shape::Plain | Shape::WithTtl(_) => Some(vec![outcome_of(first, reply)]),
            Shape::Multi => {
                let mut items = reply.lines();
                assert_eq!(items.next(), Some("*2"), "one reply per command: {reply:?}");
                Some(
                    self.parts
                        .iter()
                        .zip(items)
                        .map(|(part, it)| outcome_of(&part.1, it))
                        .collect(),
                )
            }
            Shape::Watched if reply == "_" || reply.starts_with("-EXECABORT") => None,
            Shape::Watched => {
                assert_eq!(reply, "*1\n+OK", "one reply for the SET");
                Some(vec![match first {
                    Action::CompareAndSet { .. } => Outcome::Integer(1),
                    _ => Outcome::Done,
                }])
            }
        }
    }

    /// The operations for the checker. `outcomes` is empty if the result is unknown.
    pub fn operations(
        self,
        client: u64,
        (call, ret): (u64, Option<u64>),
        outcomes: Vec<Outcome>,
    ) -> Vec<Operation> {
        let mut outcomes = outcomes.into_iter();
        let mut operations = Vec::new();
        for (key, action) in self.parts {
            let key = Bytes::from(key);
            if let (Action::Set { value, .. }, Shape::WithTtl(ttl_ms)) = (&action, &self.shape) {
                operations.push(Operation {
                    client,
                    key: key.clone(),
                    call: call + (ttl_ms * 1_000).saturating_sub(EARLY_MICROS_MAX),
                    ret: None,
                    action: Action::DeleteIfEqual { old: value.clone() },
                    outcome: None,
                });
            }
            let outcome = outcomes.next();
            operations.push(Operation { client, key, call, ret, action, outcome });
        }
        operations
    }
}

fn text(value: &Bytes) -> String {
    String::from_utf8_lossy(value).into_owned()
}

fn outcome_of(action: &Action, reply: &str) -> Outcome {
    match (action, reply.split_at_checked(1)) {
        (_, Some(("_", ""))) => Outcome::Nothing,
        (Action::Set { .. }, Some(("+", "OK"))) => Outcome::Done,
        (_, Some(("+", value))) => Outcome::Value(Bytes::from(value.as_bytes().to_vec())),
        (_, Some((":", number))) => Outcome::Integer(number.parse().expect("an integer reply")),
        (_, Some(("-", error))) if error.contains("not an integer") => Outcome::NotInteger,
        _ => panic!("{action} was answered with {reply:?}"),
    }
}
