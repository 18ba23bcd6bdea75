//! SORT: the elements of a list, a set or a sorted set in order.
//!
//! BY and GET look up other keys by a pattern: its first `*` stands for the element, and a suffix
//! `->field` selects a field of a hash. Text is compared bytewise, whatever the locale.

use std::cmp::Ordering;
use std::ops::Range;

use super::support::float::parse_double;
use super::support::{
    Arguments, BLOCK_BYTES, CommandRow, Executed, Failure, Flag, Reader, Step, Writer, commands,
    integer, is, stored_bytes,
};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::collections::{Collection, Fields, List, Member};
use crate::kv::reply::Reply;
use crate::kv::request::Call;
use crate::kv::store::{Store, Value};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Data;
    "SORT" "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA] \
        [STORE newkey]", at_least(1), Grow(sort),
        [Write Set SortedSet List Slow Dangerous] [At(0): Read, Found(destination): Write]
        + HasKeysInOptions + Sorts + MayStore,
        "returns or stores the elements of a list, set or sorted set in order";
    "SORT_RO" "key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC|DESC] [ALPHA]",
        at_least(1), Read(sort_read_only),
        [Read Set SortedSet List Slow Dangerous] [At(0): Read] + HasKeysInOptions + Sorts,
        "like SORT, but cannot store, and does not go through the log";
};

#[derive(Default)]
struct Options<'a> {
    by: Option<&'a Bytes>,
    get: Vec<&'a Bytes>,
    limit: Option<(i64, i64)>,
    is_descending: bool,
    is_text: bool,
    /// BY has a pattern without `*`.
    keeps_order: bool,
    store: Option<&'a Bytes>,
}

impl<'a> Options<'a> {
    fn parse(mut arguments: Arguments<'a>, may_store: bool) -> Result<Options<'a>, Failure> {
        let mut options = Options::default();
        while let Some(option) = arguments.optional() {
            if is(option, "ASC") || is(option, "DESC") {
                options.is_descending = is(option, "DESC");
            } else if is(option, "ALPHA") {
                options.is_text = true;
            } else if is(option, "LIMIT") && arguments.rest().len() >= 2 {
                options.limit = Some((arguments.integer()?, arguments.integer()?));
            } else if is(option, "STORE") && may_store {
                options.store = Some(arguments.word()?);
            } else if is(option, "BY") {
                options.keeps_order |= !options.by.insert(arguments.word()?).contains(&b'*');
            } else if is(option, "GET") {
                options.get.push(arguments.word()?);
            } else {
                return Err(Failure::syntax());
            }
        }
        Ok(options)
    }
}

/// The position of each option's name, for code that examines a call without executing it.
fn option_positions(arguments: &[Bytes]) -> impl Iterator<Item = usize> {
    let next = |at: &usize| {
        let option = arguments.get(*at)?;
        let has_argument = ["BY", "GET", "STORE"].iter().any(|name| is(option, name));
        Some(at + if is(option, "LIMIT") { 3 } else { 1 + usize::from(has_argument) })
    };
    std::iter::successors(Some(1), next).take_while(|at| at + 1 < arguments.len())
}

fn destination(arguments: &[Bytes]) -> Range<usize> {
    let store = option_positions(arguments).filter(|at| is(&arguments[*at], "STORE")).last();
    store.map_or(0..0, |at| at + 1..at + 2)
}

/// Whether a call of SORT or SORT_RO may read keys that it does not name.
pub(super) fn has_key_pattern(arguments: &[Bytes]) -> bool {
    option_positions(arguments).any(|at| {
        (is(&arguments[at], "BY") || is(&arguments[at], "GET")) && arguments[at + 1].contains(&b'*')
    })
}

impl Call {
    /// As in Redis, a script's SORT of a set `BY nosort` sorts the members as text.
    pub(in crate::kv) fn adapt_sort_to_script(&mut self, store: &Store) {
        let is_set = |key| {
            store
                .find(key)
                .is_some_and(|it| matches!(it.value, Value::Collection(Collection::Set(_))))
        };
        if !self.spec().has(Flag::Sorts) || !is_set(&self.arguments[0]) {
            return;
        }
        let arguments = &mut self.arguments;
        let by: Vec<_> =
            option_positions(arguments).filter(|at| is(&arguments[*at], "BY")).collect();
        if by.iter().any(|at| !arguments[at + 1].contains(&b'*')) {
            by.into_iter().for_each(|at| arguments[at..at + 2].fill("ALPHA".into()));
        }
    }
}

fn sort(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let options = Options::parse(arguments, true)?;
    let Some(destination) = options.store else { return reply(writer.reader(), key, options) };
    let results = results(writer.reader(), key, options)?;
    let elements: Vec<_> =
        results.into_iter().map(|it| it.unwrap_or(Slice::Packed(b"").into())).collect();
    let bytes = stored_bytes(&elements);
    writer.budget.create(bytes)?;
    writer.budget.charge(Step::PushToList, elements.len())?;
    writer.budget.charge(Step::CopyBlock, bytes / BLOCK_BYTES)?;
    let mut list = List::default();
    elements.iter().for_each(|element| list.insert(list.len(), element));
    let len = list.len();
    writer.replace_as("sortstore", destination, list.into());
    Ok(integer(len))
}

fn sort_read_only(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    reply(reader, arguments.word()?, Options::parse(arguments, false)?)
}

fn reply(reader: Reader<'_>, key: &[u8], options: Options<'_>) -> Executed {
    let results = results(reader, key, options)?.into_iter();
    let value = |it: Option<Member<'_>>| reader.budget.optional(it.as_ref().map(Member::as_slice));
    results.map(value).collect::<Result<_, _>>().map(Reply::List)
}

/// The sorted elements within the limit, or what GET finds for each.
fn results<'a>(
    reader: Reader<'a>,
    key: &[u8],
    mut options: Options<'_>,
) -> Result<Vec<Option<Member<'a>>>, Failure> {
    let collection = match reader.value(key) {
        None => return Ok(Vec::new()),
        Some(
            Value::Collection(
                Collection::Hash(_) | Collection::ExpiringHash(_) | Collection::Stream(_),
            )
            | Value::String(_),
        ) => {
            return Err(Failure::wrong_type());
        }
        Some(Value::Collection(collection)) => collection,
    };
    // As in Redis, what is stored does not depend on the order within a set.
    if options.keeps_order && options.store.is_some() && matches!(collection, Collection::Set(_)) {
        options.keeps_order = false;
        options.is_text = true;
        options.by = None;
    }
    let len = collection.len();
    let (offset, count) = options.limit.unwrap_or((0, -1));
    let start = usize::try_from(offset).unwrap_or(0).min(len);
    let end = usize::try_from(count).map_or(len, |count| start.saturating_add(count).min(len));
    let elements = if !options.keeps_order {
        sorted(reader, elements(reader, collection, 0..len)?, &options)?[start..end].to_vec()
    } else if options.is_descending {
        elements(reader, collection, len - end..len - start)?.into_iter().rev().collect()
    } else {
        elements(reader, collection, start..end)?
    };
    if options.get.is_empty() {
        return Ok(elements.into_iter().map(Some).collect());
    }
    // The number of lookups is a product of two lengths, so it is charged before anything is
    // allocated.
    let lookups = elements.len().saturating_mul(options.get.len());
    reader.budget.reply(lookups, 0)?;
    reader.budget.charge(Step::LookUp, lookups)?;
    let each = |element| options.get.iter().map(move |pattern| look_up(reader, pattern, element));
    elements.into_iter().flat_map(each).collect()
}

