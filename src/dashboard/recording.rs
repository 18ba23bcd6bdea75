//! A run as a list of steps, for replays and lessons. `web/replay/recording.js` describes the JSON.
//!
//! The caller shows the [`Recorder`] whole states as often as it likes, and then ends the step. The
//! recorder keeps only the differences, and drops a step in which nothing but timers has changed.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Map, Value};

use super::{EntrySummary, MessageSummary, Narration, ServerState};
use crate::config::naming;
use crate::raft::log::Log;
use crate::raft::types::Index;

/// The entries of one server whose contents a step of a recording holds. Only the first step and a
/// restart have that many. Earlier entries are drawn with their terms alone.
const REPLAY_ENTRIES_MAX: usize = 64;

/// A recorded run. The recorder fills in the servers, steps and messages, and its caller the rest.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Recording {
    /// The heading of the page.
    pub title: String,
    /// What the run is about, in a few sentences.
    pub summary: String,
    /// The command line that repeats the run.
    pub command: Option<String>,
    /// Whether the times of the steps mean anything. A lesson has only their order.
    pub has_clock: bool,
    server_ids: Vec<u32>,
    steps: Vec<Step>,
    messages: Vec<RecordedMessage>,
    /// The property that the run has violated.
    pub violation: Option<RecordedViolation>,
    /// The faults that led to the violation, a sentence for each.
    pub faults: Vec<String>,
    /// Which part of the run is missing, and how to see it.
    pub omitted: Option<String>,
    /// The steps of the whole run, if the simulator has made it.
    #[serde(skip)]
    pub run_steps: Option<u64>,
}

/// A violated property, and the rule that protects it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct RecordedViolation {
    /// A position in the recording's steps.
    pub step: usize,
    /// The property's name.
    pub property: String,
    /// What the checker observed.
    pub detail: String,
    /// The rule that was broken, as a sentence.
    pub rule: Option<String>,
    /// Where that rule is stated.
    pub source: Option<String>,
    /// The edit that broke it.
    pub diff: Option<String>,
}

/// Whether a server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// It runs.
    Up,
    /// Its process is frozen.
    Paused,
    /// Its process has ended.
    Crashed,
    /// It runs on an empty disk, and has no Raft state yet.
    Starting,
}

/// One direction of a link that has a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LinkView {
    from: u32,
    to: u32,
    is_cut: bool,
    note: String,
}

impl LinkView {
    /// No message gets from `from` to `to`.
    pub fn cut(from: u32, to: u32) -> LinkView {
        LinkView { from, to, is_cut: true, note: String::new() }
    }
}

/// Identifies a message that was sent, until it arrives or is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageId(usize);

#[derive(Clone, Debug, Default, PartialEq, Serialize)]
struct Step {
    time_us: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    run_step: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    servers: Vec<ServerChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    links: Option<Vec<LinkView>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    events: Vec<Narration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    caption: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
struct ServerChange {
    id: u32,
    condition: Condition,
    /// The fields that have changed, or `None` if the server has no state.
    state: Option<Map<String, Value>>,
    notes: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
struct RecordedMessage {
    from: u32,
    to: u32,
    sent_step: usize,
    ended_step: Option<usize>,
    is_lost: bool,
    #[serde(flatten)]
    summary: MessageSummary,
}

/// All that is shown of a server.
#[derive(Clone, Debug, PartialEq)]
struct Server {
    condition: Condition,
    state: Option<ServerState>,
    notes: Vec<String>,
}

/// Builds a `Recording`, step by step.
#[derive(Debug, Default)]
pub struct Recorder {
    recording: Recording,
    /// The step that has not ended yet.
    step: Step,
    /// That step has changed more than timers.
    is_visible: bool,
    /// The servers as they were last shown, and as the finished steps describe them.
    latest: BTreeMap<u32, Server>,
    recorded: BTreeMap<u32, Server>,
    /// The entries that each server has gained in this step.
    new_entries: BTreeMap<u32, Vec<EntrySummary>>,
    links: Vec<LinkView>,
}

impl Recorder {
    /// Shows a server that has a state. `describe` puts a command of its log into words.
    pub fn server(
        &mut self,
        (state, log): (ServerState, &Log),
        condition: Condition,
        notes: Vec<String>,
        describe: &dyn Fn(&[u8]) -> String,
    ) {
        let id = state.id();
        let known = self.recorded.get(&id).and_then(Server::running_state);
        let is_new = |&index: &u64| {
            known.and_then(|it| it.term_at(index)) != log.term_at(Index(index)).map(|term| term.0)
        };
        // By Log Matching, the entries before one that is known are known too.
        let indexes = (log.base().index.0 + 1..=log.last_index().0).rev().take_while(is_new);
        let entries = indexes.take(REPLAY_ENTRIES_MAX).filter_map(|it| log.entry_at(Index(it)));
        let mut entries: Vec<_> =
            entries.map(|it| EntrySummary::in_log(log, it, describe)).collect();
        entries.reverse();
        self.new_entries.insert(id, entries);
        self.show(id, Server { condition, state: Some(state), notes });
    }

