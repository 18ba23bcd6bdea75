//! The commands of lists: sequences of elements, from the left (index 0) to the right (index -1).

use std::ops::Range;

use super::support::{
    Arguments, BLOCK_BYTES, Budget, Class, CommandRow, Executed, Failure, Reader, Step, Writer,
    all_if_zero, commands, first_existing, index_range, integer, length,
};
use crate::kv::bytes::{Bytes, Slice};
use crate::kv::cluster::since;
use crate::kv::collections::List;
use crate::kv::reply::Reply;
use crate::kv::store::PopOrigin;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in List;
    "LPUSH" "key element [element ...]", at_least(2), Grow(|w, a| push(w, a, End::Left)),
        [Write List Fast] [At(0): Write] Arguments,
        "adds the elements at the left and returns the new length";
    "RPUSH" "key element [element ...]", at_least(2), Grow(|w, a| push(w, a, End::Right)),
        [Write List Fast] [At(0): Write] Arguments,
        "adds the elements at the right and returns the new length";
    "LPUSHX" "key element [element ...]", at_least(2),
        Grow(|w, a| push_if_present(w, a, End::Left)),
        [Write List Fast] [At(0): Write] Arguments,
        "like LPUSH, but only if the list exists";
    "RPUSHX" "key element [element ...]", at_least(2),
        Grow(|w, a| push_if_present(w, a, End::Right)),
        [Write List Fast] [At(0): Write] Arguments,
        "like RPUSH, but only if the list exists";
    "LPOP" "key [count]", at_least(1), Shrink(|w, a| pop(w, a, End::Left)),
        [Write List Fast] [At(0): ReadAndWrite] Element or Linear + Pops,
        "removes and returns the leftmost element, or that many";
    "RPOP" "key [count]", at_least(1), Shrink(|w, a| pop(w, a, End::Right)),
        [Write List Fast] [At(0): ReadAndWrite] Element or Linear + Pops,
        "removes and returns the rightmost element, or that many";
    "LMPOP" "numkeys key [key ...] LEFT|RIGHT [COUNT count]", at_least(3), Shrink(pop_first),
        [Write List Slow] [Counted(0): ReadAndWrite] + Pops,
        "pops from the first list that exists, and returns its key and the elements";
    "LMOVE" "key newkey LEFT|RIGHT LEFT|RIGHT", exactly(4), Grow(move_element),
        [Write List Slow] [At(0): ReadAndWrite, At(1): Write] Element + MovesData,
        "pops an element from one list, pushes it onto another, and returns it";
    "RPOPLPUSH" "key newkey", exactly(2), Grow(move_right_to_left),
        [Write List Slow] [At(0): ReadAndWrite, At(1): Write] Element + MovesData,
        "the same as LMOVE key newkey RIGHT LEFT";
    "LLEN" "key", exactly(1), Read(length::<List>),
        [Read List Fast] [At(0): ReadOrWrite] Arguments,
        "returns the number of elements";
    "LINDEX" "key index", exactly(2), Read(get),
        [Read List Slow] [At(0): Read] Element,
        "returns the element at the index, or _ if there is none";
    "LRANGE" "key start stop", exactly(3), Read(get_range),
        [Read List Slow] [At(0): Read] Linear,
        "returns the elements from start to stop; -1 is the last";
    "LPOS" "key element [RANK rank] [COUNT count] [MAXLEN n]", at_least(2), Read(find),
        [Read List Slow] [At(0): Read],
        "returns the index of the element, or those of several occurrences";
    "LSET" "key index element", exactly(3), Grow(set),
        [Write List Slow] [At(0): Write] Arguments + WritesAnywhere,
        "replaces the element at the index";
    "LINSERT" "key BEFORE|AFTER pivot element", exactly(4), Grow(insert),
        [Write List Slow] [At(0): Write] Linear + WritesAnywhere,
        "inserts next to the pivot and returns the new length, or -1 without a pivot";
    "LREM" "key count element", exactly(3), Shrink(remove),
        [Write List Slow] [At(0): Write] Linear + WritesAnywhere + RemovesNamed,
        "removes count occurrences, from the right if negative, or all if 0";
    "LTRIM" "key start stop", exactly(3), Shrink(trim),
        [Write List Slow] [At(0): Write] Linear + TrimsList,
        "keeps only the elements from start to stop";
};

