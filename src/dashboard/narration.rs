//! A sentence for each event, with its rule and its section of the paper.

use serde::Serialize;

use crate::raft::Raft;
use crate::raft::event::{Event, StepDownReason, VoteRefusal};
use crate::raft::types::{Index, ServerId};

/// A line of the timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Narration {
    /// The server at which it happened, if there is one.
    pub server: Option<u32>,
    /// `election`, `replication`, `commit`, `snapshot`, `membership`, `read`, `client`, `fault` or
    /// `violation`.
    pub topic: &'static str,
    /// A complete sentence.
    pub text: String,
    /// The [tag](crate::docs::raft_notes) of the rule, if Figure 2 or Figure 13 has one for it.
    pub tag: Option<&'static str>,
    /// The section of the paper or the dissertation.
    pub section: Option<&'static str>,
}

impl Narration {
    /// Something that no rule of Raft causes, such as a fault or a client's request.
    pub fn new(server: Option<u32>, topic: &'static str, text: String) -> Narration {
        Narration { server, topic, text, tag: None, section: None }
    }

    /// Describes an event that `raft` has just emitted.
    pub fn at(raft: &Raft, event: &Event) -> Narration {
        Narration::under(raft.id(), raft.leader(), event)
    }

    /// The same, given the leader that `server` knows after the event.
    pub(crate) fn under(server: ServerId, leader: Option<ServerId>, event: &Event) -> Narration {
        match *event {
            // No leader has asked for this, so it is not AE3 but `ext::disk_full`.
            Event::Truncated { from, last } if leader.is_none() => {
                let entries = entries(from, last);
                let text = format!("{server} deletes {entries}, which its full disk cannot store.");
                Narration::new(Some(server.0), "replication", text)
            }
            _ => Narration::of(server, leader == Some(server), event),
        }
    }

    /// Describes an event at `server`. `is_leader` is its role after the event.
    pub fn of(server: ServerId, is_leader: bool, event: &Event) -> Narration {
        let (topic, tag, section) = rule(event, is_leader);
        let text = format!("{server} {}.", predicate(event, is_leader));
        let tag = Some(tag).filter(|tag| !tag.is_empty());
        Narration { server: Some(server.0), topic, text, tag, section: Some(section) }
    }
}

/// The topic, the tag and the section. What the figures do not prescribe has an empty tag.
fn rule(event: &Event, is_leader: bool) -> (&'static str, &'static str, &'static str) {
    match event {
        Event::BecameFollower { .. } => ("election", "ALL2", "§5.1"),
        Event::FollowsLeader { .. } => ("election", "C3", "§5.2"),
        Event::LostLeader { .. } => ("election", "", "§5.2"),
        Event::BecamePreCandidate { .. } => ("election", "F2", "diss. §9.6"),
        Event::BecameCandidate { .. } => ("election", "C1", "§5.2"),
        Event::BecameLeader { .. } => ("election", "C2", "§5.2"),
        Event::Voted { .. } => ("election", "RV2", "§5.2"),
        Event::RefusedVote { reason, .. } => match reason {
            VoteRefusal::LeaderHeard => ("election", "", "§6"),
            VoteRefusal::LogBehind => ("election", "RV2", "§5.4.1"),
            VoteRefusal::VotedForAnother => ("election", "RV2", "§5.2"),
            VoteRefusal::TermHasLeader => ("election", "", "§5.2"),
            VoteRefusal::NotJoined => ("election", "", "diss. §4.2.1"),
        },
        Event::SteppedDown { .. } => ("election", "", "diss. §6.2"),
        Event::TransferStarted { .. } | Event::TransferFailed { .. } => {
            ("election", "", "diss. §3.10")
        }
        Event::Truncated { .. } => ("replication", "AE3", "§5.3"),
        Event::Mismatched { .. } => ("replication", "L3", "§5.3"),
        Event::LacksAcknowledged { .. } | Event::LacksFullyReplicated { .. } => {
            ("replication", "", "§5.3")
        }
        Event::Committed { .. } if is_leader => ("commit", "L4", "§5.4.2"),
        Event::Committed { .. } => ("commit", "AE5", "§5.3"),
        Event::SnapshotSaved { .. } | Event::SendsSnapshot { .. } => ("snapshot", "", "§7"),
        Event::SnapshotInstalled { suffix_kept: true, .. } => ("snapshot", "IS6", "§7"),
        Event::SnapshotInstalled { suffix_kept: false, .. } => ("snapshot", "IS7", "§7"),
        Event::Joins { .. } => ("membership", "", "diss. §4.2.1"),
        Event::MembershipChanged { .. } => ("membership", "", "diss. §4.1"),
        Event::IgnoredStranger { .. } => ("membership", "", "§6"),
    }
}

