//! The blocking pops of lists and sorted sets.
//!
//! Here they never block. With nothing to pop they return null at once, which is what they do in a
//! transaction or a script. A client that sends one on its own waits at its server, outside the
//! log: [`BlockingCall`] tells that server what to wait for.

mod demand;
pub(super) mod effects;
mod wait;

use std::ops::Range;

pub(crate) use self::demand::{Demand, Supply};
pub(crate) use self::wait::BlockingCall;
use super::list::{self, End};
use super::sorted_set;
use super::support::float::parse_double;
use super::support::{
    Arguments, CommandRow, Executed, Failure, Positions, Writer, commands, first_existing,
};
use crate::kv::access::AclCategory;
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::{List, SortedSet};
use crate::kv::reply::Reply;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in List;
    "BLPOP" "key [key ...] timeout", at_least(2), Shrink(|w, a| pop_element(w, a, End::Left)),
        [Write List Slow Blocking] [AllButLast(0): ReadAndWrite] Element + Pops,
        "waits for one of the lists, and returns its key and its leftmost element";
    "BRPOP" "key [key ...] timeout", at_least(2), Shrink(|w, a| pop_element(w, a, End::Right)),
        [Write List Slow Blocking] [AllButLast(0): ReadAndWrite] Element + Pops,
        "waits for one of the lists, and returns its key and its rightmost element";
    "BLMPOP" "timeout numkeys key [key ...] LEFT|RIGHT [COUNT count]", at_least(4),
        Shrink(|w, a| list::pop_first(w, after_timeout(a)?)),
        [Write List Slow Blocking] [Counted(1): ReadAndWrite] + Pops,
        "like LMPOP, but waits for an element";
    "BLMOVE" "key newkey LEFT|RIGHT LEFT|RIGHT timeout", exactly(5),
        Grow(|w, a| list::move_element(w, checked(a)?)),
        [Write List Slow Blocking] [At(0): ReadAndWrite, At(1): Write] Element + MovesData,
        "like LMOVE, but waits for an element";
    "BRPOPLPUSH" "key newkey timeout", exactly(3),
        Grow(|w, a| list::move_right_to_left(w, checked(a)?)),
        [Write List Slow Blocking] [At(0): ReadAndWrite, At(1): Write] Element + MovesData,
        "the same as BLMOVE key newkey RIGHT LEFT timeout";

    since V6 in SortedSet;
    "BZPOPMIN" "key [key ...] timeout", at_least(2), Shrink(|w, a| pop_member(w, a, false)),
        [Write SortedSet Fast Blocking] [AllButLast(0): ReadAndWrite] Element + Pops,
        "waits for one of the sorted sets, and returns its key, lowest member and score";
    "BZPOPMAX" "key [key ...] timeout", at_least(2), Shrink(|w, a| pop_member(w, a, true)),
        [Write SortedSet Fast Blocking] [AllButLast(0): ReadAndWrite] Element + Pops,
        "waits for one of the sorted sets, and returns its key, highest member and score";
    "BZMPOP" "timeout numkeys key [key ...] MIN|MAX [COUNT n]", at_least(4),
        Shrink(|w, a| sorted_set::pop_first(w, after_timeout(a)?)),
        [Write SortedSet Slow Blocking] [Counted(1): ReadAndWrite] + Pops,
        "like ZMPOP, but waits for a member";
};

/// The arguments of a blocking pop, as far as waiting depends on them.
struct Pop {
    /// The positions of the keys that it pops from.
    keys: Range<usize>,
    demand: Demand,
    /// The most elements that it takes.
    count: usize,
    /// 0 is no timeout.
    timeout_ms: u64,
}

impl Pop {
    /// Checks all arguments. The timeout comes last, as in Redis.
    fn parse(mut arguments: Arguments<'_>) -> Result<Pop, Failure> {
        let all = arguments.rest();
        let (demand, ends) = match arguments.spec.is_in(AclCategory::SortedSet) {
            true => (Demand::SortedSet, ["MIN", "MAX"]),
            false => (Demand::List, End::KEYWORDS),
        };
        let mut count = 1;
        let mut timeout_at = all.len() - 1;
        let keys = match arguments.spec.keys.listed() {
            [(Positions::Counted(_), _)] => {
                arguments.word()?;
                let keys;
                (keys, _, count) = arguments.multi_pop(ends)?;
                timeout_at = 0;
                2..2 + keys.len()
            }
            [_source, _destination] => {
                arguments.words(2)?;
                (2..timeout_at).try_for_each(|_| arguments.either(ends).map(drop))?;
                0..1
            }
            _ => 0..timeout_at,
        };
        Ok(Pop { keys, demand, count, timeout_ms: parse_timeout(&all[timeout_at])? })
    }
}

/// Seconds, rounded up to milliseconds.
fn parse_timeout(text: &[u8]) -> Result<u64, Failure> {
    let seconds = parse_double(text);
    match seconds.map(|seconds| (seconds * 1000.0).ceil()) {
        None => Err(Failure::new("timeout is not a float or out of range")),
        Some(ms) if ms < 0.0 => Err(Failure::new("timeout is negative")),
        Some(ms) if ms >= i64::MAX as f64 => Err(Failure::new("timeout is out of range")),
        Some(ms) => Ok(ms as u64),
    }
}

fn checked(arguments: Arguments<'_>) -> Result<Arguments<'_>, Failure> {
    Pop::parse(arguments).map(|_| arguments)
}

fn after_timeout(arguments: Arguments<'_>) -> Result<Arguments<'_>, Failure> {
    let mut arguments = checked(arguments)?;
    arguments.word()?;
    Ok(arguments)
}

fn keys(arguments: Arguments<'_>) -> Result<&[Bytes], Failure> {
    Ok(&arguments.rest()[Pop::parse(arguments)?.keys])
}

fn pop_element(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>, end: End) -> Executed {
    let keys = keys(arguments)?;
    let Some(key) = first_existing::<List>(writer, keys)? else { return Ok(Reply::NullList) };
    let mut reply = vec![writer.budget.value(Slice::Packed(key))?];
    reply.extend(list::take(writer, key, end, 1)?.unwrap_or_default());
    Ok(Reply::List(reply))
}

fn pop_member(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>, is_max: bool) -> Executed {
    let keys = keys(arguments)?;
    let Some(key) = first_existing::<SortedSet>(writer, keys)? else { return Ok(Reply::NullList) };
    let mut reply = vec![writer.budget.value(Slice::Packed(key))?];
    let popped = sorted_set::take(writer, key, is_max, 1)?;
    reply.extend(popped.into_iter().flat_map(sorted_set::with_double));
    Ok(Reply::List(reply))
}
