//! Puts a run into words, and into the JSON that the dashboard's replay page plays.

use raft_mini::raft::Raft;
use raft_mini::raft::message::Message;
use raft_mini::raft::types::{EntryId, Index, Payload, ServerId};

use crate::Report;
use crate::cluster::{Action, Cluster, Packet, Step};

/// One step, for a reader.
pub struct Frame {
    pub text: String,
    topic: &'static str,
    /// A position in `Cluster::network`.
    received: Option<usize>,
    /// The server before the step, and after it once the step has ended.
    raft: Raft,
    effects: Vec<String>,
    sent: Vec<Packet>,
}

impl Frame {
    pub fn begin(cluster: &Cluster, step: Step, received: Option<usize>) -> Frame {
        let (id, raft) = (step.server, cluster.server(step.server).raft.clone());
        let text = match step.action {
            Action::Tick => format!("One tick passes at {id}"),
            Action::Timeout if raft.is_leader() => format!("A heartbeat interval passes at {id}"),
            Action::Timeout => format!("An election timeout passes at {id}"),
            Action::Receive(from, kind, _) => {
                let message = &cluster.network[received.expect("the packet exists")].message;
                format!(
                    "{id} receives {kind} from {from} ({}, {})",
                    message.term(),
                    arguments(message)
                )
            }
            Action::Sync => format!("{id} finishes a disk write"),
            Action::Restart => format!("{id} crashes, and restarts from its disk"),
            Action::Propose => format!("A client sends {id} a write"),
            Action::Read(requester) if requester == id => format!("A client sends {id} a read"),
            Action::Read(requester) => format!("{requester} asks {id} for a read index"),
            Action::Snapshot => format!("{id} takes a snapshot"),
            Action::Install => format!("{id} installs the snapshot that it has received"),
            Action::Remove(other) => format!("{id} is asked to remove {other}"),
            Action::Add(other) => format!("{id} is asked to add {other}"),
        };
        let topic = match step.action {
            Action::Restart => "fault",
            Action::Propose | Action::Read(_) => "client",
            _ if text.contains("Vote") || text.contains("election") => "election",
            _ => "replication",
        };
        Frame { text, topic, received, raft, effects: Vec::new(), sent: Vec::new() }
    }

    pub fn end(&mut self, raft: &Raft, sent: &[Packet]) {
        self.effects = effects(&self.raft, raft);
        (self.raft, self.sent) = (raft.clone(), sent.to_vec());
    }

    pub fn sentence(&self) -> String {
        match self.effects.join(", ").as_str() {
            "" => format!("{}.", self.text),
            effects => format!("{}; {} {effects}.", self.text, self.raft.id()),
        }
    }

    pub fn trace(&self) -> impl Iterator<Item = String> {
        let sent = self.sent.iter().map(|Packet { to, kind, message, .. }| {
            format!("sends {kind} to {to} ({}, {})", message.term(), arguments(message))
        });
        self.effects.iter().cloned().chain(sent)
    }
}

/// Compares states, because a core that is being written may not record its events yet.
fn effects(before: &Raft, after: &Raft) -> Vec<String> {
    let (old, new, last) = (before.status(), after.status(), after.log().last());
    let (old_last, is_new_term) = (before.log().last(), old.term != new.term);
    let is_new_vote = is_new_term || old.voted_for != new.voted_for;
    let vote = new.voted_for.filter(|&it| is_new_vote && it != new.id);
    let (durable, commit, members) = (new.durable_index, new.commit_index, after.membership());
    let effects = [
        (
            old.role != new.role || is_new_term,
            format!("becomes {} in {}", new.role.as_str(), new.term),
        ),
        (vote.is_some(), format!("votes for {}", vote.unwrap_or(new.id))),
        (!after.log().contains(old_last), format!("loses entry {old_last}")),
        (!before.log().contains(last), format!("extends its log to {last}")),
        (durable > old.durable_index, format!("takes index {durable} to be durable")),
        (commit > old.commit_index, format!("commits index {commit}")),
        (new.first_index > old.first_index, format!("compacts up to {}", after.log().base())),
        (members != before.membership(), format!("takes {members} as the voters")),
    ];
    effects.into_iter().filter_map(|(has_happened, text)| has_happened.then_some(text)).collect()
}

