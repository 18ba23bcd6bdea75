//! The queries that list or count keys: SCAN, KEYS and DBSIZE.
//!
//! Each charges the keys that it visits to the query's work budget. `store/scan_order.rs` explains
//! SCAN's cursors.

use super::support::{
    self, Arguments, Budget, CommandRow, Executed, Failure, ParseLimits, Parsed, Reader, Step,
    commands, form, is,
};
use crate::config::limits::{RANGE_PAIRS_MAX, SCAN_COUNT_MAX, SCAN_KEYS_MAX};
use crate::kv::bytes::{Bytes, Slice, parse_integer};
use crate::kv::cluster::since;
use crate::kv::glob;
use crate::kv::read_context::QueryContext;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::request::{Action, KeySubset, Query};
use crate::kv::store::{ScanKey, Store};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V1 in Scan;
    "SCAN" "cursor [MATCH glob] [COUNT n] [TYPE type]", at_least(1), ParseRead(parse_scan),
        [Keyspace Read Slow] [Filtered] + MatchesGlob,
        "returns some keys and the next cursor; a scan starts and ends at cursor 0",
        help: &[
            "Returns the next cursor and a list of keys. The list may be empty before the scan is",
            "complete: continue until the cursor is 0.",
            "Example: SCAN 0 MATCH user:* COUNT 100",
        ];
    "KEYS" "glob", exactly(1), ParseRead(parse_keys),
        [Keyspace Read Slow Dangerous] [Filtered] + MatchesGlob,
        "returns the matching keys, if they fit in a reply";
    "DBSIZE" "", exactly(0), ParseRead(|_, _| Ok(Action::Query(Query::Count))),
        [Keyspace Read Fast] [Keyless],
        "returns the number of keys in the selected database";

    since V6 in Log;
    "SCAN" "cursor TYPE type COUNT n [MATCH glob]", between(5, 7), Read(scan_type),
        [Keyspace Read Slow] [Filtered] + MatchesGlob,
        "returns some keys of one type and the next cursor";
};

const SCAN_COUNT: usize = 10;

/// SCAN cursor [MATCH glob] [COUNT n] [TYPE type]
fn parse_scan(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    let cursor = cursor(arguments.word()?)?;
    let mut pattern = None;
    let mut count = SCAN_COUNT;
    let mut type_name = None;
    while let Some(option) = arguments.optional() {
        let argument = arguments.optional();
        let expected = "MATCH glob, COUNT n or TYPE type";
        let argument = argument.ok_or_else(|| arguments.unexpected(expected, option))?;
        if is(option, "MATCH") {
            if argument.len() > limits.key_bytes {
                return Err(InvalidRequest::TooBig(
                    "bytes of the pattern: longer than any key (limits.key_bytes)".to_owned(),
                ));
            }
            pattern = Some(argument.clone());
        } else if is(option, "COUNT") {
            let number = parse_integer(argument).ok_or(InvalidRequest::NotInteger)?;
            let positive = usize::try_from(number).ok().filter(|number| *number > 0);
            let invalid =
                || InvalidRequest::Syntax("SCAN: COUNT takes a positive number".to_owned());
            count = positive.ok_or_else(invalid)?.min(SCAN_COUNT_MAX);
        } else if is(option, "TYPE") {
            type_name = Some(argument.clone());
        } else {
            return Err(arguments.unexpected(expected, option));
        }
    }
    match type_name {
        Some(name) => {
            let cursor = cursor.to_string().into();
            let count = count.to_string().into();
            let mut words = vec![cursor, "TYPE".into(), name, "COUNT".into(), count];
            words.extend(pattern.into_iter().flat_map(|pattern| ["MATCH".into(), pattern]));
            form(limits, arguments, words)
        }
        None => Ok(Action::Query(Query::Scan { cursor, pattern, count })),
    }
}

/// KEYS glob
fn parse_keys(limits: ParseLimits, mut arguments: Arguments<'_>) -> Parsed {
    Ok(Action::Query(Query::Keys {
        pattern: arguments.at_most(limits.key_bytes, "the pattern", "key_bytes")?,
    }))
}

/// SCAN's cursor: unsigned, unlike every other number.
fn cursor(word: &[u8]) -> Parsed<u64> {
    let digits = std::str::from_utf8(word).ok();
    let digits = digits.filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
    digits.and_then(|digits| digits.parse().ok()).ok_or(InvalidRequest::Cursor)
}

