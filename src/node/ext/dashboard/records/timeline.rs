//! The recent events of this server, and the messages that it has received.
//!
//! Elections, snapshots and the like are rare, and always recorded, so that a page which opens
//! later shows them. Commits and messages come with every write. They are recorded only while there
//! is a viewer, and then at a limited rate. Each class of message has a rate of its own for each
//! peer, so appends never displace a vote.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::report::{self, Position, ReportedEvent, ReportedMessage, unix_time_ms};
use crate::dashboard::{MessageSummary, Narration};
use crate::locks::Mutex;
use crate::node::logging::sampler::LeakyBucket;
use crate::raft::Raft;
use crate::raft::event::Event;
use crate::raft::message::Message;
use crate::raft::types::ServerId;
use crate::server::gateway::message::PeerMessage;

/// Messages of one class from one peer are recorded at this interval, after a burst. It is below
/// the default heartbeat interval, so an idle cluster is shown completely.
const REPORT_MESSAGE_INTERVAL: Duration = Duration::from_millis(25);

/// Commits are recorded at this interval, after a burst.
const REPORT_COMMIT_INTERVAL: Duration = Duration::from_millis(1000);

/// The length of such a burst.
const REPORT_BURST: u32 = 12;

/// A viewer is taken to be gone this long after its last request.
const VIEWER_IDLE_MS_MAX: u64 = 3000;

pub struct Timeline {
    id: ServerId,
    /// All that a write costs without a viewer.
    pub is_watched: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    viewed_at: Option<Instant>,
    events: VecDeque<ReportedEvent>,
    messages: VecDeque<ReportedMessage>,
    /// The messages received while there was a viewer, recorded or not.
    received: u64,
    commit_rate: LeakyBucket,
    message_rates: BTreeMap<(ServerId, Class), LeakyBucket>,
}

/// When some events have happened, and which leader the server knew after them.
#[derive(Clone, Copy)]
pub struct Moment {
    time_ms: f64,
    leader: Option<ServerId>,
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

impl Timeline {
    pub fn new(id: ServerId) -> Timeline {
        Timeline { id, is_watched: AtomicBool::new(false), state: Mutex::default() }
    }

    pub fn is_watched(&self) -> bool {
        self.is_watched.load(Relaxed)
    }

    pub fn note_viewer(&self) {
        let mut state = self.state.lock();
        state.viewed_at = Some(Instant::now());
        self.is_watched.store(true, Relaxed);
    }

    /// Stops recording if no viewer has asked lately. Returns whether it has stopped just now.
    pub fn expire_viewers(&self, now: Instant) -> bool {
        let mut state = self.state.lock();
        let idle = Duration::from_millis(VIEWER_IDLE_MS_MAX);
        let has_expired = state.viewed_at.take_if(|at| now > *at + idle).is_some();
        if has_expired {
            self.is_watched.store(false, Relaxed);
            (state.messages, state.message_rates) = Default::default();
        }
        has_expired
    }

    /// `None` if none of the events is to be recorded. Call it under the server mutex: once that is
    /// released, the events may have effects on other servers, which must not get an earlier time.
    pub fn moment_of(&self, events: &[Event], raft: &Raft) -> Option<Moment> {
        let is_wanted = events.iter().any(|event| !is_commit(event) || self.is_watched());
        is_wanted.then(|| Moment { time_ms: unix_time_ms(), leader: raft.leader() })
    }

    /// Records events of the core, outside the server mutex.
    pub fn record(&self, events: &[Event], Moment { time_ms, leader }: Moment) {
        let is_due = || {
            let rate = &mut self.state.lock().commit_rate;
            rate.admits(Instant::now(), REPORT_COMMIT_INTERVAL, REPORT_BURST)
        };
        for event in events.iter().filter(|it| !is_commit(it) || self.is_watched() && is_due()) {
            self.narrate(Narration::under(self.id, leader, event), time_ms);
        }
    }

