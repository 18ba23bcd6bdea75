//! What this server knows of a peer's report. All its viewers share it, each at its own position.

use std::mem::take;
use std::net::SocketAddr;
use std::time::Instant;

use serde::Serialize;

use super::report::{self, Position, Report, newer};
use super::store::{Recent, Selection};
use crate::locks::{Condvar, Mutex};
use crate::transport::dial::Inquirer;

/// The state of a server's process, as far as the picture is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    Up,
    Paused,
    Crashed,
    Starting,
    Stale,
    Unreachable,
}

/// Why a request for a report has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Nothing listens on the peer port.
    NotListening,
    /// The host does not answer.
    NoConnection,
    /// The host has accepted the connection, and the process does not answer.
    NoAnswer,
    /// It has closed the connection without a word.
    Closed,
    Crashed,
    Starting,
    /// It cannot get its own mutex, and has no earlier state to report.
    Locked,
    Other(String),
}

#[derive(Default)]
pub struct Mirror {
    pub state: Mutex<MirrorState>,
    /// Signals the end of a request.
    pub answered: Condvar,
}

#[derive(Default)]
pub struct MirrorState {
    /// The latest report with the lists of the earlier ones, and when it arrived.
    report: Option<(Report, Instant)>,
    /// Set unless the last request has succeeded.
    pub failure: Option<Failure>,
    /// Where the peer has last answered.
    pub address: Option<SocketAddr>,
    /// The pending request has it, if there is one.
    pub inquirer: Inquirer,
    /// When the last request began.
    pub requested_at: Option<Instant>,
    pub is_pending: bool,
    /// Some viewer has asked for the samples.
    pub wants_history: bool,
    /// The keys that viewers have asked for.
    pub wanted: Recent<()>,
}

impl MirrorState {
    /// What the next request asks for.
    pub fn position(&self) -> Position {
        self.report.as_ref().map_or(Position::default(), |(report, _)| report.position)
    }

    /// Adds the answer to a request for what follows [`position`](Self::position).
    pub fn merge(&mut self, mut new: Report) {
        let events = take(&mut new.events);
        let messages = take(&mut new.messages);
        let samples = new.samples.take().unwrap_or_default();
        if let Some((old, _)) =
            self.report.take().filter(|it| it.0.position.run == new.position.run)
        {
            new.events = old.events;
            new.messages = old.messages;
            new.samples = old.samples;
        }
        events.into_iter().for_each(|event| report::push_event(&mut new.events, event));
        new.messages.extend(messages);
        report::trim_messages(&mut new.messages, new.time_ms);
        let history = new.samples.get_or_insert_default();
        samples.into_iter().for_each(|sample| report::push_sample(history, sample));
        self.report = Some((new, Instant::now()));
        self.failure = None;
    }

    /// The report for a viewer at `after`, with its times moved on to the present.
    pub fn view(
        &self,
        after: Position,
        wants_history: bool,
        selection: Option<&Selection>,
    ) -> Option<Report> {
        let (all, arrived_at) = self.report.as_ref()?;
        let start = after.within(all.position.run);
        let elapsed = arrived_at.elapsed();
        let samples = all.samples.as_ref().filter(|_| wants_history);
        let mut report = Report {
            time_ms: all.time_ms + elapsed.as_secs_f64() * 1000.0,
            age_ms: all.age_ms.saturating_add(elapsed.as_millis() as u64),
            state: all.state.clone(),
            store: all.stores.iter().find(|it| Some(&it.0) == selection).map(|it| it.1.clone()),
            stores: Vec::new(),
            faults: all.faults.clone(),
            why: all.why.clone(),
            problems: all.problems.clone(),
            events: newer(&all.events, start.event, |it| it.sequence),
            messages: newer(&all.messages, start.message, |it| it.sequence),
            samples: samples.map(|samples| newer(samples, start.sample, |it| it.sequence)),
            timings: all.timings.clone(),
            pools: all.pools.clone(),
            ..*all
        };
        report.advance(after);
        Some(report)
    }
}

impl Failure {
    /// The peer's condition, and the reason for it.
    pub fn describe(&self) -> (Condition, &str) {
        let problem = match self {
            Failure::Crashed => return (Condition::Crashed, "FAULT CRASH has stopped it"),
            Failure::Starting => return (Condition::Starting, "it is starting"),
            Failure::Locked => return (Condition::Stale, "it does not release its mutex"),
            Failure::NotListening => "the connection was refused",
            Failure::NoConnection => "the connection has timed out",
            Failure::NoAnswer => "the request has timed out",
            Failure::Closed => "it has closed the connection",
            Failure::Other(problem) => problem,
        };
        (Condition::Unreachable, problem)
    }
}
