//! The commands of sorted sets: members ordered by a floating-point score, and then bytewise.

mod algebra;
mod interval;

use std::ops::Range;

use super::support::float::{format_double, parse_double};
use super::support::random::Sample;
use super::support::{
    Arguments, BLOCK_BYTES, Budget, Class, CommandRow, Executed, Failure, Reader, Step, Writer,
    all_if_zero, commands, first_existing, integer, is, length, scan,
};
use crate::kv::bytes::Bytes;
use crate::kv::collections::SortedSet;
use crate::kv::reply::Reply;
use crate::kv::store::PopOrigin;
use algebra::Operator::{Difference, Intersection, Union};
use algebra::{Aggregate, Operator, Scored, Source};
use interval::{By, Interval, reverse_if};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in SortedSet;
    "ZADD" "key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]", at_least(3),
        Grow(|writer, arguments| add(writer, arguments, AddOptions::default())),
        [Write SortedSet Fast] [At(0): Write] Arguments,
        "sets the scores of the members and returns how many are new";
    "ZINCRBY" "key increment member", exactly(3), Grow(increment),
        [Write SortedSet Fast] [At(0): ReadAndWrite] Arguments,
        "adds to the member's score and returns the result";
    "ZREM" "key member [member ...]", at_least(2), Shrink(remove),
        [Write SortedSet Fast] [At(0): Write] Arguments + RemovesNamed,
        "removes the members and returns how many existed";
    "ZCARD" "key", exactly(1), Read(length::<SortedSet>),
        [Read SortedSet Fast] [At(0): ReadOrWrite] Arguments,
        "returns the number of members";
    "ZSCORE" "key member", exactly(2), Read(score),
        [Read SortedSet Fast] [At(0): Read] Arguments,
        "returns the member's score, or _ if there is none";
    "ZMSCORE" "key member [member ...]", at_least(2), Read(scores),
        [Read SortedSet Fast] [At(0): Read] Arguments,
        "returns the scores of the members, with _ for each missing member";
    "ZRANK" "key member [WITHSCORE]", between(2, 3), Read(|it, words| rank(it, words, false)),
        [Read SortedSet Fast] [At(0): Read] Arguments,
        "returns the member's position, counted from 0 at the lowest score";
    "ZREVRANK" "key member [WITHSCORE]", between(2, 3), Read(|it, words| rank(it, words, true)),
        [Read SortedSet Fast] [At(0): Read] Arguments,
        "returns the member's position, counted from 0 at the highest score";
    "ZRANDMEMBER" "key [count] [WITHSCORES]", at_least(1), Read(random_members),
        [Read SortedSet Slow] [At(0): Read],
        "returns random members; a negative count allows repetitions";
    "ZSCAN" "key cursor [MATCH glob] [COUNT n] [NOSCORES]", at_least(2), Read(scan),
        [Read SortedSet Slow] [At(0): Read] + MatchesGlob,
        "returns the next cursor and some members with their scores";

    "ZRANGE" "key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]", at_least(3),
        Read(|it, words| range(it, words, None)),
        [Read SortedSet Slow] [At(0): Read] Linear,
        "returns the members in a range of ranks, scores or names";
    "ZREVRANGE" "key start stop [WITHSCORES]", at_least(3),
        Read(|it, words| range(it, words, Some((By::Rank, true)))),
        [Read SortedSet Slow] [At(0): Read] Linear,
        "like ZRANGE with REV";
    "ZRANGEBYSCORE" "key min max [WITHSCORES] [LIMIT offset count]", at_least(3),
        Read(|it, words| range(it, words, Some((By::Score, false)))),
        [Read SortedSet Slow] [At(0): Read] Linear,
        "like ZRANGE with BYSCORE";
    "ZREVRANGEBYSCORE" "key max min [WITHSCORES] [LIMIT offset count]", at_least(3),
        Read(|it, words| range(it, words, Some((By::Score, true)))),
        [Read SortedSet Slow] [At(0): Read] Linear,
        "like ZRANGE with BYSCORE and REV";
    "ZRANGEBYLEX" "key min max [LIMIT offset count]", at_least(3),
        Read(|it, words| range(it, words, Some((By::Lex, false)))),
        [Read SortedSet Slow] [At(0): Read] Linear,
        "like ZRANGE with BYLEX";
    "ZREVRANGEBYLEX" "key max min [LIMIT offset count]", at_least(3),
        Read(|it, words| range(it, words, Some((By::Lex, true)))),
        [Read SortedSet Slow] [At(0): Read] Linear,
        "like ZRANGE with BYLEX and REV";
    "ZRANGESTORE" "destination key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count]",
        at_least(4), Grow(store_range),
        [Write SortedSet Slow] [At(0): Write, At(1): Read],
        "stores the members that ZRANGE would return, and returns their number";
    "ZCOUNT" "key min max", exactly(3), Read(|it, words| count(it, words, By::Score)),
        [Read SortedSet Fast] [At(0): Read] Arguments,
        "returns the number of members in a range of scores";
    "ZLEXCOUNT" "key min max", exactly(3), Read(|it, words| count(it, words, By::Lex)),
        [Read SortedSet Fast] [At(0): Read] Arguments,
        "returns the number of members in a range of names";
    "ZREMRANGEBYRANK" "key start stop", exactly(3),
        Shrink(|it, words| remove_range(it, words, By::Rank)),
        [Write SortedSet Slow] [At(0): Write] Linear + RemovesRanks,
        "removes the members in a range of ranks and returns their number";
    "ZREMRANGEBYSCORE" "key min max", exactly(3),
        Shrink(|it, words| remove_range(it, words, By::Score)),
        [Write SortedSet Slow] [At(0): Write] Linear,
        "removes the members in a range of scores and returns their number";
    "ZREMRANGEBYLEX" "key min max", exactly(3),
        Shrink(|it, words| remove_range(it, words, By::Lex)),
        [Write SortedSet Slow] [At(0): Write] Linear,
        "removes the members in a range of names and returns their number";

    "ZPOPMIN" "key [count]", at_least(1), Shrink(|it, words| pop(it, words, false)),
        [Write SortedSet Fast] [At(0): ReadAndWrite] Element or Linear + Pops,
        "removes and returns the members with the lowest scores";
    "ZPOPMAX" "key [count]", at_least(1), Shrink(|it, words| pop(it, words, true)),
        [Write SortedSet Fast] [At(0): ReadAndWrite] Element or Linear + Pops,
        "removes and returns the members with the highest scores";
    "ZMPOP" "numkeys key [key ...] MIN|MAX [COUNT n]", at_least(3), Shrink(pop_first),
        [Write SortedSet Slow] [Counted(0): ReadAndWrite] + Pops,
        "pops from the first key that exists, and returns that key and the members";

    "ZUNION" "numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]",
        at_least(2), Read(|it, words| combine(it, words, Union)),
        [Read SortedSet Slow] [Counted(0): Read],
        "returns the members of any of the keys";
    "ZINTER" "numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]",
        at_least(2), Read(|it, words| combine(it, words, Intersection)),
        [Read SortedSet Slow] [Counted(0): Read],
        "returns the members that all keys have";
    "ZDIFF" "numkeys key [key ...] [WITHSCORES]", at_least(2),
        Read(|it, words| combine(it, words, Difference)),
        [Read SortedSet Slow] [Counted(0): Read],
        "returns the members of the first key that no other has";
    "ZUNIONSTORE" "destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX]",
        at_least(3), Grow(|it, words| store_combined(it, words, Union)),
        [Write SortedSet Slow] [At(0): Write, Counted(1): Read],
        "stores the result of ZUNION and returns its size";
    "ZINTERSTORE" "destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX]",
        at_least(3), Grow(|it, words| store_combined(it, words, Intersection)),
        [Write SortedSet Slow] [At(0): Write, Counted(1): Read],
        "stores the result of ZINTER and returns its size";
    "ZDIFFSTORE" "destination numkeys key [key ...]", at_least(3),
        Grow(|it, words| store_combined(it, words, Difference)),
        [Write SortedSet Slow] [At(0): Write, Counted(1): Read],
        "stores the result of ZDIFF and returns its size";
    "ZINTERCARD" "numkeys key [key ...] [LIMIT n]", at_least(2), Read(count_common),
        [Read SortedSet Slow] [Counted(0): Read],
        "returns the number of members that all keys have";
};

