//! The arguments of a connection's unanswered requests, as far as the slow log would show them.
//!
//! Parsing consumes a request's arguments long before its latency is known. So the start of each is
//! copied into one buffer, without an allocation per request. Requests are answered in order, which
//! makes the buffer a queue of records:
//!
//! ```text
//! argument count │ length, first bytes │ length, first bytes │ …          (numbers have 4 bytes)
//! ```

use crate::kv::command::Bytes;

/// The arguments in an entry of the slow log, including the command name. As in Redis.
const SLOW_ARGUMENTS_MAX: usize = 32;

/// The bytes of one such argument. As in Redis.
const SLOW_ARGUMENT_BYTES_MAX: usize = 128;

/// The buffer that an idle connection keeps, as part of its fixed cost.
const IDLE_BYTES_MAX: usize = 1024;

/// Stands for an argument that may be a password.
const REDACTED: &str = "(redacted)";

/// A queue of records.
#[derive(Default)]
pub struct ArgumentQueue {
    buffer: Vec<u8>,
    /// The offset of the oldest record.
    start: usize,
}

impl ArgumentQueue {
    /// Appends a record, and returns its length.
    pub fn push(&mut self, arguments: &[Bytes]) -> usize {
        let before = self.buffer.len();
        self.push_number(arguments.len());
        for argument in arguments.iter().take(SLOW_ARGUMENTS_MAX) {
            let argument: &[u8] = argument;
            self.push_number(argument.len());
            self.buffer.extend_from_slice(&argument[..argument.len().min(SLOW_ARGUMENT_BYTES_MAX)]);
        }
        self.buffer.len() - before
    }

    fn push_number(&mut self, number: usize) {
        self.buffer.extend_from_slice(&u32::try_from(number).unwrap_or(u32::MAX).to_le_bytes());
    }

    /// Removes the newest record, which has this length.
    pub fn pop_back(&mut self, bytes: usize) {
        self.buffer.truncate(self.buffer.len() - bytes);
    }

    /// Removes the oldest record, which has this length.
    pub fn pop_front(&mut self, bytes: usize) -> &[u8] {
        self.start += bytes;
        &self.buffer[self.start - bytes..self.start]
    }

    /// Frees the space of removed records, once they are at least half of the buffer.
    pub fn compact(&mut self) {
        if self.start > 0 && self.start >= self.buffer.len() / 2 {
            self.buffer.drain(..std::mem::take(&mut self.start));
        }
        if self.buffer.is_empty() {
            self.buffer.shrink_to(IDLE_BYTES_MAX);
        }
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        self.buffer.capacity().saturating_sub(IDLE_BYTES_MAX)
    }
}

/// The arguments in a record, as the slow log of Redis would show them.
pub fn shown(mut record: &[u8]) -> Vec<Bytes> {
    let count = take_number(&mut record);
    let kept = if count > SLOW_ARGUMENTS_MAX { SLOW_ARGUMENTS_MAX - 1 } else { count };
    let mut arguments: Vec<Bytes> = (0..kept).map(|_| take_argument(&mut record)).collect();
    redact(&mut arguments);
    if kept < count {
        arguments.push(format!("... ({} more arguments)", count - kept).into());
    }
    arguments
}

fn take_number(record: &mut &[u8]) -> usize {
    let (number, rest) = record.split_first_chunk().expect("a record is complete");
    *record = rest;
    u32::from_le_bytes(*number) as usize
}

fn take_argument(record: &mut &[u8]) -> Bytes {
    let length = take_number(record);
    let (start, rest) = record.split_at(length.min(SLOW_ARGUMENT_BYTES_MAX));
    *record = rest;
    match length - start.len() {
        0 => start.into(),
        more => [start, format!("... ({more} more bytes)").as_bytes()].concat().into(),
    }
}

/// Hides whatever may be a password. Except for AUTH, the request is known to be valid.
fn redact(arguments: &mut [Bytes]) {
    let Some(name) = arguments.first() else { return };
    let is = |word: &Bytes, keyword: &str| word.eq_ignore_ascii_case(keyword.as_bytes());
    let public = if is(name, "AUTH") {
        1
    } else if is(name, "HELLO") {
        arguments.iter().position(|it| is(it, "AUTH")).map_or(arguments.len(), |at| at + 1)
    } else if is(name, "ACL") || is(name, "EXPLAIN") {
        2
    } else {
        return;
    };
    arguments.iter_mut().skip(public).for_each(|argument| *argument = REDACTED.into());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged(words: &[&str]) -> Vec<String> {
        let mut queue = ArgumentQueue::default();
        let bytes = queue.push(&words.iter().map(|it| Bytes::from(*it)).collect::<Vec<_>>());
        let arguments = shown(queue.pop_front(bytes));
        arguments.iter().map(|it| String::from_utf8_lossy(it).into_owned()).collect()
    }

    #[test]
    fn arguments_are_truncated_as_in_redis() {
        let (fits, long) = ("x".repeat(128), "x".repeat(129));
        let cut = format!("{fits}... (1 more bytes)");
        assert_eq!(logged(&["MSET", "", &fits, &long]), ["MSET", "", &fits, &cut]);
        assert_eq!(logged(&["k"; 32]), ["k"; 32]);
        assert_eq!(logged(&["k"; 33]), [&["k"; 31][..], &["... (2 more arguments)"]].concat());
    }

    /// A client that always has a request in flight never empties the queue.
    #[test]
    fn the_buffer_stays_in_proportion_to_the_unanswered_requests() {
        let mut queue = ArgumentQueue::default();
        let request = |number: u32| [Bytes::from("GET"), Bytes::from(format!("{number:05}"))];
        let bytes = queue.push(&request(0));
        for number in 1..10_000 {
            queue.push(&request(number));
            assert_eq!(shown(queue.pop_front(bytes)), request(number - 1));
            queue.compact();
        }
        assert_eq!(queue.held_bytes(), 0);
    }
}
