//! Adds, lists and removes the entries of a stream.

use super::words::{self, at_least_zero, entries_reply, id_reply};
use crate::config::limits::STREAM_BLOCK_ENTRIES_MAX;
use crate::kv::cluster::since;
use crate::kv::collections::{Keep, Stream, StreamCounters, StreamId};
use crate::kv::commands::support::{
    Arguments, Class, Executed, Failure, Reader, Step, Writer, integer, is,
};
use crate::kv::reply::Reply;

/// The number of full blocks that an approximate trim removes at most, unless it has a `LIMIT`.
/// Part of the log format.
const STREAM_TRIMMED_BLOCKS_MAX: usize = 100;

/// The options of XTRIM, which XADD has too.
#[derive(Default)]
struct Trim {
    keep: Option<Keep>,
    is_approximate: bool,
    /// 0 is no limit.
    limit: Option<usize>,
}

impl Trim {
    /// Consumes the next option if it is one of these.
    fn take_option(&mut self, arguments: &mut Arguments<'_>) -> Result<bool, Failure> {
        let [name, _, ..] = arguments.rest() else { return Ok(false) };
        if arguments.keyword("LIMIT") {
            self.limit = Some(non_negative(arguments, "LIMIT")?);
            return Ok(true);
        }
        if !arguments.keyword("MAXLEN") && !arguments.keyword("MINID") {
            return Ok(false);
        }
        if self.keep.is_some() {
            return Err(Failure::new(
                "syntax error, MAXLEN and MINID options at the same time are not compatible",
            ));
        }
        if arguments.rest().len() >= 2 && !arguments.keyword("=") {
            self.is_approximate = arguments.keyword("~");
        }
        self.keep = Some(match is(name, "MAXLEN") {
            true => Keep::Newest(non_negative(arguments, "MAXLEN")?),
            false => Keep::From(words::id(arguments.word()?)?),
        });
        Ok(true)
    }

    fn check(&self, is_required: bool) -> Result<(), Failure> {
        let problem = match (self.keep, self.limit) {
            (None, Some(1..)) => "LIMIT cannot be used without specifying a trimming strategy",
            (None, _) if is_required => "XTRIM must be called with a trimming strategy",
            (_, Some(_)) if !self.is_approximate => {
                "LIMIT cannot be used without the special ~ option"
            }
            _ => return Ok(()),
        };
        Err(Failure::new(&format!("syntax error, {problem}")))
    }

    /// Returns the number of entries removed. This is not charged for: it takes less time than
    /// adding or copying the blocks did, and frees each of them once.
    fn apply(&self, stream: &mut Stream) -> usize {
        let len = stream.len();
        let removed_max = match self.limit {
            None => STREAM_TRIMMED_BLOCKS_MAX * STREAM_BLOCK_ENTRIES_MAX,
            Some(0) => usize::MAX,
            Some(limit) => limit,
        };
        match self.keep {
            Some(keep) if self.is_approximate => stream.trim_blocks(keep, removed_max),
            Some(keep) => stream.trim(keep),
            None => {}
        }
        len - stream.len()
    }
}

fn non_negative(arguments: &mut Arguments<'_>, option: &str) -> Result<usize, Failure> {
    usize::try_from(arguments.integer()?)
        .map_err(|_| Failure::new(&format!("The {option} argument must be >= 0.")))
}

/// The id that XADD is given.
#[derive(Clone, Copy, PartialEq)]
enum NewId {
    /// `*`
    Automatic,
    /// `ms-*`
    InMillisecond(u64),
    Exact(StreamId),
}

impl NewId {
    fn parse(word: &[u8]) -> Result<NewId, Failure> {
        Ok(match word.strip_suffix(b"-*") {
            _ if word == b"*" => NewId::Automatic,
            Some(ms) if !ms.contains(&b'-') => NewId::InMillisecond(words::id(ms)?.ms),
            _ => NewId::Exact(words::id(word)?),
        })
    }

    /// The id of the entry that follows `last`.
    fn resolve(self, last: StreamId, now_ms: u64) -> Result<StreamId, Failure> {
        let next = last.next().ok_or_else(|| {
            Failure::new("The stream has exhausted the last possible ID, unable to add more items")
        })?;
        let id = match self {
            NewId::Automatic => next.max(StreamId { ms: now_ms, sequence: 0 }),
            NewId::InMillisecond(ms) if ms == next.ms => next,
            NewId::InMillisecond(ms) => StreamId { ms, sequence: 0 },
            NewId::Exact(id) => id,
        };
        Some(id).filter(|id| *id > last).ok_or_else(|| {
            Failure::new(
                "The ID specified in XADD is equal or smaller than the target stream top item",
            )
        })
    }
}