// Single members

#[derive(Clone, Copy, Default)]
pub(super) struct AddOptions {
    pub(super) only_new: bool,
    pub(super) only_existing: bool,
    only_greater: bool,
    only_less: bool,
    pub(super) counts_changes: bool,
    increments: bool,
}

impl AddOptions {
    /// Reads the keywords, and checks them against the number of remaining arguments.
    fn read(&mut self, arguments: &mut Arguments<'_>) -> Result<(), Failure> {
        let mut flags = [
            ("NX", &mut self.only_new),
            ("XX", &mut self.only_existing),
            ("GT", &mut self.only_greater),
            ("LT", &mut self.only_less),
            ("CH", &mut self.counts_changes),
            ("INCR", &mut self.increments),
        ];
        while let Some((_, flag)) = flags.iter_mut().find(|(name, _)| arguments.keyword(name)) {
            **flag = true;
        }
        let words = arguments.rest().len();
        if words == 0 || !words.is_multiple_of(2) {
            Err(Failure::syntax())
        } else if self.only_new && self.only_existing {
            Err(Failure::new("XX and NX options at the same time are not compatible"))
        } else if u8::from(self.only_new) + u8::from(self.only_greater) + u8::from(self.only_less)
            > 1
        {
            Err(Failure::new("GT, LT, and/or NX options at the same time are not compatible"))
        } else if self.increments && words > 2 {
            Err(Failure::new("INCR option supports a single increment-element pair"))
        } else {
            Ok(())
        }
    }

