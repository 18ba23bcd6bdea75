//! The entries that a group has delivered and that are not acknowledged: XACK, XPENDING, XCLAIM and
//! XAUTOCLAIM. An entry's *idle time* is the time since its last delivery.

use std::ops::RangeInclusive;

use super::groups::{modify, replace, see};
use super::words::{self, SEEK_WORK, at_least_zero, charged_id, charged_list, find_group};
use super::words::{entry_reply, id_reply};
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::since;
use crate::kv::collections::{Delivery, Group, Stream, StreamEntry, StreamId};
use crate::kv::commands::support::{
    Arguments, Budget, Executed, Failure, Reader, Step, Writer, integer,
};
use crate::kv::reply::Reply;

/// The default and the highest COUNT of XAUTOCLAIM, and how many entries it examines for each.
const AUTOCLAIM_COUNT: usize = 100;
const AUTOCLAIM_COUNT_MAX: u64 = i64::MAX as u64 / 16;
const AUTOCLAIM_ATTEMPTS_PER_COUNT: usize = 10;

/// XACK
pub(super) fn acknowledge(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let name = arguments.word()?;
    let mut acknowledged = 0;
    if let Some(group) = writer.get::<Stream>(key)?.and_then(|stream| stream.group(name)) {
        let ids = words::ids(arguments.rest())?;
        if ids.iter().any(|id| group.pending(*id).is_some()) {
            modify(writer, [key, name], &mut |group| {
                acknowledged = ids.iter().filter(|id| group.acknowledge(**id)).count();
            })?;
        }
    }
    Ok(integer(acknowledged))
}

/// XPENDING
pub(super) fn list(reader: Reader<'_>, mut arguments: Arguments<'_>) -> Executed {
    let target = [arguments.word()?, arguments.word()?];
    match arguments.rest().len() {
        0 => return summary(reader.budget, find_group(reader, target, "")?.1),
        3..=6 => {}
        _ => return Err(Failure::syntax()),
    }
    let idle_ms_min = if arguments.keyword("IDLE") { arguments.integer()? } else { 0 };
    let first = arguments.word()?;
    let last = arguments.word()?;
    let count = at_least_zero(arguments.integer()?);
    let ids = words::interval(first, last)?;
    let (_, group) = find_group(reader, target, "")?;
    let consumer = match arguments.optional().map(|name| group.consumer(name)) {
        Some(None) => return Ok(Reply::List(Vec::new())),
        consumer => consumer.flatten(),
    };
    let now_ms = reader.unix_ms();
    let mut items = Vec::new();
    for (id, pending) in group.pending_in(ids, consumer) {
        if items.len() == count {
            break;
        }
        reader.budget.visit(1)?;
        let idle_ms = now_ms.saturating_sub(pending.delivery.at_ms);
        if idle_ms >= idle_ms_min.max(0).cast_unsigned() {
            let consumer = Reply::Value(Bytes::clone(&pending.consumer));
            let [idle, deliveries] = [idle_ms, pending.delivery.count].map(integer);
            items
                .push(charged_list(reader.budget, vec![id_reply(id), consumer, idle, deliveries])?);
        }
    }
    Ok(Reply::List(items))
}

/// The number of pending entries, their lowest and highest id, and their number for each consumer.
fn summary(budget: &Budget, group: &Group) -> Executed {
    let Some((lowest, highest)) = group.pending_bounds() else {
        let nothing = vec![integer(0), Reply::Nothing, Reply::Nothing, Reply::NullList];
        return Ok(Reply::List(nothing));
    };
    budget.visit(group.consumers_len())?;
    let consumers = group.consumers().filter(|it| it.pending_len() > 0).map(|consumer| {
        let words = [Bytes::clone(&consumer.name), consumer.pending_len().to_string().into()];
        charged_list(budget, words.map(Reply::Value).into())
    });
    let consumers = Reply::List(consumers.collect::<Result<_, _>>()?);
    let len = integer(group.pending_len());
    Ok(Reply::List(vec![len, id_reply(lowest), id_reply(highest), consumers]))
}