/// What the server does.
fn predicate(event: &Event, is_leader: bool) -> String {
    match event {
        Event::BecameFollower { term } => {
            format!("sees the higher term {}, and adopts it as a follower", term.0)
        }
        Event::FollowsLeader { term, leader } => {
            format!("accepts {leader} as the leader of term {}", term.0)
        }
        Event::LostLeader { leader } => {
            format!("loses its connection from the leader {leader}, and will time out early")
        }
        Event::BecamePreCandidate { term } => {
            format!("times out, and asks for pre-votes for term {}", term.0)
        }
        Event::BecameCandidate { term, .. } => {
            format!("starts an election for term {}, and votes for itself", term.0)
        }
        Event::BecameLeader { term, .. } => {
            format!("has a majority, and becomes the leader of term {}", term.0)
        }
        Event::Voted { term, candidate } => format!("votes for {candidate} in term {}", term.0),
        Event::RefusedVote { term, candidate, reason } => {
            let why = why_refused(*reason, is_leader);
            format!("refuses {candidate} its vote in term {}: {why}", term.0)
        }
        Event::SteppedDown { term, reason } => {
            format!("steps down as the leader of term {}: {}", term.0, why_stepped_down(*reason))
        }
        Event::TransferStarted { successor } => {
            format!("begins to transfer its leadership to {successor}")
        }
        Event::TransferFailed { successor } => {
            format!("stays the leader: the transfer to {successor} timed out")
        }
        Event::Truncated { from, last } => format!("deletes {}", entries(*from, *last)),
        Event::Mismatched { follower, prev, next } => {
            format!("finds no match with {follower} at index {prev}, and sets next_index to {next}")
        }
        Event::LacksAcknowledged { follower, last }
        | Event::LacksFullyReplicated { follower, last } => {
            format!("finds that {follower} may have lost entry {last}, which it had stored")
        }
        Event::Committed { index } if is_leader => {
            format!("commits up to index {index}, which a majority has stored")
        }
        Event::Committed { index } => format!("learns that index {index} is committed"),
        Event::SnapshotSaved { snapshot, .. } => {
            format!("saves a snapshot up to index {}", snapshot.last.index)
        }
        Event::SendsSnapshot { follower, snapshot, .. } => {
            format!("sends {follower} its snapshot up to index {}", snapshot.last.index)
        }
        Event::SnapshotInstalled { snapshot, suffix_kept, .. } => {
            let log = if *suffix_kept { "keeps the entries after it" } else { "discards its log" };
            format!("installs the snapshot up to index {}, and {log}", snapshot.last.index)
        }
        Event::Joins { server } => format!("adds {server} as a learner"),
        Event::MembershipChanged { members, index } => {
            let voters: Vec<String> = members.servers().map(|id| id.to_string()).collect();
            format!("takes {{{}}} as the voters from index {index} on", voters.join(", "))
        }
        Event::IgnoredStranger { from } => {
            format!("ignores a message from {from}, which is not a member")
        }
    }
}

fn why_refused(reason: VoteRefusal, is_leader: bool) -> &'static str {
    match reason {
        VoteRefusal::LeaderHeard if is_leader => "it is still the leader",
        VoteRefusal::LeaderHeard => "it still hears from the leader",
        VoteRefusal::LogBehind => "the candidate's log is behind",
        VoteRefusal::VotedForAnother => "it has already voted in that term",
        VoteRefusal::TermHasLeader => "that term has a leader",
        VoteRefusal::NotJoined => "it has not joined yet",
    }
}

fn why_stepped_down(reason: StepDownReason) -> &'static str {
    match reason {
        StepDownReason::NoMajority => "no majority answers",
        StepDownReason::HungDisk => "its disk has stalled",
        StepDownReason::Asked => "an operator has asked for it",
    }
}

fn entries(from: Index, last: Index) -> String {
    if from == last { format!("entry {from}") } else { format!("entries {from} to {last}") }
}
