//! Follows the requests of one connection from their arrival to their reply.
//!
//! A request that is not slow and does not fail costs a short copy and a comparison: no allocation,
//! no lock and no clock.

use std::mem::take;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::arguments::{self, ArgumentQueue};
use super::{Activity, SlowEntry};
use crate::kv::command::Bytes;
use crate::kv::request::{Action, Query};
use crate::protocol::commands::CommandId;
use crate::protocol::session::Step;
use crate::protocol::types::request::ClientRequest;
use crate::protocol::{Error, Reply};

/// The length of a request's record of arguments; 0 if it cannot enter the slow log.
pub type RecordBytes = u16;

/// What one connection has not added to the [`Activity`] yet.
#[derive(Default)]
pub struct RequestTrace {
    activity: Arc<Activity>,
    arguments: ArgumentQueue,
    /// The record of the request that is being parsed.
    newest_bytes: usize,
    /// The command and the arrival of the last request.
    last: Option<(Option<CommandId>, Instant)>,
    /// The end of the last long wait that the client has asked for.
    waited_until: Option<Instant>,
    slow: Vec<(Duration, Vec<Bytes>)>,
    hits: u64,
    misses: u64,
}

impl RequestTrace {
    /// Makes this trace count for a server.
    pub fn attach(&mut self, activity: Arc<Activity>) {
        self.activity = activity;
    }

    /// Takes the arguments of the request that is about to be parsed.
    pub fn observe(&mut self, arguments: &[Bytes]) {
        if self.activity.slow_log.is_on() {
            self.newest_bytes = self.arguments.push(arguments);
        }
    }

    /// That request has been parsed. Pass the result to `finish`.
    ///
    /// An invalid or forbidden request is never logged: it was not executed, and any of its words
    /// may be a misplaced password. Of AUTH, all words are hidden anyway.
    pub fn begin(&mut self, command: Option<CommandId>, step: &Step, at: Instant) -> RecordBytes {
        self.last = Some((command, at));
        let bytes = take(&mut self.newest_bytes);
        if matches!(step, Step::Reply(Reply::Error(_))) && !is(command, "AUTH") {
            self.arguments.pop_back(bytes);
            return 0;
        }
        RecordBytes::try_from(bytes).expect("a record is a few KiB at most")
    }

    /// The oldest request has been answered, or its client has left.
    pub fn finish(
        &mut self,
        record_bytes: RecordBytes,
        command: Option<CommandId>,
        arrived: Instant,
        mut latency: Duration,
    ) {
        let (record, slow_log) =
            (self.arguments.pop_front(record_bytes.into()), &self.activity.slow_log);
        if !slow_log.is_slow(latency) || record.is_empty() {
            return;
        }
        // The time that a client has asked to wait does not count, nor for the requests behind.
        if command.is_some_and(CommandId::waits) {
            self.waited_until = Some(arrived + latency);
        }
        if let Some(until) = self.waited_until {
            latency = latency.saturating_sub(until.saturating_duration_since(arrived));
        }
        if slow_log.is_slow(latency) {
            self.slow.push((latency, arguments::shown(record)));
        }
    }

    pub fn count_error(&self, error: &Error) {
        let message = error.resp_message();
        let code = message.split(' ').next().unwrap_or_default().to_owned();
        *self.activity.errors.lock().entry(code).or_default() += 1;
    }

    /// Counts the keys that are present and absent in the reply to GET, GETV or MGET.
    pub fn count_lookups(&mut self, reply: &Reply) {
        let items =
            if let Reply::List(items) = reply { items } else { std::slice::from_ref(reply) };
        for item in items {
            self.hits += u64::from(matches!(item, Reply::Value(_)));
            self.misses += u64::from(matches!(item, Reply::Nothing));
        }
    }

    /// Adds the finished requests to the server's activity. Call it before their replies are sent.
    pub fn publish(&mut self, client_address: SocketAddr, client_name: &[u8]) {
        self.arguments.compact();
        let Activity { hits, misses, slow_log, .. } = &*self.activity;
        for (count, total) in [(take(&mut self.hits), hits), (take(&mut self.misses), misses)] {
            if count > 0 {
                total.fetch_add(count, Relaxed);
            }
        }
        for (latency, arguments) in take(&mut self.slow) {
            slow_log.push(SlowEntry::new(latency, arguments, client_address, client_name.into()));
        }
    }

    /// The command and the arrival of the last request.
    pub fn last(&self) -> Option<(Option<CommandId>, Instant)> {
        self.last
    }

    /// The memory that must be charged to the connection.
    pub fn held_bytes(&self) -> usize {
        self.arguments.held_bytes()
    }
}

/// Whether the reply to `request` counts as hits and misses.
pub fn is_lookup(request: &ClientRequest) -> bool {
    use Query::{Get, GetMany, GetVersioned};
    let (ClientRequest::Read(statement) | ClientRequest::StaleRead(statement)) = request else {
        return false;
    };
    matches!(statement.action, Action::Query(Get { .. } | GetVersioned { .. } | GetMany { .. }))
}

fn is(command: Option<CommandId>, name: &str) -> bool {
    command.is_some_and(|command| command.spec().name == name)
}