    /// Shows a server whose process has ended. It keeps its last state.
    pub fn crashed(&mut self, id: u32, notes: Vec<String>) {
        let state = self.latest.get(&id).and_then(|server| server.state.clone());
        self.show(id, Server { condition: Condition::Crashed, state, notes });
    }

    /// Shows a server whose disk is empty.
    pub fn empty(&mut self, id: u32, condition: Condition, notes: Vec<String>) {
        self.show(id, Server { condition, state: None, notes });
    }

    fn show(&mut self, id: u32, server: Server) {
        self.is_visible |= !self.recorded.get(&id).is_some_and(|it| it.looks_like(&server));
        self.latest.insert(id, server);
    }

    /// Shows all links that have a fault.
    pub fn links(&mut self, links: Vec<LinkView>) {
        if links != self.links {
            self.step.links = Some(links.clone());
            self.links = links;
            self.is_visible = true;
        }
    }

    /// Adds a line to the timeline.
    pub fn event(&mut self, event: Narration) {
        self.step.events.push(event);
        self.is_visible = true;
    }

    /// Sets the explanation that is shown from this step until the next one that has its own.
    pub fn caption(&mut self, text: String) {
        self.step.caption = Some(text);
        self.is_visible = true;
    }

    /// Gives this step the simulator's number, which also counts the steps that are not kept.
    pub fn number_step(&mut self, run_step: u64) {
        self.step.run_step = Some(run_step);
    }

    /// A message leaves in this step.
    pub fn send(&mut self, from: u32, to: u32, summary: MessageSummary) -> MessageId {
        let sent_step = self.recording.steps.len();
        let messages = &mut self.recording.messages;
        let ended_step = None;
        let is_lost = false;
        messages.push(RecordedMessage { from, to, sent_step, ended_step, is_lost, summary });
        self.is_visible = true;
        MessageId(messages.len() - 1)
    }

    /// A message arrives in this step.
    pub fn arrive(&mut self, id: MessageId) {
        self.recording.messages[id.0].ended_step = Some(self.recording.steps.len());
        self.is_visible = true;
    }

    /// A message is lost. If it has left in this step, it ends in the next, so that it can be seen.
    pub fn lose(&mut self, id: MessageId) {
        let message = &mut self.recording.messages[id.0];
        message.ended_step = Some(self.recording.steps.len().max(message.sent_step + 1));
        message.is_lost = true;
        self.is_visible = true;
    }

    /// The number of steps so far, which is also the position of the one that has not ended.
    pub fn position(&self) -> usize {
        self.recording.steps.len()
    }

    /// Ends a step. It is kept if it has changed more than timers.
    pub fn end_step(&mut self, time_us: u64) {
        if !std::mem::take(&mut self.is_visible) {
            return;
        }
        let mut step = Step { time_us, ..std::mem::take(&mut self.step) };
        for (&id, server) in &self.latest {
            let before = self.recorded.get(&id);
            let entries = self.new_entries.remove(&id);
            if before != Some(server) {
                let state = server.changes_since(before, entries.unwrap_or_default());
                let condition = server.condition;
                let notes = server.notes.clone();
                step.servers.push(ServerChange { id, condition, state, notes });
                self.recorded.insert(id, server.clone());
            }
        }
        self.recording.steps.push(step);
    }

    /// The steps that have ended.
    pub fn finish(self) -> Recording {
        let mut recording = self.recording;
        recording.server_ids = self.recorded.into_keys().collect();
        recording.server_ids.sort_by_key(|&id| (naming::place(id), id));
        let steps = recording.steps.len();
        recording.messages.retain(|message| message.sent_step < steps);
        for message in &mut recording.messages {
            message.ended_step = message.ended_step.filter(|&step| step < steps);
        }
        recording
    }
}

impl Server {
    fn running_state(&self) -> Option<&ServerState> {
        self.state.as_ref().filter(|_| self.condition != Condition::Crashed)
    }

    fn looks_like(&self, other: &Server) -> bool {
        let state = |server: &Server| server.state.as_ref().map(ServerState::without_timers);
        (self.condition, &self.notes) == (other.condition, &other.notes)
            && (self.state == other.state || state(self) == state(other))
    }

    /// The fields of the state that differ from `before`: all of them after a restart.
    fn changes_since(
        &self,
        before: Option<&Server>,
        entries: Vec<EntrySummary>,
    ) -> Option<Map<String, Value>> {
        let mut state = self.state.clone()?;
        state.entries = entries;
        let before = match self.condition {
            Condition::Crashed => before.and_then(|it| it.state.as_ref()),
            _ => before.and_then(Server::running_state),
        };
        let mut fields = fields_of(&state);
        let before = before.map(fields_of).unwrap_or_default();
        fields.retain(|name, value| before.get(name) != Some(value));
        Some(fields)
    }
}

fn fields_of(state: &ServerState) -> Map<String, Value> {
    match serde_json::to_value(state) {
        Ok(Value::Object(fields)) => fields,
        _ => unreachable!("a struct of plain data is a JSON object"),
    }
}
