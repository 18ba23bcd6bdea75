//! The model's commands on one list.

use std::collections::VecDeque;

use super::calls::{Written, number, optional, positions, size, values};
use super::count;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;

pub(super) type List = VecDeque<Bytes>;

pub(super) fn read(list: &List, name: &str, arguments: &[Bytes]) -> Reply {
    match (name, arguments) {
        ("LINDEX", [index]) => optional(list.range(positions(index, index, list.len())).next()),
        ("LRANGE", [start, stop]) => {
            values(list.range(positions(start, stop, list.len())).cloned())
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}

pub(super) fn write(list: &mut List, name: &str, arguments: &[Bytes]) -> Written {
    let is_left = name.starts_with('L');
    let push = if is_left { List::push_front } else { List::push_back };
    let pop = if is_left { List::pop_front } else { List::pop_back };
    match (name, arguments) {
        ("LPUSH" | "RPUSH", _) => {
            arguments.iter().for_each(|element| push(list, element.clone()));
            (count(list.len()), true)
        }
        ("LPOP" | "RPOP", []) => (optional(pop(list).as_ref()), true),
        ("LPOP" | "RPOP", [_]) if list.is_empty() => (Reply::NullList, false),
        ("LPOP" | "RPOP", [wanted]) => {
            (values((0..size(wanted)).map_while(|_| pop(list))), size(wanted) > 0)
        }
        ("LREM", [limit, element]) => remove(list, number(limit), element),
        ("LSET", _) if list.is_empty() => (Reply::no_such_key(), false),
        ("LSET", [index, element]) => match positions(index, index, list.len()).next() {
            Some(at) => {
                list[at] = element.clone();
                (Reply::Ok, true)
            }
            None => (Reply::error("ERR index out of range"), false),
        },
        ("LINSERT", [_before, pivot, element]) => match list.iter().position(|it| it == pivot) {
            Some(at) => {
                list.insert(at, element.clone());
                (count(list.len()), true)
            }
            None => (Reply::Integer(if list.is_empty() { 0 } else { -1 }), false),
        },
        ("LTRIM", [start, stop]) => {
            *list = list.range(positions(start, stop, list.len())).cloned().collect();
            (Reply::Ok, true)
        }
        _ => unreachable!("the workload never sends {name} {arguments:?}"),
    }
}

/// Removes up to `limit` occurrences: from the right if it is negative, and all if it is 0.
fn remove(list: &mut List, limit: i64, element: &Bytes) -> Written {
    let find = |list: &List| match limit {
        ..0 => list.iter().rposition(|it| it == element),
        _ => list.iter().position(|it| it == element),
    };
    let attempts = if limit == 0 { u64::MAX } else { limit.unsigned_abs() };
    let removed = (0..attempts).map_while(|_| list.remove(find(list)?)).count();
    (count(removed), removed > 0)
}