    /// Whether a member with the score `old` may get the score `new`.
    fn allow(self, old: Option<f64>, new: f64) -> bool {
        let Some(old) = old else { return !self.only_existing };
        !(self.only_new || (self.only_greater && new <= old) || (self.only_less && new >= old))
    }
}

fn add(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
    mut options: AddOptions,
) -> Executed {
    let key = arguments.word()?;
    options.read(&mut arguments)?;
    let pairs = arguments.rest().as_chunks::<2>().0.iter();
    let pairs = pairs.map(|[score, member]| Some((member, parse_double(score)?)));
    let mut pairs: Vec<_> =
        pairs.collect::<Option<_>>().ok_or_else(|| Failure::new("value is not a valid float"))?;
    let mut sum = None;
    if let (true, [(member, score)]) = (options.increments, &mut pairs[..]) {
        let old = writer.get::<SortedSet>(key)?.and_then(|set| set.score(member));
        *score = old.map_or(*score, |old| old + *score);
        if !options.allow(old, *score) {
            return Ok(Reply::Nothing);
        } else if score.is_nan() {
            return Err(Failure::new("resulting score is not a number (NaN)"));
        }
        sum = Some(double(writer.budget, *score)?);
    }
    let count = add_scored(writer, key, &pairs, options)?;
    Ok(sum.unwrap_or(integer(count)))
}

/// Returns the number of members that are new or, with CH, that have changed.
pub(super) fn add_scored(
    writer: &mut Writer<'_, '_>,
    key: &Bytes,
    pairs: &[(&Bytes, f64)],
    options: AddOptions,
) -> Result<usize, Failure> {
    let event = if options.increments { "zincr" } else { "zadd" };
    let mut added = 0;
    let mut changed = 0;
    writer.update_as(event, key, |set: &mut SortedSet| {
        for &(member, score) in pairs {
            let should_update = |old| old != Some(score) && options.allow(old, score);
            let old = set.insert_if(member, stored_score(score), &should_update);
            if should_update(old) {
                added += usize::from(old.is_none());
                changed += 1;
            }
        }
        changed
    })?;
    Ok(if options.counts_changes { changed } else { added })
}

