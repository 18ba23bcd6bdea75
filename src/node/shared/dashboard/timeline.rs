//! The recent events of this server, and the messages that it has received.
//!
//! Elections, snapshots and the like are rare, and always recorded, so that a page which opens
//! later shows them. Commits and messages come with every write. They are recorded only while there
//! is a viewer, and then at a limited rate. Each class of message has a rate of its own for each
//! peer, so appends never crowd out a vote.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::report::{self, Position, ReportedEvent, ReportedMessage, unix_time_ms};
use crate::dashboard::{MessageSummary, Narration};
use crate::gateway::message::GatewayMessage;
use crate::limits::{
    REPORT_BURST, REPORT_COMMIT_INTERVAL_MS, REPORT_MESSAGE_INTERVAL_MS, VIEWER_IDLE_MS_MAX,
};
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::message::Message;
use crate::raft::types::ServerId;

pub struct Timeline {
    id: ServerId,
    /// All that a write costs without a viewer.
    is_watched: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    viewed_at: Option<Instant>,
    events: VecDeque<ReportedEvent>,
    messages: VecDeque<ReportedMessage>,
    /// The messages received while there was a viewer, recorded or not.
    received: u64,
    commit_rate: RateLimit,
    message_rates: BTreeMap<(ServerId, Class), RateLimit>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Election,
    /// Heartbeats and acknowledgements.
    Heartbeat,
    /// Entries, snapshots and refusals.
    Replication,
    Gateway,
}

/// A leaky bucket: each admission adds one interval, and it is empty at this time.
#[derive(Default)]
struct RateLimit(Option<Instant>);

impl Timeline {
    pub fn new(id: ServerId) -> Timeline {
        Timeline { id, is_watched: AtomicBool::new(false), state: Mutex::default() }
    }

    pub fn is_watched(&self) -> bool {
        self.is_watched.load(Relaxed)
    }

    /// A viewer has asked for a report.
    pub fn note_viewer(&self) {
        let mut state = self.state.lock();
        state.viewed_at = Some(Instant::now());
        self.is_watched.store(true, Relaxed);
    }

    /// Stops recording if no viewer has asked lately. Returns whether it has stopped just now.
    pub fn expire_viewers(&self, now: Instant) -> bool {
        let (mut state, idle) = (self.state.lock(), Duration::from_millis(VIEWER_IDLE_MS_MAX));
        let has_expired = state.viewed_at.take_if(|at| now > *at + idle).is_some();
        if has_expired {
            self.is_watched.store(false, Relaxed);
            (state.messages, state.message_rates) = Default::default();
        }
        has_expired
    }

    /// Records an event of the core. `is_leader` is the server's role after it.
    pub fn record(&self, event: &Event, is_leader: bool) {
        let is_due =
            || self.state.lock().commit_rate.admits(Instant::now(), REPORT_COMMIT_INTERVAL_MS);
        if !matches!(event, Event::Committed { .. }) || self.is_watched() && is_due() {
            self.narrate(Narration::of(self.id, is_leader, event));
        }
    }

    /// Records what the server has recovered from its disk.
    pub fn record_start(&self, raft: &Raft) {
        let (id, status) = (self.id, raft.status());
        let log = match status.last_index.0 {
            0 => "an empty log".to_owned(),
            index => format!("its log up to index {index}"),
        };
        let text = format!("{id} starts in term {}, with {log}.", status.term.0);
        let narration = Narration::new(Some(id.0), "election", text);
        self.narrate(Narration { section: Some("§5.1"), ..narration });
    }

    pub(super) fn narrate(&self, Narration { server, topic, text, tag, section }: Narration) {
        let (topic, tag, section) = (topic.into(), tag.map(Into::into), section.map(Into::into));
        let events = &mut self.state.lock().events;
        let (sequence, time_ms) = (events.back().map_or(1, |it| it.sequence + 1), unix_time_ms());
        let event = ReportedEvent { sequence, time_ms, server, topic, text, tag, section };
        report::push_event(events, event);
    }

    pub(super) fn record_messages(
        &self,
        from: ServerId,
        raft: &[Message],
        gateway: &[GatewayMessage],
        delay: Duration,
        is_lost: bool,
    ) {
        let (now, state) = (Instant::now(), &mut *self.state.lock());
        let mut record = |class, summarize: &dyn Fn() -> MessageSummary| {
            state.received += 1;
            let rate = state.message_rates.entry((from, class)).or_default();
            if !rate.admits(now, REPORT_MESSAGE_INTERVAL_MS) {
                return;
            }
            let MessageSummary { kind, term, entries, is_refusal, text } = summarize();
            let time_ms = unix_time_ms();
            state.messages.push_back(ReportedMessage {
                sequence: state.received,
                time_ms,
                from: from.0,
                arrives_in_ms: delay.as_millis() as u64,
                is_lost,
                kind: kind.to_owned(),
                term,
                entries,
                is_refusal,
                text,
            });
            report::trim_messages(&mut state.messages, time_ms);
        };
        for (message, class) in raft.iter().filter_map(|it| Some((it, class(it)?))) {
            record(class, &|| MessageSummary::of(message));
        }
        for message in gateway.iter().filter(|it| !is_housekeeping(it)) {
            record(Class::Gateway, &|| summarize(message));
        }
    }

