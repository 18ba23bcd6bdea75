//! An interval of a sorted set, given by ranks, scores or members, and the ranks that it covers.

use std::ops::Range;

use crate::kv::bytes::parse_integer;
use crate::kv::collections::SortedSet;
use crate::kv::commands::support::float::parse_bound;
use crate::kv::commands::support::{Failure, index_range};

/// What the bounds of an interval are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum By {
    Rank,
    Score,
    /// Members, compared bytewise. It is meaningful only if all scores are equal.
    Lex,
}

pub(super) enum Interval<'a> {
    /// Inclusive. A negative rank counts from the end.
    Ranks(i64, i64),
    Between(Cut<'a>, Cut<'a>),
}

/// A place between two neighbouring members. An inclusive lower bound is the cut before its value,
/// and an inclusive upper bound is the cut after it.
pub(super) enum Cut<'a> {
    Start,
    End,
    Score { score: f64, is_after: bool },
    Member { member: &'a [u8], is_after: bool },
}

impl<'a> Interval<'a> {
    pub(super) fn parse(by: By, min: &'a [u8], max: &'a [u8]) -> Result<Interval<'a>, Failure> {
        let between = |parse: fn(&'a [u8], bool) -> Option<Cut<'a>>, message| {
            let cuts = parse(min, false).zip(parse(max, true));
            cuts.map(|(min, max)| Interval::Between(min, max)).ok_or_else(|| Failure::new(message))
        };
        match by {
            By::Rank => match (parse_integer(min), parse_integer(max)) {
                (Some(start), Some(stop)) => Ok(Interval::Ranks(start, stop)),
                _ => Err(Failure::not_integer()),
            },
            By::Score => between(Cut::at_score, "min or max is not a float"),
            By::Lex => between(Cut::at_member, "min or max not valid string range item"),
        }
    }

    /// The ranks in the interval, counted from the highest score if `is_reversed`.
    pub(super) fn ranks(&self, set: &SortedSet, is_reversed: bool) -> Range<usize> {
        match self {
            Interval::Ranks(start, stop) => index_range(*start, *stop, set.len()),
            Interval::Between(min, max) => {
                let start = min.rank(set);
                reverse_if(is_reversed, start..max.rank(set).max(start), set)
            }
        }
    }

    /// Whether it has a member that is not in the set, and so has no rank.
    pub(super) fn contains(&self, member: &[u8], score: f64) -> bool {
        match self {
            Interval::Ranks(start, stop) => (*start, *stop) == (0, -1),
            Interval::Between(min, max) => {
                !min.follows(member, score) && max.follows(member, score)
            }
        }
    }
}

/// Converts between ranks that count from the lowest score and ranks that count from the highest.
pub(super) fn reverse_if(is_reversed: bool, ranks: Range<usize>, set: &SortedSet) -> Range<usize> {
    if is_reversed { set.len() - ranks.end..set.len() - ranks.start } else { ranks }
}

impl<'a> Cut<'a> {
    /// `1.5` is inclusive and `(1.5` is exclusive.
    fn at_score(bound: &'a [u8], is_upper: bool) -> Option<Cut<'a>> {
        Some(match bound {
            [b'(', score @ ..] => Cut::Score { score: parse_bound(score)?, is_after: !is_upper },
            score => Cut::Score { score: parse_bound(score)?, is_after: is_upper },
        })
    }

    /// `[a` is inclusive and `(a` is exclusive. `-` and `+` are the two ends.
    fn at_member(bound: &'a [u8], is_upper: bool) -> Option<Cut<'a>> {
        match bound {
            b"-" => Some(Cut::Start),
            b"+" => Some(Cut::End),
            [b'(', member @ ..] => Some(Cut::Member { member, is_after: !is_upper }),
            [b'[', member @ ..] => Some(Cut::Member { member, is_after: is_upper }),
            _ => None,
        }
    }

    /// Whether the cut comes after this member.
    fn follows(&self, name: &[u8], its_score: f64) -> bool {
        match *self {
            Cut::Start => false,
            Cut::End => true,
            Cut::Score { score, is_after } => its_score < score || is_after && its_score == score,
            Cut::Member { member, is_after } => name < member || is_after && name == member,
        }
    }

    /// The number of members before the cut.
    fn rank(&self, set: &SortedSet) -> usize {
        match *self {
            Cut::Start => 0,
            Cut::End => set.len(),
            Cut::Score { score, is_after } => set.count_below(score, is_after),
            Cut::Member { member, is_after } => {
                set.partition_point(&|it, _| if is_after { it <= member } else { it < member })
            }
        }
    }
}
