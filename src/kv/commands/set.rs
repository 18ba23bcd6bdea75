//! The commands of sets: unordered collections of distinct members.

use std::collections::BTreeSet;

use super::support::random::Sample;
use super::support::{
    Arguments, BLOCK_BYTES, Budget, CommandRow, Executed, Failure, Reader, Step, Writer,
    all_if_zero, commands, flag, integer, length, scan, stored_bytes,
};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::collections::{Member, Set};
use crate::kv::reply::Reply;
use crate::kv::store::PopOrigin;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Set;
    "SADD" "key member [member ...]", at_least(2), Grow(add),
        [Write Set Fast] [At(0): Write] Arguments,
        "adds the members and returns how many are new";
    "SREM" "key member [member ...]", at_least(2), Shrink(remove),
        [Write Set Fast] [At(0): Write] Arguments,
        "removes the members and returns how many existed";
    "SPOP" "key [count]", at_least(1), Shrink(pop),
        [Write Set Fast] [At(0): ReadAndWrite] Element or Linear + Pops,
        "removes and returns a random member, or that many";
    "SMOVE" "key newkey member", exactly(3), Grow(move_member),
        [Write Set Fast] [At(0): ReadAndWrite, At(1): Write] Arguments + MovesData,
        "moves the member to another set: 1 if it existed, otherwise 0";
    "SCARD" "key", exactly(1), Read(length::<Set>),
        [Read Set Fast] [At(0): ReadOrWrite] Arguments,
        "returns the number of members";
    "SISMEMBER" "key member", exactly(2), Read(contains),
        [Read Set Fast] [At(0): ReadOrWrite] Arguments,
        "returns 1 if the member exists, otherwise 0";
    "SMISMEMBER" "key member [member ...]", at_least(2), Read(contains_each),
        [Read Set Fast] [At(0): Read] Arguments,
        "like SISMEMBER, for each member";
    "SMEMBERS" "key", exactly(1), Read(|r, a| combine(r, a, intersection)),
        [Read Set Slow] [At(0): Read] Linear,
        "returns every member";
    "SRANDMEMBER" "key [count]", at_least(1), Read(random_members),
        [Read Set Slow] [At(0): Read] Element or Unbounded,
        "returns random members; a negative count allows repetitions";
    "SSCAN" "key cursor [MATCH glob] [COUNT n]", at_least(2), Read(scan),
        [Read Set Slow] [At(0): Read] + MatchesGlob,
        "returns the next cursor and some members";
    "SINTER" "key [key ...]", at_least(1), Read(|r, a| combine(r, a, intersection)),
        [Read Set Slow] [From(0): Read],
        "returns the members that are in all of the sets";
    "SUNION" "key [key ...]", at_least(1), Read(|r, a| combine(r, a, sorted_union)),
        [Read Set Slow] [From(0): Read],
        "returns the members that are in any of the sets";
    "SDIFF" "key [key ...]", at_least(1), Read(|r, a| combine(r, a, difference)),
        [Read Set Slow] [From(0): Read],
        "returns the members of the first set that are in none of the others";
    "SINTERCARD" "numkeys key [key ...] [LIMIT n]", at_least(2), Read(intersection_length),
        [Read Set Slow] [Counted(0): Read],
        "returns how many members are in all of the sets, counting up to the limit";
    "SINTERSTORE" "newkey key [key ...]", at_least(2), Grow(|w, a| store(w, a, intersection)),
        [Write Set Slow] [At(0): Write, From(1): Read],
        "sets newkey to the result of SINTER and returns its size";
    "SUNIONSTORE" "newkey key [key ...]", at_least(2), Grow(|w, a| store(w, a, union)),
        [Write Set Slow] [At(0): Write, From(1): Read],
        "sets newkey to the result of SUNION and returns its size";
    "SDIFFSTORE" "newkey key [key ...]", at_least(2), Grow(|w, a| store(w, a, difference)),
        [Write Set Slow] [At(0): Write, From(1): Read],
        "sets newkey to the result of SDIFF and returns its size";
};

fn add(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let members = arguments.rest();
    let add = |set: &mut Set| members.iter().filter(|member| set.insert(member)).count();
    writer.update_as("sadd", key, add).map(integer)
}

fn remove(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let members = arguments.rest();
    writer.discard_held_members::<Set>(key, members, |it| it == PopOrigin::Member)?;
    let remove = |set: &mut Set| members.iter().filter(|member| set.remove(member)).count();
    writer.update_as("srem", key, remove).map(integer)
}

