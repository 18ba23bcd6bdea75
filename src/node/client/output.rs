//! A connection's encoded replies that have not been sent.
//!
//! Long values are not copied here. The output refers to them, usually in the store, and they are
//! copied only into the driver's buffer for one write. A thousand unread replies with the same
//! value therefore take the memory of one.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::kv::reply::Reply;
use crate::node::services::memory::budget::{ChargedValue, MemoryBudget};
use crate::protocol::wire::{DeferredValue, Sink};

/// A value up to this length is always copied. The store hands out copies of such values anyway
/// (see its `PACKED_STRING_BYTES_MAX`), so a reference would save nothing.
const SHORT_VALUE_BYTES_MAX: usize = 512;

/// Any value is copied while the buffer stays within this size, which is faster for short replies.
const COPIED_BYTES_MAX: usize = 4096;

/// From this length a value is charged once for all connections. That takes a lock, so shorter ones
/// are charged to each connection.
const SHARED_BYTES_MIN: usize = 4096;

/// The buffer that an idle connection keeps, as part of its fixed cost.
const IDLE_BYTES_MAX: usize = 2048;

/// Encoded bytes, with values to be inserted between them.
pub struct Output {
    budget: Arc<MemoryBudget>,
    /// The first `written` bytes have been sent.
    buffer: Vec<u8>,
    written: usize,
    /// How many bytes have been removed from the front of `buffer`.
    removed: u64,
    values: VecDeque<Insertion>,
    /// The total length of `values`, and of those among them that are charged on their own.
    values_bytes: usize,
    shared_bytes: usize,
}

/// The size of an [`Output`], for CLIENT LIST.
pub struct OutputBuffer {
    /// All that is ready to be sent.
    pub unsent_bytes: usize,
    /// The part of it that is in the connection's own buffer.
    pub copied_bytes: usize,
    /// The number of values that make up the rest.
    pub values: usize,
}

struct Insertion {
    /// The position in the buffer, counting the removed bytes.
    at: u64,
    /// Declared first, so that it is dropped before the value's address can be reused.
    charge: Option<ChargedValue>,
    value: DeferredValue,
}

impl Insertion {
    fn bytes(&self) -> usize {
        self.value.value().len()
    }

    fn shared_bytes(&self) -> usize {
        if self.charge.is_some() { self.bytes() } else { 0 }
    }

    fn offset(&self, removed: u64) -> usize {
        usize::try_from(self.at - removed).expect("an insertion lies within the buffer")
    }
}

impl Output {
    pub fn new(budget: &Arc<MemoryBudget>) -> Output {
        Output {
            budget: Arc::clone(budget),
            buffer: Vec::new(),
            written: 0,
            removed: 0,
            values: VecDeque::new(),
            values_bytes: 0,
            shared_bytes: 0,
        }
    }

    /// Another empty output with the same budget.
    pub fn empty(&self) -> Output {
        Output::new(&self.budget)
    }

    /// The budget to which values are charged.
    pub fn budget(&self) -> &Arc<MemoryBudget> {
        &self.budget
    }

    /// The bytes to be sent. A value counts with its own length until all of it has been sent.
    pub fn unsent_bytes(&self) -> usize {
        self.buffer.len() - self.written + self.values_bytes
    }

    /// Where the unsent bytes lie among all that were ever encoded. Inserted values do not count,
    /// but each is followed by a line ending that does.
    pub fn unsent_positions(&self) -> Range<u64> {
        self.removed + self.written as u64..self.end()
    }

    pub fn size(&self) -> OutputBuffer {
        let (unsent_bytes, values) = (self.unsent_bytes(), self.values.len());
        OutputBuffer { unsent_bytes, copied_bytes: unsent_bytes - self.values_bytes, values }
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        let capacity = self.buffer.capacity();
        let buffer_bytes = if capacity > IDLE_BYTES_MAX { capacity } else { self.buffer.len() };
        let insertions_bytes = self.values.capacity() * size_of::<Insertion>();
        buffer_bytes + insertions_bytes + self.values_bytes - self.shared_bytes
    }

    /// The memory of values that are charged once for all connections.
    pub fn shared_bytes(&self) -> usize {
        self.shared_bytes
    }

    /// Makes space for the short values among these replies, so that the buffer grows only once.
    pub fn reserve_for(&mut self, replies: &[Reply]) {
        let lengths = replies.iter().map(Reply::bytes).filter(|it| *it <= SHORT_VALUE_BYTES_MAX);
        self.buffer.reserve(lengths.map(|length| length + "$512\r\n\r\n".len()).sum());
    }

    /// Appends an output of which nothing has been sent.
    pub fn append(&mut self, other: Output) {
        let end = self.end();
        self.buffer.extend_from_slice(&other.buffer);
        self.values.extend(other.values.into_iter().map(|it| Insertion { at: end + it.at, ..it }));
        self.values_bytes += other.values_bytes;
        self.shared_bytes += other.shared_bytes;
    }