pub fn kind(message: &Message) -> &'static str {
    match message {
        Message::PreVote(_) => "PreVote",
        Message::PreVoteReply(_) => "PreVoteReply",
        Message::RequestVote(_) | Message::TransferVote(_) => "RequestVote",
        Message::RequestVoteReply(_) => "RequestVoteReply",
        Message::AppendEntries(request) if request.entries.is_empty() => "Heartbeat",
        Message::AppendEntries(_) => "AppendEntries",
        Message::AppendEntriesReply(_) => "AppendEntriesReply",
        Message::InstallSnapshot(_) => "InstallSnapshot",
        Message::InstallSnapshotReply(_) => "InstallSnapshotReply",
        Message::TimeoutNow(_) => "TimeoutNow",
        Message::Settled(_) => "FullyReplicated",
    }
}

fn arguments(message: &Message) -> String {
    let vote = |is_granted| if is_granted { "granted" } else { "refused" }.to_owned();
    match message {
        Message::PreVote(it) | Message::RequestVote(it) => format!("last={}", it.last),
        Message::PreVoteReply(it) => vote(it.granted),
        Message::RequestVoteReply(it) => vote(it.granted),
        Message::AppendEntries(it) => {
            let entries: String = it.entries.iter().map(|it| format!(" entry={}", it.id)).collect();
            format!("prev={}{entries} commit={}", it.prev, it.leader_commit)
        }
        Message::AppendEntriesReply(it) => match it.mismatch {
            Some(mismatch) => format!("mismatch={} hint={}", mismatch.prev_index, mismatch.hint),
            None => format!("match={}", it.match_index),
        },
        Message::InstallSnapshot(it) => {
            format!("snapshot={} offset={} bytes={}", it.snapshot, it.offset_bytes, it.length_bytes)
        }
        Message::InstallSnapshotReply(it) => format!("stored={} bytes", it.stored_bytes),
        Message::Settled(it) => format!("index={}", it.index),
        Message::TransferVote(_) | Message::TimeoutNow(_) => "transfer".to_owned(),
    }
}

/// A JSON object. Each value is displayed as it is, so text goes through `quote` first.
macro_rules! object {
    ($($name:ident: $value:expr),* $(,)?) => {
        format!("{{{}}}", [$(format!("\"{}\":{}", stringify!($name), $value)),*].join(","))
    };
}

fn array(items: impl IntoIterator<Item = impl ToString>) -> String {
    format!("[{}]", items.into_iter().map(|it| it.to_string()).collect::<Vec<_>>().join(","))
}

fn optional(value: Option<impl ToString>) -> String {
    value.map_or("null".to_owned(), |it| it.to_string())
}