    /// The events and messages after a position, and the number of messages received.
    pub fn read(
        &self,
        after: Position,
    ) -> (VecDeque<ReportedEvent>, VecDeque<ReportedMessage>, u64) {
        let mut state = self.state.lock();
        report::trim_messages(&mut state.messages, unix_time_ms());
        let events = report::newer(&state.events, after.event, |it| it.sequence);
        (events, report::newer(&state.messages, after.message, |it| it.sequence), state.received)
    }
}

impl RateLimit {
    fn admits(&mut self, now: Instant, interval_ms: u64) -> bool {
        let interval = Duration::from_millis(interval_ms);
        let empty_at = self.0.map_or(now, |at| at.max(now)) + interval;
        let has_space = empty_at <= now + interval * REPORT_BURST;
        if has_space {
            self.0 = Some(empty_at);
        }
        has_space
    }
}

/// `None` for a message that is not shown.
fn class(message: &Message) -> Option<Class> {
    Some(match message {
        Message::AppendEntries(it) if it.entries.is_empty() => Class::Heartbeat,
        Message::AppendEntriesReply(it) if it.mismatch.is_none() => Class::Heartbeat,
        Message::AppendEntries(_)
        | Message::AppendEntriesReply(_)
        | Message::InstallSnapshot(_)
        | Message::InstallSnapshotReply(_) => Class::Replication,
        Message::PreVote(_)
        | Message::PreVoteReply(_)
        | Message::RequestVote(_)
        | Message::RequestVoteReply(_)
        | Message::TransferVote(_)
        | Message::TimeoutNow(_) => Class::Election,
        Message::Settled(_) => return None,
    })
}

fn is_housekeeping(message: &GatewayMessage) -> bool {
    matches!(message, GatewayMessage::StateHash { .. } | GatewayMessage::Space(_))
        || message.as_log_time().is_some()
        || message.as_correction().is_some()
}

fn summarize(message: &GatewayMessage) -> MessageSummary {
    let (kind, entries, is_refusal, text) = match message {
        GatewayMessage::Forward { commands, .. } => {
            ("Forward", commands.len(), false, format!("writes={}", commands.len()))
        }
        GatewayMessage::ForwardRefused { .. } => ("ForwardReply", 0, true, "refused".to_owned()),
        GatewayMessage::ReadQuestion { .. } => ("ReadIndex", 0, false, String::new()),
        GatewayMessage::ReadAnswer { read_index, .. } => {
            ("ReadIndexReply", 0, false, format!("index={read_index}"))
        }
        _ => ("ReadIndexReply", 0, true, "refused".to_owned()),
    };
    MessageSummary { kind, term: None, entries, is_refusal, text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gateway::message::ReadRequestId;
    use crate::limits::REPORT_EVENTS_PER_RULE_MAX;
    use crate::node::shared::dashboard::Dashboard;
    use crate::raft::event::VoteRefusal;
    use crate::raft::types::{Index, Term};

    fn dashboard() -> Dashboard {
        Dashboard::new(Timeline::new(ServerId(1)).into())
    }

    /// Receives `count` ReadIndex requests from a peer, and commits as often.
    fn serve(dashboard: &Dashboard, from: u32, count: usize) {
        let question = ReadRequestId { incarnation: 1, serial: 1 };
        let requests = vec![GatewayMessage::ReadQuestion { question }; count];
        dashboard.record_messages(ServerId(from), &[], &requests, Duration::ZERO, false);
        for _ in 0..count {
            dashboard.timeline.record(&Event::Committed { index: Index(1) }, true);
        }
    }

    #[test]
    fn commits_and_messages_are_recorded_only_while_there_is_a_viewer() {
        let dashboard = dashboard();
        let recorded_after_one_more = || {
            serve(&dashboard, 2, 1);
            let (events, _, received) = dashboard.timeline.read(Position::default());
            (events.len(), received)
        };
        assert_eq!(recorded_after_one_more(), (0, 0));
        let start = Instant::now();
        dashboard.timeline.note_viewer();
        assert!(!dashboard.timeline.expire_viewers(start));
        assert_eq!(recorded_after_one_more(), (1, 1));
        let later = Instant::now() + Duration::from_millis(2 * VIEWER_IDLE_MS_MAX);
        assert!(dashboard.timeline.expire_viewers(later));
        assert_eq!(recorded_after_one_more(), (1, 1));
    }

    #[test]
    fn a_flood_of_messages_is_sampled_and_counted_and_does_not_hide_others() {
        let dashboard = dashboard();
        dashboard.timeline.note_viewer();
        serve(&dashboard, 2, 1000);
        serve(&dashboard, 3, 1);
        let vote = crate::raft::message::RequestVoteReply { term: Term(2), granted: true };
        let votes = [Message::RequestVoteReply(vote)];
        dashboard.record_messages(ServerId(2), &votes, &[], Duration::ZERO, false);
        let (_, messages, received) = dashboard.timeline.read(Position::default());
        assert_eq!((messages.len(), received), (REPORT_BURST as usize + 2, 1002));
    }

    #[test]
    fn a_flood_of_one_event_does_not_push_out_an_election() {
        let timeline = Timeline::new(ServerId(1));
        let (term, candidate) = (Term(2), ServerId(3));
        timeline.record(&Event::Voted { term, candidate }, false);
        for _ in 0..1000 {
            let reason = VoteRefusal::LeaderHeard;
            timeline.record(&Event::RefusedVote { term, candidate, reason }, false);
        }
        let (events, ..) = timeline.read(Position::default());
        assert_eq!(events[0].text, "n1 votes for n3 in term 2.");
        assert_eq!(events.len(), 1 + REPORT_EVENTS_PER_RULE_MAX);
    }
}
