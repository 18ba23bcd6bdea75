//! Finds the entry that a time of day stands for.
//!
//! The time of an entry is what its leader's wall clock showed, and that clock may have been set.
//! It may therefore have shown a time twice, or never. Log time only advances, which tells a clock
//! that ran from one that was set. A time is accepted only if the clock ran through it once.

use std::fmt;

use super::Position;
use crate::raft::types::{EntryId, Index};

/// A smaller step counts as none. The clocks of two leaders never agree exactly.
const STEP_TOLERANCE_MS: u64 = 1000;

/// How many entries an error names.
const CANDIDATES_SHOWN_MAX: usize = 8;

/// The entries after which the clock reached the time, or jumped over it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AmbiguousTime(Vec<EntryId>);

/// The index of the last entry before `unix_ms` had passed, or `None` if the log does not reach
/// that time. `positions` are in log order, and may have gaps. A time in a gap gives an index in
/// the gap.
pub(crate) fn index_at(
    positions: &[Position],
    unix_ms: u64,
) -> Result<Option<Index>, AmbiguousTime> {
    let Some(end) = positions.last() else { return Ok(None) };
    let mut shown = Vec::new();
    let mut jumped = Vec::new();
    for (before, after) in positions.iter().zip(&positions[1..]) {
        if unix_ms < before.unix_ms() {
            continue;
        }
        let without_step_ms = after.id.timestamp.0.saturating_add_signed(before.time_offset_ms);
        let is_passed = unix_ms < after.unix_ms();
        // In a gap, nothing says when the clock was set back.
        let is_adjacent = after.index() == before.index().next();
        if is_passed && unix_ms >= without_step_ms.saturating_add(STEP_TOLERANCE_MS) {
            jumped.push(before.id.last);
        } else if is_passed || is_adjacent && unix_ms < without_step_ms {
            shown.push((before, after.index().previous()));
        }
    }
    if unix_ms == end.unix_ms() {
        shown.push((end, end.index()));
    }
    let Some(&(first, index)) = shown.first() else {
        return if jumped.is_empty() { Ok(None) } else { Err(AmbiguousTime(jumped)) };
    };
    let is_same_clock =
        |it: &Position| it.time_offset_ms.abs_diff(first.time_offset_ms) <= STEP_TOLERANCE_MS;
    // A clock that has been set back may show the time again after the log's end.
    let may_return = unix_ms > end.unix_ms() && !is_same_clock(end);
    if !may_return && shown.iter().all(|(position, _)| is_same_clock(position)) {
        return Ok(Some(index));
    }
    Err(AmbiguousTime(shown.iter().map(|(position, _)| position.id.last).collect()))
}

impl fmt::Display for AmbiguousTime {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.0.iter().take(CANDIDATES_SHOWN_MAX).map(EntryId::to_string);
        write!(
            out,
            "that time is ambiguous, because a leader's clock was set. The clock passed it after \
             entry {}. Find the entry that you mean with `raft-server log dump`, and give it to \
             --until",
            entries.collect::<Vec<_>>().join(" and after entry ")
        )
    }
}
