//! LCS: the longest common subsequence of two strings, by dynamic programming.

use crate::kv::bytes::Slice;
use crate::kv::commands::support::{
    Arguments, Budget, Executed, Failure, Reader, Step, integer, is,
};
use crate::kv::reply::{Reply, in_pairs};
use crate::kv::store::StoredString;

/// Maximum product of the lengths of the two strings of an LCS, as in Redis. Its table takes one
/// bit for each pair of bytes.
const LCS_PAIRS_MAX: usize = 128 * 1024 * 1024;

/// Comparing this many pairs of bytes takes about as long as visiting a stored element.
const PAIRS_PER_VISIT: usize = 64;

/// The same for starting a row of the table, or for a step back through it.
const BYTES_PER_VISIT: usize = 8;

/// A part of the subsequence that is contiguous in both strings.
struct Match {
    in_a: usize,
    in_b: usize,
    length: usize,
}

pub(super) fn describe(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let string = |key: &[u8]| match reader.string(key) {
        Ok(string) => reader.budget.join(string.unwrap_or(StoredString::EMPTY)).map(Slice::get),
        Err(_) => Err(Failure::new("The specified keys must contain string values")),
    };
    let a = string(arguments.word()?)?;
    let b = string(arguments.word()?)?;
    let mut only_length = false;
    let mut positions = false;
    let mut with_lengths = false;
    let mut length_min = 0;
    while let Some(option) = arguments.optional() {
        match option {
            it if is(it, "LEN") => only_length = true,
            it if is(it, "IDX") => positions = true,
            it if is(it, "WITHMATCHLEN") => with_lengths = true,
            it if is(it, "MINMATCHLEN") => {
                length_min = arguments.integer()?.try_into().unwrap_or(0)
            }
            _ => return Err(Failure::syntax()),
        }
    }
    if only_length && positions {
        return Err(Failure::new("If you want both the length and indexes, please just use IDX."));
    }
    let matches = longest(a, b, reader.budget)?;
    let length = matches.iter().map(|it| it.length).sum();
    if only_length {
        return Ok(integer(length));
    } else if !positions {
        reader.budget.reply(1, length)?;
        let bytes = matches.iter().rev().flat_map(|it| &a[it.in_a..][..it.length]);
        return Ok(Reply::Value(bytes.copied().collect::<Vec<_>>().into()));
    }
    reader.budget.reply(8 * matches.len(), 0)?;
    let describe = |found: &Match| {
        let bounds = |start| Reply::List(vec![integer(start), integer(start + found.length - 1)]);
        let length = with_lengths.then(|| integer(found.length));
        Reply::List([bounds(found.in_a), bounds(found.in_b)].into_iter().chain(length).collect())
    };
    let listed = matches.iter().filter(|it| it.length >= length_min).map(describe).collect();
    let name = |name: &str| Reply::Value(name.into());
    Ok(Reply::Map(in_pairs([name("matches"), Reply::List(listed), name("len"), integer(length)])))
}

/// The parts of a longest common subsequence, from last to first. Among several it chooses the one
/// that Redis does.
fn longest(a: &[u8], b: &[u8], budget: &Budget) -> Result<Vec<Match>, Failure> {
    let pairs = a.len().saturating_mul(b.len());
    if pairs > LCS_PAIRS_MAX {
        let limit = format!("the product of their lengths may be at most {LCS_PAIRS_MAX}");
        return Err(Failure::new(&format!("the strings are too long for LCS: {limit}")));
    } else if pairs == 0 {
        return Ok(Vec::new());
    }
    budget.visit(pairs / PAIRS_PER_VISIT)?;
    budget.charge(Step::CompareSubsequences, pairs / PAIRS_PER_VISIT)?;
    budget.surcharge((a.len() + b.len()) / BYTES_PER_VISIT)?;
    budget.hold(b.len() * size_of::<u16>())?;

    // For each pair of prefixes, whether dropping the last byte of `a` leaves a longer subsequence
    // than dropping that of `b`. Of the lengths only one row is kept. They fit into 16 bits,
    // because none exceeds the square root of `pairs`.
    let mut drops_a = vec![0u64; pairs.div_ceil(64)];
    let mut lengths = vec![0u16; b.len()];
    for (row, a_byte) in a.iter().enumerate() {
        let mut diagonal = 0;
        let mut left = 0;
        for (pair, (b_byte, length)) in (row * b.len()..).zip(b.iter().zip(&mut lengths)) {
            let above = *length;
            drops_a[pair / 64] |= u64::from(above > left) << (pair % 64);
            *length = if a_byte == b_byte { diagonal + 1 } else { above.max(left) };
            diagonal = above;
            left = *length;
        }
    }

    let mut matches: Vec<Match> = Vec::new();
    let mut a_end = a.len();
    let mut b_end = b.len();
    while a_end > 0 && b_end > 0 {
        let in_a = a_end - 1;
        let in_b = b_end - 1;
        let pair = in_a * b.len() + in_b;
        if a[in_a] == b[in_b] {
            let next = matches.pop_if(|next| (next.in_a, next.in_b) == (a_end, b_end));
            matches.push(Match { in_a, in_b, length: 1 + next.map_or(0, |next| next.length) });
            a_end = in_a;
            b_end = in_b;
        } else if drops_a[pair / 64] >> (pair % 64) & 1 == 1 {
            a_end = in_a;
        } else {
            b_end = in_b;
        }
    }
    Ok(matches)
}
