//! Counts and times the requests of one connection, for INFO, the metrics and the slow log.
//!
//! The meter reads no clock. It is given the time once for each batch of input and once for each
//! batch of answers. The requests of a pipeline therefore have few distinct arrival times, and
//! those that are alike are added to the shared [`Stats`] together. A request that is not slow
//! and does not fail needs no allocation and no lock.

use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::{Stats, slow_log};
use crate::kv::bytes::Bytes;
use crate::kv::commands::Secrets;
use crate::kv::reply::{Error, Reply};
use crate::protocol::commands::CommandId;
use crate::protocol::session::Step;
use crate::protocol::types::request::ClientRequest;

/// Every finished request searches the groups, so there must be few.
const GROUPS_MAX: usize = 4;

/// The arguments in an entry of the slow log, including the command name. As in Redis.
const SLOW_ARGUMENTS_MAX: usize = 32;

/// The bytes of one such argument. As in Redis.
const SLOW_ARGUMENT_BYTES_MAX: usize = 128;

/// The buffer for arguments that an idle connection keeps, as part of its fixed cost.
const IDLE_RECORD_BYTES_MAX: usize = 1024;

/// What the meter must know about a request when it ends.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// `None` if the request names no command of the table.
    pub command: Option<CommandId>,
    pub at: Instant,
    access: Option<Access>,
    /// The length of its record in the [`ArgumentQueue`]; 0 if it cannot enter the slow log.
    record_bytes: u16,
}

/// How a request reaches the store. A command that is only queued does not, and its EXEC does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    /// Through the log, as every script and transaction does.
    Write,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestOutcome {
    /// It was executed.
    Ok,
    /// It is invalid, or its user may not send it.
    Error,
    /// It was not executed, and a retry may succeed.
    Refused,
    /// It may have been executed. The server does not know, or the client has not waited.
    Unknown,
}

impl RequestOutcome {
    pub const ALL: [RequestOutcome; 4] = [Self::Ok, Self::Error, Self::Refused, Self::Unknown];

    pub fn of(reply: &Reply) -> RequestOutcome {
        let Reply::Error(error) = reply else { return Self::Ok };
        match **error {
            Error::Invalid(_) => Self::Error,
            Error::Refused(_) => Self::Refused,
            Error::Unknown(_) => Self::Unknown,
        }
    }
}

/// One connection's measurements that have not been published yet.
pub struct RequestMeter {
    stats: Arc<Stats>,
    now: Instant,
    /// A request has ended since the last call to `publish`.
    pub has_news: bool,
    groups: Vec<Group>,
    hits: u64,
    misses: u64,
    last: Option<Arrival>,
    arguments: ArgumentQueue,
    /// The length of the record of the request that is being parsed.
    newest_bytes: usize,
    /// The end of the last long wait that the client has asked for.
    waited_until: Option<Instant>,
    slow: Vec<(Duration, Vec<Bytes>)>,
}

type GroupKey = (Option<CommandId>, Instant, RequestOutcome, Option<Access>);

/// Finished requests that are alike.
struct Group {
    key: GroupKey,
    latency: Duration,
    count: u64,
}

impl RequestMeter {
    pub fn new(stats: &Arc<Stats>, now: Instant) -> RequestMeter {
        RequestMeter {
            stats: Arc::clone(stats),
            now,
            has_news: false,
            groups: Vec::new(),
            hits: 0,
            misses: 0,
            last: None,
            arguments: ArgumentQueue::default(),
            newest_bytes: 0,
            waited_until: None,
            slow: Vec::new(),
        }
    }

    /// Sets the time at which the following requests arrive or finish. Threads read the clock
    /// before they lock the connection, so `now` may be earlier than the last one.
    pub fn set_time(&mut self, now: Instant) {
        if !self.groups.is_empty() {
            self.publish_groups();
        }
        self.now = self.now.max(now);
    }

    pub fn now(&self) -> Instant {
        self.now
    }

    /// Takes the words of the request that is about to be parsed.
    pub fn observe(&mut self, words: &[Bytes]) {
        let slow_log = &self.stats.slow_log;
        if slow_log.threshold_us.load(Relaxed) >= 0 && slow_log.entries_max.load(Relaxed) > 0 {
            self.newest_bytes = self.arguments.push(words);
        }
    }

    /// That request has been parsed. Pass the result to `finish`.
    ///
    /// An invalid or forbidden request is never logged: it was not executed, and any of its words
    /// may be a misplaced password. Of AUTH, all words are hidden anyway.
    pub fn begin(&mut self, command: Option<CommandId>, step: &Step) -> Arrival {
        let is_rejected = matches!(step, Step::Reply(Reply::Error(_)));
        let access = match step {
            Step::Execute(ClientRequest::Read(_) | ClientRequest::StaleRead(_)) => {
                Some(Access::Read)
            }
            Step::Execute(ClientRequest::Write(_)) => Some(Access::Write),
            _ => None,
        };
        let mut bytes = take(&mut self.newest_bytes);
        if is_rejected && command.is_none_or(|command| command.spec().secrets != Secrets::All) {
            self.arguments.pop_back(take(&mut bytes));
        }
        let record_bytes = u16::try_from(bytes).expect("a record is a few KiB at most");
        *self.last.insert(Arrival { command, at: self.now, access, record_bytes })
    }

