//! RANGE and PREFIX. They return strings, and skip keys of other types.
//!
//! A client must be able to tell a complete reply from one that a limit has cut short. So a reply
//! without a cursor is complete or an error, and a page says in its cursor whether more may follow.

use super::support::{Arguments, CommandRow, Executed, Failure, ParseLimits, Parsed, commands, is};
use crate::config::limits::{RANGE_BYTES_MAX, RANGE_PAIRS_MAX};
use crate::kv::bytes::{Bytes, Slice, parse_integer};
use crate::kv::read_context::QueryContext;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::range::{cursor_after, cursor_start};
use crate::kv::request::{Action, Query, RangeLimit};
use crate::kv::store::{Store, StoredString, Value};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V1 in Scan;
    "PREFIX" "prefix [LIMIT n] [CURSOR cursor]", at_least(1), ParseRead(parse_prefix),
        [Keyspace Read Slow] [Range],
        "returns the keys that start with the prefix, and their values, in order",
        help: RANGE_HELP;
    "RANGE" "from [to] [LIMIT n] [CURSOR cursor]", at_least(1), ParseRead(parse_range),
        [Keyspace Read Slow] [Range],
        "returns the keys and values from `from` up to but excluding `to`, in order",
        help: RANGE_HELP;
};

const RANGE_HELP: &[&str] = &[
    "Returns alternating keys and values: all of them, or the first n. If they do not fit",
    "in one reply, you get TOOBIG. With CURSOR 0 it returns the next cursor and one page:",
    "repeat the command with that cursor until it is 0. A page may be short or empty.",
    "RANGE without to has no upper bound. PREFIX \"\" starts at the first key.",
    "Keys that hold a hash, a list, a set or a sorted set are skipped.",
    "Example: PREFIX user: LIMIT 100 CURSOR 0",
];

/// RANGE from [to] [LIMIT n] [CURSOR cursor]
fn parse_range(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let from = bound(limits, &mut arguments)?;
    // Options come in pairs, so the number of arguments shows whether `to` is given, even if it is
    // a key named LIMIT.
    let has_end = !arguments.len().is_multiple_of(2);
    let to = has_end.then(|| bound(limits, &mut arguments)).transpose()?;
    with_options(arguments, from, to)
}

/// PREFIX prefix [LIMIT n] [CURSOR cursor]
fn parse_prefix(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let from = arguments.key(limits)?;
    let to = after_prefix(&from);
    with_options(arguments, from, to)
}

fn with_options(mut arguments: Arguments<'_>, from: Bytes, to: Option<Bytes>) -> Parsed {
    let command = arguments.command();
    let mut pairs = None;
    let mut start = None;
    while let Some(option) = arguments.optional() {
        match arguments.optional() {
            Some(word) if is(option, "LIMIT") && pairs.is_none() => {
                pairs = Some(limit(command, word)?);
            }
            Some(word) if is(option, "CURSOR") && start.is_none() => {
                let text = || format!("{command}: the cursor must be 0 or one that it returned");
                start = Some(cursor_start(word).ok_or_else(|| InvalidRequest::Other(text()))?);
            }
            _ => return Err(arguments.unexpected("LIMIT n or CURSOR cursor", option)),
        }
    }
    let (from, limit) = match (start, pairs) {
        (Some(start), _) => (from.max(start), RangeLimit::Page(pairs.unwrap_or(RANGE_PAIRS_MAX))),
        (None, Some(pairs)) => (from, RangeLimit::First(pairs)),
        (None, None) => (from, RangeLimit::All),
    };
    Ok(Action::Query(Query::Range { from, to, limit }))
}

fn limit(command: &str, word: &[u8]) -> Parsed<usize> {
    let number = parse_integer(word).and_then(|number| usize::try_from(number).ok());
    number.filter(|number| (1..=RANGE_PAIRS_MAX).contains(number)).ok_or_else(|| {
        InvalidRequest::Other(format!(
            "{command}: LIMIT takes a number from 1 to {RANGE_PAIRS_MAX}"
        ))
    })
}

/// The exclusive upper bound of a prefix: `ca` → `cb`, `c\xff` → `d`, and none for `\xff`.
pub(crate) fn after_prefix(prefix: &[u8]) -> Option<Bytes> {
    let last = prefix.iter().rposition(|byte| *byte != 0xff)?;
    let mut next = prefix[..=last].to_vec();
    next[last] += 1;
    Some(Bytes::from(next))
}

/// A range bound. It may be one byte longer than a key, because a client continues after a key by
/// appending `\0` to it.
fn bound(limits: ParseLimits, arguments: &mut Arguments<'_>) -> Parsed<Bytes> {
    arguments.at_most(limits.key_bytes + 1, "a range bound", "key_bytes")
}

/// The pairs at the beginning of a range, up to the first limit that is reached.
struct Collected<'a> {
    /// Key, value, key, value … They are copied only for a reply, which an entry pays for.
    list: Vec<StoredString<'a>>,
    /// The last key that is in the list or was skipped.
    last_visited: Option<Bytes>,
    /// The limit that was reached before the end of the range.
    cut: Option<Cut>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cut {
    Pairs(usize),
    Bytes(usize),
    Work,
}