#[derive(Clone, Copy)]
pub(super) enum End {
    Left,
    Right,
}

impl End {
    pub(super) const KEYWORDS: [&str; 2] = ["LEFT", "RIGHT"];

    fn parse(arguments: &mut Arguments<'_>) -> Result<End, Failure> {
        Ok(if arguments.either(End::KEYWORDS)? { End::Right } else { End::Left })
    }

    /// A negative count or rank starts at the right.
    fn of_sign(number: i64) -> (End, usize) {
        let magnitude = usize::try_from(number.unsigned_abs()).unwrap_or(usize::MAX);
        (if number < 0 { End::Right } else { End::Left }, magnitude)
    }

    /// The positions of up to `count` elements at this end.
    fn positions(self, list: &List, count: usize) -> Range<usize> {
        match self {
            End::Left => 0..count.min(list.len()),
            End::Right => list.len().saturating_sub(count)..list.len(),
        }
    }

    /// Up to `count` elements with their positions, going inwards from this end.
    fn elements(self, list: &List, count: usize) -> impl Iterator<Item = (usize, Slice<'_>)> {
        let mut positions = self.positions(list, count);
        let mut elements = list.range(positions.clone());
        std::iter::from_fn(move || match self {
            End::Left => positions.next().zip(elements.next()),
            End::Right => positions.next_back().zip(elements.next_back()),
        })
    }

    pub(super) fn push_event(self) -> &'static str {
        if let End::Left = self { "lpush" } else { "rpush" }
    }

    fn pop_event(self) -> &'static str {
        if let End::Left = self { "lpop" } else { "rpop" }
    }

    pub(super) fn push(self, list: &mut List, element: &[u8]) {
        list.insert(self.push_position(list), element);
    }

    fn push_position(self, list: &List) -> usize {
        if let End::Left = self { 0 } else { list.len() }
    }
}

fn push(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>, end: End) -> Executed {
    let key = arguments.word()?;
    let elements = arguments.rest();
    let len = writer.write_as(end.push_event(), key, |list: &mut List| {
        elements.iter().for_each(|element| end.push(list, element));
        list.len()
    })?;
    Ok(integer(len))
}

fn push_if_present(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>, end: End) -> Executed {
    match writer.get::<List>({ arguments }.word()?)? {
        Some(_) => push(writer, arguments, end),
        None => Ok(integer(0)),
    }
}

fn pop(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>, end: End) -> Executed {
    let key = arguments.word()?;
    if arguments.len() > 1 {
        return Err(Failure::arity(arguments.command()));
    }
    Ok(match arguments.pop_count()? {
        Some(count) => take(writer, key, end, count)?.map_or(Reply::NullList, Reply::List),
        None => take(writer, key, end, 1)?.and_then(|mut it| it.pop()).unwrap_or(Reply::Nothing),
    })
}

pub(super) fn pop_first(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>) -> Executed {
    let (keys, is_right, count) = arguments.multi_pop(End::KEYWORDS)?;
    let end = if is_right { End::Right } else { End::Left };
    let Some(key) = first_existing::<List>(writer, keys)? else { return Ok(Reply::NullList) };
    let name = writer.budget.value(Slice::Packed(key))?;
    let popped = take(writer, key, end, count)?.unwrap_or_default();
    Ok(Reply::List(vec![name, Reply::List(popped)]))
}

