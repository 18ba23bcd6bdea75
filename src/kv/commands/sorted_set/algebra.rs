//! The union, intersection and difference of sorted sets.
//!
//! Floating-point addition is not associative. Scores are therefore added in Redis' order: from the
//! smallest source to the largest, and in the order of the arguments among sources of equal size.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::kv::collections::{Collection, Member};
use crate::kv::commands::support::{BLOCK_BYTES, Budget, Failure, Reader, Step};
use crate::kv::store::Value;

pub(super) type Scored<'a> = (Member<'a>, f64);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    Union,
    Intersection,
    /// The members of the first source that no other has.
    Difference,
}

/// How the scores of one member are combined.
#[derive(Clone, Copy)]
pub(super) enum Aggregate {
    Sum,
    Min,
    Max,
}

/// An operand: a sorted set, a set whose members all have the score 1, or an absent key.
pub(super) struct Source<'a> {
    collection: Option<&'a Collection>,
    pub(super) weight: f64,
}

impl<'a> Source<'a> {
    pub(super) fn at(reader: Reader<'a>, key: &[u8]) -> Result<Source<'a>, Failure> {
        let collection = match reader.value(key) {
            None => None,
            Some(Value::Collection(it @ (Collection::Set(_) | Collection::SortedSet(_)))) => {
                Some(it)
            }
            Some(_) => return Err(Failure::wrong_type()),
        };
        Ok(Source { collection, weight: 1.0 })
    }

    fn len(&self) -> usize {
        self.collection.map_or(0, Collection::len)
    }

    fn iter(&self) -> Box<dyn Iterator<Item = Scored<'a>> + 'a> {
        match self.collection {
            Some(Collection::SortedSet(set)) => Box::new(set.range(0..set.len())),
            Some(Collection::Set(set)) => Box::new(set.iter().map(|member| (member, 1.0))),
            _ => Box::new(std::iter::empty()),
        }
    }

    fn score(&self, member: &[u8]) -> Option<f64> {
        match self.collection? {
            Collection::SortedSet(set) => set.score(member),
            Collection::Set(set) => set.contains(member).then_some(1.0),
            _ => None,
        }
    }
}

impl Operator {
    /// The result, in the order of a sorted set. An intersection stops after `limit` members.
    pub(super) fn apply<'a>(
        self,
        mut sources: Vec<Source<'a>>,
        aggregate: Aggregate,
        limit: usize,
        budget: &Budget,
    ) -> Result<Vec<Scored<'a>>, Failure> {
        if self != Operator::Difference {
            sources.sort_by_key(Source::len);
        }
        let Some((first, others)) = sources.split_first() else { return Ok(Vec::new()) };
        let mut members = match self {
            Operator::Union => union(&sources, aggregate, budget)?,
            Operator::Intersection => intersection(first, others, aggregate, limit, budget)?,
            Operator::Difference => difference(first, others, budget)?,
        };
        budget.charge(Step::LookUp, members.len())?;
        members.sort_unstable_by(|(a, a_score), (b, b_score)| {
            a_score.partial_cmp(b_score).unwrap_or(Ordering::Equal).then_with(|| a.cmp(b))
        });
        Ok(members)
    }
}

impl Aggregate {
    /// `score` may be NaN, but `total` and the result never are.
    fn of(self, total: f64, score: f64) -> f64 {
        match self {
            Aggregate::Sum => zero_if_nan(total + score),
            Aggregate::Min if score < total => score,
            Aggregate::Max if score > total => score,
            Aggregate::Min | Aggregate::Max => total,
        }
    }
}

/// ∞ − ∞ and ∞ × 0 count as 0.
fn zero_if_nan(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

/// Charges for looking up a member.
fn charge(budget: &Budget, member: &[u8]) -> Result<(), Failure> {
    budget.visit(1)?;
    budget.charge(Step::LookUp, 1)?;
    charge_bytes(budget, member)
}

/// Charges for comparing a member with others.
fn charge_bytes(budget: &Budget, member: &[u8]) -> Result<(), Failure> {
    budget.process(member.len())?;
    budget.charge(Step::SortBlock, member.len() / BLOCK_BYTES)
}

fn union<'a>(
    sources: &[Source<'a>],
    aggregate: Aggregate,
    budget: &Budget,
) -> Result<Vec<Scored<'a>>, Failure> {
    budget.charge(Step::Merge, sources.iter().map(Source::len).sum())?;
    let mut totals: BTreeMap<Member<'a>, f64> = BTreeMap::new();
    for source in sources {
        budget.visit(source.len())?;
        for (member, score) in source.iter() {
            charge_bytes(budget, &member)?;
            let score = zero_if_nan(score * source.weight);
            let add = |total: &mut f64| *total = aggregate.of(*total, score);
            if let Entry::Vacant(new) = totals.entry(member).and_modify(add) {
                budget.charge(Step::CollectScored, 1)?;
                new.insert(score);
            }
        }
    }
    Ok(totals.into_iter().collect())
}

fn intersection<'a>(
    smallest: &Source<'a>,
    others: &[Source<'a>],
    aggregate: Aggregate,
    limit: usize,
    budget: &Budget,
) -> Result<Vec<Scored<'a>>, Failure> {
    let mut members = Vec::new();
    'members: for (member, score) in smallest.iter() {
        charge(budget, &member)?;
        let mut total = zero_if_nan(score * smallest.weight);
        for other in others {
            charge(budget, &member)?;
            let Some(score) = other.score(&member) else { continue 'members };
            total = aggregate.of(total, score * other.weight);
        }
        budget.charge(Step::Collect, 1)?;
        members.push((member, total));
        if members.len() == limit {
            break;
        }
    }
    Ok(members)
}

/// Subtracts each source by iterating over it or over the remainder, whichever is smaller.
fn difference<'a>(
    first: &Source<'a>,
    others: &[Source<'a>],
    budget: &Budget,
) -> Result<Vec<Scored<'a>>, Failure> {
    budget.visit(first.len())?;
    budget.charge(Step::Merge, first.len())?;
    budget.charge(Step::CollectScored, first.len())?;
    let charged = |it: Scored<'a>| charge_bytes(budget, &it.0).map(|()| it);
    let mut remainder = first.iter().map(charged).collect::<Result<BTreeMap<_, _>, _>>()?;
    for other in others {
        if other.len() < remainder.len() {
            for (member, _) in other.iter() {
                charge(budget, &member)?;
                remainder.remove(&member);
            }
        } else {
            remainder.keys().try_for_each(|member| charge(budget, member))?;
            remainder.retain(|member, _| other.score(member).is_none());
        }
    }
    Ok(remainder.into_iter().collect())
}