    /// Records what the server has recovered from its disk.
    pub fn record_start(&self, raft: &Raft) {
        let id = self.id;
        let status = raft.status();
        let log = match status.last_index.0 {
            0 => "an empty log".to_owned(),
            index => format!("its log up to index {index}"),
        };
        let text = format!("{id} starts in term {}, with {log}.", status.term.0);
        let narration = Narration::new(Some(id.0), "election", text);
        self.narrate(Narration { section: Some("§5.1"), ..narration }, unix_time_ms());
    }

    pub(super) fn narrate(&self, narration: Narration, time_ms: f64) {
        let Narration { server, topic, text, tag, section } = narration;
        let topic = topic.into();
        let tag = tag.map(Into::into);
        let section = section.map(Into::into);
        let events = &mut self.state.lock().events;
        let sequence = events.back().map_or(1, |it| it.sequence + 1);
        let event = ReportedEvent { sequence, time_ms, server, topic, text, tag, section };
        report::push_event(events, event);
    }

    /// Records the messages of a frame that has come off the socket, if there is a viewer.
    pub fn record_messages(
        &self,
        from: ServerId,
        raft: &[Message],
        gateway: &[PeerMessage],
        delay: Duration,
        is_lost: bool,
    ) {
        if !self.is_watched() {
            return;
        }
        let now = Instant::now();
        let state = &mut *self.state.lock();
        let mut record = |class, summarize: &dyn Fn() -> MessageSummary| {
            state.received += 1;
            let rate = state.message_rates.entry((from, class)).or_default();
            if !rate.admits(now, REPORT_MESSAGE_INTERVAL, REPORT_BURST) {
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
        // A frame has few of these, so all are summarized.
        for summary in gateway.iter().filter_map(MessageSummary::of_gateway) {
            record(Class::Gateway, &|| summary.clone());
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

fn is_commit(event: &Event) -> bool {
    matches!(event, Event::Committed { .. })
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
        Message::FullyReplicated(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::limits::REPORT_EVENTS_PER_RULE_MAX;
    use crate::node::ext::dashboard::records::Records;
    use crate::raft::event::VoteRefusal;
    use crate::raft::types::{Index, Term};
    use crate::server::gateway::message::ReadRequestId;

    fn dashboard() -> Records {
        Records::new(Timeline::new(ServerId(1)).into())
    }

    fn record(timeline: &Timeline, event: Event) {
        timeline.record(&[event], Moment { time_ms: 0.0, leader: None });
    }

    /// Receives `count` ReadIndex requests from a peer, and commits as often.
    fn serve(dashboard: &Records, from: u32, count: usize) {
        let request = ReadRequestId { incarnation: 1, sequence: 1 };
        let requests = vec![PeerMessage::ReadIndexRequest { request }; count];
        dashboard.timeline.record_messages(ServerId(from), &[], &requests, Duration::ZERO, false);
        (0..count).for_each(|_| record(&dashboard.timeline, Event::Committed { index: Index(1) }));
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
        dashboard.timeline.record_messages(ServerId(2), &votes, &[], Duration::ZERO, false);
        let (_, messages, received) = dashboard.timeline.read(Position::default());
        assert_eq!((messages.len(), received), (REPORT_BURST as usize + 2, 1002));
    }

    #[test]
    fn a_flood_of_one_event_does_not_push_out_an_election() {
        let timeline = Timeline::new(ServerId(1));
        let term = Term(2);
        let candidate = ServerId(3);
        record(&timeline, Event::Voted { term, candidate });
        for _ in 0..1000 {
            let reason = VoteRefusal::LeaderHeard;
            record(&timeline, Event::RefusedVote { term, candidate, reason });
        }
        let (events, ..) = timeline.read(Position::default());
        assert_eq!(events[0].text, "n1 votes for n3 in term 2.");
        assert_eq!(events.len(), 1 + REPORT_EVENTS_PER_RULE_MAX);
    }
}
