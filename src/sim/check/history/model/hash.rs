//! The model's commands on one hash.

use std::collections::BTreeMap;

use super::calls::{Written, number, optional, parse, size, values};
use super::choice::{sample, values_in};
use super::{count, flag};
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Reply, in_pairs};

pub(super) type Hash = BTreeMap<Bytes, Bytes>;

pub(super) fn read(hash: &Hash, name: &str, arguments: &[Bytes], seen: &Reply) -> Reply {
    match (name, arguments) {
        ("HGET", [field]) => optional(hash.get(field)),
        ("HMGET", _) => Reply::List(arguments.iter().map(|it| optional(hash.get(it))).collect()),
        ("HRANDFIELD", [wanted]) => values(sample(hash.keys(), size(wanted), values_in(seen))),
        ("HGETALL", []) => {
            let fields = sample(hash.keys(), hash.len(), values_in(seen).step_by(2));
            let pairs = fields.iter().flat_map(|field| [field, &hash[field]]);
            Reply::Map(in_pairs(pairs.cloned().map(Reply::Value)))
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}

pub(super) fn write(hash: &mut Hash, name: &str, arguments: &[Bytes]) -> Written {
    let before = hash.len();
    match (name, arguments) {
        ("HSET", _) => {
            hash.extend(arguments.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())));
            (count(hash.len() - before), true)
        }
        ("HSETNX", [field, value]) => {
            hash.entry(field.clone()).or_insert_with(|| value.clone());
            (flag(hash.len() > before), hash.len() > before)
        }
        ("HDEL", _) => {
            arguments.iter().for_each(|field| drop(hash.remove(field)));
            (count(before - hash.len()), hash.len() < before)
        }
        ("HINCRBY", [field, delta]) => {
            let Some(old) = hash.get(field).map_or(Some(0), parse) else {
                return (Reply::error("ERR hash value is not an integer"), false);
            };
            let sum = old + number(delta);
            hash.insert(field.clone(), sum.to_string().into());
            (Reply::Integer(sum), true)
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}
