//! What a command may cost. It counts elements and bytes, never time, so that a limit is reached at
//! the same point on every server.
//!
//! From cluster version 7 on, the limits of an entry follow from its [`EntryBudget`]. Its slower
//! steps then have [prices](super::prices), and all that it allocates shares one limit.

use std::cell::Cell;
use std::rc::Rc;

use super::{BLOCK_BYTES, Failure, Step, VISITS_PER_MS};
use crate::config::limits::ENTRY_REPLY_BYTES_MAX;
use crate::kv::budget::EntryBudget;
use crate::kv::bytes::Slice;
use crate::kv::collections::Member;
use crate::kv::reply::{InvalidRequest, Reply, Supervisor};
use crate::kv::store::{Deliveries, EntryContext, Found, PAGES_DIVISOR, StoredString, Value};

/// What each item of a reply counts in addition to its length.
const ITEM_BYTES: usize = 8;

/// What each element that is created counts in addition to its length, for its memory.
pub(super) const ELEMENT_BYTES: usize = 48;

/// The reply to a read copies values up to this length, and shares longer ones with the store.
pub(in crate::kv) const READ_COPY_BYTES_MAX: usize = 512;

/// A longer list of replies grows only as its items are charged for.
const PREALLOCATED_ITEMS_MAX: usize = 128;

/// The charges are estimates: they miss the spare capacity of a list of replies, for example. So
/// this fraction of an entry's memory is held back.
const MARGIN_DIVISOR: u64 = 16;

/// The budget of one command, or of all those in a transaction.
#[derive(Clone)]
pub(crate) struct Budget {
    work: Allowance,
    reply_bytes: Allowance,
    created_bytes: Allowance,
    /// `None` below cluster version 7, and for a read on the applier.
    memory: Option<Memory>,
    /// Only a slow read has one.
    pub(in crate::kv) supervisor: Option<Rc<dyn Supervisor>>,
    /// The pending entries that the store has space for.
    pub(in crate::kv) deliveries: Cell<Deliveries>,
}

/// What an entry has allocated, by how long it lives. The sum is at most `bytes_max`.
#[derive(Clone, Debug, Default)]
struct Memory {
    bytes_max: usize,
    /// Until the entry ends, or longer.
    kept_bytes: Cell<usize>,
    /// Until the entry ends or, for a script's command, until the script has received the reply.
    reply_bytes: Cell<usize>,
    /// Until the command ends.
    temporary_bytes: Cell<usize>,
    reply_items: Cell<usize>,
    /// The part of a read's temporary memory that is in lists of a known length, which never grow.
    fixed_bytes: Cell<usize>,
    /// The longest value in the reply, which is not part of the sum.
    longest_value_bytes: Cell<usize>,
    /// It is that of a read outside the log, which is charged for what its reply copies.
    is_read: bool,
}

impl Memory {
    fn left(&self) -> usize {
        self.bytes_max - self.kept_bytes.get() - self.reply_bytes.get() - self.temporary_bytes.get()
    }

    /// What a read may still allocate for its charges so far. Its lists may double, and its reply
    /// is then encoded, but the two do not happen together.
    fn later_bytes(&self, encoded_bytes: usize) -> usize {
        let doubled_bytes = 2 * size_of::<Reply>() * self.reply_items.get();
        let reply_bytes = doubled_bytes.max(encoded_bytes).min(self.reply_bytes.get() / 2);
        let growing_bytes = self.temporary_bytes.get().saturating_sub(self.fixed_bytes.get());
        reply_bytes + (self.kept_bytes.get() + growing_bytes) / 2
    }
}

#[derive(Clone, Debug)]
struct Allowance {
    max: usize,
    used: Cell<usize>,
}

impl Allowance {
    fn take(&self, amount: usize) -> bool {
        let used = self.used.get().checked_add(amount).filter(|used| *used <= self.max);
        used.map(|used| self.used.set(used)).is_some()
    }
}

impl Budget {
    pub(in crate::kv) fn new(work: usize, reply_bytes: usize, created_bytes: usize) -> Budget {
        let [work, reply_bytes, created_bytes] =
            [work, reply_bytes, created_bytes].map(|max| Allowance { max, used: Cell::new(0) });
        let deliveries = Cell::new(Deliveries::UNLIMITED);
        Budget { work, reply_bytes, created_bytes, memory: None, supervisor: None, deliveries }
    }

    /// The budget of an entry from cluster version 7 on.
    pub(in crate::kv) fn of_entry(EntryBudget { time_ms, memory_bytes }: EntryBudget) -> Budget {
        let work = (time_ms as usize).saturating_mul(VISITS_PER_MS);
        let usable_bytes = memory_bytes - memory_bytes / MARGIN_DIVISOR;
        let bytes_max = usize::try_from(usable_bytes).unwrap_or(usize::MAX);
        let memory = Some(Memory { bytes_max, ..Memory::default() });
        Budget { memory, ..Budget::new(work, ENTRY_REPLY_BYTES_MAX, usize::MAX) }
    }