fn increment(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>) -> Executed {
    add(writer, arguments, AddOptions { increments: true, ..AddOptions::default() })
}

/// Stores -0 as 0, as Redis does in all but large sets.
fn stored_score(score: f64) -> f64 {
    if score == 0.0 { 0.0 } else { score }
}

fn remove(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let members = arguments.rest();
    let is_scored = |origin| matches!(origin, PopOrigin::Score(_));
    writer.discard_held_members::<SortedSet>(key, members, is_scored)?;
    let remove = |set: &mut SortedSet| members.iter().filter_map(|it| set.remove(it)).count();
    writer.update_as("zrem", key, remove).map(integer)
}

fn score(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    score_of(reader.budget, reader.get(arguments.word()?)?, arguments.word()?)
}

fn scores(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let set = reader.get(arguments.word()?)?;
    let scores = arguments.rest().iter().map(|member| score_of(reader.budget, set, member));
    scores.collect::<Result<_, _>>().map(Reply::List)
}

fn score_of(budget: &Budget, set: Option<&SortedSet>, member: &[u8]) -> Executed {
    budget.visit(1)?;
    set.and_then(|set| set.score(member)).map_or(Ok(Reply::Nothing), |it| double(budget, it))
}

fn rank(reader: Reader<'_>, mut arguments: Arguments<'_>, is_reversed: bool) -> Executed {
    let key = arguments.word()?;
    let member = arguments.word()?;
    let with_score = arguments.keyword("WITHSCORE");
    arguments.finish()?;
    let set = reader.get::<SortedSet>(key)?;
    let Some((set, rank)) = set.and_then(|set| Some((set, set.rank(member)?))) else {
        return Ok(if with_score { Reply::NullList } else { Reply::Nothing });
    };
    let position = integer(if is_reversed { set.len() - 1 - rank } else { rank });
    Ok(match with_score {
        true => Reply::List(vec![position, double(reader.budget, set.nth(rank).1)?]),
        false => position,
    })
}

fn random_members(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let budget = reader.budget;
    if arguments.rest().is_empty() {
        let set = reader.get::<SortedSet>(key)?;
        let member = set.map(|set| set.nth(reader.random.below(set.len())).0);
        return budget.optional(member.as_ref().map(|member| member.as_slice()));
    }
    let sample = Sample::parse(arguments, Some("WITHSCORES"))?;
    let Some(set) = reader.get::<SortedSet>(key)? else { return Ok(Reply::List(Vec::new())) };
    let ranks = sample.positions(set.len(), reader.random, budget)?;
    list(budget, &mut ranks.into_iter().map(|rank| set.nth(rank)), sample.with_values)
}

fn scan(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let cursor = scan::cursor(&mut arguments)?;
    let Some(set) = reader.get::<SortedSet>(key)? else { return Ok(scan::empty_page()) };
    scan::page(arguments, reader, set.scan(cursor), |it| Some(text(reader.budget, it)))
}

// Ranges

/// The arguments of ZRANGE after the key.
struct Selection<'a> {
    interval: Interval<'a>,
    is_reversed: bool,
    offset: usize,
    count: usize,
    with_scores: bool,
}

