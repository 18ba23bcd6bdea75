//! Plain requests: single commands without expiry, which the linearizability checker can model.

use super::{ClientProfile, ClientRequest};
use crate::kv::bytes::Bytes;
use crate::kv::request::{Action, Command, Condition, Proposal, Query, Statement};
use crate::sim::base::{PerTenThousand, Random};

/// The clients move to a fresh set of keys after this many requests. Each unknown outcome doubles
/// the linearizability search, so no key may have a long history.
const REQUESTS_PER_EPOCH: usize = 60;

/// Draws a request. A write embeds `op_id` in its value.
pub(super) fn draw(
    random: &mut Random,
    profile: &ClientProfile,
    reads: PerTenThousand,
    op_id: usize,
) -> ClientRequest {
    let epoch = op_id / REQUESTS_PER_EPOCH;
    let key_of = |number: u64| Bytes::from(format!("k{number}.{epoch}").into_bytes());
    let key = key_of(random.below(profile.keys));
    if random.chance(reads) {
        let query = match random.below(10) {
            0 => Query::Exists { keys: vec![key] },
            1 => Query::Length { key },
            _ => Query::Get { key },
        };
        return ClientRequest::Read(Statement::in_first(Action::Query(query)));
    }
    let mut value = format!("{op_id}.").into_bytes();
    if random.chance(1_000) {
        value.resize(profile.value_bytes_max.max(value.len()), b'x');
    }
    let value = Bytes::from(value);
    let command = match random.below(12) {
        0..5 => Command::set(key, value, Condition::Always),
        5 => Command::set(key, value, Condition::IfAbsent),
        6 | 7 => Command::Append {
            key,
            value,
            value_bytes_max: crate::config::limits::V1_VALUE_BYTES_MAX as u64,
        },
        8 => {
            // DEL has no value, so the id goes into a second key, which never exists.
            Command::Delete { keys: vec![key, Bytes::from(format!("{op_id}.").into_bytes())] }
        }
        9 => Command::Increment {
            key: Bytes::from(format!("n.{epoch}").into_bytes()),
            delta: op_id as i64,
        },
        10 => {
            let old = Bytes::from(format!("{}.", random.below(op_id as u64 + 1)).into_bytes());
            Command::CompareAndSet { key, old, new: value }
        }
        _ => {
            let other = key_of(random.below(profile.keys));
            Command::SetMany { pairs: vec![(key, value.clone()), (other, value)], if_absent: false }
        }
    };
    ClientRequest::Write(Proposal::Single(Statement::in_first(Action::Command(command))))
}