/// The arguments of XCLAIM, of which XAUTOCLAIM has some.
struct Claim<'a> {
    consumer: &'a [u8],
    now_ms: u64,
    idle_ms_min: u64,
    /// The time and the number of deliveries to record, in place of the usual ones.
    delivered_ms: Option<u64>,
    deliveries: Option<u64>,
    is_forced: bool,
    is_just_id: bool,
    last_id: StreamId,
}

impl<'a> Claim<'a> {
    /// Consumes the consumer and the minimum idle time.
    fn parse(arguments: &mut Arguments<'a>, now_ms: u64) -> Result<Claim<'a>, Failure> {
        Ok(Claim {
            consumer: arguments.word()?,
            now_ms,
            idle_ms_min: number(arguments, "min-idle-time")?.max(0).cast_unsigned(),
            delivered_ms: None,
            deliveries: None,
            is_forced: false,
            is_just_id: false,
            last_id: StreamId::MIN,
        })
    }

    /// Reads the options of XCLAIM. A time that is not in the past is ignored, because it may come
    /// from the client's clock.
    fn parse_options(&mut self, mut arguments: Arguments<'_>) -> Result<(), Failure> {
        while let [option, values @ ..] = arguments.rest() {
            let has_value = !values.is_empty();
            if arguments.keyword("FORCE") {
                self.is_forced = true;
            } else if arguments.keyword("JUSTID") {
                self.is_just_id = true;
            } else if has_value && arguments.keyword("IDLE") {
                let idle_ms = number(&mut arguments, "IDLE option")?;
                self.delivered_ms = self.now_ms.checked_sub_signed(idle_ms);
            } else if has_value && arguments.keyword("TIME") {
                self.delivered_ms = number(&mut arguments, "TIME option")?.try_into().ok();
            } else if has_value && arguments.keyword("RETRYCOUNT") {
                self.deliveries = number(&mut arguments, "RETRYCOUNT option")?.try_into().ok();
            } else if has_value && arguments.keyword("LASTID") {
                self.last_id = words::id(arguments.word()?)?;
            } else {
                let option = words::quoted(option);
                return Err(Failure::new(&format!("Unrecognized XCLAIM option {option}")));
            }
        }
        Ok(())
    }

    /// Gives an entry to the consumer and returns its item of the reply, if it can be claimed.
    fn apply(
        &self,
        group: &mut Group,
        entry: StreamEntry<'_>,
        budget: &Budget,
    ) -> Result<Option<Reply>, Failure> {
        let deliveries = match group.pending(entry.id).map(|pending| pending.delivery) {
            Some(it) if self.now_ms.saturating_sub(it.at_ms) >= self.idle_ms_min => it.count,
            None if self.is_forced => 1,
            _ => return Ok(None),
        };
        budget.visit(SEEK_WORK)?;
        budget.charge(Step::UpdatePending, 1)?;
        let at_ms = self.delivered_ms.unwrap_or(self.now_ms).min(self.now_ms);
        let count = self.deliveries.unwrap_or(deliveries.saturating_add((!self.is_just_id).into()));
        group.set_consumer(self.consumer, self.now_ms, Some(self.now_ms));
        group.assign(entry.id, self.consumer, Delivery { at_ms, count });
        if self.is_just_id { charged_id(budget, entry.id) } else { entry_reply(budget, entry) }
            .map(Some)
    }

    /// Stores the copy of the group. From cluster version 7 on, the consumer is created or seen
    /// even if it has claimed nothing.
    fn finish(
        &self,
        writer: &mut Writer<'_, '_>,
        target: [&Bytes; 2],
        mut group: Group,
        is_changed: bool,
    ) -> Result<(), Failure> {
        if writer.entry.version >= since::CONSUMER_ACTIVITY {
            writer.budget.create(self.consumer.len())?;
            writer.budget.charge(Step::VisitGroup, 1)?;
            see(&mut group, self.consumer, self.now_ms, writer.entry.version);
        } else if !is_changed {
            return Ok(());
        }
        replace(writer, target, &group, is_changed)
    }
}

fn number(arguments: &mut Arguments<'_>, what: &str) -> Result<i64, Failure> {
    parse_integer(arguments.word()?).ok_or_else(|| {
        Failure::new(&format!("Invalid {what} argument for {}", arguments.command()))
    })
}

/// XCLAIM. It works on a copy of the group, because a later entry may exceed the budget.
pub(super) fn claim(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let reader = writer.reader();
    let target = [arguments.word()?, arguments.word()?];
    let (stream, before) = find_group(reader, target, "")?;
    let mut claim = Claim::parse(&mut arguments, reader.unix_ms())?;
    let ids: Vec<_> = arguments.rest().iter().map_while(|word| words::id(word).ok()).collect();
    arguments.words(ids.len())?;
    claim.parse_options(arguments)?;
    words::check_name(claim.consumer)?;
    let mut group = before.clone();
    let mut claimed = Vec::new();
    group.cursor.last_id = group.cursor.last_id.max(claim.last_id);
    let mut is_changed = group.cursor != before.cursor;
    for id in ids {
        reader.budget.visit(SEEK_WORK)?;
        reader.budget.charge(Step::LookUp, 1)?;
        match stream.get(id) {
            Some(entry) => claimed.extend(claim.apply(&mut group, entry, reader.budget)?),
            None => is_changed |= group.acknowledge(id),
        }
    }
    claim.finish(writer, target, group, is_changed || !claimed.is_empty())?;
    Ok(Reply::List(claimed))
}

/// XAUTOCLAIM. Like XCLAIM, it works on a copy of the group.
pub(super) fn claim_from(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let reader = writer.reader();
    let target = [arguments.word()?, arguments.word()?];
    let mut claim = Claim::parse(&mut arguments, reader.unix_ms())?;
    let (ids, count) = parse_scan(arguments, &mut claim)?;
    let (stream, before) = find_group(reader, target, "")?;
    words::check_name(claim.consumer)?;
    let mut group = before.clone();
    let mut claimed = Vec::new();
    let mut deleted = Vec::new();
    let attempts = count.saturating_mul(AUTOCLAIM_ATTEMPTS_PER_COUNT);
    let mut next = StreamId::MIN;
    for (attempt, (id, _)) in before.pending_in(ids, None).enumerate() {
        if attempt == attempts || claimed.len() + deleted.len() == count {
            next = id;
            break;
        }
        reader.budget.visit(SEEK_WORK)?;
        reader.budget.charge(Step::LookUp, 1)?;
        if let Some(entry) = stream.get(id) {
            claimed.extend(claim.apply(&mut group, entry, reader.budget)?);
        } else {
            deleted.push(charged_id(reader.budget, id)?);
            group.acknowledge(id);
        }
    }
    claim.finish(writer, target, group, !claimed.is_empty() || !deleted.is_empty())?;
    Ok(Reply::List(vec![id_reply(next), Reply::List(claimed), Reply::List(deleted)]))
}

/// Reads the first id and the options of XAUTOCLAIM. Returns the ids to examine and the count.
fn parse_scan(
    mut arguments: Arguments<'_>,
    claim: &mut Claim<'_>,
) -> Result<(RangeInclusive<StreamId>, usize), Failure> {
    const INVALID_COUNT: &str = "COUNT must be > 0";
    let start = words::interval_start(arguments.word()?)?;
    let mut count = AUTOCLAIM_COUNT;
    loop {
        if arguments.keyword("JUSTID") {
            claim.is_just_id = true;
        } else if arguments.keyword("COUNT") {
            count = arguments.count(1, INVALID_COUNT)?;
            if count as u64 > AUTOCLAIM_COUNT_MAX {
                return Err(Failure::new(INVALID_COUNT));
            }
        } else {
            arguments.finish()?;
            return Ok((start..=StreamId::MAX, count));
        }
    }
}