    /// The budget of a slow read.
    pub(in crate::kv) fn of_read(work: usize, reply_bytes: usize, bytes_max: usize) -> Budget {
        let memory = Some(Memory { bytes_max, is_read: true, ..Memory::default() });
        Budget { memory, ..Budget::new(work, reply_bytes, 0) }
    }

    /// Whether it was made by [`Budget::of_read`].
    pub(in crate::kv) fn is_read(&self) -> bool {
        self.memory.as_ref().is_some_and(|memory| memory.is_read)
    }

    /// Whether it was made by [`Budget::of_entry`].
    pub(in crate::kv) fn has_prices(&self) -> bool {
        self.memory.is_some() && !self.is_read()
    }

    /// The size that a copy of a value is charged. A reply that lists the value is never charged
    /// more.
    pub(in crate::kv) fn size_of(value: Value<'_>) -> usize {
        match value {
            Value::String(string) => string.len(),
            Value::Collection(it) => Budget::size_of_elements(it.len(), it.bytes()),
        }
    }

    /// The size that is charged for this many elements, which have `bytes` in total.
    pub(in crate::kv) fn size_of_elements(elements: usize, bytes: usize) -> usize {
        bytes + elements * ELEMENT_BYTES
    }

    /// Runs a command whose reply is not part of the entry's. Also returns the size of that reply.
    pub(in crate::kv) fn with_separate_reply<T>(&self, run: impl FnOnce() -> T) -> (T, usize) {
        let used_bytes = self.reply_bytes.used.replace(0);
        let memory = self.memory.as_ref().map(|it| (it, it.reply_bytes.get()));
        let outcome = run();
        memory.inspect(|(memory, bytes)| memory.reply_bytes.set(*bytes));
        (outcome, self.reply_bytes.used.replace(used_bytes))
    }

    /// Releases the temporary memory of a command that has ended.
    pub(in crate::kv) fn end_command(&self) {
        self.memory.as_ref().inspect(|memory| memory.temporary_bytes.set(0));
    }

    /// What may still be allocated. There is no such limit below cluster version 7.
    pub(in crate::kv) fn memory_left(&self) -> usize {
        self.memory.as_ref().map_or(usize::MAX, Memory::left)
    }

    pub(in crate::kv) fn work_left(&self) -> usize {
        self.work.max - self.work.used.get()
    }

    /// Charges for visiting this many stored elements.
    #[inline]
    pub(in crate::kv) fn visit(&self, elements: usize) -> Result<(), Failure> {
        let is_allowed = |it: &Rc<dyn Supervisor>| it.allows_work(self.work.used.get());
        match self.work.take(elements) && self.supervisor.as_ref().is_none_or(is_allowed) {
            true => Ok(()),
            false => Err(Failure::OutOfWork { keys_max: self.work.max }),
        }
    }

    /// Charges for reading, copying or hashing this many stored bytes.
    pub(in crate::kv) fn process(&self, bytes: usize) -> Result<(), Failure> {
        self.visit(bytes / BLOCK_BYTES)
    }

    /// Like `visit`, from cluster version 7 on.
    pub(in crate::kv) fn surcharge(&self, visits: usize) -> Result<(), Failure> {
        if self.has_prices() { self.visit(visits) } else { Ok(()) }
    }

    /// Like [`charge`](Self::charge), for a list that is allocated once with this length.
    pub(in crate::kv) fn charge_fixed(&self, step: Step, count: usize) -> Result<(), Failure> {
        self.charge(step, count)?;
        if let Some(memory) = self.memory.as_ref().filter(|it| it.is_read) {
            memory.fixed_bytes.update(|bytes| bytes + count * step.price().temporary_bytes);
        }
        Ok(())
    }

    /// Charges for taking a step this many times.
    #[inline(always)]
    pub(in crate::kv) fn charge(&self, step: Step, count: usize) -> Result<(), Failure> {
        if self.memory.is_none() || count == 0 {
            return Ok(());
        }
        let price = step.price();
        self.surcharge(count.saturating_mul(price.visits))?;
        self.hold(count.saturating_mul(price.temporary_bytes))?;
        self.allocate(count.saturating_mul(price.kept_bytes), |it| &it.kept_bytes)
    }

    /// The number of visits that `charge` counts for one step.
    pub(in crate::kv) fn visits_of(&self, step: Step) -> usize {
        if self.has_prices() { step.price().visits } else { 0 }
    }