impl<'a> Selection<'a> {
    /// `implied` holds the options that an older command, such as ZREVRANGEBYSCORE, has in its
    /// name.
    fn parse(
        mut arguments: Arguments<'a>,
        implied: Option<(By, bool)>,
        allows_scores: bool,
    ) -> Result<Selection<'a>, Failure> {
        let first = arguments.word()?;
        let second = arguments.word()?;
        let (mut by, mut is_reversed) = implied.unzip();
        let mut offset = 0;
        let mut count = -1;
        let mut with_scores = false;
        while let Some(option) = arguments.optional() {
            if allows_scores && is(option, "WITHSCORES") {
                with_scores = true;
            } else if arguments.rest().len() >= 2 && is(option, "LIMIT") {
                offset = arguments.integer()?;
                count = arguments.integer()?;
            } else if is_reversed.is_none() && is(option, "REV") {
                is_reversed = Some(true);
            } else if by.is_none() && is(option, "BYSCORE") {
                by = Some(By::Score);
            } else if by.is_none() && is(option, "BYLEX") {
                by = Some(By::Lex);
            } else {
                return Err(Failure::syntax());
            }
        }
        let by = by.unwrap_or(By::Rank);
        let is_reversed = is_reversed.unwrap_or(false);
        if by == By::Rank && count != -1 {
            return Err(Failure::new(
                "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
            ));
        } else if by == By::Lex && with_scores {
            let message = "syntax error, WITHSCORES not supported in combination with BYLEX";
            return Err(Failure::new(message));
        }
        let (min, max, offset) = match by {
            By::Rank => (first, second, 0),
            _ if is_reversed => (second, first, offset),
            _ => (first, second, offset),
        };
        // A negative offset skips everything, and a negative count is no limit.
        let [offset, count] = [offset, count].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let interval = Interval::parse(by, min, max)?;
        Ok(Selection { interval, is_reversed, offset, count, with_scores })
    }

    /// The selected ranks, counted from the lowest score.
    fn ranks(&self, set: &SortedSet) -> Range<usize> {
        let all = self.interval.ranks(set, self.is_reversed);
        let start = all.start.saturating_add(self.offset).min(all.end);
        reverse_if(self.is_reversed, start..start.saturating_add(self.count).min(all.end), set)
    }
}

fn range(
    reader: Reader<'_>,
    mut arguments: Arguments<'_>,
    implied: Option<(By, bool)>,
) -> Executed {
    let key = arguments.word()?;
    let selection = Selection::parse(arguments, implied, true)?;
    let Some(set) = reader.get::<SortedSet>(key)? else { return Ok(Reply::List(Vec::new())) };
    let mut members = set.range(selection.ranks(set));
    match selection.is_reversed {
        true => list(reader.budget, &mut members.rev(), selection.with_scores),
        false => list(reader.budget, &mut members, selection.with_scores),
    }
}

fn store_range(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let destination = arguments.word()?;
    let key = arguments.word()?;
    let selection = Selection::parse(arguments, None, false)?;
    let result = match writer.get::<SortedSet>(key)? {
        Some(set) => {
            let ranks = selection.ranks(set);
            collect(writer.budget, ranks.len(), &mut set.range(ranks))?
        }
        None => SortedSet::default(),
    };
    Ok(store(writer, arguments.command(), destination, result))
}

fn count(reader: Reader<'_>, mut arguments: Arguments<'_>, by: By) -> Executed {
    let key = arguments.word()?;
    let interval = Interval::parse(by, arguments.word()?, arguments.word()?)?;
    Ok(integer(reader.get(key)?.map_or(0, |set| interval.ranks(set, false).len())))
}

/// The work for each member when many are removed in one pass over the whole set.
const FILTER_VISITS: usize = 5;

fn remove_range(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>, by: By) -> Executed {
    let key = arguments.word()?;
    let interval = Interval::parse(by, arguments.word()?, arguments.word()?)?;
    let set = writer.get::<SortedSet>(key)?;
    let (ranks, len) = set.map_or((0..0, 0), |set| (interval.ranks(set, false), set.len()));
    if ranks.len() < len {
        let each = ranks.len().saturating_mul(writer.budget.visits_of(Step::RemoveFromSortedSet));
        writer.budget.visit_to_remove(ranks.len() + each.min(len * FILTER_VISITS))?;
    }
    writer.discard_held(key, None, |origin, member| {
        matches!(origin, PopOrigin::Score(it) if interval.contains(member, f64::from_le_bytes(it)))
    })?;
    if ranks.len() < len {
        remove_ranks(writer, arguments.command(), key, &ranks)?;
    } else if len > 0 {
        writer.notify(Class::SortedSet, arguments.command(), key);
        writer.empty(key);
    }
    Ok(integer(ranks.len()))
}