fn quote(text: &str) -> String {
    let escape = |it: char| match it {
        '"' | '\\' | '\0'..' ' => format!("\\u{:04x}", u32::from(it)),
        _ => it.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

/// The format is described in `src/dashboard/web/replay/recording.js`. Step 0 is the start.
pub fn recording(report: &Report) -> String {
    let (frames, marked) = (&report.frames, report.entry);
    let step = |number: usize, servers: String, events: Vec<String>| {
        object! { time_us: number, servers: servers, events: array(events) }
    };
    let start = array(Cluster::new(report.size).servers.iter().map(|it| server(&it.raft, marked)));
    let mut steps = vec![step(0, start, Vec::new())];
    for (number, frame) in (1..).zip(frames) {
        let event = |topic, text: &str| {
            let (id, topic, text) = (frame.raft.id().0, quote(topic), quote(text));
            object! { server: id, topic: topic, text: text, tag: "null", section: "null" }
        };
        let mut events = vec![event(frame.topic, &frame.sentence())];
        if let Some((text, _)) = report.mistake.as_ref().filter(|(_, step)| *step == number) {
            events.push(event("violation", &format!("The first mistake: {text}.")));
        }
        steps.push(step(number, array([server(&frame.raft, marked)]), events));
    }
    let violation = object! {
        step: frames.len(), property: quote(report.property), detail: quote(&report.detail),
        rule: "null", source: optional(report.location.as_deref().map(quote)), diff: "null",
    };
    let crashes = frames.iter().filter(|it| it.topic == "fault").map(Frame::sentence);
    let network = "Messages are lost, delayed or duplicated as the diagram shows.".to_owned();
    let faults = array(crashes.chain([network]).map(|it| quote(&it)));
    object! {
        title: quote(&format!("Simulation of seed {}", report.seed)), command: "null",
        summary: quote("The shortest failing run that the simulator has found."), has_clock: false,
        server_ids: array(1..=report.size), steps: array(steps), messages: array(messages(frames)),
        violation: violation, faults: faults, omitted: "null",
    }
}

/// A message appears once for each step that receives it. If there is none, it is lost.
fn messages(frames: &[Frame]) -> Vec<String> {
    let sent = (1..).zip(frames).flat_map(|(step, it)| it.sent.iter().map(move |it| (step, it)));
    let mut messages = Vec::new();
    for (position, (sent_step, Packet { from, to, kind, message, .. })) in sent.enumerate() {
        let receipts = (1..).zip(frames).filter(|(_, it)| it.received == Some(position));
        let mut ends: Vec<_> = receipts.map(|(step, _)| (Some(step), false)).collect();
        if ends.is_empty() {
            let is_lost = sent_step < frames.len();
            ends.push((is_lost.then_some(sent_step + 1), is_lost));
        }
        let text = arguments(message);
        let entries = if let Message::AppendEntries(it) = message { it.entries.len() } else { 0 };
        messages.extend(ends.into_iter().map(|(ended_step, is_lost)| {
            object! {
                from: from.0, to: to.0, sent_step: sent_step, ended_step: optional(ended_step),
                is_lost: is_lost, kind: quote(kind), term: message.term().0, entries: entries,
                is_refusal: text == "refused" || text.starts_with("mismatch"), text: quote(&text),
            }
        }));
    }
    messages
}

fn server(raft: &Raft, marked: Option<EntryId>) -> String {
    let (status, (elapsed_ticks, timeout_ticks)) = (raft.status(), raft.election_timer_ticks());
    let (log, snapshot) = (raft.log().slice(status.first_index, usize::MAX), status.snapshot.last);
    let terms = log.chunk_by(|a, b| a.id.term == b.id.term).map(|it| {
        object! { term: it[0].id.term.0, first: it[0].id.index, last: it[it.len() - 1].id.index }
    });
    let entries = log.iter().map(|entry| {
        let (kind, text) = match &entry.payload {
            Payload::Noop => ("no-op", "no-op".to_owned()),
            Payload::Command(command) => ("command", command.0.escape_ascii().to_string()),
            Payload::Membership(members) => ("membership", format!("members {members}")),
        };
        let (index, is_marked) = (entry.id.index, Some(entry.id) == marked);
        object! { index: index, kind: quote(kind), text: quote(&text), is_offending: is_marked }
    });
    let transfer = |it: Option<(u64, u64)>| {
        optional(it.map(|it| object! { stored_bytes: it.0, total_bytes: it.1 }))
    };
    let followers = status.peers.iter().map(|it| {
        object! {
            id: it.id.0, next_index: it.next_index, match_index: it.match_index,
            heard_ago_ticks: it.heard_ago_ticks, sending: transfer(it.snapshot),
        }
    });
    let id = |server: Option<ServerId>| optional(server.map(|it| it.0));
    let timer = object! { elapsed_ticks: elapsed_ticks, timeout_ticks: timeout_ticks };
    let position = object! { index: snapshot.index, term: snapshot.term.0 };
    let state = object! {
        id: status.id.0, role: quote(status.role.as_str()), term: status.term.0,
        voted_for: id(status.voted_for), leader: id(status.leader), learner: id(raft.learner()),
        voters: array(raft.membership().servers().map(|it| it.0)),
        timer: optional((!raft.is_leader()).then_some(timer)),
        snapshot: optional((snapshot.index > Index::ZERO).then_some(position)),
        receiving: transfer(status.receiving), first_index: status.first_index,
        last_index: status.last_index, durable_index: status.durable_index,
        commit_index: status.commit_index, applied_index: status.last_applied,
        terms: array(terms), entries: array(entries), followers: array(followers),
    };
    object! { id: status.id.0, condition: quote("up"), state: state, notes: "[]" }
}