    /// Charges for a removal that has no count to lower, such as that of LTRIM.
    ///
    /// From cluster version 7 on it may exceed the work that is left, and then uses all of it.
    /// Otherwise a collection could grow until the command that keeps it short is refused forever.
    pub(in crate::kv) fn visit_to_remove(&self, visits: usize) -> Result<(), Failure> {
        self.visit(if self.has_prices() { visits.min(self.work_left().max(1)) } else { visits })
    }

    /// Charges for memory that is freed when the command ends.
    pub(in crate::kv) fn hold(&self, bytes: usize) -> Result<(), Failure> {
        self.allocate(bytes, |it| &it.temporary_bytes)
    }

    /// Charges for memory that stays until the entry ends.
    pub(in crate::kv) fn keep(&self, bytes: usize) -> Result<(), Failure> {
        self.allocate(bytes, |it| &it.kept_bytes)
    }

    /// Checks for memory that is needed only for a moment, between two commands.
    pub(in crate::kv) fn check_memory(&self, bytes: usize) -> Result<(), Failure> {
        self.hold(bytes).map(|()| self.end_command())
    }

    #[inline]
    fn allocate(&self, bytes: usize, part: fn(&Memory) -> &Cell<usize>) -> Result<(), Failure> {
        let Some(memory) = self.memory.as_ref().filter(|_| bytes > 0) else { return Ok(()) };
        let total_bytes = || memory.bytes_max - memory.left() + bytes;
        let later_bytes = || memory.later_bytes(self.reply_bytes.used.get());
        let is_refused = |it: &Rc<dyn Supervisor>| !it.allows_memory(total_bytes(), later_bytes());
        if bytes > memory.left() || self.supervisor.as_ref().is_some_and(is_refused) {
            let bytes_max = memory.bytes_max;
            return Err(Failure::Error(InvalidRequest::CreatesTooMuch { bytes, bytes_max }.into()));
        }
        part(memory).set(part(memory).get() + bytes);
        Ok(())
    }

    /// Charges for the work of editing what a key holds, in this many places. The result has
    /// `length` bytes, apart from those that the command's arguments add.
    pub(in crate::kv) fn edit(
        &self,
        entry: &EntryContext<'_>,
        old: Option<Found<'_>>,
        length: usize,
        places: usize,
    ) -> Result<(), Failure> {
        if !entry.patches(length) {
            self.process(length)?;
            return self.charge(Step::CopyBlock, length / BLOCK_BYTES);
        }
        if let Some(Value::String(StoredString::Plain(unhashed))) = old.map(|old| old.value) {
            self.process(unhashed.len())?;
        }
        self.charge(Step::EditPage, places)
    }

    /// Charges for the memory of an edited copy of what a key holds. Even a patched string is
    /// copied now and then. A transaction or script keeps the original in case it is undone.
    pub(in crate::kv) fn rewrite(
        &self,
        old: Option<Found<'_>>,
        length: usize,
        index: u64,
    ) -> Result<(), Failure> {
        let (old_bytes, is_original) = match old.map(|old| (old.value, old.version)) {
            Some((Value::String(StoredString::Patched(old)), _)) => {
                (old.len(), !old.was_edited_at(index))
            }
            Some((Value::String(old), version)) => (old.len(), version != index),
            _ => (0, false),
        };
        if is_original {
            self.keep(old_bytes)
        } else {
            self.hold(old_bytes + length / PAGES_DIVISOR)
        }
    }