fn remove_ranks(
    writer: &mut Writer<'_, '_>,
    event: &str,
    key: &Bytes,
    ranks: &Range<usize>,
) -> Result<usize, Failure> {
    writer.update_as(event, key, |set: &mut SortedSet| {
        set.remove_range(ranks.clone());
        ranks.len()
    })
}

// Pops

fn pop(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>, is_max: bool) -> Executed {
    let key = arguments.word()?;
    let count = arguments.pop_count()?;
    let pairs = take(writer, key, is_max, count.unwrap_or(1))?.into_iter();
    Ok(match count {
        Some(_) => Reply::Scored(pairs.collect()),
        None => Reply::List(pairs.flat_map(with_double).collect()),
    })
}

/// ZMPOP
pub(super) fn pop_first(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>) -> Executed {
    let (keys, is_max, count) = arguments.multi_pop(["MIN", "MAX"])?;
    let Some(key) = first_existing::<SortedSet>(writer, keys)? else { return Ok(Reply::NullList) };
    writer.budget.reply(1, key.len())?;
    let pairs = take(writer, key, is_max, count)?.into_iter();
    let pairs = pairs.map(|pair| Reply::List(with_double(pair).into())).collect();
    Ok(Reply::List(vec![Reply::Value(key[..].into()), Reply::List(pairs)]))
}

/// Removes members from one end, and returns each with its score. The reply is charged first, so
/// that no member is lost to a reply that is too large.
pub(super) fn take(
    writer: &mut Writer<'_, '_>,
    key: &Bytes,
    is_max: bool,
    count: usize,
) -> Result<Vec<[Reply; 2]>, Failure> {
    let Some(set) = writer.get::<SortedSet>(key)? else { return Ok(Vec::new()) };
    let ranks = reverse_if(is_max, 0..count.min(set.len()), set);
    writer.budget.charge(Step::RemoveFromSortedSet, ranks.len())?;
    let pairs = set.range(ranks.clone()).map(|it| pair(writer.budget, it));
    let mut pairs = pairs.collect::<Result<Vec<_>, _>>()?;
    if let Some(id) = writer.entry.pop_id {
        let origins = set.range(ranks.clone()).map(|(_, it)| PopOrigin::Score(it.to_le_bytes()));
        let members: Vec<_> = origins.zip(pairs.iter().map(|[member, _]| member)).collect();
        writer.hold(id, key, members.into_iter());
    }
    if is_max {
        pairs.reverse();
    }
    remove_ranks(writer, if is_max { "zpopmax" } else { "zpopmin" }, key, &ranks)?;
    Ok(pairs)
}

// Union, intersection and difference

/// What a command does with a combination of sets. It decides which options are valid.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Reply,
    Store,
    Count,
}

