//! Tests of the whole state machine: against a reference model, and rule by rule.

mod changes;
mod coalesce;
mod expiry;
mod machine;
mod model_agrees;
mod once;
mod range;
mod roster;
mod scan;
mod snapshot;
pub(super) mod strategies;
mod strings;
mod time_of_day;
mod transactions;
mod types;
mod users;

use byteview::ByteView;

use super::command::*;
use super::{Applied, StateMachine};
use crate::config::limits::V1_REPLY_BYTES_MAX;

/// Drives a state machine, with writes 1 ms apart.
#[derive(Clone, Default)]
struct Server {
    machine: StateMachine,
    now_ms: u64,
    changes: Vec<Change>,
}

impl Server {
    fn at_version_6() -> Server {
        use super::cluster::{ClusterVersion, Control};
        let mut server = Server::default();
        let raise = Control::RaiseVersion(ClusterVersion::V6);
        server.machine.apply_control(1, 0, &raise, &mut server.changes);
        server
    }

    fn write(&mut self, write: impl Into<Write>) -> Outcome {
        self.now_ms += 1;
        let index = self.machine.applied_index() + 1;
        let mut bytes = encoding::encode(&write.into());
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, serial: index }, 1);
        let applied = self.machine.apply(index, self.now_ms, &bytes, &mut self.changes);
        applied.outcome.expect("each request is new")
    }

    /// Applies a clock entry.
    fn tick(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        self.machine.apply_noop(self.machine.applied_index() + 1, now_ms, &mut self.changes);
    }

    fn query(&mut self, query: Query) -> Outcome {
        match self.machine.query(&query, self.now_ms, V1_REPLY_BYTES_MAX) {
            Outcome::Frozen(deferred) => deferred.run(),
            outcome => outcome,
        }
    }

    fn watch(&mut self, key: &str) -> Watch {
        match self.query(Query::Watch { keys: vec![bytes(key)] }) {
            Outcome::Watched { seen_at, existed } => {
                Watch { key: bytes(key), seen_at, existed: existed[0] }
            }
            other => panic!("expected `Watched`, got {other:?}"),
        }
    }

    /// Whether a transaction with this watch commits.
    fn exec(&mut self, watch: &Watch) -> bool {
        let operations = vec![Operation::Query(Query::AppliedIndex)];
        let watches = vec![watch.clone()];
        self.write(Write::Transaction { watches, operations }) != Outcome::Aborted
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::from(text.to_string())
}

fn value(text: &str) -> Outcome {
    Outcome::Value(bytes(text))
}

fn set(key: &str, value: &str) -> Command {
    Command::set(bytes(key), bytes(value), Condition::Always)
}

/// SET key value PX ms.
fn set_for(key: &str, value: &str, ms: i64) -> Command {
    Command::Set {
        key: bytes(key),
        value: bytes(value),
        condition: Condition::Always,
        expiry: Expiry::Set(Deadline::In(ms)),
        answer: SetReply::Done,
    }
}

fn delete(key: &str) -> Command {
    Command::Delete { keys: vec![bytes(key)] }
}

fn get(key: &str) -> Query {
    Query::Get { key: bytes(key) }
}

fn increment(key: &str) -> Command {
    Command::Increment { key: bytes(key), delta: 1 }
}
