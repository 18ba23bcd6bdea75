//! A connection's encoded replies that have not been sent.
//!
//! Long values are not copied here. The output refers to them, usually in the store, and they are
//! copied only into the driver's buffer for one write. A thousand unread replies with the same
//! value therefore take the memory of one.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use crate::kv::reply::Reply;
use crate::node::services::memory::budget::{ChargedValue, ClientBudget};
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

/// A long output is a list of chunks of this size. One buffer that doubles would take up to three
/// times the memory, and free none until half of it has been sent.
const CHUNK_BYTES: usize = 64 * 1024;

/// A chunk is full once a short value might no longer fit.
const FULL_CHUNK_BYTES: usize = CHUNK_BYTES - 2 * SHORT_VALUE_BYTES_MAX;

/// Encoded bytes, with values to be inserted between them.
pub struct Output {
    budget: Arc<ClientBudget>,
    /// The encoded bytes are those of the full chunks, and then those of the buffer.
    chunks: VecDeque<Vec<u8>>,
    chunks_bytes: usize,
    buffer: Vec<u8>,
    /// How many of the encoded bytes have been sent.
    written: usize,
    /// How many sent bytes have been removed from their front.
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
    pub fn new(budget: &Arc<ClientBudget>) -> Output {
        Output {
            budget: Arc::clone(budget),
            chunks: VecDeque::new(),
            chunks_bytes: 0,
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
    pub fn budget(&self) -> &Arc<ClientBudget> {
        &self.budget
    }

    /// The bytes to be sent. A value counts with its own length until all of it has been sent.
    pub fn unsent_bytes(&self) -> usize {
        self.chunks_bytes + self.buffer.len() - self.written + self.values_bytes
    }

    /// Where the unsent bytes lie among all that were ever encoded. Inserted values do not count,
    /// but each is followed by a line ending that does.
    pub fn unsent_positions(&self) -> Range<u64> {
        self.removed + self.written as u64..self.end()
    }

    pub fn size(&self) -> OutputBuffer {
        let unsent_bytes = self.unsent_bytes();
        let values = self.values.len();
        OutputBuffer { unsent_bytes, copied_bytes: unsent_bytes - self.values_bytes, values }
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        let capacity = self.buffer.capacity();
        let buffer_bytes = if capacity > IDLE_BYTES_MAX { capacity } else { self.buffer.len() };
        let insertions_bytes = self.values.capacity() * size_of::<Insertion>();
        self.chunks_bytes + buffer_bytes + insertions_bytes + self.values_bytes - self.shared_bytes
    }

    /// The memory of values that are charged once for all connections.
    pub fn shared_bytes(&self) -> usize {
        self.shared_bytes
    }

    /// The part of `shared_bytes` that refers to a value for the second time, or later.
    pub fn repeated_bytes(&self) -> usize {
        let charges = self.values.iter().filter_map(|it| it.charge.as_ref());
        self.shared_bytes - ChargedValue::distinct_bytes(charges)
    }

    /// Makes space for the short values among these replies, so that the buffer grows only once.
    pub fn reserve_for(&mut self, replies: &[Reply]) {
        let lengths = replies.iter().map(Reply::bytes).filter(|it| *it <= SHORT_VALUE_BYTES_MAX);
        let bytes: usize = lengths.map(|length| length + "$512\r\n\r\n".len()).sum();
        self.buffer.reserve(bytes.min(CHUNK_BYTES.saturating_sub(self.buffer.len())));
    }

    /// Appends an output of which nothing has been sent.
    pub fn append(&mut self, other: Output) {
        let end = self.end();
        for chunk in other.chunks {
            self.start_chunk(chunk);
        }
        self.buffer().extend_from_slice(&other.buffer);
        self.values.extend(other.values.into_iter().map(|it| Insertion { at: end + it.at, ..it }));
        self.values_bytes += other.values_bytes;
        self.shared_bytes += other.shared_bytes;
    }

    /// Replaces the contents of `out` with the next bytes to be sent, about `bytes_max` at most.
    pub fn copy_to(&mut self, out: &mut Vec<u8>, bytes_max: usize) {
        out.clear();
        out.reserve(self.unsent_bytes().min(bytes_max));
        let mut chunks = self.chunks.iter().chain([&self.buffer]).map(Vec::as_slice);
        let mut rest = &chunks.next().unwrap_or_default()[self.written..];
        // Returns whether all of the next `count` encoded bytes have fitted.
        let mut copy = |mut count: usize, out: &mut Vec<u8>| {
            while count > 0 && out.len() < bytes_max {
                if rest.is_empty() {
                    rest = chunks.next().expect("the bytes have been encoded");
                }
                let (part, later) = rest.split_at(rest.len().min(count).min(bytes_max - out.len()));
                out.extend_from_slice(part);
                rest = later;
                count -= part.len();
            }
            count == 0
        };
        let mut start = self.written;
        for insertion in &mut self.values {
            let end = insertion.offset(self.removed);
            if !copy(end - start, out) || !insertion.value.copy_to(out, bytes_max) {
                return;
            }
            start = end;
        }
        copy(self.chunks_bytes + self.buffer.len() - start, out);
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
        while let Some(chunk) = self.chunks.pop_front_if(|chunk| chunk.len() <= self.written) {
            self.chunks_bytes -= chunk.len();
            self.written -= chunk.len();
            self.removed += chunk.len() as u64;
            self.chunks.shrink_to(4 * self.chunks.len());
        }
        // Moving the rest only after half has been sent keeps the copying linear.
        if self.chunks.is_empty() && self.written >= self.buffer.len() / 2 {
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
        self.removed + (self.chunks_bytes + self.buffer.len()) as u64
    }

    #[cold]
    fn start_chunk(&mut self, buffer: Vec<u8>) {
        let full = std::mem::replace(&mut self.buffer, buffer);
        self.chunks_bytes += full.len();
        // The allocator would keep the unused capacity of a buffer that is merely shrunk.
        let is_wasteful = full.capacity() > full.len() + CHUNK_BYTES / 8;
        self.chunks.push_back(if is_wasteful { full.clone() } else { full });
    }
}

impl Sink for Output {
    fn buffer(&mut self) -> &mut Vec<u8> {
        if self.buffer.len() >= FULL_CHUNK_BYTES {
            self.start_chunk(Vec::with_capacity(CHUNK_BYTES));
        }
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
        let item = |number: usize| Reply::Value(format!("{number:>400}").into_bytes().into());
        let long =
            (0..400_usize).prop_map(move |count| Reply::List((0..count).map(item).collect()));
        prop_oneof![Just(Reply::Ok), value.clone(), vec(value, 0..4).prop_map(Reply::List), long]
    }

    #[test]
    fn a_large_value_is_not_copied_whatever_contains_it() {
        let value = || Reply::Value(vec![b'x'; 1 << 20].into());
        let pairs = || vec![[value(), value()]];
        for reply in
            [Reply::Map(pairs()), Reply::Set(vec![value(), value()]), Reply::Pairs(pairs())]
        {
            for protocol in [Protocol::Line(LineEnd::Lf), Protocol::Resp2, Protocol::Resp3] {
                let mut output = Output::new(&ClientBudget::unlimited());
                protocol.encode_into(&reply, &mut output);
                assert_eq!(output.shared_bytes(), 2 << 20);
            }
        }
    }

    #[test]
    fn a_long_backlog_takes_little_more_memory_than_its_length() {
        let mut output = Output::new(&ClientBudget::unlimited());
        for _ in 0..5000 {
            Protocol::Resp2.encode_into(&Reply::Value(vec![b'x'; 500].into()), &mut output);
            let capacity: usize =
                output.chunks.iter().chain([&output.buffer]).map(Vec::capacity).sum();
            assert!(capacity < output.unsent_bytes() / 8 * 9 + CHUNK_BYTES);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn the_bytes_sent_are_the_encoding_however_writes_are_split(
            replies in vec((reply(), any::<bool>(), any::<bool>()), 1..5),
            writes in vec((1..600_usize, 0..5_usize), 1..8),
        ) {
            let budget = ClientBudget::unlimited();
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