    /// Replaces the contents of `out` with the next bytes to be sent, about `bytes_max` at most.
    pub fn copy_to(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        out.clear();
        out.reserve(self.unsent_bytes().min(bytes_max));
        let copy = |bytes: &[u8], out: &mut Vec<u8>| {
            let count = bytes.len().min(bytes_max.saturating_sub(out.len()));
            out.extend_from_slice(&bytes[..count]);
            count == bytes.len()
        };
        let mut start = self.written;
        for insertion in &mut self.values {
            let end = insertion.offset(self.removed);
            if !copy(&self.buffer[start..end], out) || !insertion.value.copy_to(out, bytes_max) {
                return;
            }
            start = end;
        }
        copy(&self.buffer[start..], out);
    }

    /// The first `sent` bytes from [`copy_to`](Self::copy_to) have been sent.
    pub fn consume(&mut self, mut sent: usize) {
        while let Some(insertion) = self.values.front_mut() {
            let before = insertion.offset(self.removed) - self.written;
            if sent <= before {
                break;
            }
            self.written += before;
            sent -= before;
            if !insertion.value.consume(&mut sent) {
                break;
            }
            self.values_bytes -= insertion.bytes();
            self.shared_bytes -= insertion.shared_bytes();
            self.values.pop_front();
        }
        self.written += sent;
        // Moving the rest only after half has been sent keeps the copying linear.
        if self.written >= self.buffer.len() / 2 {
            self.buffer.drain(..self.written);
            self.removed += std::mem::take(&mut self.written) as u64;
            if self.buffer.is_empty() && self.buffer.capacity() > IDLE_BYTES_MAX {
                self.buffer = Vec::new(); // shrinking would copy
            }
            self.buffer.shrink_to(IDLE_BYTES_MAX.max(4 * self.buffer.len()));
            self.values.shrink_to(4 * self.values.len());
        }
    }

    fn end(&self) -> u64 {
        self.removed + self.buffer.len() as u64
    }
}

impl Sink for Output {
    fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    fn should_defer(&self, value_bytes: usize) -> bool {
        value_bytes > SHORT_VALUE_BYTES_MAX && self.buffer.len() + value_bytes > COPIED_BYTES_MAX
    }

    fn defer(&mut self, value: DeferredValue) {
        let is_shared = value.value().len() >= SHARED_BYTES_MIN;
        let charge = is_shared.then(|| self.budget.charge_value(value.value()));
        let insertion = Insertion { at: self.end(), charge, value };
        self.values_bytes += insertion.bytes();
        self.shared_bytes += insertion.shared_bytes();
        self.values.push_back(insertion);
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::kv::reply::Reply;
    use crate::protocol::Protocol;
    use crate::protocol::wire::LineEnd;

    fn reply() -> impl Strategy<Value = Reply> {
        let text = prop::sample::select(vec!["x", "é", "é\n", "\"\\"]).prop_map(Vec::from);
        let piece = text.boxed().prop_union(vec(any::<u8>(), 1..4).boxed());
        let value = (piece, prop_oneof![0..600_usize, 1000..5000_usize])
            .prop_map(|(piece, times)| Reply::Value(piece.repeat(times).into()));
        prop_oneof![Just(Reply::Ok), value.clone(), vec(value, 0..4).prop_map(Reply::List)]
    }

    #[test]
    fn a_large_value_is_not_copied_whatever_contains_it() {
        let value = || Reply::Value(vec![b'x'; 1 << 20].into());
        let pairs = || vec![[value(), value()]];
        for reply in
            [Reply::Map(pairs()), Reply::Set(vec![value(), value()]), Reply::Pairs(pairs())]
        {
            for protocol in [Protocol::Line(LineEnd::Lf), Protocol::Resp2, Protocol::Resp3] {
                let mut output = Output::new(&MemoryBudget::unlimited());
                protocol.encode_into(&reply, &mut output);
                assert_eq!(output.shared_bytes(), 2 << 20);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn the_bytes_sent_are_the_encoding_however_writes_are_split(
            replies in vec((reply(), any::<bool>(), any::<bool>()), 1..5),
            writes in vec((1..600_usize, 0..5_usize), 1..8),
        ) {
            let budget = MemoryBudget::unlimited();
            let mut output = Output::new(&budget);
            let (mut expected, mut sent, mut chunk) = (Vec::new(), Vec::new(), Vec::new());
            let mut writes = writes.into_iter().cycle();
            let mut write = |output: &mut Output| {
                let (accepted, beyond) = writes.next().expect("a cycle has no end");
                output.copy_to(&mut chunk, accepted + beyond);
                chunk.truncate(accepted);
                output.consume(chunk.len());
                sent.extend_from_slice(&chunk);
            };
            for (reply, is_line, is_appended) in replies {
                let protocol = if is_line { Protocol::Line(LineEnd::Lf) } else { Protocol::Resp2 };
                protocol.encode_into(&reply, &mut expected);
                let mut other = output.empty();
                protocol.encode_into(&reply, if is_appended { &mut other } else { &mut output });
                output.append(other);
                write(&mut output);
            }
            while output.unsent_bytes() > 0 {
                write(&mut output);
            }
            prop_assert!(sent == expected);
            prop_assert_eq!((output.held_bytes(), budget.used_bytes()), (0, 0));
        }
    }
}
