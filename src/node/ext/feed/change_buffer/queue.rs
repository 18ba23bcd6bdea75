//! A queue of events that packs the short ones.
//!
//! The log's tail can hold a million short writes, and an [`Event`] takes twice as much memory as
//! such a write. So a short event is stored as four bytes, followed by its key and value. The queue
//! consists of small chunks, so that it grows without copying and shrinks again.

use std::collections::VecDeque;
use std::iter;

use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::store::{Effect, Event};

/// Reading starts at the beginning of a chunk.
const CHUNK_EVENTS: usize = 128;

/// An event whose key and value are longer than this together is kept whole. Its value then shares
/// the memory of the log entry.
const PACKED_BYTES_MAX: usize = 64;

/// In place of a key's length: the event is the next one in [`Chunk::whole`].
const WHOLE: u8 = u8::MAX;

/// In place of a value's length: the key was deleted.
const DELETED: u8 = u8::MAX;

/// Events in log order.
#[derive(Default)]
pub struct EventQueue {
    /// All but the last are full.
    chunks: VecDeque<Chunk>,
    /// The oldest event, in the first chunk.
    front: Cursor,
    len: usize,
    /// The log index of the newest event.
    last_index: u64,
}

struct Chunk {
    first_index: u64,
    /// For each event either [`WHOLE`], or the length of its key, the length of its value, its
    /// database, how far its index is above the previous one, its key and its value.
    bytes: Vec<u8>,
    /// An event is taken out when it is dropped, to free its value.
    whole: Vec<Option<Event>>,
}

/// A position in a chunk, as the totals of the events before it.
#[derive(Clone, Copy, Default)]
struct Cursor {
    events: usize,
    bytes: usize,
    whole: usize,
    /// The index of the previous event, above [`Chunk::first_index`].
    index: u64,
}

/// An event, borrowed from the queue.
#[derive(Clone, Copy)]
pub struct Queued<'a> {
    pub index: u64,
    pub database: Database,
    pub key: &'a [u8],
    effect: QueuedEffect<'a>,
}

#[derive(Clone, Copy)]
enum QueuedEffect<'a> {
    /// A string, or `None` for a deletion.
    Packed(Option<&'a [u8]>),
    Whole(&'a Event),
}

impl EventQueue {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn push(&mut self, event: Event) {
        if (self.front.events + self.len).is_multiple_of(CHUNK_EVENTS) {
            // The next events probably resemble the last ones.
            let last = self.chunks.back().map(|last| (last.bytes.len(), last.whole.len()));
            let (bytes, whole) = last.unwrap_or_default();
            let bytes = Vec::with_capacity(bytes);
            let whole = Vec::with_capacity(whole);
            self.chunks.push_back(Chunk { first_index: event.index, bytes, whole });
            self.last_index = event.index;
        }
        let step = event.index - self.last_index;
        self.last_index = event.index;
        self.len += 1;
        self.chunks.back_mut().expect("the last chunk has space").push(event, step);
    }

    pub fn front(&self) -> Option<Queued<'_>> {
        self.chunks.front()?.read(&mut { self.front })
    }

    /// Drops the oldest event, which must exist.
    pub fn drop_front(&mut self) {
        let chunk = &mut self.chunks[0];
        let whole = self.front.whole;
        chunk.read(&mut self.front).expect("the queue is not empty");
        if self.front.whole > whole {
            chunk.whole[whole] = None;
        }
        self.len -= 1;
        if self.front.events == CHUNK_EVENTS {
            self.chunks.pop_front();
            self.front = Cursor::default();
        }
    }

    /// The values that dropping the next events will release.
    pub fn next_shared_values(&self) -> impl Iterator<Item = &Bytes> {
        let whole = self.chunks.front().map_or(&[][..], |chunk| &chunk.whole[self.front.whole..]);
        whole.iter().flatten().filter_map(|event| match &event.effect {
            Effect::String(value) => Some(value),
            _ => None,
        })
    }

    /// Iterates from the oldest event on, after skipping some.
    pub fn iter_from(&self, skipped: usize) -> impl Iterator<Item = Queued<'_>> {
        let position = self.front.events + skipped;
        let first = (position / CHUNK_EVENTS).min(self.chunks.len());
        let start = if first == 0 { self.front } else { Cursor::default() };
        let cursors = iter::once(start).chain(iter::repeat(Cursor::default()));
        let chunks = self.chunks.range(first..).zip(cursors);
        let events = chunks.flat_map(|(chunk, mut at)| iter::from_fn(move || chunk.read(&mut at)));
        events.skip(position % CHUNK_EVENTS - start.events)
    }

    /// The number of events with a lower log index.
    pub fn count_before(&self, index: u64) -> usize {
        let chunks = self.chunks.partition_point(|chunk| chunk.first_index < index);
        let skipped = (chunks.saturating_sub(1) * CHUNK_EVENTS).saturating_sub(self.front.events);
        skipped + self.iter_from(skipped).take_while(|event| event.index < index).count()
    }
}

