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
use proptest::strategy::Strategy;

use self::prelude::*;
use super::StateMachine;
use super::cluster::{ClusterVersion, Control};
use super::machine::Applied;
use crate::config::limits::V1_REPLY_BYTES_MAX;

/// The requests and replies that nearly every test names.
pub(super) mod prelude {
    pub(crate) use crate::kv::bytes::{Bytes, parse_integer};
    pub(crate) use crate::kv::database::Database;
    pub(crate) use crate::kv::reply::{InvalidRequest, ReadResult, Reply, Unknown};
    pub(crate) use crate::kv::request::{
        Action, Call, Command, Condition, Cost, Deadline, DeadlineFormat, ExpireCondition, Expiry,
        Proposal, Query, RangeLimit, RequestId, ScriptAction, ScriptCall, SetReply, Statement,
        Watch, encoding,
    };
    pub(crate) use crate::kv::store::{Change, Effect, Event};
}

/// New clusters run at the latest version, and old logs must still replay. So a test runs at the
/// first version that has its feature, and then at the latest.
fn versions_since(first: ClusterVersion) -> impl Iterator<Item = ClusterVersion> {
    [first, ClusterVersion::LATEST].into_iter().inspect(|it| println!("at cluster version {it}"))
}

fn versions() -> impl Iterator<Item = ClusterVersion> {
    versions_since(ClusterVersion::V1)
}

fn any_version() -> impl Strategy<Value = ClusterVersion> {
    proptest::sample::select(&[ClusterVersion::V1, ClusterVersion::LATEST][..])
}

/// No entry raises the version, so a test sees the same indexes at every version.
fn machine_at(version: ClusterVersion) -> StateMachine {
    let mut machine = StateMachine::default();
    machine.cluster.apply(0, &Control::RaiseVersion(version), std::iter::empty());
    machine
}

/// Drives a state machine, with writes 1 ms apart.
#[derive(Clone)]
struct Server {
    machine: StateMachine,
    now_ms: u64,
    changes: Vec<Change>,
}

impl Server {
    fn at(version: ClusterVersion) -> Server {
        Server { machine: machine_at(version), now_ms: 0, changes: Vec::new() }
    }

    /// The first entry raises the version.
    fn raised_to(version: ClusterVersion) -> Server {
        let mut server = Server::at(ClusterVersion::V1);
        server.machine.apply_next_control(0, &Control::RaiseVersion(version));
        server
    }

    fn write(&mut self, write: impl Into<Proposal>) -> Reply {
        self.now_ms += 1;
        let index = self.machine.applied_index() + 1;
        let mut bytes = encoding::encode(&write.into(), 0);
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, 1);
        self.apply(index, self.now_ms, &bytes).reply.expect("each request is new")
    }

    /// Applies an encoded write, and records its changes.
    fn apply(&mut self, index: u64, timestamp_ms: u64, command: &ByteView) -> Applied {
        let mut events = Vec::new();
        let applied = self.machine.apply_encoded(index, timestamp_ms, command, &mut events);
        self.changes.extend(events.into_iter().filter_map(Event::into_change));
        applied
    }

    /// Applies a clock entry.
    fn tick(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
        let mut events = Vec::new();
        self.machine.apply_leader_entry(
            self.machine.applied_index() + 1,
            now_ms,
            None,
            &mut events,
        );
        self.changes.extend(events.into_iter().filter_map(Event::into_change));
    }

    fn query(&mut self, query: impl Into<Statement>) -> Reply {
        self.machine.read_as_is(&query.into(), self.now_ms, V1_REPLY_BYTES_MAX).into_reply()
    }

    fn watch(&mut self, key: &str) -> Watch {
        match self.query(Query::Watch { keys: vec![bytes(key)] }) {
            Reply::Watched { seen_at, existed } => {
                Watch { key: bytes(key), seen_at, existed: existed[0] }
            }
            other => panic!("expected `Watched`, got {other:?}"),
        }
    }

    /// Whether a transaction with this watch commits.
    fn exec(&mut self, watch: &Watch) -> bool {
        let operations = vec![Statement::from(Query::AppliedIndex)];
        let watches = vec![watch.clone()];
        self.write(Proposal::transaction(watches, operations)) != Reply::NullList
    }
}

fn bytes(text: &str) -> Bytes {
    Bytes::from(text.to_string())
}

fn value(text: &str) -> Reply {
    Reply::Value(bytes(text))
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
