//! The model's commands on sets.

use std::collections::BTreeSet;

use super::calls::{Written, optional, size, values};
use super::choice::{sample, values_in};
use super::{count, flag};
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;

pub(super) type Set = BTreeSet<Bytes>;

pub(super) fn read(set: &Set, name: &str, arguments: &[Bytes], seen: &Reply) -> Reply {
    match (name, arguments) {
        ("SISMEMBER", [member]) => flag(set.contains(member)),
        ("SRANDMEMBER", [wanted]) => values(sample(set, size(wanted), values_in(seen))),
        ("SMEMBERS", []) => members(set, seen),
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}

pub(super) fn write(set: &mut Set, name: &str, arguments: &[Bytes], seen: &Reply) -> Written {
    let before = set.len();
    let outcome = match (name, arguments) {
        ("SADD", _) => count(arguments.iter().filter(|it| set.insert(Bytes::clone(it))).count()),
        ("SREM", _) => count(arguments.iter().filter(|it| set.remove(*it)).count()),
        ("SPOP", []) => optional(pop(set, 1, seen).first()),
        ("SPOP", [wanted]) => {
            Reply::Set(pop(set, size(wanted), seen).into_iter().map(Reply::Value).collect())
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    };
    (outcome, set.len() != before)
}

/// All members, in any order.
pub(super) fn members(set: &Set, seen: &Reply) -> Reply {
    Reply::Set(sample(set, set.len(), values_in(seen)).into_iter().map(Reply::Value).collect())
}

pub(super) fn combine(name: &str, one: &Set, other: &Set) -> Set {
    match name.trim_end_matches("STORE") {
        "SUNION" => one | other,
        "SINTER" => one & other,
        _ => one - other,
    }
}

fn pop(set: &mut Set, wanted: usize, seen: &Reply) -> Vec<Bytes> {
    let mut popped = sample(&*set, wanted, values_in(seen));
    popped.retain(|member| set.remove(member));
    popped
}