    /// All bytes of a string in one piece, charged for.
    pub(in crate::kv) fn join<'a>(&self, string: StoredString<'a>) -> Result<Slice<'a>, Failure> {
        self.visit_pages(string)?;
        Ok(string.joined())
    }

    /// Charges for reading all pages of a patched string, which are scattered in memory.
    pub(in crate::kv) fn visit_pages(&self, string: StoredString<'_>) -> Result<(), Failure> {
        if string.is_patched() {
            self.process(string.len())?;
            self.charge(Step::CopyBlock, string.len() / BLOCK_BYTES)?;
        }
        Ok(())
    }

    /// Charges for items of the reply, which have `bytes` in total.
    pub(in crate::kv) fn reply(&self, items: usize, bytes: usize) -> Result<(), Failure> {
        self.reply_except(items, bytes, 0)
    }

    /// Like `reply`, for one stored value. The longest counts no memory, or a job that is larger
    /// than the budget could be added to a queue and never be taken from it.
    ///
    /// That value usually shares its memory with the store. A patched string or a part of a string
    /// is a copy, and the entry can then exceed its memory by this one value.
    pub(in crate::kv) fn reply_value(&self, items: usize, bytes: usize) -> Result<(), Failure> {
        let longest = self.memory.as_ref().map(|memory| &memory.longest_value_bytes);
        let exempt_bytes = longest.map_or(0, |it| bytes.saturating_sub(it.get()));
        self.reply_except(items, bytes, exempt_bytes)?;
        longest.inspect(|it| it.set(it.get() + exempt_bytes));
        Ok(())
    }

    fn reply_except(&self, items: usize, bytes: usize, exempt_bytes: usize) -> Result<(), Failure> {
        let failure = || Failure::Error(Reply::reply_too_big(self.reply_bytes.max));
        let with_items = |item_bytes| items.saturating_mul(item_bytes).saturating_add(bytes);
        self.reply_bytes.take(with_items(ITEM_BYTES)).then_some(()).ok_or_else(failure)?;
        self.surcharge(items)?;
        let shared_bytes = bytes.saturating_sub(items.saturating_mul(READ_COPY_BYTES_MAX));
        let memory_bytes = match self.is_read() {
            true => (with_items(ELEMENT_BYTES) - shared_bytes).saturating_mul(2), // also encoded
            false => with_items(ELEMENT_BYTES) - exempt_bytes,
        };
        self.allocate_reply(items, memory_bytes)
    }

    /// Charges for the memory of items that do not count toward the size of the reply.
    pub(in crate::kv) fn reply_items(&self, items: usize) -> Result<(), Failure> {
        self.allocate_reply(items, items.saturating_mul(ELEMENT_BYTES))
    }

    fn allocate_reply(&self, items: usize, bytes: usize) -> Result<(), Failure> {
        self.allocate(bytes, |it| &it.reply_bytes)?;
        self.memory.as_ref().inspect(|it| it.reply_items.update(|count| count + items));
        Ok(())
    }

    /// Charges for a value or an element that a command stores and that is not among its arguments.
    pub(in crate::kv) fn create(&self, bytes: usize) -> Result<(), Failure> {
        let failure = || {
            Failure::Error(
                InvalidRequest::CreatesTooMuch { bytes, bytes_max: self.created_bytes.max }.into(),
            )
        };
        let bytes = bytes.saturating_add(ELEMENT_BYTES);
        self.created_bytes.take(bytes).then_some(()).ok_or_else(failure)?;
        self.allocate(bytes, |it| &it.kept_bytes)
    }

    /// Counts a new pending entry, if the store has space for it.
    pub(in crate::kv) fn deliver(&self, is_consumer_idle: bool) -> bool {
        let mut deliveries = self.deliveries.get();
        let fits = deliveries.take(is_consumer_idle);
        self.deliveries.set(deliveries);
        fits
    }

    /// Charges for a COPY of this value. A collection is shared at first, but not after a restart.
    pub(in crate::kv) fn copy(&self, value: Value<'_>) -> Result<(), Failure> {
        if let Value::String(string) = value {
            self.process(string.len())?;
            self.charge(Step::CopyBlock, string.len() / BLOCK_BYTES)?;
        }
        self.create(Budget::size_of(value))
    }

    /// A stored string as an item of the reply, charged for.
    #[inline]
    pub(in crate::kv) fn value<'a>(&self, value: impl Into<Member<'a>>) -> Result<Reply, Failure> {
        let value = value.into();
        let slice = value.as_slice();
        self.charge_value(slice.len(), matches!(slice, Slice::Packed(_)))?;
        Ok(Reply::Value(slice.to_bytes()))
    }

    fn charge_value(&self, bytes: usize, is_copied: bool) -> Result<(), Failure> {
        self.visit(1)?;
        self.reply_value(1, bytes)?;
        if bytes > READ_COPY_BYTES_MAX && self.is_read() && is_copied {
            self.keep(bytes)?;
        }
        Ok(())
    }

    /// Like `value`, with `Nothing` for an absent one.
    pub(in crate::kv) fn optional(&self, value: Option<Slice<'_>>) -> Result<Reply, Failure> {
        value.map_or(Ok(Reply::Nothing), |value| self.value(value))
    }

    /// Like `value`, for each.
    pub(in crate::kv) fn values<'a>(
        &self,
        values: impl IntoIterator<Item = impl Into<Member<'a>>>,
    ) -> Result<Vec<Reply>, Failure> {
        let values = values.into_iter();
        let mut replies = Vec::with_capacity(values.size_hint().0.min(PREALLOCATED_ITEMS_MAX));
        for value in values {
            replies.push(self.value(value)?);
        }
        Ok(replies)
    }

    /// Like `values`, for fields and their values. Pairing a list afterwards would copy it, and the
    /// charges do not cover a second copy.
    pub(in crate::kv) fn pairs<'a>(
        &self,
        pairs: impl Iterator<Item = (Slice<'a>, Slice<'a>)>,
    ) -> Result<Vec<[Reply; 2]>, Failure> {
        let mut replies = Vec::with_capacity(pairs.size_hint().0.min(PREALLOCATED_ITEMS_MAX));
        for (field, value) in pairs {
            replies.push([self.value(field)?, self.value(value)?]);
        }
        Ok(replies)
    }
}
