//! The blocking pops. They wait for the keys that the other statements write.

use super::streams::{CONSUMERS, GROUPS};
use super::{Type, TypedProfile, text};
use crate::config::limits::VALUE_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::request::{Action, Statement};
use crate::server::gateway::ClientId;
use crate::sim::base::Random;
use crate::sim::workload::history::parse_call_within;

/// A blocking command, and what a checker must know about it.
#[derive(Clone, Debug)]
pub(crate) struct BlockingPop {
    pub(crate) statement: Statement,
    /// The keys that it waits for.
    pub(crate) keys: Vec<Bytes>,
    /// The result of TYPE for a key that it can pop from.
    pub(crate) kind: &'static str,
    /// The consumer group of an XREADGROUP.
    pub(crate) group: Option<&'static str>,
    /// 0 is no timeout.
    pub(crate) timeout_ms: u64,
}

impl BlockingPop {
    /// Whether an element for one of the two could also go to the other.
    pub(crate) fn competes_with(&self, other: &BlockingPop) -> bool {
        let demand = |it: &BlockingPop| (it.statement.database, it.kind, it.group);
        demand(self) == demand(other) && self.keys.iter().any(|key| other.keys.contains(key))
    }
}

/// The connection of the first wait. Those of the history are far below.
const FIRST_CLIENT: u64 = 1 << 32;

/// The number of the wait that has this connection, if any has.
pub(crate) fn wait_of(client: ClientId) -> Option<usize> {
    u32::try_from(client.0.checked_sub(FIRST_CLIENT)?).ok().map(|number| number as usize)
}

/// The connection of the wait with this number.
pub(crate) fn client_of(number: usize) -> ClientId {
    ClientId(FIRST_CLIENT + number as u64)
}

impl TypedProfile {
    /// The command of a new wait.
    pub(crate) fn blocking_pop(&self, random: &mut Random) -> BlockingPop {
        let (key_type, kind) = match self.any_type(random) {
            Type::Stream => (Type::Stream, "stream"),
            Type::SortedSet => (Type::SortedSet, "zset"),
            Type::Hash | Type::List | Type::Set => (Type::List, "list"),
        };
        let [key, other] = [(); 2].map(|()| self.key(random, key_type));
        let mut keys = vec![key.clone()];
        if kind != "stream" && key != other && random.chance(4_000) {
            keys.push(other.clone());
        }
        let names = keys.iter().map(text).collect::<Vec<_>>().join(" ");
        let timeout_ms = random.pick(&[0, 0, 0, 5, 125, 1_000]);
        let seconds = format!("{}.{:03}", timeout_ms / 1_000, timeout_ms % 1_000);
        let group = (kind == "stream").then(|| self.choose(random, &GROUPS));
        let line = match (group, random.below(5)) {
            (Some(group), _) => {
                let consumer = random.pick(&CONSUMERS);
                let count = random.between(1, 2);
                let options = format!("COUNT {count} BLOCK {timeout_ms}");
                format!("XREADGROUP GROUP {group} {consumer} {options} STREAMS {names} >")
            }
            _ if kind == "zset" => format!("BZPOPMIN {names} {seconds}"),
            (_, 0) if keys.len() == 1 => {
                format!("BLMOVE {names} {} LEFT RIGHT {seconds}", text(&other))
            }
            (_, 1) => format!("BLMPOP {seconds} {} {names} LEFT COUNT 2", keys.len()),
            _ => format!("{} {names} {seconds}", random.pick(&["BLPOP", "BRPOP"])),
        };
        let statement =
            self.statement(random, Action::Call(parse_call_within(&line, VALUE_BYTES_MAX)));
        BlockingPop { statement, keys, kind, group, timeout_ms }
    }
}
