//! Random choices that are the same on every server, for commands such as SPOP and SRANDMEMBER.

use std::cell::Cell;
use std::collections::BTreeMap;

use super::{Arguments, Budget, Failure, Step};
use crate::kv::digest::mix;

/// A SplitMix64 generator. Its output is part of the log format. A write seeds it from its entry.
#[derive(Clone, Debug)]
pub(in crate::kv) struct Random(Cell<u64>);

impl Random {
    pub(in crate::kv) fn new(seed: u64) -> Random {
        Random(Cell::new(mix(seed)))
    }

    /// A number below `bound`, which must be positive.
    pub(in crate::kv) fn below(&self, bound: usize) -> usize {
        self.0.set(self.0.get().wrapping_add(0x9e37_79b9_7f4a_7c15));
        ((u128::from(mix(self.0.get())) * bound as u128) >> 64) as usize
    }

    /// `count` different positions below `len`, or all of them in order if there are no more.
    pub(in crate::kv::commands) fn distinct(&self, count: usize, len: usize) -> Vec<usize> {
        if count >= len {
            return (0..len).collect();
        }
        // The first steps of a Fisher-Yates shuffle, storing only the positions that have moved.
        let mut moved = BTreeMap::new();
        let choose = |step: usize| {
            let chosen = step + self.below(len - step);
            let displaced = moved.get(&step).copied().unwrap_or(step);
            moved.insert(chosen, displaced).unwrap_or(chosen)
        };
        (0..count).map(choose).collect()
    }
}

/// The `count [WITHVALUES]` of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER.
pub(in crate::kv::commands) struct Sample {
    /// A negative count allows repetitions.
    count: i64,
    pub(in crate::kv::commands) with_values: bool,
}

impl Sample {
    /// Reads the remaining arguments. `keyword` is the option that adds values or scores.
    pub(in crate::kv::commands) fn parse(
        mut arguments: Arguments<'_>,
        keyword: Option<&str>,
    ) -> Result<Sample, Failure> {
        let count = arguments.integer()?;
        if count == i64::MIN {
            return Err(Failure::cannot_negate());
        }
        let with_values = keyword.is_some_and(|keyword| arguments.keyword(keyword));
        arguments.finish()?;
        if with_values && count.abs() > i64::MAX / 2 {
            return Err(Failure::new("value is out of range"));
        }
        Ok(Sample { count, with_values })
    }

    /// Chooses among `len` elements, which must be at least one.
    pub(in crate::kv::commands) fn positions(
        &self,
        len: usize,
        random: &Random,
        budget: &Budget,
    ) -> Result<Vec<usize>, Failure> {
        let count = usize::try_from(self.count.unsigned_abs()).unwrap_or(usize::MAX);
        let count = if self.count < 0 { count } else { count.min(len) };
        budget.reply(count, 0)?;
        budget.visit(count)?;
        budget.charge(Step::Sample, count)?;
        Ok(match self.count < 0 {
            true => (0..count).map(|_| random.below(len)).collect(),
            false => random.distinct(count, len),
        })
    }
}
