//! A sentence for each event, with its rule and its section of the paper.

use serde::Serialize;

use crate::raft::event::{Event, StepDownReason, VoteRefusal};
use crate::raft::types::ServerId;

/// A line of the timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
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

/// A rule's tag, which may be empty, its section, and what the server does.
type Line = (&'static str, &'static str, String);

impl Narration {
    /// Something that no rule of Raft causes, such as a fault or a client's request.
    pub fn new(server: Option<u32>, topic: &'static str, text: String) -> Narration {
        Narration { server, topic, text, tag: None, section: None }
    }

    /// Describes an event at `server`. `is_leader` is its role after the event.
    pub fn of(server: ServerId, is_leader: bool, event: &Event) -> Narration {
        let (topic, (tag, section, predicate)) = None
            .or_else(|| Some(("election", election(event)?)))
            .or_else(|| Some(("replication", replication(event)?)))
            .or_else(|| Some(("commit", commit(event, is_leader)?)))
            .or_else(|| Some(("snapshot", snapshot(event)?)))
            .or_else(|| Some(("membership", membership(event)?)))
            .unwrap_or_else(|| ("replication", ("", "§5", event.to_string())));
        let (text, tag) = (format!("{server} {predicate}."), Some(tag).filter(|it| !it.is_empty()));
        Narration { server: Some(server.0), topic, text, tag, section: Some(section) }
    }
}

fn election(event: &Event) -> Option<Line> {
    Some(match *event {
        Event::BecameFollower { term } => {
            ("ALL2", "§5.1", format!("sees the higher term {}, and becomes a follower", term.0))
        }
        Event::FollowsLeader { term, leader } => {
            ("C3", "§5.2", format!("accepts {leader} as the leader of term {}", term.0))
        }
        Event::LostLeader { leader } => {
            ("F2", "§5.2", format!("loses its connection from the leader {leader}"))
        }
        Event::BecamePreCandidate { term } => {
            ("F2", "diss. §9.6", format!("times out, and asks for pre-votes for term {}", term.0))
        }
        Event::BecameCandidate { term, .. } => {
            ("C1", "§5.2", format!("starts an election for term {}, and votes for itself", term.0))
        }
        Event::BecameLeader { term, .. } => {
            ("C2", "§5.2", format!("has a majority, and becomes the leader of term {}", term.0))
        }
        Event::Voted { term, candidate } => {
            ("RV2", "§5.2", format!("votes for {candidate} in term {}", term.0))
        }
        Event::RefusedVote { term, candidate, reason } => {
            let (tag, section, why) = refusal(reason);
            (tag, section, format!("refuses {candidate} its vote in term {}: {why}", term.0))
        }
        Event::SteppedDown { term, reason } => {
            let why = match reason {
                StepDownReason::NoMajority => "no majority answers",
                StepDownReason::HungDisk => "its disk has stalled",
                StepDownReason::Asked => "an operator has asked for it",
            };
            ("", "diss. §6.2", format!("steps down as the leader of term {}: {why}", term.0))
        }
        Event::HandsOver { successor } => {
            ("", "diss. §3.10", format!("begins to transfer its leadership to {successor}"))
        }
        Event::HandoverFailed { successor } => {
            ("", "diss. §3.10", format!("stays the leader: the transfer to {successor} timed out"))
        }
        _ => return None,
    })
}

fn refusal(reason: VoteRefusal) -> (&'static str, &'static str, &'static str) {
    match reason {
        VoteRefusal::LeaderHeard => ("", "§6", "it still hears from the leader"),
        VoteRefusal::LogBehind => ("RV2", "§5.4.1", "the candidate's log is behind"),
        VoteRefusal::VotedForAnother => ("RV2", "§5.2", "it has voted for another server"),
        VoteRefusal::TermHasLeader => ("RV2", "§5.2", "that term has a leader"),
        VoteRefusal::NotJoined => ("", "diss. §4.2.1", "it has not joined yet"),
    }
}

fn replication(event: &Event) -> Option<Line> {
    Some(match *event {
        Event::Truncated { from, last } if from == last => {
            ("AE3", "§5.3", format!("deletes the uncommitted entry {from}"))
        }
        Event::Truncated { from, last } => {
            ("AE3", "§5.3", format!("deletes the uncommitted entries {from} to {last}"))
        }
        Event::Mismatched { follower, prev, next } => {
            let text = format!("finds no match with {follower} at index {prev}");
            ("L3", "§5.3", format!("{text}, and lowers next_index to {next}"))
        }
        Event::LacksVouched { follower, last } | Event::LacksSettled { follower, last } => {
            ("L3", "§5.3", format!("finds that {follower} has lost entries up to index {last}"))
        }
        _ => return None,
    })
}

fn commit(event: &Event, is_leader: bool) -> Option<Line> {
    let Event::Committed { index } = event else { return None };
    Some(match is_leader {
        true => ("L4", "§5.3", format!("commits up to index {index}, which a majority has stored")),
        false => ("AE5", "§5.3", format!("learns that index {index} is committed")),
    })
}

fn snapshot(event: &Event) -> Option<Line> {
    Some(match *event {
        Event::SnapshotSaved { snapshot, .. } => {
            ("", "§7", format!("saves a snapshot up to index {}", snapshot.last.index))
        }
        Event::SendsSnapshot { follower, snapshot, .. } => {
            ("", "§7", format!("sends {follower} its snapshot up to index {}", snapshot.last.index))
        }
        Event::SnapshotInstalled { snapshot, suffix_kept, .. } => {
            let (tag, log) = if suffix_kept { ("IS6", "keeps") } else { ("IS7", "discards") };
            let index = snapshot.last.index;
            (tag, "§7", format!("installs the snapshot up to index {index}, and {log} its log"))
        }
        _ => return None,
    })
}

fn membership(event: &Event) -> Option<Line> {
    Some(match event {
        Event::Joins { server } => ("", "diss. §4.2.1", format!("adds {server} as a learner")),
        Event::MembersAre { members, index } => {
            ("", "diss. §4.1", format!("takes {members} as the voters from index {index} on"))
        }
        Event::IgnoredStranger { from } => {
            ("", "§6", format!("ignores a message from {from}, which is not a member"))
        }
        _ => return None,
    })
}