/// Pops up to `count` elements, unless they do not fit in the reply. `None` if the key is absent.
pub(super) fn take(
    writer: &mut Writer<'_, '_>,
    key: &Bytes,
    end: End,
    count: usize,
) -> Result<Option<Vec<Reply>>, Failure> {
    let Some(list) = writer.get::<List>(key)? else { return Ok(None) };
    let popped = writer.budget.values(end.elements(list, count).map(|(_, element)| element))?;
    if let Some(id) = writer.entry.pop_id {
        let origin = if let End::Left = end { PopOrigin::Left } else { PopOrigin::Right };
        writer.hold(id, key, popped.iter().map(|element| (origin, element)));
    }
    writer.update_as(end.pop_event(), key, |list: &mut List| {
        list.remove_range(end.positions(list, count));
        count
    })?;
    Ok(Some(popped))
}

pub(super) fn move_element(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let source = arguments.word()?;
    let destination = arguments.word()?;
    let from = End::parse(&mut arguments)?;
    let to = End::parse(&mut arguments)?;
    transfer(writer, (source, from), (destination, to))
}

pub(super) fn move_right_to_left(
    writer: &mut Writer<'_, '_>,
    mut arguments: Arguments<'_>,
) -> Executed {
    transfer(writer, (arguments.word()?, End::Right), (arguments.word()?, End::Left))
}

fn transfer(
    writer: &mut Writer<'_, '_>,
    (source, from): (&Bytes, End),
    (destination, to): (&Bytes, End),
) -> Executed {
    let Some(list) = writer.get::<List>(source)? else { return Ok(Reply::Nothing) };
    let element = list.nth(from.positions(list, 1).start).to_bytes();
    writer.get::<List>(destination)?;
    writer.budget.process(element.len())?;
    writer.budget.charge(Step::CopyBlock, element.len() / BLOCK_BYTES)?;
    let outcome = writer.budget.value(Slice::Shared(&element))?;
    // The push comes first, so that a list that is rotated never gets empty and loses its deadline.
    writer.write_as(to.push_event(), destination, |list: &mut List| {
        list.insert_slice(to.push_position(list), Slice::Shared(&element));
    })?;
    writer.write_as(from.pop_event(), source, |list: &mut List| {
        list.remove_range(from.positions(list, 1))
    })?;
    Ok(outcome)
}

fn get(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let Some(list) = reader.get::<List>(arguments.word()?)? else { return Ok(Reply::Nothing) };
    reader.budget.optional(position(list, arguments.integer()?).map(|at| list.nth(at)))
}

fn get_range(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let start = arguments.integer()?;
    let stop = arguments.integer()?;
    let list = reader.get::<List>(key)?;
    let elements = list.into_iter().flat_map(|it| it.range(index_range(start, stop, it.len())));
    reader.budget.values(elements).map(Reply::List)
}

fn find(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let wanted = arguments.word()?;
    let mut rank = 1;
    let mut count = None;
    let mut visited_max = 0;
    while !arguments.rest().is_empty() {
        if arguments.keyword("RANK") {
            rank = parse_rank(&mut arguments)?;
        } else if arguments.keyword("COUNT") {
            count = Some(arguments.count(0, "COUNT can't be negative")?);
        } else if arguments.keyword("MAXLEN") {
            visited_max = arguments.count(0, "MAXLEN can't be negative")?;
        } else {
            return Err(Failure::syntax());
        }
    }
    let (end, rank) = End::of_sign(rank);
    let mut found = Vec::new();
    if let Some(list) = reader.get::<List>(key)? {
        let candidates = end.elements(list, all_if_zero(visited_max));
        let limit = all_if_zero(count.unwrap_or(1)).saturating_add(rank - 1);
        found = occurrences(candidates, wanted, limit, reader.budget)?;
    }
    let mut found = found.into_iter().skip(rank - 1).map(integer);
    reader.budget.reply(found.len(), 0)?;
    Ok(match count {
        Some(_) => Reply::List(found.collect()),
        None => found.next().unwrap_or(Reply::Nothing),
    })
}

fn parse_rank(arguments: &mut Arguments<'_>) -> Result<i64, Failure> {
    match arguments.integer()? {
        0 => Err(Failure::new(
            "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or \
             use negative to start from the end of the list",
        )),
        i64::MIN => Err(Failure::cannot_negate()),
        rank => Ok(rank),
    }
}