/// XADD
pub(super) fn add(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let mut trim = Trim::default();
    let mut may_create = true;
    loop {
        if arguments.keyword("NOMKSTREAM") {
            may_create = false;
        } else if !trim.take_option(&mut arguments)? {
            break;
        }
    }
    let id = arguments.optional().map(|word| NewId::parse(word)).transpose()?;
    trim.check(false)?;
    let (Some(id), (fields @ [_, ..], [])) = (id, arguments.rest().as_chunks::<2>()) else {
        return Err(Failure::arity(arguments.command()));
    };
    if id == NewId::Exact(StreamId::MIN) {
        return Err(Failure::new("The ID specified in XADD must be greater than 0-0"));
    }
    let last = match writer.get::<Stream>(key)? {
        Some(stream) => stream.counters().last_id,
        None if may_create => StreamId::MIN,
        None => return Ok(Reply::Nothing),
    };
    let id = id.resolve(last, writer.reader().unix_ms())?;
    words::check_entry(arguments.rest())?;
    writer.budget.charge(Step::CreateStream, usize::from(writer.get::<Stream>(key)?.is_none()))?;
    let trimmed = writer.write_as("xadd", key, |stream: &mut Stream| {
        stream.append(id, fields);
        trim.apply(stream)
    })?;
    if trimmed > 0 {
        writer.notify(Class::Stream, "xtrim", key);
    }
    Ok(id_reply(id))
}

/// XRANGE and XREVRANGE
pub(super) fn range(
    reader: Reader<'_>,
    mut arguments: Arguments<'_>,
    is_reverse: bool,
) -> Executed {
    let key = arguments.word()?;
    let from = arguments.word()?;
    let to = arguments.word()?;
    let ids = if is_reverse { words::interval(to, from) } else { words::interval(from, to) }?;
    let mut count = usize::MAX;
    while arguments.keyword("COUNT") {
        count = at_least_zero(arguments.integer()?);
    }
    arguments.finish()?;
    match reader.get::<Stream>(key)? {
        None => Ok(Reply::List(Vec::new())),
        Some(_) if count == 0 => Ok(Reply::NullList),
        Some(it) if is_reverse => entries_reply(reader.budget, &mut it.reverse_range(ids), count),
        Some(it) => entries_reply(reader.budget, &mut it.range(ids), count),
    }
}

/// XDEL
pub(super) fn delete(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let Some(_) = writer.get::<Stream>(key)? else { return Ok(integer(0)) };
    let ids = words::ids(arguments.rest())?;
    let delete = |stream: &mut Stream| ids.iter().filter(|id| stream.remove(**id)).count();
    writer.update_as("xdel", key, delete).map(integer)
}

/// How many of the present entries the MAXLEN of XTRIM keeps, or that of XADD if it `adds`.
pub(in crate::kv::commands) fn kept_by_trim(
    mut arguments: Arguments<'_>,
    adds: bool,
) -> Option<usize> {
    let mut trim = Trim::default();
    while arguments.keyword("NOMKSTREAM") || trim.take_option(&mut arguments).ok()? {}
    match trim.keep? {
        Keep::Newest(count) => Some(count.saturating_sub(adds.into())),
        Keep::From(_) => None,
    }
}

/// XTRIM
pub(super) fn trim(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let mut trim = Trim::default();
    while trim.take_option(&mut arguments)? {}
    arguments.finish()?;
    trim.check(true)?;
    let Some(_) = writer.get::<Stream>(key)? else { return Ok(integer(0)) };
    writer.update_as("xtrim", key, |stream: &mut Stream| trim.apply(stream)).map(integer)
}

/// XSETID
pub(super) fn set_id(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let too_small = |what: &str, than: &str| {
        Err(Failure::new(&format!("The {what} specified in XSETID is smaller than the {than}")))
    };
    let key = arguments.word()?;
    let last_id = words::id(arguments.word()?)?;
    let mut entries_added = None;
    let mut max_deleted_id = StreamId::MIN;
    while !arguments.rest().is_empty() {
        if arguments.keyword("ENTRIESADDED") {
            let number = u64::try_from(arguments.integer()?);
            entries_added =
                Some(number.map_err(|_| Failure::new("entries_added must be positive"))?);
        } else if arguments.keyword("MAXDELETEDID") {
            max_deleted_id = words::id(arguments.word()?)?;
            if last_id < max_deleted_id {
                return too_small("ID", "provided max_deleted_entry_id");
            }
        } else {
            return Err(Failure::syntax());
        }
    }
    let stream = writer.get::<Stream>(key)?.ok_or(Failure::Error(Reply::no_such_key()))?;
    let entries_added = entries_added.unwrap_or(stream.counters().entries_added);
    if last_id < stream.counters().max_deleted_id && writer.entry.version >= since::STRICT_SET_ID {
        return Err(Failure::new(
            "The ID specified in XSETID is smaller than current max_deleted_entry_id",
        ));
    }
    if last_id < stream.top_id() {
        return too_small("ID", "target stream top item");
    }
    if entries_added < stream.len() as u64 {
        return too_small("entries_added", "target stream length");
    }
    if max_deleted_id == StreamId::MIN {
        max_deleted_id = stream.counters().max_deleted_id;
    }
    writer.write_as("xsetid", key, |stream: &mut Stream| {
        stream.set_counters(StreamCounters { last_id, max_deleted_id, entries_added })
    })?;
    Ok(Reply::Ok)
}
