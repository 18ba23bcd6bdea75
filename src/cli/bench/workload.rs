//! Generates requests and validates their replies.
//!
//! Key 17 with 256-byte values is `bench:256:17`, so runs with different value lengths share no
//! key. Its value is `17:a3f0:` followed by the filler from offset `a3f0`, truncated to the length.
//! A reader can therefore validate a value without a record of the writes.

use core::fmt::NumBuffer;
use std::time::Instant;

use super::options::Commands;
use super::wire::{BorrowedReply, ErrorClass, Protocol, push_decimal};

/// Number of filler offsets at which a value may start.
const FILLER_OFFSETS: usize = 1 << 16;

const FIELDS_PER_HASH: u64 = 100;

const SCRIPT: &str = "if ARGV[1] then return redis.call('SET', KEYS[1], ARGV[1]) end \
    return redis.call('GET', KEYS[1])";

#[derive(Clone, Copy, Debug)]
pub struct Request {
    pub sent_at: Instant,
    /// Latency counts from here. In an open loop, this may be earlier than `sent_at`.
    pub due_at: Instant,
    pub is_read: bool,
    pub is_pop: bool,
    pub key: u64,
}

impl Request {
    pub fn new(now: Instant, is_read: bool, key: u64) -> Request {
        Request { sent_at: now, due_at: now, is_read, is_pop: false, key }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A write succeeded, or a read found the key.
    Done,
    /// A read found no such key.
    Absent,
    Failed(ErrorClass),
    /// The connection ended before the reply. The request may have been executed (§8).
    Lost,
    /// No correct store could have sent this reply.
    InvalidReply,
}

pub struct Workload {
    protocol: Protocol,
    commands: Commands,
    keys: u64,
    value_bytes: usize,
    reads_percent: u64,
    /// Use the keys in order instead of at random.
    pub sequential: bool,
    /// Requests left to generate.
    pub budget: u64,
    generated: u64,
    rng: fastrand::Rng,
    filler: Vec<u8>,
    key_prefix: Vec<u8>,
    /// Scratch buffer for the current key.
    key: Vec<u8>,
    /// The queue that the last write has pushed to. The next write pops from it.
    pushed: Option<u64>,
    script_digest: String,
}

impl Workload {
    pub fn new(protocol: Protocol, keys: u64, value_bytes: usize, reads_percent: u64) -> Workload {
        Workload {
            protocol,
            commands: Commands::Set,
            keys,
            value_bytes,
            reads_percent,
            sequential: false,
            budget: u64::MAX,
            generated: 0,
            rng: fastrand::Rng::new(),
            filler: filler(value_bytes + FILLER_OFFSETS),
            key_prefix: format!("bench:{value_bytes}:").into_bytes(),
            key: Vec::new(),
            pushed: None,
            script_digest: sha1_smol::Sha1::from(SCRIPT).digest().to_string(),
        }
    }

    pub fn with_commands(mut self, commands: Commands) -> Workload {
        match commands {
            Commands::Set | Commands::Script => {}
            Commands::Queue => self.key_prefix.extend(b"queue:"),
            Commands::Hash => self.key_prefix.extend(b"hash:"),
        }
        Workload { commands, ..self }
    }

    /// Appends the next request to `output`; `None` if there are no more. The first request on a
    /// connection sends the script with EVAL, so that the later ones can use EVALSHA.
    pub fn next_request(
        &mut self,
        now: Instant,
        is_first: bool,
        output: &mut Vec<u8>,
    ) -> Option<Request> {
        self.budget = self.budget.checked_sub(1)?;
        let key =
            if self.sequential { self.generated % self.keys } else { self.rng.u64(..self.keys) };
        self.generated += 1;
        let mut request = Request::new(now, self.rng.u64(..100) < self.reads_percent, key);
        if self.commands == Commands::Queue && !request.is_read && !self.sequential {
            request.is_pop = self.pushed.is_some();
            request.key = self.pushed.unwrap_or(key);
            self.pushed = (!request.is_pop).then_some(key);
        }
        self.encode(request, is_first, output);
        Some(request)
    }

