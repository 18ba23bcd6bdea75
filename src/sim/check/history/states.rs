//! Checks a server's final state against the model, key by key.
//!
//! Equal state hashes show only that the servers agree, and the clients do not read everything that
//! they write.

use super::ReferenceModel;
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Query, Statement};
use crate::kv::store::HeldPops;
use crate::sim::base::{CheckResult, HostId, ensure, id_of};
use crate::sim::workload::{GROUPS, is_outside_model, parse_call};

pub(super) fn check_state(
    model: &ReferenceModel,
    host: HostId,
    state: &StateMachine,
) -> CheckResult {
    let id = id_of(host);
    let index = state.applied_index();
    let mut state = state.clone();
    ensure(state.recomputed_hash() == state.state_hash(), "A state matches its hash", || {
        format!("{id} has a wrong hash at index {index}")
    })?;
    let mut held: Vec<_> =
        state.held_pops().iter().flat_map(HeldPops::iter).map(|it| it.0).collect();
    held.sort();
    ensure(index < model.index() || held == model.held_ids(), "No popped element is lost", || {
        format!("{id} holds {held:?}\n    expected {:?}", model.held_ids())
    })?;
    for database in (0..).map_while(Database::new).filter(|it| !is_outside_model(*it)) {
        let mut compare = |action| {
            let statement = Statement { database, action };
            let found = state.read_as_is(&statement, 0, usize::MAX).into_reply();
            let expected = model.answer_like(&statement, index, &found);
            let property = "Every server has the keys of its log";
            let detail = || {
                format!(
                    "{id} at index {index}: {statement} is {found:?}\n    expected {expected:?}"
                )
            };
            ensure(found == expected, property, detail).map(|()| found)
        };
        compare(Action::Query(Query::Count))?;
        for key in model.view(database, index).all_keys() {
            let kind = compare(Action::Query(Query::Type { key: key.clone() }))?;
            if let Reply::Map(pairs) = compare(read_all(&kind, key))?
                && kind == Reply::Text("hash")
            {
                compare(read_deadlines(key, &pairs))?;
            }
            for group in GROUPS.iter().filter(|_| kind == Reply::Text("stream")) {
                let line = format!("XPENDING {} {group} - + 1000", key.escape_ascii());
                compare(Action::Call(parse_call(&line)))?;
            }
        }
    }
    Ok(())
}

/// The read that returns the whole value, given the result of TYPE.
fn read_all(kind: &Reply, key: &Bytes) -> Action {
    let (name, options) = match kind {
        Reply::Text("hash") => ("HGETALL", ""),
        Reply::Text("list") => ("LRANGE", "0 -1"),
        Reply::Text("set") => ("SMEMBERS", ""),
        Reply::Text("zset") => ("ZRANGE", "0 -1 WITHSCORES"),
        Reply::Text("stream") => ("XRANGE", "- +"),
        _ => return Action::Query(Query::GetVersioned { key: key.clone() }),
    };
    Action::Call(parse_call(&format!("{name} {} {options}", key.escape_ascii())))
}

/// The read that returns the deadlines of a hash, given the result of HGETALL.
fn read_deadlines(key: &Bytes, pairs: &[[Reply; 2]]) -> Action {
    let mut line = format!("HPEXPIRETIME {} FIELDS {}", key.escape_ascii(), pairs.len());
    for pair in pairs {
        let [Reply::Value(field), _] = pair else { unreachable!("it equals the model's reply") };
        line += &format!(" {}", field.escape_ascii());
    }
    Action::Call(parse_call(&line))
}