    /// The reply to a request can be sent, or never will be. Called once for each request, in their
    /// order.
    pub fn finish(&mut self, arrival: Arrival, outcome: RequestOutcome) {
        self.has_news = true;
        let mut latency = self.add_to_group((arrival.command, arrival.at, outcome, arrival.access));
        let record = self.arguments.pop_front(arrival.record_bytes.into());
        let threshold_us = u64::try_from(self.stats.slow_log.threshold_us.load(Relaxed));
        let Ok(threshold) = threshold_us.map(Duration::from_micros) else { return };
        if latency < threshold || record.is_empty() {
            return;
        }
        // The time that a client has asked to wait does not count, nor for the requests behind.
        if arrival.command.is_some_and(CommandId::waits) {
            self.waited_until = Some(arrival.at + latency);
        }
        if let Some(until) = self.waited_until {
            latency = latency.saturating_sub(until.saturating_duration_since(arrival.at));
        }
        if latency >= threshold {
            self.slow.push((latency, shown(record)));
        }
    }

    /// Returns the latency of the group's requests.
    fn add_to_group(&mut self, key: GroupKey) -> Duration {
        if let Some(group) = self.groups.iter_mut().find(|group| group.key == key) {
            group.count += 1;
            return group.latency;
        }
        if self.groups.len() == GROUPS_MAX {
            self.publish_groups();
        }
        let latency = self.now.saturating_duration_since(key.1);
        self.groups.push(Group { key, latency, count: 1 });
        latency
    }

    pub fn count_error(&self, error: &Error) {
        let message = error.resp_message();
        let code = message.split(' ').next().unwrap_or_default().to_owned();
        *self.stats.errors.lock().entry(code).or_default() += 1;
    }

    /// Counts the keys that are present and absent in the reply to GET, GETV or MGET.
    pub fn count_lookups(&mut self, reply: &Reply) {
        self.has_news = true;
        let items =
            if let Reply::List(items) = reply { items } else { std::slice::from_ref(reply) };
        for item in items {
            self.hits += u64::from(matches!(item, Reply::Value(_)));
            self.misses += u64::from(matches!(item, Reply::Nothing));
        }
    }

    /// Adds the finished requests to the server's activity. Call it before their replies are sent.
    pub fn publish(&mut self, client_address: SocketAddr, client_name: &[u8]) {
        self.has_news = false;
        self.publish_groups();
        self.arguments.compact();
        let Stats { hits, misses, slow_log, .. } = &*self.stats;
        for (count, total) in [(take(&mut self.hits), hits), (take(&mut self.misses), misses)] {
            if count > 0 {
                total.fetch_add(count, Relaxed);
            }
        }
        if !self.slow.is_empty() {
            for (latency, words) in take(&mut self.slow) {
                slow_log.push(latency, words, (client_address, client_name));
            }
        }
    }

    fn publish_groups(&mut self) {
        for &Group { key: (command, _, outcome, access), latency, count } in &self.groups {
            let counters = self.stats.requests.counters(command);
            counters.outcomes[outcome as usize].fetch_add(count, Relaxed);
            counters.latency.record(latency, count);
            if outcome == RequestOutcome::Ok {
                counters.latest_us.store(latency.as_micros() as u64, Relaxed);
            }
            let Some(access) = access else { continue };
            if outcome == RequestOutcome::Ok {
                self.stats.executed[access as usize].fetch_add(count, Relaxed);
            }
            if !command.is_some_and(CommandId::waits) {
                self.stats.recent_latency.record(latency, count);
            }
        }
        self.groups.clear();
    }

    /// The command and the arrival of the last request.
    pub fn last(&self) -> Option<(Option<CommandId>, Instant)> {
        self.last.map(|last| (last.command, last.at))
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        self.arguments.held_bytes()
    }
}

/// The arguments of the unanswered requests, as far as the slow log would show them.
///
/// The start of each argument is copied into one buffer, without an allocation per request.
/// Requests are answered in order, which makes the buffer a queue of records:
///
/// ```text
/// argument count │ length, first bytes │ length, first bytes │ …         (numbers have 4 bytes)
/// ```
#[derive(Default)]
struct ArgumentQueue {
    buffer: Vec<u8>,
    /// The offset of the oldest record.
    start: usize,
}

impl ArgumentQueue {
    /// Appends a record, and returns its length.
    fn push(&mut self, arguments: &[Bytes]) -> usize {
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
    fn pop_back(&mut self, bytes: usize) {
        self.buffer.truncate(self.buffer.len() - bytes);
    }

    /// Removes the oldest record, which has this length.
    fn pop_front(&mut self, bytes: usize) -> &[u8] {
        self.start += bytes;
        &self.buffer[self.start - bytes..self.start]
    }

    /// Frees the space of removed records, once they are at least half of the buffer.
    fn compact(&mut self) {
        if self.start > 0 && self.start >= self.buffer.len() / 2 {
            self.buffer.drain(..std::mem::take(&mut self.start));
        }
        if self.buffer.is_empty() {
            self.buffer.shrink_to(IDLE_RECORD_BYTES_MAX);
        }
    }

    /// The memory that must be charged to the connection.
    fn held_bytes(&self) -> usize {
        self.buffer.capacity().saturating_sub(IDLE_RECORD_BYTES_MAX)
    }
}

/// The arguments in a record, as the slow log of Redis would show them.
fn shown(mut record: &[u8]) -> Vec<Bytes> {
    let count = take_number(&mut record);
    let kept = if count > SLOW_ARGUMENTS_MAX { SLOW_ARGUMENTS_MAX - 1 } else { count };
    slow_log::shown_request((0..kept).map(|_| take_argument(&mut record)).collect(), count)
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
    slow_log::shown_argument(start, length)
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
        let fits = "x".repeat(128);
        let long = "x".repeat(129);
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
