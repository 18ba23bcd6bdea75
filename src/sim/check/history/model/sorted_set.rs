//! The model's commands on sorted sets. The workload's scores are integers.

use std::collections::BTreeMap;

use super::calls::{Written, number, positions, size};
use super::count;
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Reply, in_pairs};

/// The score of each member.
pub(super) type SortedSet = BTreeMap<Bytes, i64>;

pub(super) fn read(set: &SortedSet, name: &str, arguments: &[Bytes]) -> Reply {
    match (name, arguments) {
        ("ZSCORE", [member]) => set.get(member).copied().map_or(Reply::Nothing, double),
        ("ZRANK", [member]) => {
            ranked(set).iter().position(|(_, it)| it == member).map_or(Reply::Nothing, count)
        }
        ("ZCOUNT", [min, max]) => {
            let range = number(min)..=number(max);
            count(set.values().filter(|score| range.contains(score)).count())
        }
        ("ZRANGE", _) if set.is_empty() => Reply::List(Vec::new()),
        ("ZRANGE", [start, stop, _with_scores]) => {
            scored(&ranked(set)[positions(start, stop, set.len())])
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}

pub(super) fn write(set: &mut SortedSet, name: &str, arguments: &[Bytes]) -> Written {
    let before = set.len();
    let outcome = match (name, arguments) {
        ("ZADD", _) => return add(set, arguments),
        ("ZINCRBY", [delta, member]) => {
            let score = set.get(member).unwrap_or(&0) + number(delta);
            return (double(score), set.insert(member.clone(), score) != Some(score));
        }
        ("ZREM", _) => count(arguments.iter().filter_map(|member| set.remove(member)).count()),
        ("ZPOPMIN" | "ZPOPMAX", [wanted]) => {
            let mut popped = ranked(set);
            if name == "ZPOPMAX" {
                popped.reverse();
            }
            popped.truncate(size(wanted));
            popped.retain(|(_, member)| set.remove(member).is_some());
            scored(&popped)
        }
        ("ZREMRANGEBYRANK", [start, stop]) => {
            let removed = &ranked(set)[positions(start, stop, before)];
            count(removed.iter().filter_map(|(_, member)| set.remove(member)).count())
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    };
    (outcome, set.len() != before)
}

/// Each member with the higher of its scores.
pub(super) fn union(mut one: SortedSet, other: SortedSet) -> SortedSet {
    for (member, score) in other {
        one.entry(member).and_modify(|it| *it = score.max(*it)).or_insert(score);
    }
    one
}

fn add(set: &mut SortedSet, arguments: &[Bytes]) -> Written {
    let (condition, pairs) = arguments.split_at(arguments.len() % 2);
    let before = set.len();
    let mut is_written = false;
    for pair in pairs.chunks(2) {
        let score = number(&pair[0]);
        let old = set.get(&pair[1]).copied();
        let holds = match condition.first().map(|word| &word[..]) {
            Some(b"NX") => old.is_none(),
            Some(b"XX") => old.is_some(),
            Some(_greater) => old.is_none_or(|old| score > old),
            None => true,
        };
        is_written |= holds && set.insert(pair[1].clone(), score) != Some(score);
    }
    (count(set.len() - before), is_written)
}

/// In order of score, and of member among equal scores.
fn ranked(set: &SortedSet) -> Vec<(i64, Bytes)> {
    let mut pairs: Vec<_> = set.iter().map(|(member, score)| (*score, member.clone())).collect();
    pairs.sort();
    pairs
}

fn scored(pairs: &[(i64, Bytes)]) -> Reply {
    let words = pairs.iter().flat_map(|(score, member)| [member.clone(), score.to_string().into()]);
    Reply::Scored(in_pairs(words.map(Reply::Value)))
}

fn double(score: i64) -> Reply {
    Reply::Double(score.to_string().into())
}
