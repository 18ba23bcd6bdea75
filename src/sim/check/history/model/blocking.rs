//! The model's blocking pops. In the log they never block.

use super::calls::Typed;
use super::{ReferenceModel, Value};
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::sim::workload::BlockingPop;

impl ReferenceModel {
    /// How many elements `key` had for this pop at `index`. `None` if the pop would fail on it.
    pub(in crate::sim::check::history) fn elements(
        &self,
        pop: &BlockingPop,
        key: &Bytes,
        index: u64,
    ) -> Option<usize> {
        let record = self.view(pop.statement.database, index).get(key);
        match (record.map(|record| &record.value), pop.kind, pop.group) {
            (Some(Value::Stream(stream)), _, Some(group)) => stream.undelivered(group),
            (Some(Value::List(list)), "list", _) => Some(list.len()),
            (Some(Value::SortedSet(set)), "zset", _) => Some(set.len()),
            (None, _, None) => Some(0),
            _ => None,
        }
    }

    /// Pops from the first of the keys that exists.
    pub(super) fn pop_first(&mut self, name: &str, arguments: &[Bytes]) -> Typed<Reply> {
        let (pop, keys, count) = match (name, arguments) {
            ("BLPOP" | "BRPOP", [keys @ .., _timeout]) => (&name[1..], keys, None),
            ("BZPOPMIN", [keys @ .., _timeout]) => ("ZPOPMIN", keys, Some("1".into())),
            ("BLMPOP", [_timeout, _, keys @ .., _left, _, it]) => ("LPOP", keys, Some(it.clone())),
            _ => unreachable!("the workload never sends {name} {arguments:?}"),
        };
        let Some(key) = keys.iter().find(|key| self.get(key).is_some()) else {
            return Ok(Reply::NullList);
        };
        let popped = self.pop(pop, key, count.as_slice(), &Reply::Nothing)?;
        let key = Reply::Value(key.clone());
        Ok(Reply::List(match (&popped, popped.children()) {
            (Reply::Scored(_), [member, Reply::Value(score)]) => {
                vec![key, member.clone(), Reply::Double(score.clone())]
            }
            _ => vec![key, popped],
        }))
    }
}