/// Reads `numkeys key [key ...]` and the options. Returns the result and the flag WITHSCORES.
fn combination<'a>(
    reader: Reader<'a>,
    mut arguments: Arguments<'_>,
    operator: Operator,
    purpose: Use,
) -> Result<(Vec<Scored<'a>>, bool), Failure> {
    let Ok(keys @ 1..) = usize::try_from(arguments.integer()?) else {
        let name = arguments.command().to_ascii_lowercase();
        return Err(Failure::new(&format!("at least 1 input key is needed for '{name}' command")));
    };
    let sources = arguments.words(keys)?.iter().map(|key| Source::at(reader, key));
    let mut sources = sources.collect::<Result<Vec<_>, _>>()?;
    let aggregates = operator != Difference && purpose != Use::Count;
    let mut aggregate = Aggregate::Sum;
    let mut limit = 0;
    let mut with_scores = false;
    while let Some(option) = arguments.optional() {
        if aggregates && is(option, "WEIGHTS") {
            for (source, weight) in sources.iter_mut().zip(arguments.words(keys)?) {
                let weight = parse_double(weight);
                source.weight =
                    weight.ok_or_else(|| Failure::new("weight value is not a float"))?;
            }
        } else if aggregates && is(option, "AGGREGATE") {
            aggregate = match arguments.word()? {
                word if is(word, "SUM") => Aggregate::Sum,
                word if is(word, "MIN") => Aggregate::Min,
                word if is(word, "MAX") => Aggregate::Max,
                _ => return Err(Failure::syntax()),
            };
        } else if purpose == Use::Reply && is(option, "WITHSCORES") {
            with_scores = true;
        } else if purpose == Use::Count && is(option, "LIMIT") {
            limit = arguments.count(0, "LIMIT can't be negative")?;
        } else {
            return Err(Failure::syntax());
        }
    }
    Ok((operator.apply(sources, aggregate, all_if_zero(limit), reader.budget)?, with_scores))
}

fn combine(reader: Reader<'_>, arguments: Arguments<'_>, operator: Operator) -> Executed {
    let (members, with_scores) = combination(reader, arguments, operator, Use::Reply)?;
    list(reader.budget, &mut members.into_iter(), with_scores)
}

fn store_combined(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
    operator: Operator,
) -> Executed {
    let destination = arguments.word()?;
    let (members, _) = combination(writer.reader(), arguments, operator, Use::Store)?;
    let result = collect(writer.budget, members.len(), &mut members.into_iter())?;
    Ok(store(writer, arguments.command(), destination, result))
}

fn count_common(reader: Reader<'_>, arguments: Arguments<'_>) -> Executed {
    Ok(integer(combination(reader, arguments, Intersection, Use::Count)?.0.len()))
}

// Results

/// A new sorted set of `len` members, charged for.
pub(super) fn collect(
    budget: &Budget,
    len: usize,
    members: &mut dyn Iterator<Item = Scored<'_>>,
) -> Result<SortedSet, Failure> {
    budget.charge(Step::AddToSortedSet, len)?;
    let charge = |member: &[u8]| {
        budget.visit(1)?;
        budget.create(member.len() + size_of::<f64>())?;
        budget.charge(Step::SortBlock, member.len() / BLOCK_BYTES)
    };
    // The addition turns -0 into 0.
    members.map(|(member, score)| charge(&member).map(|()| (member, score + 0.0))).collect()
}

pub(super) fn store(
    writer: &mut Writer<'_, '_>,
    event: &str,
    destination: &Bytes,
    set: SortedSet,
) -> Reply {
    let length = integer(set.len());
    writer.replace_as(event, destination, set.into());
    length
}

fn list(
    budget: &Budget,
    members: &mut dyn Iterator<Item = Scored<'_>>,
    with_scores: bool,
) -> Executed {
    if !with_scores {
        return budget.values(members.map(|(member, _)| member)).map(Reply::List);
    }
    let pairs = members.map(|it| pair(budget, it)).collect::<Result<Vec<_>, _>>()?;
    Ok(Reply::Scored(pairs))
}

/// A member, and its score as text.
fn pair(budget: &Budget, (member, score): Scored<'_>) -> Result<[Reply; 2], Failure> {
    Ok([budget.value(member)?, text(budget, score)?])
}

pub(super) fn with_double([member, score]: [Reply; 2]) -> [Reply; 2] {
    [member, as_double(score)]
}

pub(super) fn double(budget: &Budget, score: f64) -> Executed {
    text(budget, score).map(as_double)
}

fn as_double(score: Reply) -> Reply {
    if let Reply::Value(text) = score { Reply::Double(text) } else { score }
}

fn text(budget: &Budget, score: f64) -> Executed {
    budget.charge(Step::FormatScore, 1)?;
    let text = format_double(score);
    budget.reply(1, text.len())?;
    Ok(Reply::Value(text.into()))
}