fn pop(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let count = arguments.pop_count()?;
    let mut popped = Vec::new();
    if let Some(set) = writer.get::<Set>(key)? {
        let count = count.unwrap_or(1).min(set.len());
        writer.budget.visit(count)?;
        writer.budget.charge(Step::Sample, count)?;
        writer.budget.charge(Step::RemoveFromSet, count)?;
        let positions = writer.random.distinct(count, set.len());
        popped = writer.budget.values(positions.into_iter().map(|position| set.nth(position)))?;
    }
    if let Some(id) = writer.entry.pop_id.filter(|_| writer.entry.version >= since::HELD_SET_POPS) {
        writer.hold(id, key, popped.iter().map(|member| (PopOrigin::Member, member)));
    }
    writer.update_as("spop", key, |set: &mut Set| {
        let is_removed = |it: &&Reply| matches!(it, Reply::Value(it) if set.remove(it));
        popped.iter().filter(is_removed).count()
    })?;
    Ok(match count {
        Some(_) => Reply::Set(popped),
        None => popped.pop().unwrap_or(Reply::Nothing),
    })
}

fn move_member(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let source = arguments.word()?;
    let destination = arguments.word()?;
    let member = arguments.word()?;
    let Some(set) = writer.get::<Set>(source)? else { return Ok(flag(false)) };
    writer.get::<Set>(destination)?;
    let exists = set.contains(member);
    if exists && source != destination {
        writer.write_as("srem", source, |set: &mut Set| set.remove(member))?;
        writer.update_as("sadd", destination, |set: &mut Set| set.insert(member).into())?;
    }
    Ok(flag(exists))
}

fn contains(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let set = reader.get::<Set>(arguments.word()?)?;
    let member = arguments.word()?;
    Ok(flag(set.is_some_and(|set| set.contains(member))))
}

fn contains_each(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let set = reader.get::<Set>(arguments.word()?)?;
    let members = arguments.rest();
    reader.budget.visit(members.len())?;
    let contains = |member: &Bytes| flag(set.is_some_and(|set| set.contains(member)));
    Ok(Reply::List(members.iter().map(contains).collect()))
}

fn random_members(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let budget = reader.budget;
    if arguments.rest().is_empty() {
        let set = reader.get::<Set>(key)?;
        let member = set.map(|set| set.nth(reader.random.below(set.len())));
        return budget.optional(member.as_ref().map(Member::as_slice));
    }
    if arguments.rest().len() > 1 {
        return Err(Failure::syntax());
    }
    let sample = Sample::parse(arguments, None)?;
    let Some(set) = reader.get::<Set>(key)? else { return Ok(Reply::List(Vec::new())) };
    let positions = sample.positions(set.len(), reader.random, budget)?;
    budget.values(positions.into_iter().map(|position| set.nth(position))).map(Reply::List)
}

fn scan(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let cursor = scan::cursor(&mut arguments)?;
    let Some(set) = reader.get::<Set>(key)? else { return Ok(scan::empty_page()) };
    let candidates = set.scan(cursor).map(|(cursor, member)| (cursor, member, ()));
    scan::page(arguments, reader, candidates, |()| None)
}

/// The operands of a set operation, at least one. An absent key is `None`.
type Operands<'a> = Vec<Option<&'a Set>>;

/// The members of a result, each once, and in an order that [`Set::of_distinct`] accepts.
type Members<'a> = Result<Vec<Member<'a>>, Failure>;

type Operation = for<'a> fn(Operands<'a>, &Budget) -> Members<'a>;

/// A slow read skips a key that is repeated among the second and later operands, because that
/// cannot change the result. A log entry must not: its charges are part of the log's format.
fn operands<'a>(reader: Reader<'a>, keys: &[Bytes]) -> Result<Operands<'a>, Failure> {
    reader.budget.visit(keys.len())?;
    let mut seen = BTreeSet::new();
    let others = keys.iter().skip(1).filter(|key| !reader.budget.is_read() || seen.insert(*key));
    keys.iter().take(1).chain(others).map(|key| reader.get::<Set>(key)).collect()
}

fn combine(reader: Reader<'_>, arguments: Arguments<'_>, operation: Operation) -> Executed {
    let members = operation(operands(reader, arguments.rest())?, reader.budget)?;
    Ok(Reply::Set(reader.budget.values(members)?))
}

fn store(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
    operation: Operation,
) -> Executed {
    let destination = arguments.word()?;
    let members = operation(operands(writer.reader(), arguments.rest())?, writer.budget)?;
    let bytes = stored_bytes(&members);
    writer.budget.create(bytes)?;
    writer.budget.charge(Step::AddToSet, members.len())?;
    writer.budget.charge(Step::CopyBlock, bytes / BLOCK_BYTES)?;
    let len = members.len();
    let set = Set::of_distinct(&members);
    writer.replace_as(arguments.command(), destination, set.into());
    Ok(integer(len))
}

fn intersection_length(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key_count = arguments.count(1, "numkeys should be greater than 0")?;
    let too_many = |_| Failure::new("Number of keys can't be greater than number of args");
    let keys = arguments.words(key_count).map_err(too_many)?;
    let mut limit = 0;
    while arguments.keyword("LIMIT") {
        limit = arguments.count(0, "LIMIT can't be negative")?;
    }
    arguments.finish()?;
    let sets = operands(reader, keys)?;
    Ok(integer(intersection_up_to(all_if_zero(limit), sets, reader.budget)?.len()))
}

