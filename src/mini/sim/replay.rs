//! Puts a run into words, and into the JSON that the dashboard's replay page plays.

use raft_mini::raft::Raft;
use raft_mini::raft::message::Message;
use raft_mini::raft::types::{EntryId, Index, Payload, ServerId};

use crate::Report;
use crate::cluster::{Action, Cluster, Packet, Step};
use crate::engine::recording::{Label, Recording, Scene, array, object, optional, quote};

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
        let id = step.server;
        let raft = cluster.server(step.server).raft.clone();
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
        self.raft = raft.clone();
        self.sent = sent.to_vec();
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
    let old = before.status();
    let new = after.status();
    let last = after.log().last();
    let old_last = before.log().last();
    let is_new_term = old.term != new.term;
    let is_new_vote = is_new_term || old.voted_for != new.voted_for;
    let vote = new.voted_for.filter(|&it| is_new_vote && it != new.id);
    let durable = new.durable_index;
    let commit = new.commit_index;
    let members = after.membership();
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
        Message::FullyReplicated(_) => "FullyReplicated",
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
        Message::FullyReplicated(it) => format!("index={}", it.index),
        Message::TransferVote(_) | Message::TimeoutNow(_) => "transfer".to_owned(),
    }
}

pub fn recording(report: &Report) -> String {
    let scene = |frame: &Frame| Scene {
        server: frame.raft.id(),
        topic: frame.topic,
        sentence: frame.sentence(),
        state: server(&frame.raft, report.entry),
        received: frame.received,
        sent: frame.sent.iter().map(|it| it.with(label(&it.message))).collect(),
    };
    let servers = Cluster::new(report.size).servers;
    let recording = Recording {
        seed: report.seed,
        start: servers.iter().map(|it| server(&it.raft, report.entry)).collect(),
        scenes: &Vec::from_iter(report.frames.iter().map(scene)),
        property: report.property,
        detail: &report.detail,
        location: report.location.as_deref(),
        mistake: report.mistake.as_ref(),
    };
    recording.to_json()
}

fn label(message: &Message) -> Label {
    let text = arguments(message);
    let entries = if let Message::AppendEntries(it) = message { it.entries.len() } else { 0 };
    let is_refusal = text == "refused" || text.starts_with("mismatch");
    Label { term: Some(message.term().0), entries, is_refusal, text }
}

fn server(raft: &Raft, marked: Option<EntryId>) -> String {
    let status = raft.status();
    let (elapsed_ticks, timeout_ticks) = raft.election_timer_ticks();
    let log = raft.log().slice(status.first_index, usize::MAX);
    let snapshot = status.snapshot.last;
    let terms = log.chunk_by(|a, b| a.id.term == b.id.term).map(|run| {
        let last = &run[run.len() - 1];
        object! { term: run[0].id.term.0, first: run[0].id.index, last: last.id.index }
    });
    let entries = log.iter().map(|entry| {
        let (kind, text) = match &entry.payload {
            Payload::Noop => ("no-op", "no-op".to_owned()),
            Payload::Command(command) => ("command", command.0.escape_ascii().to_string()),
            Payload::Membership(members) => ("membership", format!("members {members}")),
        };
        let index = entry.id.index;
        let is_marked = Some(entry.id) == marked;
        object! { index: index, kind: quote(kind), text: quote(&text), is_offending: is_marked }
    });
    let transfer = |progress: Option<(u64, u64)>| {
        optional(progress.map(|it| object! { stored_bytes: it.0, total_bytes: it.1 }))
    };
    let followers = status.peers.iter().map(|peer| {
        object! {
            id: peer.id.0, next_index: peer.next_index, match_index: peer.match_index,
            heard_ago_ticks: peer.heard_ago_ticks, sending: transfer(peer.snapshot),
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
