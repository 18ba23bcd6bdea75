//! What a command may cost. It counts elements and bytes, never time, so that a limit is reached at
//! the same point on every server.

use std::cell::Cell;

use super::Failure;
use crate::kv::bytes::Slice;
use crate::kv::collections::Member;
use crate::kv::reply::{InvalidRequest, Reply};
use crate::kv::store::Value;

/// What each item of a reply counts in addition to its length.
const ITEM_BYTES: usize = 8;

/// What each element that is created counts in addition to its length, for its memory.
pub(super) const ELEMENT_BYTES: usize = 48;

/// The budget of one command, or of all those in a transaction.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    work: Allowance,
    reply_bytes: Allowance,
    created_bytes: Allowance,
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
        Budget { work, reply_bytes, created_bytes }
    }

    /// What a copy of a value counts. No reply that lists the value counts more.
    pub(in crate::kv) fn size_of(value: Value<'_>) -> usize {
        match value {
            Value::String(string) => string.len(),
            Value::Collection(it) => Budget::size_of_elements(it.len(), it.bytes()),
        }
    }

    /// What this many elements count, which have `bytes` in total.
    pub(in crate::kv) fn size_of_elements(elements: usize, bytes: usize) -> usize {
        bytes + elements * ELEMENT_BYTES
    }

    /// Sets how much of the reply has been used, and returns the old amount.
    pub(in crate::kv) fn replace_reply_bytes(&self, used: usize) -> usize {
        self.reply_bytes.used.replace(used)
    }

    pub(in crate::kv) fn work_left(&self) -> usize {
        self.work.max - self.work.used.get()
    }

    /// Charges for visiting this many stored elements. A read that runs out of work on the applier
    /// starts again on another thread.
    pub(in crate::kv) fn visit(&self, elements: usize) -> Result<(), Failure> {
        let failure = || Failure(InvalidRequest::OutOfWork { keys_max: self.work.max }.into());
        self.work.take(elements).then_some(()).ok_or_else(failure)
    }

    /// Charges for reading, copying or hashing this many stored bytes.
    pub(in crate::kv) fn process(&self, bytes: usize) -> Result<(), Failure> {
        self.visit(bytes / 256)
    }

    /// Charges for items of the reply, which have `bytes` in total.
    pub(in crate::kv) fn reply(&self, items: usize, bytes: usize) -> Result<(), Failure> {
        let failure = || Failure(Reply::reply_too_big(self.reply_bytes.max));
        let bytes = items.saturating_mul(ITEM_BYTES).saturating_add(bytes);
        self.reply_bytes.take(bytes).then_some(()).ok_or_else(failure)
    }

    /// Charges for a value or an element that a command stores and that is not among its arguments.
    pub(in crate::kv) fn create(&self, bytes: usize) -> Result<(), Failure> {
        let failure = || {
            Failure(
                InvalidRequest::CreatesTooMuch { bytes, bytes_max: self.created_bytes.max }.into(),
            )
        };
        self.created_bytes
            .take(bytes.saturating_add(ELEMENT_BYTES))
            .then_some(())
            .ok_or_else(failure)
    }

    /// Charges for a COPY of this value. A collection is shared at first, but not after a restart.
    pub(in crate::kv) fn copy(&self, value: Value<'_>) -> Result<(), Failure> {
        if let Value::String(string) = value {
            self.process(string.len())?;
        }
        self.create(Budget::size_of(value))
    }

    /// A stored string as an item of the reply, charged for.
    pub(in crate::kv) fn value<'a>(&self, value: impl Into<Member<'a>>) -> Result<Reply, Failure> {
        let value = value.into();
        self.visit(1)?;
        self.reply(1, value.len())?;
        Ok(Reply::Value(value.to_bytes()))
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
        values.into_iter().map(|value| self.value(value)).collect()
    }
}