fn intersection<'a>(operands: Operands<'a>, budget: &Budget) -> Members<'a> {
    intersection_up_to(usize::MAX, operands, budget)
}

/// Iterates over the smallest set, and looks its members up in the others, from small to large.
fn intersection_up_to<'a>(limit: usize, operands: Operands<'a>, budget: &Budget) -> Members<'a> {
    let mut sets: Vec<&Set> = operands.into_iter().collect::<Option<_>>().unwrap_or_default();
    sets.sort_by_key(|set| set.len());
    let Some((smallest, others)) = sets.split_first() else { return Ok(Vec::new()) };
    select(smallest, others, true, limit, budget)
}

fn union<'a>(operands: Operands<'a>, budget: &Budget) -> Members<'a> {
    let merged = merge(operands.into_iter().flatten(), budget)?;
    let mut members = Vec::from_iter(merged.into_iter().map(|(_, member)| member));
    if members.len() <= Set::PACKED_LEN_MAX {
        members.sort_unstable();
    }
    Ok(members)
}

/// Only for a reply, which is in bytewise order at any length.
fn sorted_union<'a>(operands: Operands<'a>, budget: &Budget) -> Members<'a> {
    let mut members = union(operands, budget)?;
    members.sort_unstable();
    Ok(members)
}

/// Either looks up each member of the first set in the others, or collects the members of the
/// others, whichever is less work.
fn difference<'a>(operands: Operands<'a>, budget: &Budget) -> Members<'a> {
    let Some((Some(first), others)) = operands.split_first() else { return Ok(Vec::new()) };
    let others: Vec<&Set> = others.iter().copied().flatten().collect();
    let other_members: usize = others.iter().map(|set| set.len()).sum();
    if first.len().saturating_mul(others.len()) <= first.len() + other_members {
        return select(first, &others, false, usize::MAX, budget);
    }
    let excluded = merge(others.into_iter(), budget)?;
    let mut members = select(first, &[], false, usize::MAX, budget)?;
    budget.charge(Step::LookUp, members.len())?;
    budget.charge(Step::SortBlock, stored_bytes(&members) / BLOCK_BYTES)?;
    members.retain(|member| excluded.binary_search(&(member.order(), *member)).is_err());
    Ok(members)
}

/// The first `limit` members of `set` that are in all `others` or, unless `contains`, in none of
/// them.
fn select<'a>(
    set: &'a Set,
    others: &[&Set],
    contains: bool,
    limit: usize,
    budget: &Budget,
) -> Members<'a> {
    let mut selected = Vec::new();
    let mut others: Vec<_> = others.iter().map(|other| other.contains_each(set)).collect();
    set.scan_while(|cursor, member| {
        let mut agreeing = 0;
        for other_contains in &mut others {
            budget.charge(Step::LookUp, 1)?;
            budget.charge(Step::CopyBlock, member.len() / BLOCK_BYTES)?;
            if other_contains(cursor, member) != contains {
                break;
            }
            agreeing += 1;
        }
        budget.visit(1 + agreeing)?;
        budget.charge(Step::Collect, usize::from(agreeing == others.len()))?;
        budget.process(member.len().saturating_mul(others.len().min(1 + agreeing)))?;
        if agreeing == others.len() {
            selected.push(*member);
        }
        Ok::<_, Failure>(selected.len() != limit)
    })?;
    Ok(selected)
}

/// The members of all the sets, each once. They are sorted as a large set is, so sorting only has
/// to merge such sets.
fn merge<'a>(
    sets: impl Iterator<Item = &'a Set> + Clone,
    budget: &Budget,
) -> Result<Vec<(u64, Member<'a>)>, Failure> {
    budget.charge(Step::Merge, sets.clone().map(Set::len).sum())?;
    let mut members = Vec::new();
    let mut distinct = 0;
    let mut held = 0;
    for set in sets {
        budget.visit(set.len())?;
        let bytes = set.iter().map(|member| member.len()).sum();
        budget.process(bytes)?;
        budget.charge(Step::SortBlock, bytes / BLOCK_BYTES)?;
        let more = (members.len() + set.len()).saturating_sub(held);
        budget.charge(Step::Collect, more)?;
        held += more;
        members.extend(set.with_orders());
        // A key may be named many times, and its members must not pile up.
        if members.len() > 2 * distinct {
            sort_distinct(&mut members);
            distinct = members.len();
        }
    }
    sort_distinct(&mut members);
    Ok(members)
}

fn sort_distinct(members: &mut Vec<(u64, Member<'_>)>) {
    members.sort();
    members.dedup();
}