impl Store {
    pub(super) fn range(
        &self,
        from: &Bytes,
        to: Option<&Bytes>,
        limit: RangeLimit,
        context: &mut QueryContext,
    ) -> Executed {
        let pairs_max = limit.returned_max();
        let reply_bytes_max = context.reply_bytes_max;
        let collected = match limit {
            RangeLimit::First(_) => self.collect(from, to, pairs_max, reply_bytes_max, context),
            // Only one more pair proves that the range is too long: the next key may be skipped.
            RangeLimit::All => self.collect(from, to, pairs_max + 1, reply_bytes_max, context),
            RangeLimit::Page(_) => {
                self.collect(from, to, pairs_max, RANGE_BYTES_MAX.min(reply_bytes_max), context)
            }
        };
        if collected.list.len() > 2 * pairs_max {
            Ok(Reply::too_many_keys(pairs_max))
        } else if collected.bytes() > reply_bytes_max {
            Ok(Reply::reply_too_big(reply_bytes_max))
        } else {
            collected.into_outcome(limit)
        }
    }

    /// A range in a transaction at cluster version 1, and the size to charge for its reply.
    ///
    /// The work and size that a query uses up decide which later operations execute. So they are
    /// those of version 1, which reads one page whatever the form, even if the reply is an error.
    pub(in crate::kv) fn range_at_version_1(
        &self,
        from: &Bytes,
        to: Option<&Bytes>,
        limit: RangeLimit,
        context: &mut QueryContext,
    ) -> (Reply, usize) {
        let pairs_max = match limit {
            RangeLimit::First(pairs) => pairs.min(RANGE_PAIRS_MAX),
            RangeLimit::All | RangeLimit::Page(_) => RANGE_PAIRS_MAX,
        };
        let mut collected = self.collect(from, to, pairs_max, RANGE_BYTES_MAX, context);
        if collected.cut == Some(Cut::Work) {
            return (Failure::QUERY_OUT_OF_WORK.into(), 0);
        }
        let bytes = collected.bytes();
        collected.truncate(limit.returned_max());
        (collected.into_outcome(limit).unwrap_or_else(Reply::from), bytes)
    }

    /// Collects pairs until a limit is reached. The first pair is exempt from `bytes_max`, so that
    /// paging always makes progress.
    fn collect(
        &self,
        from: &Bytes,
        to: Option<&Bytes>,
        pairs_max: usize,
        bytes_max: usize,
        context: &mut QueryContext,
    ) -> Collected<'_> {
        let mut list = Vec::new();
        let mut bytes = 0;
        let mut last_visited = None;
        let mut cut = None;
        let range = self.in_key_order(from).take_while(|(key, _)| to.is_none_or(|to| **key < **to));
        for (key, found) in range {
            if list.len() == 2 * pairs_max {
                cut = Some(Cut::Pairs(pairs_max));
                break;
            }
            if context.work_left == 0 {
                cut = Some(Cut::Work);
                break;
            }
            context.work_left -= 1;
            if let Some(Value::String(value)) = found.map(|found| found.value) {
                bytes += key.len() + value.len();
                if bytes > bytes_max && !list.is_empty() {
                    cut = Some(Cut::Bytes(bytes_max));
                    break;
                }
                list.extend([StoredString::Plain(key), value]);
            }
            last_visited = Some(key);
        }
        Collected { list, last_visited: last_visited.map(Slice::to_bytes), cut }
    }
}

impl Collected<'_> {
    fn bytes(&self) -> usize {
        self.list.iter().map(|it| it.len()).sum()
    }

    fn truncate(&mut self, pairs_max: usize) {
        if self.list.len() > 2 * pairs_max {
            self.list.truncate(2 * pairs_max);
            self.cut = Some(Cut::Pairs(pairs_max));
            if let [.., key, _] = &self.list[..] {
                self.last_visited = Some(key.to_bytes());
            }
        }
    }

    fn into_outcome(self, limit: RangeLimit) -> Executed {
        let Collected { list, last_visited, cut } = self;
        let replies = || Reply::List(list.iter().map(|it| Reply::Value(it.to_bytes())).collect());
        Ok(match (limit, cut) {
            (RangeLimit::Page(_), _) if cut.is_none() || last_visited.is_some() => {
                let cursor = cursor_after(cut.and(last_visited.as_ref()));
                Reply::List(vec![Reply::Value(cursor), replies()])
            }
            (_, None) => replies(),
            (RangeLimit::First(pairs), _) if list.len() == 2 * pairs => replies(),
            (_, Some(Cut::Pairs(keys_max))) => Reply::too_many_keys(keys_max),
            (_, Some(Cut::Bytes(bytes_max))) => Reply::reply_too_big(bytes_max),
            (_, Some(Cut::Work)) => return Err(Failure::QUERY_OUT_OF_WORK),
        })
    }
}