fn set(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let list = writer.get::<List>(key)?.ok_or(Failure::Error(Reply::no_such_key()))?;
    let at = position(list, arguments.integer()?);
    let at = at.ok_or_else(|| Failure::new("index out of range"))?;
    let element = arguments.word()?;
    writer.write_as("lset", key, |list: &mut List| list.replace(at, element))?;
    Ok(Reply::Ok)
}

fn insert(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let is_after = arguments.either(["BEFORE", "AFTER"])?;
    let pivot = arguments.word()?;
    let element = arguments.word()?;
    let Some(list) = writer.get::<List>(key)? else { return Ok(integer(0)) };
    let len = list.len();
    let [at] = occurrences(End::Left.elements(list, len), pivot, 1, writer.budget)?[..] else {
        return Ok(Reply::Integer(-1));
    };
    writer.write_as("linsert", key, |list: &mut List| {
        list.insert(at + usize::from(is_after), element)
    })?;
    Ok(integer(len + 1))
}

fn remove(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let count = arguments.integer()?;
    if count == i64::MIN && writer.entry.version >= since::STRICT_REMOVAL_COUNT {
        return Err(Failure::cannot_negate());
    }
    let (end, count) = End::of_sign(count);
    let wanted = arguments.word()?;
    let limit = all_if_zero(count);
    let mut found = match writer.get::<List>(key)? {
        Some(list) => occurrences(end.elements(list, list.len()), wanted, limit, writer.budget)?,
        None => Vec::new(),
    };
    found.sort_unstable();
    let runs = || found.chunk_by(|left, right| left + 1 == *right);
    writer.budget.charge(Step::RemoveFromList, runs().count())?;
    if found.len() < limit {
        let is_of_list = |origin| matches!(origin, PopOrigin::Left | PopOrigin::Right);
        let named = Some(std::slice::from_ref(wanted));
        writer.discard_held(key, named, |origin, it| is_of_list(origin) && *it == **wanted)?;
    }
    writer.update_as("lrem", key, |list: &mut List| {
        // From the right, so that the remaining positions stay valid.
        for run in runs().rev() {
            list.remove_range(run[0]..run[0] + run.len());
        }
        found.len()
    })?;
    Ok(integer(found.len()))
}

fn trim(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let start = arguments.integer()?;
    let stop = arguments.integer()?;
    let len = writer.get(key)?.map_or(0, List::len);
    let kept = index_range(start, stop, len);
    if kept.is_empty() {
        if kept_by_trim(start, stop) == 0 {
            writer.discard_all_held(key);
        }
        if len > 0 {
            writer.notify(Class::List, "ltrim", key);
            writer.empty(key);
        }
        return Ok(Reply::Ok);
    }
    writer.budget.visit_to_remove(len - kept.len())?;
    writer.write_as("ltrim", key, |list: &mut List| {
        list.remove_range(kept.end..len);
        list.remove_range(0..kept.start);
    })?;
    Ok(Reply::Ok)
}

/// How many elements LTRIM keeps of a list of any length.
pub(super) fn kept_by_trim(start: i64, stop: i64) -> usize {
    index_range(start, stop, usize::MAX / 2).len()
}

/// The positions of the first `limit` candidates that equal `wanted`.
fn occurrences<'a>(
    candidates: impl Iterator<Item = (usize, Slice<'a>)>,
    wanted: &[u8],
    limit: usize,
    budget: &Budget,
) -> Result<Vec<usize>, Failure> {
    let mut found = Vec::new();
    for (position, element) in candidates {
        budget.visit(1)?;
        if element.len() == wanted.len() {
            budget.process(wanted.len())?;
            if *element == *wanted {
                budget.hold(size_of::<usize>())?;
                found.push(position);
            }
        }
        if found.len() == limit {
            break;
        }
    }
    Ok(found)
}

/// The position of an index, which counts from the right if it is negative.
fn position(list: &List, index: i64) -> Option<usize> {
    match End::of_sign(index) {
        (End::Left, index) => Some(index).filter(|index| *index < list.len()),
        (End::Right, index) => list.len().checked_sub(index),
    }
}