fn elements<'a>(
    reader: Reader<'_>,
    collection: &'a Collection,
    positions: Range<usize>,
) -> Result<Vec<Member<'a>>, Failure> {
    reader.budget.visit(positions.len())?;
    reader.budget.charge_fixed(Step::Collect, positions.len())?;
    if let Collection::Set(_) = collection {
        reader.budget.charge(Step::NextKey, positions.len())?;
    }
    Ok(match collection {
        Collection::List(list) => list.range(positions).map(Member::from).collect(),
        Collection::SortedSet(set) => set.range(positions).map(|(member, _)| member).collect(),
        Collection::Set(set) => positions.map(|position| set.nth(position)).collect(),
        Collection::Hash(_) | Collection::ExpiringHash(_) | Collection::Stream(_) => Vec::new(),
    })
}

fn sorted<'a>(
    reader: Reader<'a>,
    elements: Vec<Member<'a>>,
    options: &Options<'_>,
) -> Result<Vec<Member<'a>>, Failure> {
    let not_a_number = || Failure::new("One or more scores can't be converted into double");
    reader.budget.charge_fixed(Step::Sort, elements.len())?;
    // The price has memory for two rows, but the sort works in place.
    let unused_bytes = elements.len() * size_of::<(f64, Option<Member<'_>>, Member<'_>)>();
    reader.budget.supervisor.iter().for_each(|it| it.will_not_use(unused_bytes));
    reader.budget.charge(Step::LookUp, options.by.map_or(0, |_| elements.len()))?;
    let mut rows = Vec::with_capacity(elements.len());
    for element in elements {
        let weight = options.by.map_or(Ok(Some(element)), |by| look_up(reader, by, element))?;
        let bytes = element.len() + weight.map_or(0, |it| it.len());
        reader.budget.process(bytes)?;
        reader.budget.charge(Step::SortBlock, bytes / BLOCK_BYTES)?;
        let (number, text) = match weight.as_deref() {
            _ if options.is_text => (0.0, weight),
            None | Some(b"") => (0.0, None),
            Some(text) => {
                reader.budget.charge(Step::SortBlock, 2 * text.len() / BLOCK_BYTES)?;
                (parse_double(text.trim_ascii_start()).ok_or_else(not_a_number)?, None)
            }
        };
        rows.push((number, text, element));
    }
    // Equal rows have equal elements, so their order does not show.
    rows.sort_unstable_by(|row, other| {
        let order = row.partial_cmp(other).unwrap_or(Ordering::Equal); // no number is NaN
        if options.is_descending { order.reverse() } else { order }
    });
    Ok(rows.into_iter().map(|(_, _, element)| element).collect())
}

/// What a pattern stands for. `#` is the element itself.
fn look_up<'a>(
    reader: Reader<'a>,
    pattern: &[u8],
    element: Member<'a>,
) -> Result<Option<Member<'a>>, Failure> {
    reader.budget.visit(1)?;
    reader.budget.process(pattern.len() + element.len())?;
    reader.budget.charge(Step::SortBlock, (pattern.len() + element.len()) / BLOCK_BYTES)?;
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else {
        return Ok((pattern == b"#").then_some(element));
    };
    let prefix = &pattern[..star];
    let rest = &pattern[star + 1..];
    let arrow = rest.windows(2).position(|it| it == b"->").filter(|at| at + 2 < rest.len());
    let suffix = &rest[..arrow.unwrap_or(rest.len())];
    Ok(match (reader.value(&[prefix, &element, suffix].concat()), arrow) {
        (Some(Value::String(value)), None) => Some(reader.budget.join(value)?.into()),
        (Some(Value::Collection(collection)), Some(at)) => {
            let hash = Fields::of(collection, reader.store.clock());
            hash.and_then(|hash| hash.get(&rest[at + 2..])).map(Member::from)
        }
        _ => None,
    })
}