    fn encode(&mut self, request: Request, is_first: bool, output: &mut Vec<u8>) {
        let Request { is_read, is_pop, key: number, .. } = request;
        self.key.clear();
        self.key.extend_from_slice(&self.key_prefix);
        let is_hash = self.commands == Commands::Hash;
        push_decimal(&mut self.key, if is_hash { number / FIELDS_PER_HASH } else { number });
        let key = &self.key[..];
        let mut digits = NumBuffer::new();
        let words: &[&[u8]] = match (self.commands, is_read) {
            (Commands::Set, false) => &[b"SET", key],
            (Commands::Set, true) => &[b"GET", key],
            (Commands::Queue, false) if is_pop => &[b"LPOP", key],
            (Commands::Queue, false) => &[b"RPUSH", key],
            (Commands::Queue, true) => &[b"LINDEX", key, b"0"],
            (Commands::Hash, false) => &[b"HSET", key, number.format_into(&mut digits).as_bytes()],
            (Commands::Hash, true) => &[b"HGET", key, number.format_into(&mut digits).as_bytes()],
            (Commands::Script, _) if is_first => &[b"EVAL", SCRIPT.as_bytes(), b"1", key],
            (Commands::Script, _) => &[b"EVALSHA", self.script_digest.as_bytes(), b"1", key],
        };
        let value_bytes = (!is_read && !is_pop).then_some(self.value_bytes);
        self.protocol.begin_request(words, value_bytes, output);
        if value_bytes.is_some() {
            let offset = self.rng.usize(..FILLER_OFFSETS);
            self.push_value(number, offset, output);
        }
        self.protocol.end_set(output);
    }

    pub fn classify(&self, request: &Request, reply: BorrowedReply<'_>) -> Outcome {
        let returns_value = request.is_read || request.is_pop;
        let returns_count = matches!(self.commands, Commands::Queue | Commands::Hash);
        match reply {
            BorrowedReply::Error(text) => Outcome::Failed(ErrorClass::of(text)),
            BorrowedReply::Text(value)
                if returns_value && self.is_valid_value(request.key, value) =>
            {
                Outcome::Done
            }
            BorrowedReply::Nil if request.is_read => Outcome::Absent,
            // The pop has overtaken its push, which was sent on another connection.
            BorrowedReply::Nil if request.is_pop => Outcome::Done,
            BorrowedReply::Text(b"OK") if !returns_value && !returns_count => Outcome::Done,
            BorrowedReply::Integer(_) if !returns_value && returns_count => Outcome::Done,
            _ => Outcome::InvalidReply,
        }
    }

    fn push_value(&self, key: u64, offset: usize, output: &mut Vec<u8>) {
        let start = output.len();
        push_decimal(output, key);
        output.push(b':');
        for shift in [12, 8, 4, 0] {
            output.push(b"0123456789abcdef"[offset >> shift & 0xF]);
        }
        output.push(b':');
        let header_bytes = output.len() - start;
        let filler_bytes = self.value_bytes.saturating_sub(header_bytes);
        output.extend_from_slice(&self.filler[offset..offset + filler_bytes]);
        output.truncate(start + self.value_bytes);
    }

