//! RANGE and PREFIX.

use super::arguments::{Arguments, is};
use super::error::SyntaxError;
use super::strings::read;
use crate::kv::command::{Bytes, RangeLimit, parse_integer};
use crate::kv::request::range::cursor_start;
use crate::kv::request::{Action, Query};
use crate::limits::RANGE_PAIRS_MAX;

/// RANGE from [to] [LIMIT n] [CURSOR cursor]
pub(super) fn range(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let from = arguments.bound()?;
    // Options come in pairs, so the count tells `to` from an option even if a key is named LIMIT.
    let has_end = !arguments.count().is_multiple_of(2);
    let to = has_end.then(|| arguments.bound()).transpose()?;
    with_options(arguments, from, to)
}

/// PREFIX prefix [LIMIT n] [CURSOR cursor]
pub(super) fn prefix(mut arguments: Arguments) -> Result<Action, SyntaxError> {
    let from = arguments.key()?;
    let to = after_prefix(&from);
    with_options(arguments, from, to)
}

fn with_options(
    mut arguments: Arguments,
    from: Bytes,
    to: Option<Bytes>,
) -> Result<Action, SyntaxError> {
    let command = arguments.command;
    let (mut pairs, mut start) = (None, None);
    while let Some(option) = arguments.next() {
        match arguments.next() {
            Some(word) if is(&option, "LIMIT") && pairs.is_none() => {
                pairs = Some(limit(command, &word)?);
            }
            Some(word) if is(&option, "CURSOR") && start.is_none() => {
                let text = || format!("{command}: the cursor must be 0 or one that it returned");
                start = Some(cursor_start(&word).ok_or_else(|| SyntaxError::Other(text()))?);
            }
            _ => return Err(arguments.unexpected("LIMIT n or CURSOR cursor", &option)),
        }
    }
    let (from, limit) = match (start, pairs) {
        (Some(start), _) => (from.max(start), RangeLimit::Page(pairs.unwrap_or(RANGE_PAIRS_MAX))),
        (None, Some(pairs)) => (from, RangeLimit::First(pairs)),
        (None, None) => (from, RangeLimit::All),
    };
    read(Query::Range { from, to, limit })
}

fn limit(command: &str, word: &[u8]) -> Result<usize, SyntaxError> {
    let number = parse_integer(word).and_then(|number| usize::try_from(number).ok());
    number.filter(|number| (1..=RANGE_PAIRS_MAX).contains(number)).ok_or_else(|| {
        SyntaxError::Other(format!("{command}: LIMIT takes a number from 1 to {RANGE_PAIRS_MAX}"))
    })
}

/// The exclusive upper bound of a prefix: `ca` → `cb`, `c\xff` → `d`, and none for `\xff`.
pub(crate) fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut next = prefix[..=last].to_vec();
    next[last] += 1;
    Some(Bytes::from(next))
}