impl Chunk {
    /// Appends an event whose index is `step` above the previous one.
    fn push(&mut self, event: Event, step: u64) {
        let is_short = event.bytes() <= PACKED_BYTES_MAX;
        let (value_length, value, step) = match (&event.effect, u8::try_from(step)) {
            (Effect::String(value), Ok(step)) if is_short => (value.len() as u8, &value[..], step),
            (Effect::Deleted, Ok(step)) if is_short => (DELETED, &[][..], step),
            _ => {
                self.bytes.push(WHOLE);
                return self.whole.push(Some(event));
            }
        };
        self.bytes.extend([event.key.len() as u8, value_length, event.database.number(), step]);
        self.bytes.extend_from_slice(&event.key);
        self.bytes.extend_from_slice(value);
    }

    /// Returns the event at the cursor, and advances the cursor.
    fn read(&self, cursor: &mut Cursor) -> Option<Queued<'_>> {
        let event = match self.bytes[cursor.bytes..] {
            [WHOLE, ..] => {
                let event = self.whole[cursor.whole].as_ref().expect("it has not been dropped");
                cursor.bytes += 1;
                cursor.whole += 1;
                Queued::from(event)
            }
            [key_length, value_length, database, step, ref rest @ ..] => {
                let (key, rest) = rest.split_at(key_length.into());
                let value = (value_length != DELETED).then(|| &rest[..value_length.into()]);
                cursor.bytes += 4 + key.len() + value.map_or(0, <[u8]>::len);
                let index = self.first_index + cursor.index + u64::from(step);
                let database = Database::try_from(database).expect("it was a database");
                Queued { index, database, key, effect: QueuedEffect::Packed(value) }
            }
            _ => return None,
        };
        cursor.events += 1;
        cursor.index = event.index - self.first_index;
        Some(event)
    }
}

impl<'a> From<&'a Event> for Queued<'a> {
    fn from(event: &'a Event) -> Queued<'a> {
        let Event { index, database, ref key, .. } = *event;
        Queued { index, database, key, effect: QueuedEffect::Whole(event) }
    }
}

impl Queued<'_> {
    pub fn is_gap(self) -> bool {
        matches!(self.effect, QueuedEffect::Whole(Event { effect: Effect::Gap, .. }))
    }

    pub fn is_patched(self) -> bool {
        matches!(self.effect, QueuedEffect::Whole(Event { effect: Effect::Patched(_), .. }))
    }

    pub fn bytes(self) -> usize {
        match self.effect {
            QueuedEffect::Packed(value) => self.key.len() + value.map_or(0, <[u8]>::len),
            QueuedEffect::Whole(event) => event.bytes(),
        }
    }

    pub fn to_event(self) -> Event {
        let effect = match self.effect {
            QueuedEffect::Packed(Some(value)) => Effect::String(value.into()),
            QueuedEffect::Packed(None) => Effect::Deleted,
            QueuedEffect::Whole(event) => return event.clone(),
        };
        Event { index: self.index, database: self.database, key: self.key.into(), effect }
    }
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    fn random_event(rng: &mut Rng, index: u64) -> Event {
        let mut bytes = || Bytes::from(vec![rng.u8(..); rng.usize(..PACKED_BYTES_MAX)]);
        let key = bytes();
        let string = Effect::String(bytes());
        let effects = [string, Effect::Deleted, Effect::Collection("list"), Effect::Gap];
        let database = Database::new(rng.i64(0..16)).expect("a database");
        Event { index, database, key, effect: effects[rng.usize(..5) % 4].clone() }
    }

    #[test]
    fn the_queue_behaves_like_a_deque_of_events() {
        let seed = fastrand::u64(..);
        println!("seed {seed}");
        let mut rng = Rng::with_seed(seed);
        let mut queue = EventQueue::default();
        let mut model = VecDeque::new();
        let mut index = 0;
        for step in 0..4000 {
            // The queue grows and drains in turn.
            if rng.u8(..10) < if step % 2000 < 800 { 9 } else { 1 } {
                index += [0, 0, 1, 255, 256][rng.usize(..5)];
                model.push_back(random_event(&mut rng, index));
                queue.push(model[model.len() - 1].clone());
            } else if model.pop_front().is_some() {
                queue.drop_front();
            }
            assert_eq!(queue.front().map(Queued::to_event).as_ref(), model.front());
            let skipped = rng.usize(..=model.len());
            let next = queue.iter_from(skipped).map(Queued::to_event);
            assert!(next.take(3).eq(model.range(skipped..).take(3).cloned()));
            let from = model.get(skipped).map_or(index + 1, |event| event.index);
            assert_eq!(queue.count_before(from), model.partition_point(|it| it.index < from));
            assert!(queue.len() == model.len() && queue.chunks.len() <= model.len() / 128 + 2);
        }
    }
}