    /// Whether some benchmark client could have written `value` to this key.
    fn is_valid_value(&self, key: u64, value: &[u8]) -> bool {
        if value.len() != self.value_bytes {
            return false;
        }
        let mut name = Vec::with_capacity(24);
        push_decimal(&mut name, key);
        name.push(b':');
        let Some((header, rest)) = value.split_at_checked(name.len() + 5) else {
            // The value is too short to hold its filler offset.
            return value.iter().zip(&name).all(|(one, other)| one == other);
        };
        let (its_name, offset) = header.split_at(name.len());
        let offset = offset.strip_suffix(b":").and_then(|hex| std::str::from_utf8(hex).ok());
        let offset = offset.and_then(|hex| usize::from_str_radix(hex, 16).ok());
        its_name == name && offset.is_some_and(|at| rest == &self.filler[at..at + rest.len()])
    }
}

/// The letters that values are cut from: a xorshift sequence with a fixed seed.
///
/// This is a data format, which is why it does not come from `fastrand`. Values stay in the store,
/// and a later run, perhaps of another version, must be able to validate them.
fn filler(length: usize) -> Vec<u8> {
    let mut state: u64 = 0x9E37_79B9_7F4A_7C15;
    let letter = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        b'a' + (state % 26) as u8
    };
    (0..length).map(letter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_of(key: u64) -> Request {
        Request::new(Instant::now(), false, key)
    }

    fn read_of(key: u64) -> Request {
        Request { is_read: true, ..write_of(key) }
    }

    #[test]
    fn a_corrupt_value_is_detected() {
        for value_bytes in [1, 3, 4, 9, 10, 11, 256] {
            let workload = Workload::new(Protocol::Resp, 1000, value_bytes, 50);
            let mut value = Vec::new();
            workload.push_value(123, 0xA3F0, &mut value);
            assert_eq!(value.len(), value_bytes);
            let classify =
                |value: &[u8]| workload.classify(&read_of(123), BorrowedReply::Text(value));
            assert_eq!(classify(&value), Outcome::Done, "{value_bytes}");
            assert_eq!(
                classify(&value[1..]),
                Outcome::InvalidReply,
                "a byte is lost: {value_bytes}"
            );
            assert_eq!(
                workload.classify(&read_of(923), BorrowedReply::Text(&value)),
                Outcome::InvalidReply
            );
            let last = value.len() - 1;
            value[last] ^= 1;
            let hidden = (5..10).contains(&value_bytes); // no filler to check the offset by
            assert!(
                hidden || classify(&value) == Outcome::InvalidReply,
                "a flipped bit: {value_bytes}"
            );
        }
    }

    #[test]
    fn replies_of_the_wrong_type_are_invalid() {
        let workload = Workload::new(Protocol::Line, 10, 5, 50);
        assert_eq!(workload.classify(&write_of(1), BorrowedReply::Text(b"OK")), Outcome::Done);
        assert_eq!(
            workload.classify(&write_of(1), BorrowedReply::Text(b"1:a3f")),
            Outcome::InvalidReply
        );
        assert_eq!(workload.classify(&write_of(1), BorrowedReply::Nil), Outcome::InvalidReply);
        assert_eq!(workload.classify(&read_of(1), BorrowedReply::Nil), Outcome::Absent);
        assert_eq!(
            workload.classify(&read_of(1), BorrowedReply::Text(b"OK")),
            Outcome::InvalidReply
        );
        let unknown = BorrowedReply::Error(b"UNKNOWN deadline");
        assert_eq!(workload.classify(&write_of(1), unknown), Outcome::Failed(ErrorClass::Unknown));
    }

    #[test]
    fn the_budget_and_the_read_percentage_are_respected() {
        let mut workload = Workload { budget: 10_000, ..Workload::new(Protocol::Line, 7, 20, 30) };
        let mut output = Vec::new();
        let now = Instant::now();
        let mut reads = 0;
        while let Some(request) = workload.next_request(now, false, &mut output) {
            assert!(request.key < 7);
            reads += u32::from(request.is_read);
        }
        assert_eq!(output.iter().filter(|byte| **byte == b'\n').count(), 10_000);
        assert!((2700..3300).contains(&reads), "{reads} reads of 10,000 are not 30 %");
    }

    #[test]
    fn a_sequential_workload_covers_every_key() {
        let mut workload =
            Workload { budget: 50, sequential: true, ..Workload::new(Protocol::Line, 50, 4, 0) };
        let mut output = Vec::new();
        let now = Instant::now();
        let keys: Vec<u64> = std::iter::from_fn(|| workload.next_request(now, false, &mut output))
            .map(|r| r.key)
            .collect();
        assert_eq!(keys, (0..50).collect::<Vec<_>>());
    }
}