/// The cost of visiting a key: 1, plus more if matching the pattern may be slow.
fn work(key: &[u8], pattern: Option<&Bytes>) -> usize {
    1 + pattern.map_or(0, |pattern| key.len() * pattern.len() / 1024)
}

impl Store {
    /// KEYS. Visits only the keys that start with the pattern's literal prefix.
    pub(super) fn keys(&self, pattern: &Bytes, context: &mut QueryContext) -> Executed {
        matching(self.keys_with_prefix(&glob::literal_prefix(pattern)), pattern, context, None)
    }

    /// Each key comes with whether it exists, which is false if it has expired.
    pub(super) fn keys_with_prefix(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (Slice<'_>, bool)> {
        let keys = self.in_key_order(prefix).take_while(move |(key, _)| key.starts_with(prefix));
        keys.map(|(key, found)| (key, found.is_some()))
    }

    /// The keys from a cursor on. Each comes with whether it has not expired.
    pub(super) fn keys_from(&self, cursor: u64) -> impl Iterator<Item = (ScanKey<'_>, bool)> {
        self.in_scan_order(cursor).map(|(key, found)| (key, found.is_some()))
    }
}

/// One page of SCAN. It is shorter than `count` if the work budget is.
pub(super) fn page<'a>(
    mut candidates: impl Iterator<Item = (ScanKey<'a>, bool)>,
    pattern: Option<&Bytes>,
    count: usize,
    context: &mut QueryContext,
) -> Executed {
    let QueryContext { work_left, reply_bytes_max, version, .. } = *context;
    if work_left == 0 {
        return Err(Failure::QUERY_OUT_OF_WORK);
    }
    let is_old = version < since::LARGE_LISTINGS;
    let work_max = count.clamp(1, if is_old { SCAN_KEYS_MAX } else { SCAN_COUNT_MAX });
    let mut work_done = 0;
    let mut bytes = 0;
    let mut charge = |cost: PageCharge| {
        match cost {
            PageCharge::Work(work) if work > work_left && !is_old => {
                return Err(Failure::QUERY_OUT_OF_WORK);
            }
            PageCharge::Work(work) => work_done += work,
            PageCharge::Reply(key_bytes) => bytes += key_bytes,
        }
        match bytes > reply_bytes_max {
            true => Err(Failure::Error(Reply::reply_too_big(reply_bytes_max))),
            false => Ok(()),
        }
    };
    let page = collect_page(&mut candidates, pattern, work_max.min(work_left), &mut charge)?;
    context.work_left = work_left.saturating_sub(work_done);
    Ok(page)
}

/// What a page is about to spend on one key.
enum PageCharge {
    /// The work of visiting it.
    Work(usize),
    /// Its length, because it is returned.
    Reply(usize),
}

/// Visits candidates until `work_max` is spent, and returns the next cursor and the wanted keys
/// that match. Keys with equal positions are never split across pages, because a cursor could not
/// say where to continue.
fn collect_page(
    candidates: &mut dyn Iterator<Item = (ScanKey<'_>, bool)>,
    pattern: Option<&Bytes>,
    work_max: usize,
    charge: &mut dyn FnMut(PageCharge) -> Result<(), Failure>,
) -> Executed {
    let glob = pattern.map(|pattern| glob::Pattern::new(pattern));
    let mut work_done = 0;
    let mut last = None;
    let mut next_cursor = 0;
    let mut keys = Vec::new();
    for (candidate @ ScanKey { key, .. }, is_wanted) in candidates {
        if work_done >= work_max && last.map(ScanKey::position) != Some(candidate.position()) {
            next_cursor = candidate.position();
            break;
        }
        last = Some(candidate);
        let work = work(&key, pattern);
        charge(PageCharge::Work(work))?;
        work_done += work;
        if is_wanted && glob.as_ref().is_none_or(|glob| glob.matches(&key)) {
            charge(PageCharge::Reply(key.len()))?;
            keys.push(Reply::Value(key.to_bytes()));
        }
    }
    let next_cursor = Reply::Value(Bytes::from(next_cursor.to_string()));
    Ok(Reply::List(vec![next_cursor, Reply::List(keys)]))
}

/// The reply to KEYS: the candidates that exist and match.
fn matching<'a>(
    candidates: impl Iterator<Item = (Slice<'a>, bool)>,
    pattern: &Bytes,
    context: &mut QueryContext,
    slow_read: Option<&Budget>,
) -> Executed {
    let is_old = context.version < since::LARGE_LISTINGS;
    let glob = glob::Pattern::new(pattern);
    let mut keys = Vec::new();
    let mut bytes = 0;
    for (key, exists) in candidates {
        let work_left = context.work_left.checked_sub(work(&key, Some(pattern)));
        context.work_left = work_left.ok_or(Failure::QUERY_OUT_OF_WORK)?;
        slow_read.map_or(Ok(()), |budget| budget.visit(work(&key, Some(pattern))))?;
        if exists && glob.matches(&key) {
            if is_old && keys.len() == RANGE_PAIRS_MAX {
                return Ok(Reply::too_many_keys(RANGE_PAIRS_MAX));
            }
            bytes += key.len();
            if bytes > context.reply_bytes_max {
                return Ok(Reply::reply_too_big(context.reply_bytes_max));
            }
            let memory_bytes = 2 * Budget::size_of_elements(1, key.len()); // also encoded
            slow_read.map_or(Ok(()), |budget| budget.keep(memory_bytes))?;
            keys.push(Reply::Value(key.to_bytes()));
        }
    }
    Ok(Reply::List(keys))
}

/// SCAN cursor TYPE type COUNT n [MATCH glob]
fn scan_type(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let cursor = support::scan::cursor(&mut arguments)?;
    arguments.require("TYPE")?;
    let wanted = arguments.word()?;
    arguments.require("COUNT")?;
    let count = arguments.count(1, "syntax error")?.min(SCAN_COUNT_MAX);
    let pattern = arguments.keyword("MATCH").then(|| arguments.word()).transpose()?;
    arguments.finish()?;
    let listed = reader.store.in_scan_order(cursor).filter(|(it, _)| reader.may_list(&it.key));
    let mut candidates = listed
        .map(|(key, found)| (key, found.is_some_and(|found| is(wanted, found.value.type_name()))));
    reader.budget.charge(Step::CompileGlob, pattern.map_or(0, |it| it.len()))?;
    let matching = pattern.map_or(0, |_| reader.budget.visits_of(Step::MatchGlob));
    let visits = 1 + reader.budget.visits_of(Step::NextKey) + matching;
    let mut charge = |cost| match cost {
        PageCharge::Work(work) => reader.budget.visit(work * visits),
        PageCharge::Reply(bytes) => reader.budget.reply(1, bytes),
    };
    collect_page(&mut candidates, pattern, count, &mut charge)
}

impl Store {
    /// A deferred query. SCAN and KEYS may be limited to a subset, such as what a user may read.
    ///
    /// Keys outside the subset are skipped before anything is counted, so no limit and no cursor
    /// depends on them. Any number may have to be skipped, so this runs only on a deferred view.
    pub(in crate::kv) fn evaluate_slowly(
        &self,
        query: &Query,
        subset: Option<&KeySubset<'_>>,
        context: &mut QueryContext,
        budget: &Budget,
    ) -> Executed {
        match (query, subset) {
            (Query::Scan { cursor, pattern, count }, Some(KeySubset { contains, .. })) => {
                let keys = self.keys_from(*cursor).filter(|(it, _)| contains(&it.key));
                page(keys, pattern.as_ref(), *count, context)
            }
            (Query::Keys { pattern }, Some(KeySubset { contains, prefixes })) => {
                // Other ranges are not visited, or the duration would reveal how many keys they
                // have.
                let wanted = glob::literal_prefix(pattern);
                let prefixes = prefixes.iter().filter_map(|it| intersection(it, &wanted));
                let keys = prefixes.flat_map(|prefix| self.keys_with_prefix(prefix));
                matching(keys.filter(|(key, _)| contains(key)), pattern, context, Some(budget))
            }
            (Query::Keys { pattern }, None) => {
                let prefix = glob::literal_prefix(pattern);
                matching(self.keys_with_prefix(&prefix), pattern, context, Some(budget))
            }
            (_, None) => self.evaluate(query, context),
            (_, Some(_)) => unreachable!("only SCAN and KEYS list keys"),
        }
    }
}

/// The prefix of the keys that have both prefixes, if there can be any.
fn intersection<'a>(one: &'a [u8], other: &'a [u8]) -> Option<&'a [u8]> {
    let (short, long) = if one.len() < other.len() { (one, other) } else { (other, one) };
    long.starts_with(short).then_some(long)
}
